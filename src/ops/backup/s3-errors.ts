/**
 * Classifies the error responses of S3 servers: which are retried, and what the operator can do about the others.
 * Source: AWS, "Amazon S3 API Reference", "Error responses"; "AWS SDKs and Tools Reference Guide", "Retry behavior".
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import { readXml } from '../../objects/s3/index.ts'

export type S3Response = {
  readonly status: number
  readonly body: Uint8Array
  /** Response headers, with names in lower case. */
  readonly fields?: ReadonlyMap<string, string>
}

type Problem = { readonly code: string; readonly message: string; readonly region: string }

/** Parses an S3 error response. `code` is empty for other bodies, such as a proxy's error page. */
export function parseError({ status, body, fields }: S3Response): Problem {
  const read = readXml(body)
  const textOf = (name: string): string =>
    (read.ok ? read.value.children.find((candidate) => candidate.name === name)?.text : undefined) ?? ''
  const region = fields?.get('x-amz-bucket-region') ?? textOf('Region')
  return { code: textOf('Code'), message: textOf('Message') || `it has answered ${status}`, region }
}

/** Transient errors that come with the status 400 or 403: a stalled or corrupted upload, and throttling. */
const TRANSIENT: ReadonlySet<string> = new Set([
  'RequestTimeout',
  'IncompleteBody',
  'BadDigest',
  'XAmzContentSHA256Mismatch',
  'SlowDown',
  'Throttling',
  'ThrottlingException',
  'KMS.ThrottlingException',
  'RequestLimitExceeded',
])
const BAD_CREDENTIALS: ReadonlySet<string> = new Set(['ExpiredToken', 'InvalidToken', 'TokenRefreshRequired'])
const INVALID_KEY: ReadonlySet<string> = new Set(['InvalidAccessKeyId', 'SignatureDoesNotMatch', ...BAD_CREDENTIALS])
const FULL = /Quota|StorageFull|InsufficientStorage|NotEnoughSpace/

/**
 * Whether an S3 error is worth retrying. 409 (conflicting conditional writes) is; 507 is not, as a disk stays full for
 * long.
 */
export function isRetryable(response: S3Response): boolean {
  const { status } = response
  if (status < 400 || status === 404) return false
  if (status >= 500) return status !== 501 && status !== 507
  return status === 408 || status === 409 || status === 429 || TRANSIENT.has(parseError(response).code)
}

/** Distinguishes `NoSuchKey` from a proxy's own 404 page, which must not be mistaken for a missing lock or chunk. */
export const isNoSuchKey = (response: S3Response): boolean =>
  response.status === 404 && (response.body.length === 0 || parseError(response).code === 'NoSuchKey')

/**
 * Whether a response about one object would pass for a success or a missing key, but has none of S3's marks. A proxy's
 * maintenance page must not count as a stored chunk. Not every S3 server sends a request id.
 */
export function isForeign(method: 'GET' | 'PUT' | 'DELETE', { status, body, fields }: S3Response): boolean {
  const hasRequestId = fields?.has('x-amz-request-id') === true
  if (status === 404) return body.length === 0 && !hasRequestId
  if (status >= 300) return false
  // A write's response has no body, unless it reports an error after the status was sent.
  if (method !== 'GET' && body.length > 0 && parseError({ status, body }).code !== '') return true
  if (hasRequestId) return false
  if (method === 'DELETE') return status !== 204
  // Web servers add weak ETags to their own pages, but a compressing proxy also weakens S3's MD5.
  const etag = fields?.get('etag') ?? ''
  if (etag === '' || (etag.startsWith('W/') && !/[0-9a-f]{32}/i.test(etag))) return true
  return method === 'PUT' ? body.length > 0 : fields?.get('content-type')?.startsWith('text/html') === true
}

/** Whether an error response means that the S3 server does not support `If-None-Match` on PutObject at all. */
export const rejectsConditions = (response: S3Response): boolean =>
  response.status === 501 ||
  (response.status === 400 && !isRetryable(response) && !BAD_CREDENTIALS.has(parseError(response).code))

const REPLACE_KEY = 'The key is wrong, revoked or expired. See which key is used: skein help backup.'

/** Whether an error of `errorFor` is about the access key itself, and not about a permission that it lacks. */
export const isInvalidKey = ({ hint }: SkeinError): boolean => hint === REPLACE_KEY

export const isTokenExpired = (response: S3Response): boolean => BAD_CREDENTIALS.has(parseError(response).code)

/** Whether the server refuses the access key, or its permissions. */
export const refusesKey = (response: S3Response): boolean =>
  response.status === 401 ||
  response.status === 403 ||
  (response.status >= 400 && BAD_CREDENTIALS.has(parseError(response).code))

/** Converts an S3 error response into a `SkeinError` with a hint for the operator. */
export function errorFor(
  {
    bucket,
    host,
    retryForMs,
  }: { readonly bucket: string; readonly host: string; readonly retryForMs?: number | undefined },
  response: S3Response,
): SkeinError {
  const { status } = response
  const { code, message, region } = parseError(response)
  const bucketText = `the bucket ${bucket} at ${host}`
  // One layer retries: this one, or else its caller.
  const retryable = retryForMs === 0 && isRetryable(response)
  const withHint = (kind: Parameters<typeof failure>[0], reason: string, hint: string): SkeinError =>
    new SkeinError({ ...failure(kind, `${reason}: ${message}`), hint, retryable })
  if (status === 507 || FULL.test(code))
    return withHint(
      'disk-full',
      `${bucketText} is full`,
      'Remove old snapshots with skein backup prune, or free space there.',
    )
  if (isRetryable(response))
    return withHint(
      'unreachable',
      `${bucketText} is temporarily unavailable`,
      'Retry later: what was sent is not sent again.',
    )
  if (code === 'NoSuchBucket')
    return withHint('not-found', `there is no ${bucketText.slice(4)}`, 'Create the bucket first.')
  if (code === 'RequestTimeTooSkewed')
    return withHint(
      'invalid-request',
      `${bucketText} refuses the time of the request`,
      'Set the clock of this machine.',
    )
  if (code === 'InvalidObjectState')
    return withHint(
      'permission-denied',
      `${bucketText} has archived a part of the backup`,
      'Restore the objects from their archive storage class first.',
    )
  if (refusesKey(response)) {
    // Garage says AccessDenied for an unknown key too.
    const isInvalid = status === 401 || INVALID_KEY.has(code) || message.includes('No such key')
    const advice = isInvalid ? REPLACE_KEY : 'See which key is used: skein help backup.'
    return withHint('permission-denied', `${bucketText} refuses the access key`, advice)
  }
  const isMisdirected = region !== '' && (status < 400 || code === 'AuthorizationHeaderMalformed')
  const hint = isMisdirected
    ? `The bucket is in another region: give --region ${region}, or the option \`region\`.`
    : 'Check the bucket, the region and the address.'
  return withHint('invalid-request', `${bucketText} refuses the request`, hint)
}
