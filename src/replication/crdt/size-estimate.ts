/** Estimates how changes affect a replica's size on disk. */
import type { DottedValue } from '../../protocol/wire/index.ts'
import type { Draft } from './draft.ts'

/** Approximate storage overhead per value, and per actor's subtotal in a counter. */
const VALUE_BYTES = 24
const SHARE_BYTES = 32

/** Net change in stored bytes from a set of modified CRDT entries; negative if they shrink. */
export function growthOf({ cells }: Pick<Draft, 'cells'>): number {
  let sizeBytes = 0
  for (const { key, before, held } of cells.values()) sizeBytes += bytesOf(key, held) - bytesOf(key, before)
  return sizeBytes
}

/** Estimated stored size of a CRDT entry. An empty entry is not stored. */
function bytesOf(key: Uint8Array, values: readonly DottedValue[]): number {
  let sizeBytes = values.length === 0 ? 0 : key.length
  for (const { bytes, shares } of values) sizeBytes += VALUE_BYTES + bytes.length + SHARE_BYTES * shares.length
  return sizeBytes
}
