/**
 * Replica management for spaces: creates, moves and deletes this server's replicas to match the catalogue, and
 * rebalances replicas and leaders. Start with `server.ts`.
 *
 * Guarantees: (1) a replica is recorded on disk before it votes or acknowledges, and is never created twice; (2) a
 * replica is deleted only after the home group confirms that it is unwanted, and in an available space only after its
 * writes are replicated; (3) a space with a quorum (if available: any replica) keeps serving while the home group has
 * none; (4) moves are small steps that any later leader can resume. Never: speaks a client protocol, or decides cluster
 * membership. Source: docs/internals/sharding.md and docs/internals/crdts.md.
 */
export type { AvailableReplica } from './available-replicas.ts'
export { type ValueAccess, type ValueUsers, createValueUsers } from './available-auth.ts'
export { type Server, openServer } from './server.ts'
export { type Spaces, unknownSpace } from './spaces.ts'
export { shardedSpaceError } from './sharding/sharded-spaces.ts'
export type { RefreshPeer } from './context.ts'
export type { CallShard } from './sharding/resolver.ts'
export type { ShardAuth } from './sharding/shard-auth.ts'
export type { Scaling } from './scaling.ts'
export type { ReplicaView } from './failure-margins.ts'
