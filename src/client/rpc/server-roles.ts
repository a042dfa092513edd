/**
 * Polls each endpoint for its role in a space (leader, follower or no replica) while calls are being made. The result
 * may be stale.
 */
import { EMPTY } from '../../platform/base/index.ts'
import { DESCRIBE_RESPONSE, DESCRIBE_PATH } from '../../protocol/wire/index.ts'
import { GRPC_STATUS, type Metadata } from '../../protocol/http/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Balancer } from './balancer.ts'
import type { ServerConnection, ServerIdentity } from './connection.ts'

/** A server's role in a space; undefined if it has not responded or is not Skein. */
export type Role = 'leads' | 'follows' | 'none' | undefined

export type RolesDependencies = {
  readonly connections: readonly ServerConnection[]
  readonly balancer: Balancer
  /** gRPC metadata that names the space whose roles are polled. No auth token is needed. */
  readonly metadata: Metadata
}

export interface Roles {
  /** Each server's last known role in the space, by connection index. */
  readonly known: readonly Role[]
  /** The member id of the space's leader, if known. */
  leader(): bigint | undefined
  /** Polls all healthy servers for their roles if a refresh is due, and returns whether it did. */
  refresh(): boolean
}

const POLL_INTERVAL_MS = 3_000
/** The timeout of a role poll. Shorter than `POLL_INTERVAL_MS`, so that polls of one server do not overlap. */
const TIMEOUT_MS = 2_000

export function createRoles(world: World, { connections, balancer, metadata }: RolesDependencies): Roles {
  const known: Role[] = connections.map(() => undefined)
  let leader: bigint | undefined
  let dueMs: number | undefined

  return {
    known,
    leader: () => leader,
    refresh() {
      const nowMs = world.clock.monotonicMs()
      // Do not poll server roles on the client's first call, so that a one-shot program need not connect to every
      // server.
      const isFirst = dueMs === undefined
      dueMs ??= nowMs
      if (isFirst || nowMs < dueMs) return false
      dueMs = nowMs + POLL_INTERVAL_MS
      const { healthy } = balancer
      for (const [serverIndex, connection] of connections.entries()) {
        if (healthy[serverIndex] !== true) known[serverIndex] = undefined
        else
          describe(connection, metadata, nowMs + TIMEOUT_MS, (server) => {
            known[serverIndex] = roleOf(server)
            if (server?.leads === true) leader = server.memberId
          })
      }
      return true
    },
  }
}

/** Calls `Describe`, which a server without a replica of the space forwards to the leader. */
export function describe(
  connection: ServerConnection,
  metadata: Metadata,
  deadlineMs: number,
  done: (server: ServerIdentity) => void,
): void {
  // Do not ask an etcd server: it does not implement Describe.
  const forSkein = (server: ServerIdentity): Metadata | undefined => server && metadata
  connection.call({ path: DESCRIBE_PATH, message: EMPTY, metadata: forSkein, deadlineMs }, ({ status, message }) => {
    const response = status.code === GRPC_STATUS.ok ? DESCRIBE_RESPONSE.decode(message ?? EMPTY) : undefined
    done(response?.ok === true ? response.value : undefined)
  })
}

function roleOf(server: ServerIdentity): Role {
  if (server === undefined) return undefined
  if (server.isHere !== true) return 'none'
  return server.leads === true ? 'leads' : 'follows'
}
