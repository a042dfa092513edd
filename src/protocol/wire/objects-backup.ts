/**
 * Messages with which `skein backup create` reads a cluster's objects and `skein restore` writes them back. The calls
 * require root. Field numbers never change; fields may be added.
 */
import type { MessageCodec } from '../etcd/index.ts'
import {
  boolField,
  bytesField,
  message,
  optional,
  repeatedField,
  STRING,
  stringField,
  uint64Field,
} from '../etcd/index.ts'

/**
 * gRPC metadata by which a caller of `snapshot` says that it saves packs. Any other gets the content of packed objects in
 * place of their pointers.
 */
export const PACKS_METADATA = 'skein-packs'

/**
 * gRPC metadata of a rescue backup. Its reads of blobs and permissions then need no quorum, and `snapshot` fails with
 * `not-found` if this server knows of no object metadata.
 */
export const SERIALIZABLE_METADATA = 'skein-serializable'

/** A backup pin: while it lasts, the cluster keeps the blobs of objects deleted after it was taken. */
export type PinRequest = {
  /** The backup pin's id, chosen at random by the caller: 32 hex digits. */
  readonly id: string
  /** Whether to create, renew or release the backup pin. */
  readonly act: PinAction
}
export type PinAction = 'begin' | 'renew' | 'end'

/** The object metadata revision at which the backup pin was taken. 0 if there is no such pin, or no objects at all. */
export type PinResponse = { readonly revision: number }

/** `madeMs` is when the backup was made, in Unix milliseconds. 0 means now. The cluster stores the same message. */
export type NoteBackupRequest = { readonly madeMs: number; readonly lacksInstant: boolean }
export const NOTE_BACKUP_REQUEST: MessageCodec<NoteBackupRequest> = message('NoteBackupRequest', {
  madeMs: uint64Field(1),
  lacksInstant: boolField(2),
})

type WirePinRequest = { readonly id: string; readonly act: string }
export const PIN_REQUEST: MessageCodec<WirePinRequest> = message('HoldRequest', {
  id: stringField(1),
  act: stringField(2),
})
export const PIN_RESPONSE: MessageCodec<PinResponse> = message('HoldResponse', {
  revision: uint64Field(1),
})
export const encodePinRequest = (request: PinRequest): Uint8Array => PIN_REQUEST.encode(request)

/** A blob uploaded for an object being restored. The backup pin `hold` protects it until the object is written. */
export type ObjectBlob = {
  readonly hold: string
  /** Identifies the object among those restored under the same backup pin: 32 hex digits. */
  readonly file: string
}
export const OBJECT_BLOB: MessageCodec<ObjectBlob> = message('FileBlob', {
  hold: stringField(1),
  file: stringField(2),
})

export type RestoreObjectRequest = ObjectBlob & {
  readonly bucket: string
  readonly key: Uint8Array
  /** The object's metadata record from the backup: size, ETag, date and headers. */
  readonly head: Uint8Array
  /** The inline content of a small object. */
  readonly content: Uint8Array
  /** The list of blobs uploaded for the object. Empty for a small object. */
  readonly blobs: Uint8Array
  /** Whether the restore overwrites an existing object with the same key. */
  readonly replaces: boolean
  /** Whether the restored object is a noncurrent version. */
  readonly isOld: boolean
  /** A dry run before the upload: only reports whether the restore would write this object. */
  readonly asks: boolean
  /**
   * For a noncurrent version: the record of the backup's current version or delete marker. Without it, the
   * version becomes current if the object has none.
   */
  readonly currentHead?: Uint8Array
}
export const RESTORE_OBJECT_REQUEST: MessageCodec<RestoreObjectRequest> = message('RestoreFileRequest', {
  hold: stringField(1),
  file: stringField(2),
  bucket: stringField(3),
  key: bytesField(4),
  head: bytesField(5),
  content: bytesField(6),
  blobs: bytesField(7),
  replaces: boolField(8),
  isOld: boolField(9),
  asks: boolField(10),
  currentHead: optional(bytesField(11)),
})

export const BATCH_LIMITS = {
  objects: 4_096,
  /** The content of one object. */
  objectBytes: 65_536,
  /** The names, heads and content of all. They fit one pack. */
  bytes: 8_388_608,
} as const

export type RestoreBatch = Pick<RestoreObjectRequest, 'hold' | 'replaces'> & {
  /**
   * Whether content was outside the metadata in the backup, and so may not fit its quota. The server then writes a pack.
   */
  readonly needsPack: boolean
}
export const RESTORE_BATCH: MessageCodec<RestoreBatch> = message('RestoreBatch', {
  hold: stringField(1),
  replaces: boolField(2),
  needsPack: boolField(3),
})

/** The current version of an object, which is no delete marker. */
export type BatchedObject = Pick<RestoreObjectRequest, 'bucket' | 'key' | 'head' | 'content'>
const BATCHED_OBJECT: MessageCodec<BatchedObject> = message('BatchedObject', {
  bucket: stringField(1),
  key: bytesField(2),
  head: bytesField(3),
  content: bytesField(4),
})
export const BATCHED_OBJECTS: MessageCodec<{ readonly objects: readonly BatchedObject[] }> = message('BatchedObjects', {
  objects: repeatedField(1, BATCHED_OBJECT),
})

/** What an object counts towards `BATCH_LIMITS.bytes`. */
export const batchedBytes = ({ bucket, key, head, content }: BatchedObject): number =>
  bucket.length + key.length + head.length + content.length

/** `declined`: the batch has not restored the object, and the caller must use `restoreFile`. */
export const BATCH_OUTCOME = { declined: 0, new: 1, kept: 2 } as const

/** The expiration is as in `RestoreResponse`. */
export type BatchResult = { readonly outcome: number; readonly expiresMs: number; readonly ruleId: string }
const BATCH_RESULT: MessageCodec<BatchResult> = message('BatchResult', {
  outcome: uint64Field(1),
  expiresMs: uint64Field(2),
  ruleId: stringField(3),
})
/** One for each object, in order. */
export const BATCH_RESULTS: MessageCodec<{ readonly results: readonly BatchResult[] }> = message('BatchResults', {
  results: repeatedField(1, BATCH_RESULT),
})

export type RestoreBucketRequest = {
  readonly bucket: string
  /** The bucket's record from the backup. */
  readonly record: Uint8Array
  /** Users with read-only and with read-write access to the bucket. */
  readonly readers: readonly string[]
  readonly writers: readonly string[]
  /** The restore is complete, so the bucket opens to clients. Until then it accepts only restored objects. */
  readonly opens: boolean
  /** The stored lifecycle configuration, if the bucket had one. */
  readonly rules?: Uint8Array
  /** The bucket's policy record, if it had public prefixes. */
  readonly policy?: Uint8Array
}
type CompleteBucketRequest = Required<RestoreBucketRequest>
const NO_SETTINGS = { rules: new Uint8Array(0), policy: new Uint8Array(0) } as const
export const RESTORE_BUCKET_REQUEST: MessageCodec<CompleteBucketRequest> = message('RestoreBucketRequest', {
  bucket: stringField(1),
  record: bytesField(2),
  readers: repeatedField(3, STRING),
  writers: repeatedField(4, STRING),
  opens: boolField(5),
  rules: bytesField(6),
  policy: bytesField(7),
})
export const encodeRestoreBucketRequest = (request: RestoreBucketRequest): Uint8Array =>
  RESTORE_BUCKET_REQUEST.encode({ ...NO_SETTINGS, ...request })

export type RestoreKeyRequest = {
  /** The access key id. */
  readonly id: string
  /** The access key's record from the backup. */
  readonly record: Uint8Array
  /** The access key's owner. Empty for root's keys, and for keys created before the cluster had users. */
  readonly user: string
}
export const RESTORE_KEY_REQUEST: MessageCodec<RestoreKeyRequest> = message('RestoreKeyRequest', {
  id: stringField(1),
  record: bytesField(2),
  user: stringField(3),
})

export type RestoreResponse = {
  /** False if the object, bucket or access key already existed and was not restored. */
  readonly isNew: boolean
  /** Users that the restored bucket or access key refers to, but that do not exist in this cluster. */
  readonly missingUsers: readonly string[]
  /** The target bucket cannot hold this noncurrent object version, so the restore skipped it. This is not an error. */
  readonly isLeftOut?: boolean
  /** The bucket was already closed to clients, because an earlier restore was interrupted. */
  readonly wasClosed?: boolean
  /** The bucket now has exactly the lifecycle rules of the request. */
  readonly hasSameRules?: boolean
  /** The request has a policy, and the bucket now has exactly that one. */
  readonly hasSamePolicy?: boolean
  /** When a lifecycle rule will expire the restored version, or 0 if none will. */
  readonly expiresMs?: number
  /** The id of the lifecycle rule that will expire the restored version. */
  readonly ruleId?: string
}
type CompleteResponse = Required<RestoreResponse>
const OPTIONAL = {
  isLeftOut: false,
  wasClosed: false,
  hasSameRules: false,
  hasSamePolicy: false,
  expiresMs: 0,
  ruleId: '',
} as const
export const RESTORE_RESPONSE: MessageCodec<CompleteResponse> = message('RestoreResponse', {
  isNew: boolField(1),
  missingUsers: repeatedField(2, STRING),
  isLeftOut: boolField(3),
  wasClosed: boolField(4),
  hasSameRules: boolField(5),
  expiresMs: uint64Field(6),
  ruleId: stringField(7),
  hasSamePolicy: boolField(8),
})
export const encodeRestoreResponse = (response: RestoreResponse): Uint8Array =>
  RESTORE_RESPONSE.encode({ ...OPTIONAL, ...response })
