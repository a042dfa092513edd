/** Converts the errors of the S3 API and of the object RPCs to the same `SkeinError`s. */
import {
  failure,
  FULL_METADATA,
  fullFailure,
  parseFull,
  PHRASE,
  SkeinError,
  type FailureCode,
} from '../../platform/base/index.ts'

export const PROXY_HINT = 'This is no response of the S3 API. Check any proxy in front of the servers.'

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }

/** Returns the text of the first element with this name. A server's responses need no more of XML. */
export function elementText(xml: string, name: string): string | undefined {
  const escaped = new RegExp(`<${name}>([^<]*)<`).exec(xml)?.[1]
  return escaped?.replaceAll(/&(\w+);/g, (entity, entityName: string) => ENTITIES[entityName] ?? entity)
}

const CODE_OF_S3_ERROR: ReadonlyMap<string, FailureCode> = new Map([
  ['InvalidAccessKeyId', 'authentication-failed'],
  ['NoSuchKey', 'precondition-failed'],
  ['EntityTooLarge', 'request-too-large'],
  ['RequestTimeout', 'connection-lost'],
  ['RequestTimeTooSkewed', 'connection-lost'],
  ['SlowDown', 'too-many-requests'],
  ['ServiceUnavailable', 'no-leader'],
])
const CODE_OF_STATUS: ReadonlyMap<number, FailureCode> = new Map([
  [403, 'permission-denied'],
  [408, 'connection-lost'],
  [412, 'precondition-failed'],
  [429, 'too-many-requests'],
  [501, 'unimplemented'],
  [504, 'timed-out'],
])

/** The error of an HTTP response. `details.s3Code` is its S3 error code, which is empty if a proxy responded. */
export function errorOfResponse(
  { bucket, key }: { readonly bucket: string; readonly key: string },
  { status, fields }: { readonly status: number; readonly fields: ReadonlyMap<string, string> },
  body: string,
): SkeinError {
  const s3Code = elementText(body, 'Code') ?? ''
  const message = elementText(body, 'Message') ?? `HTTP status ${status}: ${body.slice(0, 200).trim()}`
  // The cluster's clock has jumped since the request was presigned.
  if (message === PHRASE.presignExpired) return new SkeinError(failure('connection-lost', message))
  if (s3Code === 'InternalError' && message.includes(PHRASE.objectDamaged)) {
    const damage = `the content of ${JSON.stringify(key)} in the bucket ${bucket} ${PHRASE.objectDamaged}`
    return new SkeinError(failure('object-damaged', damage, { s3Code }))
  }
  // S3 has one code for a full disk and a full quota. A header says which, unless a proxy has dropped it.
  if (status === 507)
    return new SkeinError(fullFailure(parseFull(fields.get(FULL_METADATA)) ?? 'object-quota', message, { s3Code }))
  const code =
    CODE_OF_S3_ERROR.get(s3Code) ?? CODE_OF_STATUS.get(status) ?? (status >= 500 ? 'unreachable' : 'invalid-request')
  if (s3Code === '') return new SkeinError({ ...failure(code, message, { s3Code }), hint: PROXY_HINT })
  const error = new SkeinError(failure(code, message, { s3Code }))
  return s3Code === 'AccessDenied' ? denied(bucket, message) : explained(bucket, error)
}

/** The error of an object RPC. Servers report a missing bucket and a failed condition as `invalid-request`. */
export function errorOfRpc(bucket: string, error: unknown): unknown {
  if (!(error instanceof SkeinError)) return error
  const { code, message } = error
  if (code === 'permission-denied' || message.includes(PHRASE.noGrant)) return denied(bucket, message)
  if (message.includes(PHRASE.overwritten) || message.includes(PHRASE.noObject))
    return new SkeinError(failure('precondition-failed', 'the object does not have the ETag of ifMatch'))
  if (code === 'unimplemented') return new SkeinError(failure(code, `client.bucket needs a Skein server: ${message}`))
  return explained(bucket, error)
}

function explained(bucket: string, error: SkeinError): SkeinError {
  const { message } = error
  if (!message.includes(PHRASE.noBucket) && !message.includes(PHRASE.noObjectStorage)) return error
  const hint = 'Create it with `client.buckets.create` or `skein bucket create`.'
  return new SkeinError({ ...failure('not-found', `there is no bucket ${JSON.stringify(bucket)}`), hint })
}

function denied(bucket: string, message: string): SkeinError {
  const hint = `Root can grant the permission: skein bucket allow ${bucket} USER readwrite`
  return new SkeinError({ ...failure('permission-denied', message.replace(PHRASE.noGrant, 'this user may not')), hint })
}
