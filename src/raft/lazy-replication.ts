/**
 * Lazy replication: small appends to followers outside the fastest quorum are delayed and batched, because each costs
 * its receiver two wake-ups and a disk write. Commits still need a quorum on disk; only the extra replicas lag.
 *
 * Guarantees: (1) no entry is delayed longer than `delayMs`, and none after an idle period of that length; (2) enough
 * followers for a quorum get every append at once, one of them at least as distant from the leader as any delayed one;
 * (3) a follower at three times its usual latency does not count for that; (4) nothing is delayed during a membership
 * change or leader transfer, or for a follower with waiting clients.
 */
import type { MemberId } from '../platform/base/index.ts'
import type { Core } from './core.ts'
import { isPaused, type Progress } from './progress.ts'

/**
 * A follower counts as late for lazy replication once an append is unacknowledged for this multiple of its usual
 * latency.
 */
const LATE_AFTER = 3
/** Above this size appends are not delayed: the write costs more than waking the follower. */
const MAX_DELAYED_BYTES = 16_384
/**
 * In this final fraction of the lazy replication delay, any other activity flushes the delayed appends, saving a timer
 * wake-up.
 */
const FLUSH_WINDOW_SHARE = 0.2

/** Returns until when appends and commits to this follower are delayed, or undefined to send them now. */
export function delayAppendsUntil(core: Core, peer: Progress): number | undefined {
  const { spares } = core.options
  const { heldSinceMs } = peer
  peer.heldSinceMs = undefined
  if (spares === undefined || peer.state !== 'replicate') return undefined
  const hasEntries = peer.next <= core.log.lastIndex
  // Delay a commit-only message too if the last append was delayed: under continuous writes, the next append carries
  // it.
  if (!hasEntries && !(peer.wasHeld && peer.sentCommit < core.commit && peer.match >= core.commit)) return undefined
  const isInTime =
    heldSinceMs === undefined
      ? core.now < peer.sentMs + spares.delayMs
      : core.now < heldSinceMs + spares.delayMs * (1 - FLUSH_WINDOW_SHARE)
  if (isInTime && mayWait(core, peer) && isOutsideQuorum(core, peer, spares.distanceTo)) {
    peer.heldSinceMs = heldSinceMs ?? core.now
    return peer.heldSinceMs + spares.delayMs
  }
  peer.wasHeld = hasEntries && heldSinceMs !== undefined
  return undefined
}

function mayWait(core: Core, peer: Progress): boolean {
  if (core.now < peer.awaitedUntilMs || core.proposedBytes - peer.sentBytes > MAX_DELAYED_BYTES) return false
  return core.transfer === undefined && core.log.configIndex <= core.commit
}

/** Whether faster followers form a quorum without this one. */
function isOutsideQuorum(core: Core, peer: Progress, distanceTo: (id: MemberId) => number | undefined): boolean {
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
  return now - (peer.inflight[0]?.sentMs ?? now) <= LATE_AFTER * peer.latencyMs
}

/** Compares append latency. A follower without a latency estimate is never the faster one. */
function isQuicker(one: Progress, other: Progress): boolean {
  if (one.latencyMs === Number.POSITIVE_INFINITY) return false
  return one.latencyMs < other.latencyMs || (one.latencyMs === other.latencyMs && one.id < other.id)
}
