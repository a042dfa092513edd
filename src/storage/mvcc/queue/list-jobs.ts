/**
 * Reads a page of a queue's jobs from its index. A page costs the same however many jobs precede or follow it.
 *
 * Waiting jobs come in run order. Groups take turns, so no order holds between them: their jobs follow the others, group
 * by group.
 */
import { compareBytes, concatBytes, EMPTY, invariant, latin1, utf8 } from '../../../platform/base/index.ts'
import { JOB_LIST, type JobPage, type JobQuery, type PackedRequest } from '../../../protocol/etcd/index.ts'
import { decodeSegment, firstWaiting, MAX_SEGMENT_JOBS, packedId, segmentName } from '../../../protocol/wire/index.ts'
import { MAX_TAKEN_BYTES } from '../limits.ts'
import { dueEntriesOf, segmentOfDueItem } from './delayed-segments.ts'
import { batchesWith } from './held-batches.ts'
import { isBackfilling, TIME_DIGITS } from './indexed-queue.ts'
import { idAfter, ORDER_BYTES } from './job-priority.ts'
import { packedOrder } from './job-priority.ts'
import { placeOfSegment } from './kind-index.ts'
import type { QueueIndex } from './queue-index.ts'
import { cursorKey, keyOf, live, type QueueWrite } from './queue-keys.ts'
import { encodedKeyValue, storedValue } from '../version-encoding.ts'
import type { Write } from '../write.ts'

type Listed = { readonly id: Uint8Array; readonly position: Uint8Array }

export const NO_PAGE: JobPage = { isIndexed: false, ids: [], next: EMPTY, timesMs: [], kvs: [], queues: [] }

/** In the order of `JOB_LIST`. */
const SECTION_LISTS = ['claims', 'held', 'workers', 'due'] as const

/** Precedes a grouped job's position, and sorts after every rank. */
const GROUPED = 255
const NAME_BYTES = segmentName(0, 0, 0).length
const SEGMENT_ORDER_BYTES = ORDER_BYTES + NAME_BYTES
const SEGMENT_DUE_BYTES = TIME_DIGITS + 1 + NAME_BYTES

export function listJobs(
  write: Write,
  queues: QueueIndex,
  { queue: name, ids }: PackedRequest,
  query: JobQuery,
): JobPage {
  const { list, after } = query
  const limit = Math.max(1, query.limit)
  const queue = queues.find(name)
  if (queue?.isOrdered !== true || isBackfilling(queue)) return NO_PAGE
  const context = { write, queues, queue }
  if (list >= JOB_LIST.claims && list <= JOB_LIST.due)
    return queue.isCounted ? listSection(context, ids, query) : NO_PAGE
  if (list >= JOB_LIST.lastDue && !queue.isCounted) return NO_PAGE
  const jobs = jobsAfter(context, list, after, limit)
  return { ...NO_PAGE, isIndexed: true, ids: jobs.map(({ id }) => id), next: jobs[limit - 1]?.position ?? EMPTY }
}

function jobsAfter(context: QueueWrite, list: number, after: Uint8Array, limit: number): readonly Listed[] {
  const { queues, queue } = context
  if (list >= JOB_LIST.lastDue) return timedAfter(context, list, after, limit).map((id) => ({ id, position: id }))
  if (list === JOB_LIST.waiting) return waitingAfter(context, after, limit)
  if (list === JOB_LIST.oldestDead) return queues.finished.oldestDead(queue, after, limit)
  if (list === JOB_LIST.lastWaiting)
    return queues.pageBefore(queue, 'free', after, limit).map((position) => ({ id: idAfter(position), position }))
  return queues.finished.newest(queue, list === JOB_LIST.dead ? 'why' : 'done', after, limit)
}

function timedAfter(
  { queues, queue }: QueueWrite,
  list: number,
  after: Uint8Array,
  limit: number,
): readonly Uint8Array[] {
  if (list === JOB_LIST.lastDue) return queues.pageBefore(queue, 'due', after, limit)
  const name = list === JOB_LIST.completed || list === JOB_LIST.lastCompleted ? 'completed' : 'parents'
  if (list === JOB_LIST.lastCompleted || list === JOB_LIST.lastParents)
    return queues.bullmq.pageBefore(queue, name, after, limit)
  return queues.bullmq.page(queue, name, after.length === 0 ? EMPTY : concatBytes([after, Uint8Array.of(0)]), limit)
}

/** The live keys of a section. A page ends early if their values are large. */
function listSection(context: QueueWrite, ids: readonly string[], { list, after, limit }: JobQuery): JobPage {
  const { write, queues, queue } = context
  const page = { ...NO_PAGE, isIndexed: true }
  const section = SECTION_LISTS[list - JOB_LIST.claims] ?? 'claims'
  if (section === 'held' && ids.length > 0) return { ...page, kvs: batchesWith(context, ids).map(encodedKeyValue) }
  const from = concatBytes([after, Uint8Array.of(0)])
  const most = Math.max(1, limit)
  const packed = new Map<Uint8Array, () => Uint8Array>()
  const names: Uint8Array[] = section === 'held' ? [...queues.page(queue, section, from, most)] : []
  if (section === 'due') names.push(...dueAfter(context, from, most, packed))
  if (section === 'claims' || section === 'workers')
    queues.counts.visit(queue, section, from, (id) => names.push(id) < most)
  const kvs: Uint8Array[] = []
  let sizeBytes = 0
  for (const name of names) {
    const stored = live(write, keyOf(queue, section, name))
    const kv = stored === undefined ? packed.get(name)?.() : encodedKeyValue(stored)
    invariant(kv !== undefined, 'indexed-key-exists', () => latin1(name))
    sizeBytes += stored?.length ?? 0
    if (kvs.push(kv) === most || sizeBytes >= MAX_TAKEN_BYTES) return { ...page, kvs, next: name }
  }
  return { ...page, kvs }
}

/** The first `most` delayed jobs from `from` on, as `TIME-ID`. For each packed one, `packed` gets its key's encoder. */
function dueAfter(
  context: QueueWrite,
  from: Uint8Array,
  most: number,
  packed: Map<Uint8Array, () => Uint8Array>,
): readonly Uint8Array[] {
  const items: Uint8Array[] = []
  let previous: Uint8Array = EMPTY
  // A segment's entry follows those of the jobs that were extracted from it, although its own jobs may precede them.
  for (const item of dueItemsFrom(context, from, most)) {
    const timeAndName = item.subarray(0, SEGMENT_DUE_BYTES)
    if (items.length >= most && compareBytes(timeAndName, previous) !== 0) break
    previous = timeAndName
    const segment = segmentOfDueItem(context, item)
    if (segment === undefined) items.push(item)
    for (const entry of segment === undefined ? [] : dueEntriesOf(context, segment)) {
      if (compareBytes(entry.item, from) >= 0) items.push(entry.item)
      packed.set(entry.item, entry.encode)
    }
  }
  return items.toSorted(compareBytes).slice(0, most)
}

/** One item more than `most` usually shows that the page is complete, so the others are read only on demand. */
function* dueItemsFrom({ queues, queue }: QueueWrite, from: Uint8Array, most: number): Generator<Uint8Array> {
  const first = queues.page(queue, 'due', from, most + (queue.seesKinds ? 1 : 0))
  yield* first
  const last = first[most]
  if (last !== undefined) yield* queues.page(queue, 'due', concatBytes([last, Uint8Array.of(0)]), MAX_SEGMENT_JOBS - 1)
}

function waitingAfter(context: QueueWrite, after: Uint8Array, limit: number): readonly Listed[] {
  const { queues, queue } = context
  const from = after.length === 0 ? EMPTY : concatBytes([after, Uint8Array.of(0)])
  const isInGroups = after[0] === GROUPED
  const orders = isInGroups ? [] : [...queues.page(queue, 'free', from, limit), ...packedAfter(context, after, limit)]
  const first = orders.toSorted(compareBytes).slice(0, limit)
  const jobs = first.map((position) => ({ id: idAfter(position), position }))
  if (jobs.length === limit || !queue.isControlled) return jobs
  for (const { id, position } of queues.groups.page(queue, isInGroups ? from.subarray(1) : EMPTY, limit - jobs.length))
    jobs.push({ id, position: concatBytes([Uint8Array.of(GROUPED), position]) })
  return jobs
}

/** The sort keys of the next packed jobs: at least `limit`, if there are as many. */
function packedAfter({ write, queues, queue }: QueueWrite, after: Uint8Array, limit: number): readonly Uint8Array[] {
  const orders: Uint8Array[] = []
  const cursor = live(write, cursorKey(queue))
  // The segment of the last page may have no job left, and neither may the cursor's after an undo.
  for (const entry of queues.page(queue, 'segments', after.subarray(0, SEGMENT_ORDER_BYTES), limit + 2)) {
    const name = latin1(entry, SEGMENT_ORDER_BYTES, ORDER_BYTES)
    const stored = live(write, keyOf(queue, 'segments', name))
    const segment = stored && decodeSegment(storedValue(stored))
    if (stored === undefined || segment === undefined) continue
    const { revision, sub } = placeOfSegment(queue, stored)
    const first = firstWaiting(name, segment, cursor && latin1(storedValue(cursor)))
    for (const position of segment.positions.subarray(first)) {
      const order = packedOrder(utf8(packedId(name, position, segment.timeMs)), revision, sub)
      if (compareBytes(order, after) > 0 && orders.push(order) === limit) return orders
    }
  }
  return orders
}
