/**
 * Makes the response to a range from its pairs. Counting, filtering, sorting and the limit follow etcd exactly:
 *   - `count` is the number of keys in the range before filters and limit.
 *   - With a sort order or a filter, all pairs are fetched, then filtered, then sorted, then cut to the limit.
 *   - Without both, only limit+1 pairs are fetched, so a sort target without an order sorts only these, ascending.
 *
 * etcd leaves the order of equal entries to its sort function; here they are in key order. Bounds: MAX_RESPONSE_BYTES
 * of pairs, and MAX_SORTED_PAIRS while sorting. A range above them fails. With a limit, sorting holds no more pairs
 * than the limit. Source: etcd 3.4 `applierV3backend.Range` in `etcdserver/apply.go`.
 */
import { compareBytes, EMPTY, err, failure, ok, type Failure, type Result } from '../../platform/base/index.ts'
import type { RangeRequest } from '../../protocol/etcd/index.ts'
import { KEY_VALUE, RangeBody, SORT_ORDER, SORT_TARGET } from '../../protocol/etcd/index.ts'
import { isWaiterKey } from '../../protocol/wire/index.ts'
import { MAX_RESPONSE_BYTES, MAX_SORTED_PAIRS } from './limits.ts'
import { createSorter, type Sorter } from './sort.ts'
import {
  STORED_HEADER_BYTES,
  storedKey,
  storedKeyValue,
  storedLayout,
  storedLease,
  storedValue,
} from './version-encoding.ts'

/** A stored pair, the value by which it is sorted, and its position in key order. */
type Entry = { readonly stored: Uint8Array; readonly by: number | Uint8Array; readonly place: number }

export interface RangeCollector {
  /** Adds the range's next key-value pair, in key order. Returns false if the response has exceeded a size limit. */
  add(stored: Uint8Array): boolean
  /**
   * Whether the response has all the key-value pairs it needs, so that the rest of the range only has to be counted
   * (`addCount`).
   */
  isFull(): boolean
  addCount(pairs: number): void
  count(): number
  sizeBytes(): number
  /**
   * After the last key-value pair is added, sorts and encodes them, one per unit of `budget`. Returns true when done.
   */
  settle(budget: { left: number }): boolean
  /**
   * Returns the encoded range response without its header, after `settle` has returned true. Failures:
   * request-too-large.
   */
  finish(): Result<Uint8Array>
}

export function createCollector(request: RangeRequest, body: RangeBody = new RangeBody()): RangeCollector {
  const { limit, sortOrder, sortTarget, countOnly, keysOnly } = request
  const filtered = isFiltered(request)
  const maxCount = limit > 0 ? limit : Number.POSITIVE_INFINITY
  const fetchLimit = sortOrder === SORT_ORDER.none && !filtered ? maxCount + 1 : Number.POSITIVE_INFINITY
  const order = orderOf(sortOrder, sortTarget)
  let count = 0
  let matched = 0
  let sortedBytes = 0
  /** Number of sorted pairs already encoded into the response. */
  let returnedCount = 0
  let problem: Failure | undefined
  const dropped = (entry: Entry): void => {
    sortedBytes -= entry.stored.length
  }
  const sorter: Sorter<Entry> | undefined = order && createSorter(order, maxCount, dropped)

  const sort = (stored: Uint8Array): void => {
    const by = sortedBy(sortTarget, stored, matched)
    // For a keys-only range, do not buffer the value unless it is the sort target or its size is wanted.
    const needsValue = !keysOnly || sortTarget === SORT_TARGET.value || request.withValueSizes === true
    const held = needsValue ? stored : withoutValue(stored)
    sortedBytes += held.length
    sorter?.add({ stored: held, by, place: matched })
    if (sortedBytes > MAX_RESPONSE_BYTES)
      problem = tooLarge(`more than ${MAX_RESPONSE_BYTES} bytes`, MAX_RESPONSE_BYTES)
    if (sorter !== undefined && sorter.size() > MAX_SORTED_PAIRS) {
      problem = tooLarge(`more than ${MAX_SORTED_PAIRS} pairs to sort`, MAX_SORTED_PAIRS)
    }
  }

  const emit = (stored: Uint8Array): void => {
    addPair(body, stored, request)
    if (body.sizeBytes > MAX_RESPONSE_BYTES) {
      problem = tooLarge(`more than ${MAX_RESPONSE_BYTES} bytes`, MAX_RESPONSE_BYTES)
    }
  }

  return {
    sizeBytes: () => body.sizeBytes + sortedBytes,
    isFull: () => countOnly || count >= fetchLimit,
    count: () => count,
    addCount(pairs) {
      count += pairs
    },
    add(stored) {
      count++
      if (countOnly || count > fetchLimit) return true
      if (filtered && !passes(request, stored)) return true
      matched++
      if (sorter !== undefined) sort(stored)
      else if (matched <= maxCount) emit(stored)
      return problem === undefined
    },
    settle(budget) {
      if (sorter === undefined || problem !== undefined) return true
      if (!sorter.settle(budget)) return false
      for (; returnedCount < sorter.size() && budget.left > 0; budget.left--) {
        emit((sorter.sorted[returnedCount++] as Entry).stored)
        if (body.sizeBytes > MAX_RESPONSE_BYTES) return true
      }
      return returnedCount === sorter.size()
    },
    finish() {
      return problem === undefined ? ok(body.finish(matched > maxCount, count)) : err(problem)
    },
  }
}

/** Whether the response to a range can be sent in slices: it has several keys, and needs no sorting. */
export function isSliceable({ rangeEnd, sortOrder, sortTarget }: RangeRequest): boolean {
  return rangeEnd.length > 0 && orderOf(sortOrder, sortTarget) === undefined
}

/** Makes the response's body for a range of one key. */
export function pointResponse(request: RangeRequest, stored: Uint8Array | undefined): Uint8Array {
  const body = new RangeBody()
  if (stored === undefined) return body.finish(false, 0)
  const shown = !request.countOnly && (!isFiltered(request) || passes(request, stored))
  if (shown) addPair(body, stored, request)
  return body.finish(false, 1)
}

function addPair(body: RangeBody, stored: Uint8Array, { keysOnly, withValueSizes }: RangeRequest): void {
  if (!keysOnly) return body.add(stored, STORED_HEADER_BYTES, stored.length)
  if (withValueSizes === true) {
    const kv = storedKeyValue(stored)
    const sized = KEY_VALUE.encode({ ...kv, value: EMPTY, valueSizeBytes: kv.value.length })
    return body.add(sized, 0, sized.length)
  }
  const { valueFieldFrom, valueEnd } = storedLayout(stored)
  body.add(stored, STORED_HEADER_BYTES, stored.length, valueFieldFrom, valueEnd)
}

function isFiltered(request: RangeRequest): boolean {
  return (
    request.minModRevision !== 0 ||
    request.maxModRevision !== 0 ||
    request.minCreateRevision !== 0 ||
    request.maxCreateRevision !== 0 ||
    request.waitersOnly === true
  )
}

/** Whether a pair is a waiter's key in the wait queue whose key range begins at `start`: its prefix and one byte. */
export function isWaiterOf(start: Uint8Array, stored: Uint8Array): boolean {
  return isWaiterKey(start.subarray(0, -1), { key: storedKey(stored), lease: storedLease(stored) })
}

function passes(request: RangeRequest, stored: Uint8Array): boolean {
  if (request.waitersOnly === true && !isWaiterOf(request.key, stored)) return false
  const kv = storedLayout(stored)
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request
  if (maxModRevision !== 0 && kv.modRevision > maxModRevision) return false
  if (maxCreateRevision !== 0 && kv.createRevision > maxCreateRevision) return false
  return kv.modRevision >= minModRevision && kv.createRevision >= minCreateRevision
}

/** Returns the comparator for a range's results, or undefined if key order is already the requested order. */
function orderOf(sortOrder: number, sortTarget: number): ((a: Entry, b: Entry) => number) | undefined {
  const byKey = sortTarget === SORT_TARGET.key
  if (sortOrder === SORT_ORDER.none ? byKey : sortOrder === SORT_ORDER.ascend && byKey) return undefined
  switch (sortOrder) {
    case SORT_ORDER.none:
    case SORT_ORDER.ascend:
      return (a, b) => compareEntries(a, b) || a.place - b.place
    case SORT_ORDER.descend:
      return (a, b) => compareEntries(b, a) || a.place - b.place
    default:
      // For an unknown sort order, etcd fetches the whole range and does not sort.
      return undefined
  }
}

function compareEntries(a: Entry, b: Entry): number {
  if (typeof a.by === 'number') return a.by - (b.by as number)
  return compareBytes(a.by, b.by as Uint8Array)
}

function sortedBy(sortTarget: number, stored: Uint8Array, place: number): number | Uint8Array {
  switch (sortTarget) {
    case SORT_TARGET.version:
      return storedLayout(stored).version
    case SORT_TARGET.create:
      return storedLayout(stored).createRevision
    case SORT_TARGET.mod:
      return storedLayout(stored).modRevision
    case SORT_TARGET.value:
      return storedValue(stored)
    default:
      return place
  }
}

function withoutValue(stored: Uint8Array): Uint8Array {
  const { valueFieldFrom, valueEnd } = storedLayout(stored)
  const short = new Uint8Array(stored.length - (valueEnd - valueFieldFrom))
  short.set(stored.subarray(0, valueFieldFrom))
  short.set(stored.subarray(valueEnd), valueFieldFrom)
  return short
}

function tooLarge(what: string, limit: number): Failure {
  return failure('request-too-large', `the range has ${what}: set a limit, or read it in pages`, { limit })
}
