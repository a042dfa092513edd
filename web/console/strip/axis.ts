/** The timeline's time axis: positions, ticks and time formats. */
export type Axis = {
  readonly fromMs: number
  readonly toMs: number
  /** True if times count from the start of a simulation instead of the Unix epoch. */
  readonly isRun?: true
}

const MINUTE_MS = 60_000
const HOUR_MS = 3_600_000
const DAY_MS = 86_400_000
const TICKS_MS: readonly number[] = [
  ...[0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 30].map((seconds) => seconds * 1_000),
  ...[1, 2, 5, 10, 15, 30].map((minutes) => minutes * MINUTE_MS),
  ...[1, 3, 6, 12].map((hours) => hours * HOUR_MS),
  ...[1, 7, 14].map((days) => days * DAY_MS),
]
const MAX_TICKS = 7
/** Ticks within this fraction of either end are dropped, because their labels would overflow. */
const END = 0.03

/** Returns a timestamp's position on the axis in percent, clamped to 0–100. */
export function placeOf({ fromMs, toMs }: Axis, ms: number): number {
  return Number((Math.min(1, Math.max(0, (ms - fromMs) / (toMs - fromMs))) * 100).toFixed(3))
}

/** Returns tick timestamps that are round in the browser's time zone. */
export function ticksOf({ fromMs, toMs, isRun }: Axis): readonly number[] {
  const lengthMs = toMs - fromMs
  const zoneMs = (ms: number): number => (isRun === true ? 0 : new Date(ms).getTimezoneOffset() * MINUTE_MS)
  const stepMs = TICKS_MS.find((step) => lengthMs / step <= MAX_TICKS) ?? lengthMs
  const first = Math.ceil((fromMs - zoneMs(fromMs)) / stepMs)
  return Array.from({ length: MAX_TICKS + 2 }, (_, i) => {
    const localMs = (first + i) * stepMs
    // Daylight saving time may change between two ticks.
    return localMs + zoneMs(localMs + zoneMs(toMs))
  }).filter((ms) => ms > fromMs + lengthMs * END && ms < toMs - lengthMs * END)
}

/** Formats a timestamp with a precision that suits the axis length. */
export function formatTimeOn({ fromMs, toMs, isRun }: Axis, ms: number): string {
  if (isRun === true) return `${(ms / 1_000).toFixed(2)}\u00a0s`
  const lengthMs = toMs - fromMs
  const at = new Date(ms)
  const time = at.toLocaleTimeString('en-GB', lengthMs <= 2 * HOUR_MS ? {} : { hour: '2-digit', minute: '2-digit' })
  const isToday = at.toDateString() === new Date(toMs).toDateString()
  return isToday && lengthMs <= DAY_MS ? time : `${dayOf(ms)}, ${time}`
}

export function tickOn({ fromMs, toMs, isRun }: Axis, ms: number): string {
  if (isRun === true) return `${Number((ms / 1_000).toFixed(1))}\u00a0s`
  if (toMs - fromMs > 2 * DAY_MS) return dayOf(ms)
  const hasSeconds = (toMs - fromMs) / MAX_TICKS <= MINUTE_MS / 2
  return new Date(ms).toLocaleTimeString('en-GB', { timeStyle: hasSeconds ? 'medium' : 'short' })
}

export function dayOf(ms: number): string {
  return new Date(ms).toLocaleDateString('en-GB', { day: 'numeric', month: 'short' })
}
