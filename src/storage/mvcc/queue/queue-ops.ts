/** Runs the queue operations of a transaction: `take` (`dequeue.ts`), `enqueue`, and the actions on packed jobs. */
import { EMPTY, ok, type Result } from '../../../platform/base/index.ts'
import type { JobQuery, PackedRequest, PackedResponse, TxnRequest } from '../../../protocol/etcd/index.ts'
import { ENQUEUE_RESPONSE, PACKED_ACTION, PACKED_RESPONSE } from '../../../protocol/etcd/index.ts'
import { adjustPacking, adoptAsChoice, unpackSegments } from './auto-packing.ts'
import { takeJobs, type TakeCommand } from './dequeue.ts'
import { listJobs, NO_PAGE } from './list-jobs.ts'
import { checkGroupKeys, listGroups, NOTHING } from './flow-ops.ts'
import { checkQueuePut } from './foreign-keys.ts'
import { changeBatch, countHeld, createHeldCompare, holdsForPacked, unpackBatchesOf } from './held-batches.ts'
import type { QueueIndex } from './queue-index.ts'
import { queueNamed, type PackedWrite } from './queue-keys.ts'
import { cancelPacked, countWaiting, enqueue, extractDelayed } from './segments.ts'
import { hasFullIndex, listQueues, summarize, type Dating } from './summary.ts'
import type { Work } from '../time-slice.ts'
import type { QueueOps } from '../transaction.ts'
import type { Write } from '../write.ts'

type Context = TakeCommand & Dating & { readonly queues: QueueIndex }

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

/** An etcd transaction has no queue operations, but may push a job. */
export function etcdQueueOps(queues: QueueIndex): QueueOps {
  return {
    holds: (write, compare) => holdsForPacked(write, queues, compare),
    checkPut: (write, put) => checkQueuePut(queues, write, put),
  }
}

export function queueOps(context: Context): QueueOps {
  const { queues, timeMs, withBatches } = context
  const holdsForClaim = createHeldCompare()
  return {
    holds(write, compare) {
      if (compare.batch === undefined) return holdsForPacked(write, queues, compare)
      return withBatches ? holdsForClaim(write, compare) : undefined
    },
    checkPut: (write, put) => checkQueuePut(queues, write, put),
    *run(write, op) {
      if (op.type === 'take') return takeJobs(write, queues, op.take, context)
      if (op.type === 'enqueue') {
        adjust(write, context, op.enqueue.queue)
        const added = enqueue(packedWrite(write, context, op.enqueue.queue), op.enqueue, timeMs)
        return added.ok ? write.response(ENQUEUE_RESPONSE.encode(added.value)) : added
      }
      const response = yield* runPacked(write, context, op.packed)
      return response.ok ? write.response(PACKED_RESPONSE.encode(response.value)) : response
    },
  }
}

/** Stops a queue's automatic packing if it must, and unpacks some of its jobs. Returns whether there were any. */
function adjust(write: Write, { queues, timeMs }: Context, name: Uint8Array): boolean {
  const queue = queues.find(name)
  return hasFullIndex(queue) && timeMs > 0 && adjustPacking({ write, queues, queue, timeMs }, false)
}

/** The same as a step of its own, of which the leader proposes more until one finds nothing. */
function unpackSome(write: Write, context: Context, name: Uint8Array): boolean {
  const isUnpacking = adjust(write, context, name)
  const queue = context.queues.find(name)
  if (!isUnpacking && hasFullIndex(queue)) context.queues.packing.noteUnpacking(write.writer, queue, false)
  return isUnpacking
}

/** The transaction that continues a queue's backfill, or the unpacking of its backlog. */
export function unpackingStep(queue: Uint8Array): TxnRequest {
  const packed = { queue, action: PACKED_ACTION.index, batch: '', ids: [] }
  return { compare: [], success: [{ type: 'packed', packed }], failure: [] }
}

/**
 * What to apply in place of a `take` that its user may not make. Such a worker claims only jobs with keys of their own,
 * and may be the queue's only client. Undefined unless the queue is, or was, packed automatically.
 */
export function stepAfterDeniedTake(
  queues: Pick<QueueIndex, 'find' | 'settings'>,
  { success: [op] }: TxnRequest,
): TxnRequest | undefined {
  const name = op?.type === 'take' ? op.take.queue : undefined
  const queue = name && queues.find(name)
  if (name === undefined || !hasFullIndex(queue) || queues.settings(queue).batchedBy !== 'servers') return undefined
  return unpackingStep(name)
}

function packedWrite(write: Write, { queues, withPacking }: Context, name: Uint8Array): PackedWrite {
  return { write, queues, queue: queueNamed(name), withRecords: withPacking || queues.find(name)?.isCounted === true }
}

function* runPacked(write: Write, context: Context, request: PackedRequest): Work<Result<PackedResponse>> {
  const { queues, timeOf } = context
  const { action, ids, query = NO_QUERY } = request
  const queue = queueNamed(request.queue)
  if (action === PACKED_ACTION.queues) return ok({ ...NOTHING, page: listQueues(write, queues, request.queue, query) })
  if (action === PACKED_ACTION.summary) {
    const indexed = queues.find(request.queue)
    return ok(
      hasFullIndex(indexed)
        ? { ...NOTHING, summary: summarize({ write, queues, queue: indexed }, context, query) }
        : NOTHING,
    )
  }
  if (action === PACKED_ACTION.control) return yield* checkGroupKeys(write, queues, request.queue)
  if (action === PACKED_ACTION.groups) return ok(listGroups(queues, request.queue))
  if (action === PACKED_ACTION.list) return ok({ ...NOTHING, page: listJobs(write, queues, request, query) })
  if (action === PACKED_ACTION.times)
    return ok({ ...NOTHING, page: { ...NO_PAGE, timesMs: query.revisions.map((revision) => timeOf(revision) ?? 0) } })
  if (action === PACKED_ACTION.count) {
    const waiting = yield* countWaiting(write, queue, ids[0])
    if (!waiting.ok) return waiting
    const held = yield* countHeld(write, queue)
    const { delayed } = waiting.value
    const counted = { ...NOTHING, waiting: waiting.value.waiting, ...(delayed > 0 && { delayed }) }
    return held.ok ? ok({ ...counted, held: held.value }) : held
  }
  let changed: Result<boolean>
  if (action === PACKED_ACTION.unbatch) changed = ok(unbatchSome(write, queues, request.queue))
  else if (action === PACKED_ACTION.check) changed = ok(false)
  else if (action === PACKED_ACTION.index) changed = ok(unpackSome(write, context, request.queue))
  else if (action === PACKED_ACTION.cancel)
    changed = cancelPacked(packedWrite(write, context, request.queue), ids[0] ?? '')
  else if (action === PACKED_ACTION.extract)
    changed = extractDelayed(packedWrite(write, context, request.queue), ids[0] ?? '')
  else changed = changeBatch(packedWrite(write, context, request.queue), request)
  return changed.ok ? ok({ isChanged: changed.value, waiting: 0, held: 0, groups: [] }) : changed
}

/** Unpacks a few hundred jobs. Returns false once none is left, or if the queue is batched again. */
function unbatchSome(write: Write, queues: QueueIndex, name: Uint8Array): boolean {
  const queue = queues.find(name)
  if (queue === undefined || !queue.seesPacked) return false
  // Clients send this action after they have set `batched`, to either value.
  if (queue.isCounted) adoptAsChoice({ write, queues, queue })
  if (queues.settings(queue).isBatched) return false
  if (unpackBatchesOf({ write, queues, queue }, '') > 0) return true
  return unpackSegments({ write, queues, queue }) > 0 || queue.packedFrom !== undefined
}
