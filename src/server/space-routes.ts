/**
 * Routes each call to the space named by the metadata `skein-space` (default: `default`). Each space acts as a separate
 * etcd, so each local replica has its own services. Calls for spaces without a local replica are forwarded.
 */
import { failure, PHRASE, type Failure } from '../platform/base/index.ts'
import { toStatus } from '../api/etcd/index.ts'
import { overrideCall, type Call, type StreamHandler, type UnaryHandler } from '../api/listener/index.ts'
import type { Metadata } from '../protocol/http/index.ts'
import {
  AVAILABLE_PATHS,
  DEVICE_PATHS,
  FORWARDED_METADATA,
  SHARD_PATHS,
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
  readonly forwarder: Forwarder
}

export function routeSpaces(context: RoutingContext): SpaceServices {
  const { world, server, home, forwarder } = context
  const { spaces } = server
  const lookup = createSpaceLookup(context)
  const laggingReads = createLaggingReplicaReads(server)
  /** Functions that close each stream that is forwarded or still being routed, for use at shutdown. */
  const openStreams = new Set<() => void>()

  const routeDeadlineOf = (deadlineMs: number): number =>
    Math.min(deadlineMs, world.clock.monotonicMs() + ROUTE_TIMEOUT_MS)

  const metadataFor = (call: Pick<Call, 'metadata' | 'commonName'>, name: string): Metadata =>
    vouchedMetadata(spaces, call, name)

  /** Wraps a local call so that it is forwarded to the other replicas if the local one cannot serve it. */
  const withForwardFallback = (path: string, name: string, message: Uint8Array, call: Call, untilMs: number): Call =>
    overrideCall(call, {
      fail(status) {
        if (status.metadata?.get('skein-code') !== FORWARD_ON_ERROR.get(path)) return call.fail(status)
        const metadata = metadataFor(call, name)
        const servers = spaces.othersWith(name)
        return forwarder.unary({ path, servers, message, call, metadata, untilMs }, () => call.fail(status))
      },
    })

  const unary = (path: string, handler: UnaryHandler): UnaryHandler => {
    const route = (name: string, message: Uint8Array, call: Call, untilMs: number): void => {
      if (call.cancelled) return
      lookup.resolve(call, name, untilMs, (target) => {
        if (target.type === 'refused') return call.fail(toStatus(target.why))
        if (target.type === 'here') {
          const localHandler = target.services.unary.get(path)
          if (localHandler === undefined) return call.fail(toStatus(wrongSpaceKind(name, path)))
          const mayForward = FORWARD_ON_ERROR.has(path) && !call.metadata.has(FORWARDED_METADATA)
          return localHandler(message, mayForward ? withForwardFallback(path, name, message, call, untilMs) : call)
        }
        const metadata = metadataFor(call, name)
        return forwarder.unary({ path, servers: target.servers, message, call, metadata, untilMs }, () => {
          if (world.clock.monotonicMs() + PAUSE_MS >= untilMs) return call.fail(toStatus(noReplicaReachable(name)))
          return void world.clock.setTimer(PAUSE_MS, () => route(name, message, call, untilMs))
        })
      })
    }
    return (message, call) => {
      const name = call.metadata.get(SPACE_METADATA) ?? 'default'
      const serve = (): void =>
        name === 'default' ? handler(message, call) : route(name, message, call, routeDeadlineOf(call.deadlineMs))
      const servers = laggingReads.forwardTargets(path, name, call, message)
      if (servers.length === 0) return serve()
      const untilMs = routeDeadlineOf(call.deadlineMs)
      return forwarder.unary({ path, servers, message, call, metadata: metadataFor(call, name), untilMs }, serve)
    }
  }

  const streaming =
    (path: string, handler: StreamHandler): StreamHandler =>
    (call) => {
      const name = call.metadata.get(SPACE_METADATA) ?? 'default'
      let forwardTargets = laggingReads.forwardTargets(path, name, call)
      const serveHome = laggingReads.watch(path, name, handler)
      if (name === 'default' && forwardTargets.length === 0) return serveHome(call)
      const untilMs = routeDeadlineOf(call.deadlineMs)
      return routeStream({
        world,
        call,
        untilMs,
        openStreams,
        resolve(decided) {
          if (forwardTargets.length > 0) {
            const servers = forwardTargets
            forwardTargets = []
            return decided({ type: 'elsewhere', servers })
          }
          if (name === 'default') return decided({ type: 'here', serve: serveHome })
          return lookup.resolve(call, name, untilMs, (target) => {
            if (target.type !== 'here') return decided(target)
            const serve = target.services.streaming.get(path)
            if (serve === undefined) return decided({ type: 'refused', why: wrongSpaceKind(name, path) })
            return decided({ type: 'here', serve: laggingReads.watch(path, name, serve) })
          })
        },
        rank: (servers) => forwarder.rank(servers),
        forwardTo: (address, opened, callbacks) =>
          forwarder.stream({ path, server: address, metadata: metadataFor(call, name), untilMs }, opened, callbacks),
        unreachableError: () => noReplicaReachable(name),
      })
    }

  const rejectAvailableStream: StreamHandler = (call) => {
    world.endOfTurn(() => call.finish(toStatus(wrongSpaceKind('default', AVAILABLE_PATHS.watch))))
    return { onMessage() {}, onHalfClose() {}, onWritable() {}, onCancel() {} }
  }

  return {
    unary: new Map(
      Array.from([...home.unary, ...otherKindsHandlers], ([path, handler]) => [path, unary(path, handler)] as const),
    ),
    streaming: new Map(
      Array.from(
        [...home.streaming, ...AVAILABLE_STREAMS.map((path) => [path, rejectAvailableStream] as const)],
        ([path, handler]) => [path, streaming(path, handler)],
      ),
    ),
    stop() {
      home.stop()
      lookup.stop()
      for (const closeStream of Array.from(openStreams)) closeStream()
    },
  }
}

/** For each RPC, the local replica's error code on which the call is forwarded to another replica. */
const FORWARD_ON_ERROR: ReadonlyMap<string, string> = new Map([
  [AVAILABLE_PATHS.read, 'stale'],
  // An offline client's batch must go to the server that it was first sent to.
  [DEVICE_PATHS.push, 'space-elsewhere'],
])

const AVAILABLE_ONLY_PATHS: readonly string[] = [...Object.values(AVAILABLE_PATHS), ...Object.values(DEVICE_PATHS)]
const AVAILABLE_STREAMS: readonly string[] = [AVAILABLE_PATHS.watch, AVAILABLE_PATHS.exchange, DEVICE_PATHS.pull]

const SHARD_ONLY_PATHS: readonly string[] = Object.values(SHARD_PATHS)

/** `default` is a strong space, so it rejects the RPCs of available spaces and shards. */
const otherKindsHandlers: ReadonlyMap<string, UnaryHandler> = new Map(
  [...AVAILABLE_ONLY_PATHS.filter((path) => !AVAILABLE_STREAMS.includes(path)), ...SHARD_ONLY_PATHS].map((path) => [
    path,
    (_message, call) => call.fail(toStatus(wrongSpaceKind('default', path))),
  ]),
)

function wrongSpaceKind(name: string, path: string): Failure {
  const shardedSpace = shardedSpaceNameOf(name)
  if (shardedSpace !== undefined)
    return failure('space-kind', `the space ${shardedSpace} is sharded, and ${PHRASE.notInShards}`)
  if (SHARD_ONLY_PATHS.includes(path)) return failure('space-kind', `the space ${name} is not a shard`)
  if (AVAILABLE_ONLY_PATHS.includes(path))
    return failure('space-kind', `the space ${name} is strong, and this call needs an available one`)
  return failure('space-kind', `the space ${name} is available, and this call needs a strong one`)
}

function noReplicaReachable(name: string): Failure {
  return failure('no-leader', `cannot forward the call: ${PHRASE.noReplicaReachable} ${name} is reachable`)
}
