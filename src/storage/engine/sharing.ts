/**
 * Lets another thread read a part of the layered engine. The server's thread repeats that part's writes in shared
 * memtables, and publishes their ends together with its owner's numbers, such as a revision. It never waits for a reader.
 * `shared-reader.ts` is the other side.
 *
 * Invariants: (1) a batch is published before `applyBatch` returns; (2) the epoch changes before a frozen memtable is
 * committed, and again when it is dropped, so that within one epoch any state of the store plus both memtables is the
 * published state; (3) a share ends before anything but a checkpoint changes the store, and never resumes.
 */
import { invariant, type Done } from '../../platform/base/index.ts'
import type { SharedMemory } from '../../platform/world/index.ts'
import { SharedHeader, WORD, type SharedLocation } from './shared-header.ts'
import { bucketOf, SharedMemtable } from './shared-memtable.ts'
import type { Share, SharedPart } from './types.ts'

/** A memtable that outgrows it cannot be read until it is flushed. */
const TABLE_BYTES = 20 * 1_048_576
const MAX_SHARES = 16

type SharePlace = Pick<SharedLocation, 'path' | 'slot'> & { readonly memory: SharedMemory }

class Publisher implements Share {
  readonly location: SharedLocation
  readonly #part: SharedPart
  readonly #header: SharedHeader
  readonly #tables: readonly SharedMemtable[]
  readonly #onEnd: () => void
  #epoch = 1
  /** Serial numbers of memtables. They begin above the stamp of an unwritten bucket. */
  #oldest = 1
  #fresh = 1

  constructor(part: SharedPart, { memory, path, slot }: SharePlace, onEnd: () => void) {
    const header = memory.allocate(SharedHeader.SIZE_BYTES)
    const tables = [memory.allocate(TABLE_BYTES), memory.allocate(TABLE_BYTES)] as const
    this.location = { header, tables, path, slot }
    this.#part = part
    this.#header = new SharedHeader(memory, header)
    this.#tables = tables.map((buffer) => new SharedMemtable(memory, buffer))
    this.#onEnd = onEnd
  }

  /** The engine's memtables are not copied, which would take many turns. Readers wait until they are flushed. */
  begin({ hasFrozen, hasFresh }: Unflushed): void {
    if (hasFrozen) this.#table(this.#fresh++).isIncomplete = true
    if (hasFresh) this.#table(this.#fresh).isIncomplete = true
    this.publish()
  }

  write(key: Uint8Array, value: Uint8Array | undefined): void {
    if (!this.#part.has(key)) return
    const bucket = bucketOf(key)
    this.#header.stamps[bucket] = this.#fresh
    this.#table(this.#fresh).write(key, bucket, value)
  }

  onFrozen(): void {
    invariant(this.#oldest === this.#fresh, 'one-frozen-shared-memtable')
    this.#fresh++
    this.#table(this.#fresh).clear()
    this.#epoch++
    this.publish()
  }

  onDropped(): void {
    this.#oldest = this.#fresh
    this.#epoch++
    this.publish()
  }

  publish(): void {
    const { words, owner } = this.#header
    if (this.#header.hasEnded()) return undefined
    if (!this.#part.describe(owner)) return this.end()
    const [oldest, fresh] = [this.#table(this.#oldest), this.#table(this.#fresh)]
    words[WORD.epoch] = this.#epoch
    words[WORD.isComplete] = Number(!oldest.isIncomplete && !fresh.isIncomplete)
    words[WORD.oldest] = this.#oldest
    words[WORD.fresh] = this.#fresh
    words[WORD.frozenEnd] = oldest.limit
    words[WORD.freshEnd] = fresh.limit
    return this.#header.store()
  }

  end(): void {
    if (this.#header.hasEnded()) return
    this.#header.end()
    this.#onEnd()
    this.#part.onEnd()
  }

  #table(serial: number): SharedMemtable {
    return this.#tables[serial % 2] as SharedMemtable
  }
}

/** Whether the engine's memtables have writes. */
type Unflushed = { readonly hasFrozen: boolean; readonly hasFresh: boolean }

export class Shares {
  /** Replaced on each change, because a share may end during a loop. */
  all: readonly Publisher[] = []

  #suspensions = 0

  /** Undefined if there are too many, or sharing is suspended. */
  open(part: SharedPart, place: SharePlace, unflushed: Unflushed): Share | undefined {
    if (this.all.length === MAX_SHARES || this.#suspensions > 0) return undefined
    const publisher: Publisher = new Publisher(part, place, () => {
      this.all = this.all.filter((other) => other !== publisher)
    })
    this.all = [...this.all, publisher]
    publisher.begin(unflushed)
    return publisher
  }

  /** Ends all shares, and admits none until the result is called in the place of `done`. */
  suspendUntil(done: Done<void>): Done<void> {
    this.endAll()
    this.#suspensions++
    return (result) => {
      this.#suspensions--
      done(result)
    }
  }

  onFrozen(): void {
    for (const share of this.all) share.onFrozen()
  }

  onDropped(): void {
    for (const share of this.all) share.onDropped()
  }

  endAll(): void {
    for (const share of this.all) share.end()
  }
}
