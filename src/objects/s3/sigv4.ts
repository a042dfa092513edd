/**
 * Verifies AWS Signature Version 4, from the `authorization` header, a presigned URL or a form. The request must be
 * passed in unmodified.
 *
 * Guarantees: (1) every header that affects a request must be signed; (2) comparison is constant-time; (3) the
 * functions are pure, with the time passed in. Source: AWS, "Authenticating Requests (AWS Signature Version 4)".
 */
import { hmac } from '@noble/hashes/hmac.js'
import { sha256 } from '@noble/hashes/sha2.js'
import { fromLatin1, latin1, ok, PHRASE, toHex, utf8, type Result } from '../../platform/base/index.ts'
import { isoDate, parseBasicDate, parseHttpDate, trimWhitespace, type HttpRequest } from '../../protocol/http/index.ts'
import { parametersOf, percentDecoded, percentEncoded, type Parameter } from './percent-encoding.ts'
import { s3Error, type S3Error } from './errors.ts'

const ALGORITHM = 'AWS4-HMAC-SHA256'
export const UNSIGNED = 'UNSIGNED-PAYLOAD'
/** The maximum clock skew between request and server, which bounds replay attacks. */
const MAX_SKEW_MS = 900_000
export const MAX_EXPIRES_S = 604_800
/** Bounds what a form can put into the cache of signing keys. */
const MAX_CREDENTIAL_CHARS = 256

export type Signature = {
  readonly keyId: string
  /** The credential scope, such as `20130524/us-east-1/s3/aws4_request`. */
  readonly scope: string
  /** The signing time, as signed and in Unix milliseconds. */
  readonly time: string
  readonly timeMs: number
  /** The lifetime of a presigned URL. Undefined for header authentication. */
  readonly expiresMs: number | undefined
  readonly signedFields: readonly string[]
  readonly signature: string
  /** The value of `x-amz-content-sha256`: a hash, `UNSIGNED-PAYLOAD` or `STREAMING-*`. */
  readonly payload: string
}

export type Target = { readonly path: string; readonly parameters: readonly Parameter[] }

/** Splits the request target into raw path and query parameters. */
export function targetOf({ path }: Pick<HttpRequest, 'path'>): Target {
  const mark = path.indexOf('?')
  return mark === -1
    ? { path, parameters: [] }
    : { path: path.slice(0, mark), parameters: parametersOf(path.slice(mark + 1)) }
}

/** Whether a request has an AWS signature, even of an unsupported version, and so belongs to the S3 API. */
export function isSigned({ path, fields }: HttpRequest): boolean {
  const isPresigned = /[?&](?:X-Amz-(?:Signature|Algorithm)|AWSAccessKeyId)=/.test(path)
  return isPresigned || /^AWS(?:4-[\w-]+)? /.test(fields.get('authorization') ?? '')
}

export function readSignature(request: HttpRequest, target: Target): Result<Signature, S3Error> {
  const header = request.fields.get('authorization')
  return header === undefined ? fromQuery(request, target) : fromHeader(request, header)
}

const OLD_SIGNATURE = s3Error(
  'InvalidRequest',
  `Only ${ALGORITHM} is supported: set your program to Signature Version 4.`,
)

function fromHeader({ fields }: HttpRequest, header: string): Result<Signature, S3Error> {
  const malformed = (message: string): Result<never, S3Error> => s3Error('AuthorizationHeaderMalformed', message)
  if (!header.startsWith(`${ALGORITHM} `)) return OLD_SIGNATURE
  const parts = new Map(
    header
      .slice(ALGORITHM.length)
      .split(',')
      .map((part) => {
        const [, name = '', value = ''] = /^\s*(\w+)=(\S*)\s*$/.exec(part) ?? []
        return [name, value] as const
      }),
  )
  const [credential, signed, signature] = ['Credential', 'SignedHeaders', 'Signature'].map((name) => parts.get(name))
  if (credential === undefined || signed === undefined || signature === undefined)
    return malformed('The header authorization needs Credential, SignedHeaders and Signature.')
  const dateHeader = fields.get('x-amz-date')
  const timeMs = dateHeader === undefined ? parseHttpDate(fields.get('date') ?? '') : parseBasicDate(dateHeader)
  if (timeMs === undefined) return s3Error('AccessDenied', 'The request needs a valid x-amz-date.')
  const payload = fields.get('x-amz-content-sha256')
  if (payload === undefined) return s3Error('InvalidRequest', 'The request needs x-amz-content-sha256.')
  return withScope(credential, malformed, {
    time: dateHeader ?? basicDate(timeMs),
    timeMs,
    expiresMs: undefined,
    signedFields: signed.split(';'),
    signature,
    payload,
  })
}

function fromQuery({ fields }: HttpRequest, { parameters }: Target): Result<Signature, S3Error> {
  const malformed = (message: string): Result<never, S3Error> => s3Error('AuthorizationQueryParametersError', message)
  const find = (name: string): string => latin1(parameters.find(([own]) => latin1(own) === name)?.[1] ?? utf8(''))
  if (find('AWSAccessKeyId') !== '') return OLD_SIGNATURE
  if (find('X-Amz-Algorithm') !== ALGORITHM) return malformed(`X-Amz-Algorithm must be ${ALGORITHM}.`)
  const time = find('X-Amz-Date')
  const timeMs = parseBasicDate(time)
  if (timeMs === undefined) return malformed('X-Amz-Date must be a time such as 20130524T000000Z.')
  const expires = find('X-Amz-Expires')
  if (!/^\d+(?:\.\d+)?$/.test(expires) || Number(expires) > MAX_EXPIRES_S)
    return malformed(`X-Amz-Expires must be a number of seconds up to ${MAX_EXPIRES_S}.`)
  const signedFields = find('X-Amz-SignedHeaders').split(';')
  const isHashSigned = signedFields.includes('x-amz-content-sha256')
  return withScope(find('X-Amz-Credential'), malformed, {
    time,
    timeMs,
    expiresMs: Number(expires) * 1000,
    signedFields,
    signature: find('X-Amz-Signature'),
    payload: find('X-Amz-Content-Sha256') || (isHashSigned && fields.get('x-amz-content-sha256')) || UNSIGNED,
  })
}

/** Reads the signature of a POST upload from its fields, whose names are lower-case. */
export function readFormSignature(fields: ReadonlyMap<string, string>): Result<Signature, S3Error> {
  const malformed = (message: string): Result<never, S3Error> => s3Error('InvalidArgument', message)
  if (fields.has('awsaccesskeyid')) return OLD_SIGNATURE
  const signature = fields.get('x-amz-signature')
  if (signature === undefined && !fields.has('policy'))
    return s3Error('AccessDenied', 'A form needs a signed policy before its file: anonymous uploads are not supported.')
  if (signature === undefined || !fields.has('policy'))
    return malformed('A form needs both policy and x-amz-signature before its file.')
  if (fields.get('x-amz-algorithm') !== ALGORITHM) return malformed(`x-amz-algorithm must be ${ALGORITHM}.`)
  const time = fields.get('x-amz-date') ?? ''
  const timeMs = parseBasicDate(time)
  if (timeMs === undefined) return malformed('x-amz-date must be a time such as 20130524T000000Z.')
  const credential = fields.get('x-amz-credential') ?? ''
  if (credential.length > MAX_CREDENTIAL_CHARS) return malformed('x-amz-credential is too long.')
  return withScope(credential, malformed, {
    time,
    timeMs,
    expiresMs: undefined,
    signedFields: [],
    signature,
    payload: UNSIGNED,
  })
}

/** Verifies a form's signature, which covers only its policy in base64, against a key from `signingKey`. */
export function checkFormSignature(policy: string, { signature }: Signature, key: Uint8Array): Result<void, S3Error> {
  if (constantTimeEqual(signature, sign(key, [policy]))) return ok()
  return s3Error(
    'SignatureDoesNotMatch',
    'The signature does not match the policy: check the secret of the access key.',
  )
}

/** Formats an ISO 8601 basic timestamp: `20130524T000000Z`. */
export function basicDate(ms: number): string {
  return isoDate(ms).replaceAll(/[-:]|\.\d+/g, '')
}

function withScope(
  credential: string,
  malformed: (message: string) => Result<never, S3Error>,
  rest: Omit<Signature, 'keyId' | 'scope'>,
): Result<Signature, S3Error> {
  const [, keyId = '', scope = '', day, service] =
    /^(.+?)\/((\d{8})\/[^/]*\/([^/]*)\/aws4_request)$/.exec(credential) ?? []
  if (keyId === '') return malformed('The credential must be KEY/DATE/REGION/s3/aws4_request.')
  if (service !== 's3') return malformed(`The credential is for the service ${service} instead of s3.`)
  if (day !== rest.time.slice(0, 8)) return malformed('The date in the credential scope does not match x-amz-date.')
  return ok({ keyId, scope, ...rest })
}

/** Rejects a request whose clock skew is too large, or whose presigned URL has expired. */
export function checkTime({ timeMs, expiresMs }: Signature, nowMs: number): Result<void, S3Error> {
  if (timeMs - nowMs > MAX_SKEW_MS || (expiresMs === undefined && nowMs - timeMs > MAX_SKEW_MS))
    return s3Error(
      'RequestTimeTooSkewed',
      'The time of the request differs from that of the server by more than 15 minutes: set the clocks.',
    )
  if (expiresMs !== undefined && nowMs > timeMs + expiresMs) return s3Error('AccessDenied', PHRASE.presignExpired)
  return ok()
}

/** Headers that may be unsigned: they do not affect the request, and proxies add some of them. */
const UNSIGNED_HEADERS = /^x-amz-(?:cf-id|content-sha256|date|security-token|user-agent)$/

/** Verifies the request's signature against a key from `signingKey`. */
export function checkSignature(
  request: HttpRequest,
  target: Target,
  signature: Signature,
  key: Uint8Array,
): Result<void, S3Error> {
  const { signedFields } = signature
  const unsigned = [...request.fields.keys()].filter(
    (name) =>
      (name === 'host' || name.startsWith('x-amz-')) && !UNSIGNED_HEADERS.test(name) && !signedFields.includes(name),
  )
  if (unsigned.length > 0)
    return s3Error('AccessDenied', `The request has headers that are not signed: ${unsigned.join(', ')}`)
  for (const canonical of canonicalRequests(request, target, signature))
    if (constantTimeEqual(signature.signature, signCanonical(canonical, signature, key))) return ok()
  const proxied = signedFields.includes('accept-encoding')
    ? ' The header accept-encoding is signed, and a proxy on the way may have changed it.'
    : ''
  const reason =
    signature.expiresMs === undefined
      ? 'The signature does not match the request: check the secret of the access key.'
      : 'The signature does not match the request: the URL was signed for another method or host, with another secret, or was changed.'
  return s3Error('SignatureDoesNotMatch', reason + proxied)
}

/** Computes the expected SigV4 signature of a request. */
export function signatureFor(request: HttpRequest, target: Target, signature: Signature, secret: string): string {
  const [standard = ''] = canonicalRequests(request, target, signature)
  return signCanonical(standard, signature, signingKey(signature, secret))
}

type QueryOrder = (a: readonly [string, string], b: readonly [string, string]) => number
const byNameAndValue: QueryOrder = ([a, x], [b, y]) => order(a, b) || order(x, y)
/** MinIO's clients sign the values of a repeated parameter in the order in which they send them. */
const byName: QueryOrder = ([a], [b]) => order(a, b)

type HeaderForm = (value: string, name: string) => string
const foldingWhitespace = (value: string): string => value.replaceAll(/[ \t]+/g, ' ')
/** Some signers fold only spaces, and keep tabs. */
const foldingSpaces: HeaderForm = (value) => value.replaceAll(/ +/g, ' ')
/**
 * The AWS SDK for JavaScript signs `é` as UTF-8, and Node.js may send it as Latin-1. Two values then share a signature,
 * so this is only for headers that describe the object.
 */
const sentAsLatin1: HeaderForm = (value, name) =>
  foldingWhitespace(/^(?:x-amz-meta-|content-)/.test(name) ? latin1(utf8(value)) : value)

function signCanonical(canonical: string, { time, scope }: Signature, key: Uint8Array): string {
  return sign(key, [`${versionOf(scope)}-HMAC-SHA256`, time, scope, toHex(sha256(fromLatin1(canonical)))])
}

/** Yields the distinct canonical forms that signers give a request, the standard one first. */
function* canonicalRequests(
  { method, fields }: HttpRequest,
  target: Target,
  { signedFields, payload }: Signature,
): Generator<string> {
  const parameters = target.parameters
    .filter(([name]) => latin1(name) !== 'X-Amz-Signature')
    .map(([name, value]) => [percentEncoded(name), percentEncoded(value)] as const)
  const queryIn = (queryOrder: QueryOrder): string =>
    parameters
      .toSorted(queryOrder)
      .map(([name, value]) => `${name}=${value}`)
      .join('&')
  // Values are Latin-1, so `trim` would take the last byte of a UTF-8 `à` for a no-break space.
  const headersIn = (form: HeaderForm): string =>
    signedFields.map((name) => `${name}:${form(trimWhitespace(fields.get(name) ?? ''), name)}\n`).join('')
  // Most clients sign the raw path, and some a percent-encoded form of it.
  const pathIn = (form: string): string =>
    form === 'raw' ? target.path : percentEncoded(percentDecoded(target.path), true)
  for (const headers of distinct([foldingWhitespace, foldingSpaces, sentAsLatin1], headersIn))
    for (const path of distinct(['raw', 'encoded'], pathIn))
      for (const query of distinct([byNameAndValue, byName], queryIn))
        yield [method, path, query, headers, signedFields.join(';'), payload].join('\n')
}

/** Lazy, because the first form nearly always matches. */
function* distinct<Form>(forms: readonly Form[], render: (form: Form) => string): Generator<string> {
  const seen: string[] = []
  for (const form of forms) {
    const rendered = render(form)
    if (!seen.includes(rendered)) yield rendered
    seen.push(rendered)
  }
}

function order(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

/** Computes a SigV4 signature: the HMAC-SHA256 of the joined lines, with a key from `signingKey`. */
export function sign(key: Uint8Array, lines: readonly string[]): string {
  return toHex(hmac(sha256, key, utf8(lines.join('\n'))))
}

/** Derives the SigV4 signing key for a date, region and service. */
export function signingKey({ scope }: Pick<Signature, 'scope'>, secret: string): Uint8Array {
  return scope.split('/').reduce((key, part) => hmac(sha256, key, utf8(part)), utf8(`${versionOf(scope)}${secret}`))
}

/** Google Cloud Storage has the same scheme under its own names. */
const versionOf = (scope: string): string => (scope.endsWith('/goog4_request') ? 'GOOG4' : 'AWS4')

/** Constant-time string comparison, against timing attacks on signatures. Their length is no secret. */
export function constantTimeEqual(a: string, b: string): boolean {
  if (a.length !== b.length) return false
  let difference = 0
  for (let i = 0; i < a.length; i++) difference |= a.charCodeAt(i) ^ b.charCodeAt(i)
  return difference === 0
}
