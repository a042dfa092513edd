/**
 * On a data server, forwards the calls of the space `default` to a home server. The feed's source is tried first, so that
 * serializable reads through this server see its clients' own writes.
 */
import { failure } from '../platform/base/index.ts'
import { toStatus } from '../api/etcd/index.ts'
import { overrideCall, type Call, type StreamHandler, type UnaryHandler } from '../api/listener/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import { AUTHENTICATE_PATH, HEALTH_CHECK_PATH } from '../protocol/etcd/index.ts'
import type { Metadata } from '../protocol/http/index.ts'
import {
  CALL_EFFECTS,
  DESCRIBE_PATH,
  FINISH_UPGRADE_PATH,
  FORWARDED_METADATA,
  PROVE_KEY_PATH,
  RESTORE_PATH,
  SET_VOTERS_PATH,
  SPACE_METADATA,
  SPACE_PATHS,
} from '../protocol/wire/index.ts'
import type { World } from '../platform/world/index.ts'
import { ROUTE_TIMEOUT_MS, vouchedMetadata, type Forwarder } from './forwarding.ts'
import type { SpaceServices } from './space-lookup.ts'
import { PAUSE_MS, routeStream } from './stream-route.ts'

/** The calls that concern only this server or the metadata. Any other call is forwarded. */
const LOCAL_PATHS: ReadonlySet<string> = new Set([
  AUTHENTICATE_PATH,
  DESCRIBE_PATH,
  FINISH_UPGRADE_PATH,
  HEALTH_CHECK_PATH,
  PROVE_KEY_PATH,
  SET_VOTERS_PATH,
  ...['Status', 'Defragment'].map((method) => `/etcdserverpb.Maintenance/${method}`),
  ...['List', 'Add', 'Remove', 'Update', 'Promote'].map((method) => `/etcdserverpb.Cluster/Member${method}`),
])

/** How long a home server may take over a list before this server answers itself. */
const LIST_TIMEOUT_MS = 2_000

const NO_REPLICA = failure(
  'space-elsewhere',
  'the call was forwarded to a data server, which has no replica of the space default',
)
const NO_HOME_SERVER = failure(
  'no-leader',
  'cannot forward the call: no server with a replica of the space default is reachable',
)

export type DefaultRoutesContext = {
  readonly world: World
  readonly server: Pick<Server, 'spaces' | 'homeServers' | 'hasPartialView'>
  readonly forwarder: Forwarder
}

/** A shard passes calls about its users on to `default`, so the metadata may name another space. */
const metadataFor = ({ spaces }: Pick<Server, 'spaces'>, call: Pick<Call, 'metadata' | 'commonName'>): Metadata =>
  new Map(Array.from(vouchedMetadata(spaces, call, 'default')).filter(([key]) => key !== SPACE_METADATA))

/**
 * In a large cluster only home servers know all leaders and sizes, so a data server asks one for lists of spaces and
 * shards. If none answers, it lists what it knows.
 */
export function routeLists(
  { world, server, forwarder }: DefaultRoutesContext,
  handlers: ReadonlyMap<string, UnaryHandler>,
): ReadonlyMap<string, UnaryHandler> {
  const routed =
    (path: string, handler: UnaryHandler): UnaryHandler =>
    (message, call) => {
      if (!server.hasPartialView() || call.metadata.has(FORWARDED_METADATA)) return handler(message, call)
      const nowMs = world.clock.monotonicMs()
      const untilMs = nowMs + Math.min(LIST_TIMEOUT_MS, (call.deadlineMs - nowMs) / 2)
      const servers = server.homeServers()?.slice(0, 1) ?? []
      const serveLocally = (): void => handler(message, call)
      const metadata = metadataFor(server, call)
      return forwarder.unary(
        { path, servers, message, metadata, untilMs, call: overrideCall(call, { fail: serveLocally }) },
        serveLocally,
      )
    }
  const isList = (path: string): boolean => path === SPACE_PATHS.list || path === SPACE_PATHS.parts
  return new Map(Array.from(handlers, ([path, handler]) => [path, isList(path) ? routed(path, handler) : handler]))
}

/** Wraps the services of `default` on a data server. They serve locally again if it becomes a home server. */
export function routeDefault({ world, server, forwarder }: DefaultRoutesContext, local: SpaceServices): SpaceServices {
  if (server.homeServers() === undefined) return local
  const openStreams = new Set<() => void>()
  const nowMs = (): number => world.clock.monotonicMs()
  const routeDeadlineOf = (deadlineMs: number): number => Math.min(deadlineMs, nowMs() + ROUTE_TIMEOUT_MS)
  const metadataOf = (call: Pick<Call, 'metadata' | 'commonName'>): Metadata => metadataFor(server, call)
  const wasForwarded = ({ metadata }: Pick<Call, 'metadata'>): boolean =>
    metadata.has(FORWARDED_METADATA) && (metadata.get(SPACE_METADATA) ?? 'default') === 'default'

  /** This server checks users itself, so it must know a change before the client that made it does. */
  const afterRefresh = (call: Call): Call =>
    overrideCall(call, { respond: (parts) => server.spaces.refresh(call.deadlineMs, () => call.respond(parts)) })

  const unary = (path: string, handler: UnaryHandler): UnaryHandler => {
    const changesUsers =
      path === RESTORE_PATH || (path.startsWith('/etcdserverpb.Auth/') && CALL_EFFECTS.get(path) !== 'read')
    const route = (message: Uint8Array, call: Call, untilMs: number): void => {
      const servers = server.homeServers()
      if (servers === undefined) return handler(message, call)
      if (wasForwarded(call)) return call.fail(toStatus(NO_REPLICA))
      const forwarded = { path, servers, message, metadata: metadataOf(call), untilMs }
      return forwarder.unary({ ...forwarded, call: changesUsers ? afterRefresh(call) : call }, () => {
        if (nowMs() + PAUSE_MS >= untilMs) return call.fail(toStatus(NO_HOME_SERVER))
        return void world.clock.setTimer(PAUSE_MS, () => route(message, call, untilMs))
      })
    }
    return LOCAL_PATHS.has(path) ? handler : (message, call) => route(message, call, routeDeadlineOf(call.deadlineMs))
  }

  const streaming =
    (path: string, serve: StreamHandler): StreamHandler =>
    (call) => {
      if (server.homeServers() === undefined) return serve(call)
      const untilMs = routeDeadlineOf(call.deadlineMs)
      return routeStream({
        world,
        call,
        untilMs,
        openStreams,
        resolve(decided) {
          const servers = server.homeServers()
          if (servers === undefined) return decided({ type: 'here', serve })
          return decided(wasForwarded(call) ? { type: 'refused', why: NO_REPLICA } : { type: 'elsewhere', servers })
        },
        rank: (servers) => forwarder.rank(servers),
        forwardTo: (address, opened, callbacks) =>
          forwarder.stream({ path, server: address, metadata: metadataOf(call), untilMs }, opened, callbacks),
        unreachableError: () => NO_HOME_SERVER,
      })
    }

  return {
    unary: new Map(Array.from(local.unary, ([path, handler]) => [path, unary(path, handler)])),
    streaming: new Map(Array.from(local.streaming, ([path, handler]) => [path, streaming(path, handler)])),
    stop() {
      local.stop()
      for (const closeStream of Array.from(openStreams)) closeStream()
    },
  }
}
