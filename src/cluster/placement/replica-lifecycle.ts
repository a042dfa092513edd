/**
 * Replica lifecycle: `joining`, `stays` (caught up), `leaving`, then removal from the replica list. Who may remove a
 * replica, and when, differs:
 *
 * | replica of      | removed by                                 | condition                                                      |
 * | --------------- | ------------------------------------------ | -------------------------------------------------------------- |
 * | strong space    | its group's leader (spaces/reconfigure)    | the group has permanently removed its id                       |
 * | available space | its own server (spaces/available-moves)    | the remaining replicas have acknowledged all its writes        |
 * | placement group | a remaining server (placement-groups/)     | enough remaining replicas ran anti-entropy since the last join |
 */
import type { MemberId } from '../../platform/base/index.ts'
import type { ReplicaReason, SpaceReplica } from '../../protocol/wire/index.ts'

export type ReplicaList = readonly SpaceReplica[]

/** Adds a joining replica on server `to`, replacing any replica that is leaving it. */
export function addJoining(
  copies: ReplicaList,
  to: MemberId,
  reason: ReplicaReason,
  drawId: () => MemberId,
): ReplicaList {
  return [...copies.filter(({ server }) => server !== to), { id: drawId(), server: to, state: 'joining', reason }]
}

/** Marks a replica as caught up. */
export function markCaughtUp<Copy extends SpaceReplica>(copies: readonly Copy[], target: Copy): readonly Copy[] {
  return copies.map((replica) => (replica === target ? { ...replica, state: 'stays' } : replica))
}

export function markLeaving(copies: ReplicaList, target: SpaceReplica, reason: ReplicaReason): ReplicaList {
  return copies.map((replica) => (replica === target ? { ...replica, state: 'leaving', reason } : replica))
}

/** Marks replica `from` as leaving and adds a joining one on server `to`. */
export function moveReplica(
  copies: ReplicaList,
  from: SpaceReplica,
  to: MemberId,
  reason: ReplicaReason,
  drawId: () => MemberId,
): ReplicaList {
  return addJoining(markLeaving(copies, from, reason), to, reason, drawId)
}
