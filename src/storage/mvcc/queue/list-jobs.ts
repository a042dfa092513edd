/**
 * Reads a page of a queue's jobs from its index. A page costs the same however many jobs precede or follow it.
 *
 * Waiting jobs come in run order. Groups take turns, so no order holds between them: their jobs follow the others, group
 * by group.
 */
import { compareBytes, concatBytes, EMPTY, latin1, utf8 } from '../../../platform/base/index.ts'
import { JOB_LIST, type JobPage, type JobQuery } from '../../../protocol/etcd/index.ts'
import { decodeSegment, firstWaiting, packedId, segmentName } from '../../../protocol/wire/index.ts'
import { isBackfilling } from './indexed-queue.ts'
import { idAfter, ORDER_BYTES } from './job-priority.ts'
import { packedOrder, type QueueIndex } from './queue-index.ts'
import { cursorKey, keyOf, live, type QueueWrite } from './queue-keys.ts'
import { storedLayout, storedValue } from '../version-encoding.ts'
import type { Write } from '../write.ts'

type Listed = { readonly id: Uint8Array; readonly position: Uint8Array }

export const NO_PAGE: JobPage = { isIndexed: false, ids: [], next: EMPTY, timesMs: [] }

/** Precedes a grouped job's position, and sorts after every rank. */
const GROUPED = 255
const SEGMENT_ORDER_BYTES = ORDER_BYTES + segmentName(0, 0, 0).length

export function listJobs(write: Write, queues: QueueIndex, name: Uint8Array, query: JobQuery): JobPage {
  const { list, after } = query
  const limit = Math.max(1, query.limit)
  const queue = queues.find(name)
  if (queue?.isOrdered !== true || isBackfilling(queue)) return NO_PAGE
  const jobs =
    list === JOB_LIST.waiting
      ? waitingAfter({ write, queues, queue }, after, limit)
      : queues.finished.newest(queue, list === JOB_LIST.dead ? 'why' : 'done', after, limit)
  return { ...NO_PAGE, isIndexed: true, ids: jobs.map(({ id }) => id), next: jobs[limit - 1]?.position ?? EMPTY }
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
    const { createRevision } = storedLayout(stored)
    const first = firstWaiting(name, segment, cursor && latin1(storedValue(cursor)))
    for (const position of segment.positions.subarray(first)) {
      const order = packedOrder(utf8(packedId(name, position, segment.timeMs)), createRevision)
      if (compareBytes(order, after) > 0 && orders.push(order) === limit) return orders
    }
  }
  return orders
}
