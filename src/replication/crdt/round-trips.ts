/**
 * Measures the round-trip time (RTT) to each peer, to scale anti-entropy delays for distant replicas. It uses the
 * version vector probe, which every release answers immediately.
 */
import type { MemberId } from '../../platform/base/index.ts'
import type { CrdtEnvironment } from './types.ts'

/** Probe number reserved for RTT measurement; `bounded-staleness.ts` numbers its probes from 1. */
const RTT_PROBE_NUMBER = 0
const PROBE_INTERVAL_MS = 10_000

export interface RoundTrips {
  /** Measures the peer's RTT, unless a probe is in flight or the last sample is recent. Safe to call often. */
  measure(peer: MemberId): void
  /** Handles a probe reply. Returns false if it is not for an RTT probe. */
  onHave(peer: MemberId, number: number): boolean
  onDown(peer: MemberId): void
  /** The longest RTT to a connected peer, or 0 if none is known. */
  readonly longestMs: number
}

export function createRoundTrips({ world, send }: Pick<CrdtEnvironment, 'world' | 'send'>): RoundTrips {
  const probedMs = new Map<MemberId, number>()
  const roundTripMs = new Map<MemberId, number>()
  const nowMs = (): number => world.clock.monotonicMs()
  return {
    measure(peer) {
      const last = probedMs.get(peer)
      if (last !== undefined && (!roundTripMs.has(peer) || nowMs() - last < PROBE_INTERVAL_MS)) return
      if (send(peer, { type: 'what', number: RTT_PROBE_NUMBER }) === 'sent') probedMs.set(peer, nowMs())
    },
    onHave(peer, number) {
      const sinceMs = probedMs.get(peer)
      if (number === RTT_PROBE_NUMBER && sinceMs !== undefined) roundTripMs.set(peer, nowMs() - sinceMs)
      return number === RTT_PROBE_NUMBER
    },
    onDown(peer) {
      probedMs.delete(peer)
      roundTripMs.delete(peer)
    },
    get longestMs() {
      return Math.max(0, ...roundTripMs.values())
    },
  }
}
