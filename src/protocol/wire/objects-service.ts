/**
 * `skein.v1.Files`: administration of buckets and access keys, which needs no access key itself. Objects go through the
 * S3 API. Field numbers never change; fields may be added.
 */
import {
  boolField,
  message,
  repeatedField,
  STRING,
  stringField,
  uint64Field,
  type MessageCodec,
} from '../etcd/index.ts'

/**
 * RPCs for buckets and access keys: `FilesRequest` → `FilesResponse`, except `check` (`objects-check.ts`) and where
 * noted.
 */
export const OBJECT_PATHS = {
  createBucket: '/skein.v1.Files/CreateBucket',
  deleteBucket: '/skein.v1.Files/DeleteBucket',
  listBuckets: '/skein.v1.Files/ListBuckets',
  /** Lists the buckets that a restore has not opened yet. */
  listRestoring: '/skein.v1.Files/ListRestoringBuckets',
  /** An empty message → `QuotaResponse`. */
  quota: '/skein.v1.Files/Quota',
  createKey: '/skein.v1.Files/CreateKey',
  deleteKey: '/skein.v1.Files/DeleteKey',
  listKeys: '/skein.v1.Files/ListKeys',
  allow: '/skein.v1.Files/Allow',
  listUsers: '/skein.v1.Files/ListUsers',
  check: '/skein.v1.Files/Check',
  /** Scrubs every server: `ScrubRequest` → `ScrubResponse` (`blob-service.ts`). */
  scrub: '/skein.v1.Files/Scrub',
  /** Reads or sets a bucket's versioning: `VersioningRequest` → `VersioningResponse` (`objects-versioning.ts`). */
  keep: '/skein.v1.Files/KeepVersions',
  /** Undeletes objects: `UndeleteRequest` → `UndeleteResponse`. Requires write permission on the bucket. */
  undelete: '/skein.v1.Files/Undelete',
  /** Lists a bucket's objects: `ListFilesRequest` → `ListFilesResponse` (`objects-browse.ts`). */
  list: '/skein.v1.Files/List',
  /** Counts the objects and bytes under a prefix: `MeasureRequest` → `MeasureResponse`. */
  measure: '/skein.v1.Files/Measure',
  /**
   * Presigns a transfer: `PresignRequest` → `PresignResponse`. Like `list` and `measure`, needs read permission on the
   * bucket.
   */
  address: '/skein.v1.Files/Address',
  /** Allow and revoke anonymous reads of a prefix: `PublicAccessRequest` → `PublicAccessResponse`. */
  makePublic: '/skein.v1.Files/MakePublic',
  makePrivate: '/skein.v1.Files/MakePrivate',
  /** Lists one object's versions with their metadata: `ObjectVersionsRequest` → `ObjectVersionsResponse`. */
  objectVersions: '/skein.v1.Files/ObjectVersions',
  /** Deletes an object: `DeleteObjectRequest` → an empty message. Requires write permission on the bucket. */
  deleteObject: '/skein.v1.Files/DeleteObject',
  /** The same for up to 1,000 objects: `DeleteObjectsRequest`. */
  deleteObjects: '/skein.v1.Files/DeleteObjects',
} as const

export type ObjectAdminRequest = {
  /** The name of a bucket or the id of an access key. Empty if the call needs none. */
  readonly name: string
  /** The user who is given an access key or a bucket permission. */
  readonly user: string
  /** A permission number from `space-permission.ts`. 0 revokes all permissions. */
  readonly right: number
}

/** A bucket's object and byte counts, as of `countedMs`. That is 0 if the bucket was never counted. */
export type BucketCounts = {
  /** When the bucket was counted, in Unix milliseconds. */
  readonly countedMs: number
  /** The number of current objects. */
  readonly objects: number
  /** Their total size. */
  readonly bytes: number
  /** The number of noncurrent versions. */
  readonly oldVersions: number
  /** Their total size. */
  readonly oldBytes: number
}
export const NO_COUNTS: BucketCounts = { countedMs: 0, objects: 0, bytes: 0, oldVersions: 0, oldBytes: 0 }

export type ObjectAdminEntry = BucketCounts & {
  readonly name: string
  readonly createdMs: number
  /** The secret of an access key that this call created. */
  readonly secret: string
  /** The access key's owner. Empty if it is root, or if the cluster had no users. */
  readonly user: string
  /** The bucket permission of the user called `name`, as a number from `space-permission.ts`. */
  readonly right: number
  /** The bucket's key prefixes that anonymous clients may read. */
  readonly publicPrefixes: readonly string[]
}

/** The buckets, access keys or users that the call listed or changed. */
export type ObjectAdminResponse = { readonly entries: readonly ObjectAdminEntry[] }

export const OBJECT_ADMIN_REQUEST: MessageCodec<ObjectAdminRequest> = message('FilesRequest', {
  name: stringField(1),
  user: stringField(2),
  right: uint64Field(3),
})
const OBJECT_ADMIN_ENTRY: MessageCodec<ObjectAdminEntry> = message('FilesEntry', {
  name: stringField(1),
  createdMs: uint64Field(2),
  secret: stringField(3),
  user: stringField(4),
  right: uint64Field(5),
  countedMs: uint64Field(6),
  objects: uint64Field(7),
  bytes: uint64Field(8),
  oldVersions: uint64Field(9),
  oldBytes: uint64Field(10),
  publicPrefixes: repeatedField(11, STRING),
})
export const OBJECT_ADMIN_RESPONSE: MessageCodec<ObjectAdminResponse> = message('FilesResponse', {
  entries: repeatedField(1, OBJECT_ADMIN_ENTRY),
})

/** `sizeBytes` is 0 until it is measured, and `quotaBytes` if there is no quota. */
type ObjectQuotaResponse = {
  readonly sizeBytes: number
  readonly quotaBytes: number
  readonly inlineBytes: number
  readonly hasPacks: boolean
}

export const OBJECT_QUOTA_RESPONSE: MessageCodec<ObjectQuotaResponse> = message('QuotaResponse', {
  sizeBytes: uint64Field(1),
  quotaBytes: uint64Field(2),
  inlineBytes: uint64Field(3),
  hasPacks: boolField(4),
})

/** The empty prefix is the whole bucket. */
type PublicAccessRequest = { readonly bucket: string; readonly prefix: string }
/** The bucket's public prefixes after the change. */
type PublicAccessResponse = { readonly prefixes: readonly string[] }

export const PUBLIC_ACCESS_REQUEST: MessageCodec<PublicAccessRequest> = message('PublicAccessRequest', {
  bucket: stringField(1),
  prefix: stringField(2),
})
export const PUBLIC_ACCESS_RESPONSE: MessageCodec<PublicAccessResponse> = message('PublicAccessResponse', {
  prefixes: repeatedField(1, STRING),
})
