/**
 * Replica lifecycle: `joining`, `stays`, `leaving`, then removal from the list. Who may remove a replica, and when,
 * differs:
 *
 * | replica of      | removed by                                 | condition                                                      |
 * | --------------- | ------------------------------------------ | -------------------------------------------------------------- |
 * | strong space    | its group's leader (spaces/regroup)        | the group has permanently removed its id                       |
 * | available space | its own server (spaces/available-moves)    | the remaining replicas have acknowledged all its writes        |
 * | placement group | a remaining server (`settled` in shards)   | enough remaining replicas ran anti-entropy since the last join |
 */
import type { MemberId } from '../../platform/base/index.ts'
import type { CopyReason, SpaceCopy } from '../../protocol/wire/index.ts'

export type Copies = readonly SpaceCopy[]

/** Adds a joining replica on server `to`, replacing any replica that is leaving it. */
export function joins(copies: Copies, to: MemberId, reason: CopyReason, drawId: () => MemberId): Copies {
  return [...copies.filter(({ server }) => server !== to), { id: drawId(), server: to, state: 'joining', reason }]
}

/** Marks a replica as caught up. */
export function stays<Copy extends SpaceCopy>(copies: readonly Copy[], one: Copy): readonly Copy[] {
  return copies.map((copy) => (copy === one ? { ...copy, state: 'stays' } : copy))
}

export function leaves(copies: Copies, one: SpaceCopy, reason: CopyReason): Copies {
  return copies.map((copy) => (copy === one ? { ...copy, state: 'leaving', reason } : copy))
}

/** Marks replica `from` as leaving and adds a joining one on server `to`. */
export function moves(
  copies: Copies,
  from: SpaceCopy,
  to: MemberId,
  reason: CopyReason,
  drawId: () => MemberId,
): Copies {
  return joins(leaves(copies, from, reason), to, reason, drawId)
}
