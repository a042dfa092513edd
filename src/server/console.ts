/**
 * Serves the web console's static files with security headers. The page fetches its data by RPC like any other
 * client.
 */
import { crc32, EMPTY, text, utf8 } from '../platform/base/index.ts'
import { NO_SNIFFING, type ConsolePage, type HttpResponse } from '../api/listener/index.ts'
import type { Requests, ServerOptions } from '../cluster/member/index.ts'
import type { Address, TlsOptions } from '../platform/world/index.ts'
import { memberAddresses } from './known-hosts.ts'

/** A page's static files, by base name. */
export type PageFiles = ReadonlyMap<string, Uint8Array>

const CONSOLE_PATH = '/console/'
const PLAIN_TEXT = 'text/plain; charset=utf-8'
const CONTENT_TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  svg: 'image/svg+xml',
  png: 'image/png',
  ico: 'image/x-icon',
  woff2: 'font/woff2',
}

const NO_FILES =
  'This server has no console, because its files are missing. If `skein` was bundled, leave it out of the bundle (`external`).\n'

/**
 * Creates the web console's HTTP handler. Without static `files`, consoles loaded from other servers can still connect.
 */
export function consoleOf(
  options: Pick<ServerOptions, 'httpHosts'>,
  tls: TlsOptions | undefined,
  requests: Pick<Requests, 'members'>,
  files: PageFiles = new Map(),
): ConsolePage {
  const addresses = (): readonly Address[] => memberAddresses(requests)

  return {
    answer(method, path, fields) {
      if (method !== 'GET' && method !== 'HEAD') return undefined
      if (files.size === 0)
        return path === '/' ? undefined : { status: 404, contentType: PLAIN_TEXT, body: utf8(NO_FILES) }
      // Redirect `/` to the console only for browsers: other clients get the same response as from a server without a
      // console.
      if (path === '/' && fields.get('accept')?.includes('text/html') !== true) return undefined
      // A relative redirect also works behind a proxy with a path prefix.
      if (!path.startsWith(CONSOLE_PATH))
        return { status: 303, contentType: PLAIN_TEXT, body: EMPTY, fields: [['location', 'console/']] }
      return pageFile(files, path.slice(CONSOLE_PATH.length), addresses(), tls === undefined ? 'ws' : 'wss')
    },
    addresses,
    names: options.httpHosts ?? [],
  }
}

/** Returns a static file with its headers, or undefined. The empty name means `index.html`. */
export function pageFile(
  files: PageFiles,
  name: string,
  servers: readonly Address[],
  scheme: 'ws' | 'wss',
): HttpResponse | undefined {
  const file = name === '' ? 'index.html' : name
  const content = files.get(file)
  const contentType = CONTENT_TYPES[file.replace(/^.*\./, '')]
  if (content === undefined || contentType === undefined) return undefined
  // Member addresses are user input. Allow only plain ones: `;` would inject into the CSP, and `"` into the HTML.
  const safeAddresses = servers.filter((address) => /^(?:\[[\da-f:.]+\]|[\w.-]+):\d+$/i.test(address))
  const body = file === 'index.html' ? embedServers(safeAddresses, content) : content
  const fields = headersFor(safeAddresses, scheme)
  return { status: 200, contentType, body, fields: [...fields, ['etag', etagOf(body, fields)]] }
}

/** Embeds the member addresses in the HTML, so the console can fail over even before its first RPC succeeds. */
function embedServers(servers: readonly Address[], page: Uint8Array): Uint8Array {
  return utf8(
    text(page).replace('<meta name="servers" content=""', `<meta name="servers" content="${servers.join(' ')}"`),
  )
}

/** The ETag covers the headers too, because browsers cache them with the body. */
function etagOf(body: Uint8Array, fields: NonNullable<HttpResponse['fields']>): string {
  return `"${[crc32(body), body.length, crc32(utf8(fields.join()))].map((number) => number.toString(36)).join('-')}"`
}

/** Security headers: own scripts only, Trusted Types, connections only to these servers, no framing. */
function headersFor(servers: readonly Address[], scheme: 'ws' | 'wss'): NonNullable<HttpResponse['fields']> {
  // The page sends and fetches objects through another server while its own is down.
  const origins = servers.map((address) => `${scheme === 'wss' ? 'https' : 'http'}://${address}`)
  const policy = [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    `img-src ${["'self'", ...origins].join(' ')}`,
    "font-src 'self'",
    `connect-src ${["'self'", ...servers.map((address) => `${scheme}://${address}`), ...origins].join(' ')}`,
    "frame-ancestors 'none'",
    "base-uri 'none'",
    "form-action 'none'",
    "require-trusted-types-for 'script'",
  ]
  return [
    ['content-security-policy', policy.join('; ')],
    NO_SNIFFING,
    ['referrer-policy', 'no-referrer'],
    // Browsers must always revalidate the console's files, because a server upgrade changes them.
    ['cache-control', 'no-cache'],
  ]
}
