/**
 * Host and Origin checks against DNS rebinding, where a web page points its own name at this machine to read responses.
 * The browser still sends that name as the Host.
 *
 * Public names contain a dot. So IP addresses, single-label names, `localhost` and its subdomains are safe; any other
 * host must be configured.
 */

/**
 * Whether a Host header is safe from DNS rebinding. `hosts` returns the configured names, without ports. A missing
 * header is accepted, because browsers always send one.
 */
export function isOwnHost(host: string | undefined, hosts: () => readonly string[]): boolean {
  if (host === undefined || host === '') return true
  const [, address, name] = /^(?:\[([\da-f:.]+)\]|([\w.-]+))(?::\d{0,5})?$/i.exec(host) ?? []
  if (address !== undefined) return true
  if (name === undefined) return false
  const requestedHost = normalizeHost(name)
  if (
    !requestedHost.includes('.') ||
    requestedHost.endsWith('.localhost') ||
    /^\d{1,3}(?:\.\d{1,3}){3}$/.test(requestedHost)
  )
    return true
  return hosts().some((ownHost) => normalizeHost(ownHost) === requestedHost)
}

/** etcd's `--host-whitelist`: the host, without its port, must be listed exactly. Without a list all are allowed. */
export function isWhitelisted(host: string | undefined, whitelist: readonly string[] | undefined): boolean {
  if (whitelist === undefined) return true
  const [, address, name] = /^(?:\[(.*)\]|([^:]*)):\d*$/.exec(host ?? '') ?? []
  return whitelist.includes(address ?? name ?? host ?? '')
}

/** Normalizes a host name: lower case, no trailing dot. */
function normalizeHost(name: string): string {
  return name.toLowerCase().replace(/\.$/, '')
}

/** Origins allowed to open a WebSocket, besides the request's own host and port. */
export type KnownOrigins = {
  /** The cluster members' addresses, as `HOST:PORT`. */
  readonly addresses: readonly string[]
  /** Further host names of the servers, accepted as origins on the members' ports and on ports 80 and 443. */
  readonly names: readonly string[]
  /** Origins from `--cors`, matched exactly. `*` is not a wildcard here. */
  readonly listed: readonly string[]
  /** Whether the origin must be HTTPS, since a man in the middle can forge a plaintext page. */
  readonly needsTls?: boolean
}

/**
 * Whether `origin` may open a WebSocket, which browsers do not restrict. Validate the Host first: under DNS rebinding
 * it equals the origin.
 */
export function isOwnOrigin(origin: string | undefined, host: string | undefined, known: KnownOrigins): boolean {
  const [, scheme, authority = ''] =
    /^(https?):\/\/((?:\[[\da-f:.]+\]|[\w.-]+)(?::\d{1,5})?)$/i.exec(origin ?? '') ?? []
  if (origin === undefined || origin === 'null' || origin === '*') return false
  if (known.listed.includes(origin)) return true
  if (scheme === undefined || (known.needsTls === true && scheme.toLowerCase() !== 'https')) return false
  const usualPort = scheme.toLowerCase() === 'https' ? '443' : '80'
  const normal = (text: string): string => {
    const [, name = '', port = usualPort] = /^(.*?)(?::(\d+))?$/.exec(text) ?? []
    return `${normalizeHost(name) === 'localhost' ? '127.0.0.1' : normalizeHost(name)}:${port}`
  }
  const originHost = normal(authority)
  if (
    (host !== undefined && originHost === normal(host)) ||
    known.addresses.some((address) => originHost === normal(address))
  )
    return true
  const ports = ['80', '443', ...known.addresses.map((address) => normal(address).replace(/^.*:/, ''))]
  return known.names.some((name) => ports.some((port) => originHost === `${normalizeHost(name)}:${port}`))
}
