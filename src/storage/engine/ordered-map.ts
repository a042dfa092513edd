/**
 * An ordered map in memory, from byte keys to values. It is an array of leaves with up to LEAF_SIZE pairs each. A
 * snapshot copies only this array, and a shared leaf is copied before the next write to it. Keys and values are kept
 * and not copied.
 */
import { compareBytes } from '../../platform/base/index.ts'

const LEAF_SIZE = 128
/** The epoch of a leaf shared by several maps. It matches no map, which forces a copy on write. */
const SHARED = -1
/** Size of the cache of recent search positions, and the offset of the key byte that selects a cache entry. */
const CACHED_POSITIONS = 16
const REGION_BYTE = 3
/** Entries to scan past a cached search position before falling back to binary search. */
const NEAR_SLOTS = 3

type Leaf<V> = { keys: Uint8Array[]; values: V[]; epoch: number }

export interface MapReader<V> {
  get(key: Uint8Array): V | undefined
  cursor(start: Uint8Array, end: Uint8Array, reverse: boolean): MapCursor<V>
}

export interface MapCursor<V> {
  next(): boolean
  seek(key: Uint8Array): boolean
  readonly key: Uint8Array
  readonly value: V
}

export class OrderedMap<V> implements MapReader<V> {
  private leaves: Leaf<V>[]
  private epoch = 0
  /** Incremented on every change, so that cursors know to re-seek. */
  version = 0
  size = 0
  /**
   * Cached position of the last search, per class of similar keys. Writes read a key before changing it and mostly
   * append, so most searches take two comparisons instead of a dozen.
   */
  private readonly nearLeaves: (Leaf<V> | undefined)[] = Array.from({ length: CACHED_POSITIONS }, () => undefined)
  private readonly nearSlots: number[] = Array.from({ length: CACHED_POSITIONS }, () => 0)

  constructor() {
    this.leaves = [{ keys: [], values: [], epoch: 0 }]
  }

  /** Returns the leaf in which a key is or belongs, and caches the key's index in that leaf for `slotOf`. */
  private locate(key: Uint8Array): Leaf<V> {
    const region = regionOf(key)
    const near = this.nearLeaves[region]
    // Use the cached leaf only if it postdates the last snapshot; an older one may have been replaced by copy-on-write.
    if (near !== undefined && near.epoch === this.epoch) {
      const slot = slotNear(near.keys, this.nearSlots[region] as number, key, near === this.leaves.at(-1))
      if (slot !== undefined) {
        this.nearSlots[region] = slot
        return near
      }
    }
    const leaf = this.leaves[this.leafFor(key)] as Leaf<V>
    this.nearLeaves[region] = leaf
    this.nearSlots[region] = lowerBound(leaf.keys, key)
    return leaf
  }

  private slotOf(key: Uint8Array): number {
    return this.nearSlots[regionOf(key)] as number
  }

  /** The index of the last leaf whose first key is at most `key`. */
  private leafFor(key: Uint8Array): number {
    let low = 0
    let high = this.leaves.length - 1
    let lowShared = 0
    let highShared = 0
    while (low < high) {
      const middle = (low + high + 1) >> 1
      const first = (this.leaves[middle] as Leaf<V>).keys[0] as Uint8Array
      const shared = sharedLength(first, key, Math.min(lowShared, highShared))
      if (isLess(key, first, shared)) {
        high = middle - 1
        highShared = shared
      } else {
        low = middle
        lowShared = shared
      }
    }
    return low
  }

  private writable(at: number): Leaf<V> {
    const leaf = this.leaves[at] as Leaf<V>
    if (leaf.epoch === this.epoch) return leaf
    const copy = { keys: leaf.keys.slice(), values: leaf.values.slice(), epoch: this.epoch }
    this.leaves[at] = copy
    return copy
  }

  lookup<M>(key: Uint8Array, missing: M): V | M {
    if (this.size === 0) return missing
    const leaf = this.locate(key)
    const at = this.slotOf(key)
    const found = leaf.keys[at]
    return found !== undefined && compareBytes(found, key) === 0 ? (leaf.values[at] as V) : missing
  }

  get(key: Uint8Array): V | undefined {
    return this.lookup(key, undefined)
  }

  /** Returns the map's own instance of the key, which is the same for all equal keys. */
  set(key: Uint8Array, value: V): Uint8Array {
    this.version++
    let leaf = this.locate(key)
    const slot = this.slotOf(key)
    if (leaf.epoch !== this.epoch) {
      leaf = this.writable(this.leafFor(key))
      this.nearLeaves[regionOf(key)] = leaf
    }
    const found = leaf.keys[slot]
    if (found !== undefined && compareBytes(found, key) === 0) {
      leaf.values[slot] = value
      return found
    }
    leaf.keys.splice(slot, 0, key)
    leaf.values.splice(slot, 0, value)
    this.size++
    if (leaf.keys.length <= LEAF_SIZE) return key
    const at = this.leafFor(key)
    // Keys are often inserted in order, so split the last leaf at its end instead of in half.
    const splitAt = at === this.leaves.length - 1 && slot === leaf.keys.length - 1 ? LEAF_SIZE - 1 : LEAF_SIZE >> 1
    const right = { keys: leaf.keys.splice(splitAt), values: leaf.values.splice(splitAt), epoch: this.epoch }
    this.leaves.splice(at + 1, 0, right)
    return key
  }

  delete(key: Uint8Array): boolean {
    const at = this.leafFor(key)
    const before = this.leaves[at] as Leaf<V>
    const slot = lowerBound(before.keys, key)
    const found = before.keys[slot]
    if (found === undefined || compareBytes(found, key) !== 0) return false
    this.version++
    this.size--
    const leaf = this.writable(at)
    leaf.keys.splice(slot, 1)
    leaf.values.splice(slot, 1)
    if (leaf.keys.length === 0 && this.leaves.length > 1) this.leaves.splice(at, 1)
    return true
  }

  /**
   * Replaces the pairs in [start, end) with those of `other`, which must lie in that range and not change afterwards.
   * Takes O(leaves), not O(pairs), so it stays fast with millions of pairs.
   */
  replace(start: Uint8Array, end: Uint8Array, other: OrderedMap<V>): void {
    const [firstLeaf, firstSlot] = this.find(start)
    const [lastLeaf, lastSlot] = this.find(end)
    const { epoch } = this
    const part = (at: number, from: number, to?: number): Leaf<V> => {
      const { keys, values } = this.leaves[at] as Leaf<V>
      return { keys: keys.slice(from, to), values: values.slice(from, to), epoch }
    }
    const leaves = [
      ...this.leaves.slice(0, firstLeaf),
      part(firstLeaf, 0, firstSlot),
      ...other.leaves.map(({ keys, values }) => ({ keys, values, epoch: SHARED })),
      part(lastLeaf, lastSlot),
      ...this.leaves.slice(lastLeaf + 1),
    ].filter(({ keys }) => keys.length > 0)
    this.leaves = leaves.length > 0 ? leaves : [{ keys: [], values: [], epoch }]
    this.nearLeaves.fill(undefined)
    this.size = leaves.reduce((size, { keys }) => size + keys.length, 0)
    this.version++
  }

  cursor(start: Uint8Array, end: Uint8Array, reverse: boolean): MapCursor<V> {
    return new Cursor(this, start, end, reverse)
  }

  /** Returns a copy-on-write snapshot of the map, which later changes do not affect. */
  snapshot(): OrderedMap<V> {
    const copy = new OrderedMap<V>()
    copy.leaves = this.leaves.slice()
    copy.size = this.size
    this.epoch++
    copy.epoch = this.epoch
    this.epoch++
    return copy
  }

  /** Returns the position of the first key at or after `key`: a leaf index and an index within that leaf. */
  find(key: Uint8Array): [leaf: number, slot: number] {
    const at = this.leafFor(key)
    return [at, lowerBound((this.leaves[at] as Leaf<V>).keys, key)]
  }

  /** Returns the key and value at an index within a leaf, or undefined if that is out of range. */
  at(leaf: number, slot: number): { readonly key: Uint8Array; readonly value: V } | undefined {
    const found = this.leaves[leaf]
    const key = found?.keys[slot]
    return found === undefined || key === undefined ? undefined : { key, value: found.values[slot] as V }
  }

  leafLength(leaf: number): number {
    return this.leaves[leaf]?.keys.length ?? 0
  }

  get leafCount(): number {
    return this.leaves.length
  }
}

/**
 * Picks a key's entry in the search position cache, by record type byte and length, which similar keys share. Affects
 * only speed.
 */
function regionOf(key: Uint8Array): number {
  return (key.length + (key[REGION_BYTE] ?? 0)) % CACHED_POSITIONS
}

/**
 * Scans a leaf for a key's index near the cached index `from`. Returns undefined if it is far away or may be in another
 * leaf.
 */
function slotNear(keys: readonly Uint8Array[], from: number, key: Uint8Array, isLast: boolean): number | undefined {
  // The cached index `from` may be one past the leaf's last key.
  const first = Math.min(from, keys.length - 1)
  if (first < 0) return undefined
  const order = compareBytes(keys[first] as Uint8Array, key)
  if (order === 0) return first
  if (order > 0) {
    const before = keys[first - 1]
    return before !== undefined && compareBytes(before, key) < 0 ? first : undefined
  }
  for (let slot = first + 1; slot <= first + NEAR_SLOTS; slot++) {
    const next = keys[slot]
    if (next === undefined) return isLast ? slot : undefined
    if (compareBytes(next, key) >= 0) return slot
  }
  return undefined
}

/**
 * The length of the longest common prefix, which is at least `known`. In a binary search, every key between the bounds has
 * the prefix that both bounds share with the wanted key.
 */
function sharedLength(a: Uint8Array, b: Uint8Array, known: number): number {
  const end = Math.min(a.length, b.length)
  let at = known
  while (at < end && a[at] === b[at]) at++
  return at
}

function isLess(a: Uint8Array, b: Uint8Array, shared: number): boolean {
  return shared < b.length && (shared === a.length || (a[shared] as number) < (b[shared] as number))
}

function lowerBound(keys: readonly Uint8Array[], key: Uint8Array): number {
  let low = 0
  let high = keys.length
  let lowShared = 0
  let highShared = 0
  while (low < high) {
    const middle = (low + high) >> 1
    const other = keys[middle] as Uint8Array
    const shared = sharedLength(other, key, Math.min(lowShared, highShared))
    if (isLess(other, key, shared)) {
      low = middle + 1
      lowShared = shared
    } else {
      high = middle
      highShared = shared
    }
  }
  return low
}

/** A cursor that sees all changes before its next step. It remembers its last key, to continue there after a change. */
class Cursor<V> implements MapCursor<V> {
  private readonly map: OrderedMap<V>
  private readonly start: Uint8Array
  private readonly end: Uint8Array
  private readonly reverse: boolean
  private version = -1
  private leaf = 0
  private slot = 0
  private began = false
  private current: { readonly key: Uint8Array; readonly value: V } | undefined

  constructor(map: OrderedMap<V>, start: Uint8Array, end: Uint8Array, reverse: boolean) {
    this.map = map
    this.start = start
    this.end = end
    this.reverse = reverse
  }

  get key(): Uint8Array {
    return (this.current as { key: Uint8Array }).key
  }

  get value(): V {
    return (this.current as { value: V }).value
  }

  next(): boolean {
    if (!this.began) return this.reverse ? this.before(this.end) : this.seek(this.start)
    const last = this.current
    if (last === undefined) return false
    if (this.version === this.map.version) {
      this.slot += this.reverse ? -1 : 1
      return this.settle()
    }
    if (this.reverse) return this.before(last.key)
    this.place(last.key)
    const found = this.map.at(this.leaf, this.slot)
    if (found !== undefined && compareBytes(found.key, last.key) === 0) this.slot++
    return this.settle()
  }

  seek(key: Uint8Array): boolean {
    this.began = true
    if (!this.reverse) {
      this.place(compareBytes(key, this.start) < 0 ? this.start : key)
      return this.settle()
    }
    if (compareBytes(key, this.end) >= 0) return this.before(this.end)
    this.place(key)
    const found = this.map.at(this.leaf, this.slot)
    if (found === undefined || compareBytes(found.key, key) !== 0) this.slot--
    return this.settle()
  }

  private before(key: Uint8Array): boolean {
    this.began = true
    this.place(key)
    this.slot--
    return this.settle()
  }

  private place(key: Uint8Array): void {
    ;[this.leaf, this.slot] = this.map.find(key)
    this.version = this.map.version
  }

  /**
   * Moves the cursor to the neighbouring leaf if it ran off its own, and returns whether it is still within its key
   * range.
   */
  private settle(): boolean {
    if (this.slot < 0) {
      this.leaf--
      this.slot = this.map.leafLength(this.leaf) - 1
    } else if (this.slot >= this.map.leafLength(this.leaf)) {
      this.leaf++
      this.slot = 0
    }
    const found = this.map.at(this.leaf, this.slot)
    const inside =
      found !== undefined &&
      (this.reverse ? compareBytes(found.key, this.start) >= 0 : compareBytes(found.key, this.end) < 0)
    this.current = inside ? found : undefined
    return inside
  }
}
