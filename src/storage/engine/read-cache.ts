/**
 * A direct-mapped cache of point reads, including those of missing keys. A command reads the same few keys again and again,
 * such as a job's and its queue's settings, and each read would search two memtables and the store.
 */
const SLOTS = 1_024
const MAX_KEY_BYTES = 127
const MAX_VALUE_BYTES = 1_024
/** A key's length, which is 0 in an empty slot, and the key. */
const SLOT_BYTES = 1 + MAX_KEY_BYTES
/** Keys differ mostly at their end. Before that, the hash reads every fourth byte. */
const HASHED_BYTES = 24
const FNV_PRIME = 0x0100_0193

type Read = (key: Uint8Array) => Uint8Array | undefined

export class ReadCache {
  readonly #read: Read
  /** Copied, because a reader may reuse its buffer. */
  readonly #keys = new Uint8Array(SLOTS * SLOT_BYTES)
  readonly #values = Array.from({ length: SLOTS }, (): Uint8Array | undefined => undefined)

  constructor(read: Read) {
    this.#read = read
  }

  get(key: Uint8Array): Uint8Array | undefined {
    if (key.length === 0 || key.length > MAX_KEY_BYTES) return this.#read(key)
    const slot = slotFor(key)
    if (this.#holds(slot, key)) return this.#values[slot]
    const value = this.#read(key)
    if (!fits(value)) return value
    this.#keys[slot * SLOT_BYTES] = key.length
    this.#keys.set(key, slot * SLOT_BYTES + 1)
    this.#values[slot] = value
    return value
  }

  /** Call it for every write. Most written keys are never read, so it adds none. */
  update(key: Uint8Array, value: Uint8Array | undefined): void {
    const slot = slotFor(key)
    if (!this.#holds(slot, key)) return
    if (fits(value)) this.#values[slot] = value
    else this.#keys[slot * SLOT_BYTES] = 0
  }

  clear(): void {
    for (let slot = 0; slot < SLOTS; slot++) this.#keys[slot * SLOT_BYTES] = 0
    this.#values.fill(undefined)
  }

  #holds(slot: number, key: Uint8Array): boolean {
    const keys = this.#keys
    const at = slot * SLOT_BYTES
    if (keys[at] !== key.length) return false
    for (let i = key.length; i > 0; i--) if (keys[at + i] !== key[i - 1]) return false
    return true
  }
}

const fits = (value: Uint8Array | undefined): boolean => value === undefined || value.length <= MAX_VALUE_BYTES

function slotFor(key: Uint8Array): number {
  let hash = key.length
  for (let i = key.length - 1; i >= 0; i -= i > key.length - HASHED_BYTES ? 1 : 4)
    hash = Math.imul(hash ^ (key[i] as number), FNV_PRIME)
  return (hash ^ (hash >>> 16)) & (SLOTS - 1)
}
