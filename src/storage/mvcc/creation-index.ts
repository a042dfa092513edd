/**
 * Finds the oldest or newest key of a range without scanning it. Every waiter for a lock makes such a request (limit 1,
 * sorted by create revision), so scans would cost the square of the wait queue's length.
 *
 * An index lists one range's keys at one revision. It is built by the first request, and later requests update it from
 * the revision index, so writes pay nothing. It is only a cache: responses are the same with and without it, which
 * keeps replicas equal.
 */
import { compareBytes, fromLatin1, latin1, type SpaceId } from '../../platform/base/index.ts'
import { SORT_ORDER, SORT_TARGET, type RangeRequest } from '../../protocol/etcd/index.ts'
import { revisionKey, type Interval } from './key-layout.ts'
import { isWaiterOf, type RangeCollector } from './range.ts'
import { storedKey, storedLayout } from './version-encoding.ts'
import { liveVersion, versionInterval, visitLive, type VersionSource } from './versions.ts'
import { isUnbounded } from './watch-group.ts'

/** An index of fewer keys is not kept: its range is cheap to scan, because scans seek past tombstones. */
const MIN_KEYS = 32
/** Bounds the indexes of one store: about 100,000 keys of locks. */
const MAX_BYTES = 16 * 1024 * 1024
const MAX_INDEXES = 1_024
/** Estimated memory of an entry, without its key. */
const ENTRY_BYTES = 128
/** The most changes that are read at once to update an index. One that is further behind is built anew. */
const MAX_CHANGES = 4_096
/** The response needs its one key, and a second to set `more`. */
const NEEDED_KEYS = 2

type Budget = { left: number }
type IndexedKey = { readonly key: string; readonly createRevision: number; readonly isWaiter: boolean }
type IndexedSpace = VersionSource & { readonly space: SpaceId }

/** `pairs` are in key order and include all that the response needs. `count` is the number of keys in the range. */
type Candidates = { readonly pairs: readonly Uint8Array[]; readonly count: number }

/** Call it with a new budget while it returns `pending`. After `unavailable`, the caller scans the range. */
export type Lookup = (budget: Budget) => Candidates | 'pending' | 'unavailable'

export function collectCandidates(collector: RangeCollector, { pairs, count }: Candidates): void {
  for (const stored of pairs) collector.add(stored)
  collector.addCount(count - pairs.length)
}

export class CreationIndexes {
  readonly #source: IndexedSpace
  readonly #maxBytes: number
  readonly #compactedRevision: () => number
  /** By range, least recently used first. */
  readonly #indexes = new Map<string, { readonly index: RangeIndex; readonly sizeBytes: number }>()
  #sizeBytes = 0

  constructor(source: IndexedSpace, compactedRevision: () => number, maxBytes: number = MAX_BYTES) {
    this.#maxBytes = maxBytes
    this.#source = source
    this.#compactedRevision = compactedRevision
  }

  /**
   * Undefined if no index can answer this kind of request. The request reads at revision `main`. Inside a write,
   * `committed` is the revision before it: an index must not hold changes that may be rolled back.
   */
  lookUp(request: RangeRequest, main: number, committed: number = main): Lookup | undefined {
    if (!isIndexable(request)) return undefined
    const name = `${request.key.length} ${latin1(request.key)}${latin1(request.rangeEnd)}`
    let index: RangeIndex | undefined
    return (budget) => {
      const compactedRevision = this.#compactedRevision()
      const cached = this.#take(name)
      index ??= cached?.isWorthUpdating(committed, compactedRevision)
        ? cached
        : new RangeIndex(this.#source, request, committed, compactedRevision)
      // Compaction removes history that the index needs, and a shard split drops keys without any.
      if (index.compactedRevision !== compactedRevision) return 'unavailable'
      const state = index.advance(committed, budget)
      // Concurrent requests continue an unfinished build, instead of each starting its own.
      const isWorthKeeping = state === 'building' || (state !== 'outdated' && index.keyCount >= MIN_KEYS)
      if (isWorthKeeping) this.#keep(name, index)
      if (state === 'building') return 'pending'
      return (state === 'ready' ? index.candidates(request, main, budget) : undefined) ?? 'unavailable'
    }
  }

  #take(name: string): RangeIndex | undefined {
    const cached = this.#indexes.get(name)
    this.#indexes.delete(name)
    this.#sizeBytes -= cached?.sizeBytes ?? 0
    return cached?.index
  }

  #keep(name: string, index: RangeIndex): void {
    const { sizeBytes } = index
    this.#indexes.set(name, { index, sizeBytes })
    this.#sizeBytes += sizeBytes
    for (const oldest of this.#indexes.keys()) {
      if (this.#sizeBytes <= this.#maxBytes && this.#indexes.size <= MAX_INDEXES) break
      this.#take(oldest)
    }
  }
}

function isIndexable(request: RangeRequest): boolean {
  const { sortTarget, sortOrder, limit, rangeEnd, revision, countOnly } = request
  if (sortTarget !== SORT_TARGET.create || limit !== 1 || rangeEnd.length === 0) return false
  if (sortOrder !== SORT_ORDER.ascend && sortOrder !== SORT_ORDER.descend) return false
  const { minModRevision, maxModRevision, minCreateRevision } = request
  return revision === 0 && !countOnly && minModRevision === 0 && maxModRevision === 0 && minCreateRevision === 0
}

class RangeIndex {
  readonly compactedRevision: number
  sizeBytes = 0
  readonly #source: IndexedSpace
  readonly #start: Uint8Array
  readonly #end: Uint8Array
  #revision: number
  /** The part of the range that the build has yet to read. */
  #unread: Interval | undefined
  #isTooLarge = false
  readonly #entries = new Map<string, IndexedKey>()
  /** Both lists are sorted by `compareEntries`, once the build is complete. */
  #all: IndexedKey[] = []
  #waiters: IndexedKey[] = []

  constructor(source: IndexedSpace, { key, rangeEnd }: RangeRequest, revision: number, compactedRevision: number) {
    this.#source = source
    // Copies, because these are views that would keep a whole request or log batch in memory.
    this.#start = new Uint8Array(key)
    this.#end = new Uint8Array(rangeEnd)
    this.#revision = revision
    this.compactedRevision = compactedRevision
    this.#unread = versionInterval(source.space, key, rangeEnd)
  }

  get keyCount(): number {
    return this.#entries.size
  }

  isWorthUpdating(revision: number, compactedRevision: number): boolean {
    const rebuildRecords = this.#unread === undefined ? 2 * this.#entries.size : Infinity
    const isRecent = revision - this.#revision <= Math.min(MAX_CHANGES, rebuildRecords)
    return isRecent && this.compactedRevision === compactedRevision
  }

  /** Continues the build, and then updates the index to `revision`, unless it is already newer. */
  advance(revision: number, budget: Budget): 'ready' | 'building' | 'tooLarge' | 'outdated' {
    if (this.#unread !== undefined) this.#build(this.#unread, budget)
    if (this.#isTooLarge) return 'tooLarge'
    if (this.#unread !== undefined) return 'building'
    if (revision <= this.#revision) return 'ready'
    const changed = this.#keysChanged(this.#revision, revision, budget)
    if (changed === undefined) return 'outdated'
    for (const key of changed) this.#replace(key, this.#read(key, revision))
    this.#revision = revision
    return this.sizeBytes > MAX_BYTES ? 'outdated' : 'ready'
  }

  /** Undefined if revision `main` is too far from that of the index. */
  candidates(request: RangeRequest, main: number, budget: Budget): Candidates | undefined {
    const changed = this.#keysChanged(Math.min(main, this.#revision), Math.max(main, this.#revision), budget)
    if (changed === undefined) return undefined
    const keys = [...changed]
    for (const { key } of inRequestedOrder(request.waitersOnly === true ? this.#waiters : this.#all, request)) {
      if (!changed.has(key)) keys.push(key)
      if (keys.length === changed.size + NEEDED_KEYS) break
    }
    const pairs = keys.sort().flatMap((key) => this.#read(key, main) ?? [])
    const notRead = this.#entries.size - keys.filter((key) => this.#entries.has(key)).length
    return { pairs, count: notRead + pairs.length }
  }

  #build(unread: Interval, budget: Budget): void {
    const rest = visitLive(this.#source, unread, this.#revision, budget, (stored) => {
      this.#add(stored)
      return true
    })
    this.#isTooLarge = this.sizeBytes > MAX_BYTES
    if (this.#isTooLarge) {
      this.#entries.clear()
      this.sizeBytes = 0
    }
    this.#unread = rest === undefined || this.#isTooLarge ? undefined : { start: rest, end: unread.end }
    if (this.#unread !== undefined) return
    this.#all = [...this.#entries.values()].sort(compareEntries)
    this.#waiters = this.#all.filter(({ isWaiter }) => isWaiter)
  }

  #add(stored: Uint8Array): IndexedKey {
    const key = latin1(storedKey(stored))
    const { createRevision } = storedLayout(stored)
    const entry = { key, createRevision, isWaiter: isWaiterOf(this.#start, stored) }
    this.#entries.set(key, entry)
    this.sizeBytes += ENTRY_BYTES + key.length
    return entry
  }

  #replace(key: string, stored: Uint8Array | undefined): void {
    const old = this.#entries.get(key)
    if (old !== undefined) {
      for (const list of this.#listsOf(old)) list.splice(positionOf(list, old), 1)
      this.#entries.delete(key)
      this.sizeBytes -= ENTRY_BYTES + key.length
    }
    if (stored === undefined) return
    const entry = this.#add(stored)
    for (const list of this.#listsOf(entry)) list.splice(positionOf(list, entry), 0, entry)
  }

  #listsOf({ isWaiter }: IndexedKey): readonly IndexedKey[][] {
    return isWaiter ? [this.#all, this.#waiters] : [this.#all]
  }

  #read(key: string, main: number): Uint8Array | undefined {
    return liveVersion(this.#source.reader, this.#source.space, fromLatin1(key), main)
  }

  /** The range's keys that changed after one revision and up to another. Undefined if the store has too many changes. */
  #keysChanged(after: number, through: number, budget: Budget): ReadonlySet<string> | undefined {
    const keys = new Set<string>()
    if (after === through) return keys
    const { reader, space } = this.#source
    const cursor = reader.scan(revisionKey(space, after + 1, 0), revisionKey(space, through + 1, 0))
    let changes = 0
    while (cursor.next() && ++changes <= MAX_CHANGES) {
      const key = cursor.value.subarray(1)
      const isBelowEnd = isUnbounded(this.#end) || compareBytes(key, this.#end) < 0
      if (isBelowEnd && compareBytes(key, this.#start) >= 0) keys.add(latin1(key))
    }
    cursor.close()
    budget.left -= changes
    return changes > MAX_CHANGES ? undefined : keys
  }
}

/** Yields the entries that pass the request's filter, in its order. Equal create revisions are always in key order. */
function* inRequestedOrder(
  list: readonly IndexedKey[],
  { sortOrder, maxCreateRevision }: RangeRequest,
): Generator<IndexedKey> {
  const firstFrom = (createRevision: number): number => positionOf(list, { key: '', createRevision })
  let end = maxCreateRevision === 0 ? list.length : firstFrom(maxCreateRevision + 1)
  while (end > 0) {
    const start = sortOrder === SORT_ORDER.ascend ? 0 : firstFrom((list[end - 1] as IndexedKey).createRevision)
    for (let i = start; i < end; i++) yield list[i] as IndexedKey
    end = start
  }
}

type SortKey = Pick<IndexedKey, 'key' | 'createRevision'>

function compareEntries(a: SortKey, b: SortKey): number {
  if (a.createRevision !== b.createRevision) return a.createRevision - b.createRevision
  return a.key < b.key ? -1 : Number(a.key > b.key)
}

/** The position of the first entry that is not below `wanted`, by binary search. */
function positionOf(list: readonly IndexedKey[], wanted: SortKey): number {
  let [low, high] = [0, list.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compareEntries(list[middle] as IndexedKey, wanted) < 0) low = middle + 1
    else high = middle
  }
  return low
}
