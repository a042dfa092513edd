/**
 * Keys of the wait queue of a lock or election: a prefix ending in a slash, then the client's lease id in hex, as
 * etcd's clients write it. Other keys may share the prefix, such as those of the lock `orders/17` under the lock
 * `orders`, or any data. A waiter's key is recognised by its suffix matching its lease.
 */
import { concatBytes, EMPTY, equalBytes, utf8 } from '../../platform/base/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, RANGE_DEFAULTS, SORT_ORDER, SORT_TARGET } from '../etcd/index.ts'
import type { Compare, KeyValue, RangeRequest } from '../etcd/index.ts'

/** Keys per range request when paging through a lock's wait queue. */
const PAGE = 500
const SLASH = 0x2f

export function waiterKey(prefix: Uint8Array, lease: bigint): Uint8Array {
  return concatBytes([prefix, utf8(BigInt.asUintN(64, lease).toString(16))])
}

/** Whether the key belongs to a waiter in the wait queue with this prefix. */
export function isWaiterKey(prefix: Uint8Array, { key, lease }: Pick<KeyValue, 'key' | 'lease'>): boolean {
  if (lease === 0n) return false
  // Go clients write a negative lease id with a minus sign.
  return (
    equalBytes(key, waiterKey(prefix, lease)) ||
    (lease < 0n && equalBytes(key, concatBytes([prefix, utf8(lease.toString(16))])))
  )
}

/** The key range of a wait queue: `-` sorts before all digits, and `g` after all hex letters. */
export function waitQueueRange(prefix: Uint8Array): Pick<RangeRequest, 'key' | 'rangeEnd'> {
  return { key: concatBytes([prefix, utf8('-')]), rangeEnd: concatBytes([prefix, utf8('g')]) }
}

/**
 * A keys-only request for the oldest or newest waiter, among those created before the revision `before` if it is given.
 * Skein answers it from an index. A server that ignores `waitersOnly` may return an unrelated key, and the caller then
 * pages through the queue.
 */
export function waiterRequest(prefix: Uint8Array, end: QueueEnd, before?: number): RangeRequest {
  return {
    ...RANGE_DEFAULTS,
    ...waitQueueRange(prefix),
    limit: 1,
    sortTarget: SORT_TARGET.create,
    sortOrder: end === 'oldest' ? SORT_ORDER.ascend : SORT_ORDER.descend,
    maxCreateRevision: before === undefined ? 0 : before - 1,
    keysOnly: true,
    waitersOnly: true,
  }
}

export type QueueEnd = 'oldest' | 'newest'

/** A keys-only request for the first page of a wait queue. */
export function firstPage(prefix: Uint8Array): RangeRequest {
  return { ...RANGE_DEFAULTS, ...waitQueueRange(prefix), limit: PAGE, keysOnly: true }
}

/**
 * The request for a wait queue's next page, or undefined after the last. Skips nested prefixes, which hold unrelated
 * keys.
 */
export function nextPage(
  prefix: Uint8Array,
  page: RangeRequest,
  previous: readonly Pick<KeyValue, 'key'>[],
): RangeRequest | undefined {
  const last = previous.at(-1)?.key
  if (last === undefined || previous.length < page.limit) return undefined
  const slash = last.indexOf(SLASH, prefix.length)
  // Skip a nested prefix by replacing its slash with `0`, the next character in ASCII.
  const key = slash < 0 ? concatBytes([last, new Uint8Array(1)]) : concatBytes([last.subarray(0, slash), utf8('0')])
  return { ...page, key }
}

/** A transaction compare: the key was created at `revision`, or does not exist if `revision` is 0. */
export function createdAt(key: Uint8Array, revision: number): Compare {
  const operand = { type: 'create', revision } as const
  return { key, rangeEnd: EMPTY, result: COMPARE_RESULT.equal, target: COMPARE_TARGET.create, operand }
}

/** Does what `waiterRequest` asks a server to do. */
export function waiterAt(waiters: readonly KeyValue[], end: QueueEnd, before: number = Infinity): KeyValue | undefined {
  const older = waiters.filter(({ createRevision }) => createRevision < before)
  return older.sort((a, b) => a.createRevision - b.createRevision).at(end === 'oldest' ? 0 : -1)
}
