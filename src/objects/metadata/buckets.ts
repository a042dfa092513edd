/** Bucket records. A bucket's key changes when versioning is first enabled (`versions.ts`). */
import { fromLatin1, latin1 } from '../../platform/base/index.ts'
import type { Compare, MessageCodec, RangeRequest, RangeResponse } from '../../protocol/etcd/index.ts'
import { message, uint64Field } from '../../protocol/etcd/index.ts'
import { bucketKey, BUCKETS } from './records.ts'
import { exists, prefixRange, range, unchanged } from './transactions.ts'

export type BucketRecord = {
  readonly createdMs: number
  /** Versioning state: 0 never enabled, 1 enabled, 2 suspended. */
  readonly versions: number
}

const BUCKET: MessageCodec<BucketRecord> = message('Bucket', {
  createdMs: uint64Field(1),
  versions: uint64Field(2),
})

export const decodeBucket: MessageCodec<BucketRecord>['decode'] = BUCKET.decode
export const encodeBucket: MessageCodec<BucketRecord>['encode'] = BUCKET.encode

export const VERSIONING = { never: 0, on: 1, off: 2 } as const

/** The key of a versioned bucket. It sorts directly after the unversioned key. */
export const versionedBucketKey = (bucket: string): Uint8Array => fromLatin1(`${BUCKETS}${bucket}\0`)
const bucketRangeEnd = (bucket: string): Uint8Array => fromLatin1(`${BUCKETS}${bucket}\0\0`)

export const bucketRange = (bucket: string): RangeRequest => range(bucketKey(bucket), bucketRangeEnd(bucket))
export const bucketExists = (bucket: string): Compare => ({
  ...exists(bucketKey(bucket)),
  rangeEnd: bucketRangeEnd(bucket),
})
export const bucketIsMissing = (bucket: string): Compare => ({
  ...unchanged(bucketKey(bucket), 0),
  rangeEnd: bucketRangeEnd(bucket),
})
/** A txn compare that holds if versioning was never enabled on the bucket. */
export const neverVersioned = (bucket: string): Compare => unchanged(versionedBucketKey(bucket), 0)

export const bucketNameOf = (stored: Uint8Array): string => latin1(stored).slice(BUCKETS.length).replace('\0', '')

/** A bucket's versioning state. `revision` is the mod revision of the bucket record. */
export type VersioningState = { readonly isOn: boolean; readonly revision: number; readonly createdMs: number }

/** Parses the response to `bucketRange`. Returns undefined if versioning was never enabled. */
export function parseVersioning(bucket: RangeResponse | undefined): VersioningState | undefined {
  // A delayed request from an older server may have recreated the bucket under its unversioned key.
  const stored = bucket?.kvs.at(-1)
  if (stored === undefined || stored.key.at(-1) !== 0) return undefined
  const record = decodeBucket(stored.value)
  const { versions, createdMs } = record.ok ? record.value : { versions: VERSIONING.on, createdMs: 0 }
  return { isOn: versions !== VERSIONING.off, revision: stored.modRevision, createdMs }
}

/** A bucket under restore has the usual record, under a key starting with `e` (`objects/s3/backup-restore/restoring-bucket.ts`). */
export function restoringKey(key: Uint8Array): Uint8Array {
  const nextKey = new Uint8Array(key)
  nextKey.set(fromLatin1('e'))
  return nextKey
}
const restoring = <T extends { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }>(request: T): T => ({
  ...request,
  key: restoringKey(request.key),
  rangeEnd: restoringKey(request.rangeEnd),
})
export const restoringBucketRange = (bucket: string): RangeRequest => restoring(bucketRange(bucket))
export const restoringBucketIsMissing = (bucket: string): Compare => restoring(bucketIsMissing(bucket))
export const restoringBucketsRange = (): RangeRequest => restoring(prefixRange(BUCKETS))
