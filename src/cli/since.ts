/** Parses `--since` and `--to`: a duration such as `30m` or `2d`, or a timestamp. */
import { durationMs } from './duration.ts'
import { usage } from './exit.ts'

export const SINCE_HELP = 'in the last 30m, 1h or 2d, or after a time such as 2026-03-01T14:30'

/** ISO 8601. A zone's abbreviation is ambiguous: CST is Chicago's, Shanghai's and Havana's. */
const TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(?::(\d\d)(?:[.,](\d+))?)? ?(Z|UTC|GMT|[+-]\d\d(?::?\d\d)?)?)?$/i
const MINUTE_MS = 60_000
const DAY_MS = 86_400_000

/** Parses the value of an option. A timestamp without a time zone is local time. */
export function sinceOf(text: string, name = 'since'): { readonly withinMs: number } | { readonly since: Date } {
  const withinMs = durationMs(text)
  if (withinMs !== undefined) return { withinMs }
  const [, day, minute = '00:00', second = '00', fraction = '', zone] = TIME.exec(text) ?? []
  if (day === undefined)
    usage(
      `--${name} needs a duration such as 30m, 1h or 2d, or a time such as 2026-03-01T14:30, with Z or an offset such as +08:00 unless it is local, not ${text}`,
    )
  const wallClock = `${day}T${minute}:${second}.${fraction.padEnd(3, '0').slice(0, 3)}Z`
  const wallMs = Date.parse(wallClock)
  // `Date` takes 31 November for 1 December.
  if (!(wallMs >= 0) || new Date(wallMs).toISOString() !== wallClock)
    usage(`--${name}: the time ${text} does not exist`)
  const [offsetMinutes, other] = zone === undefined ? localOffsetsAt(wallMs) : offsetsOf(zone)
  if (offsetMinutes === undefined)
    usage(`--${name}: ${zone === undefined ? `a clock change has skipped ${text}` : `no zone has the offset ${zone}`}`)
  if (other !== undefined)
    usage(
      `--${name}: a clock change has repeated ${text}. Add its offset, ${offsetText(offsetMinutes)} or ${offsetText(other)}`,
    )
  return { since: new Date(wallMs - offsetMinutes * MINUTE_MS) }
}

/** None if no zone has it, as in the range `14:30-15:00`. */
function offsetsOf(zone: string): readonly number[] {
  const [, sign = '+', hours = '0', minutes = '0'] = /([+-])(\d\d):?(\d\d)?/.exec(zone) ?? []
  const offset = Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes))
  return offset >= -12 * 60 && offset <= 14 * 60 && ['0', '00', '30', '45'].includes(minutes) ? [offset] : []
}

/** The offsets with which the local clock has shown this time. */
function localOffsetsAt(wallMs: number): readonly number[] {
  const offsetAt = (ms: number): number => -new Date(ms).getTimezoneOffset()
  const around = new Set([offsetAt(wallMs - DAY_MS), offsetAt(wallMs + DAY_MS)])
  return [...around].filter((offset) => offsetAt(wallMs - offset * MINUTE_MS) === offset)
}

const offsetText = (minutes: number): string =>
  (minutes < 0 ? '-' : '+') + new Date(Math.abs(minutes) * MINUTE_MS).toISOString().slice(11, 16)
