/**
 * `skein.v1.Files` messages that browse a bucket and transfer an object without an S3 access key. Field numbers never
 * change; fields may be added.
 */
import type { MessageCodec } from '../etcd/index.ts'
import {
  boolField,
  bytesField,
  message,
  messageField,
  optional,
  repeatedField,
  STRING,
  stringField,
  uint64Field,
} from '../etcd/index.ts'

export type ListObjectsRequest = {
  readonly bucket: string
  /** Lists only objects and folders with this prefix. */
  readonly prefix: Uint8Array
  /** The pagination token (`next`) of the previous page, or empty for the first page. */
  readonly after: Uint8Array
  /** The page size. 0 lets the server choose. */
  readonly most: number
  /** Lists all objects with the prefix, and no folders. */
  readonly isRecursive?: boolean
}
/** An object, or a folder (common prefix), whose name ends with a slash and whose other fields are 0. */
export type ListedEntry = {
  readonly name: Uint8Array
  readonly sizeBytes: number
  /** The object's last-modified time. 0 for a folder. */
  readonly modifiedMs: number
}
/** One page of a bucket listing. `next` is the pagination token, empty on the last page. */
export type ListObjectsResponse = { readonly entries: readonly ListedEntry[]; readonly next: Uint8Array }

export const LIST_OBJECTS_REQUEST: MessageCodec<ListObjectsRequest> = message('ListFilesRequest', {
  bucket: stringField(1),
  prefix: bytesField(2),
  after: bytesField(3),
  most: uint64Field(4),
  isRecursive: optional(boolField(5)),
})
const LISTED_ENTRY: MessageCodec<ListedEntry> = message('ListedEntry', {
  name: bytesField(1),
  sizeBytes: uint64Field(2),
  modifiedMs: uint64Field(3),
})
export const LIST_OBJECTS_RESPONSE: MessageCodec<ListObjectsResponse> = message('ListFilesResponse', {
  entries: repeatedField(1, LISTED_ENTRY),
  next: bytesField(2),
})

export type MeasureRequest = {
  readonly bucket: string
  /** Counts only objects with this prefix. */
  readonly prefix: Uint8Array
  /** The pagination token (`next`) of the previous page, or empty for the first page. */
  readonly after: Uint8Array
}
/**
 * Object count and total size for one time-limited page of a bucket. The pagination token `next` is empty on the last.
 */
export type MeasureResponse = { readonly files: number; readonly sizeBytes: number; readonly next: Uint8Array }

export const MEASURE_REQUEST: MessageCodec<MeasureRequest> = message('MeasureRequest', {
  bucket: stringField(1),
  prefix: bytesField(2),
  after: bytesField(3),
})
export const MEASURE_RESPONSE: MessageCodec<MeasureResponse> = message('MeasureResponse', {
  files: uint64Field(1),
  sizeBytes: uint64Field(2),
  next: bytesField(3),
})

type ObjectHeader = { readonly name: string; readonly value: Uint8Array }
const OBJECT_HEADER: MessageCodec<ObjectHeader> = message('ObjectHeader', {
  name: stringField(1),
  value: bytesField(2),
})

/** An upload request other than a plain PutObject: one with metadata, or a step of a multipart upload. */
export type UploadToPresign = {
  /** The S3 operation: PutObject, UploadPart, or Create-, Complete- or AbortMultipartUpload. */
  readonly operation: string
  readonly uploadId: string
  readonly partNumber: number
  /** The `x-amz-meta-*` headers that the request will have. */
  readonly metadata: readonly ObjectHeader[]
}
const UPLOAD_TO_PRESIGN: MessageCodec<UploadToPresign> = message('UploadToPresign', {
  operation: stringField(1),
  uploadId: stringField(2),
  partNumber: uint64Field(3),
  metadata: repeatedField(4, OBJECT_HEADER),
})

export type PresignRequest = {
  readonly bucket: string
  readonly key: Uint8Array
  /** The host and port from which the object will be downloaded. The presigned URL is valid only there. */
  readonly host: string
  /** If not empty, presigns an upload that only requests with this `Origin` header can make. */
  readonly uploadOrigin: string
  /** How long a download URL is valid. Default: a minute. */
  readonly validSeconds?: number
  /** The version to download. Default: the current one. */
  readonly version?: string
  /** Serves the object with its stored headers, instead of as an attachment. */
  readonly isInline?: boolean
  /** The upload request to presign. It needs `uploadOrigin`. Default: a PutObject without metadata. */
  readonly upload?: UploadToPresign
}
/** Path and query of a presigned URL. */
export type PresignResponse = {
  readonly path: string
  readonly isUpload: boolean
  readonly validSeconds?: number
  readonly operation?: string
}

export const PRESIGN_REQUEST: MessageCodec<PresignRequest> = message('AddressRequest', {
  bucket: stringField(1),
  key: bytesField(2),
  host: stringField(3),
  uploadOrigin: stringField(4),
  validSeconds: optional(uint64Field(5)),
  version: optional(stringField(6)),
  isInline: optional(boolField(7)),
  upload: messageField(8, UPLOAD_TO_PRESIGN),
})
export const PRESIGN_RESPONSE: MessageCodec<PresignResponse> = message('AddressResponse', {
  path: stringField(1),
  isUpload: boolField(2),
  validSeconds: optional(uint64Field(3)),
  operation: optional(stringField(4)),
})

export type ObjectVersionsRequest = {
  readonly bucket: string
  readonly key: Uint8Array
  /** The pagination token (`next`) of the previous page, or empty for the first page. */
  readonly after: string
  /** The page size. 0 lets the server choose. */
  readonly most: number
}
export type ObjectVersionView = {
  /** The S3 version id: `null` if the version was written without versioning. */
  readonly version: string
  readonly isLatest: boolean
  readonly isDeleteMarker: boolean
  readonly sizeBytes: number
  readonly modifiedMs: number
  readonly etag: string
  readonly headers: readonly ObjectHeader[]
}
/** One page of an object's versions, newest first. The pagination token `next` is empty on the last. */
export type ObjectVersionsResponse = { readonly versions: readonly ObjectVersionView[]; readonly next: string }

export const OBJECT_VERSIONS_REQUEST: MessageCodec<ObjectVersionsRequest> = message('ObjectVersionsRequest', {
  bucket: stringField(1),
  key: bytesField(2),
  after: stringField(3),
  most: uint64Field(4),
})
const OBJECT_VERSION: MessageCodec<ObjectVersionView> = message('ObjectVersion', {
  version: stringField(1),
  isLatest: boolField(2),
  isDeleteMarker: boolField(3),
  sizeBytes: uint64Field(4),
  modifiedMs: uint64Field(5),
  etag: stringField(6),
  headers: repeatedField(7, OBJECT_HEADER),
})
export const OBJECT_VERSIONS_RESPONSE: MessageCodec<ObjectVersionsResponse> = message('ObjectVersionsResponse', {
  versions: repeatedField(1, OBJECT_VERSION),
  next: stringField(2),
})

export type DeleteObjectRequest = {
  readonly bucket: string
  readonly key: Uint8Array
  /** If not empty, the object is deleted only if it has this ETag. */
  readonly ifMatch: string
}

export const DELETE_OBJECT_REQUEST: MessageCodec<DeleteObjectRequest> = message('DeleteObjectRequest', {
  bucket: stringField(1),
  key: bytesField(2),
  ifMatch: stringField(3),
})

/** The call fails unless all objects are deleted. Some may be deleted even then. */
type DeleteObjectsRequest = { readonly bucket: string; readonly keys: readonly string[] }

export const DELETE_OBJECTS_REQUEST: MessageCodec<DeleteObjectsRequest> = message('DeleteObjectsRequest', {
  bucket: stringField(1),
  keys: repeatedField(2, STRING),
})
