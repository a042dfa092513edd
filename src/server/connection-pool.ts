/**
 * A pool of gRPC connections to other servers. Concurrent calls per connection are limited and streams are long-lived,
 * so a connection is added when all are busy. Idle ones close, or a server would end up connected to all others.
 *
 * Without TLS, connections use checksums.
 */
import { createServerConnection, type ServerConnection } from '../client/rpc/index.ts'
import { withChecksummedDials } from '../api/listener/index.ts'
import { peerTlsOf, type ServerOptions } from '../cluster/member/index.ts'
import type { Address, Timer, World } from '../platform/world/index.ts'
import type { Metadata } from '../protocol/http/index.ts'
import { KEY_METADATA, MEMBER_METADATA } from '../protocol/wire/index.ts'
import { clientKeyOf, memberToken } from '../replication/transport/index.ts'

const DIAL_MS = 2_000
/** A connection closes after one to two such intervals without a call. */
const IDLE_MS = 60_000
/** Maximum concurrent calls per pooled connection, below the receiving server's `LIMITS.grpc.maxConcurrentCalls`. */
const MAX_CALLS = 1_000

/** A pooled connection, borrowed for one call. */
export type BorrowedConnection = {
  readonly connection: ServerConnection
  /** Returns the connection to the pool. Call it exactly once, when the gRPC call completes. */
  readonly release: () => void
}

export interface Pool {
  borrow(address: Address): BorrowedConnection
  close(): void
}

type PooledConnection = {
  readonly connection: ServerConnection
  calls: number
  isUsed: boolean
}

/** Adds to every call what the other server requires: the members' token at a peer URL, otherwise the client key. */
export function asMember(connection: ServerConnection, clusterKey: Uint8Array, hasPeerUrls = true): ServerConnection {
  const [name, token] = hasPeerUrls
    ? [MEMBER_METADATA, memberToken(clusterKey)]
    : [KEY_METADATA, clientKeyOf(clusterKey)]
  const withToken = (metadata: Metadata): Metadata => new Map(metadata).set(name, token)
  return {
    ...connection,
    call(request, done) {
      const metadata: typeof request.metadata = (server) => {
        const original = request.metadata(server)
        return original && withToken(original)
      }
      return connection.call({ ...request, metadata }, done)
    },
    stream: (request, opened, handlers) =>
      connection.stream({ ...request, metadata: withToken(request.metadata) }, opened, handlers),
  }
}

export function createPool(
  world: World,
  options: Pick<ServerOptions, 'tls' | 'peerTls' | 'listeners'>,
  clusterKey: Uint8Array,
): Pool {
  const tls = peerTlsOf(options)
  const servers = new Map<Address, PooledConnection[]>()
  const dialer = tls === undefined ? withChecksummedDials(world) : world
  let isClosed = false

  let idleTimer: Timer | undefined
  const closeIdle = (): void => {
    for (const [address, connections] of servers) {
      const active = connections.filter(({ isUsed, calls }) => isUsed || calls > 0)
      for (const entry of connections) {
        if (!active.includes(entry)) entry.connection.close()
        entry.isUsed = entry.calls > 0
      }
      if (active.length === 0) servers.delete(address)
      else servers.set(address, active)
    }
    idleTimer = servers.size === 0 ? undefined : world.clock.setTimer(IDLE_MS, closeIdle)
  }

  const connect = (address: Address, siblings: PooledConnection[]): PooledConnection => {
    const plain = createServerConnection(dialer, address, tls, DIAL_MS)
    const connection = asMember(plain, clusterKey, options.listeners?.peers !== undefined)
    const added = { connection, calls: 0, isUsed: true }
    siblings.push(added)
    return added
  }

  return {
    borrow(address) {
      const connections = servers.get(address) ?? []
      servers.set(address, connections)
      const pooled = connections.find(({ calls }) => calls < MAX_CALLS) ?? connect(address, connections)
      pooled.calls++
      pooled.isUsed = true
      if (!isClosed) idleTimer ??= world.clock.setTimer(IDLE_MS, closeIdle)
      return { connection: pooled.connection, release: () => void pooled.calls-- }
    },
    close() {
      isClosed = true
      idleTimer?.cancel()
      for (const { connection } of Array.from(servers.values()).flat()) connection.close()
    },
  }
}
