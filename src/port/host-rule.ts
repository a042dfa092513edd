/**
 * Tells whether a request names this server by a host that belongs to it. A web page can let its own name point to this
 * machine (DNS rebinding). The browser then takes the server for a part of that page's site and lets the page read the
 * answers, but it still sends the page's name as the host.
 *
 * Names on the internet have a dot. So an address, a name without a dot, and `localhost` with everything below it
 * cannot be such a page's name, and any other host has to be one of those that the server was told.
 */

/** `hosts` are names without a port. A request without a host is accepted, because every browser sends one. */
export function isOwnHost(host: string | undefined, hosts: () => readonly string[]): boolean {
  if (host === undefined || host === '') return true
  const [, address, name] = /^(?:\[([\da-f:.]+)\]|([\w.-]+))(?::\d{0,5})?$/i.exec(host) ?? []
  if (address !== undefined) return true
  if (name === undefined) return false
  const asked = plain(name)
  if (!asked.includes('.') || asked.endsWith('.localhost') || /^\d{1,3}(?:\.\d{1,3}){3}$/.test(asked)) return true
  return hosts().some((own) => plain(own) === asked)
}

/** etcd's `--host-whitelist`: the host, without its port, must be listed exactly. Without a list all are allowed. */
export function isWhitelisted(host: string | undefined, whitelist: readonly string[] | undefined): boolean {
  if (whitelist === undefined) return true
  const [, address, name] = /^(?:\[(.*)\]|([^:]*)):\d*$/.exec(host ?? '') ?? []
  return whitelist.includes(address ?? name ?? host ?? '')
}

/** Upper case and the dot at the end of a full name do not matter. */
function plain(name: string): string {
  return name.toLowerCase().replace(/\.$/, '')
}

/** The pages that may open a WebSocket, besides those of the asked host and port. */
export type KnownOrigins = {
  /** The addresses of the members, `HOST:PORT`. */
  readonly addresses: readonly string[]
  /** Further names of the servers, which count with the ports of members and those of HTTP and HTTPS. */
  readonly names: readonly string[]
  /** Whole origins. `*` allows nobody here. */
  readonly listed: readonly string[]
  /**
   * Whether the page must have come by TLS. Anybody between the browser and a server can write a page that came
   * without it.
   */
  readonly needsTls?: boolean
}

/**
 * Tells whether a page of this origin may open a WebSocket. Browsers allow that to every page and send its origin, so
 * the server has to decide. The host must have been checked before, because a foreign page can have the same name in
 * both.
 */
export function isOwnOrigin(origin: string | undefined, host: string | undefined, known: KnownOrigins): boolean {
  const [, scheme, place = ''] = /^(https?):\/\/((?:\[[\da-f:.]+\]|[\w.-]+)(?::\d{1,5})?)$/i.exec(origin ?? '') ?? []
  if (origin === undefined || origin === 'null' || origin === '*') return false
  if (known.listed.includes(origin)) return true
  if (scheme === undefined || (known.needsTls === true && scheme.toLowerCase() !== 'https')) return false
  const usualPort = scheme.toLowerCase() === 'https' ? '443' : '80'
  const normal = (text: string): string => {
    const [, name = '', port = usualPort] = /^(.*?)(?::(\d+))?$/.exec(text) ?? []
    return `${plain(name) === 'localhost' ? '127.0.0.1' : plain(name)}:${port}`
  }
  const asking = normal(place)
  if ((host !== undefined && asking === normal(host)) || known.addresses.some((one) => asking === normal(one)))
    return true
  const ports = ['80', '443', ...known.addresses.map((one) => normal(one).replace(/^.*:/, ''))]
  return known.names.some((name) => ports.some((port) => asking === `${plain(name)}:${port}`))
}
