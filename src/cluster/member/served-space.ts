/** The view of a local space replica that the APIs need. */
import type { ClusterId, MemberId, SpaceId } from '../../platform/base/index.ts'
import type { Replica } from '../../replication/replica/index.ts'
import type { Leaderless } from './groups/leaderless.ts'

export type ServedSpace = {
  readonly name: string
  /** The cluster id in this space's response headers. */
  readonly clusterId: ClusterId
  readonly space: SpaceId
  readonly replica: Replica
  readonly leaderless: Leaderless
  /** Maps a replica id to its server. In the home group the two ids are equal. */
  readonly serverOf: (replica: MemberId) => MemberId | undefined
  /** Maps a server to its replica's id. */
  readonly replicaAt: (server: MemberId) => MemberId | undefined
  /** The space's size as reported by its leader, or undefined until measured. */
  readonly sizeBytes: () => number | undefined
  /** Shards only: whether one partition key holds nearly all data, so that no split can help. */
  readonly hasFullPartitionKey?: () => boolean
  /** Whether this replica is a learner awaiting promotion. */
  readonly isJoining: () => boolean
}
