/** Value encoding for LMDB, which has no checksums: each value is followed by a checksum of key and value. */
import { invariant, readU32 } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { CHECKSUM_BYTES } from './lmdb-check-pages.ts'
import type { Pair } from './store.ts'
import { HEAD_BYTES } from './types.ts'

const ARENA_BYTES = 256 * 1024

/** Whether the current read needs only value prefixes. A shared flag, because LMDB passes its decoder only bytes. */
export type ReadMode = { isHeadWanted: boolean }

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
export function copyStored(bytes: Uint8Array, sizeBytes: number): Stored {
  const end = sizeBytes - CHECKSUM_BYTES
  const value = Uint8Array.prototype.slice.call(bytes, 0, Math.max(0, end))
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
        arena = new Uint8Array(Math.max(ARENA_BYTES, sizeBytes))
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
    decode: (bytes, sizeBytes) => (reading.isHeadWanted ? headOf(bytes, sizeBytes) : copyStored(bytes, sizeBytes)),
  }
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
