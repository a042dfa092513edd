/**
 * Multipart upload records in the object metadata space:
 *
 * - `u/BUCKET/KEY`, a zero byte and the upload id: an upload. After completion it holds the result for a while, for
 *   retries.
 * - `p/UPLOAD/NUMBER`: a part.
 */
import { fromLatin1, latin1 } from '../../../platform/base/index.ts'
import { message, repeatedField, stringField, uint64Field, type MessageCodec } from '../../../protocol/etcd/index.ts'
import type { S3Request } from '../request.ts'
import { CHECKSUMS, type ChecksumName } from '../checksum-headers.ts'
import { STORED_HEADER, STORED_BLOB, type StoredHeader, type StoredBlob } from '../../metadata/index.ts'

export type UploadRecord = {
  readonly createdMs: number
  /** The headers to store with the object. */
  readonly fields: readonly StoredHeader[]
  /** The declared checksum algorithm (such as `crc32`) and type. Empty if not declared. */
  readonly algorithm: string
  readonly checksumType: string
  /** The completed object's ETag. Empty while the upload is incomplete. */
  readonly etag: string
  /** The completed object's version id, in a versioned bucket. */
  readonly version: string
}

const UPLOAD: MessageCodec<UploadRecord> = message('Upload', {
  createdMs: uint64Field(1),
  fields: repeatedField(2, STORED_HEADER),
  etag: stringField(3),
  algorithm: stringField(4),
  checksumType: stringField(5),
  version: stringField(6),
})

export const decodeUpload: MessageCodec<UploadRecord>['decode'] = UPLOAD.decode
export const encodeUpload: MessageCodec<UploadRecord>['encode'] = UPLOAD.encode

export type UploadedPart = {
  readonly modifiedMs: number
  readonly etag: string
  readonly sizeBytes: number
  /** The part's blobs. An empty part has none. */
  readonly content: readonly StoredBlob[]
  readonly checksums: readonly StoredHeader[]
}

const UPLOADED_PART: MessageCodec<UploadedPart> = message('UploadedPart', {
  modifiedMs: uint64Field(1),
  etag: stringField(2),
  sizeBytes: uint64Field(3),
  content: repeatedField(4, STORED_BLOB),
  checksums: repeatedField(5, STORED_HEADER),
})

export const decodeUploadedPart: MessageCodec<UploadedPart>['decode'] = UPLOADED_PART.decode
export const encodeUploadedPart: MessageCodec<UploadedPart>['encode'] = UPLOADED_PART.encode

const ID_CHARACTERS = 32
const SEPARATOR = '\0'

export const isUploadId = (id: string): boolean => /^[0-9a-f]{32}$/.test(id)

/**
 * Builds an upload id. Its first digit encodes the checksum algorithm, so that any server can hash a part from its
 * first byte: clients may leave the checksum to the server.
 */
export const uploadId = (random: string, algorithm: string): string =>
  (CHECKSUMS.findIndex((name) => name === algorithm) + 1).toString(16) + random.slice(1)

/** Returns the checksum algorithm encoded in the request's upload id. */
export function checksumIn({ parameters }: Pick<S3Request, 'parameters'>): ChecksumName | undefined {
  const id = parameters.get('uploadId') ?? ''
  return isUploadId(id) ? CHECKSUMS[Number.parseInt(id.charAt(0), 16) - 1] : undefined
}

export const ALL_UPLOADS = 'u/'
export const uploadPrefix = (bucket: string): string => `${ALL_UPLOADS}${bucket}/`
export const uploadKey = (bucket: string, key: string, id: string): Uint8Array =>
  fromLatin1(`${uploadPrefix(bucket)}${key}${SEPARATOR}${id}`)

export const idIn = (stored: Uint8Array): string => latin1(stored).slice(-ID_CHARACTERS)

/** Splits an upload's storage key into object key and upload id. */
export function uploadIn(bucket: string, stored: Uint8Array): { readonly key: string; readonly id: string } {
  const name = latin1(stored).slice(uploadPrefix(bucket).length)
  return { key: name.slice(0, -ID_CHARACTERS - SEPARATOR.length), id: name.slice(-ID_CHARACTERS) }
}

export const partsPrefix = (id: string): string => `p/${id}/`
export const uploadedPartKey = (id: string, number: number): Uint8Array =>
  fromLatin1(`${partsPrefix(id)}${String(number).padStart(5, '0')}`)
export const numberIn = (stored: Uint8Array): number => Number(latin1(stored).slice(-5))
