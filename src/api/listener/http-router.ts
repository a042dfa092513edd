/** Answers plain HTTP requests, for HTTP/1.1 and HTTP/2. */
import { EMPTY, utf8 } from '../../platform/base/index.ts'
import type { HttpExchange, HttpReply, HttpRequest } from '../../protocol/http/index.ts'
import { serveConsole, describeRejectedOrigin, rejectHost, type HttpContext } from './console.ts'
import { encodedFor } from './content-encoding.ts'
import type { HttpOutput } from './types.ts'
import { openGatewayCall } from './gateway-call.ts'
import { isOwnHost, isWhitelisted } from './host-check.ts'
import type { SessionContext } from './session.ts'
import type { Services, UnsignedObjectService } from './types.ts'

const SERVED =
  'this port serves /health, /livez, /readyz, /version, /metrics and /v3/... over HTTP, etcd v3 over gRPC, and S3 for signed requests'
const NOT_FOUND: HttpReply = { status: 404, contentType: 'text/plain', body: utf8(`not found: ${SERVED}\n`) }
/** The 404 of a path that may be an object's. It is constant, so that private and missing objects look alike. */
const NO_SUCH_KEY: HttpReply = {
  status: 404,
  contentType: 'application/xml',
  body: utf8(
    `<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>NoSuchKey</Code><Message>not found: ${SERVED} and public objects</Message></Error>\n`,
  ),
}
const WRONG_METHOD: HttpReply = {
  status: 405,
  contentType: 'text/plain',
  body: utf8('plain HTTP is for GET and HEAD here\n'),
  allow: 'GET, HEAD',
}
/**
 * The gRPC specification requires HTTP 415 for a POST whose content type is not gRPC's (PROTOCOL-HTTP2.md, "Requests").
 */
const WRONG_TYPE: HttpReply = {
  status: 415,
  contentType: 'text/plain',
  body: utf8('gRPC calls have a content-type that begins with application/grpc\n'),
}
const NOT_WHITELISTED: HttpReply = {
  status: 421,
  contentType: 'text/plain; charset=utf-8',
  body: utf8('The host of this request is not in the --host-whitelist of this server.\n'),
}
const ONLY_POST: HttpReply = {
  status: 405,
  contentType: 'text/plain; charset=utf-8',
  body: utf8('Method Not Allowed\n'),
  allow: 'POST',
}

function split(target: string): { readonly path: string; readonly query: string } {
  const mark = target.indexOf('?')
  return mark < 0 ? { path: target, query: '' } : { path: target.slice(0, mark), query: target.slice(mark + 1) }
}

/** The response to a disallowed origin (CSRF protection): CORS hides a response, but the request could still write. */
const FORBIDDEN_ORIGIN: HttpReply = {
  status: 403,
  contentType: 'text/plain; charset=utf-8',
  body: utf8('Web pages of this origin may not call this server: start it with --cors and the origin to allow them.\n'),
}

/** The response to a CORS preflight. */
const PREFLIGHT_OK: HttpReply = { status: 200, contentType: 'text/plain', body: EMPTY }

/** Returns the CORS headers, as etcd sends them. */
function corsFields({ cors = [] }: Services, { fields }: HttpRequest): NonNullable<HttpReply['fields']> {
  const requestOrigin = fields.get('origin') ?? ''
  const origin = cors.includes('*') ? '*' : cors.includes(requestOrigin) ? requestOrigin : undefined
  if (origin === undefined) return []
  return [
    ['access-control-allow-methods', 'POST, GET, OPTIONS, PUT, DELETE'],
    ['access-control-allow-origin', origin],
    ['access-control-allow-headers', 'accept, content-type, authorization'],
  ]
}

/** Disables MIME sniffing, so that browsers never treat user data as HTML. */
export const NO_SNIFFING = ['x-content-type-options', 'nosniff'] as const

/** Answers a plain HTTP request whose body is not needed: health probes, metrics and the web console. */
export function answerHttp(context: HttpContext, version: 1 | 2, request: HttpRequest): HttpReply {
  return encodedFor(context, request, findReply(context, version, request))
}

function findReply(context: HttpContext, version: 1 | 2, request: HttpRequest): HttpReply {
  const { services, connection, logRejection } = context
  if (!isWhitelisted(request.fields.get('host'), services.hostWhitelist)) return NOT_WHITELISTED
  const page = serveConsole(context, version, request)
  if (page !== undefined) return page
  const reply = (): HttpReply => {
    if (request.method === 'OPTIONS' && services.cors !== undefined) return PREFLIGHT_OK
    if (!passesHostCheck(context, request)) return rejectHost(connection, logRejection)
    return findResponse(services, version, request)
  }
  const found = reply()
  // Pages of any origin may read public objects, and so must be able to see why a read failed.
  if (found.status >= 400 && isRead(request) && unsignedObjectsFor(services, request) !== undefined)
    return {
      ...(found === NOT_FOUND ? NO_SUCH_KEY : found),
      fields: [NO_SNIFFING, ['access-control-allow-origin', '*']],
    }
  // A cache must not serve one origin the response for another.
  const varies = services.cors?.some((origin) => origin !== '*') === true ? [['vary', 'origin'] as const] : []
  return { ...found, fields: [NO_SNIFFING, ...varies, ...corsFields(services, request)] }
}

const isRead = ({ method }: HttpRequest): boolean => method === 'GET' || method === 'HEAD'

/** Returns the service for unsigned S3 requests, unless the path is one of the server's own, on whatever host. */
function unsignedObjectsFor(services: Services, request: HttpRequest): UnsignedObjectService | undefined {
  const { path } = split(request.path)
  const isOwn = /^\/console(?:\/|$)/.test(path) || services.isOwnPath?.(path) === true
  return isOwn || services.gateway?.(path, undefined) !== undefined ? undefined : services.objects?.unsigned
}

/** The check against DNS rebinding. Only anonymous reads may also use `BUCKET.KNOWN-HOST`. */
function passesHostCheck({ services, checksHost }: HttpContext, request: HttpRequest): boolean {
  const host = request.fields.get('host')
  if (!checksHost || isOwnHost(host, services.hosts ?? (() => []))) return true
  return isRead(request) && unsignedObjectsFor(services, request)?.isBucketHost(host) === true
}

/** Starts a form upload or an anonymous read. Returns undefined for any other request. */
function takeUnsigned(context: HttpContext, request: HttpRequest, out: HttpOutput): HttpExchange | undefined {
  const objects = unsignedObjectsFor(context.services, request)
  if (objects === undefined) return undefined
  // A form's policy is a signature too, so its Host and Origin are not checked.
  if (objects.isFor(request)) return objects.open(request, out)
  if (!isRead(request) || !passesHostCheck(context, request)) return undefined
  return objects.read(request, out, () => answerHttp(context, 1, request))
}

function findResponse(services: Services, version: 1 | 2, { method, path: target }: HttpRequest): HttpReply {
  const { path, query } = split(target)
  const response = services.http(method, path, query)
  if (response !== undefined) return response
  if (method === 'GET' || method === 'HEAD') return NOT_FOUND
  return version === 2 && method === 'POST' ? WRONG_TYPE : WRONG_METHOD
}

/** Starts handling an S3 or JSON gateway request. Returns undefined for any other HTTP request. */
export function takeRequest(context: SessionContext, request: HttpRequest, out: HttpOutput): HttpExchange | undefined {
  const { services, commonName, origin } = context
  origin.noteHeaders(request.fields)
  if (!isWhitelisted(request.fields.get('host'), services.hostWhitelist)) return replyAfterBody(out, NOT_WHITELISTED)
  // A web page cannot forge a signed S3 request, so the Host and Origin checks are skipped for it.
  if (services.objects?.isFor(request) === true) return services.objects.open(request, out)
  // If the client certificate was rejected, skip the gateway's common name check: the gRPC call itself reports why it
  // was rejected.
  const route = services.gateway?.(split(request.path).path, services.refusal === undefined ? commonName : undefined)
  const isForPages = typeof route === 'object' && 'isForPages' in route && route.isForPages
  if (route === undefined) return takeUnsigned(context, request, out)
  if (request.method === 'OPTIONS' && services.cors !== undefined && !isForPages) return undefined
  const fields = corsFields(isForPages ? { ...services, cors: ['*'] } : services, request)
  const shared: HttpOutput = {
    ...out,
    reply: (reply) => out.reply({ ...reply, fields: [NO_SNIFFING, ...fields] }),
    begin: (head) => out.begin({ ...head, fields: [NO_SNIFFING, ...fields] }),
  }
  if (fields.length === 0 && request.fields.has('origin')) {
    context.logRejection(context.connection.remoteAddress, describeRejectedOrigin(request))
    return replyAfterBody(shared, FORBIDDEN_ORIGIN)
  }
  if (route === 'unknown') return replyAfterBody(shared, NOT_FOUND)
  if ('status' in route) return replyAfterBody(shared, route)
  if (isForPages && request.method === 'OPTIONS') return replyAfterBody(shared, PREFLIGHT_OK)
  return request.method === 'POST'
    ? openGatewayCall(context, route, request, shared)
    : replyAfterBody(shared, ONLY_POST)
}

/** Replies only after the request body ends, because some clients treat an early response as a failure. */
export function replyAfterBody(out: HttpOutput, reply: HttpReply): HttpExchange {
  return {
    isOpenEnded: false,
    onBody() {},
    onBodyEnd: () => out.reply(reply),
    onWritable() {},
    onCancel() {},
  }
}
