/** Reads one job by its id, in whichever state it is. */
import { EMPTY } from '../../../platform/base/index.ts'
import { locateJob } from '../../../protocol/wire/index.ts'
import { decodeValue, type Codec } from '../../codec.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { readClaim } from '../claims.ts'
import { doneJob } from '../completed-jobs.ts'
import { failureIn, type JobFailure } from '../job-failure.ts'
import type { JobMetadata } from '../key-layout.ts'
import {
  attemptsOf,
  CURSOR,
  DEFAULT_METADATA,
  freeStallsOf,
  keyIn,
  plainMetadata,
  priorityOf,
  SETTINGS,
} from '../key-layout.ts'
import { heldJobsIn, segmentOf, waitingIn } from './packed-listing.ts'
import { isSuperseded } from '../reused-ids.ts'
import type { Session } from '../session.ts'
import { settingsOf } from '../settings.ts'

/** What `JobQueue.get` reports about a job that has not completed. */
export type JobDetails<T> = {
  /** The job's id. */
  readonly id: string
  /** The job's value. Throws `codec-failed` if decoding fails. */
  readonly value: T
  /** The job's priority, from -9 to 9. */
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
    }

/** Resolves with the latest job that has this id, or undefined if there is none. */
export async function getJob<T>(
  host: Pick<Session, 'client' | 'records'>,
  codec: Codec<T>,
  id: string,
  options?: CallOptions,
): Promise<JobStatus<T> | undefined> {
  const { all, jobs, claims, later, about, dead, why, held } = host.records
  // No batch has a name that begins with `-`, so a job that cannot be packed reads none.
  const batchRange = locateJob(id) === undefined ? { prefix: '-' } : {}
  const reads = [
    ...([jobs.op.get(id), claims.op.get(id), later.op.get(id), about.op.get(id)] as const),
    ...([dead.op.get(id), why.op.get(id), all.op.get(SETTINGS)] as const),
    ...([segmentOf(host.records, id), all.op.get(CURSOR), held.op.list(batchRange)] as const),
  ] as const
  const { results, revision } = await commitUnconditionally(host.client, reads, options)
  const [ready, claim, delayed, known, failed, reason, set, segment, cursor, batches] = results
  const withValue = <Rest extends object>(rest: Rest, bytes: Uint8Array = EMPTY): Rest & { readonly value: T } =>
    Object.defineProperty(rest, 'value', {
      enumerable: true,
      get: () => decodeValue(codec, keyIn(jobs, id), revision, bytes),
    }) as Rest & { readonly value: T }
  const detailsOf = (policy: JobMetadata, attempts: number): Omit<JobDetails<T>, 'value'> => ({
    id,
    priority: policy.priority ?? priorityOf(id),
    group: policy.group,
    attempts,
    maxAttempts: policy.attempts + freeStallsOf(policy, attempts),
    error: policy.error,
    ...failureIn(policy),
  })
  const plain = plainMetadata(settingsOf(set?.bytes).defaults)
  const started = known === undefined ? 0 : Math.max(0, attemptsOf(known))
  const isUnbound = started === 0 && known?.value.fromDefaults?.includes('attempts') === true
  const policy = { ...(known?.value ?? plain), ...(isUnbound && { attempts: plain.attempts }) }

  const packed = heldJobsIn(batches.entries).find((job) => job.id === id)
  if (packed !== undefined) {
    const { worker, lease, value } = packed
    return withValue({ state: 'active', ...detailsOf(policy, 1), worker, lease, progress: undefined } as const, value)
  }
  if (ready !== undefined && claim !== undefined) {
    const { worker, progress } = readClaim(claim.value)
    const details = detailsOf(policy, Math.max(1, started))
    return withValue({ state: 'active', ...details, worker, lease: claim.lease, progress } as const, ready.bytes)
  }
  const waiting = ready?.bytes ?? waitingIn(segment, cursor).find((job) => job.id === id)?.value
  if (waiting !== undefined) return withValue({ state: 'waiting', ...detailsOf(policy, started) } as const, waiting)
  if (delayed !== undefined)
    return withValue({ state: 'delayed', ...detailsOf(policy, started), atMs: policy.atMs } as const, delayed.bytes)
  if (failed !== undefined && (reason === undefined || !isSuperseded(failed.modRevision, reason.modRevision))) {
    const details = detailsOf(reason?.value ?? DEFAULT_METADATA, reason?.value.tries ?? 0)
    return withValue({ state: 'dead', ...details } as const, failed.bytes)
  }
  const done = await doneJob(host, codec, id, options)
  return done && Object.assign(done, { state: 'done' } as const)
}
