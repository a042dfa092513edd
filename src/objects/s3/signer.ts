/** Client-side SigV4 signing of S3 requests, presigned URLs and forms. */
import { isoDate, type HttpRequest } from '../../protocol/http/index.ts'
import { toBase64, utf8 } from '../../platform/base/index.ts'
import { percentEncoded } from './percent-encoding.ts'
import { basicDate, sign, signatureFor, signingKey, targetOf, UNSIGNED, type Signature } from './sigv4.ts'

/** S3 credentials. */
export type Signer = {
  readonly id: string
  readonly secret: string
  /** The signing region. Default: `us-east-1`. Skein accepts any. */
  readonly region?: string
  /** The session token of temporary credentials. */
  readonly token?: string
}

/**
 * Signs a request with SigV4 and returns all its headers, which must include `host`. `payload` is the body's SHA-256 in
 * hex, or `UNSIGNED-PAYLOAD` (the default). A request with Google's headers gets Google's form of the signature, because
 * Google Cloud Storage refuses a mix with Amazon's.
 */
export function signedFields(
  { method, path, fields }: HttpRequest,
  { id, secret, region = 'us-east-1', token }: Signer,
  nowMs: number,
  payload: string = 'UNSIGNED-PAYLOAD',
): ReadonlyMap<string, string> {
  const time = basicDate(nowMs)
  const isGoogle = Array.from(fields.keys()).some((name) => name.startsWith('x-goog-'))
  const [prefix, version, service] = isGoogle ? ['x-goog', 'GOOG4', 'storage/goog4'] : ['x-amz', 'AWS4', 's3/aws4']
  const all = new Map([...fields, [`${prefix}-date`, time], [`${prefix}-content-sha256`, payload]])
  if (token !== undefined && !isGoogle) all.set('x-amz-security-token', token)
  const names = Array.from(all.keys()).sort()
  const scope = `${time.slice(0, 8)}/${region}/${service}_request`
  const request = { method, path, fields: all }
  const unsigned: Signature = {
    keyId: id,
    scope,
    time,
    timeMs: nowMs,
    expiresMs: undefined,
    signedFields: names,
    signature: '',
    payload,
  }
  const signature = signatureFor(request, targetOf(request), unsigned, secret)
  const credential = `Credential=${id}/${scope}`
  return all.set(
    'authorization',
    `${version}-HMAC-SHA256 ${credential},SignedHeaders=${names.join(';')},Signature=${signature}`,
  )
}

/** The object, host and lifetime of a presigned URL. `parameters` are overrides such as `response-content-type`. */
export type PresignOptions = {
  readonly host: string
  /** The path of the object, percent-encoded. */
  readonly path: string
  readonly parameters: Readonly<Record<string, string>>
  readonly seconds: number
  /** Default: GET. */
  readonly method?: string
  /** Headers that the request must have, by lower-case name, with Latin-1 values. */
  readonly headers?: ReadonlyMap<string, string>
}

/** Returns the path and query of a presigned URL. */
export function presignedPath(
  { host, path, parameters, seconds, method = 'GET', headers = new Map() }: PresignOptions,
  { id, secret, region = 'us-east-1' }: Signer,
  nowMs: number,
): string {
  const time = basicDate(nowMs)
  const scope = `${time.slice(0, 8)}/${region}/s3/aws4_request`
  const fields = new Map([['host', host], ...headers])
  const names = Array.from(fields.keys()).sort()
  const all = {
    ...parameters,
    'X-Amz-Algorithm': 'AWS4-HMAC-SHA256',
    'X-Amz-Credential': `${id}/${scope}`,
    'X-Amz-Date': time,
    'X-Amz-Expires': String(seconds),
    'X-Amz-SignedHeaders': names.join(';'),
  }
  const query = Object.entries(all).map(([name, value]) => `${name}=${percentEncoded(utf8(value))}`)
  const request = { method, path: `${path}?${query.join('&')}`, fields }
  const unsigned: Signature = {
    keyId: id,
    scope,
    time,
    timeMs: nowMs,
    expiresMs: seconds * 1_000,
    signedFields: names,
    signature: '',
    payload: UNSIGNED,
  }
  return `${request.path}&X-Amz-Signature=${signatureFor(request, targetOf(request), unsigned, secret)}`
}

/** Returns the fields that authenticate a POST upload: its policy, and the signature of that. */
export function signedFormFields(
  { conditions, expiresMs }: { readonly conditions: readonly unknown[]; readonly expiresMs: number },
  { id, secret, region = 'us-east-1' }: Signer,
  nowMs: number,
): Readonly<Record<string, string>> {
  const time = basicDate(nowMs)
  const scope = `${time.slice(0, 8)}/${region}/s3/aws4_request`
  const fields = { 'x-amz-algorithm': 'AWS4-HMAC-SHA256', 'x-amz-credential': `${id}/${scope}`, 'x-amz-date': time }
  const fieldConditions = Object.entries(fields).map(([name, value]) => ({ [name]: value }))
  const policy = toBase64(
    utf8(JSON.stringify({ expiration: isoDate(expiresMs), conditions: [...conditions, ...fieldConditions] })),
  )
  return { ...fields, policy, 'x-amz-signature': sign(signingKey({ scope }, secret), [policy]) }
}
