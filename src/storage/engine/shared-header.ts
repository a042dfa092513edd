/**
 * What a server's thread publishes beside its shared memtables: a few words under a sequence lock, and for each bucket
 * of keys the serial number of the last memtable that has written to it.
 */
import type { SharedMemory } from '../../platform/world/index.ts'
import { BUCKETS } from './shared-memtable.ts'

/** All that another thread needs to read a shared part. It survives structured cloning. */
export type SharedLocation = {
  readonly header: ArrayBufferLike
  /** A memtable is in the one at its serial number's parity. */
  readonly tables: readonly [ArrayBufferLike, ArrayBufferLike]
  readonly path: string
  readonly slot: number
}

/** How many numbers the owner of a shared part may publish. */
const OWNER_NUMBERS = 7

/** `oldest` and `fresh` are serial numbers of memtables, and equal unless one is frozen. */
export const WORD = { epoch: 0, isComplete: 1, oldest: 2, fresh: 3, frozenEnd: 4, freshEnd: 5 } as const
const OWNER = 6
const WORDS = OWNER + 2 * OWNER_NUMBERS
const SEQUENCE = WORDS
const IS_ENDED = WORDS + 1
const STAMPS = WORDS + 2

/** A reader never waits longer for a writer, which may be descheduled. */
const MAX_SPINS = 200

export class SharedHeader {
  static readonly SIZE_BYTES: number = (STAMPS + BUCKETS) * 4
  /** This thread's copy of the published words. */
  readonly words: Int32Array = new Int32Array(WORDS)
  readonly owner: Float64Array = new Float64Array(this.words.buffer, OWNER * 4)
  readonly stamps: Int32Array
  readonly #memory: SharedMemory
  readonly #shared: Int32Array
  /** That of the copy. It is odd while the writer changes the words. */
  #sequence: number | undefined

  constructor(memory: SharedMemory, buffer: ArrayBufferLike) {
    this.#memory = memory
    this.#shared = new Int32Array(buffer, 0, STAMPS)
    this.stamps = new Int32Array(buffer, STAMPS * 4)
  }

  /** Publishes the copy. */
  store(): void {
    const [shared, words] = [this.#shared, this.words]
    let isLocked = false
    for (let i = 0; i < WORDS; i++) {
      if (shared[i] === words[i]) continue
      if (!isLocked) this.#memory.add(shared, SEQUENCE, 1)
      isLocked = true
      this.#memory.store(shared, i, words[i] as number)
    }
    if (isLocked) this.#memory.add(shared, SEQUENCE, 1)
  }

  /** Updates the copy. After `busy` it is garbage. */
  load(): 'unchanged' | 'changed' | 'busy' {
    const [shared, words] = [this.#shared, this.words]
    if (this.#memory.load(shared, SEQUENCE) === this.#sequence) return 'unchanged'
    this.#sequence = undefined
    for (let spins = 0; spins < MAX_SPINS; spins++) {
      const sequence = this.#memory.load(shared, SEQUENCE)
      if ((sequence & 1) === 1) continue
      for (let i = 0; i < WORDS; i++) words[i] = this.#memory.load(shared, i)
      if (this.#memory.load(shared, SEQUENCE) !== sequence) continue
      this.#sequence = sequence
      return 'changed'
    }
    return 'busy'
  }

  /**
   * Whether the plain loads since `load` have preceded the end of their epoch. An atomic load alone would not show that,
   * because earlier loads may be reordered after it, as on ARM. So both sides update `SEQUENCE`, the writer after it has
   * ended an epoch and before it overwrites anything. If the reader's update comes first, its loads happen before those
   * writes. Otherwise it sees the end. Source: Boehm, "Can seqlocks get along with programming language memory models?".
   */
  isStillCurrent(): boolean {
    this.#memory.add(this.#shared, SEQUENCE, 0)
    return this.#memory.load(this.#shared, WORD.epoch) === this.words[WORD.epoch] && !this.hasEnded()
  }

  end(): void {
    this.#memory.store(this.#shared, IS_ENDED, 1)
    this.#memory.add(this.#shared, SEQUENCE, 0)
  }

  hasEnded(): boolean {
    return this.#memory.load(this.#shared, IS_ENDED) === 1
  }
}

/** For a thread that fails, and so cannot close its engine. */
export const endSharing = (memory: SharedMemory, { header }: SharedLocation): void =>
  new SharedHeader(memory, header).end()
