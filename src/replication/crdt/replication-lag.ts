/** Replication lag as seen from this replica: how many changes each replica lacks, and for how long. */
import type { Change, VersionVector } from '../../protocol/wire/index.ts'
import { newestOf } from './anti-entropy.ts'
import type { Freshness } from './bounded-staleness.ts'
import type { CrdtState } from './state.ts'
import type { ReplicaLag } from './types.ts'
import { covers, countMissing, union } from './version-vector.ts'
import { deleteWhere, type MemberId } from '../../platform/base/index.ts'

/**
 * Limit on remembered peer version vectors that this replica has yet to reach. Beyond it, every second one is dropped.
 */
const MAX_PENDING_VECTORS = 16

export interface LagTracker {
  /** Returns the last known lag of each replica, this one first, without polling peers. */
  known(): readonly ReplicaLag[]
  /** Polls peers for their version vectors and calls back within a second with each replica's lag, this one first. */
  measure(done: (copies: readonly ReplicaLag[]) => void): void
  /** Records a version vector reported by a peer. */
  heard(from: MemberId, vector: VersionVector): void
  /** Records that a peer has the changes that it sent to this replica. */
  sent(from: MemberId, changes: readonly Change[]): void
  onDown(peer: MemberId): void
}

type PeerProgress = {
  readonly vector: VersionVector
  readonly atMs: number
  readonly isAway: boolean
  /** The peer's version vectors that this replica has yet to reach, oldest first, with their arrival times. */
  readonly owed: readonly { readonly vector: VersionVector; readonly atMs: number }[]
}

export function createLagTracker(state: CrdtState, freshness: Pick<Freshness, 'survey' | 'lastMs'>): LagTracker {
  const { world, peers } = state.environment
  const others = new Map<MemberId, PeerProgress>()
  const openedMs = world.clock.monotonicMs()

  /** Age of the oldest local change that `vector` lacks. */
  const lackedFor = (vector: VersionVector, nowMs: number): number =>
    nowMs - (state.marks.find((mark) => !covers(vector, mark.vector))?.atMs ?? nowMs)

  /**
   * Count lag against current peers only: a deleted replica may have had changes that no other can ever catch up with.
   */
  const listed = (): readonly (readonly [MemberId, PeerProgress])[] => {
    const ids = new Set(peers())
    return Array.from(others).filter(([id]) => ids.has(id))
  }
  const allOf = (copies: ReturnType<typeof listed>): VersionVector =>
    copies.reduce((sum: VersionVector, [, { vector }]) => union(sum, vector), state.vector)

  const own = (copies: ReturnType<typeof listed>, nowMs: number): ReplicaLag => {
    const lacks = countMissing(state.vector, allOf(copies))
    const since = copies.map(([id, { vector }]) =>
      covers(state.vector, vector) ? nowMs : (freshness.lastMs(id) ?? openedMs),
    )
    return { server: undefined, lacks, behindMs: lacks === 0 ? 0 : nowMs - Math.min(nowMs, ...since), awayMs: 0 }
  }

  const copiesOf = (all: VersionVector, nowMs: number): readonly ReplicaLag[] =>
    peers().map((server) => {
      const heard = others.get(server)
      if (heard === undefined) return { server, lacks: undefined, behindMs: 0, awayMs: nowMs - openedMs }
      const { vector, atMs, isAway } = heard
      const awayMs = isAway ? nowMs - atMs : 0
      return { server, lacks: countMissing(vector, all), behindMs: lackedFor(vector, nowMs), awayMs }
    })
  const isMissing = ({ vector }: { readonly vector: VersionVector }): boolean => !covers(state.vector, vector)

  return {
    known() {
      const nowMs = world.clock.monotonicMs()
      const copies = listed()
      const all = allOf(copies)
      const since = copies.flatMap(([, { owed }]) => owed.find(isMissing)?.atMs ?? [])
      const behindMs = nowMs - Math.min(nowMs, ...since)
      return [
        { server: undefined, lacks: countMissing(state.vector, all), behindMs, awayMs: 0 },
        ...copiesOf(all, nowMs),
      ]
    },
    measure(done) {
      freshness.survey(() => {
        const nowMs = world.clock.monotonicMs()
        const copies = listed()
        done([own(copies, nowMs), ...copiesOf(allOf(copies), nowMs)])
      })
    },
    heard(from, vector) {
      const atMs = world.clock.monotonicMs()
      if (!others.has(from)) deleteWhere(others, (other) => !peers().includes(other))
      // Forget the peer's earlier version vectors that its current one does not cover: it may have restarted empty.
      const before = (others.get(from)?.owed ?? []).filter((one) => isMissing(one) && covers(vector, one.vector))
      const owed = isMissing({ vector }) ? [...before, { vector, atMs }] : before
      const kept = owed.length > MAX_PENDING_VECTORS ? owed.filter((_, place) => place % 2 === 0) : owed
      others.set(from, { vector, atMs, isAway: false, owed: kept })
    },
    sent(from, changes) {
      const heard = others.get(from)
      if (heard !== undefined) others.set(from, { ...heard, vector: union(heard.vector, newestOf(changes)) })
    },
    onDown(peer) {
      const heard = others.get(peer)
      if (heard !== undefined) others.set(peer, { ...heard, atMs: world.clock.monotonicMs(), isAway: true })
    },
  }
}
