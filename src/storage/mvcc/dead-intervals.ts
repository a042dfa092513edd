/**
 * Remembers the key intervals that have only tombstones, so that a range seeks past them instead of reading each until
 * the next compaction. Ranges discover the intervals, a put splits one, and a delete joins its neighbours.
 * A put only notes its key: the next range or delete makes all splits at once.
 *
 * It is only a cache: responses are the same with and without it, which keeps replicas equal.
 */
import { compareBytes, invariant, labChecksEnabled, latin1 } from '../../platform/base/index.ts'
import type { EngineReader, ScanOptions } from '../engine/index.ts'
import { isSuperseded, supersededFrom, versionsAfter, type Interval } from './key-layout.ts'
import { isTombstone, storedMain } from './version-encoding.ts'

/** Reading fewer adjacent tombstones costs about as much as a seek. */
const MIN_KEYS = 4
/** Also bounds the array that a split may have to shift. */
const MAX_BYTES = 4 * 1024 * 1024
/** Estimated memory of an interval, without the bytes of its bounds. */
const INTERVAL_BYTES = 512
/** The same for a key that waits for its split. */
const CREATED_BYTES = 256
/** A read can use the intervals while it is at most this many deletions behind, as that of a transaction function is. */
const RECENT_DELETIONS = 512

/** The options of the lab check's scans, by which a scenario that counts reads can leave them out. */
export const LAB_CHECK_SCAN: ScanOptions = { expected: 1 }
/** Checking more of each skipped interval would make long simulations quadratic. */
const MAX_CHECKED_KEYS = 64

/** Engine keys whose newest versions are all tombstones of `revision` or older. `keys` estimates their number. */
type DeadInterval = Interval & { readonly revision: number; readonly keys: number }
type DeletedKey = { readonly record: Uint8Array; readonly revision: number }

export class DeadIntervals {
  readonly #reader: EngineReader
  readonly #maxBytes: number
  /** In key order. No two overlap or touch. */
  #intervals: DeadInterval[] = []
  #sizeBytes = 0
  /** The records of the keys that were created inside each interval, which is unusable until it is split. */
  readonly #created = new Map<DeadInterval, Uint8Array[]>()
  #createdBytes = 0
  /** Every deletion after the revision `#deletionsAfter`, oldest first. */
  #deletions: DeletedKey[] = []
  #deletionsAfter: number

  /** The engine has no version after `revision`. */
  constructor(reader: EngineReader, revision: number, maxBytes: number = MAX_BYTES) {
    this.#reader = reader
    this.#deletionsAfter = revision
    this.#maxBytes = Math.min(MAX_BYTES, maxBytes)
  }

  get sizeBytes(): number {
    return this.#sizeBytes + this.#createdBytes
  }

  /** Call it whenever a key that was missing or deleted gets a value. `record` is that of its newest version. */
  onCreated(record: Uint8Array): void {
    const at = this.#indexOf(record)
    if (at === undefined) return
    const interval = this.#intervals[at] as DeadInterval
    const records = this.#created.get(interval)
    if (records === undefined) this.#created.set(interval, [record])
    else records.push(record)
    this.#createdBytes += CREATED_BYTES + record.length
    if (this.#createdBytes <= this.#maxBytes) return
    // Their fragments would not fit either.
    this.#keepOnly((other) => !this.#created.has(other))
    this.#forgetCreated()
  }

  onDeleted(record: Uint8Array, revision: number): void {
    this.#splitAtCreated()
    if (this.#intervals.length === 0) return this.reset(revision)
    if (this.#deletions.push({ record, revision }) > 2 * RECENT_DELETIONS) {
      const newestDropped = this.#deletions.splice(0, RECENT_DELETIONS).at(-1) as DeletedKey
      this.#deletionsAfter = Math.max(this.#deletionsAfter, newestDropped.revision)
    }
    // Otherwise short-lived keys with random names would leave only fragments.
    const before = this.#intervals[partitionPoint(this.#intervals, ({ end }) => compareBytes(end, record) < 0)]
    if (before !== undefined && compareBytes(before.end, record) === 0)
      this.add({ start: record, end: versionsAfter(record), revision, keys: 1 })
  }

  /** Garbage collection has removed the tombstones before this revision. */
  onCollected(revision: number): void {
    this.#splitAtCreated()
    this.#keepOnly((interval) => interval.revision >= revision)
  }

  /** Forgets everything. Call it when a version of this revision is stored by other means than a write. */
  reset(revision: number): void {
    this.#intervals.length = 0
    this.#sizeBytes = 0
    this.#forgetCreated()
    this.#deletions.length = 0
    this.#deletionsAfter = Math.max(this.#deletionsAfter, revision)
  }

  find(record: Uint8Array): DeadInterval | undefined {
    this.#splitAtCreated()
    const at = this.#indexOf(record)
    return at === undefined ? undefined : this.#intervals[at]
  }

  /** The records of the keys that were deleted after `revision`, in key order. Undefined if that is too long ago. */
  deletedAfter(revision: number): readonly Uint8Array[] | undefined {
    if (revision < this.#deletionsAfter) return undefined
    const first = partitionPoint(this.#deletions, (deletion) => deletion.revision <= revision)
    return this.#deletions
      .slice(first)
      .map(({ record }) => record)
      .sort(compareBytes)
  }

  /** Merges it with the intervals that it overlaps or touches. `keys` counts only those that none of them has. */
  add(added: DeadInterval): void {
    this.#splitAtCreated()
    const from = partitionPoint(this.#intervals, ({ end }) => compareBytes(end, added.start) < 0)
    const to = partitionPoint(this.#intervals, ({ start }) => compareBytes(start, added.end) <= 0)
    if (from === to && added.keys < MIN_KEYS) return
    const { start, end, revision, keys } = this.#intervals.slice(from, to).reduce(union, added)
    // A cursor's key may be a view of a much larger buffer.
    this.#replace(from, to - from, [{ start: new Uint8Array(start), end: new Uint8Array(end), revision, keys }])
  }

  /** Lab check: a read at `revision` loses nothing if it skips these records. */
  checkSkipped({ start, end }: Interval, revision: number): void {
    const cursor = this.#reader.scan(start, end, LAB_CHECK_SCAN)
    for (let left = MAX_CHECKED_KEYS, from = start; left > 0 && cursor.seek(from); left--) {
      const { key: newest, value } = cursor
      const isNewer = storedMain(value) > revision
      const hasVersion = !isNewer || (cursor.seek(supersededFrom(newest, revision)) && isSuperseded(cursor.key, newest))
      invariant(!hasVersion || isTombstone(cursor.value), 'skips-only-tombstones', () => JSON.stringify(latin1(newest)))
      from = versionsAfter(newest)
    }
    cursor.close()
  }

  #splitAtCreated(): void {
    if (this.#createdBytes === 0) return
    for (const [interval, records] of this.#created) {
      // An earlier split may have evicted it.
      const at = this.#indexOf(interval.start)
      if (at === undefined) continue
      invariant(this.#intervals[at] === interval, 'dead-interval-unchanged-until-split')
      this.#replace(at, 1, fragmentsOf(interval, records))
    }
    this.#forgetCreated()
  }

  #forgetCreated(): void {
    if (this.#createdBytes > 0) this.#created.clear()
    this.#createdBytes = 0
  }

  #indexOf(record: Uint8Array): number | undefined {
    if (this.#intervals.length === 0) return undefined
    const at = partitionPoint(this.#intervals, ({ end }) => compareBytes(end, record) <= 0)
    const interval = this.#intervals[at]
    return interval !== undefined && compareBytes(interval.start, record) <= 0 ? at : undefined
  }

  #replace(at: number, count: number, intervals: readonly DeadInterval[]): void {
    const removed = this.#intervals.splice(at, count, ...intervals)
    for (let i = at; i <= at + intervals.length; i++)
      invariant(areApart(this.#intervals[i - 1], this.#intervals[i]), 'dead-intervals-apart')
    this.#sizeBytes += sizeOf(intervals) - sizeOf(removed)
    while (this.#sizeBytes > this.#maxBytes) {
      const longestFirst = this.#intervals.toSorted((a, b) => b.keys - a.keys)
      const kept = new Set(longestFirst.slice(0, longestFirst.length >> 1))
      this.#keepOnly((interval) => kept.has(interval))
    }
  }

  #keepOnly(isKept: (interval: DeadInterval) => boolean): void {
    this.#intervals = this.#intervals.filter(isKept)
    this.#sizeBytes = sizeOf(this.#intervals)
  }
}

/** The adjacent tombstones that one cursor is passing, in either direction. No key may be written until `end`. */
export class TombstoneRun {
  readonly #known: DeadIntervals
  readonly #revision: number
  #run: DeadInterval | undefined
  #deletedLater: readonly Uint8Array[] | undefined

  /** `revision` is the one that the cursor reads. */
  constructor(known: DeadIntervals, revision: number) {
    this.#known = known
    this.#revision = revision
  }

  /** Takes a key's newest version. Returns the records around it that the cursor may skip, if any. */
  pass(record: Uint8Array, stored: Uint8Array): Interval | undefined {
    if (!isTombstone(stored) || storedMain(stored) > this.#revision) {
      this.end()
      return undefined
    }
    const known = this.#known.find(record)
    const keys = known === undefined ? 1 : 0
    const passed = { start: record, end: versionsAfter(record), revision: storedMain(stored), keys }
    this.#run = this.#run === undefined ? passed : union(this.#run, passed)
    const skipped = known && this.#deadAround(record, known)
    if (skipped !== undefined && labChecksEnabled()) this.#known.checkSkipped(skipped, this.#revision)
    return skipped
  }

  /** Joins the runs of two time slices. No key lies between the run and `position`. */
  extendTo(position: Uint8Array): void {
    this.#run &&= union(this.#run, { start: position, end: position, revision: 0, keys: 0 })
  }

  end(): void {
    if (this.#run !== undefined) this.#known.add(this.#run)
    this.#run = undefined
  }

  /** The keys that were deleted after the cursor's revision still exist for it. */
  #deadAround(record: Uint8Array, known: DeadInterval): Interval | undefined {
    if (known.revision <= this.#revision) return known
    const later = (this.#deletedLater ??= this.#known.deletedAfter(this.#revision))
    if (later === undefined) return undefined
    const before = later[partitionPoint(later, (other) => compareBytes(other, record) < 0) - 1]
    const after = later[partitionPoint(later, (other) => compareBytes(other, record) <= 0)]
    return {
      start: before === undefined ? known.start : highest(known.start, versionsAfter(before)),
      end: after === undefined ? known.end : lowest(known.end, after),
    }
  }
}

const lowest = (a: Uint8Array, b: Uint8Array): Uint8Array => (compareBytes(a, b) <= 0 ? a : b)
const highest = (a: Uint8Array, b: Uint8Array): Uint8Array => (compareBytes(a, b) >= 0 ? a : b)
const areApart = (before: Interval | undefined, after: Interval | undefined): boolean =>
  before === undefined || after === undefined || compareBytes(before.end, after.start) < 0

function union(a: DeadInterval, b: DeadInterval): DeadInterval {
  return {
    start: lowest(a.start, b.start),
    end: highest(a.end, b.end),
    revision: Math.max(a.revision, b.revision),
    keys: a.keys + b.keys,
  }
}

/** What remains of an interval around these records. */
function fragmentsOf(
  { start, end, revision, keys }: DeadInterval,
  records: readonly Uint8Array[],
): readonly DeadInterval[] {
  const sorted = records.toSorted(compareBytes)
  const starts = [start, ...sorted.map(versionsAfter)]
  return starts
    .map((from, i) => ({ start: from, end: sorted[i] ?? end, revision, keys: keys / starts.length }))
    .filter((fragment) => compareBytes(fragment.start, fragment.end) < 0)
}

function sizeOf(intervals: readonly Interval[]): number {
  return intervals.reduce((sum, { start, end }) => sum + INTERVAL_BYTES + start.length + end.length, 0)
}

/** Binary search for the number of leading items for which `isBefore` holds. */
function partitionPoint<T>(items: readonly T[], isBefore: (item: T) => boolean): number {
  let [low, high] = [0, items.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isBefore(items[middle] as T)) low = middle + 1
    else high = middle
  }
  return low
}
