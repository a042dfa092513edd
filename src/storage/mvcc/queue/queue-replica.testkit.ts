/** A store for tests of queues. With a small budget it applies in time slices, and crashes in every third. */
import { createSortedEngine } from '../../../../test/support/sorted-engine.ts'
import { crc32, spaceId, toHex, type Result } from '../../../platform/base/index.ts'
import type { ApplyResponse, MvccOperation } from '../apply.ts'
import type { KeysHash } from '../hash.ts'
import { openStore, type MvccStore } from '../store.ts'

export class Replica {
  readonly #engine = createSortedEngine()
  readonly #left: number
  readonly #maxIndexed: number
  #store: MvccStore
  #slices = 0
  constructor(left: number, maxIndexed: number) {
    this.#left = left
    this.#maxIndexed = maxIndexed
    this.#store = this.#open()
  }
  #open(): MvccStore {
    return openStore(this.#engine, spaceId(1), { maxIndexed: this.#maxIndexed })
  }
  hash(): Result<KeysHash> {
    const cursor = this.#store.hash(0, crc32)
    while (!cursor.step(1_000));
    return cursor.result()
  }
  /** Every engine record, including those of the index. */
  records(): readonly string[] {
    return this.#engine.pairs.map(({ key, value }) => `${toHex(key)} ${toHex(value)}`)
  }
  apply(operation: MvccOperation): Result<ApplyResponse> {
    const slice = { writer: this.#engine.writer, left: this.#left }
    for (let hasCrashed = false; ;) {
      const result = this.#store.applySlice(operation, { ...slice })
      if (result !== undefined) return result
      if (hasCrashed || this.#slices++ % 3 !== 0) continue
      hasCrashed = true
      this.#store = this.#open()
      while (this.#store.hasLeftovers()) this.#store.takeBackLeftovers({ ...slice })
    }
  }
}
