/**
 * `skein.v1.Files` messages that browse a bucket and transfer an object without an S3 access key. Field numbers never
 * change; fields may be added.
 */
import type { MessageCodec } from '../etcd/index.ts'
import { boolField, bytesField, message, repeatedField, stringField, uint64Field } from '../etcd/index.ts'

export type ListFilesRequest = {
  readonly bucket: string
  /** Lists only objects and folders with this prefix. */
  readonly prefix: Uint8Array
  /** The pagination token (`next`) of the previous page, or empty for the first page. */
  readonly after: Uint8Array
  /** The page size. 0 lets the server choose. */
  readonly most: number
}
/** An object, or a folder (common prefix), whose name ends with a slash and whose other fields are 0. */
export type ListedEntry = {
  readonly name: Uint8Array
  readonly sizeBytes: number
  /** The object's last-modified time. 0 for a folder. */
  readonly modifiedMs: number
}
/** One page of a bucket listing. `next` is the pagination token, empty on the last page. */
export type ListFilesResponse = { readonly entries: readonly ListedEntry[]; readonly next: Uint8Array }

const LIST_REQUEST: MessageCodec<ListFilesRequest> = message<ListFilesRequest>(
  'ListFilesRequest',
  () => ({ bucket: '', prefix: new Uint8Array(0), after: new Uint8Array(0), most: 0 }),
  { bucket: stringField(1), prefix: bytesField(2), after: bytesField(3), most: uint64Field(4) },
)
const LISTED_ENTRY: MessageCodec<ListedEntry> = message<ListedEntry>(
  'ListedEntry',
  () => ({ name: new Uint8Array(0), sizeBytes: 0, modifiedMs: 0 }),
  { name: bytesField(1), sizeBytes: uint64Field(2), modifiedMs: uint64Field(3) },
)
const LIST_RESPONSE: MessageCodec<ListFilesResponse> = message<ListFilesResponse>(
  'ListFilesResponse',
  () => ({ entries: [], next: new Uint8Array(0) }),
  { entries: repeatedField(1, LISTED_ENTRY), next: bytesField(2) },
)

export const decodeListFilesRequest: MessageCodec<ListFilesRequest>['decode'] = LIST_REQUEST.decode
export const encodeListFilesRequest: MessageCodec<ListFilesRequest>['encode'] = LIST_REQUEST.encode
export const decodeListFilesResponse: MessageCodec<ListFilesResponse>['decode'] = LIST_RESPONSE.decode
export const encodeListFilesResponse: MessageCodec<ListFilesResponse>['encode'] = LIST_RESPONSE.encode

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

const MEASURE_REQUEST: MessageCodec<MeasureRequest> = message<MeasureRequest>(
  'MeasureRequest',
  () => ({ bucket: '', prefix: new Uint8Array(0), after: new Uint8Array(0) }),
  { bucket: stringField(1), prefix: bytesField(2), after: bytesField(3) },
)
const MEASURE_RESPONSE: MessageCodec<MeasureResponse> = message<MeasureResponse>(
  'MeasureResponse',
  () => ({ files: 0, sizeBytes: 0, next: new Uint8Array(0) }),
  { files: uint64Field(1), sizeBytes: uint64Field(2), next: bytesField(3) },
)

export const decodeMeasureRequest: MessageCodec<MeasureRequest>['decode'] = MEASURE_REQUEST.decode
export const encodeMeasureRequest: MessageCodec<MeasureRequest>['encode'] = MEASURE_REQUEST.encode
export const decodeMeasureResponse: MessageCodec<MeasureResponse>['decode'] = MEASURE_RESPONSE.decode
export const encodeMeasureResponse: MessageCodec<MeasureResponse>['encode'] = MEASURE_RESPONSE.encode

export type PresignRequest = {
  readonly bucket: string
  readonly key: Uint8Array
  /** The host and port from which the object will be downloaded. The presigned URL is valid only there. */
  readonly host: string
  /** If not empty, presigns an upload that only requests with this `Origin` header can make. */
  readonly uploadOrigin: string
}
/**
 * Path and query of a presigned URL, which is valid for one minute. Servers before 0.5.0 ignore `uploadOrigin` and
 * presign a download, so `isUpload` stays false.
 */
export type PresignResponse = { readonly path: string; readonly isUpload: boolean }

const PRESIGN_REQUEST: MessageCodec<PresignRequest> = message<PresignRequest>(
  'AddressRequest',
  () => ({ bucket: '', key: new Uint8Array(0), host: '', uploadOrigin: '' }),
  { bucket: stringField(1), key: bytesField(2), host: stringField(3), uploadOrigin: stringField(4) },
)
const PRESIGN_RESPONSE: MessageCodec<PresignResponse> = message<PresignResponse>(
  'AddressResponse',
  () => ({ path: '', isUpload: false }),
  { path: stringField(1), isUpload: boolField(2) },
)

export const decodePresignRequest: MessageCodec<PresignRequest>['decode'] = PRESIGN_REQUEST.decode
export const encodePresignRequest: MessageCodec<PresignRequest>['encode'] = PRESIGN_REQUEST.encode
export const decodePresignResponse: MessageCodec<PresignResponse>['decode'] = PRESIGN_RESPONSE.decode
export const encodePresignResponse: MessageCodec<PresignResponse>['encode'] = PRESIGN_RESPONSE.encode
