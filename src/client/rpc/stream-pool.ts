/**
 * A connection pool for long-lived streams, which would otherwise use up the stream limit of the connections for unary
 * calls. It grows as needed.
 */
import type { ServerConnection } from './connection.ts'
import type { StreamServers } from './failover-stream.ts'

/** A common limit on concurrent streams per connection in proxies. */
const MAX_STREAMS_PER_CONNECTION = 100

/** A reservation for one stream on a pooled connection to any server. Call `release` after use. */
export type StreamSlot = { readonly servers: StreamServers; readonly release: () => void }

export interface StreamPool {
  take(): StreamSlot
  close(): void
}

type Group = { readonly servers: StreamServers; readonly connections: readonly ServerConnection[]; taken: number }

/** Creates the stream connection pool. `connect` returns a new set of connections to the same servers, in order. */
export function createStreamPool(servers: StreamServers, connect: () => readonly ServerConnection[]): StreamPool {
  const groups = new Set<Group>()
  const closeAll = (group: Group): void => {
    groups.delete(group)
    for (const connection of group.connections) connection.close()
  }
  const groupWithRoom = (): Group => {
    for (const group of groups) if (group.taken < MAX_STREAMS_PER_CONNECTION) return group
    const connections = connect()
    const group = { servers: { ...servers, connections }, connections, taken: 0 }
    groups.add(group)
    return group
  }

  return {
    take() {
      const group = groupWithRoom()
      group.taken++
      const release = (): void => {
        // Close idle connections, but keep the last set for the next stream.
        if (--group.taken === 0 && groups.size > 1) closeAll(group)
      }
      return { servers: group.servers, release }
    },
    close() {
      for (const group of Array.from(groups)) closeAll(group)
    },
  }
}
