/**
 * Bounded staleness for reads. While a read waits, the replica probes each peer for its version vector. Once it covers
 * that vector, it has everything the peer had when the probe was sent.
 *
 * Guarantees: (1) `within` succeeds only if this replica has every write that any peer had at the given time; (2) only
 * the local clock is used; (3) at most one probe per peer is in flight, however many reads wait.
 */
import type { VersionVector } from '../../protocol/wire/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { CrdtState } from './state.ts'
import { covers } from './version-vector.ts'
import { deleteWhere, type MemberId } from '../../platform/base/index.ts'

/** How long a read waits for peers' version vectors and the writes they cover. */
const PROBE_TIMEOUT_MS = 1_000

export interface Freshness {
  /**
   * Calls back once this replica has every write that its peers had `ms` ago. Otherwise calls back with the peers that
   * prevent this, immediately if one is disconnected.
   */
  within(ms: number, done: (laggingPeers: readonly MemberId[]) => void): void
  /** Asks all connected peers for their version vectors, and calls back once caught up with them or after a second. */
  survey(done: () => void): void
  /**
   * Latest time as of which this replica is known to have all of the peer's writes. Undefined if none since it opened.
   */
  lastMs(peer: MemberId): number | undefined
  onHave(from: MemberId, number: number, vector: VersionVector): void
  /** Rechecks the reads that wait for their staleness bound. Call after storing changes. */
  onStored(): void
  onDown(peer: MemberId): void
  onDrain(): void
  close(): void
}

type PeerFreshness = {
  lastMs: number | undefined
  /** The unanswered request for this peer's version vector. */
  probe: { readonly number: number; readonly atMs: number } | undefined
  /** A version vector that the peer reported and this replica does not cover yet. */
  uncovered: { readonly vector: VersionVector; readonly atMs: number } | undefined
}

/**
 * A read waiting for its staleness bound. `isPatient`: keep waiting for connected peers even if another is
 * disconnected.
 */
type WaitingRead = {
  readonly waitsForConnected: boolean
  readonly sinceMs: number
  readonly done: (laggingPeers: readonly MemberId[]) => void
  readonly timer: Timer
}

export function createFreshness(state: CrdtState): Freshness {
  const { world, peers, send } = state.environment
  const peerStates = new Map<MemberId, PeerFreshness>()
  const waiting = new Set<WaitingRead>()
  let lastProbeNumber = 0

  const peerOf = (id: MemberId): PeerFreshness => {
    if (!peerStates.has(id)) deleteWhere(peerStates, (other) => !peers().includes(other))
    const peer = peerStates.get(id) ?? { lastMs: undefined, probe: undefined, uncovered: undefined }
    peerStates.set(id, peer)
    return peer
  }
  const laggingSince = (sinceMs: number): readonly MemberId[] =>
    peers().filter((id) => (peerStates.get(id)?.lastMs ?? Number.NEGATIVE_INFINITY) < sinceMs)

  /** Asks a peer for its version vector; false if it is disconnected. With a full send buffer, retries on drain. */
  const sendProbe = (id: MemberId): boolean => {
    const peer = peerOf(id)
    const atMs = world.clock.monotonicMs()
    // A peer drops its reply if its send buffer is full, so the version vector probe is repeated after a timeout.
    const isProbing = peer.probe !== undefined && atMs < peer.probe.atMs + PROBE_TIMEOUT_MS
    if (isProbing || peer.uncovered !== undefined) return true
    const number = ++lastProbeNumber
    const outcome = send(id, { type: 'what', number })
    if (outcome === 'sent') peer.probe = { number, atMs }
    return outcome !== 'down'
  }

  const settle = (read: WaitingRead, laggingPeers: readonly MemberId[]): void => {
    if (!waiting.delete(read)) return
    read.timer.cancel()
    read.done(laggingPeers)
  }
  const checkRead = (read: WaitingRead): void => {
    const laggingPeers = laggingSince(read.sinceMs)
    const disconnected = laggingPeers.filter((id) => !sendProbe(id))
    const isDecided = read.waitsForConnected
      ? disconnected.length === laggingPeers.length
      : laggingPeers.length === 0 || disconnected.length > 0
    if (isDecided) settle(read, disconnected)
  }
  const checkAllReads = (): void => {
    for (const read of Array.from(waiting)) checkRead(read)
  }

  const wait = (ms: number, waitsForConnected: boolean, done: WaitingRead['done']): void => {
    const sinceMs = world.clock.monotonicMs() - ms
    if (laggingSince(sinceMs).length === 0) return done([])
    const timer = world.clock.setTimer(PROBE_TIMEOUT_MS, () => settle(read, laggingSince(sinceMs)))
    const read: WaitingRead = { waitsForConnected, sinceMs, done, timer }
    waiting.add(read)
    return checkRead(read)
  }

  const advanceIfCovered = (peer: PeerFreshness): boolean => {
    const { uncovered } = peer
    if (uncovered === undefined || !covers(state.vector, uncovered.vector)) return false
    peer.uncovered = undefined
    peer.lastMs = uncovered.atMs
    return true
  }

  return {
    within: (ms, done) => wait(ms, false, done),
    survey: (done) => wait(0, true, () => done()),
    lastMs: (peer) => peerStates.get(peer)?.lastMs,
    onHave(from, number, vector) {
      const peer = peerOf(from)
      if (peer.probe?.number !== number) return
      peer.uncovered = { vector, atMs: peer.probe.atMs }
      peer.probe = undefined
      if (advanceIfCovered(peer)) checkAllReads()
    },
    onStored() {
      let hasAdvanced = false
      for (const peer of peerStates.values()) hasAdvanced = advanceIfCovered(peer) || hasAdvanced
      if (hasAdvanced) checkAllReads()
    },
    onDown(id) {
      const peer = peerStates.get(id)
      if (peer === undefined) return
      peer.probe = undefined
      peer.uncovered = undefined
      checkAllReads()
    },
    onDrain: checkAllReads,
    close() {
      for (const read of Array.from(waiting)) settle(read, peers())
    },
  }
}
