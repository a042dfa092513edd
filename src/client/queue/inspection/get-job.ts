/** Reads one job by its id, in whichever state it is. */
import type { Codec } from '../../base/codec.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { doneJob } from '../completed-jobs.ts'
import { hasCode } from '../session.ts'
import { isRunName, stepKey, type StepRecord } from '../steps/format.ts'
import { metadataIn } from './inspect.ts'
import {
  deadStatusOf,
  readJobs,
  unfinishedStatusOf,
  type JobReader,
  type JobStatus,
  type StoredJobKeys,
} from './job-status.ts'
import { findDueMs } from './observe-job.ts'
import { timelineOf } from './timeline.ts'

/** Resolves with the latest job that has this id, but not with its follow-up. Undefined if there is none. */
export async function getJob<T>(
  host: JobReader,
  codec: Codec<T>,
  id: string,
  options?: CallOptions,
): Promise<JobStatus<T> | undefined> {
  const [job] = await readJobs(host, [id], undefined, options)
  const status = job && (await statusOf(host, codec, job, options))
  if (job === undefined || status === undefined || status.state === 'done') return status
  const run = metadataIn(status.state === 'dead' ? job.reason : job.known)?.run
  const records = isRunName(run) ? await readSteps(host, run, job.revision, options) : undefined
  return records === undefined ? status : Object.assign(status, { steps: timelineOf(records, status.state) })
}

/** Reads at the job's revision, since its completion deletes the steps. Undefined if the role does not cover them. */
async function readSteps(
  host: JobReader,
  run: string,
  revision: number | undefined,
  options?: CallOptions,
): Promise<ReadonlyMap<string, StepRecord> | undefined> {
  const prefix = stepKey(run)
  const steps = new Map<string, StepRecord>()
  try {
    for (const entry of await host.records.steps
      .scan({ ...options, prefix, ...(revision !== undefined && { revision }) })
      .all()) {
      const record = metadataIn(entry)
      if (typeof record?.startedMs === 'number') steps.set(entry.key.slice(prefix.length), record)
    }
    return steps
  } catch (error) {
    if (hasCode(error, 'compacted') && revision !== undefined) return readSteps(host, run, undefined, options)
    if (hasCode(error, 'permission-denied')) return undefined
    throw error
  }
}

/** Leaves out the steps of a job that has not completed. */
export async function statusOf<T>(
  host: JobReader,
  codec: Codec<T>,
  job: StoredJobKeys,
  options?: CallOptions,
): Promise<JobStatus<T> | undefined> {
  const { id } = job
  const status = unfinishedStatusOf(codec, job) ?? (job.isSuperseded ? undefined : deadStatusOf(codec, job))
  if (status?.state === 'delayed' && status.atMs === undefined)
    return Object.assign(status, { atMs: await findDueMs(host, id, options) })
  if (status !== undefined) return status
  const done = await doneJob(host, codec, id, options)
  return done && Object.assign(done, { state: 'done' } as const)
}
