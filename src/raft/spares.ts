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
/** In this last share of the delay, any turn sends what is held back, so that as a rule no timer has to wake the leader. */
const LAST_SHARE = 0.2

/** Returns until when the leader sends no entries and no commits to this follower, or undefined if it sends them now. */
export function holdBack(core: Core, peer: Progress): number | undefined {
  const { spares } = core.options
  const { heldSinceMs } = peer
  peer.heldSinceMs = undefined
  if (spares === undefined || peer.state !== 'replicate') return undefined
  const hasEntries = peer.next <= core.log.lastIndex
  // While writes go on, the next entries tell the commit as well.
  if (!hasEntries && !(peer.wasHeld && peer.toldCommit < core.commit && peer.match >= core.commit)) return undefined
  const isInTime =
    heldSinceMs === undefined
      ? core.now < peer.sentMs + spares.delayMs
      : core.now < heldSinceMs + spares.delayMs * (1 - LAST_SHARE)
  if (isInTime && mayWait(core, peer) && isCovered(core, peer, spares.distanceTo)) {
    peer.heldSinceMs = heldSinceMs ?? core.now
    return peer.heldSinceMs + spares.delayMs
  }
  peer.wasHeld = hasEntries && heldSinceMs !== undefined
  return undefined
}

function mayWait(core: Core, peer: Progress): boolean {
  if (core.now < peer.awaitedUntilMs || core.proposedBytes - peer.sentBytes > MOST_HELD_BYTES) return false
  return core.transfer === undefined && core.log.configIndex <= core.commit
}

/** Returns whether quicker followers make this one needless for a commit. */
function isCovered(core: Core, peer: Progress, distanceTo: (id: MemberId) => number | undefined): boolean {
  const { voters, votersOutgoing } = core.log.config
  if (votersOutgoing.length > 0 || !voters.includes(peer.id)) return false
  let quicker = 0
  let farthest = -1
  for (const other of core.progress.values()) {
    if (!isQuicker(other, peer) || !voters.includes(other.id) || !isPrompt(core, other)) continue
    quicker++
    farthest = Math.max(farthest, distanceTo(other.id) ?? -1)
  }
  const needed = Math.floor(voters.length / 2) + (voters.includes(core.id) ? 0 : 1)
  return quicker >= needed && farthest >= (distanceTo(peer.id) ?? Number.POSITIVE_INFINITY)
}

function isPrompt({ now, options }: Core, peer: Progress): boolean {
  if (peer.state !== 'replicate' || isPaused(peer, options)) return false
  return now - (peer.inflight[0]?.sentMs ?? now) <= LATE_AFTER * peer.usualMs
}

/** A follower whose time is not known yet is quicker than none. */
function isQuicker(one: Progress, other: Progress): boolean {
  if (one.usualMs === Number.POSITIVE_INFINITY) return false
  return one.usualMs < other.usualMs || (one.usualMs === other.usualMs && one.id < other.id)
}
