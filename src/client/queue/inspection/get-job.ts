/** Reads one job by its id, in whichever state it is. */
import type { Codec } from '../../codec.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { doneJob } from '../completed-jobs.ts'
import { deadStatusOf, readJobs, unfinishedStatusOf, type JobReader, type JobStatus } from './job-status.ts'
import { findDueMs } from './observe-job.ts'

/** Resolves with the latest job that has this id, but not with its follow-up. Undefined if there is none. */
export async function getJob<T>(
  host: JobReader,
  codec: Codec<T>,
  id: string,
  options?: CallOptions,
): Promise<JobStatus<T> | undefined> {
  const [job] = await readJobs(host, [id], undefined, options)
  const status = job && (unfinishedStatusOf(codec, job) ?? (job.isSuperseded ? undefined : deadStatusOf(codec, job)))
  if (status?.state === 'delayed' && status.atMs === undefined)
    return Object.assign(status, { atMs: await findDueMs(host, id, options) })
  if (status !== undefined) return status
  const done = await doneJob(host, codec, id, options)
  return done && Object.assign(done, { state: 'done' } as const)
}
