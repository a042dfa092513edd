/**
 * Lets followers that a majority does not need get small appends a moment later, several together. A commit needs only
 * the quickest followers, and each append costs every receiver two wake-ups and a write to its disk. Raft allows any
 * order of sending, so an acknowledged entry is on a majority of disks as always. Only the further copies come later.
 *
 * Promises: (1) nothing is held back for longer than `delayMs`, and nothing after a pause of that length; (2) as many
 * followers as a majority needs get everything at once, and one of those that get it at once is as far from the leader
 * as any; (3) a follower does not count for that while it takes three times as long as usual; (4) nothing is held back
 * during a change of members or of the leader, or from a follower whose clients wait.
 */
import type { MemberId } from '../base/index.ts'
import type { Core } from './core.ts'
import type { Progress } from './progress.ts'
import { isPaused } from './progress.ts'

/** A follower counts as late if it has not answered an append within so many of its usual times. */
const LATE_AFTER = 3
/** More than this is sent at once, because writing it takes longer than waking the follower. */
const MOST_HELD_BYTES = 16_384

/** Returns until when the leader sends no entries to this follower, or undefined if it sends them now. */
export function heldUntil(core: Core, peer: Progress): number | undefined {
  const { spares } = core.options
  if (spares === undefined || peer.state !== 'replicate' || peer.next > core.log.lastIndex) return undefined
  const dueMs = peer.sentMs + spares.delayMs
  if (core.now >= dueMs || core.now < peer.awaitedUntilMs) return undefined
  if (core.proposedBytes - peer.sentBytes > MOST_HELD_BYTES) return undefined
  if (core.transfer !== undefined || core.log.configIndex > core.commit) return undefined
  const untilMs = Math.min(dueMs, coveredUntil(core, peer, spares.distanceTo))
  return untilMs > core.now ? untilMs : undefined
}

/** Returns until when quicker followers make this one needless, if they answer nothing more. */
function coveredUntil(core: Core, peer: Progress, distanceTo: (id: MemberId) => number | undefined): number {
  const { voters, votersOutgoing } = core.log.config
  if (votersOutgoing.length > 0 || !voters.includes(peer.id)) return Number.NEGATIVE_INFINITY
  let quicker = 0
  let farthest = -1
  let untilMs = Number.POSITIVE_INFINITY
  for (const other of core.progress.values()) {
    if (!isQuicker(other, peer) || !voters.includes(other.id)) continue
    if (other.state !== 'replicate' || isPaused(other, core.options)) continue
    const lateMs = (other.inflight[0]?.sentMs ?? Number.POSITIVE_INFINITY) + LATE_AFTER * other.usualMs
    if (lateMs <= core.now) continue
    quicker++
    farthest = Math.max(farthest, distanceTo(other.id) ?? -1)
    untilMs = Math.min(untilMs, lateMs)
  }
  const needed = Math.floor(voters.length / 2) + (voters.includes(core.id) ? 0 : 1)
  const isCovered = quicker >= needed && farthest >= (distanceTo(peer.id) ?? Number.POSITIVE_INFINITY)
  return isCovered ? untilMs : Number.NEGATIVE_INFINITY
}

/** A follower whose time is not known yet is quicker than none. */
function isQuicker(one: Progress, other: Progress): boolean {
  if (one.usualMs === Number.POSITIVE_INFINITY) return false
  return one.usualMs < other.usualMs || (one.usualMs === other.usualMs && one.id < other.id)
}
