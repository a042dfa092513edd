/**
 * An overlay (memtable): batches that are applied but not yet in the store. An ordered map serves reads. The same
 * writes are kept as small commit segments, which end on batch boundaries to keep batches atomic. Keys and values are
 * not copied, except discarded keys, which appear only in segments.
 */
import type { GroupId, LogIndex } from '../../platform/base/index.ts'
import { DiscardedKeys } from './discarded-keys.ts'
import { OrderedMap } from './ordered-map.ts'

/** Size limits of one commit of a memtable flush. A commit is submitted in one turn, at about 1 µs per entry. */
const SEGMENT_ENTRIES = 4096
const SEGMENT_BYTES = 1024 * 1024
/** Memory overhead per memtable entry: array and leaf slots, and the key and value objects. */
const ENTRY_BYTES = 240

/** One commit of a memtable flush: writes in order, and the applied index that each Raft group reaches with them. */
export type Segment = {
  /** Keys in write order. Keys deleted with `discard` are packed into shared buffers. */
  readonly keys: (Uint8Array | DiscardedKeys)[]
  /** The value written to each of `keys`; undefined is a deletion. */
  readonly values: (Uint8Array | undefined)[]
  readonly indexes: Map<GroupId, LogIndex>
  entries: number
  sizeBytes: number
}

/** Takes the position of a put that is not committed. It never gets a key, because the superseding write follows it. */
const SUPERSEDED = new DiscardedKeys()

export class Overlay {
  readonly map: OrderedMap<Uint8Array | undefined> = new OrderedMap()
  readonly segments: Segment[] = []
  sizeBytes = 0
  /** The part of `sizeBytes` that its checkpoint has committed, and that the store's size includes. */
  storedBytes = 0
  /** Whether it has writes that readers see only once the store has them. */
  hasHiddenWrites = false
  /** The position of each key's latest write in the last segment. Earlier segments stay whole: each is a crash point. */
  private readonly positions = new Map<Uint8Array, number>()
  private last: Segment = this.open()

  get isEmpty(): boolean {
    return this.segments.length === 1 && this.last.keys.length === 0 && this.last.indexes.size === 0
  }

  /** A superseded put still counts in `sizeBytes`, which thereby also bounds the log that a restart must replay. */
  write(key: Uint8Array, value: Uint8Array | undefined): void {
    const { keys, values } = this.last
    const ownKey = this.map.set(key, value)
    const position = this.positions.get(ownKey)
    // An earlier deletion stays, because LMDB would keep the pages of a large value for a smaller one.
    if (position !== undefined && values[position] !== undefined) {
      keys[position] = SUPERSEDED
      values[position] = undefined
    }
    this.positions.set(ownKey, keys.length)
    this.append(ownKey, value)
  }

  /** Queues a write for the next checkpoint only. Reads from the memtable do not see it. */
  commit(key: Uint8Array, value: Uint8Array | undefined): void {
    this.hasHiddenWrites = true
    this.append(key, value)
  }

  private append(key: Uint8Array, value: Uint8Array | undefined): void {
    const { last } = this
    last.keys.push(key)
    last.values.push(value)
    this.grow(ENTRY_BYTES + key.length + (value === undefined ? 0 : value.length))
  }

  discard(key: Uint8Array): void {
    const { last } = this
    this.hasHiddenWrites = true
    let run = last.keys.at(-1)
    if (!(run instanceof DiscardedKeys) || !run.hasRoomFor(key)) {
      run = new DiscardedKeys()
      last.keys.push(run)
      last.values.push(undefined)
      this.grow(ENTRY_BYTES + run.sizeBytes)
    }
    run.add(key)
    last.entries++
  }

  /** `beforeCrashPoint` may add writes to a segment that is about to end. */
  endBatch(group: GroupId, index: LogIndex, beforeCrashPoint?: () => void): void {
    const { last } = this
    if (!last.indexes.has(group)) {
      last.sizeBytes += ENTRY_BYTES
      this.sizeBytes += ENTRY_BYTES
    }
    last.indexes.set(group, index)
    if (last.entries < SEGMENT_ENTRIES && last.sizeBytes < SEGMENT_BYTES) return
    beforeCrashPoint?.()
    this.last = this.open()
  }

  private grow(bytes: number): void {
    this.last.entries++
    this.last.sizeBytes += bytes
    this.sizeBytes += bytes
  }

  private open(): Segment {
    const segment: Segment = { keys: [], values: [], indexes: new Map(), entries: 0, sizeBytes: 0 }
    this.segments.push(segment)
    this.positions.clear()
    return segment
  }
}
