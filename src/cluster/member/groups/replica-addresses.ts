/**
 * Maps replica ids to servers. Raft addresses replicas, whose ids are never reused, so a stale acknowledgement cannot
 * be credited to a newer replica on the same server.
 *
 * The mapping comes from the catalogue, which is stale on a server partitioned from the home group. Its spaces must
 * still elect leaders, so votes and heartbeats for an unlisted replica are broadcast, and the reply reveals its server.
 */
import type { GroupId, MemberId } from '../../../platform/base/index.ts'
import type { RaftMessage } from '../../../raft/index.ts'
import type { Transport } from '../../../replication/replica/index.ts'
import type { SpaceRecord } from '../../../protocol/wire/index.ts'

export interface ReplicaAddresses {
  /** The server hosting the replica, if known. */
  serverOf(replica: MemberId): MemberId | undefined
  replicaAt(server: MemberId): MemberId | undefined
  /**
   * Whether to accept a message that `server` sends on behalf of the given replica. Records the server of a replica
   * missing from the catalogue.
   */
  accepts(server: MemberId, replica: MemberId): boolean
  /** Servers that may host a replica missing from the catalogue. */
  candidateServers(): readonly MemberId[]
}

export type ReplicaAddressesContext = {
  readonly group: GroupId
  readonly spaces: () => readonly SpaceRecord[]
  /** Ids of replicas permanently removed from the group. */
  readonly removed: () => ReadonlySet<MemberId>
  readonly peers: () => readonly MemberId[]
}

/** Maps a space's replica ids to servers. Once the space is deleted, no id resolves. */
export function createReplicaAddresses({ group, spaces, removed, peers }: ReplicaAddressesContext): ReplicaAddresses {
  let cachedSpaces: readonly SpaceRecord[] | undefined
  let record: SpaceRecord | undefined
  /** By server, replicas that sent a message but are missing from the catalogue. */
  const unlisted = new Map<MemberId, MemberId>()
  const listed = (): SpaceRecord['copies'] => {
    const currentSpaces = spaces()
    if (currentSpaces !== cachedSpaces) {
      const next = currentSpaces.find(({ number }) => number === group)
      // The space's new catalogue record may list newer replicas on the same servers, so forget the learned locations.
      // Live replicas are learned again.
      if (next !== record) unlisted.clear()
      record = next
    }
    cachedSpaces = currentSpaces
    return record?.copies ?? []
  }
  // The id of the replica that the catalogue lists on a server. If there are several, the last is the newest.
  const listedAt = (server: MemberId): MemberId | undefined =>
    listed().findLast((replica) => replica.server === server)?.id

  return {
    serverOf(replica) {
      const server = listed().find(({ id }) => id === replica)?.server
      return server ?? Array.from(unlisted).find(([, id]) => id === replica)?.[0]
    },
    replicaAt(server) {
      const replica = listedAt(server)
      return unlisted.get(server) ?? replica
    },
    accepts(server, replica) {
      if (listedAt(server) === replica) {
        unlisted.delete(server)
        return true
      }
      if (record === undefined || listed().some(({ id }) => id === replica) || removed().has(replica)) return false
      unlisted.set(server, replica)
      return true
    },
    candidateServers: () => (listed().length === 0 ? [] : peers()),
  }
}

/**
 * Raft messages that are broadcast if the recipient's server is unknown: they are small and need a reply. Other types
 * follow a reply or are retried.
 */
const BROADCAST_TYPES: ReadonlySet<RaftMessage['type']> = new Set(['vote', 'heartbeat'])

/** Wraps a server-addressed transport so that it addresses replicas. */
export function throughServers(transport: Transport, { serverOf, candidateServers }: ReplicaAddresses): Transport {
  return {
    sendRaft(to, message) {
      const server = serverOf(to)
      if (server !== undefined) transport.sendRaft(server, message)
      else if (BROADCAST_TYPES.has(message.type))
        for (const candidate of candidateServers()) transport.sendRaft(candidate, message)
    },
    sendControl(to, frame) {
      const server = serverOf(to)
      return server === undefined ? 'down' : transport.sendControl(server, frame)
    },
    sendBulk(to, frame) {
      const server = serverOf(to)
      return server === undefined ? 'down' : transport.sendBulk(server, frame)
    },
  }
}
