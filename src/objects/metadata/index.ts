/**
 * The object metadata space: its schema, and how any server reads and writes it. Start with `records.ts`.
 *
 * Guarantees: (1) reads are linearizable; (2) a transaction takes effect at most once despite retries; (3) field
 * numbers are stable, so servers of every version can decode the records. Never: knows the S3 API, or which servers
 * store blobs.
 */
export type { BlobHealth, InspectBlobs } from './health.ts'
export type { WatchChange, PrefixWatcher } from './prefix-watch.ts'
export type { VersioningState } from './buckets.ts'
export {
  bucketExists,
  bucketNameOf,
  bucketIsMissing,
  bucketRange,
  restoringBucketIsMissing,
  restoringBucketRange,
  restoringBucketsRange,
  restoringKey,
  decodeBucket,
  encodeBucket,
  VERSIONING,
  parseVersioning,
  versionedBucketKey,
  neverVersioned,
} from './buckets.ts'
export type { BucketPolicy } from './bucket-policies.ts'
export { decodeBucketPolicy, encodeBucketPolicy, POLICIES, policyKey, publicPrefixesIn } from './bucket-policies.ts'
export type { MetadataSpace, MetadataSpaceContext } from './metadata-space.ts'
export { createMetadataSpace } from './metadata-space.ts'
export { batchReads } from './batched-reads.ts'
export { checkGarbageEntry } from './garbage-check.ts'
export { shareReads } from './shared-reads.ts'
export type { BlobLeases, LeaseRef } from './blob-lease.ts'
export { createBlobLeases } from './blob-lease.ts'
export type {
  BucketPermission,
  LostBlob,
  ObjectHead,
  BlobList,
  UnversionedHead,
  StoredHeader,
  StoredBlob,
} from './records.ts'
export {
  ACCESS_KEYS,
  accessKeyKey,
  latin1PrefixEnd,
  bucketKey,
  BUCKETS,
  contentKey,
  decodeCreation,
  decodeLostBlob,
  decodeObjectHead,
  decodeBlobList,
  decodeBlobRecord,
  encodeCreation,
  encodeLostBlob,
  encodeObjectHead,
  encodeBlobList,
  encodeBlobRecord,
  GARBAGE,
  garbageKey,
  grantKey,
  grantPrefix,
  headKey,
  headPrefix,
  pinKey,
  PINS,
  LAST_BACKUP_KEY,
  REPLICAS_PINNED_KEY,
  listKey,
  BLOB_LISTS,
  LOST_BLOBS,
  lostKey,
  lostPrefix,
  NO_VERSION,
  BLOB_RECORDS,
  blobKey,
  FENCE_KEY,
  GROUP_RECORDS,
  placementGroupKey,
  groupBlobPrefix,
  STORED_HEADER,
  INLINE_CONTENT,
  STORED_BLOB,
} from './records.ts'
export type { MetadataStore, SpaceStore, StoreError } from './store.ts'
export { createStore, rangesOf, storageFailureOf } from './store.ts'
export {
  deleteOp,
  deletePrefixOp,
  exists,
  ifOp,
  isEmpty,
  isFirstVersion,
  notModifiedSince,
  prefixNotModifiedSince,
  putOp,
  range,
  readAt,
  rangeOp,
  unchanged,
  prefixRange,
} from './transactions.ts'
export type { ContentKeys } from './versions.ts'
export {
  MAX_VERSION_ID,
  contentKeys,
  escapedName,
  FIRST_VERSION_ID,
  isNullVersion,
  isVersionId,
  markerKey,
  markerPrefix,
  DELETE_MARKERS,
  VERSION_BLOB_LISTS,
  VERSION_CONTENT,
  NONCURRENT_VERSIONS,
  noncurrentNullKey,
  noncurrentPrefix,
  nextVersionId,
  parseVersionKey,
  versionKey,
  versionSortKey,
  objectVersionsPrefix,
} from './versions.ts'
export type { CommitOptions, Frees } from './store.ts'
export type { PackingState, PackPointer } from './packs.ts'
export {
  decodePackingState,
  decodePointer,
  encodePackingState,
  encodePointer,
  LAST_SWEEP_KEY,
  MAX_PACK_BYTES,
  MIN_PACKED_BYTES,
  PACK_RECORD,
  PACKING,
  packKey,
  PACKS,
  POINTER_BYTES,
  pointerIn,
} from './packs.ts'
