/**
 * The schema of the object metadata space. An object's head and content have separate keys, so that listings do not
 * read content.
 *
 * - `b/BUCKET`: a bucket (`buckets.ts`). `k/ID`: an access key. Both hold their creation time.
 * - `e/BUCKET`: a bucket under restore, not yet usable (`objects/s3/backup-restore/restoring-bucket.ts`).
 * - `a/BUCKET/PERMISSION/USER`: grants `read` or `write` to a user number.
 * - `f/BUCKET`: the bucket's public prefixes (`bucket-policies.ts`).
 * - `o/BUCKET/KEY`: an object's head. Its content is inline in `d/BUCKET/KEY`, or in the blobs listed in
 *   `l/BUCKET/KEY`.
 *   Versioned buckets have more records (`versions.ts`).
 * - `i/ID`: a pack, which holds the content of many small objects (`packs.ts`).
 * - `s/GROUP`: the replica set of a placement group.
 * - `c/GROUP/BLOB`: a blob that must exist. `g/BLOB`: the blobs of a deleted object, awaiting garbage collection.
 * - `r/BUCKET`: lifecycle rules. `q/BUCKET`: when they last ran. `n/BUCKET`: the bucket's usage then (`objects/s3/lifecycle/`).
 * - `h/ID`: pins all blobs listed under `g/` after it (`objects/s3/backup-restore/pins.ts`).
 * - `t/backup`: the time of the last full backup (`objects/s3/backup-restore/last-backup.ts`).
 * - `t/replicas`: exists if the operator has set this space's replication factor (`server/metadata-replicas.ts`).
 * - `m/GROUP/BLOB`: the blob has bytes missing on all servers. Deleted on recovery, or with `c/GROUP/BLOB`.
 *
 * Field numbers never change; new fields may be added. Object keys are Latin-1 strings, one character per byte.
 */
import { fromLatin1 } from '../../platform/base/index.ts'
import type { BlobName } from '../../storage/blobs/index.ts'
import type { MessageCodec } from '../../protocol/etcd/index.ts'
import {
  BIG_UINT64,
  boolField,
  message,
  repeatedField,
  STRING,
  stringField,
  uint64Field,
} from '../../protocol/etcd/index.ts'

/** An HTTP header stored with an object. The value is Latin-1, one character per byte. */
export type StoredHeader = { readonly name: string; readonly value: string }

export type UnversionedHead = {
  readonly sizeBytes: number
  /** The MD5 of the object's content, in hex. */
  readonly etag: string
  readonly modifiedMs: number
  readonly fields: readonly StoredHeader[]
  /** The client's id for the request that wrote the object, if any. Retries carry the same id. */
  readonly invocation: string
}
export type ObjectHead = UnversionedHead & VersionFields

/** Versioning metadata. Objects written before versioning was enabled have none. */
export type VersionFields = {
  readonly version: string
  /** Whether this is S3's `null` version, written while versioning was not enabled. */
  readonly isNull: boolean
  /** When this object version became noncurrent. 0 for the current version. */
  readonly replacedMs: number
  /** Whether this version is a delete marker. */
  readonly isMarker: boolean
  /** Whether a lifecycle rule, rather than a client, created the delete marker. */
  readonly isByRule: boolean
}

export const STORED_HEADER: MessageCodec<StoredHeader> = message('StoredField', {
  name: stringField(1),
  value: stringField(2),
})

export const NO_VERSION: VersionFields = {
  version: '',
  isNull: false,
  replacedMs: 0,
  isMarker: false,
  isByRule: false,
}

const OBJECT_HEAD: MessageCodec<ObjectHead> = message('ObjectHead', {
  sizeBytes: uint64Field(1),
  etag: stringField(2),
  modifiedMs: uint64Field(3),
  fields: repeatedField(4, STORED_HEADER),
  invocation: stringField(5),
  version: stringField(6),
  isNull: boolField(7),
  replacedMs: uint64Field(8),
  isMarker: boolField(9),
  isByRule: boolField(10),
})

export const decodeObjectHead: MessageCodec<ObjectHead>['decode'] = OBJECT_HEAD.decode
/** Omitted version fields default to those of an unversioned object. */
export const encodeObjectHead = (head: UnversionedHead & Partial<VersionFields>): Uint8Array =>
  OBJECT_HEAD.encode({ ...NO_VERSION, ...head })

export type StoredBlob = BlobName & { readonly sizeBytes: number }

export const STORED_BLOB: MessageCodec<StoredBlob> = message('StoredBlob', {
  group: uint64Field(1),
  id: stringField(2),
  sizeBytes: uint64Field(3),
})

/** The blobs of a live or deleted object, in content order. */
export type BlobList = {
  readonly blobs: readonly StoredBlob[]
  /** Per-part checksums, in the algorithm of the object's first checksum. Empty if the client sent none. */
  readonly checksums: readonly string[]
}

const BLOB_LIST: MessageCodec<BlobList> = message('BlobList', {
  blobs: repeatedField(1, STORED_BLOB),
  checksums: repeatedField(2, STRING),
})

export const decodeBlobList: MessageCodec<BlobList>['decode'] = BLOB_LIST.decode
export const encodeBlobList = ({ blobs, checksums = [] }: Pick<BlobList, 'blobs'> & Partial<BlobList>): Uint8Array =>
  BLOB_LIST.encode({ blobs, checksums })

/**
 * The metadata record that keeps a blob from being deleted as an orphan. The size is 0 while the blob is being written.
 */
export type BlobRecord = { readonly sizeBytes: number }

const BLOB_RECORD: MessageCodec<BlobRecord> = message('BlobRecord', {
  sizeBytes: uint64Field(1),
})

export const decodeBlobRecord: MessageCodec<BlobRecord>['decode'] = BLOB_RECORD.decode
export const encodeBlobRecord: MessageCodec<BlobRecord>['encode'] = BLOB_RECORD.encode

/** A blob with bytes that no replica has. */
export type LostBlob = {
  readonly lostBytes: number
  /**
   * Servers that have recovered a complete replica. The loss marker is deleted once enough of them make the blob
   * durable.
   */
  readonly wholeOn: readonly bigint[]
}

const LOST_BLOB: MessageCodec<LostBlob> = message('LostBlob', {
  lostBytes: uint64Field(1),
  wholeOn: repeatedField(2, BIG_UINT64),
})

export const decodeLostBlob: MessageCodec<LostBlob>['decode'] = LOST_BLOB.decode
export const encodeLostBlob: MessageCodec<LostBlob>['encode'] = LOST_BLOB.encode

/** The record of an access key, a bucket grant or a backup: only a creation time. */
export type Creation = { readonly createdMs: number }

const CREATION: MessageCodec<Creation> = message('Creation', {
  createdMs: uint64Field(1),
})

export const decodeCreation: MessageCodec<Creation>['decode'] = CREATION.decode
export const encodeCreation: MessageCodec<Creation>['encode'] = CREATION.encode

export const BUCKETS = 'b/'
export const ACCESS_KEYS = 'k/'

export const bucketKey = (bucket: string): Uint8Array => fromLatin1(`${BUCKETS}${bucket}`)
export const accessKeyKey = (id: string): Uint8Array => fromLatin1(`${ACCESS_KEYS}${id}`)

export type BucketPermission = 'read' | 'write'
export const grantPrefix = (bucket: string): string => `a/${bucket}/`
export const grantKey = (bucket: string, right: BucketPermission, user: number): Uint8Array =>
  fromLatin1(`${grantPrefix(bucket)}${right}/${user}`)

export const headPrefix = (bucket: string): string => `o/${bucket}/`
export const headKey = (bucket: string, key: string): Uint8Array => fromLatin1(`${headPrefix(bucket)}${key}`)
export const INLINE_CONTENT = 'd/'
export const contentKey = (bucket: string, key: string): Uint8Array => fromLatin1(`${INLINE_CONTENT}${bucket}/${key}`)
export const BLOB_LISTS = 'l/'
export const listKey = (bucket: string, key: string): Uint8Array => fromLatin1(`${BLOB_LISTS}${bucket}/${key}`)
const groupHex = (group: number): string => group.toString(16).padStart(2, '0')
export const GROUP_RECORDS = 's/'
export const placementGroupKey = (group: number): Uint8Array => fromLatin1(`${GROUP_RECORDS}${groupHex(group)}`)
export const BLOB_RECORDS = 'c/'
export const groupBlobPrefix = (group: number): string => `${BLOB_RECORDS}${groupHex(group)}/`
export const blobKey = ({ group, id }: BlobName): Uint8Array => fromLatin1(`${groupBlobPrefix(group)}${id}`)
export const LOST_BLOBS = 'm/'
export const lostPrefix = (group: number): string => `${LOST_BLOBS}${groupHex(group)}/`
export const lostKey = ({ group, id }: BlobName): Uint8Array => fromLatin1(`${lostPrefix(group)}${id}`)
export const GARBAGE = 'g/'
export const garbageKey = ({ id }: BlobName): Uint8Array => fromLatin1(`${GARBAGE}${id}`)

export const PINS = 'h/'
export const pinKey = (id: string): Uint8Array => fromLatin1(`${PINS}${id}`)

/** See placement-groups/closing.ts. */
export const FENCE_KEY: Uint8Array = fromLatin1('t/fence')
export const LAST_BACKUP_KEY: Uint8Array = fromLatin1('t/backup')
export const REPLICAS_PINNED_KEY: Uint8Array = fromLatin1('t/replicas')

/** Returns the exclusive range end for a prefix, or the empty string if there is none. */
export function latin1PrefixEnd(prefix: string): string {
  let length = prefix.length
  while (length > 0 && prefix.charCodeAt(length - 1) === 0xff) length--
  if (length === 0) return ''
  return prefix.slice(0, length - 1) + String.fromCharCode(prefix.charCodeAt(length - 1) + 1)
}
