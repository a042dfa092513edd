/**
 * The leader's ReadIndex bookkeeping (dissertation 6.4): heartbeat rounds, their acknowledgements, and the reads that
 * each round confirms.
 *
 * Guarantees: (1) a read is released only by a round that started after it was requested; (2) at most `MAX_READS` reads
 * wait, and send times are kept only while a leader lease may depend on them.
 */
import type { LogIndex, MemberId, Writable } from '../platform/base/index.ts'

type ReadRequest = { readonly from: MemberId; readonly context: number }
type PendingRead = ReadRequest & { readonly index: LogIndex; readonly round: number }

export const MAX_READS = 10_000

export interface LeaderReads {
  /** The number of the newest heartbeat round sent. */
  readonly round: number
  hasRequested(): boolean
  /** The heartbeat round that confirms the oldest waiting read, or undefined if no read waits. */
  oldestRound(): number | undefined
  /** Queues a ReadIndex request. Returns false if `MAX_READS` are already waiting. */
  request(from: MemberId, context: number): boolean
  /** Assigns all queued reads to the next heartbeat round, with `index` as their read index. */
  begin(index: LogIndex): void
  /** Starts a heartbeat round. `requestsLease`: it requests a leader lease (`leader-lease.ts`). */
  nextRound(now: number, requestsLease: boolean): number
  /** Records a heartbeat reply. `isPromised`: the member also granted the requested lease. */
  ack(from: MemberId, round: number, isPromised: boolean): void
  ackedBy(id: MemberId): number
  /** Send time of the latest heartbeat for which this member granted a lease, or -Infinity. */
  leaseGrantedAt(id: MemberId): number
  /** Removes and returns the reads confirmed by a quorum's acknowledgement of heartbeat rounds up to `quorumRound`. */
  confirm(quorumRound: number): readonly PendingRead[]
  drain(): readonly ReadRequest[]
}

const NONE: readonly PendingRead[] = []

/**
 * Creates the leader's ReadIndex queue. `keepMs` is how long a heartbeat round's send time is kept for the leader
 * lease.
 */
export function createLeaderReads(keepMs: number): LeaderReads {
  let requested: ReadRequest[] = []
  /** Reads that wait for a quorum to acknowledge their heartbeat round, in ascending order of rounds. */
  let pending: PendingRead[] = []
  const acked = new Map<MemberId, number>()
  const grantedMs = new Map<MemberId, number>()
  /** `sent[i]` is the send time of heartbeat round `firstSent + i`, or -Infinity if it requested no leader lease. */
  let sent: number[] = []
  let firstSent = 1
  const reads: Writable<LeaderReads> = {
    round: 0,
    hasRequested: () => requested.length > 0,
    oldestRound: () => pending[0]?.round,
    request(from, context) {
      if (requested.length + pending.length >= MAX_READS) return false
      requested.push({ from, context })
      return true
    },
    begin(index) {
      for (const { from, context } of requested) pending.push({ from, context, index, round: reads.round + 1 })
      requested = []
    },
    nextRound(now, requestsLease) {
      reads.round++
      let old = 0
      while (old < sent.length && (sent[old] as number) < now - keepMs) old++
      // Old heartbeat send times are removed in batches, so that a round's cost does not grow with their number.
      if (old > 64 || old === sent.length) {
        sent = sent.slice(old)
        firstSent += old
      }
      sent.push(requestsLease ? now : Number.NEGATIVE_INFINITY)
      return reads.round
    },
    ack(from, ackedRound, isPromised) {
      if (ackedRound > reads.round) return
      if (ackedRound > (acked.get(from) ?? 0)) acked.set(from, ackedRound)
      const sentMs = isPromised ? sent[ackedRound - firstSent] : undefined
      if (sentMs !== undefined && sentMs > reads.leaseGrantedAt(from)) grantedMs.set(from, sentMs)
    },
    ackedBy: (id) => acked.get(id) ?? 0,
    leaseGrantedAt: (id) => grantedMs.get(id) ?? Number.NEGATIVE_INFINITY,
    confirm(quorumRound) {
      const first = pending[0]
      if (first === undefined || first.round > quorumRound) return NONE
      let released = 1
      while (released < pending.length && (pending[released] as PendingRead).round <= quorumRound) released++
      const done = pending.slice(0, released)
      pending = pending.slice(released)
      return done
    },
    drain() {
      const all = [...requested, ...pending]
      requested = []
      pending = []
      return all
    },
  }
  return reads
}
