/**
 * Counts leader changes, and notifies listeners after several election timeouts without a leader, so that watches can
 * fail over.
 */
import type { Failure, MemberId, Term } from '../../../platform/base/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import type { OwnerLease } from '../../../replication/replica/index.ts'

/** Election timeouts without a leader before listeners are notified, as in etcd. */
const GRACE_TIMEOUTS = 3

export interface Leaderless {
  changed(leader: MemberId | undefined, term: Term): void
  /** Leader changes seen. Failed elections do not count, nor does finding the same term's leader again. */
  readonly changes: number
  /** Calls `lost` whenever the leader has been unknown for too long. Returns an unsubscribe function. */
  on(onLost: () => void): () => void
  close(): void
}

export function createLeaderless(world: World, electionTimeoutMs: number): Leaderless {
  const listeners = new Set<() => void>()
  let timer: Timer | undefined
  let countedTerm: Term | undefined
  let changes = 0
  return {
    get changes() {
      return changes
    },
    changed(leader, term) {
      if (leader !== undefined) {
        if (term !== countedTerm) changes++
        countedTerm = term
        timer?.cancel()
        timer = undefined
        return
      }
      timer ??= world.clock.setTimer(electionTimeoutMs * GRACE_TIMEOUTS, () => {
        timer = undefined
        for (const onLost of Array.from(listeners)) onLost()
      })
    },
    on(onLost) {
      // Wrap the callback, so that the same function can be subscribed twice.
      const listener = (): void => onLost()
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    close() {
      timer?.cancel()
      listeners.clear()
    },
  }
}

type LeaderLoss = { onLeaderless(onLost: () => void): () => void; ownerLeaseLoss(): Failure | undefined }

/** A server without its owner lease counts as leaderless: like a partitioned follower, it may miss writes. */
export function leaderLossOf(leaderless: Leaderless, ownerLease: OwnerLease | undefined): LeaderLoss {
  return {
    ownerLeaseLoss: () => ownerLease?.loss(),
    onLeaderless(onLost) {
      const stopForLeader = leaderless.on(onLost)
      if (ownerLease === undefined) return stopForLeader
      const stopForLease = ownerLease.onUpdate(() => {
        if (ownerLease.loss() !== undefined) onLost()
      })
      return () => {
        stopForLeader()
        stopForLease()
      }
    },
  }
}
