/** Simulates the TCP handshake between two processes: after one round trip, each has its end of the connection. */
import { err, failure, ok, PHRASE } from '../../platform/base/index.ts'
import type { Address, Network } from '../../platform/world/index.ts'
import { identityOf } from './fake-tls.ts'
import type { SimLink } from './link.ts'
import { isSelf, linkOf, makeEnd, type NetworkState, parse, soon, type NetworkHost } from './network-state.ts'
import type { SimSocket } from './tcp-socket.ts'

type Opened = Parameters<Network['dial']>[2]

/** A connection attempt in progress. */
type Dialling = {
  readonly network: NetworkState
  readonly station: NetworkHost
  readonly address: Address
  readonly opened: Opened
  readonly back: SimLink
  /** True once the dial has succeeded or failed. */
  isSettled: boolean
  /** Cancels the connect timeout. */
  readonly answered: () => void
}

/** Resolves a host name, as seen from the process `from`, to a simulated process's name. Undefined if there is none. */
function resolve({ names }: NetworkState, from: string, host: string): string | undefined {
  if (isSelf(host)) return from
  return names.has(host) ? host : undefined
}

export function dial(
  network: NetworkState,
  station: NetworkHost,
  ...[address, options, opened]: Parameters<Network['dial']>
): void {
  const { host } = station
  const { name } = host.process
  const { scheduler } = network.core
  const where = parse(address)
  const target = where === undefined ? undefined : resolve(network, name, where.host)
  if (where === undefined || target === undefined) {
    const why = where === undefined ? 'it is not host:port' : 'the name cannot be resolved'
    const error = failure('unreachable', `cannot connect to ${address}: ${why}`, { address })
    return soon(network, station, 'dialled', opened, err(error))
  }
  const timer = scheduler.at(scheduler.nowMs + options.timeoutMs, () =>
    refuse(dialling, `${PHRASE.dialTimeout} ${options.timeoutMs} ms`),
  )
  const there = linkOf(network, name, target)
  const back = linkOf(network, target, name)
  const answered = (): void => scheduler.cancel(timer)
  const dialling: Dialling = { network, station, address, opened, back, isSettled: false, answered }
  const ways = [`${name}:${station.nextPort++}`, `${target}:${where.port}`] as const
  there.carry(0, () => {
    // A powered-off machine does not respond; a running one refuses if nothing listens.
    if (!network.silent.has(target)) arrive(dialling, there, options, ways, { target, port: where.port })
  })
}

function refuse(dialling: Dialling, why: string): void {
  const { network, station, address, opened } = dialling
  const { host } = station
  if (dialling.isSettled || !host.alive) return
  dialling.isSettled = true
  dialling.answered()
  network.core.trace.add('dialled', host.process, 0, 1, 0)
  host.enter(opened, err(failure('unreachable', `cannot connect to ${address}: ${why}`, { address })))
}

/** Handles the SYN at the target. `local` is the dialler's address. */
function arrive(
  dialling: Dialling,
  there: SimLink,
  options: Parameters<Network['dial']>[1],
  [local, remote]: readonly [Address, Address],
  at: { readonly target: string; readonly port: number },
): void {
  const { network, station, back } = dialling
  const target = network.stations.get(at.target)
  const listener = target?.listeners.get(at.port)
  if (target === undefined || listener === undefined || !target.host.alive)
    return back.carry(0, () => refuse(dialling, PHRASE.nothingListens))
  const listenTls = listener.options.tls
  const dialTls = options.tls
  if ((listenTls === undefined) !== (dialTls === undefined))
    return back.carry(0, () => refuse(dialling, 'only one side speaks TLS'))
  const dialler = listenTls?.requestClientCert === true ? identityOf(dialTls?.cert) : undefined
  const near = makeEnd(network, station, there, [local, remote], identityOf(listenTls?.cert))
  const far = makeEnd(network, target, back, [remote, local], dialler)
  near.other = far
  far.other = near
  back.carry(0, () => ready(dialling, near))
  network.core.trace.add('accepted', target.host.process, 0, 0, 0)
  target.host.enter((connection) => {
    // The peer may have closed the connection while this process was paused.
    if (connection.gone) return
    connection.handlers = listener.accept(connection)
    connection.open()
  }, far)
}

/** Handles the SYN-ACK at the dialler. */
function ready(dialling: Dialling, near: SimSocket): void {
  const { network, station, address, opened } = dialling
  const { host } = station
  if (dialling.isSettled || !host.alive) {
    near.vanish()
    near.sendReset()
    return
  }
  if (near.gone) return refuse(dialling, 'the connection was closed before it was ready')
  dialling.isSettled = true
  dialling.answered()
  network.core.trace.add('dialled', host.process, 0, 0, 0)
  host.enter((connection) => {
    if (connection.gone) {
      opened(err(failure('unreachable', `cannot connect to ${address}: it was closed at once`, { address })))
      return
    }
    connection.handlers = opened(ok(connection))
    if (connection.handlers === undefined) connection.reset()
    else connection.open()
  }, near)
}
