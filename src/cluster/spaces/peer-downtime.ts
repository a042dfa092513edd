/**
 * Measures by polling how long other servers have been unreachable. It underestimates, because needless replica moves
 * are costly and risky: downtime starts at the first failed poll and excludes pauses of this process. A leader also
 * keeps each long absence in a timer of its group's uptime, from which it or its successor continues after a restart.
 */
import type { MemberId } from '../../platform/base/index.ts'
import type { PerMember } from '../member/index.ts'
import type { Uptime, UptimeTimers } from '../../platform/tasks/index.ts'

/** A gap of this many polling intervals means that this process was paused. Catalogue writes cause shorter gaps. */
const PAUSE_INTERVALS = 4

/** A stored absence counts only after this much of a new one: a process that has just started reaches no server. */
const CONFIRM_MS = 15_000

export type StoredAbsences = {
  readonly uptimes: readonly Uptime[]
  readonly task: string
  /** The longest absence that matters. */
  readonly limitMs: number
}

export interface PeerDowntime {
  /** Polls the reachability of these servers. */
  poll(servers: readonly MemberId[]): void
  /** Call when polling stops: the stored absences would continue to grow, even of servers that return. */
  suspend(): void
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
  stored?: StoredAbsences,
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
  const reconcile = (timers: UptimeTimers, limitMs: number, wasPaused: boolean): void => {
    const absent: string[] = []
    for (const [server, measuredMs] of absentMs) {
      if (measuredMs === undefined) continue
      const key = server.toString(16)
      absent.push(key)
      if (measuredMs < CONFIRM_MS) continue
      if (wasPaused || timers.ageMs(key) === undefined) timers.start(key, limitMs, measuredMs)
      else absentMs.set(server, Math.max(measuredMs, timers.wait(key, limitMs)))
    }
    timers.keepOnly(absent)
  }
  return {
    poll(servers) {
      const wasPaused = nowMs() - polledMs > PAUSE_INTERVALS * everyMs
      for (const server of new Set([...absentMs.keys(), ...servers])) absentMs.set(server, measure(server))
      polledMs = nowMs()
      if (stored === undefined) return
      for (const uptime of stored.uptimes) {
        const timers = uptime.timers(stored.task)
        if (timers !== undefined) reconcile(timers, stored.limitMs, wasPaused)
      }
    },
    suspend() {
      stored?.uptimes.forEach((uptime) => uptime.timers(stored.task)?.keepOnly([]))
    },
    awayMs(server) {
      const measuredMs = measure(server)
      return measuredMs === undefined ? 0 : Math.max(1, measuredMs)
    },
    knows: (server) => absentMs.has(server),
  }
}
