/**
 * Routes each call to the space named by the metadata `skein-space` (default: `default`). Each space acts as a separate
 * etcd, so each local replica has its own services. Calls for spaces without a local replica are forwarded.
 */
import { failure, type Failure } from '../platform/base/index.ts'
import { toStatus } from '../api/etcd/index.ts'
import { overrideCall, type Call, type StreamHandler, type UnaryHandler } from '../api/listener/index.ts'
import type { Metadata } from '../protocol/http/index.ts'
import {
  AVAILABLE_PATHS,
  DEVICE_PATHS,
  FORWARDED_METADATA,
  SPACE_METADATA,
  shardedSpaceNameOf,
} from '../protocol/wire/index.ts'
import type { World } from '../platform/world/index.ts'
import { ROUTE_TIMEOUT_MS, vouchedMetadata, type Forwarder } from './forwarding.ts'
import { createLaggingReplicaReads } from './lagging-replica-reads.ts'
import { createSpaceLookup, type LookupContext, type SpaceServices } from './space-lookup.ts'
import { PAUSE_MS, routeStream } from './stream-route.ts'

export type RoutingContext = LookupContext & {
  readonly world: World
  /** The gRPC services of the space `default`, which also serve cluster-wide calls. */
  readonly home: SpaceServices
  readonly passOn: Forwarder
}

export function routeSpaces(context: RoutingContext): SpaceServices {
  const { world, server, home, passOn } = context
  const { spaces } = server
  const lookup = createSpaceLookup(context)
  const lateReads = createLaggingReplicaReads(server)
  /** Functions that close each stream that is forwarded or still being routed, for use at shutdown. */
  const open = new Set<() => void>()

  const untilOf = (deadlineMs: number): number => Math.min(deadlineMs, world.clock.monotonicMs() + ROUTE_TIMEOUT_MS)

  const vouched = (call: Pick<Call, 'metadata' | 'commonName'>, name: string): Metadata =>
    vouchedMetadata(spaces, call, name)

  /** Wraps a local call so that it is forwarded to the other replicas if the local one cannot serve it. */
  const orElsewhere = (path: string, name: string, message: Uint8Array, call: Call, untilMs: number): Call =>
    overrideCall(call, {
      fail(status) {
        if (status.metadata?.get('skein-code') !== FORWARD_ON_ERROR.get(path)) return call.fail(status)
        const metadata = vouched(call, name)
        const servers = spaces.othersWith(name)
        return passOn.unary({ path, servers, message, call, metadata, untilMs }, () => call.fail(status))
      },
    })

  const unary = (path: string, handler: UnaryHandler): UnaryHandler => {
    const route = (name: string, message: Uint8Array, call: Call, untilMs: number): void => {
      if (call.cancelled) return
      lookup.look(call, name, untilMs, (found) => {
        if (found.type === 'refused') return call.fail(toStatus(found.why))
        if (found.type === 'here') {
          const here = found.services.unary.get(path)
          if (here === undefined) return call.fail(toStatus(otherKind(name, path)))
          const isPassable = FORWARD_ON_ERROR.has(path) && !call.metadata.has(FORWARDED_METADATA)
          return here(message, isPassable ? orElsewhere(path, name, message, call, untilMs) : call)
        }
        const metadata = vouched(call, name)
        return passOn.unary({ path, servers: found.servers, message, call, metadata, untilMs }, () => {
          if (world.clock.monotonicMs() + PAUSE_MS >= untilMs) return call.fail(toStatus(noReplicaReachable(name)))
          return void world.clock.setTimer(PAUSE_MS, () => route(name, message, call, untilMs))
        })
      })
    }
    return (message, call) => {
      const name = call.metadata.get(SPACE_METADATA) ?? 'default'
      const serve = (): void =>
        name === 'default' ? handler(message, call) : route(name, message, call, untilOf(call.deadlineMs))
      const servers = lateReads.othersFor(path, name, call, message)
      if (servers.length === 0) return serve()
      const untilMs = untilOf(call.deadlineMs)
      return passOn.unary({ path, servers, message, call, metadata: vouched(call, name), untilMs }, serve)
    }
  }

  const streaming =
    (path: string, handler: StreamHandler): StreamHandler =>
    (call) => {
      const name = call.metadata.get(SPACE_METADATA) ?? 'default'
      let others = lateReads.othersFor(path, name, call)
      const serveHome = lateReads.watch(path, name, handler)
      if (name === 'default' && others.length === 0) return serveHome(call)
      const untilMs = untilOf(call.deadlineMs)
      return routeStream({
        world,
        call,
        untilMs,
        open,
        look(decided) {
          if (others.length > 0) {
            const servers = others
            others = []
            return decided({ type: 'elsewhere', servers })
          }
          if (name === 'default') return decided({ type: 'here', serve: serveHome })
          return lookup.look(call, name, untilMs, (found) => {
            if (found.type !== 'here') return decided(found)
            const serve = found.services.streaming.get(path)
            if (serve === undefined) return decided({ type: 'refused', why: otherKind(name, path) })
            return decided({ type: 'here', serve: lateReads.watch(path, name, serve) })
          })
        },
        rank: (servers) => passOn.rank(servers),
        passTo: (address, opened, ends) =>
          passOn.stream({ path, server: address, metadata: vouched(call, name), untilMs }, opened, ends),
        nobody: () => noReplicaReachable(name),
      })
    }

  const refusesWatch: StreamHandler = (call) => {
    world.endOfTurn(() => call.finish(toStatus(otherKind('default', AVAILABLE_PATHS.watch))))
    return { onMessage() {}, onHalfClose() {}, onWritable() {}, onCancel() {} }
  }

  return {
    unary: new Map(
      Array.from([...home.unary, ...onlyAvailable], ([path, handler]) => [path, unary(path, handler)] as const),
    ),
    streaming: new Map(
      Array.from(
        [...home.streaming, ...AVAILABLE_STREAMS.map((path) => [path, refusesWatch] as const)],
        ([path, handler]) => [path, streaming(path, handler)],
      ),
    ),
    stop() {
      home.stop()
      lookup.stop()
      for (const end of Array.from(open)) end()
    },
  }
}

/** For each RPC, the local replica's error code on which the call is forwarded to another replica. */
const FORWARD_ON_ERROR: ReadonlyMap<string, string> = new Map([
  [AVAILABLE_PATHS.read, 'stale'],
  // An offline client's batch must go to the server that it was first sent to.
  [DEVICE_PATHS.push, 'space-elsewhere'],
])

const FOR_AVAILABLE: readonly string[] = [...Object.values(AVAILABLE_PATHS), ...Object.values(DEVICE_PATHS)]
const AVAILABLE_STREAMS: readonly string[] = [AVAILABLE_PATHS.watch, AVAILABLE_PATHS.exchange, DEVICE_PATHS.pull]

/** `default` is a strong space, so it rejects the RPCs of available spaces. */
const onlyAvailable: ReadonlyMap<string, UnaryHandler> = new Map(
  FOR_AVAILABLE.filter((path) => !AVAILABLE_STREAMS.includes(path)).map((path) => [
    path,
    (_message, call) => call.fail(toStatus(otherKind('default', path))),
  ]),
)

function otherKind(name: string, path: string): Failure {
  const wide = shardedSpaceNameOf(name)
  if (wide !== undefined)
    return failure('space-kind', `the space ${wide} is sharded, and has keys, transactions and watches only`)
  if (FOR_AVAILABLE.includes(path))
    return failure('space-kind', `the space ${name} is strong, and this call needs an available one`)
  return failure('space-kind', `the space ${name} is available, and this call needs a strong one`)
}

function noReplicaReachable(name: string): Failure {
  return failure('no-leader', `cannot forward the call: no server with a replica of the space ${name} is reachable`)
}
