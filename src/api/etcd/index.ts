/**
 * The etcd v3 API: decodes gRPC messages into server requests, and encodes results with etcd's codes and error texts.
 * Start with `kv.ts`: the other services follow its pattern.
 *
 * Guarantees: (1) a request that etcd 3.5 rejects is rejected with the same code and text; (2) a client's bytes are
 * validated, then proposed unchanged; (3) Skein's own error code is sent in the trailer `skein-code`, which etcd
 * clients ignore. Never: accesses a replica directly, or keeps state beyond open streams. Source: etcd 3.4
 * `etcdserver/api/v3rpc`, `api_grpc.md`.
 */
import { failure, type Metric } from '../../platform/base/index.ts'
import type { Credentials, Requests } from '../../cluster/member/index.ts'
import type { Services, StreamHandler, UnaryHandler } from '../listener/index.ts'
import type { World } from '../../platform/world/index.ts'
import { HEALTH_CHECK_PATH, RANGE_STREAM_PATH } from '../../protocol/etcd/index.ts'
import { authHandlers } from './auth.ts'
import { rejectCall } from './call.ts'
import { clusterHandlers } from './cluster.ts'
import { deviceRoute, gatewayRoute, isGatewayPath, NO_COMMON_NAMES } from './gateway.ts'
import { guarded, guardedAll, guardedStream, streamUnlessFollowing, unlessFollowing } from './authorization.ts'
import { checkHealth } from './health.ts'
import { historyHandlers } from './history.ts'
import { indexHandlers } from './indexes.ts'
import { electionHandlers, electionStreams } from './election.ts'
import { createInnerCalls } from './inner-calls.ts'
import { jobStreams } from './jobs.ts'
import { lockHandlers, lockStreams } from './lock.ts'
import { createWaitingService } from './blocking-call.ts'
import { httpResponses, isProbe } from './http.ts'
import { kvHandlers } from './kv.ts'
import { createKeepAliveService, leaseHandlers } from './lease.ts'
import { maintenanceHandlers } from './maintenance.ts'
import { rangeStreamHandler } from './range.ts'
import { skeinHandlers } from './skein-server.ts'
import { createSnapshotService, type OpenBackups } from './snapshot.ts'
import { createWatchService, type WatchOptions } from './watch.ts'

export { CLUSTER_VERSION, ETCD_VERSION } from './version.ts'
export { toStatus } from './errors.ts'
export { rejectCall } from './call.ts'
export { createInnerCalls, type InnerCalls, type CallContext } from './inner-calls.ts'
export { availableHandlers } from './available.ts'
export { createAvailableWatches } from './available-watch.ts'
export { createDevicePulls } from './offline-pull.ts'
export { offlineHandlers } from './offline-push.ts'
export { recoveryHandlers } from './recovery.ts'
export { scalePage, scalingHandlers } from './scaling.ts'
export { spaceHandlers } from './spaces.ts'
export { guardedSpaces, guardedStream, afterCatchUp, guardedValues } from './authorization.ts'
export { shardServices } from './shard-services.ts'

const ANONYMOUS: Credentials = { metadata: new Map() }

/** Builds the gRPC and HTTP handlers for etcd clients and health probes. */
export function etcdServices(
  world: World,
  requests: Requests,
  options: {
    readonly version: string
    /** Supplies the metrics served at `/metrics`. Default: `requests.metrics()`. */
    readonly metrics?: () => readonly Metric[]
    /** A further reason for `/readyz` to fail. */
    readonly backfill?: () => string | undefined
    /** The backups in progress. Shared by all spaces, because the limit on concurrent backups is per server. */
    readonly backups: OpenBackups
  } & WatchOptions,
): Omit<Services, 'peer' | 'streaming'> & {
  readonly streaming: NonNullable<Services['streaming']>
  /** Closes all open gRPC streams. Call it before draining the listener. */
  readonly stop: () => void
} {
  const etcd = [
    ...kvHandlers(requests),
    ...leaseHandlers(world, requests),
    ...clusterHandlers(requests),
    ...maintenanceHandlers(requests),
    ...authHandlers(requests),
  ].map(([path, handler]) => [path, withRequireLeader(requests, guarded(path, requests, handler))] as const)
  const skeinServices = guardedAll(requests, [
    ...skeinHandlers(requests, () => world.clock.wallMs()),
    ...historyHandlers(requests),
    ...indexHandlers(requests),
    [HEALTH_CHECK_PATH, checkHealth],
  ])
  const unary = new Map<string, UnaryHandler>([...etcd, ...skeinServices])
  const watch = createWatchService(world, requests, options)
  const snapshots = createSnapshotService(world, requests, options.backups)
  const keepAlive = createKeepAliveService(world, requests)
  const streaming = new Map<string, StreamHandler>(
    Object.entries({
      [RANGE_STREAM_PATH]: rangeStreamHandler(requests),
      '/etcdserverpb.Watch/Watch': watch.handler,
      '/etcdserverpb.Lease/LeaseKeepAlive': keepAlive.handler,
      '/etcdserverpb.Maintenance/Snapshot': snapshots.handler,
    }).map(([path, handler]) => [path, guardedStream(path, { world, requests }, handler)]),
  )
  // As in etcd, the Lock and Election services are built on KV, Lease and Watch.
  const inner = createInnerCalls(world, { unary, streaming })
  const waiting = createWaitingService()
  const streams = [
    ...lockStreams(world, inner, waiting),
    ...electionStreams(world, inner, waiting),
    ...jobStreams(requests, waiting),
  ]
  for (const [path, handler] of streams) streaming.set(path, handler)
  for (const [path, handler] of [...lockHandlers(inner), ...electionHandlers(inner)]) unary.set(path, handler)
  const stop = (): void => {
    waiting.stop()
    watch.stop()
    keepAlive.stop()
    snapshots.stop()
  }
  for (const [path, handler] of unary) unary.set(path, unlessFollowing(path, requests, handler))
  for (const [path, handler] of streaming)
    streaming.set(path, streamUnlessFollowing(path, { world, requests }, handler))
  return {
    unary,
    streaming,
    http: httpResponses(requests, options.version, options.metrics ?? (() => requests.metrics()), options.backfill),
    gateway(path, commonName = '') {
      const route = deviceRoute(path)
      if (route !== undefined || !isGatewayPath(path)) return route
      const needsUser = commonName !== '' && requests.users.refusal('user', ANONYMOUS) !== undefined
      return needsUser ? NO_COMMON_NAMES : (gatewayRoute(path) ?? 'unknown')
    },
    isProbe,
    stop,
  }
}

/** Fails fast if the call has the metadata `hasleader: true` (etcd's WithRequireLeader) and no leader is known. */
function withRequireLeader(requests: Requests, handler: UnaryHandler): UnaryHandler {
  return (message, call) => {
    if (call.metadata.get('hasleader') === 'true' && requests.status().leader === undefined)
      rejectCall(call, failure('no-leader', 'the call requires a leader (hasleader), but this server knows no leader'))
    else handler(message, call)
  }
}
export { createAvailableExchanges } from './available-exchange.ts'
export { exposition } from './prometheus.ts'
export { whyNotReady } from './probes.ts'
