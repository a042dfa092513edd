/** The engine records of an indexed queue: its number, which parts of the index are on, and their backfills' progress. */
import { concatBytes, EMPTY, readU32, writeU32, type SpaceId } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { SECTIONS, type IndexedQueue } from './indexed-queue.ts'
import { keyFits, queueKey, queuePrefix, queuesEnd, readyKey } from '../key-layout.ts'

/** In place of a list: the record that holds `packedFrom`. */
const PACKED_STATE = 5
/** The same for `flowFrom`. */
const FLOW_STATE = 6
/** The same for `orderFrom`. */
const ORDER_STATE = 18
/** The same for `countFrom`. */
const COUNT_STATE = 21
/** The empty record of a queue that `isGuarded`. */
const GUARD_STATE = 35
/** The same for `seesKinds`. */
const KINDS_STATE = 36

export function writeQueue(writer: EngineWriter, space: SpaceId, queue: IndexedQueue): void {
  const { prefix, number, restFrom = EMPTY, packedFrom = EMPTY, flowFrom = EMPTY, orderFrom = EMPTY } = queue
  if (queue.isGuarded) writer.put(readyKey(space, number, GUARD_STATE, 0), EMPTY)
  if (queue.seesKinds) writer.put(readyKey(space, number, KINDS_STATE, 0), EMPTY)
  if (queue.isCounted) writer.put(readyKey(space, number, COUNT_STATE, 0), queue.countFrom ?? EMPTY)
  if (queue.isOrdered) writer.put(readyKey(space, number, ORDER_STATE, 0), orderFrom)
  if (queue.seesPacked) writer.put(readyKey(space, number, PACKED_STATE, 0), packedFrom)
  if (queue.isControlled) writer.put(readyKey(space, number, FLOW_STATE, 0), flowFrom)
  const record = new Uint8Array(4 + restFrom.length)
  writeU32(record, 0, number)
  record.set(restFrom, 4)
  writer.put(queueKey(space, prefix), record)
}

/** Removes a queue's record and its whole index. Its number is never used again. */
export function removeQueue(
  reader: EngineReader,
  writer: EngineWriter,
  space: SpaceId,
  { prefix, number }: IndexedQueue,
): void {
  const keys = [queueKey(space, prefix)]
  const cursor = reader.scan(readyKey(space, number, 0, 0), readyKey(space, number + 1, 0, 0), { keysOnly: true })
  while (cursor.next()) keys.push(cursor.key)
  cursor.close()
  for (const key of keys) writer.remove(key)
}

export function readQueue(reader: EngineReader, space: SpaceId, prefix: Uint8Array): IndexedQueue | undefined {
  const record = keyFits(prefix) ? reader.get(queueKey(space, prefix)) : undefined
  if (record === undefined) return undefined
  const number = readU32(record, 0)
  const packed = reader.get(readyKey(space, number, PACKED_STATE, 0))
  const flow = packed && reader.get(readyKey(space, number, FLOW_STATE, 0))
  const order = packed && reader.get(readyKey(space, number, ORDER_STATE, 0))
  const count = order && reader.get(readyKey(space, number, COUNT_STATE, 0))
  return {
    // A copy, so that a cache of queues does not retain the request's buffer.
    prefix: prefix.slice(),
    number,
    restFrom: unlessEmpty(record.subarray(4)),
    seesPacked: packed !== undefined,
    packedFrom: unlessEmpty(packed),
    isControlled: flow !== undefined,
    flowFrom: unlessEmpty(flow),
    isOrdered: order !== undefined,
    orderFrom: unlessEmpty(order),
    isCounted: count !== undefined,
    countFrom: unlessEmpty(count),
    isGuarded: count !== undefined && reader.get(readyKey(space, number, GUARD_STATE, 0)) !== undefined,
    seesKinds: count !== undefined && reader.get(readyKey(space, number, KINDS_STATE, 0)) !== undefined,
  }
}

const unlessEmpty = (key: Uint8Array | undefined): Uint8Array | undefined => (key?.length === 0 ? undefined : key)

/** Gives a new queue the next number. The caller writes its record. */
export function numberQueue(
  reader: EngineReader,
  writer: EngineWriter,
  space: SpaceId,
  prefix: Uint8Array,
): IndexedQueue {
  // The record with an empty queue name holds the last assigned queue number.
  const last = reader.get(queueKey(space, EMPTY))
  const number = (last === undefined ? 0 : readU32(last, 0)) + 1
  const record = new Uint8Array(4)
  writeU32(record, 0, number)
  writer.put(queueKey(space, EMPTY), record)
  return {
    prefix,
    number,
    restFrom: concatBytes([prefix, SECTIONS.due.subarray(1)]),
    seesPacked: false,
    packedFrom: undefined,
    isControlled: false,
    flowFrom: undefined,
    isOrdered: false,
    orderFrom: undefined,
    isCounted: false,
    countFrom: undefined,
    isGuarded: false,
    seesKinds: false,
  }
}

/** Visits the queues whose prefix is `from` or follows it, until `visit` returns false. */
export function visitQueues(
  reader: EngineReader,
  space: SpaceId,
  from: Uint8Array,
  visit: (queue: IndexedQueue) => boolean,
): void {
  const cursor = reader.scan(queueKey(space, from), queuesEnd(space))
  while (cursor.next()) {
    const prefix = queuePrefix(cursor.key)
    const queue = prefix.length === 0 ? undefined : readQueue(reader, space, prefix)
    if (queue !== undefined && !visit(queue)) break
  }
  cursor.close()
}
