/** Tells an operator where one job is. */
import type { Bytes } from '../../base/bytes.ts'
import { codecs } from '../../base/codec.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { StoreCalls } from '../../store-calls/store-calls.ts'
import { recordsOf, SETTINGS } from '../key-layout.ts'
import { settingsOf } from '../settings.ts'
import { statusOf } from './get-job.ts'
import { readJobs } from './job-status.ts'
import { placeOf } from './list-jobs.ts'

export type FoundJob = {
  readonly isPaused: boolean
} & (
  | {
      readonly state: 'waiting'
      /** The number of waiting jobs ahead of this one. Undefined if there are many, or the servers have no index. */
      readonly before: number | undefined
    }
  | {
      readonly state: 'active'
      /** The name of the worker's client, if it has one. */
      readonly worker: string | undefined
      readonly lease: bigint
      readonly attempt: number
      readonly attempts: number
    }
  /** The job is delayed. `error` is from its last failed attempt, if any. */
  | { readonly state: 'delayed'; readonly atMs: number | undefined; readonly error: string | undefined }
  | { readonly state: 'dead'; readonly error: string; readonly attempts: number }
  | { readonly state: 'done'; readonly doneMs: number }
  /** The job was never pushed, or was completed and not retained. */
  | { readonly state: 'unknown' }
)

export async function findJob(client: StoreCalls, queue: Bytes, id: string, options?: CallOptions): Promise<FoundJob> {
  const records = recordsOf(client, queue)
  const [keys] = await readJobs({ client, records }, [id], undefined, options)
  const job = keys && (await statusOf({ client, records }, codecs.bytes, keys, options))
  const { paused: isPaused } = settingsOf((await records.all.get(SETTINGS, options))?.bytes)
  if (job === undefined) return { state: 'unknown', isPaused }
  if (job.state === 'done') return { state: 'done', isPaused, doneMs: job.doneMs }
  if (job.state === 'delayed') return { state: 'delayed', isPaused, atMs: job.atMs, error: job.error }
  if (job.state === 'active') {
    const { worker, lease, attempts: attempt, maxAttempts: attempts } = job
    return { state: 'active', isPaused, worker, lease, attempt, attempts }
  }
  if (job.state === 'dead') return { state: 'dead', isPaused, error: job.error ?? '', attempts: job.attempts }
  return { state: 'waiting', isPaused, before: await placeOf({ client, records }, id, options) }
}
