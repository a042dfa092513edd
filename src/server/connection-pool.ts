/**
 * A pool of gRPC connections to other servers. Concurrent calls per connection are limited and streams are long-lived,
 * so a connection is added when all are busy. Idle ones close, or a server would end up connected to all others.
 *
 * Without TLS, connections use checksums once every server supports them. Older connections close when idle.
 */
import { createServerConnection, type ServerConnection } from '../client/rpc/index.ts'
import { withChecksummedDials } from '../api/listener/index.ts'
import { peerTlsOf, type ServerOptions } from '../cluster/member/index.ts'
import type { Address, Timer, World } from '../platform/world/index.ts'
import type { Metadata } from '../protocol/http/index.ts'
import { MEMBER_METADATA } from '../protocol/wire/index.ts'
import { memberToken } from '../replication/transport/index.ts'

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
  lineTo(address: Address): BorrowedConnection
  close(): void
}

type Counted = { readonly connection: ServerConnection; readonly hasSums: boolean; calls: number; isUsed: boolean }

/** Adds the members' token to every call, as a peer URL requires (`peer-port.ts`). */
export function asMember(connection: ServerConnection, clusterKey: Uint8Array): ServerConnection {
  const token = memberToken(clusterKey)
  const signed = (metadata: Metadata): Metadata => new Map(metadata).set(MEMBER_METADATA, token)
  return {
    ...connection,
    call(asked, done) {
      const metadata: typeof asked.metadata = (server) => {
        const own = asked.metadata(server)
        return own && signed(own)
      }
      return connection.call({ ...asked, metadata }, done)
    },
    stream: (asked, opened, handlers) =>
      connection.stream({ ...asked, metadata: signed(asked.metadata) }, opened, handlers),
  }
}

export function createPool(
  world: World,
  options: Pick<ServerOptions, 'tls' | 'peerTls' | 'listeners'>,
  clusterKey: Uint8Array,
  knowsSums: () => boolean,
): Pool {
  const tls = peerTlsOf(options)
  const servers = new Map<Address, Counted[]>()
  const summed = withChecksummedDials(world)
  let areSumsKnown = false
  let isClosed = false
  /**
   * Whether new connections should use checksums. Support is cached, because the cluster feature level never decreases.
   */
  const wantsSums = (): boolean => tls === undefined && (areSumsKnown ||= knowsSums())

  let sweep: Timer | undefined
  const closeIdle = (): void => {
    for (const [address, known] of servers) {
      const kept = known.filter(({ isUsed, calls }) => isUsed || calls > 0)
      for (const one of known) {
        if (!kept.includes(one)) one.connection.close()
        one.isUsed = one.calls > 0
      }
      if (kept.length === 0) servers.delete(address)
      else servers.set(address, kept)
    }
    sweep = servers.size === 0 ? undefined : world.clock.setTimer(IDLE_MS, closeIdle)
  }

  const connect = (address: Address, others: Counted[]): Counted => {
    const hasSums = wantsSums()
    const plain = createServerConnection(hasSums ? summed : world, address, tls, DIAL_MS)
    const connection = options.listeners?.peers === undefined ? plain : asMember(plain, clusterKey)
    const added = { connection, hasSums, calls: 0, isUsed: true }
    others.push(added)
    return added
  }

  return {
    lineTo(address) {
      const hasSums = wantsSums()
      const known = (servers.get(address) ?? []).filter((one) => {
        const isOver = one.hasSums !== hasSums && one.calls === 0
        if (isOver) one.connection.close()
        return !isOver
      })
      servers.set(address, known)
      const counted = known.find((one) => one.hasSums === hasSums && one.calls < MAX_CALLS) ?? connect(address, known)
      counted.calls++
      counted.isUsed = true
      if (!isClosed) sweep ??= world.clock.setTimer(IDLE_MS, closeIdle)
      return { connection: counted.connection, release: () => void counted.calls-- }
    },
    close() {
      isClosed = true
      sweep?.cancel()
      for (const { connection } of Array.from(servers.values()).flat()) connection.close()
    },
  }
}
