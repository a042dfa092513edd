/**
 * Write-back of records that nearly every batch changes. Their owner keeps the newest state in memory, and the engine
 * has it written before anything could tell the difference: an access to the records' region, a snapshot or a crash point.
 */
import type { EngineWriter, Save } from './types.ts'

/** A region is the keys that share their first four bytes. */
const REGION_BYTES = 4

const regionOf = (key: Uint8Array): number =>
  ((key[0] ?? 0) << 24) | ((key[1] ?? 0) << 16) | ((key[2] ?? 0) << 8) | (key[3] ?? 0)

export class DeferredWrites {
  readonly #writer: EngineWriter
  readonly #saves = new Map<number, Save>()

  constructor(writer: EngineWriter) {
    this.#writer = writer
  }

  add(key: Uint8Array, save: Save): void {
    if (this.#saves.get(regionOf(key)) === save) return
    this.flushKey(key)
    this.#saves.set(regionOf(key), save)
  }

  flushKey(key: Uint8Array): void {
    const region = regionOf(key)
    const save = this.#saves.get(region)
    if (save === undefined) return
    // First, because `save` accesses the region itself.
    this.#saves.delete(region)
    save(this.#writer)
  }

  flushInterval(start: Uint8Array, end: Uint8Array): void {
    const isInOneRegion = start.length >= REGION_BYTES && regionOf(start) === regionOf(end)
    if (isInOneRegion) return this.flushKey(start)
    const [first, last] = [regionOf(start) >>> 0, regionOf(end) >>> 0]
    // An end without a suffix is the first key of a region that the interval does not reach.
    const isLastReached = end.length > REGION_BYTES
    for (const [region, save] of this.#saves) {
      const at = region >>> 0
      if (at < first || at > last || (at === last && !isLastReached)) continue
      this.#saves.delete(region)
      save(this.#writer)
    }
    return undefined
  }

  flushAll(): void {
    for (const [region, save] of this.#saves) {
      this.#saves.delete(region)
      save(this.#writer)
    }
  }
}

/** A writer whose every write takes effect at once. */
export function directWriter(put: EngineWriter['put'], remove: EngineWriter['remove']): EngineWriter {
  const writer: EngineWriter = { put, remove, discard: remove, note: put, defer: (_key, save) => save(writer) }
  return writer
}
