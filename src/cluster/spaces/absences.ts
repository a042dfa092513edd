/**
 * Measures for how long other servers have been away, by looking at them now and then. It errs towards less, because
 * copies that move for nothing cost time and put data at risk: an absence begins with the first look that finds it, and
 * the time in which this server stood still does not count.
 */
import type { MemberId } from '../../platform/base/index.ts'

/** The pause between two looks is longer while changes are written. If so many looks are left out, this server stood still. */
const STOOD_STILL_LOOKS = 4

export interface Absences {
  /** Notes which of these servers are reached now. */
  look(servers: readonly MemberId[]): void
  /** Returns 0 if the server is reached, and otherwise at least 1. */
  awayMs(server: MemberId): number
  /** Whether some look has included this server. */
  knows(server: MemberId): boolean
}

/** `everyMs` is the usual time between two looks. */
export function createAbsences(nowMs: () => number, isUp: (server: MemberId) => boolean, everyMs: number): Absences {
  /** For each server, how long it had been away at the last look. It is undefined if that look has reached it. */
  const absentMs = new Map<MemberId, number | undefined>()
  let lookedMs = nowMs()

  const sinceLookMs = (): number => {
    const sinceMs = nowMs() - lookedMs
    return sinceMs > STOOD_STILL_LOOKS * everyMs ? 0 : sinceMs
  }
  const measure = (server: MemberId): number | undefined => {
    if (isUp(server)) return undefined
    const beforeMs = absentMs.get(server)
    return beforeMs === undefined ? 0 : beforeMs + sinceLookMs()
  }
  return {
    look(servers) {
      for (const server of new Set([...absentMs.keys(), ...servers])) absentMs.set(server, measure(server))
      lookedMs = nowMs()
    },
    awayMs(server) {
      const measuredMs = measure(server)
      return measuredMs === undefined ? 0 : Math.max(1, measuredMs)
    },
    knows: (server) => absentMs.has(server),
  }
}
