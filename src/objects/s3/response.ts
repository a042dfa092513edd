/** Builds S3 responses: XML bodies, errors, and the headers stored with an object. */
import { EMPTY, encodedWord, FULL_METADATA, metadataText, type Result } from '../../platform/base/index.ts'
import type { BlobReader } from '../../storage/blobs/index.ts'
import { httpDate, type HttpReply } from '../../protocol/http/index.ts'
import type { S3Request } from './request.ts'
import { checksumHeaders, CHECKSUM_PREFIX } from './checksum-headers.ts'
import { STATUS_OF, type S3Error } from './errors.ts'
import { xmlOf, type Tree } from './xml.ts'
import type { ObjectHead, StoredHeader } from '../metadata/index.ts'

export type HeaderList = NonNullable<HttpReply['fields']>
/** A response. Content too large for `body` is streamed from `content`, with its length in `lengthBytes`. */
export type S3Response = HttpReply & { readonly content?: BlobReader }
/** Sends an S3 operation's response or error. Call it once per request. */
export type Reply = (response: Result<S3Response, S3Error>) => void

export function xmlResponse(root: string, tree: Tree): HttpReply {
  return { status: 200, contentType: 'application/xml', body: xmlOf(root, tree) }
}

export function emptyResponse(status: number, fields: HeaderList = []): HttpReply {
  return { status, contentType: '', body: EMPTY, fields }
}

export function errorResponse(
  { code, message, full, fields = [] }: S3Error,
  path: string,
  requestId: string,
): HttpReply {
  const tree: Tree = [
    ['Code', code],
    ['Message', message],
    ['Resource', path],
    ['RequestId', requestId],
  ]
  const headers: HeaderList = full === undefined ? fields : [...fields, [FULL_METADATA, full]]
  return { status: STATUS_OF[code], contentType: 'application/xml', body: xmlOf('Error', tree), fields: headers }
}

/** Headers that are stored with an object and returned on reads. */
const STORED_HEADERS = /^(?:cache-control|content-(?:disposition|encoding|language|type)|expires|x-amz-meta-.+)$/
const MAX_METADATA_BYTES = 8192

/** Returns the headers to store with an object, or undefined if they are too large. */
export function headersToStore({ fields }: Pick<S3Request, 'fields'>): readonly StoredHeader[] | undefined {
  const stored: StoredHeader[] = []
  let sizeBytes = 0
  for (const [name, received] of fields) {
    if (!STORED_HEADERS.test(name)) continue
    // `aws-chunked` describes the request body, not the object, and has already been decoded.
    const value = name === 'content-encoding' ? withoutAwsChunked(received) : received
    if (value !== '' || name.startsWith('x-amz-meta-')) stored.push({ name, value })
    sizeBytes += name.length + value.length
  }
  return sizeBytes <= MAX_METADATA_BYTES ? stored : undefined
}

function withoutAwsChunked(encodings: string): string {
  return encodings
    .split(',')
    .map((encoding) => encoding.trim())
    .filter((encoding) => encoding.toLowerCase() !== 'aws-chunked')
    .join(', ')
}

/** Clients disagree on the encoding of other bytes than ASCII, so metadata with them is an encoded word, as from AWS. */
const asSent = (name: string, value: string): string =>
  name.startsWith('x-amz-meta-') && /[\x80-\xff]/.test(value) ? encodedWord(metadataText(value)) : value

/** Returns the object's response headers for GET and HEAD. */
export function objectHeaders(head: ObjectHead, { fields, parameters }: S3Request): HeaderList {
  const wantsChecksums = fields.get('x-amz-checksum-mode')?.toUpperCase() === 'ENABLED' && !fields.has('range')
  const standard = [
    ...head.fields.filter(({ name }) => name !== 'content-type' && !name.startsWith(CHECKSUM_PREFIX)),
    ...(wantsChecksums ? checksumHeaders(head.fields) : []),
  ].map(({ name, value }) => [name, parameters.get(`response-${name}`) ?? asSent(name, value)] as const)
  const added = ['cache-control', 'content-disposition', 'content-encoding', 'content-language', 'expires'].flatMap(
    (name) => {
      const value = parameters.get(`response-${name}`)
      return value === undefined || standard.some(([known]) => known === name) ? [] : [[name, value] as const]
    },
  )
  return [
    ['etag', `"${head.etag}"`],
    ['last-modified', httpDate(head.modifiedMs)],
    ['accept-ranges', 'bytes'],
    ...standard,
    ...added,
  ]
}

export function contentTypeOf(head: ObjectHead, { parameters }: S3Request): string {
  const stored = head.fields.find(({ name }) => name === 'content-type')?.value
  return parameters.get('response-content-type') ?? stored ?? 'binary/octet-stream'
}
