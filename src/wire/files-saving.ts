/**
 * The calls by which `skein backup --files` reads all files of a cluster, and `skein restore` brings them back. They
 * need root. A field's number never changes, and new fields may be added.
 */
import type { MessageCodec } from '../messages/index.ts'
import { boolField, bytesField, message, repeatedField, STRING, stringField, uint64Field } from '../messages/index.ts'

export const SAVING_PATHS = {
  /** Takes a `HoldRequest` and answers with a `HoldResponse`. */
  hold: '/skein.v1.Files/Hold',
  /** Streams a backup of the space for files, as `Maintenance/Snapshot` does of other spaces. */
  snapshot: '/skein.v1.Files/Snapshot',
  /** Takes a `BlobRange` and answers with its first bytes, behind their CRC-32. */
  readBlob: '/skein.v1.Files/ReadBlob',
  /**
   * A stream that begins with a `FileBlob` and goes on with the content, in pieces. Each piece that was taken is
   * answered with an empty message, and the whole blob with a list of blobs that has it alone.
   */
  writeBlob: '/skein.v1.Files/WriteBlob',
  /** Takes a `RestoreFileRequest` and answers with a `RestoreResponse`. */
  restoreFile: '/skein.v1.Files/RestoreFile',
  /** Takes a `RestoreBucketRequest` and answers with a `RestoreResponse`. */
  restoreBucket: '/skein.v1.Files/RestoreBucket',
  /** Takes a `RestoreKeyRequest` and answers with a `RestoreResponse`. */
  restoreKey: '/skein.v1.Files/RestoreKey',
  /** Notes that a backup of everything has just been made. The request and the answer are empty. */
  noteBackup: '/skein.v1.Files/NoteBackup',
} as const

/** As long as a hold lasts, the cluster keeps the content of files that are deleted after it has begun. */
export type HoldRequest = {
  /** The name that the caller has drawn for the hold: 32 hex digits. */
  readonly id: string
  /** `begin` makes it, `renew` says that it is still needed, and `end` gives it back. */
  readonly act: HoldAct
}
export type HoldAct = 'begin' | 'renew' | 'end'

/** The revision of the space for files at which the hold began, or 0 if there is no such hold, or no file at all. */
export type HoldResponse = { readonly revision: number }

type StoredHold = { readonly id: string; readonly act: string }
const HOLD_REQUEST: MessageCodec<StoredHold> = message<StoredHold>('HoldRequest', () => ({ id: '', act: '' }), {
  id: stringField(1),
  act: stringField(2),
})
const HOLD_RESPONSE: MessageCodec<HoldResponse> = message<HoldResponse>('HoldResponse', () => ({ revision: 0 }), {
  revision: uint64Field(1),
})

export const decodeHoldRequest: MessageCodec<StoredHold>['decode'] = HOLD_REQUEST.decode
export const encodeHoldRequest = (request: HoldRequest): Uint8Array => HOLD_REQUEST.encode(request)
export const decodeHoldResponse: MessageCodec<HoldResponse>['decode'] = HOLD_RESPONSE.decode
export const encodeHoldResponse: MessageCodec<HoldResponse>['encode'] = HOLD_RESPONSE.encode

/** Content that is to become that of a file. Until then it is kept as long as the hold lasts. */
export type FileBlob = {
  readonly hold: string
  /** Names the file among those that are restored under the hold, by 32 hex digits. */
  readonly file: string
}
const FILE_BLOB: MessageCodec<FileBlob> = message<FileBlob>('FileBlob', () => ({ hold: '', file: '' }), {
  hold: stringField(1),
  file: stringField(2),
})
export const decodeFileBlob: MessageCodec<FileBlob>['decode'] = FILE_BLOB.decode
export const encodeFileBlob: MessageCodec<FileBlob>['encode'] = FILE_BLOB.encode

export type RestoreFileRequest = FileBlob & {
  readonly bucket: string
  readonly key: Uint8Array
  /** The record of the file, as it was saved: its size, ETag, date and header fields. */
  readonly head: Uint8Array
  /** The content of a small file. */
  readonly content: Uint8Array
  /** The list of the blobs that were written for the file. Empty if it is small. */
  readonly blobs: Uint8Array
  /** Replaces a file that exists. */
  readonly replaces: boolean
  /** Whether this is a version that another one has replaced. */
  readonly isOld: boolean
  /** Only asks whether the file would be written, before its content is sent. */
  readonly asks: boolean
}
const RESTORE_FILE: MessageCodec<RestoreFileRequest> = message<RestoreFileRequest>(
  'RestoreFileRequest',
  () => ({
    hold: '',
    file: '',
    bucket: '',
    key: new Uint8Array(0),
    head: new Uint8Array(0),
    content: new Uint8Array(0),
    blobs: new Uint8Array(0),
    replaces: false,
    isOld: false,
    asks: false,
  }),
  {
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
  },
)
export const decodeRestoreFileRequest: MessageCodec<RestoreFileRequest>['decode'] = RESTORE_FILE.decode
export const encodeRestoreFileRequest: MessageCodec<RestoreFileRequest>['encode'] = RESTORE_FILE.encode

export type RestoreBucketRequest = {
  readonly bucket: string
  /** The record of the bucket, as it was saved. */
  readonly record: Uint8Array
  /** The names of the users who may only read the bucket, and of those who may write to it as well. */
  readonly readers: readonly string[]
  readonly writers: readonly string[]
  /** The bucket has everything now, and can be used. Until then it only takes files that are restored. */
  readonly opens: boolean
  /** The stored lifecycle configuration, if the bucket had one. Servers before 0.5.0 ignore it. */
  readonly rules?: Uint8Array
}
type WholeBucket = Required<RestoreBucketRequest>
const RESTORE_BUCKET: MessageCodec<WholeBucket> = message<WholeBucket>(
  'RestoreBucketRequest',
  () => ({ bucket: '', record: new Uint8Array(0), readers: [], writers: [], opens: false, rules: new Uint8Array(0) }),
  {
    bucket: stringField(1),
    record: bytesField(2),
    readers: repeatedField(3, STRING),
    writers: repeatedField(4, STRING),
    opens: boolField(5),
    rules: bytesField(6),
  },
)
export const decodeRestoreBucketRequest: MessageCodec<RestoreBucketRequest>['decode'] = RESTORE_BUCKET.decode
export const encodeRestoreBucketRequest = (request: RestoreBucketRequest): Uint8Array =>
  RESTORE_BUCKET.encode({ rules: new Uint8Array(0), ...request })

export type RestoreKeyRequest = {
  /** The access key. */
  readonly id: string
  /** Its record, as it was saved. */
  readonly record: Uint8Array
  /** The user to whom it belonged. Empty for a key of root, and for one that was made before there were users. */
  readonly user: string
}
const RESTORE_KEY: MessageCodec<RestoreKeyRequest> = message<RestoreKeyRequest>(
  'RestoreKeyRequest',
  () => ({ id: '', record: new Uint8Array(0), user: '' }),
  { id: stringField(1), record: bytesField(2), user: stringField(3) },
)
export const decodeRestoreKeyRequest: MessageCodec<RestoreKeyRequest>['decode'] = RESTORE_KEY.decode
export const encodeRestoreKeyRequest: MessageCodec<RestoreKeyRequest>['encode'] = RESTORE_KEY.encode

export type RestoreResponse = {
  /** Whether it was written. It was not if it exists already. */
  readonly isNew: boolean
  /** The users that do not exist in this cluster. */
  readonly missingUsers: readonly string[]
  /** It was an old version, and its bucket has no place for it. So it is lacking, although nothing has failed. */
  readonly isLeftOut?: boolean
  /** The bucket was closed already, because an earlier restore was interrupted. */
  readonly wasClosed?: boolean
  /** The bucket now has exactly the lifecycle rules of the request. */
  readonly hasSameRules?: boolean
  /** When a lifecycle rule will expire the restored version, or 0 if none will. */
  readonly expiresMs?: number
  /** The id of that rule. */
  readonly ruleId?: string
}
type WholeResponse = Required<RestoreResponse>
const OPTIONAL = { isLeftOut: false, wasClosed: false, hasSameRules: false, expiresMs: 0, ruleId: '' } as const
const RESTORE_RESPONSE: MessageCodec<WholeResponse> = message<WholeResponse>(
  'RestoreResponse',
  () => ({ isNew: false, missingUsers: [], ...OPTIONAL }),
  {
    isNew: boolField(1),
    missingUsers: repeatedField(2, STRING),
    isLeftOut: boolField(3),
    wasClosed: boolField(4),
    hasSameRules: boolField(5),
    expiresMs: uint64Field(6),
    ruleId: stringField(7),
  },
)
export const decodeRestoreResponse: MessageCodec<WholeResponse>['decode'] = RESTORE_RESPONSE.decode
export const encodeRestoreResponse = (response: RestoreResponse): Uint8Array =>
  RESTORE_RESPONSE.encode({ ...OPTIONAL, ...response })
