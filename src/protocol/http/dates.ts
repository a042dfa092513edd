/**
 * Formats and parses S3's three timestamp formats. The calendar arithmetic is done here, because only `World` may use
 * `Date`.
 */

const DAY_MS = 86_400_000
const DAYS: readonly string[] = ['Thu', 'Fri', 'Sat', 'Sun', 'Mon', 'Tue', 'Wed']
const MONTHS: readonly string[] = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec']
/** Days before each month, in a year that starts in March so that the leap day comes last. */
const DAYS_FROM_MARCH: readonly number[] = [0, 31, 61, 92, 122, 153, 184, 214, 245, 275, 306, 337]
/** The number of days from 1 March of the year 0 to 1 January 1970. */
const EPOCH_DAYS = 719_468

type Parts = { readonly year: number; readonly month: number; readonly day: number; readonly ofDayMs: number }

function daysBefore(year: number): number {
  return year * 365 + Math.floor(year / 4) - Math.floor(year / 100) + Math.floor(year / 400)
}

function partsOf(ms: number): Parts {
  const days = Math.floor(ms / DAY_MS) + EPOCH_DAYS
  let year = Math.floor(days / 365.2425)
  while (daysBefore(year) > days) year--
  while (daysBefore(year + 1) <= days) year++
  const ofYear = days - daysBefore(year)
  const at = DAYS_FROM_MARCH.findLastIndex((before) => before <= ofYear)
  const month = ((at + 2) % 12) + 1
  const day = ofYear - (DAYS_FROM_MARCH[at] ?? 0) + 1
  return { year: month <= 2 ? year + 1 : year, month, day, ofDayMs: ms - Math.floor(ms / DAY_MS) * DAY_MS }
}

/**
 * Converts UTC year, month, day, hour, minute and second to Unix milliseconds. Undefined if that date or time does not
 * exist.
 */
function toEpochMs(fields: readonly (string | undefined)[]): number | undefined {
  const [year = 0, month = 0, day = 0, hour = 0, minute = 0, second = 0] = fields.map(Number)
  if (month < 1 || month > 12 || day < 1 || hour > 23 || minute > 59 || second > 60) return undefined
  const days = daysBefore(month <= 2 ? year - 1 : year) + (DAYS_FROM_MARCH[(month + 9) % 12] ?? 0) + day - 1
  const ms = (days - EPOCH_DAYS) * DAY_MS + ((hour * 60 + minute) * 60 + second) * 1000
  return partsOf(ms).day === day || second === 60 ? ms : undefined
}

function padded(value: number, digits: number = 2): string {
  return String(value).padStart(digits, '0')
}

function timeOf(ofDayMs: number, between: string): string {
  const seconds = Math.floor(ofDayMs / 1000)
  return [Math.floor(seconds / 3600), Math.floor(seconds / 60) % 60, seconds % 60]
    .map((part) => padded(part))
    .join(between)
}

/** Formats an HTTP date: `Fri, 24 May 2013 00:00:00 GMT` (RFC 9110 section 5.6.7). */
export function httpDate(ms: number): string {
  const { year, month, day, ofDayMs } = partsOf(ms)
  const weekday = DAYS[((Math.floor(ms / DAY_MS) % 7) + 7) % 7]
  return `${weekday}, ${padded(day)} ${MONTHS[month - 1]} ${padded(year, 4)} ${timeOf(ofDayMs, ':')} GMT`
}

/** Parses the three forms of RFC 9110 section 5.6.7, and the one-digit day that Java writes. */
export function parseHttpDate(text: string): number | undefined {
  const dayFirst = text.replace(/^(\w{3}) (\w{3}) {1,2}(\d\d?) (\S{8}) (\d{4})$/, '$1, $3 $2 $5 $4 GMT')
  const found = /^\w{3,9}, (\d\d?)[ -](\w{3})[ -](\d\d|\d{4}) (\d\d):(\d\d):(\d\d) (?:GMT|UTC|[+-]0000)$/.exec(dayFirst)
  if (found === null) return undefined
  const [, day, month = '', year = '', ...time] = found
  const century = Number(year) < 70 ? '20' : '19'
  return toEpochMs([year.padStart(4, century), String(MONTHS.indexOf(month) + 1), day, ...time])
}

/** Formats an ISO 8601 timestamp for XML responses: `2013-05-24T00:00:00.000Z`. */
export function isoDate(ms: number): string {
  const { year, month, day, ofDayMs } = partsOf(ms)
  const date = `${padded(year, 4)}-${padded(month)}-${padded(day)}`
  return `${date}T${timeOf(ofDayMs, ':')}.${padded(Math.floor(ofDayMs) % 1000, 3)}Z`
}

/** Parses an ISO 8601 time with its offset, or a date, which begins in UTC. */
export function parseIsoDate(text: string): number | undefined {
  const found = /^(\d{4})-(\d\d)-(\d\d)(?:T(\d\d):(\d\d)(?::(\d\d)(\.\d+)?)?(?:Z|([+-])([01]\d):([0-5]\d)))?$/.exec(
    text,
  )
  if (found === null) return undefined
  const [fraction = '0', sign, hours = '0', minutes = '0'] = found.slice(7)
  const localMs = toEpochMs(found.slice(1, 7).map((field: string | undefined) => field ?? '0'))
  const offsetMs = (sign === '-' ? -60_000 : 60_000) * (60 * Number(hours) + Number(minutes))
  return localMs === undefined ? undefined : localMs + Math.round(1_000 * Number(fraction)) - offsetMs
}

/** Parses a SigV4 timestamp: `20130524T000000Z`. */
export function parseBasicDate(text: string): number | undefined {
  const found = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/.exec(text)
  return found === null ? undefined : toEpochMs(found.slice(1))
}
