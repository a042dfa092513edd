/**
 * Per-space listeners, for clients that cannot send `skein-space` metadata. etcd clients may replace their endpoints
 * from the member list (`Sync` in Go), so MemberList on such a port returns that space's port on each server.
 */
import { concatBytes, err, failure, ok, whenAll, type Failure, type Result } from '../platform/base/index.ts'
import { toStatus } from '../api/etcd/index.ts'
import type { Port, PortOptions, Services, StreamCall, StreamHandler, UnaryHandler } from '../api/listener/index.ts'
import { overrideCall, overrideStream, openPort } from '../api/listener/index.ts'
import type { Requests } from '../cluster/member/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import { MEMBER_LIST_RESPONSE } from '../protocol/etcd/index.ts'
import { SPACE_METADATA } from '../protocol/wire/index.ts'
import type { GrpcStatus, Metadata } from '../protocol/http/index.ts'
import { formatAddress, parseAddress, type Address, type Timer, type World } from '../platform/world/index.ts'
import type { OwnerGate } from './owner-gate.ts'
import type { SpaceServices } from './space-lookup.ts'

const MEMBER_LIST = '/etcdserverpb.Cluster/MemberList'

export type SpacePortsContext = {
  readonly world: World
  readonly server: Pick<Server, 'spaces'> & { readonly requests: Pick<Requests, 'refusalOfClients'> }
  /** Listen addresses, by space name. */
  readonly listen: Readonly<Record<string, Address>>
  /** The server's advertised address. Space ports are announced with the same host. */
  readonly advertise: Address
  readonly port: Omit<PortOptions, 'listen'>
  /** Handlers that route each call to the space in its metadata. */
  readonly routes: Pick<SpaceServices, 'unary' | 'streaming'>
  readonly http: Pick<Services, 'http' | 'isProbe' | 'gateway' | 'cors' | 'hosts' | 'hostWhitelist'>
  readonly guard: OwnerGate['guard']
}

export type SpacePorts = {
  /** The per-space listeners opened so far. */
  readonly ports: () => readonly Port[]
  /** Stops retrying ports that are not open yet. */
  readonly stop: () => void
}

const RETRY_MS = 100

/**
 * Opens the ports in order, and closes them all if one fails.
 *
 * During a migration, the port for `default` may still be held by the etcd being mirrored. It is retried until that
 * etcd stops, so its clients keep their address and need not wait for a restart.
 */
export function openSpacePorts(context: SpacePortsContext, done: (result: Result<SpacePorts>) => void): void {
  const { world, server, listen, advertise } = context
  const host = parseAddress(advertise)?.host
  const opened: { readonly name: string; readonly port: Port }[] = []
  const ports = (): readonly Port[] => opened.map(({ port }) => port)
  let timer: Timer | undefined
  let isStopped = false
  const add = (name: string, port: Port): void => {
    world.diagnostics.log('info', 'serving-space', { space: name, address: port.address })
    opened.push({ name, port })
  }
  const announce = (): void =>
    server.spaces.announcePorts(
      opened.map(({ name, port }) => ({
        name,
        address: formatAddress(host, parseAddress(port.address)?.port),
      })),
    )
  const openLater = (name: string, address: Address): void => {
    timer = world.clock.setTimer(RETRY_MS, () =>
      openSpacePort(context, name, address, (result) => {
        if (!result.ok) return isStopped ? undefined : openLater(name, address)
        if (isStopped) return result.value.close(() => undefined)
        add(name, result.value)
        return announce()
      }),
    )
  }
  const stop = (): void => {
    isStopped = true
    timer?.cancel()
  }
  const openNext = ([first, ...rest]: readonly (readonly [name: string, listen: Address])[]): void => {
    if (first === undefined) {
      announce()
      return done(ok({ ports, stop }))
    }
    const [name, address] = first
    return openSpacePort(context, name, address, (result) => {
      if (result.ok) add(name, result.value)
      else if (name === 'default' && isTakenByEtcd(context, result.error)) {
        world.diagnostics.log('info', 'waits-for-address', { space: name, address })
        openLater(name, address)
      } else {
        stop()
        return closeAll(ports(), () => done(err(result.error)))
      }
      return openNext(rest)
    })
  }
  openNext(Object.entries(listen))
}

const isTakenByEtcd = ({ server }: SpacePortsContext, { code }: Failure): boolean =>
  code === 'address-in-use' && server.requests.refusalOfClients() !== undefined

function openSpacePort(
  context: SpacePortsContext,
  name: string,
  listen: Address,
  done: (result: Result<Port>) => void,
): void {
  const services = { ...context.http, ...context.guard(servicesOf(context, name), context.port.tls), peer: undefined }
  openPort(context.world, { ...context.port, listen }, services, () => 'no', done)
}

export function closeAll(ports: readonly Port[], done: () => void): void {
  afterAll(
    ports.map((port) => (closed: () => void) => port.close(closed)),
    done,
  )
}

export function drainAll(ports: readonly Port[], graceMs: number, done: () => void): void {
  afterAll(
    ports.map((port) => (drained: () => void) => port.drain(graceMs, drained)),
    done,
  )
}

function afterAll(steps: readonly ((done: () => void) => void)[], done: () => void): void {
  const onStepDone = whenAll(steps.length, () => done())
  for (const step of steps) step(onStepDone)
}

/** The services of a single-space port. */
function servicesOf(context: SpacePortsContext, name: string): Pick<Services, 'unary' | 'streaming'> {
  const { server, routes, port } = context
  const scheme = port.tls === undefined ? 'http' : 'https'
  /** Adds this port's space to the metadata. Returns undefined if the call names another space. */
  const metadataOf = ({ metadata }: { readonly metadata: Metadata }): Metadata | undefined => {
    const requestedSpace = metadata.get(SPACE_METADATA)
    return requestedSpace === undefined || requestedSpace === name
      ? new Map([...metadata, [SPACE_METADATA, name]])
      : undefined
  }
  const wrongSpace = toStatus(
    failure(
      'invalid-request',
      `this port serves the space ${name} alone: send calls for other spaces to the server's main port`,
    ),
  )
  const unary =
    (handler: UnaryHandler): UnaryHandler =>
    (message, call) => {
      const metadata = metadataOf(call)
      if (metadata === undefined) return call.fail(wrongSpace)
      return handler(message, overrideCall(call, { metadata }))
    }
  const streaming =
    (handler: StreamHandler): StreamHandler =>
    (call) => {
      const metadata = metadataOf(call)
      return metadata === undefined
        ? rejectStream(context.world, call, wrongSpace)
        : handler(overrideStream(call, metadata))
    }
  const memberList =
    (handler: UnaryHandler): UnaryHandler =>
    (message, call) =>
      handler(
        message,
        overrideCall(call, {
          respond(parts) {
            const list = MEMBER_LIST_RESPONSE.decode(concatBytes(parts))
            if (!list.ok) return call.fail(toStatus(list.error))
            const members = list.value.members.map((member) => {
              const address = server.spaces.portOf(member.id, name)
              return { ...member, clientUrls: address === undefined ? [] : [`${scheme}://${address}`] }
            })
            return call.respond([MEMBER_LIST_RESPONSE.encode({ ...list.value, members })])
          },
        }),
      )
  return {
    unary: new Map(
      Array.from(routes.unary, ([path, handler]) => [
        path,
        unary(path === MEMBER_LIST ? memberList(handler) : handler),
      ]),
    ),
    streaming: new Map(Array.from(routes.streaming, ([path, handler]) => [path, streaming(handler)])),
  }
}

/** Rejects a stream at the end of the turn: it must not be finished before its handler returns. */
export function rejectStream(world: World, call: StreamCall, status: GrpcStatus): ReturnType<StreamHandler> {
  world.endOfTurn(() => call.finish(status))
  return { onMessage() {}, onHalfClose() {}, onWritable() {}, onCancel() {} }
}
