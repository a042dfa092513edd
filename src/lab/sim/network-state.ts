/** The state of the simulated network: its processes, and the links and connections between them. */
import type { Address, Connection, ConnectionHandlers, ListenOptions, TlsIdentity } from '../../platform/world/index.ts'
import type { Seed } from './keyed-random.ts'
import type { SimCore, SimHost } from './host.ts'
import { createSimLink, type LinkProfile, type SimLink } from './link.ts'
import { SimSocket } from './tcp-socket.ts'
import { createTampered } from './corrupted-handshakes.ts'
import type { Traced } from './trace.ts'

const FIRST_EPHEMERAL_PORT = 49_152
/** Loopback latency, as a fraction of the latency between two processes. */
const LOOPBACK_FACTOR = 0.05

type Accept = (connection: Connection) => ConnectionHandlers
export type SimListener = { readonly options: ListenOptions; readonly accept: Accept }

/** The network state of one process incarnation. */
export type NetworkHost = {
  readonly host: SimHost
  readonly listeners: Map<number, SimListener>
  readonly ends: Set<SimSocket>
  nextPort: number
}

export type NetworkOptions = {
  readonly seed: Seed
  readonly profile: LinkProfile
  /** TCP timeout: how long a connection waits for an unresponsive peer before it counts as lost. */
  readonly giveUpMs: number
}

export type NetworkState = {
  readonly core: SimCore
  readonly options: NetworkOptions
  readonly stations: Map<string, NetworkHost>
  readonly names: Map<string, Traced>
  /** Processes whose machine is off. */
  readonly silent: Set<string>
  readonly links: Map<string, SimLink>
  readonly tampered: ReturnType<typeof createTampered>
  /** For each process name, the number of active faults that stop it from reading its sockets. */
  readonly notReading: Map<string, number>
  ends: number
}

export function emptyNetwork(core: SimCore, options: NetworkOptions): NetworkState {
  return {
    core,
    options,
    stations: new Map(),
    names: new Map(),
    silent: new Set(),
    links: new Map(),
    tampered: createTampered(),
    notReading: new Map(),
    ends: 0,
  }
}

/** Registers a new incarnation of a process. */
export function addNetworkHost({ stations, names, silent }: NetworkState, host: SimHost): NetworkHost {
  const { name } = host.process
  const station: NetworkHost = { host, listeners: new Map(), ends: new Set(), nextPort: FIRST_EPHEMERAL_PORT }
  stations.set(name, station)
  names.set(name, host.process)
  silent.delete(name)
  return station
}

type HostPort = { readonly host: string; readonly port: number }

export function parse(address: Address): HostPort | undefined {
  const match = /^(\[[0-9a-fA-F:.]+\]|[^\s:[\]/]+):(\d{1,5})$/.exec(address)
  if (match === null || Number(match[2]) > 65535) return undefined
  return { host: match[1] ?? '', port: Number(match[2]) }
}

export function isSelf(host: string): boolean {
  return host === 'localhost' || host === '[::1]' || /^127(\.\d+){3}$/.test(host)
}

/** Returns the one-way link between two processes, creating it on first use. */
export function linkOf({ core, options, names, links }: NetworkState, from: string, to: string): SimLink {
  const key = `${from}>${to}`
  const known = links.get(key)
  if (known !== undefined) return known
  const [source, target] = [names.get(from), names.get(to)]
  if (source === undefined || target === undefined) throw new RangeError(`no process of the name ${key}`)
  const { profile } = options
  const own: LinkProfile =
    from === to
      ? {
          ...profile,
          minMs: profile.minMs * LOOPBACK_FACTOR,
          typicalMs: profile.typicalMs * LOOPBACK_FACTOR,
          tailChance: 0,
        }
      : profile
  const made = createSimLink(core, options.seed, { id: links.size, from: source, to: target, profile: own })
  links.set(key, made)
  return made
}

/** Creates one end of a connection, which sends on the link `out`. */
export function makeEnd(
  network: NetworkState,
  station: NetworkHost,
  out: SimLink,
  [localAddress, remoteAddress]: readonly [Address, Address],
  tlsIdentity: TlsIdentity | undefined,
): SimSocket {
  const { core, options, tampered, notReading } = network
  const end = new SimSocket(core, {
    id: network.ends++,
    host: station.host,
    link: out,
    localAddress,
    remoteAddress,
    tlsIdentity,
    giveUpMs: options.giveUpMs,
    onGone: (gone) => void station.ends.delete(gone),
    isReading: () => notReading.size === 0 || !notReading.has(station.host.process.name),
    onTampered: (changed, sentBytes) => tampered.note(changed, sentBytes, core.scheduler.nowMs),
  })
  station.ends.add(end)
  return end
}

/** Runs `callback` asynchronously, in a new event-loop turn of the process, without simulated delay. */
export function soon<T>(
  { core: { scheduler, trace } }: NetworkState,
  { host }: NetworkHost,
  kind: 'accepted' | 'dialled',
  callback: (value: T) => void,
  value: T,
): void {
  scheduler.at(scheduler.nowMs, () => {
    if (!host.alive) return
    trace.add(kind, host.process, 0, 0, 0)
    host.enter(callback, value)
  })
}
