/**
 * The simulated network: names, listeners, handshakes and partitions, over links between processes. Each process is
 * reached by its name (`s1:7701`). `localhost` and loopback addresses mean the process itself.
 *
 * TLS is faked: a connection fails if only one side uses TLS, and certificates are plain strings (`fake-tls.ts`).
 */
import { err, failure, ok } from '../../platform/base/index.ts'
import type { Address, Network } from '../../platform/world/index.ts'
import type { SimCore, SimHost } from './host.ts'
import type { SimLink } from './link.ts'
import { dial } from './network-dial.ts'
import {
  addNetworkHost,
  emptyNetwork,
  isSelf,
  linkOf,
  type NetworkOptions,
  type NetworkState,
  parse,
  type SimListener,
  soon,
  type NetworkHost,
} from './network-state.ts'

export interface SimNetwork {
  /** Returns the `Network` interface for a new incarnation of a process. */
  join(host: SimHost): Network
  /** Called when a process exits. Unless `silent`, its kernel resets its connections and refuses new ones. */
  leave(name: string, silent: boolean): void
  isReachable(name: string): boolean
  /** Returns how many connections the process has open. */
  connections(name: string): number
  link(from: string, to: string): SimLink
  /** Resets every connection between two processes, at both ends. */
  resetBetween(one: string, other: string): void
  /** Stops the process from reading its sockets until the returned function is called. See `Simulation.stopReading`. */
  stopReading(name: string): () => void
  /**
   * Whether a corrupted handshake explains a peer rejection between this process and `address`. See
   * `Simulation.excusesRefusal`.
   */
  excusesRefusal(process: string, address: Address): boolean
}

export function createSimNetwork(core: SimCore, options: NetworkOptions): SimNetwork {
  const network = emptyNetwork(core, options)
  const { stations, silent, tampered, notReading } = network
  const { scheduler } = core
  return {
    join: (host) => join(network, host),
    leave(name, quiet) {
      const station = stations.get(name)
      if (station === undefined) return
      station.listeners.clear()
      if (quiet) silent.add(name)
      const open = [...station.ends]
      for (const end of open) {
        end.vanish()
        if (!quiet) end.sendReset()
      }
    },
    isReachable: (name) => !silent.has(name),
    connections: (name) => stations.get(name)?.ends.size ?? 0,
    link: (from, to) => linkOf(network, from, to),
    resetBetween(one, other) {
      for (const name of [one, other]) {
        const to = name === one ? other : one
        const affected = [...(stations.get(name)?.ends ?? [])].filter((end) => end.link.to.name === to)
        for (const end of affected) scheduler.at(scheduler.nowMs, () => end.lose('the network reset it'))
      }
    },
    stopReading(name) {
      notReading.set(name, (notReading.get(name) ?? 0) + 1)
      let isOver = false
      return () => {
        if (isOver) return
        isOver = true
        const left = (notReading.get(name) ?? 0) - 1
        if (left > 0) notReading.set(name, left)
        else notReading.delete(name)
        for (const end of Array.from(stations.get(name)?.ends ?? [])) end.read()
      }
    },
    excusesRefusal: (process, address) => tampered.excuses(process, address, scheduler.nowMs),
  }
}

function join(network: NetworkState, host: SimHost): Network {
  const station = addNetworkHost(network, host)
  return {
    listen(...parameters) {
      if (host.alive) listen(network, station, ...parameters)
    },
    dial(...parameters) {
      if (host.alive) dial(network, station, ...parameters)
    },
  }
}

function listen(
  network: NetworkState,
  station: NetworkHost,
  ...[address, listenOptions, accept, done]: Parameters<Network['listen']>
): void {
  const { name } = station.host.process
  const where = parse(address)
  if (where === undefined) {
    soon(
      network,
      station,
      'accepted',
      done,
      err(failure('invalid-request', `"${address}" is not host:port`, { address })),
    )
    return
  }
  const isAny = where.host === '0.0.0.0' || where.host === '[::]'
  if (!isAny && !isSelf(where.host) && where.host !== name) {
    const why = `cannot listen on ${address}: this machine (${name}) has no such address`
    soon(network, station, 'accepted', done, err(failure('invalid-request', why, { address })))
    return
  }
  const port = where.port === 0 ? station.nextPort++ : where.port
  if (station.listeners.has(port)) {
    const why = `cannot listen on ${address}: the address is already in use`
    soon(network, station, 'accepted', done, err(failure('address-in-use', why, { address })))
    return
  }
  const listener: SimListener = { options: listenOptions, accept }
  station.listeners.set(port, listener)
  soon(
    network,
    station,
    'accepted',
    done,
    ok({
      address: `${where.host}:${port}`,
      close(closed: () => void) {
        if (station.listeners.get(port) === listener) station.listeners.delete(port)
        soon(network, station, 'accepted', closed, undefined)
      },
    }),
  )
}
