/**
 * Encodes the value of a version's record: main u64, sub u32, then the KeyValue as it is sent to clients, or nothing if
 * the version is a deletion. A superseded version moves to another record key with the same value.
 */
import { EMPTY, invariant, readU32, readU53, writeU32, writeU53 } from '../../platform/base/index.ts'
import type { KeyValue, KeyValueLayout } from '../../protocol/etcd/index.ts'
import { decodeKeyValue, encodeKeyValue, layoutOfKeyValue } from '../../protocol/etcd/index.ts'

/** Bytes of the revision before the KeyValue. */
export const STORED_HEADER_BYTES = 12

/**
 * Each full block of this many bytes makes reading a version count as one more step, so that a turn does not read too
 * many large values.
 */
const BYTES_PER_STEP = 4096

/** Encodes a pair. `sub` is the number of the change within its main revision, which is the pair's `modRevision`. */
export function encodeStored(kv: KeyValue, sub: number): Uint8Array {
  const stored = encodeKeyValue(kv, STORED_HEADER_BYTES)
  writeRevision(stored, kv.modRevision, sub)
  return stored
}

export function encodeTombstone(main: number, sub: number): Uint8Array {
  const stored = new Uint8Array(STORED_HEADER_BYTES)
  writeRevision(stored, main, sub)
  return stored
}

export function isTombstone(stored: Uint8Array): boolean {
  return stored.length === STORED_HEADER_BYTES
}

export function storedMain(stored: Uint8Array): number {
  return readU53(stored, 0)
}

export function storedSub(stored: Uint8Array): number {
  return readU32(stored, 8)
}

/** Steps that reading this version takes from a slice. */
export function stepsOf(stored: Uint8Array): number {
  return 1 + Math.floor(stored.length / BYTES_PER_STEP)
}

/** The encoded KeyValue, which shares memory with `stored`. */
export function encodedKeyValue(stored: Uint8Array): Uint8Array {
  return stored.subarray(STORED_HEADER_BYTES)
}

export function storedLayout(stored: Uint8Array): KeyValueLayout {
  return layoutOfKeyValue(stored, STORED_HEADER_BYTES)
}

/** Decodes the pair. The store has encoded it itself, so an error is a broken invariant. */
export function storedKeyValue(stored: Uint8Array): KeyValue {
  const decoded = decodeKeyValue(encodedKeyValue(stored))
  invariant(decoded.ok, 'stored-key-value-decodes', () => (decoded.ok ? '' : decoded.error.message))
  return decoded.value
}

export function storedKey(stored: Uint8Array): Uint8Array {
  const { keyFrom, keyEnd } = storedLayout(stored)
  return stored.subarray(keyFrom, keyEnd)
}

export function storedValue(stored: Uint8Array): Uint8Array {
  const { valueFrom, valueEnd } = storedLayout(stored)
  return valueFrom === valueEnd ? EMPTY : stored.subarray(valueFrom, valueEnd)
}

/**
 * The lease that the pair names, or 0. The lease is encoded behind the value, so a pair that ends with its value has
 * none.
 */
export function storedLease(stored: Uint8Array): bigint {
  if (isTombstone(stored) || storedLayout(stored).valueEnd === stored.length) return 0n
  return storedKeyValue(stored).lease
}

function writeRevision(stored: Uint8Array, main: number, sub: number): void {
  writeU53(stored, 0, main)
  writeU32(stored, 8, sub)
}
