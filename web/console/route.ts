/**
 * Parses and builds the URL fragment: view, space, prefix, key and query. Links are untrusted, so a route never triggers
 * an action, fills in a form that writes, or names a server.
 */
import { EMPTY, equalBytes, fromHex, strictText, toHex, utf8 } from '../../src/platform/base/index.ts'

export type Route = {
  readonly view: string
  readonly space: string
  /** The prefix that the view shows. */
  readonly place: Uint8Array
  /** The key that the view shows. */
  readonly item?: Uint8Array
  /** The filters of a query, so that Back and a reload keep them. Empty ones are left out. */
  readonly query?: Readonly<Record<string, string>>
}

export function hrefOf({ view, space = '', place, item, query = {} }: Partial<Route> & Pick<Route, 'view'>): string {
  const parts = [view, encodeURIComponent(space), written(place), written(item)]
  const search = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value !== '')))
  return `#${parts.join('/').replace(/\/+$/, '')}${search === '' ? '' : `?${search}`}`
}

export function readRoute(hash: string): Route {
  const [, path = '', search] = /^#?([^?]*)(?:\?(.*))?$/s.exec(hash) ?? []
  const [view = '', space = '', place = '', item] = path.split('/')
  return {
    view,
    space: decoded(space),
    place: read(place),
    ...(item !== undefined && { item: read(item) }),
    ...(search !== undefined && { query: Object.fromEntries(new URLSearchParams(search)) }),
  }
}

/** Encodes a key for the URL: percent-encoded if it is UTF-8, otherwise `!` and hex. */
function written(name: Uint8Array = EMPTY): string {
  const text = strictText(name)
  return text === undefined || !equalBytes(utf8(text), name)
    ? `!${toHex(name)}`
    : encodeURIComponent(text).replaceAll('!', '%21')
}

function read(written: string): Uint8Array {
  return written.startsWith('!') ? (fromHex(written.slice(1)) ?? EMPTY) : utf8(decoded(written))
}

function decoded(written: string): string {
  try {
    return decodeURIComponent(written)
  } catch {
    return ''
  }
}
