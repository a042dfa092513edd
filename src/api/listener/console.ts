/** Serves the web console and accepts its WebSocket. */
import { utf8 } from '../../platform/base/index.ts'
import { acceptWebSocket, type HttpReply, type HttpRequest } from '../../protocol/http/index.ts'
import { isOwnHost, isOwnOrigin } from './host-check.ts'
import type { SessionContext } from './session.ts'

const SOCKET_PATH = '/console/ws'

const FOREIGN_HOST: HttpReply = {
  status: 421,
  contentType: 'text/plain; charset=utf-8',
  body: utf8(
    'This server does not know the host name in this request. If the name is yours, start the server with --http-host and the name.\n',
  ),
}

export function rejectHost(
  { remoteAddress }: SessionContext['connection'],
  logRejection: SessionContext['logRejection'],
): HttpReply {
  // Omit the host name from the log message: it may differ on every request.
  logRejection(remoteAddress, 'it asks for a host name that is neither of this cluster nor in --http-host')
  return FOREIGN_HOST
}

const MAX_ORIGIN_CHARS = 100

/** The log message for a request rejected because of its Origin header. */
export function describeRejectedOrigin({ fields }: HttpRequest): string {
  const origin = fields.get('origin')?.slice(0, MAX_ORIGIN_CHARS) ?? 'no origin'
  return `it shows a page of ${origin}, which is neither of this cluster nor in --cors`
}

function forbidden(reason: string): HttpReply {
  return { status: 403, contentType: 'text/plain; charset=utf-8', body: utf8(`${reason}\n`) }
}

/** The connection context needed to answer a plain HTTP request. */
export type HttpContext = Pick<
  SessionContext,
  'world' | 'compressed' | 'services' | 'demandsCertificates' | 'checksHost' | 'connection' | 'logRejection'
>

/** Answers an HTTP request for the web console, or returns undefined if the path is not the console's. */
export function serveConsole(
  { services, demandsCertificates, connection, logRejection }: HttpContext,
  version: 1 | 2,
  request: HttpRequest,
): HttpReply | undefined {
  const { console: page, hosts = () => [], cors = [] } = services
  const [path = ''] = request.path.split('?', 1)
  if (page === undefined || !/^\/(?:console(?:\/.*)?)?$/.test(path)) return undefined
  const response = path === SOCKET_PATH ? acceptWebSocket(request) : page.answer(request.method, path, request.fields)
  if (response === undefined) return undefined
  if (!isOwnHost(request.fields.get('host'), hosts)) return rejectHost(connection, logRejection)
  if (response.status !== 101) return response
  if (version === 2) return forbidden('WebSockets need HTTP/1.1 on this server.')
  // Browsers send the user's client certificate with any page's requests. So with mTLS, ignore the CORS list and
  // require an HTTPS origin.
  const knownOrigins = {
    addresses: page.addresses(),
    names: page.names,
    listed: demandsCertificates ? [] : cors,
    needsTls: demandsCertificates,
  }
  if (isOwnOrigin(request.fields.get('origin'), request.fields.get('host'), knownOrigins)) return response
  logRejection(connection.remoteAddress, describeRejectedOrigin(request))
  return forbidden(
    'Pages of this origin may not connect to this server: start it with --cors and the origin to allow them.',
  )
}
