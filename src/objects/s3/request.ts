/** Parses an S3 request into bucket, key, parameters and caller. */
import { fromLatin1, latin1, ok, strictText, text, type Result } from '../../platform/base/index.ts'
import type { HttpRequest } from '../../protocol/http/index.ts'
import type { Clock } from '../../platform/world/index.ts'
import { percentDecoded } from './percent-encoding.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { Target } from './sigv4.ts'
import type { BucketPermission } from '../metadata/index.ts'

export type S3Request = {
  readonly method: string
  /** The bucket name. Empty for service-level requests such as ListBuckets. */
  readonly bucket: string
  /** The object key in Latin-1, one character per byte. Empty for bucket-level requests. */
  readonly key: string
  /** True if the Host header is unrecognized, so the request may be virtual-hosted-style and its path an object key. */
  readonly isHostUnclear?: boolean
  /** The request's origin, such as `http://127.0.0.1:7701`, and its raw path. */
  readonly origin: string
  readonly path: string
  readonly parameters: ReadonlyMap<string, string>
  /** Request headers, including those that a presigned URL carries in its query. */
  readonly fields: ReadonlyMap<string, string>
  readonly accessKey: string
  /** The user whose bucket permissions apply. Undefined if the access key is unrestricted. */
  readonly user: number | undefined
  /** The bucket permission that the request needs. */
  readonly right: BucketPermission
  /** The request's deadline, on the monotonic clock. */
  readonly untilMs: number
  /** Whether the client has disconnected. */
  readonly isCancelled?: () => boolean
}

/** A placeholder access key for server-initiated requests. No client can use it: its secret is never issued. */
export const INTERNAL_ACCESS_KEY = '\0'

/** The access key of a request without credentials. It has no record, so every write fails its guard. */
export const ANONYMOUS_ACCESS_KEY = '\0anonymous'

/** Builds a server-initiated request, optionally on behalf of a user without an access key. */
export const internalRequest = (about: Pick<S3Request, 'bucket' | 'key' | 'user' | 'untilMs'>): S3Request => ({
  ...about,
  method: 'POST',
  origin: '',
  path: '',
  parameters: new Map(),
  fields: new Map(),
  accessKey: INTERNAL_ACCESS_KEY,
  right: 'write',
})

/** The timeout of one S3 operation: longer than a Raft election, and much shorter than client timeouts. */
export const OPERATION_TIMEOUT_MS = 15_000

/** Restarts the request's timeout, so that time spent transferring content does not count. */
export function withFreshDeadline(
  { clock }: { readonly clock: Pick<Clock, 'monotonicMs'> },
  req: S3Request,
): S3Request {
  return { ...req, untilMs: clock.monotonicMs() + OPERATION_TIMEOUT_MS }
}

const BAD_HEADER = s3Error(
  'InvalidArgument',
  'A query parameter has characters that are not allowed in an HTTP header.',
)
/** A valid lower-case HTTP header name (RFC 9110 section 5.6.2). */
const HEADER_NAME = /^[!#$%&'*+.^_`|~0-9a-z-]+$/
const NOT_IN_HEADER_VALUE = /[^\t -~\u0080-\u00ff]/

/** Whether a lower-case name and a Latin-1 value can be sent as an HTTP header. */
export const isHeader = (name: string, value: string): boolean =>
  HEADER_NAME.test(name) && !NOT_IN_HEADER_VALUE.test(value)

/**
 * A presigned URL's `x-amz-*` query parameters that are not treated as headers: the SigV4 ones, and checksums. A
 * presigner cannot know the body, and some SDKs put the checksum of an empty one there.
 */
const NOT_A_HEADER =
  /^x-amz-(?:algorithm|content-sha256|credential|date|expires|security-token|signature|signedheaders|checksum-(?!(?:algorithm|mode|type)$).*)$/
/** The maximum object key length, as in S3. */
export const MAX_KEY_BYTES = 1024
/**
 * The limit on zero bytes in an object key: each is escaped as two bytes, and the metadata store limits the escaped
 * length.
 */
const MAX_ZEROS = 700

export function parseRequest(
  request: HttpRequest,
  target: Target,
  hasTls: boolean,
  { accessKey, user, untilMs }: Pick<S3Request, 'accessKey' | 'user' | 'untilMs'>,
): Result<S3Request, S3Error> {
  const place = parseObjectPath(target.path)
  if (!place.ok) return place
  const parameters = new Map<string, string>()
  const fields = new Map(request.fields)
  for (const [name, value] of target.parameters) {
    const parameterName = latin1(name)
    if (request.method === 'DELETE' && (parameters.get(parameterName) ?? text(value)) !== text(value))
      return s3Error('InvalidArgument', `The parameter ${parameterName} has two different values.`)
    // `response-*` parameters override response headers.
    const isField = parameterName.startsWith('response-')
    if (isField && NOT_IN_HEADER_VALUE.test(latin1(value))) return BAD_HEADER
    parameters.set(parameterName, isField ? latin1(value) : text(value))
    // Presigned URLs carry `x-amz-*` headers as query parameters, so treat those as headers.
    const field = parameterName.toLowerCase()
    if (!field.startsWith('x-amz-') || NOT_A_HEADER.test(field)) continue
    if (!HEADER_NAME.test(field)) return BAD_HEADER
    fields.set(field, latin1(value))
  }
  if (Array.from(fields.values()).some((value) => NOT_IN_HEADER_VALUE.test(value))) return BAD_HEADER
  const { method } = request
  const permission = method === 'GET' || method === 'HEAD' ? 'read' : 'write'
  const origin = originOf(fields, hasTls)
  const { path } = target
  return ok({ method, ...place.value, origin, path, parameters, fields, accessKey, user, right: permission, untilMs })
}

/** A TLS-terminating proxy reports the scheme in `x-forwarded-proto`. */
function originOf(fields: S3Request['fields'], hasTls: boolean): string {
  const [, proxied] = /^\s*(https?)\b/i.exec(fields.get('x-forwarded-proto') ?? '') ?? []
  return `${proxied?.toLowerCase() ?? (hasTls ? 'https' : 'http')}://${fields.get('host') ?? ''}`
}

/** Reinterprets the request as virtual-hosted-style: the whole path is the object key. */
export function withBucket(req: S3Request, bucket: string): Result<S3Request, S3Error> {
  const key = keyOf(req.path.slice(1))
  return key.ok ? ok({ ...req, bucket, key: key.value }) : key
}

/** Parses `/BUCKET/KEY`. The object key is not normalized. */
export function parseObjectPath(path: string): Result<Pick<S3Request, 'bucket' | 'key'>, S3Error> {
  const [, name = '', encoded = ''] = /^\/*([^/]*)\/?([^]*)$/.exec(path) ?? []
  const key = keyOf(encoded)
  return key.ok ? ok({ bucket: latin1(percentDecoded(name)), key: key.value }) : key
}

/** Decodes and validates a percent-encoded object key. */
export function keyOf(encoded: string): Result<string, S3Error> {
  const bytes = percentDecoded(encoded)
  const key = latin1(bytes)
  if (strictText(bytes) === undefined) return s3Error('InvalidArgument', 'The object key is not valid UTF-8.')
  if (bytes.length > MAX_KEY_BYTES || key.split('\0').length > MAX_ZEROS)
    return s3Error('KeyTooLongError', `The object key is longer than ${MAX_KEY_BYTES} bytes.`)
  return ok(key)
}

/** Decodes a Latin-1 object key as UTF-8. */
export const decodeKey = (key: string): string => text(fromLatin1(key))

/** Applies S3's bucket naming rules, so that the name is portable to AWS and valid in a host name. */
export function isBucketName(name: string): boolean {
  const parts = name.split('.')
  const isValid = parts.every((part) => /^[a-z0-9](?:[a-z0-9-]*[a-z0-9])?$/.test(part))
  return isValid && name.length >= 3 && name.length <= 63 && !/^[\d.]+$/.test(name)
}
