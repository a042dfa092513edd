/**
 * Removes what the servers keep for a queue that is gone: its index, and the settings that automatic packing wrote. Any
 * other key under its prefix keeps a queue. So does its history, which undo may bring back. The next `take` registers
 * the queue again.
 */
import { concatBytes, equalBytes, invariant, utf8, type SpaceId } from '../../../platform/base/index.ts'
import { isAutoBatched, jsonObjectIn } from '../../../protocol/wire/index.ts'
import type { EngineReader } from '../../engine/index.ts'
import type { Work } from '../time-slice.ts'
import { isTombstone, storedKey, storedLease, storedMain, storedValue } from '../version-encoding.ts'
import { versionInterval } from '../versions.ts'
import type { Write } from '../write.ts'
import type { IndexedQueue } from './indexed-queue.ts'
import type { QueueIndex } from './queue-index.ts'
import { settingsKey } from './queue-keys.ts'
import { visitQueues } from './queue-record.ts'

const QUEUES_PER_PAGE = 100
/** A compaction keeps the tombstones of its own revision. A queue with more waits for the next one. */
const MAX_RECORDS = 200

/** '0' follows '/' in ASCII. */
export const prefixEndOf = ({ prefix }: IndexedQueue): Uint8Array => concatBytes([prefix.subarray(0, -1), utf8('0')])

function isAutomaticSettings(queue: IndexedQueue, stored: Uint8Array): boolean {
  if (!equalBytes(storedKey(stored), settingsKey(queue)) || storedLease(stored) !== 0n) return false
  const settings = jsonObjectIn(storedValue(stored))
  if (settings === undefined || !isAutoBatched(settings)) return false
  return Object.keys(settings).every((name) => name === 'batched' || name === 'autoBatched')
}

/** Searches one page of queues for those that were gone at `revision`, and still are. `next` begins the next page. */
export function findFinishedQueues(
  reader: EngineReader,
  space: SpaceId,
  revision: number,
  from: Uint8Array,
): { readonly found: readonly Uint8Array[]; readonly next: Uint8Array | undefined } {
  const isFinished = (queue: IndexedQueue): boolean => {
    const { start, end } = versionInterval(space, queue.prefix, prefixEndOf(queue))
    const cursor = reader.scan(start, end)
    let isInUse = false
    for (let count = 1; !isInUse && cursor.next(); count++) {
      const isLeftover = isTombstone(cursor.value) || isAutomaticSettings(queue, cursor.value)
      isInUse = !isLeftover || storedMain(cursor.value) > revision || count > MAX_RECORDS
    }
    cursor.close()
    return !isInUse
  }
  const found: Uint8Array[] = []
  let next: Uint8Array | undefined
  let left = QUEUES_PER_PAGE
  visitQueues(reader, space, from, (queue) => {
    if (left-- === 0) next = queue.prefix
    else if (isFinished(queue)) found.push(queue.prefix.subarray(0, -1))
    return next === undefined
  })
  return { found, next }
}

/** Does nothing if the queue is in use again. Only live keys decide that, because replicas differ in their tombstones. */
export function* dropQueue(write: Write, queues: QueueIndex, name: Uint8Array): Work<void> {
  const queue = queues.find(name)
  if (queue === undefined) return
  let isInUse = false
  const problem = yield* write.visitEarlier(queue.prefix, prefixEndOf(queue), (stored) => {
    isInUse = !isAutomaticSettings(queue, stored)
    return !isInUse
  })
  if (isInUse || problem !== undefined) return
  // No pause follows, so a crash keeps both changes or neither.
  const deleted = write.deleteKey({ key: settingsKey(queue), prevKv: false })
  invariant(deleted.ok, 'settings-deleted')
  queues.unregister(write.writer, queue)
}
