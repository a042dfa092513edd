/**
 * Measures how long servers have been disconnected from each other, on the observing server's clock, since its
 * decisions use only that clock.
 */
import type { MemberId } from '../../platform/base/index.ts'
import type { CreateLinks } from '../../replication/transport/index.ts'

export interface Connectivity {
  /** Wraps the peer transport to observe connections. Only a server's latest incarnation counts. */
  watch(create: CreateLinks): CreateLinks
  /** How long `server` was disconnected from `other`, if it still is or reconnected within `withinMs`; otherwise 0. */
  awayMs(server: MemberId, other: MemberId, withinMs: number): number
}

/** A disconnection from a peer. `fromMs`: when the connection was last lost. `untilMs`: when it was restored. */
type Absence = { readonly fromMs: number; untilMs: number | undefined }
type ServerIncarnation = {
  readonly nowMs: () => number
  readonly beganMs: number
  readonly absences: Map<MemberId, Absence>
}

/** A connection shorter than `briefMs` does not reset the downtime, as servers' periodic checks may miss it. */
export function createConnectivity(briefMs: number): Connectivity {
  const incarnations = new Map<MemberId, ServerIncarnation>()
  return {
    watch: (create) => (world, options, handlers) => {
      const nowMs = (): number => world.clock.monotonicMs()
      const beganMs = nowMs()
      const absences = new Map<MemberId, Absence>()
      incarnations.set(options.self, { nowMs, beganMs, absences })
      return create(world, options, {
        ...handlers,
        onUp(peer, lane, protocol) {
          if (lane === 'control')
            absences.set(peer, { fromMs: absences.get(peer)?.fromMs ?? beganMs, untilMs: nowMs() })
          handlers.onUp(peer, lane, protocol)
        },
        onDown(peer, lane, reason, lastSeenMs) {
          const { fromMs = 0, untilMs = 0 } = absences.get(peer) ?? {}
          const isBrief = nowMs() - untilMs < briefMs
          if (lane === 'control') absences.set(peer, { fromMs: isBrief ? fromMs : nowMs(), untilMs: undefined })
          handlers.onDown(peer, lane, reason, lastSeenMs)
        },
      })
    },
    awayMs(server, other, withinMs) {
      const incarnation = incarnations.get(server)
      if (incarnation === undefined) return 0
      const now = incarnation.nowMs()
      const { fromMs, untilMs = now } = incarnation.absences.get(other) ?? { fromMs: incarnation.beganMs, untilMs: now }
      return untilMs < now - withinMs ? 0 : untilMs - fromMs
    },
  }
}
