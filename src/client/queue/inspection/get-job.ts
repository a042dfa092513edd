/** Reads one job by its id, in whichever state it is. */
import type { Codec } from '../../codec.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { doneJob } from '../completed-jobs.ts'
import type { JobFailure } from '../job-failure.ts'
import { deadStatusOf, readJobs, unfinishedStatusOf, type JobReader } from './job-status.ts'

/** What `JobQueue.get` reports about a job that has not completed. */
export type JobDetails<T> = {
  /** The job's id. */
  readonly id: string
  /** The job's value. Throws `codec-failed` if decoding fails. */
  readonly value: T
  /** When the job was pushed, in Unix milliseconds and to about a second. Absent if unknown: see `Job.pushedMs`. */
  readonly pushedMs?: number
  /** The job's priority. */
  readonly priority: number
  /** The job's group, if it has one. */
  readonly group: string | undefined
  /** How many attempts have started, including a running one. */
  readonly attempts: number
  /** The attempt after which the job is dead-lettered. */
  readonly maxAttempts: number
  /** The error of the last failed attempt, if any. */
  readonly error: string | undefined
  /** The last failed attempt, with its stack and cause. Absent if there is none. */
  readonly failure?: JobFailure
}

/** A job and its state, as `JobQueue.get` reports it. */
export type JobStatus<T> =
  | (JobDetails<T> & {
      /** `waiting`: ready to run. `dead`: in the dead-letter queue. */
      readonly state: 'waiting' | 'dead'
    })
  | (JobDetails<T> & {
      /** A worker has claimed the job. */
      readonly state: 'active'
      /** The name of the worker's client, if it has one. */
      readonly worker: string | undefined
      /** The worker's lease. */
      readonly lease: bigint
      /** The value last passed to `Job.progress`. */
      readonly progress: unknown
    })
  | (JobDetails<T> & {
      /** The job is scheduled for later, or waits for a retry. */
      readonly state: 'delayed'
      /** When the job is due, in Unix milliseconds. */
      readonly atMs: number | undefined
    })
  | {
      /** The job has completed, and the queue retains it: see `keepDone`. */
      readonly state: 'done'
      /** The job's id. */
      readonly id: string
      /** The job's value. Undefined if over 256 KiB, which is not retained. */
      readonly value: T | undefined
      /** How many attempts the job took. */
      readonly attempts: number
      /** The completion time, in Unix milliseconds. */
      readonly doneMs: number
      /** When the job was pushed, if that is known. */
      readonly pushedMs?: number
    }

/** Resolves with the latest job that has this id, or undefined if there is none. */
export async function getJob<T>(
  host: JobReader,
  codec: Codec<T>,
  id: string,
  options?: CallOptions,
): Promise<JobStatus<T> | undefined> {
  const [job] = await readJobs(host, [id], undefined, options)
  const status = job && (unfinishedStatusOf(codec, job) ?? (job.isSuperseded ? undefined : deadStatusOf(codec, job)))
  if (status !== undefined) return status
  const done = await doneJob(host, codec, id, options)
  return done && Object.assign(done, { state: 'done' } as const)
}
