/**
 * Shard bounds. Each shard is a Raft group that owns one key range and records its bounds in its own log. The format is
 * persisted and frozen: version u8 (1), then start and end, each with a u32 length prefix.
 */
import { compareBytes, EMPTY, type GroupId, type Result } from '../../platform/base/index.ts'
import { checked, format, ownBytes, record, type Codec, type Fields } from './codec.ts'

/** The key range [start, end). An empty `end` means unbounded. */
export type ShardBounds = { readonly start: Uint8Array; readonly end: Uint8Array }

/** The shard that a Raft group holds, and the sharded space that it belongs to. */
export type SpaceShard = ShardBounds & {
  /**
   * The Raft group number of the space's first shard. Distinguishes the space from a deleted one with the same name.
   */
  readonly first: GroupId
  /** The parent shard and the state of the split. Set only on a shard created by a split. */
  readonly cutFrom?: {
    readonly parent: GroupId
    /** Whether the child shard serves clients. Until then the parent may still own the keys, and neither is moved. */
    readonly isOpen: boolean
  }
}

/** The maximum initial shard count. Each shard takes a Raft group, and other spaces need groups too. */
export const MAX_INITIAL_SHARDS = 100
/** The maximum length of a split key. No key in a space is longer. */
export const MAX_SPLIT_KEY_BYTES = 1_900

export const BOUNDS: Fields<ShardBounds> = { start: ownBytes, end: ownBytes }

/** A record codec that rejects an empty key range. */
export function withBounds<T extends ShardBounds>(fields: Fields<T>): Codec<T> {
  const hasKeys = ({ start, end }: T): boolean => end.length === 0 || compareBytes(start, end) < 0
  return checked(record(fields), hasKeys, 'bounds without keys between them')
}

const FORMAT = format('the bounds of a part', 1, withBounds(BOUNDS))

export const encodeShardBounds = (bounds: ShardBounds): Uint8Array => FORMAT.encode(bounds)
export const decodeShardBounds = (encoded: Uint8Array): Result<ShardBounds> => FORMAT.decode(encoded)

/** Intersects an etcd key range with the shard's bounds. Undefined if they are disjoint. */
export function intersectBounds(
  { start, end }: ShardBounds,
  { key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } | undefined {
  if (rangeEnd.length === 0) return covers({ start, end }, key, rangeEnd) ? { key, rangeEnd } : undefined
  const first = compareBytes(key, start) < 0 ? start : key
  const isOpen = isUnbounded(rangeEnd)
  const last = end.length === 0 ? rangeEnd : isOpen || compareBytes(end, rangeEnd) < 0 ? end : rangeEnd
  return isUnbounded(last) || compareBytes(first, last) < 0 ? { key: first, rangeEnd: last } : undefined
}

/** Whether the shard owns the whole key range. */
export function covers({ start, end }: ShardBounds, key: Uint8Array, rangeEnd: Uint8Array): boolean {
  if (compareBytes(key, start) < 0) return false
  if (end.length === 0) return true
  if (rangeEnd.length === 0) return compareBytes(key, end) < 0
  return !isUnbounded(rangeEnd) && compareBytes(rangeEnd, end) <= 0
}

const isUnbounded = (rangeEnd: Uint8Array): boolean => rangeEnd.length === 1 && rangeEnd[0] === 0

/** The shard bounds that result from these sorted split keys. */
export function boundsBetween(splitKeys: readonly Uint8Array[]): readonly ShardBounds[] {
  return [EMPTY, ...splitKeys].map((start, at) => ({ start, end: splitKeys[at] ?? EMPTY }))
}
