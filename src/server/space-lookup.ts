/** Resolves a space name to the services of the local replica (created lazily) or to servers that have a replica. */
import { failure, type Failure } from '../platform/base/index.ts'
import type { Call, Services, StreamHandler } from '../api/listener/index.ts'
import type { AvailableReplica, Server, ShardAuth } from '../cluster/spaces/index.ts'
import { unknownSpace, shardedSpaceError } from '../cluster/spaces/index.ts'
import type { Requests } from '../cluster/member/index.ts'
import { OBJECT_METADATA_SPACE, FORWARDED_METADATA } from '../protocol/wire/index.ts'

export type SpaceServices = Pick<Services, 'unary'> & {
  readonly streaming: ReadonlyMap<string, StreamHandler>
  readonly stop: () => void
}

type CallServices = Pick<SpaceServices, 'unary' | 'streaming'>

export type LookupContext = {
  readonly server: Pick<Server, 'spaces' | 'onReplicaClosed' | 'laggingReplicas' | 'memberId'>
  /** Creates the services of a local replica. */
  readonly servicesOf: (requests: Requests, shardAuth: ShardAuth | undefined) => SpaceServices
  readonly availableServicesOf: (replica: AvailableReplica) => CallServices
}

export type SpaceRoute =
  | { readonly type: 'here'; readonly services: CallServices }
  | { readonly type: 'elsewhere'; readonly servers: readonly string[] }
  | { readonly type: 'refused'; readonly why: Failure }

export interface SpaceLookup {
  /** Resolves the route for a call. An unknown name first refreshes the catalogue: the space may be new. */
  resolve(call: Pick<Call, 'metadata'>, name: string, untilMs: number, found: (route: SpaceRoute) => void): void
  stop(): void
}

const TOKEN_REJECTED = failure('space-elsewhere', 'a server’s token was rejected: wall clocks or cluster keys differ')

export function createSpaceLookup({ server, servicesOf, availableServicesOf }: LookupContext): SpaceLookup {
  const { spaces } = server
  const local = new Map<Requests, SpaceServices>()
  const available = new WeakMap<AvailableReplica, CallServices>()
  server.onReplicaClosed((requests) => {
    local.get(requests)?.stop()
    local.delete(requests)
  })

  /**
   * Finds the route to a space. `catalogue` is the outcome of refreshing the catalogue from the leader, if that was
   * tried. Returns undefined if the space is unknown but the catalogue may be stale.
   */
  const find = (
    name: string,
    wasForwarded: boolean,
    catalogue: 'confirmed' | 'unconfirmed' | undefined,
  ): SpaceRoute | undefined => {
    const location = spaces.locate(name, catalogue === 'unconfirmed' ? true : undefined)
    if (location.type === 'here') {
      const services = local.get(location.requests) ?? servicesOf(location.requests, location.part)
      local.set(location.requests, services)
      return { type: 'here', services }
    }
    if (location.type === 'available') {
      const services = available.get(location.copy) ?? availableServicesOf(location.copy)
      available.set(location.copy, services)
      return { type: 'here', services }
    }
    if (location.type === 'wide') return { type: 'refused', why: shardedSpaceError(name) }
    if (wasForwarded)
      return {
        type: 'refused',
        why: failure(
          'space-elsewhere',
          `the call was forwarded to a server that serves no replica of the space ${name}`,
        ),
      }
    if (location.type === 'elsewhere') return location
    return catalogue === 'confirmed' ? { type: 'refused', why: unknownSpace(name, location.names) } : undefined
  }

  return {
    resolve(call, name, untilMs, found) {
      const wasForwarded = call.metadata.has(FORWARDED_METADATA)
      // Hide the object metadata space from clients, or they could read and change all objects without an access key.
      if (name === OBJECT_METADATA_SPACE && !spaces.isServer(call.metadata.get('token'))) {
        // To a server, `space-unknown` would mean that the cluster has no objects.
        const mayBeServer = wasForwarded || spaces.wasServer(call.metadata.get('token'))
        return found({ type: 'refused', why: mayBeServer ? TOKEN_REJECTED : unknownSpace(name, ['default']) })
      }
      const cached = find(name, wasForwarded, undefined)
      if (cached !== undefined) return found(cached)
      return spaces.refresh(untilMs, (refreshed) => {
        const why = refreshed.ok
          ? failure('internal', `cannot locate the space ${name}, although the catalogue is up to date`)
          : refreshed.error
        found(find(name, wasForwarded, refreshed.ok ? 'confirmed' : 'unconfirmed') ?? { type: 'refused', why })
      })
    },
    stop() {
      for (const services of local.values()) services.stop()
    },
  }
}
