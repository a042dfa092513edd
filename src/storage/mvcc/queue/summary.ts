/** Answers an operator's questions from the index, at a cost that grows with neither the backlog nor the past. */
import { compareBytes, concatBytes, EMPTY, latin1 } from '../../../platform/base/index.ts'
import type { IndexedName, JobPage, JobQuery, QueueSummary } from '../../../protocol/etcd/index.ts'
import { jsonObjectIn, pushedMsIn } from '../../../protocol/wire/index.ts'
import { storedLayout, storedValue } from '../version-encoding.ts'
import type { Write } from '../write.ts'
import { isBackfilling, type IndexedQueue } from './indexed-queue.ts'
import { NO_PAGE } from './list-jobs.ts'
import type { QueueIndex } from './queue-index.ts'
import { keyOf, live, type QueueWrite } from './queue-keys.ts'
import { takenFromSegment } from './segments.ts'
import { storedSegment } from './stored-jobs.ts'

export type Dating = {
  /** When a revision was written. Undefined if the history does not tell. */
  readonly timeOf: (revision: number) => number | undefined
  /** When the history begins, if `revision` is not after that. */
  readonly beforeHistoryMs: (revision: number) => number | undefined
}

/** Bounds the search for the oldest waiting job, which passes over the active ones. */
const MAX_SKIPPED = 20_000

export const hasFullIndex = (queue: IndexedQueue | undefined): queue is IndexedQueue =>
  queue?.isCounted === true && !isBackfilling(queue)

export function summarize(context: QueueWrite, dating: Dating, { counters = [] }: JobQuery): QueueSummary {
  const { write, queues, queue } = context
  const { jobs, claims, later, dead, done, segments, held } = queues.counts.totals(queue)
  const packedLater = segments === 0 ? 0 : queues.kinds.delayedJobs(queue)
  const packed = segments === 0 ? 0 : segments - packedLater - takenFromSegment(write, queue)
  const times = [...oldestPackedMs(context), ...(jobs > 0 ? oldestKeyedMs(context, dating) : [])].filter(
    (atMs) => atMs > 0,
  )
  const oldestMs = times.length === 0 ? 0 : Math.floor(Math.min(...times))
  const states = {
    waiting: Math.max(0, jobs - claims) + packed,
    active: claims + held,
    delayed: later + packedLater,
    dead,
    done,
  }
  return { ...states, oldestMs, counters: counters.map((name) => queues.bullmq.count(queue, name)) }
}

function oldestPackedMs({ write, queues, queue }: QueueWrite): readonly number[] {
  const [first] = queues.segments(queue, 0)
  const names = [...(first === undefined ? [] : [first.name]), ...queues.kinds.names(queue, 'grouped', 1)]
  return names.map((name) => storedSegment(live(write, keyOf(queue, 'segments', name)))?.timeMs ?? 0)
}

function oldestKeyedMs(context: QueueWrite, { timeOf, beforeHistoryMs }: Dating): readonly number[] {
  const { write, queue } = context
  const [dated, undated] = [firstUnclaimed(context, 'dated'), firstUnclaimed(context, 'undated')]
  const datedMs = (dated && pushedMsIn(latin1(dated))) ?? 0
  const job = undated && live(write, keyOf(queue, 'jobs', undated))
  if (undated === undefined || job === undefined) return [datedMs]
  const about = live(write, keyOf(queue, 'about', undated))
  const pushedMs = about && jsonObjectIn(storedValue(about))?.['pushedMs']
  if (typeof pushedMs === 'number' && pushedMs < Number.MAX_SAFE_INTEGER) return [datedMs, pushedMs]
  const { createRevision } = storedLayout(job)
  return [datedMs, timeOf(createRevision) ?? beforeHistoryMs(createRevision) ?? 0]
}

function firstUnclaimed({ write, queues, queue }: QueueWrite, list: 'dated' | 'undated'): Uint8Array | undefined {
  let found: Uint8Array | undefined
  let left = MAX_SKIPPED
  queues.counts.visit(queue, list, EMPTY, (id) => {
    if (live(write, keyOf(queue, 'claims', id)) === undefined) found = id
    return found === undefined && --left > 0
  })
  return found
}

/** Lists the queues that have a full index, and all their keys in the range from `start` to `query.after`. */
export function listQueues(
  { isLogged }: Write,
  queues: QueueIndex,
  start: Uint8Array,
  { after: end, limit }: JobQuery,
): JobPage {
  const isUnbounded = end.length === 1 && end[0] === 0
  const found: IndexedName[] = []
  let [left, next] = [Math.max(1, limit), EMPTY]
  let previous: IndexedQueue | undefined
  queues.visitQueues(start, (queue) => {
    const name = queue.prefix.subarray(0, -1)
    if (!isUnbounded && compareBytes(queue.prefix, end) >= 0) return false
    if (left-- === 0) return ((next = queue.prefix), false)
    const isInside = isUnbounded || compareBytes(concatBytes([name, Uint8Array.of(0x30)]), end) <= 0
    if (!isInside || !hasFullIndex(queue)) return true
    const { jobs, done, segments, held, others } = queues.counts.totals(queue)
    const isAlone = !isLogged && queues.neighbours.isAlone(queue)
    const isAdjacent = !isLogged && previous !== undefined && queues.neighbours.isAdjacent(previous, queue)
    found.push({ name, isEmpty: jobs + done + segments + held + others === 0, isAlone, isAdjacent })
    previous = queue
    return true
  })
  return { ...NO_PAGE, isIndexed: true, queues: found, next }
}
