/**
 * Defines what the space for files stores. An object has two keys, because otherwise a listing would read the content
 * of every object:
 *
 * - `b/BUCKET` is a bucket, and `k/ID` an access key. Both have the time of their creation. `buckets.ts` finds a bucket.
 * - `e/BUCKET` is a bucket that is being restored and cannot be used yet (`s3/saving/closed-bucket.ts`).
 * - `a/BUCKET/RIGHT/USER` lets the user with this number `read` or `write` the bucket.
 * - `o/BUCKET/KEY` is the head of an object. Its content is the value of `d/BUCKET/KEY`, or in the blobs that `l/BUCKET/KEY` lists.
 *   Buckets that keep versions have more records, and other places for content (`versions.ts`).
 * - `s/SHARD` says which servers have copies of a shard.
 * - `c/SHARD/BLOB` says that the chunks of this blob must exist, and `g/BLOB` lists the blobs of an object that is gone.
 * - `r/BUCKET` has the rules that end objects, `q/BUCKET` says when they were applied last, and `n/BUCKET` what the bucket had then
 *   (`s3/rules/`).
 * - `h/ID` keeps all blobs that are listed under `g/` after it (`s3/saving/holds.ts`).
 * - `t/backup` says when the last backup of everything was made (`s3/saving/last-backup.ts`).
 * - `t/replicas` exists if the operator has set this space's replication factor (`host/metadata-replicas.ts`).
 * - `m/SHARD/BLOB` says that bytes of this blob are missing on all servers. It goes when they have come back, or with `c/SHARD/BLOB`.
 *
 * The numbers of fields never change, and new fields may be added. Keys of objects are texts with one character for
 * each byte.
 */
import { fromLatin1 } from '../base/index.ts'
import type { BlobName } from '../chunks/index.ts'
import type { MessageCodec } from '../messages/index.ts'
import { BIG_UINT64, boolField, message, repeatedField, STRING, stringField, uint64Field } from '../messages/index.ts'

/** A header field that is stored with an object, with one character for each byte of its value. */
export type StoredField = { readonly name: string; readonly value: string }

export type PlainHead = {
  readonly sizeBytes: number
  /** The MD5 of the content in hex. */
  readonly etag: string
  readonly modifiedMs: number
  readonly fields: readonly StoredField[]
  /**
   * The name that the client gives to the request that wrote this object, if it gives one. A repetition of the request
   * has the same name.
   */
  readonly invocation: string
}
export type ObjectHead = PlainHead & VersionFields

/** What the head says of a version. An object that was written before its bucket kept versions has nothing of this. */
export type VersionFields = {
  /** The id of the version. */
  readonly version: string
  /** Whether S3 calls it `null`, because it was written while the bucket kept no versions. */
  readonly isNull: boolean
  /** When the next version came. 0 for the current one. */
  readonly replacedMs: number
  /** Whether this is a delete marker. */
  readonly isMarker: boolean
  /** Whether a rule of the bucket has made the marker, and not a client. */
  readonly isByRule: boolean
}

export const STORED_FIELD: MessageCodec<StoredField> = message<StoredField>(
  'StoredField',
  () => ({ name: '', value: '' }),
  {
    name: stringField(1),
    value: stringField(2),
  },
)

export const NO_VERSION: VersionFields = {
  version: '',
  isNull: false,
  replacedMs: 0,
  isMarker: false,
  isByRule: false,
}

const OBJECT_HEAD: MessageCodec<ObjectHead> = message<ObjectHead>(
  'ObjectHead',
  () => ({ sizeBytes: 0, etag: '', modifiedMs: 0, fields: [], invocation: '', ...NO_VERSION }),
  {
    sizeBytes: uint64Field(1),
    etag: stringField(2),
    modifiedMs: uint64Field(3),
    fields: repeatedField(4, STORED_FIELD),
    invocation: stringField(5),
    version: stringField(6),
    isNull: boolField(7),
    replacedMs: uint64Field(8),
    isMarker: boolField(9),
    isByRule: boolField(10),
  },
)

export const decodeObjectHead: MessageCodec<ObjectHead>['decode'] = OBJECT_HEAD.decode
/** What is left out of the version is as in a bucket without versions. */
export const encodeObjectHead = (head: PlainHead & Partial<VersionFields>): Uint8Array =>
  OBJECT_HEAD.encode({ ...NO_VERSION, ...head })

/** A blob of an object, in the order of its bytes. */
export type StoredBlob = BlobName & { readonly sizeBytes: number }

export const STORED_BLOB: MessageCodec<StoredBlob> = message<StoredBlob>(
  'StoredBlob',
  () => ({ shard: 0, id: '', sizeBytes: 0 }),
  { shard: uint64Field(1), id: stringField(2), sizeBytes: uint64Field(3) },
)

/** The blobs of an object that has any, or of one that is gone. */
export type BlobList = {
  readonly blobs: readonly StoredBlob[]
  /** What the first checksum of the object's head is for each part of its upload. There are none if the client gave none. */
  readonly checksums: readonly string[]
}

const BLOB_LIST: MessageCodec<BlobList> = message<BlobList>('BlobList', () => ({ blobs: [], checksums: [] }), {
  blobs: repeatedField(1, STORED_BLOB),
  checksums: repeatedField(2, STRING),
})

export const decodeBlobList: MessageCodec<BlobList>['decode'] = BLOB_LIST.decode
export const encodeBlobList = ({ blobs, checksums = [] }: Pick<BlobList, 'blobs'> & Partial<BlobList>): Uint8Array =>
  BLOB_LIST.encode({ blobs, checksums })

/** What must exist of a blob. The size is 0 while the blob is being written. */
export type BlobRecord = { readonly sizeBytes: number }

const BLOB_RECORD: MessageCodec<BlobRecord> = message<BlobRecord>('BlobRecord', () => ({ sizeBytes: 0 }), {
  sizeBytes: uint64Field(1),
})

export const decodeBlobRecord: MessageCodec<BlobRecord>['decode'] = BLOB_RECORD.decode
export const encodeBlobRecord: MessageCodec<BlobRecord>['encode'] = BLOB_RECORD.encode

/** A blob of which bytes are lost. */
export type LostBlob = {
  readonly lostBytes: number
  /** The servers that have all of it again. The record goes once they are enough. */
  readonly wholeOn: readonly bigint[]
}

const LOST_BLOB: MessageCodec<LostBlob> = message<LostBlob>('LostBlob', () => ({ lostBytes: 0, wholeOn: [] }), {
  lostBytes: uint64Field(1),
  wholeOn: repeatedField(2, BIG_UINT64),
})

export const decodeLostBlob: MessageCodec<LostBlob>['decode'] = LOST_BLOB.decode
export const encodeLostBlob: MessageCodec<LostBlob>['encode'] = LOST_BLOB.encode

/** An access key, a right to a bucket, or a backup. */
export type Creation = { readonly createdMs: number }

const CREATION: MessageCodec<Creation> = message<Creation>('Creation', () => ({ createdMs: 0 }), {
  createdMs: uint64Field(1),
})

export const decodeCreation: MessageCodec<Creation>['decode'] = CREATION.decode
export const encodeCreation: MessageCodec<Creation>['encode'] = CREATION.encode

export const BUCKETS = 'b/'
export const ACCESS_KEYS = 'k/'

export const bucketKey = (bucket: string): Uint8Array => fromLatin1(`${BUCKETS}${bucket}`)
export const accessKeyKey = (id: string): Uint8Array => fromLatin1(`${ACCESS_KEYS}${id}`)

export type BucketRight = 'read' | 'write'
export const grantPrefix = (bucket: string): string => `a/${bucket}/`
export const grantKey = (bucket: string, right: BucketRight, user: number): Uint8Array =>
  fromLatin1(`${grantPrefix(bucket)}${right}/${user}`)

export const headPrefix = (bucket: string): string => `o/${bucket}/`
export const headKey = (bucket: string, key: string): Uint8Array => fromLatin1(`${headPrefix(bucket)}${key}`)
export const VALUES = 'd/'
export const contentKey = (bucket: string, key: string): Uint8Array => fromLatin1(`${VALUES}${bucket}/${key}`)
export const LISTS = 'l/'
export const listKey = (bucket: string, key: string): Uint8Array => fromLatin1(`${LISTS}${bucket}/${key}`)
const nameOfShard = (shard: number): string => shard.toString(16).padStart(2, '0')
export const SHARD_RECORDS = 's/'
export const shardKey = (shard: number): Uint8Array => fromLatin1(`${SHARD_RECORDS}${nameOfShard(shard)}`)
export const BLOB_RECORDS = 'c/'
export const shardPrefix = (shard: number): string => `${BLOB_RECORDS}${nameOfShard(shard)}/`
export const blobKey = ({ shard, id }: BlobName): Uint8Array => fromLatin1(`${shardPrefix(shard)}${id}`)
export const LOST_BLOBS = 'm/'
export const lostPrefix = (shard: number): string => `${LOST_BLOBS}${nameOfShard(shard)}/`
export const lostKey = ({ shard, id }: BlobName): Uint8Array => fromLatin1(`${lostPrefix(shard)}${id}`)
export const GARBAGE = 'g/'
export const garbageKey = ({ id }: BlobName): Uint8Array => fromLatin1(`${GARBAGE}${id}`)

export const HOLDS = 'h/'
export const holdKey = (id: string): Uint8Array => fromLatin1(`${HOLDS}${id}`)

export const LAST_BACKUP_KEY: Uint8Array = fromLatin1('t/backup')
export const REPLICAS_PINNED_KEY: Uint8Array = fromLatin1('t/replicas')

/** Returns the first text after all texts that begin with this one. It is empty if there is none. */
export function behind(prefix: string): string {
  let length = prefix.length
  while (length > 0 && prefix.charCodeAt(length - 1) === 0xff) length--
  if (length === 0) return ''
  return prefix.slice(0, length - 1) + String.fromCharCode(prefix.charCodeAt(length - 1) + 1)
}
