/**
 * The time by which objects and uploads expire. A reading of the cluster's clock is trusted only after an hour of uptime,
 * so a clock that jumps ahead and is corrected by then deletes nothing. Meanwhile time continues from the last trusted
 * reading. Downtime looks like such a jump, and so only delays.
 */
import type { Uptime } from '../../../platform/tasks/index.ts'

/** As a fraction of a day. */
const PROBATION = 1 / 24
const JUMP_MS = 60_000
const MAX_READINGS = 64

/** Returns undefined until a reading is trusted, and on a server that does not keep the timers. Poll it. */
export function trustedTimeMs(uptime: Uptime, wallMs: number, dayMs: number): number | undefined {
  // Each key is a reading of the clock.
  const timers = uptime.timers('clock-readings')
  if (timers === undefined) return undefined
  const probationMs = dayMs * PROBATION
  const newestFirst = timers
    .keys()
    .map((key) => ({ key, ageMs: timers.ageMs(key) ?? 0 }))
    .map(({ key, ageMs }) => ({ key, ageMs, impliedMs: Number(key) + ageMs }))
    // The clock was set back since these, so they were wrong.
    .filter(({ impliedMs }) => impliedMs - wallMs < JUMP_MS)
    .toSorted((a, b) => a.ageMs - b.ageMs)
  const trusted = newestFirst.find(({ ageMs }) => ageMs >= probationMs)
  const kept = newestFirst.filter((reading) => reading === trusted || reading.ageMs < probationMs)
  timers.keepOnly(kept.map(({ key }) => key))

  const agrees = ({ impliedMs }: { readonly impliedMs: number }): boolean => wallMs - impliedMs < JUMP_MS
  if (!kept.some(agrees) && kept.length < MAX_READINGS) timers.start(String(Math.floor(wallMs)), probationMs)
  return trusted && Math.floor(agrees(trusted) ? wallMs : trusted.impliedMs)
}
