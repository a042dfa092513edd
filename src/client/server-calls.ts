/** Calls addressed to one specific server: status, maintenance and leader transfer. */
import { EMPTY, failure, SkeinError, type Failure } from '../platform/base/index.ts'
import { STATUS_RESPONSE, MOVE_LEADER_REQUEST, type StatusResponse } from '../protocol/etcd/index.ts'
import type { Address } from '../platform/world/index.ts'
import { checkedEndpoint, type Calls, type CallOptions } from './rpc/index.ts'
import { createMaintenance, type Maintenance, type MaintenanceHost } from './maintenance.ts'

/** The client's calls that inspect and maintain servers. */
export interface ServerCalls {
  /** Reads a server's status: version, leader and database size. */
  status(endpoint: Address, options?: CallOptions): Promise<StatusResponse>
  /** Alarms, checksums, defragmentation and backups. */
  readonly maintenance: Maintenance
  /** Transfers leadership to member `target`. The current leader must be among the endpoints. */
  moveLeader(target: bigint, options?: CallOptions): Promise<void>
}

const PATH = '/etcdserverpb.Maintenance'

export function createServerCalls(calls: Calls): ServerCalls {
  return {
    status: (endpoint, options) =>
      calls.callAt(
        endpoint,
        { path: `${PATH}/Status`, message: EMPTY, writes: false, decode: STATUS_RESPONSE.decode },
        options,
      ),
    moveLeader: (target, options) => moveLeader(calls, target, options),
    maintenance: createMaintenance(maintenanceHost(calls)),
  }
}

/** Transfers leadership. Only the leader accepts MoveLeader, so each endpoint is tried in turn. */
async function moveLeader(
  { invoker, connections, deadlineOf }: Calls,
  ...[target, options]: Parameters<ServerCalls['moveLeader']>
): Promise<void> {
  const message = MOVE_LEADER_REQUEST.encode({ targetId: target })
  const request = { path: `${PATH}/MoveLeader`, message, writes: true, deadlineMs: deadlineOf(options) }
  let rejection: Failure | undefined
  for (const connection of connections) {
    const end = await invoker.invokeAt(connection, { ...request, signal: options?.signal })
    if (end.ok) return
    const { error, mayHaveEffect, retry } = end.verdict
    if (mayHaveEffect || retry === 'never') throw new SkeinError(error)
    // Prefer a reachable server's rejection to `unreachable`.
    if (rejection === undefined || error.code !== 'unreachable') rejection = error
  }
  throw new SkeinError(rejection ?? failure('no-leader', 'cannot move the leader: no endpoint responded'))
}

export function maintenanceHost(calls: Calls): MaintenanceHost {
  const { world, connections, balancer, credentials, authorize, call, callAt, connectionTo } = calls
  return {
    authorize,
    call,
    callAt,
    renew: (cause, used) => credentials.renew(cause, used),
    connection(endpoint, tried) {
      if (endpoint !== undefined) return tried.has(checkedEndpoint(endpoint)) ? undefined : connectionTo(endpoint)
      const avoid = connections.flatMap(({ address }, serverIndex) => (tried.has(address) ? [serverIndex] : []))
      const to = connections[balancer.pick(new Set(avoid)) ?? -1]
      return to && { to, release: () => undefined }
    },
    clock: world.clock,
  }
}
