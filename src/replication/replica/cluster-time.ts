/**
 * Cluster time, which decides when delayed jobs are due. The leader stamps it into each `do` command, so that all
 * replicas agree, also on replay.
 *
 * It is the median of the voters' clocks, which tolerates one wrong clock, and never falls below the last applied time.
 * If an earlier leader ran ahead, it advances at half speed until the clocks catch up; stopping would stall due jobs.
 */

/** The voters' current wall clocks as known to this server, in Unix milliseconds. */
export type Clocks = { readonly voters: number; readonly known: readonly number[] }

export const NO_CLOCKS: Clocks = { voters: 1, known: [] }

/** 1 January 2025. A wall clock that reads earlier was never set, as on a machine without an RTC battery. */
const MIN_VALID_TIME_MS = 1_735_689_600_000
const SLEW_RATE = 0.5

/**
 * The median of the voters' wall clocks, or undefined if fewer than a majority are known. Of two middle ones the nearer
 * to `nearMs` counts, so that one of two servers cannot move cluster time by itself.
 */
export function medianOf(clocks: Clocks, nearMs: number): number | undefined {
  const [lower, upper] = middleClocks(clocks)
  if (upper === undefined || lower === undefined) return undefined
  return upper - nearMs < nearMs - lower ? upper : lower
}

export const isClockSet = (clockMs: number): boolean => clockMs >= MIN_VALID_TIME_MS

/** The lower and the upper median of the voters' clocks, or neither if fewer than a majority are known. */
export function middleClocks({ voters, known }: Clocks): readonly number[] {
  const clocks = known.filter(isClockSet)
  if (clocks.length > 1) clocks.sort((a, b) => a - b)
  if (clocks.length * 2 <= voters) return []
  const upper = clocks[Math.floor(clocks.length / 2)]
  const lower = clocks[Math.floor((clocks.length - 1) / 2)]
  return upper === undefined || lower === undefined ? [] : [lower, upper]
}

export interface ClusterTime {
  /** Returns the present time of the cluster, or 0 if it has none yet. `nowMs` is this server's monotonic clock. */
  now(nowMs: number, clocks: Clocks): number
  /** Returns the timestamp for a command appended now. Later commands never get a lower one. */
  stamp(nowMs: number, clocks: Clocks): number
  /** Records the timestamp of an applied command, below which cluster time never falls. */
  applied(timeMs: number, nowMs: number): void
}

/** `appliedMs` is the highest timestamp of any applied command, or 0. */
export function createClusterTime(appliedMs: number, startMs: number): ClusterTime {
  /** The highest cluster time applied or stamped on a command, and the monotonic clock at that moment. */
  let last = { timeMs: appliedMs, atMs: startMs }

  const exactTimeMs = (nowMs: number, clocks: Clocks): number => {
    const elapsedMs = nowMs - last.atMs
    const clockMs = medianOf(clocks, last.timeMs + elapsedMs)
    if (clockMs !== undefined) return Math.max(clockMs, last.timeMs + elapsedMs * SLEW_RATE)
    return last.timeMs === 0 ? 0 : last.timeMs + elapsedMs
  }

  return {
    now: (nowMs, clocks) => Math.floor(exactTimeMs(nowMs, clocks)),
    stamp(nowMs, clocks) {
      // Keep fractions of a millisecond, or rounding would stop cluster time under a rapid stream of commands.
      last = { timeMs: exactTimeMs(nowMs, clocks), atMs: nowMs }
      return Math.floor(last.timeMs)
    },
    applied(timeMs, nowMs) {
      if (timeMs > last.timeMs) last = { timeMs, atMs: nowMs }
    },
  }
}
