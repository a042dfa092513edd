/**
 * CORS for the S3 API. Every origin is allowed: browsers attach no ambient credentials to these requests, so a valid
 * signature proves that the page was given an access key, a presigned URL or a POST policy, and public objects are for
 * everybody. Source: WHATWG, "Fetch", section 3.2.
 */
import type { HttpReply, HttpRequest } from '../../protocol/http/index.ts'
import { emptyResponse, type HeaderList } from './response.ts'
import { isSigned } from './sigv4.ts'

const REQUEST_HEADERS = 'access-control-request-headers'
const ALLOW_ANY_ORIGIN = ['access-control-allow-origin', '*'] as const
const A_DAY_S = 86_400

/** Whether this is a CORS preflight for a signed S3 request. The preflight itself is not authenticated. */
export function isPreflight(request: HttpRequest): boolean {
  const { method, fields } = request
  if (method !== 'OPTIONS' || !fields.has('access-control-request-method')) return false
  return isSigned(request) || /(?:^|[ ,])x-amz-/i.test(fields.get(REQUEST_HEADERS) ?? '')
}

/** Returns the method that a CORS preflight asks about, or undefined for any other request. */
export const preflightMethod = ({ method, fields }: HttpRequest): string | undefined =>
  method === 'OPTIONS' ? fields.get('access-control-request-method') : undefined

/** The path of an object may also be that of an RPC, so a preflight for an anonymous read allows only these headers. */
const READ_HEADERS =
  'cache-control, if-match, if-modified-since, if-none-match, if-range, if-unmodified-since, pragma, range, x-requested-with'

export function answerPreflight(request: HttpRequest): HttpReply {
  const isAnonymousRead = !isPreflight(request) && preflightMethod(request) !== 'POST'
  return emptyResponse(200, [
    ALLOW_ANY_ORIGIN,
    ['access-control-allow-methods', 'GET, HEAD, PUT, POST, DELETE'],
    ['access-control-allow-headers', isAnonymousRead ? READ_HEADERS : (request.fields.get(REQUEST_HEADERS) ?? '')],
    ['access-control-max-age', String(A_DAY_S)],
  ])
}

/** Returns the CORS headers. Every response has them, because a cache may serve it to another origin. */
export function corsHeaders(headers: HeaderList): HeaderList {
  // The wildcard covers what a browser's cache adds: `content-range` for a slice, and stored headers that a 304 lacks.
  const exposed = [...headers.map(([name]) => name), '*']
  return [ALLOW_ANY_ORIGIN, ['access-control-expose-headers', exposed.join(', ')]]
}
