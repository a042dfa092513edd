/** Value encoding for LMDB, which has no checksums: each value is followed by a checksum of key and value. */
import { EMPTY, invariant, readU32, uninitializedBytes } from '../../platform/base/index.ts'
import { HEAD_BYTES, type Pair, type World } from '../../platform/world/index.ts'
import { CHECKSUM_BYTES } from './lmdb-check-pages.ts'

const ARENA_BYTES = 256 * 1024

/** Describes the current read. Shared state, because LMDB passes its decoder only bytes. */
export type ReadMode = {
  /** Only value prefixes are needed. */
  isHeadWanted: boolean
  /** Set while many values are read. */
  slab: Slab | undefined
}

const SLAB_BYTES = 65_536
/** V8 keeps arrays up to this size on its heap, which is cheaper than a view of a slab. */
const MAX_INLINE_BYTES = 64

/** Shared memory for the values of one scan: V8 would allocate, zero and sweep each off-heap array separately. */
export class Slab {
  #free: Uint8Array = EMPTY
  #at = 0
  #valuesLeft: number

  constructor(maxValues: number) {
    this.#valuesLeft = maxValues
  }

  copy(bytes: Uint8Array, sizeBytes: number): Uint8Array {
    if (this.#at + sizeBytes > this.#free.length) {
      this.#free = uninitializedBytes(Math.max(sizeBytes, Math.min(SLAB_BYTES, sizeBytes * this.#valuesLeft)))
      this.#at = 0
    }
    const value = this.#free.subarray(this.#at, this.#at + sizeBytes)
    value.set(new Uint8Array(bytes.buffer, bytes.byteOffset, sizeBytes))
    this.#at += sizeBytes
    this.#valuesLeft--
    return value
  }
}

type Checksum = World['checksum']
/** Returns the value of a stored pair after checking its checksum. */
export type VerifyValue = (key: Uint8Array, stored: Stored) => Uint8Array
/** A value read from LMDB and its checksum, which is undefined if the stored bytes are too short to hold one. */
export type Stored = { readonly value: Uint8Array; readonly sum: number | undefined }

/** Verifies a value's checksum. On a mismatch the server stops rather than serve corrupt data. */
export function verifyValue(checksum: Checksum, key: Uint8Array, { value, sum }: Stored, path: string): Uint8Array {
  const isIntact = checksum(value, checksum(key)) === sum
  invariant(isIntact, 'engine-value-sound', () => `${path} has changed on the disk: replace this member`)
  return value
}

/**
 * Copies a value out of LMDB's buffer, without its checksum. A subarray of a full copy would be slower: V8 would have
 * to move the small array off-heap.
 */
export function copyStored(bytes: Uint8Array, sizeBytes: number, slab?: Slab): Stored {
  const end = sizeBytes - CHECKSUM_BYTES
  const value =
    slab !== undefined && end > MAX_INLINE_BYTES
      ? slab.copy(bytes, end)
      : Uint8Array.prototype.slice.call(bytes, 0, Math.max(0, end))
  return { value, sum: end < 0 ? undefined : readU32(bytes, end) }
}

/** Like `copyStored`, but a view of LMDB's buffer, which its next read overwrites. */
export function viewStored(bytes: Uint8Array, sizeBytes: number): Stored {
  const end = sizeBytes - CHECKSUM_BYTES
  const value = new Uint8Array(bytes.buffer, bytes.byteOffset, Math.max(0, end))
  return { value, sum: end < 0 ? undefined : readU32(bytes, end) }
}

/** Copies a value's prefix with a loop, which beats `slice` severalfold for so few bytes. */
function headOf(bytes: Uint8Array, sizeBytes: number): Uint8Array {
  const head = new Uint8Array(Math.min(HEAD_BYTES, Math.max(0, sizeBytes - CHECKSUM_BYTES)))
  for (let i = 0; i < head.length; i++) head[i] = bytes[i] as number
  return head
}

/**
 * Encodes values into large arenas that LMDB's writer thread reads by address. Otherwise V8 would have to move each
 * small array off-heap.
 */
export function arenaEncoder(
  checksum: Checksum,
  reading: Readonly<ReadMode>,
): {
  encode(pair: Pair): Uint8Array
  decode(bytes: Uint8Array, sizeBytes: number): Stored | Uint8Array
} {
  let arena: (Uint8Array & { start?: number; end?: number }) | undefined
  let view: DataView = new DataView(new ArrayBuffer(0))
  let at = 0
  return {
    encode({ key, value }) {
      const sizeBytes = key.length + value.length + CHECKSUM_BYTES
      if (arena === undefined || at + sizeBytes > arena.length) {
        arena = uninitializedBytes(Math.max(ARENA_BYTES, sizeBytes))
        view = viewOf(arena)
        at = 0
      }
      // Key and value are adjacent so that one call checksums both. LMDB gets only the bytes after the key.
      const valueAt = at + key.length
      const sumAt = valueAt + value.length
      arena.set(key, at)
      arena.set(value, valueAt)
      view.setUint32(sumAt, checksum(arena.subarray(at, sumAt)))
      arena.start = valueAt
      at += sizeBytes
      arena.end = at
      return arena
    },
    decode: (bytes, sizeBytes) =>
      reading.isHeadWanted ? headOf(bytes, sizeBytes) : copyStored(bytes, sizeBytes, reading.slab),
  }
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
