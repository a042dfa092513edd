/** `removeOnComplete` and `removeOnFail`: trims the finished jobs after a job has joined them. */
import type { KeepJobs } from 'bullmq'
import { text, utf8 } from '../../platform/base/index.ts'
import { ask, listAction, MAX_PAGE, pageIn, summaryAction, summaryIn } from './from-index.ts'
import { changeEach, deleteJob, loadJob, visitJobs } from './job-store.ts'
import { readTimed, sortable, unescapeName } from './keys.ts'
import { listIds } from './listing.ts'
import { withNumbers } from './numbers.ts'
import { detachFromParent } from './removal.ts'
import type { BoundQueue } from './session.ts'
import { rangeOf, transact } from './transaction.ts'

/** `age` is in seconds. `limit` bounds the jobs that one trim removes for their age. */
export type Retention = { readonly count?: number; readonly age?: number; readonly limit?: number }
type TrimmedState = 'completed' | 'failed'
type Limits = { readonly most: number; readonly untilMs: number | undefined; readonly limit: number }
type Listed = { readonly id: string; readonly atMs?: number }

const DEFAULT_LIMIT = 1_000
/** A trim first lists this many more jobs than have just finished. */
const SPARE_JOBS = 3
/** How often a trim starts at the first key again, for jobs of workers whose clocks lag. */
const FULL_SCAN_MS = 60_000
/** Without an index and beyond this many, completed jobs are counted only after a hundredth of their limit has finished. */
const MAX_EXACT_COUNT = 1_000
const COUNTED_FRACTION = 0.01
/** Without an index, a trim by age lists all failed jobs. Beyond this many, each further one delays the next trim by a millisecond. */
const CHEAP_LISTING = 256

/** The job's option overrides the worker's. */
export function retentionOf(own: boolean | number | KeepJobs | undefined, workers: Retention | undefined): Retention {
  if (own === undefined || typeof own === 'object')
    return withNumbers<Retention>((own === undefined ? workers : own) ?? {}, ['count', 'age', 'limit'])
  if (typeof own === 'number') return { count: own }
  // As on Redis, text counts as true.
  return own ? { count: 0 } : {}
}

export class Trimmer {
  readonly #bound: BoundQueue
  /** Removed index entries remain as tombstones until compaction, and a scan from here skips them. */
  #floor = { key: '', untilMs: 0 }
  #nextListingMs = 0
  /** The jobs that have finished since the completed ones were last counted. */
  #uncounted = Infinity

  constructor(bound: BoundQueue) {
    this.#bound = bound
  }

  /** `finished` is the number of jobs that have finished since the last call. */
  async trim(state: TrimmedState, retention: Retention, nowMs: number, finished: number): Promise<void> {
    const { count = -1, age, limit = DEFAULT_LIMIT } = retention
    const untilMs = age === undefined ? undefined : nowMs - age * 1_000
    let most = count > 0 ? count : Infinity
    if (most === Infinity && untilMs === undefined) return
    if (await this.#trimByIndex(state, { most, untilMs, limit }, finished)) return
    if (state === 'failed') return this.#remove(state, await this.#failed(most, untilMs, limit))
    if (most > MAX_EXACT_COUNT && most !== Infinity) {
      this.#uncounted += finished
      if (this.#uncounted < most * COUNTED_FRACTION) most = Infinity
      else this.#uncounted = 0
    }
    if (most !== Infinity || untilMs !== undefined)
      await this.#remove(state, await this.#completed(most, untilMs, limit))
  }

  async #remove(state: TrimmedState, ids: readonly string[]): Promise<void> {
    await changeEach(this.#bound, ids, async (tx, job) => {
      if (job.state !== state) return false
      await detachFromParent(tx, job, 'release')
      deleteJob(tx, job)
      return true
    })
  }

  /** Reads the oldest jobs in growing pages, until one of them is to be kept. Resolves with false without an index. */
  async #trimByIndex(state: TrimmedState, { most, untilMs, limit }: Limits, finished: number): Promise<boolean> {
    const { queue } = this.#bound
    const list = state === 'failed' ? 'oldestDead' : 'completed'
    const left = { excess: DEFAULT_LIMIT, expired: limit }
    for (let size = Math.min(finished + SPARE_JOBS, MAX_PAGE); ; size = Math.min(4 * size, MAX_PAGE)) {
      // In one request, or a concurrent trim could make this one remove too many.
      const answer = await ask(this.#bound, [listAction(queue, list, size), summaryAction(queue, ['completed/'])])
      const [page, summary] = [pageIn(answer), summaryIn(answer, 1)]
      if (page === undefined || summary === undefined) return false
      const total = state === 'failed' ? summary.dead : (summary.counters?.[0] ?? 0)
      const jobs = page.ids.map((name) =>
        state === 'failed' ? { id: unescapeName(text(name)) } : readTimed(text(name)),
      )
      const excess = jobs.slice(0, Math.max(0, Math.min(total - most, left.excess))).map(({ id }) => id)
      const others = jobs.slice(excess.length, excess.length + left.expired)
      const expired = untilMs === undefined ? [] : await this.#finishedUntil(untilMs, others)
      await this.#remove(state, [...excess, ...expired])
      if (excess.length + expired.length < size) return true
      left.excess -= excess.length
      left.expired -= expired.length
    }
  }

  /** The list of failed jobs has no times, so these are read. */
  async #finishedUntil(untilMs: number, jobs: readonly Listed[]): Promise<readonly string[]> {
    const { session, queue } = this.#bound
    const undated = jobs.flatMap(({ id, atMs }) => (atMs === undefined ? { queue, id } : []))
    const failed = await visitJobs(session, undated, (_, { id, state, record }) =>
      state === 'failed' && (record.finishedOn ?? 0) <= untilMs ? id : undefined,
    )
    return [...jobs.filter(({ atMs = Infinity }) => atMs <= untilMs).map(({ id }) => id), ...failed]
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
      if (excess === DEFAULT_LIMIT) this.#uncounted = Infinity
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
