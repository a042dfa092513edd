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
  lastKnown(): readonly ReplicaLag[]
  /** Polls peers for their version vectors and calls back within a second with each replica's lag, this one first. */
  measure(done: (replicas: readonly ReplicaLag[]) => void): void
  /** Records a version vector reported by a peer. */
  onPeerVector(from: MemberId, vector: VersionVector): void
  /** Records that a peer has the changes that it sent to this replica. */
  onChanges(from: MemberId, changes: readonly Change[]): void
  onDown(peer: MemberId): void
}

type PeerProgress = {
  readonly vector: VersionVector
  readonly atMs: number
  readonly isAway: boolean
  /** The peer's version vectors that this replica has yet to reach, oldest first, with their arrival times. */
  readonly uncovered: readonly { readonly vector: VersionVector; readonly atMs: number }[]
}

export function createLagTracker(state: CrdtState, freshness: Pick<Freshness, 'survey' | 'lastMs'>): LagTracker {
  const { world, peers } = state.environment
  const peerProgress = new Map<MemberId, PeerProgress>()
  const openedMs = world.clock.monotonicMs()

  /** Age of the oldest local change that `vector` lacks. */
  const lagMsOf = (vector: VersionVector, nowMs: number): number =>
    nowMs - (state.marks.find((mark) => !covers(vector, mark.vector))?.atMs ?? nowMs)

  /**
   * Count lag against current peers only: a deleted replica may have had changes that no other can ever catch up with.
   */
  const listed = (): readonly (readonly [MemberId, PeerProgress])[] => {
    const ids = new Set(peers())
    return Array.from(peerProgress).filter(([id]) => ids.has(id))
  }
  const unionOf = (replicas: ReturnType<typeof listed>): VersionVector =>
    replicas.reduce((sum: VersionVector, [, { vector }]) => union(sum, vector), state.vector)

  const ownLag = (replicas: ReturnType<typeof listed>, nowMs: number): ReplicaLag => {
    const lacks = countMissing(state.vector, unionOf(replicas))
    const since = replicas.map(([id, { vector }]) =>
      covers(state.vector, vector) ? nowMs : (freshness.lastMs(id) ?? openedMs),
    )
    return { server: undefined, lacks, behindMs: lacks === 0 ? 0 : nowMs - Math.min(nowMs, ...since), awayMs: 0 }
  }

  const peerLags = (newest: VersionVector, nowMs: number): readonly ReplicaLag[] =>
    peers().map((server) => {
      const progress = peerProgress.get(server)
      if (progress === undefined) return { server, lacks: undefined, behindMs: 0, awayMs: nowMs - openedMs }
      const { vector, atMs, isAway } = progress
      const awayMs = isAway ? nowMs - atMs : 0
      return { server, lacks: countMissing(vector, newest), behindMs: lagMsOf(vector, nowMs), awayMs }
    })
  const isMissing = ({ vector }: { readonly vector: VersionVector }): boolean => !covers(state.vector, vector)

  return {
    lastKnown() {
      const nowMs = world.clock.monotonicMs()
      const replicas = listed()
      const newest = unionOf(replicas)
      const since = replicas.flatMap(([, { uncovered }]) => uncovered.find(isMissing)?.atMs ?? [])
      const behindMs = nowMs - Math.min(nowMs, ...since)
      return [
        { server: undefined, lacks: countMissing(state.vector, newest), behindMs, awayMs: 0 },
        ...peerLags(newest, nowMs),
      ]
    },
    measure(done) {
      freshness.survey(() => {
        const nowMs = world.clock.monotonicMs()
        const replicas = listed()
        done([ownLag(replicas, nowMs), ...peerLags(unionOf(replicas), nowMs)])
      })
    },
    onPeerVector(from, vector) {
      const atMs = world.clock.monotonicMs()
      if (!peerProgress.has(from)) deleteWhere(peerProgress, (other) => !peers().includes(other))
      // Forget the peer's earlier version vectors that its current one does not cover: it may have restarted empty.
      const before = (peerProgress.get(from)?.uncovered ?? []).filter(
        (report) => isMissing(report) && covers(vector, report.vector),
      )
      const uncovered = isMissing({ vector }) ? [...before, { vector, atMs }] : before
      const thinned =
        uncovered.length > MAX_PENDING_VECTORS ? uncovered.filter((_, index) => index % 2 === 0) : uncovered
      peerProgress.set(from, { vector, atMs, isAway: false, uncovered: thinned })
    },
    onChanges(from, changes) {
      const progress = peerProgress.get(from)
      if (progress !== undefined)
        peerProgress.set(from, { ...progress, vector: union(progress.vector, newestOf(changes)) })
    },
    onDown(peer) {
      const progress = peerProgress.get(peer)
      if (progress !== undefined) peerProgress.set(peer, { ...progress, atMs: world.clock.monotonicMs(), isAway: true })
    },
  }
}
