/**
 * The object metadata space: its schema, and how any server reads and writes it. Start with `records.ts`.
 *
 * Guarantees: (1) reads are linearizable; (2) a transaction takes effect at most once despite retries; (3) field
 * numbers are stable, so servers of every version can decode the records. Never: knows the S3 API, or which servers
 * store blobs.
 */
export type { FilesHealth, InspectFiles } from './health.ts'
export type { Change, Follower } from './follow.ts'
export type { Keeping } from './buckets.ts'
export {
  bucketExists,
  bucketIn,
  bucketIsMissing,
  bucketRange,
  closedBucketIsMissing,
  closedBucketRange,
  closedKey,
  decodeBucket,
  encodeBucket,
  KEEPING,
  keepingIn,
  keptBucketKey,
  neverKept,
} from './buckets.ts'
export type { FilesSpace, FilesSpaceContext } from './files-space.ts'
export { createFilesSpace } from './files-space.ts'
export { joinReads } from './joined-reads.ts'
export type { BlobLeases, TakenLease } from './blob-lease.ts'
export { createBlobLeases } from './blob-lease.ts'
export type { BucketRight, LostBlob, ObjectHead, BlobList, PlainHead, StoredField, StoredBlob } from './records.ts'
export {
  ACCESS_KEYS,
  accessKeyKey,
  behind,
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
  holdKey,
  HOLDS,
  LAST_BACKUP_KEY,
  REPLICAS_PINNED_KEY,
  listKey,
  LISTS,
  LOST_BLOBS,
  lostKey,
  lostPrefix,
  NO_VERSION,
  BLOB_RECORDS,
  blobKey,
  SHARD_RECORDS,
  shardKey,
  shardPrefix,
  STORED_FIELD,
  VALUES,
  STORED_BLOB,
} from './records.ts'
export type { FilesStore, SpaceStore } from './store.ts'
export { createStore, rangesOf } from './store.ts'
export {
  deleting,
  deletingUnder,
  exists,
  isEmpty,
  isFirst,
  notSince,
  notSinceUnder,
  putting,
  range,
  readAt,
  reading,
  unchanged,
  under,
} from './transactions.ts'
export type { ContentNames } from './versions.ts'
export {
  BEHIND_IDS,
  contentNames,
  escapedName,
  FIRST_ID,
  isNullVersion,
  isVersionId,
  markerKey,
  markerPrefix,
  MARKERS,
  NAMED_LISTS,
  NAMED_VALUES,
  OLD_VERSIONS,
  oldNullKey,
  oldPrefix,
  versionAfter,
  versionIn,
  versionKey,
  versionPlace,
  versionsOf,
} from './versions.ts'
