/**
 * Reads what a request for S3 asks for, after its signature was checked: the bucket, the key, the parameters and the
 * caller.
 */
import type { Result } from '../base/index.ts'
import { fromLatin1, latin1, ok, strictText, text } from '../base/index.ts'
import type { HttpRequest } from '../http/index.ts'
import type { Clock } from '../world/index.ts'
import { percentDecoded } from './percent.ts'
import type { Problem } from './problem.ts'
import { problem } from './problem.ts'
import type { Target } from './signature.ts'
import type { BucketRight } from '../files/index.ts'

export type Ask = {
  readonly method: string
  /** The name of the bucket. Empty for a request about all buckets. */
  readonly bucket: string
  /** The object's key, with one character for each byte. Empty for a request about the whole bucket. */
  readonly key: string
  /** The host may begin with a bucket that is not known here, and the path may be that of an object in it. */
  readonly isHostUnclear?: boolean
  /** The address that the client asks, such as `http://127.0.0.1:7701`, and the path as it was written. */
  readonly origin: string
  readonly path: string
  readonly parameters: ReadonlyMap<string, string>
  /** The header fields, with those that a presigned URL has in its query. */
  readonly fields: ReadonlyMap<string, string>
  readonly accessKey: string
  /** The number of the user whose rights to the bucket count. Undefined if the access key may do everything. */
  readonly user: number | undefined
  /** What the request does to the bucket. */
  readonly right: BucketRight
  /** The deadline of the answer, by the monotonic clock. */
  readonly untilMs: number
  /** Returns whether the client has gone, so that nobody waits for the answer. */
  readonly isGone?: () => boolean
}

/** Stands in the place of an access key if a server acts by itself. No request can come with it, because nobody gets a secret for it. */
export const BY_SERVER = '\0'

/** Makes a request of a server about one object, or for a user who has no access key. */
export const serverAsk = (about: Pick<Ask, 'bucket' | 'key' | 'user' | 'untilMs'>): Ask => ({
  ...about,
  method: 'POST',
  origin: '',
  path: '',
  parameters: new Map(),
  fields: new Map(),
  accessKey: BY_SERVER,
  right: 'write',
})

/** How long an operation may take. Clients wait much longer, and an election takes a few seconds. */
export const PATIENCE_MS = 15_000

/** The time for the operation counts from now on, because content has taken some. */
export function renewed({ clock }: { readonly clock: Pick<Clock, 'monotonicMs'> }, ask: Ask): Ask {
  return { ...ask, untilMs: clock.monotonicMs() + PATIENCE_MS }
}

const BAD_FIELD = problem('InvalidArgument', 'A parameter has characters that no header can have.')
/** Source: RFC 9110 section 5.6.2. */
const FIELD_NAME = /^[!#$%&'*+.^_`|~0-9a-z-]+$/
/**
 * Matches what a query says about its own signature, and the checksum of the later body. Who signs a URL cannot know
 * that yet, and some programs put the checksum of an empty body there.
 */
const NO_FIELD =
  /^x-amz-(?:algorithm|content-sha256|credential|date|expires|security-token|signature|signedheaders|checksum-(?!(?:algorithm|mode|type)$).*)$/
/** The longest name of an object, as in S3. */
export const MAX_KEY_BYTES = 1024
/** The store needs two bytes for each zero byte of a key, and limits the length of the result. */
const MAX_ZEROS = 700

/** `hasTls` says whether the client has asked over TLS. */
export function askOf(
  request: HttpRequest,
  target: Target,
  hasTls: boolean,
  { accessKey, user, untilMs }: Pick<Ask, 'accessKey' | 'user' | 'untilMs'>,
): Result<Ask, Problem> {
  const place = placeOf(target.path)
  if (!place.ok) return place
  const parameters = new Map<string, string>()
  const fields = new Map(request.fields)
  for (const [name, value] of target.parameters) {
    const own = latin1(name)
    if (request.method === 'DELETE' && (parameters.get(own) ?? text(value)) !== text(value))
      return problem('InvalidArgument', `The parameter ${own} has two different values.`)
    // These parameters become header fields of the answer.
    const isField = own.startsWith('response-')
    if (isField && /[^\t -~\u0080-\u00ff]/.test(latin1(value))) return BAD_FIELD
    parameters.set(own, isField ? latin1(value) : text(value))
    // Programs that sign URLs in advance put header fields of the later request into the query.
    const field = own.toLowerCase()
    if (!field.startsWith('x-amz-') || NO_FIELD.test(field)) continue
    if (!FIELD_NAME.test(field)) return BAD_FIELD
    fields.set(field, latin1(value))
  }
  if (Array.from(fields.values()).some((value) => /[^\t -~\u0080-\u00ff]/.test(value))) return BAD_FIELD
  const { method } = request
  const right = method === 'GET' || method === 'HEAD' ? 'read' : 'write'
  const origin = originOf(fields, hasTls)
  const { path } = target
  return ok({ method, ...place.value, origin, path, parameters, fields, accessKey, user, right, untilMs })
}

/** A proxy that ends TLS in front of this server says so in a field of its own. */
function originOf(fields: Ask['fields'], hasTls: boolean): string {
  const [, proxied] = /^\s*(https?)\b/i.exec(fields.get('x-forwarded-proto') ?? '') ?? []
  return `${proxied?.toLowerCase() ?? (hasTls ? 'https' : 'http')}://${fields.get('host') ?? ''}`
}

/** Returns the same request for a bucket that its host names. The whole path is the object's key then. */
export function withBucket(ask: Ask, bucket: string): Result<Ask, Problem> {
  const key = keyOf(ask.path.slice(1))
  return key.ok ? ok({ ...ask, bucket, key: key.value }) : key
}

/** Reads `/BUCKET/KEY`. Everything behind the second slash belongs to the key, unchanged. */
export function placeOf(path: string): Result<Pick<Ask, 'bucket' | 'key'>, Problem> {
  const [, name = '', encoded = ''] = /^\/*([^/]*)\/?([^]*)$/.exec(path) ?? []
  const key = keyOf(encoded)
  return key.ok ? ok({ bucket: latin1(percentDecoded(name)), key: key.value }) : key
}

function keyOf(encoded: string): Result<string, Problem> {
  const bytes = percentDecoded(encoded)
  const key = latin1(bytes)
  if (strictText(bytes) === undefined) return problem('InvalidArgument', 'The name of an object must be UTF-8.')
  if (bytes.length > MAX_KEY_BYTES || key.split('\0').length > MAX_ZEROS)
    return problem('KeyTooLongError', `The name of an object has at most ${MAX_KEY_BYTES} bytes.`)
  return ok(key)
}

/** Returns the key as readable text. */
export const nameOf = (key: string): string => text(fromLatin1(key))

/** Returns whether S3 allows the name, so that the bucket could also be moved there, and be part of a host name. */
export function isBucketName(name: string): boolean {
  const parts = name.split('.')
  const isRight = parts.every((part) => /^[a-z0-9](?:[a-z0-9-]*[a-z0-9])?$/.test(part))
  return isRight && name.length >= 3 && name.length <= 63 && !/^[\d.]+$/.test(name)
}
