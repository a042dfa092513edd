/**
 * Measures by polling how long other servers have been unreachable. It underestimates, because needless replica moves
 * are costly and risky: downtime starts at the first failed poll and excludes pauses of this process.
 */
import type { MemberId } from '../../platform/base/index.ts'
import type { PerMember } from '../member/index.ts'

/** A gap of this many polling intervals means that this process was paused. Catalogue writes cause shorter gaps. */
const PAUSE_INTERVALS = 4

export interface PeerDowntime {
  /** Polls the reachability of these servers. */
  poll(servers: readonly MemberId[]): void
  /** How long the server has been unreachable, in ms: 0 if it is reachable, otherwise at least 1. */
  awayMs(server: MemberId): number
  /** Whether this server was ever polled. */
  knows(server: MemberId): boolean
}

/** Creates the tracker of peer downtime. `everyMs` is the interval at which the caller polls. */
export function createPeerDowntime(
  nowMs: () => number,
  isUp: (server: MemberId) => boolean,
  everyMs: number,
  perMember: PerMember,
): PeerDowntime {
  /** Each server's downtime at the last poll, or undefined if it was reachable. */
  const absentMs = perMember(new Map<MemberId, number | undefined>())
  let polledMs = nowMs()

  const sincePollMs = (): number => {
    const sinceMs = nowMs() - polledMs
    return sinceMs > PAUSE_INTERVALS * everyMs ? 0 : sinceMs
  }
  const measure = (server: MemberId): number | undefined => {
    if (isUp(server)) return undefined
    const beforeMs = absentMs.get(server)
    return beforeMs === undefined ? 0 : beforeMs + sincePollMs()
  }
  return {
    poll(servers) {
      for (const server of new Set([...absentMs.keys(), ...servers])) absentMs.set(server, measure(server))
      polledMs = nowMs()
    },
    awayMs(server) {
      const measuredMs = measure(server)
      return measuredMs === undefined ? 0 : Math.max(1, measuredMs)
    },
    knows: (server) => absentMs.has(server),
  }
}
