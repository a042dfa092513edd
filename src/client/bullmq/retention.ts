/** `removeOnComplete` and `removeOnFail`: trims the finished jobs after a job has joined them. */
import type { KeepJobs } from 'bullmq'
import { text, utf8 } from '../../platform/base/index.ts'
import { changeEach, deleteJob, loadJob } from './job-store.ts'
import { readTimed, sortable } from './keys.ts'
import { listIds } from './listing.ts'
import { detachFromParent } from './removal.ts'
import type { BoundQueue } from './session.ts'
import { rangeOf, transact } from './transaction.ts'

/** `age` is in seconds. `limit` bounds the jobs that one trim removes for their age. */
export type Retention = { readonly count?: number; readonly age?: number; readonly limit?: number }
type TrimmedState = 'completed' | 'failed'

const DEFAULT_LIMIT = 1_000
/** How often a trim starts at the first key again, for jobs of workers whose clocks lag. */
const FULL_SCAN_MS = 60_000
/** A trim by age lists all failed jobs. Beyond this many, each further one delays the next trim by a millisecond. */
const CHEAP_LISTING = 256

/** The job's option overrides the worker's. */
export function retentionOf(own: boolean | number | KeepJobs | undefined, workers: Retention | undefined): Retention {
  if (own === undefined) return workers ?? {}
  if (typeof own === 'object') return own ?? {}
  return own === false ? {} : { count: own === true ? 0 : own }
}

export class Trimmer {
  readonly #bound: BoundQueue
  /** Removed index entries remain as tombstones until compaction, and a scan from here skips them. */
  #floor = { key: '', untilMs: 0 }
  #nextListingMs = 0

  constructor(bound: BoundQueue) {
    this.#bound = bound
  }

  async trim(state: TrimmedState, { count = -1, age, limit = DEFAULT_LIMIT }: Retention, nowMs: number): Promise<void> {
    const untilMs = age === undefined ? undefined : nowMs - age * 1_000
    if (count <= 0 && untilMs === undefined) return
    const most = count > 0 ? count : Infinity
    const ids = await (state === 'completed'
      ? this.#completed(most, untilMs, limit)
      : this.#failed(most, untilMs, limit))
    await changeEach(this.#bound, ids, async (tx, job) => {
      if (job.state !== state) return false
      await detachFromParent(tx, job, 'release')
      deleteJob(tx, job)
      return true
    })
  }

  async #completed(most: number, untilMs: number | undefined, limit: number): Promise<readonly string[]> {
    const { session, queue } = this.#bound
    const prefix = queue.own('completed')
    if (this.#floor.untilMs <= session.clusterMs())
      this.#floor = { key: prefix, untilMs: session.clusterMs() + FULL_SCAN_MS }
    const live = rangeOf(prefix, { key: utf8(this.#floor.key), keysOnly: true })
    return transact(session, async (tx) => {
      const [first] = await tx.ranges([{ ...live, limit: 1, withoutCount: most === Infinity }])
      const oldest = first?.kvs[0]?.key
      if (oldest === undefined) return []
      this.#floor.key = prefix + sortable(readTimed(text(oldest).slice(prefix.length)).atMs - FULL_SCAN_MS / 60)
      const excess = Math.min((first?.count ?? 0) - most, DEFAULT_LIMIT)
      const rest = { ...live, key: oldest, withoutCount: true }
      const expiredEnd = prefix + sortable(Math.floor(untilMs ?? -1) + 1)
      const ranges = [
        ...(excess > 0 ? [{ ...rest, limit: excess }] : []),
        ...(text(oldest) < expiredEnd ? [{ ...rest, rangeEnd: utf8(expiredEnd), limit }] : []),
      ]
      const found = ranges.length === 0 ? [] : (await tx.ranges(ranges)).flatMap(({ kvs }) => kvs)
      return [...new Set(found.map(({ key }) => readTimed(text(key).slice(prefix.length)).id))]
    })
  }

  async #failed(most: number, untilMs: number | undefined, limit: number): Promise<readonly string[]> {
    const { session, queue } = this.#bound
    if (most === Infinity && session.clusterMs() < this.#nextListingMs) return []
    const newestFirst = await listIds(this.#bound, 'failed', { isReversed: true, limit: most + DEFAULT_LIMIT })
    this.#nextListingMs = session.clusterMs() + newestFirst.length - CHEAP_LISTING
    // A binary search for the first expired job.
    let to = Math.min(most, newestFirst.length)
    let from = untilMs === undefined ? to : 0
    while (from < to) {
      const middle = (from + to) >> 1
      const job = await transact(session, async (tx) => loadJob(tx, queue, newestFirst[middle] as string))
      const isExpired = job?.state === 'failed' && (job.record.finishedOn ?? 0) <= (untilMs ?? 0)
      ;[from, to] = isExpired ? [from, middle] : [middle + 1, to]
    }
    return [...newestFirst.slice(to, most).slice(-limit), ...newestFirst.slice(most)]
  }
}
