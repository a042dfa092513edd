/**
 * Files segments and batches in the lists of `queue-index.ts`. Ready segments are indexed in dequeue order, batches by
 * name, and a lease is indexed as lost exactly while it has a batch but no leased key `NAME/workers/LEASE`.
 */
import { concatBytes, EMPTY, latin1, sliceBytes, strictText } from '../../../platform/base/index.ts'
import { isSegmentName, leaseName, parseBatchName } from '../../../protocol/wire/index.ts'
import type { EngineWriter } from '../../engine/index.ts'
import { storedLease } from '../version-encoding.ts'
import type { IndexedQueue, QueueKey, Section } from './indexed-queue.ts'
import { packedOrder } from './job-priority.ts'
import { kindIn, placeOfSegment, type KindIndex } from './kind-index.ts'
import { storedBatch, storedSegment } from './stored-jobs.ts'

export const LEASE_DIGITS = 16

/** What this file needs of the queues' index. */
export type PackedLists = {
  readonly kinds: KindIndex
  readonly key: (queue: IndexedQueue, list: 'segments' | 'held' | 'lost', item: Uint8Array) => Uint8Array
  /** Adds an entry that may wake a worker. */
  readonly put: (writer: EngineWriter, key: Uint8Array) => void
  readonly newest: (queue: IndexedQueue, section: Section, id: Uint8Array) => Uint8Array | undefined
  readonly hasBatch: (queue: IndexedQueue, lease: string) => boolean
}

/** Files a change of the live version of a segment, a batch or a worker's key. */
export function followPacked(
  lists: PackedLists,
  writer: EngineWriter,
  { queue, section, id }: QueueKey,
  from: Uint8Array | undefined,
  to: Uint8Array | undefined,
): void {
  if (section === 'segments') {
    // Until the backfill reaches it, a segment of any kind is indexed as a ready one.
    const asReady = queue.seesKinds && queue.packedFrom !== undefined ? [from, to] : []
    const stale = asReady.map((stored) => segmentKey(lists, { ...queue, seesKinds: false }, id, stored))
    const [before, now] = [segmentKey(lists, queue, id, from), segmentKey(lists, queue, id, to)]
    for (const key of [...stale, before]) if (key !== undefined) writer.remove(key)
    if (now !== undefined) lists.put(writer, now)
    if (queue.seesKinds) lists.kinds.follow(writer, queue, id, from, to)
    return
  }
  const lease = sliceBytes(id, 0, LEASE_DIGITS)
  const worker = lists.newest(queue, 'workers', lease)
  const isAlive = worker !== undefined && storedLease(worker) !== 0n && leaseName(storedLease(worker)) === latin1(lease)
  if (section === 'held') {
    if (parseBatchName(strictText(id) ?? '') === undefined) return
    const key = lists.key(queue, 'held', id)
    if (storedBatch(to) !== undefined) writer.put(key, EMPTY)
    else writer.remove(key)
    if (isAlive) return
  } else if (id.length !== LEASE_DIGITS || parseBatchName(`${latin1(id)}/-`) === undefined) return
  const key = lists.key(queue, 'lost', lease)
  if (!isAlive && lists.hasBatch(queue, latin1(lease))) lists.put(writer, key)
  else writer.remove(key)
}

/** Ends with the number of jobs minus one, so that counting them reads no values. Undefined unless it is ready. */
function segmentKey(
  lists: PackedLists,
  queue: IndexedQueue,
  name: Uint8Array,
  stored: Uint8Array | undefined,
): Uint8Array | undefined {
  const segment = stored !== undefined && isSegmentName(latin1(name)) ? storedSegment(stored) : undefined
  if (stored === undefined || segment === undefined || kindIn(queue, segment).type !== 'ready') return undefined
  const { revision, sub } = placeOfSegment(queue, stored)
  const item = concatBytes([packedOrder(name, revision, sub), Uint8Array.of(segment.jobs.length - 1)])
  return lists.key(queue, 'segments', item)
}
