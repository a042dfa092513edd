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
  within(ms: number, done: (late: readonly MemberId[]) => void): void
  /** Asks all connected peers for their version vectors, and calls back once caught up with them or after a second. */
  survey(done: () => void): void
  /**
   * Latest time as of which this replica is known to have all of the peer's writes. Undefined if none since it opened.
   */
  lastMs(peer: MemberId): number | undefined
  onHave(from: MemberId, number: number, vector: VersionVector): void
  /** Rechecks the reads that wait for their staleness bound. Call after storing changes. */
  stored(): void
  onDown(peer: MemberId): void
  onDrain(): void
  close(): void
}

type Peer = {
  lastMs: number | undefined
  /** The unanswered request for this peer's version vector. */
  asked: { readonly number: number; readonly atMs: number } | undefined
  /** A version vector that the peer reported and this replica does not cover yet. */
  owed: { readonly vector: VersionVector; readonly atMs: number } | undefined
}

/**
 * A read waiting for its staleness bound. `isPatient`: keep waiting for connected peers even if another is
 * disconnected.
 */
type Waiting = {
  readonly isPatient: boolean
  readonly sinceMs: number
  readonly done: (late: readonly MemberId[]) => void
  readonly timer: Timer
}

export function createFreshness(state: CrdtState): Freshness {
  const { world, peers, send } = state.environment
  const known = new Map<MemberId, Peer>()
  const waiting = new Set<Waiting>()
  let numbers = 0

  const peerOf = (id: MemberId): Peer => {
    if (!known.has(id)) deleteWhere(known, (other) => !peers().includes(other))
    const peer = known.get(id) ?? { lastMs: undefined, asked: undefined, owed: undefined }
    known.set(id, peer)
    return peer
  }
  const lateSince = (sinceMs: number): readonly MemberId[] =>
    peers().filter((id) => (known.get(id)?.lastMs ?? Number.NEGATIVE_INFINITY) < sinceMs)

  /** Asks a peer for its version vector; false if it is disconnected. With a full send buffer, retries on drain. */
  const ask = (id: MemberId): boolean => {
    const peer = peerOf(id)
    const atMs = world.clock.monotonicMs()
    // A peer drops its reply if its send buffer is full, so the version vector probe is repeated after a timeout.
    const isAsked = peer.asked !== undefined && atMs < peer.asked.atMs + PROBE_TIMEOUT_MS
    if (isAsked || peer.owed !== undefined) return true
    const number = ++numbers
    const outcome = send(id, { type: 'what', number })
    if (outcome === 'sent') peer.asked = { number, atMs }
    return outcome !== 'down'
  }

  const settle = (one: Waiting, late: readonly MemberId[]): void => {
    if (!waiting.delete(one)) return
    one.timer.cancel()
    one.done(late)
  }
  const look = (one: Waiting): void => {
    const late = lateSince(one.sinceMs)
    const silent = late.filter((id) => !ask(id))
    const isOver = one.isPatient ? silent.length === late.length : late.length === 0 || silent.length > 0
    if (isOver) settle(one, silent)
  }
  const lookAll = (): void => {
    for (const one of Array.from(waiting)) look(one)
  }

  const wait = (ms: number, isPatient: boolean, done: Waiting['done']): void => {
    const sinceMs = world.clock.monotonicMs() - ms
    if (lateSince(sinceMs).length === 0) return done([])
    const timer = world.clock.setTimer(PROBE_TIMEOUT_MS, () => settle(one, lateSince(sinceMs)))
    const one: Waiting = { isPatient, sinceMs, done, timer }
    waiting.add(one)
    return look(one)
  }

  const check = (peer: Peer): boolean => {
    const { owed } = peer
    if (owed === undefined || !covers(state.vector, owed.vector)) return false
    peer.owed = undefined
    peer.lastMs = owed.atMs
    return true
  }

  return {
    within: (ms, done) => wait(ms, false, done),
    survey: (done) => wait(0, true, () => done()),
    lastMs: (peer) => known.get(peer)?.lastMs,
    onHave(from, number, vector) {
      const peer = peerOf(from)
      if (peer.asked?.number !== number) return
      peer.owed = { vector, atMs: peer.asked.atMs }
      peer.asked = undefined
      if (check(peer)) lookAll()
    },
    stored() {
      let isNews = false
      for (const peer of known.values()) isNews = check(peer) || isNews
      if (isNews) lookAll()
    },
    onDown(id) {
      const peer = known.get(id)
      if (peer === undefined) return
      peer.asked = undefined
      peer.owed = undefined
      lookAll()
    },
    onDrain: lookAll,
    close() {
      for (const one of Array.from(waiting)) settle(one, peers())
    },
  }
}
