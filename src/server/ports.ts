/** Opens a server's own ports: one for everything, or separate ones for clients, peers and metrics, as etcd has. */
import { ok, utf8, type Result } from '../platform/base/index.ts'
import { openPort, type HttpResponse, type Port, type PortOptions, type Services } from '../api/listener/index.ts'
import type { ListenUrl, ServerOptions } from '../cluster/member/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import type { Address, TlsOptions, World } from '../platform/world/index.ts'
import { detectPeer } from '../replication/transport/index.ts'
import { consoleOf, type PageFiles } from './console.ts'
import type { OwnerGate } from './owner-gate.ts'
import { peerServices } from './peer-port.ts'
import { closeAll } from './space-ports.ts'

export type PortsContext = {
  readonly world: World
  readonly options: ServerOptions
  readonly server: Server
  /** The settings of the main port. */
  readonly port: Omit<PortOptions, 'listen'>
  /** Everything that the server serves, except the console. */
  readonly services: Services
  readonly page: PageFiles | undefined
  readonly guard: OwnerGate['guard']
}

type PortPlan = { readonly options: PortOptions; readonly services: Services }
/** Addresses with the same TLS settings, which one port serves. */
type ListenGroup = Pick<PortOptions, 'listen' | 'tls'> & { readonly alsoListen: readonly Address[] }

const ONLY_METRICS: HttpResponse = {
  status: 404,
  contentType: 'text/plain',
  body: utf8('not found: this port serves /health, /livez, /readyz and /metrics\n'),
}

/** Opens all ports, or none. The first is that of `options.listen`. */
export function openPorts(context: PortsContext, done: (ports: Result<readonly [Port, ...Port[]]>) => void): void {
  const opened: Port[] = []
  const openNext = ([plan, ...rest]: readonly PortPlan[]): void => {
    if (plan === undefined) return done(ok(opened as [Port, ...Port[]]))
    return openPort(context.world, plan.options, plan.services, detectPeer, (port) => {
      if (!port.ok) return opened.length === 0 ? done(port) : closeAll(opened, () => done(port))
      opened.push(port.value)
      return openNext(rest)
    })
  }
  openNext([...clientPorts(context), ...peerPorts(context), ...metricsPorts(context)])
}

function groupByTls(urls: readonly ListenUrl[], tls: TlsOptions | undefined): readonly ListenGroup[] {
  return [true, false].flatMap((hasTls) => {
    const [listen, ...alsoListen] = urls.filter((url) => url.hasTls === hasTls).map(({ address }) => address)
    return listen === undefined ? [] : [{ listen, alsoListen, tls: hasTls ? tls : undefined }]
  })
}

function clientPorts({ options, server, port, services, page, guard }: PortsContext): readonly PortPlan[] {
  const { clients = [], peers } = options.listeners ?? {}
  const { listen, sharing } = options
  const own = [...(sharing?.isPortless === true ? [] : [listen]), ...(sharing === undefined ? [] : [sharing.clients])]
  const urls = [...own.map((address) => ({ address, hasTls: port.tls !== undefined })), ...clients]
  return groupByTls(urls, port.tls).map((group, index) => {
    const console = consoleOf(options, group.tls, server.requests, page)
    const peer = index === 0 && peers === undefined ? services.peer : undefined
    // As in etcd, the host whitelist guards only requests without TLS.
    const { hostWhitelist: _, ...withoutWhitelist } = services
    return {
      options: { ...port, ...group },
      services: {
        ...(group.tls === undefined ? services : withoutWhitelist),
        ...guard(services, group.tls),
        console,
        peer,
      },
    }
  })
}

function peerPorts({ world, options, server, port, services }: PortsContext): readonly PortPlan[] {
  const { peers } = options.listeners ?? {}
  if (peers === undefined) return []
  const [listen, ...alsoListen] = peers.listen
  // The common name of a member's certificate is no user: forwarded calls carry their client's token.
  const peerOptions = { ...port, listen, alsoListen, tls: peers.tls, ignoresCommonNames: true }
  return [{ options: peerOptions, services: peerServices(world, server, peers, services) }]
}

function metricsPorts({ options, port, services: { http, isProbe, hosts } }: PortsContext): readonly PortPlan[] {
  const isServed = (path: string): boolean => path === '/metrics' || (path !== '/version' && isProbe?.(path) === true)
  const services: Services = {
    unary: new Map(),
    http: (method, path, query) => (isServed(path) ? http(method, path, query) : undefined) ?? ONLY_METRICS,
    ...(isProbe && { isProbe }),
    ...(hosts && { hosts }),
    peer: undefined,
  }
  return groupByTls(options.listeners?.metrics ?? [], port.tls).map((group) => ({
    options: { ...port, ...group },
    services,
  }))
}
