/**
 * Tells a server's result from any other 2xx response, such as a proxy's maintenance page. A status alone proves
 * nothing: each operation needs what only its result has.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Http1ResponseHead } from '../../protocol/http/index.ts'
import { PROXY_HINT } from './errors.ts'
import type { ByteRange } from './types.ts'

export const EMPTY_MD5 = 'd41d8cd98f00b204e9800998ecf8427e'
/** An MD5, and for a multipart upload the number of parts. */
const S3_ETAG = /^"[0-9a-f]{32}(?:-\d+)?"$/
/** Of several parts, all but the last have content. */
const EMPTY_ETAG = new RegExp(`^"${EMPTY_MD5}"$|-1"$`)

/** The root element of each result that is a document. */
const RESULT_ELEMENTS: Readonly<Record<string, string>> = {
  CreateMultipartUpload: 'InitiateMultipartUploadResult',
  CompleteMultipartUpload: 'CompleteMultipartUploadResult',
}

/** Retryable, like a proxy's 502. */
export function notAResult(address: string, operation: string, { status }: Http1ResponseHead): SkeinError {
  const message = `${address} responded to ${operation} with HTTP status ${status}, but not with its result`
  return new SkeinError({ ...failure('unreachable', message), hint: PROXY_HINT })
}

export const hasMd5Etag = ({ fields }: Http1ResponseHead): boolean => /^"[0-9a-f]{32}"$/.test(fields.get('etag') ?? '')

/** For every operation but GetObject. */
export function isResultOf(operation: string, head: Http1ResponseHead, xml: string): boolean {
  if (operation === 'PutObject' || operation === 'UploadPart') return hasMd5Etag(head)
  const root = RESULT_ELEMENTS[operation]
  return root === undefined ? head.status === 204 : xml.trimEnd().endsWith(`</${root}>`)
}

/** Whether the response announces exactly the requested bytes of an object. */
export function isContent(head: Http1ResponseHead, { offset, length = Infinity }: ByteRange = { offset: 0 }): boolean {
  const { status, fields } = head
  if (!S3_ETAG.test(fields.get('etag') ?? '')) return false
  if (status === 200) {
    const sizeBytes = Number(fields.get('content-length'))
    const isEmptied = sizeBytes === 0 && !EMPTY_ETAG.test(fields.get('etag') ?? '')
    return offset === 0 && sizeBytes <= length && !isEmptied
  }
  const contentRange = fields.get('content-range') ?? ''
  const sizeBytes = Number(/\/(\d+)$/.exec(contentRange)?.[1])
  return status === 206 && contentRange === `bytes ${offset}-${Math.min(sizeBytes, offset + length) - 1}/${sizeBytes}`
}
