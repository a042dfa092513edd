/** Lets a long scan resume after an election or a restart. A short one stores nothing. */
import type { Clock } from '../world/index.ts'
import type { UptimeTimers } from './uptime.ts'

const SAVE_EVERY_MS = 15_000

/** `Position` is stored as JSON, so a change of its type needs a new key. */
export interface ScanProgress<Position> {
  /** Where an earlier scan stopped. It may lag, or belong to a scan that completed just before a crash. */
  saved(): Position | undefined
  /** Call after each page. */
  advance(position: () => Position | undefined): void
  complete(): void
}

export function openScanProgress<Position>(
  clock: Pick<Clock, 'monotonicMs'>,
  timers: () => UptimeTimers | undefined,
  key: string,
): ScanProgress<Position> {
  let savedMs: number | undefined
  return {
    saved() {
      const note = timers()?.note(key)
      return note === undefined ? undefined : (JSON.parse(note) as Position)
    },
    advance(position) {
      const nowMs = clock.monotonicMs()
      savedMs ??= nowMs
      const reached = nowMs - savedMs >= SAVE_EVERY_MS ? position() : undefined
      if (reached === undefined) return
      savedMs = nowMs
      timers()?.save(key, JSON.stringify(reached))
    },
    complete() {
      savedMs = undefined
      timers()?.stop(key)
    },
  }
}
