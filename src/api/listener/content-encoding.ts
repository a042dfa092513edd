/**
 * gzip content encoding and conditional requests (304 Not Modified).
 * Source: RFC 9110 sections 8.8.3 (ETag), 12.5.3 (Accept-Encoding) and 13.1.2 (If-None-Match).
 */
import { EMPTY } from '../../platform/base/index.ts'
import type { HttpReply, HttpRequest } from '../../protocol/http/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { SessionContext } from './session.ts'

const TEXTS = /^(?:text\/|application\/(?:json|openmetrics-text)|image\/svg)/
/** Smaller responses fit in one packet anyway, and are not compressed. */
const MIN_GZIP_BYTES = 1_400
/** Compressing a larger response would block the event loop for too long. */
const MAX_GZIP_BYTES = 2_097_152
/** gzip levels: fastest for dynamic responses, best for static files, which are compressed only once. */
const [QUICK, BEST] = [1, 9]

type EncodingContext = Pick<SessionContext, 'compressed'> & { readonly world: Pick<World, 'gzip'> }
type Fields = NonNullable<HttpReply['fields']>

/** Applies gzip and If-None-Match to a response. HEAD gets the same headers as GET. */
export function encodedFor(
  { world: { gzip }, compressed }: EncodingContext,
  { fields }: HttpRequest,
  reply: HttpReply,
): HttpReply {
  const { status, contentType, body } = reply
  if (status !== 200) return reply
  const tag = reply.fields?.find(([name]) => name === 'etag')?.[1]
  const isText = TEXTS.test(contentType) && body.length >= MIN_GZIP_BYTES && body.length <= MAX_GZIP_BYTES
  if (gzip === undefined || !isText) return applyIfNoneMatch(reply, tag, fields)
  const varying: Fields = [...(reply.fields ?? []), ['vary', 'accept-encoding']]
  if (!acceptsGzip(fields.get('accept-encoding') ?? ''))
    return applyIfNoneMatch({ ...reply, fields: varying }, tag, fields)
  // Each encoding needs its own ETag, because a cache may combine ranges that share one.
  const zipped = tag?.replace(/"$/, '-gzip"')
  const others = varying.map(([name, value]) => [name, name === 'etag' ? (zipped ?? value) : value] as const)
  const head: HttpReply = { ...reply, fields: [...others, ['content-encoding', 'gzip']] }
  const short = applyIfNoneMatch(head, zipped, fields)
  if (short !== head) return short
  const smaller = compressed.get(body) ?? gzip(body, tag === undefined ? QUICK : BEST)
  if (tag !== undefined) compressed.set(body, smaller)
  return { ...head, body: smaller }
}

/** Returns 304 if If-None-Match matches the response's ETag. */
function applyIfNoneMatch(reply: HttpReply, tag: string | undefined, fields: HttpRequest['fields']): HttpReply {
  const ifNoneMatch = fields.get('if-none-match')
  if (tag === undefined || ifNoneMatch === undefined) return reply
  const tags = ifNoneMatch.split(',').map((item) => item.trim().replace(/^W\//, ''))
  if (!tags.includes(tag) && !tags.includes('*')) return reply
  const headers = (reply.fields ?? []).filter(([name]) => name !== 'content-encoding')
  return { status: 304, contentType: '', body: EMPTY, fields: headers }
}

/** Whether an Accept-Encoding value such as `gzip, deflate;q=0.5, *;q=0` allows gzip. */
export function acceptsGzip(accepted: string): boolean {
  const qualities = new Map(
    accepted
      .toLowerCase()
      .split(',')
      .map((item) => {
        const [name = '', ...parameters] = item.split(';').map((part) => part.trim())
        const quality = parameters.find((part) => /^q\s*=/.test(part))
        return [name, quality === undefined ? 1 : Number(quality.replace(/^q\s*=\s*/, ''))] as const
      }),
  )
  return (qualities.get('gzip') ?? qualities.get('x-gzip') ?? qualities.get('*') ?? 0) > 0
}
