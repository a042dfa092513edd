/**
 * Extracts the current state from a backup record: a live key-value pair or a lease. Skips old versions, tombstones and
 * indexes.
 */
import { text, type SpaceId } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { isNewestKey, leaseIdOf, newestKey, recordKindOf } from './key-layout.ts'
import { decodeLease, type Lease } from './leases.ts'
import { encodeStored, isTombstone, storedKeyValue } from './version-encoding.ts'

export type LiveRecord =
  | { readonly type: 'pair'; readonly pair: KeyValue }
  | { readonly type: 'lease'; readonly lease: Lease }

/** Whether a version's record is the current value of its key. */
export const isLiveVersion = (key: Uint8Array, value: Uint8Array): boolean => isNewestKey(key) && !isTombstone(value)

export function liveRecordOf(key: Uint8Array, value: Uint8Array): LiveRecord | undefined {
  const kind = recordKindOf(key)
  if (kind === 'lease') return { type: 'lease', lease: decodeLease(leaseIdOf(key), value) }
  if (kind !== 'version' || !isLiveVersion(key, value)) return undefined
  return { type: 'pair', pair: storedKeyValue(value) }
}

/** The backup record from which `liveRecordOf` extracts this pair. */
export function recordOfPair(space: SpaceId, pair: KeyValue): { readonly key: Uint8Array; readonly value: Uint8Array } {
  return { key: newestKey(space, pair.key), value: encodeStored(pair, 0) }
}

export function leaseHolderOf(
  key: Uint8Array,
  value: Uint8Array,
): { readonly id: bigint; readonly holder: string } | undefined {
  return recordKindOf(key) === 'holder' ? { id: leaseIdOf(key), holder: text(value) } : undefined
}
