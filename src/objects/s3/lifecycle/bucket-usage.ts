/** Per-bucket usage counts from the daily lifecycle scan. Live counts would add a hot key to every write. */
import { fromLatin1, latin1 } from '../../../platform/base/index.ts'
import { prefixRange } from '../../metadata/index.ts'
import type { KeyValue, MessageCodec, RangeRequest } from '../../../protocol/etcd/index.ts'
import { message, uint64Field } from '../../../protocol/etcd/index.ts'
import { type BucketCounts } from '../../../protocol/wire/index.ts'
import type { ListedVersion } from '../versioning/listing.ts'

const COUNTS = 'n/'
export const countsKey = (bucket: string): Uint8Array => fromLatin1(COUNTS + bucket)
export const countsRange: RangeRequest = prefixRange(COUNTS)

const CODEC: MessageCodec<BucketCounts> = message('BucketCounts', {
  countedMs: uint64Field(1),
  objects: uint64Field(2),
  bytes: uint64Field(3),
  oldVersions: uint64Field(4),
  oldBytes: uint64Field(5),
})
export const encodeCounts: MessageCodec<BucketCounts>['encode'] = CODEC.encode

/** Decodes the usage counts, by bucket. */
export const countsIn = (stored: readonly KeyValue[]): ReadonlyMap<string, BucketCounts> =>
  new Map(
    stored.flatMap(({ key, value }) => {
      const counts = CODEC.decode(value)
      return counts.ok ? [[latin1(key).slice(COUNTS.length), counts.value] as const] : []
    }),
  )

/** Adds an object version to a bucket's usage counts. Delete markers are not counted. */
export function withVersion(counts: BucketCounts, { head, isLatest }: ListedVersion): BucketCounts {
  if (head.isMarker) return counts
  const { objects, bytes, oldVersions, oldBytes } = counts
  return isLatest
    ? { ...counts, objects: objects + 1, bytes: bytes + head.sizeBytes }
    : { ...counts, oldVersions: oldVersions + 1, oldBytes: oldBytes + head.sizeBytes }
}
