/** Runs the queue operations of a transaction: `take` (`dequeue.ts`), `enqueue`, and the actions on packed jobs. */
import { EMPTY, ok, type Result } from '../../../platform/base/index.ts'
import type { JobQuery, PackedRequest, PackedResponse, TxnRequest } from '../../../protocol/etcd/index.ts'
import { PACKED_ACTION, PACKED_RESPONSE } from '../../../protocol/etcd/index.ts'
import { MAX_SEGMENT_JOBS } from '../../../protocol/wire/index.ts'
import { takeJobs, type TakeCommand } from './dequeue.ts'
import { listJobs, NO_PAGE } from './list-jobs.ts'
import { checkGroupKeys, listGroups, NOTHING } from './flow-ops.ts'
import { changeBatch, countHeld, createHeldCompare, unpackBatchesOf } from './held-batches.ts'
import type { QueueIndex } from './queue-index.ts'
import { queueNamed, unpackJob } from './queue-keys.ts'
import { cancelPacked, countWaiting, enqueue, SegmentReader } from './segments.ts'
import type { Work } from '../time-slice.ts'
import type { QueueOps } from '../transaction.ts'
import type { Write } from '../write.ts'

type Context = TakeCommand & { readonly queues: QueueIndex }

const NO_QUERY: JobQuery = { list: 0, after: EMPTY, limit: 0, revisions: [] }

/**
 * The queue whose index a transaction backfills. Only one with nothing but a `take`, `unbatch` or `index` does. In a larger
 * one that would delay the other operations, so those see the queue as not ready.
 */
export function queueToIndex({ compare, success, failure }: TxnRequest, timeMs: number): Uint8Array | undefined {
  const [op] = success
  if (compare.length > 0 || success.length !== 1 || failure.length > 0) return undefined
  if (op?.type === 'packed') {
    const { action, queue } = op.packed
    return action === PACKED_ACTION.unbatch || action === PACKED_ACTION.index ? queue : undefined
  }
  return op?.type === 'take' && timeMs > 0 ? op.take.queue : undefined
}

export function queueOps(context: Context): QueueOps {
  const { queues, timeMs, withBatches } = context
  return {
    holds: withBatches ? createHeldCompare() : () => undefined,
    *run(write, op) {
      if (op.type === 'take') return takeJobs(write, queues, op.take, context)
      if (op.type === 'enqueue') return enqueue(write, queues, op.enqueue, timeMs)
      const response = yield* runPacked(write, context, op.packed)
      return response.ok ? write.response(PACKED_RESPONSE.encode(response.value)) : response
    },
  }
}

function* runPacked(write: Write, context: Context, request: PackedRequest): Work<Result<PackedResponse>> {
  const { queues, timeOf } = context
  const { action, ids, query = NO_QUERY } = request
  const queue = queueNamed(request.queue)
  if (action === PACKED_ACTION.control) return yield* checkGroupKeys(write, queues, request.queue)
  if (action === PACKED_ACTION.groups) return ok(listGroups(queues, request.queue))
  if (action === PACKED_ACTION.list) return ok({ ...NOTHING, page: listJobs(write, queues, request.queue, query) })
  if (action === PACKED_ACTION.times)
    return ok({ ...NOTHING, page: { ...NO_PAGE, timesMs: query.revisions.map((revision) => timeOf(revision) ?? 0) } })
  if (action === PACKED_ACTION.count) {
    const waiting = yield* countWaiting(write, queue, ids[0])
    if (!waiting.ok) return waiting
    const held = yield* countHeld(write, queue)
    return held.ok ? ok({ isChanged: false, waiting: waiting.value, held: held.value, groups: [] }) : held
  }
  let changed: Result<boolean>
  if (action === PACKED_ACTION.unbatch) changed = ok(unbatchSome(write, queues, request.queue))
  else if (action === PACKED_ACTION.check || action === PACKED_ACTION.index) changed = ok(false)
  else if (action === PACKED_ACTION.cancel) changed = cancelPacked(write, queue, ids[0] ?? '')
  else changed = changeBatch(write, queues, queue, request)
  return changed.ok ? ok({ isChanged: changed.value, waiting: 0, held: 0, groups: [] }) : changed
}

/** Unpacks a few hundred jobs. Returns false once none is left, or if the queue is batched again. */
function unbatchSome(write: Write, queues: QueueIndex, name: Uint8Array): boolean {
  const queue = queues.find(name)
  if (queue === undefined || !queue.seesPacked || queues.settings(queue).isBatched) return false
  if (unpackBatchesOf({ write, queues, queue }, '') > 0) return true
  const segments = new SegmentReader({ write, queues, queue }, MAX_SEGMENT_JOBS)
  let count = 0
  for (; count < MAX_SEGMENT_JOBS; count++) {
    const job = segments.next()
    if (job === undefined) break
    unpackJob(write, queue, job)
  }
  segments.commit()
  return count > 0 || queue.packedFrom !== undefined
}
