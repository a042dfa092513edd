/**
 * Cron expressions: five fields, or six with seconds first. A field is `*`, a number, a range (`1-5`), a step
 * (`0-30/10`) or a list of these. The two fields for days also take Quartz's extensions: `?` for `*`, `L` for the last
 * day of the month, `fri#2` for its second Friday, and `5L` for its last.
 *
 * All times are UTC; `time-zone.ts` handles time zones and DST.
 */
import { failure, SkeinError } from '../../../platform/base/index.ts'

type Fields = readonly [
  second: ReadonlySet<number>,
  minute: ReadonlySet<number>,
  hour: ReadonlySet<number>,
  day: ReadonlySet<number>,
  month: ReadonlySet<number>,
  weekday: ReadonlySet<number>,
]

export type Cron = {
  readonly fields: Fields
  /** Day of month and day of week are both restricted, so, as in cron, either may match. */
  readonly isEitherDay: boolean
}

const BOUNDS = [
  { name: 'second', first: 0, last: 59, names: '' },
  { name: 'minute', first: 0, last: 59, names: '' },
  { name: 'hour', first: 0, last: 23, names: '' },
  { name: 'day of the month', first: 1, last: 31, names: '' },
  { name: 'month', first: 1, last: 12, names: 'jan feb mar apr may jun jul aug sep oct nov dec' },
  // As in cron, both 0 and 7 are Sunday.
  { name: 'day of the week', first: 0, last: 7, names: 'sun mon tue wed thu fri sat' },
] as const
const ALIASES: ReadonlyMap<string, string> = new Map([
  ['@hourly', '0 * * * *'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@weekly', '0 0 * * 0'],
  ['@monthly', '0 0 1 * *'],
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
])
/** Stands for `L` among the days of the month. */
const LAST_DAY = 32
/** Stands for `L` as the `nth` of `nthWeekday`. */
const LAST_WEEK = 6
const SECOND_MS = 1_000
const MINUTE_MS = 60_000
const HOUR_MS = 3_600_000
const DAY_MS = 86_400_000
/** Bounds the search for the next tick: 29 February on a given weekday recurs within 40 years. */
const MAX_SEARCH_MS = 41 * 366 * DAY_MS

/** Parses a cron expression. Throws `invalid-request` if it is malformed. */
export function parseCron(expression: string): Cron {
  const bad = (why: string): never => {
    const form = 'an expression has five fields, for instance "0 9 * * mon-fri", or six with seconds first'
    throw new SkeinError(failure('invalid-request', `the cron expression "${expression}" ${why}: ${form}`))
  }
  const written = (ALIASES.get(expression.trim().toLowerCase()) ?? expression).trim().toLowerCase().split(/\s+/)
  const parts = written.length === 5 ? ['0', ...written] : written
  if (parts.length !== 6) return bad(`has ${written.length} fields`)
  for (const i of [3, 5]) if (parts[i] === '?') parts[i] = '*'
  const fields = BOUNDS.map((bounds, i) => {
    const numbers = numbersOf(parts[i] ?? '', bounds)
    return numbers ?? bad(`has no ${bounds.name} that can be read in "${parts[i]}"`)
  })
  if (fields[5]?.has(7) === true) fields[5].add(0)
  const isEitherDay = !parts[3]?.startsWith('*') && !parts[5]?.startsWith('*')
  const cron = { fields: fields as unknown as Fields, isEitherDay }
  return nextTick(cron, 0) === undefined ? bad('names a day that never comes') : cron
}

function numbersOf(field: string, { name, first, last, names }: (typeof BOUNDS)[number]): Set<number> | undefined {
  const numbers = new Set<number>()
  const read = (word: string): number => {
    const named = word === '' ? -1 : names.split(' ').indexOf(word)
    return named >= 0 ? named + first : /^\d+$/.test(word) ? Number(word) : Number.NaN
  }
  for (const part of field.split(',')) {
    if (name === 'day of the month' && part === 'l') {
      numbers.add(LAST_DAY)
      continue
    }
    const [, weekday, nth = 'l'] = /^(\d|[a-z]{3})(?:l|#([1-5l]))$/.exec(part) ?? []
    if (name === 'day of the week' && weekday !== undefined) {
      if (!(read(weekday) <= last)) return undefined
      numbers.add(nthWeekday(nth === 'l' ? LAST_WEEK : Number(nth), read(weekday) % 7))
      continue
    }
    const [range = '', step = '1', ...more] = part.split('/')
    const [from = '', to, ...others] = range.split('-')
    const isAll = range === '*'
    const low = isAll ? first : read(from)
    const high = isAll || (to === undefined && part.includes('/')) ? last : read(to ?? from)
    const by = /^\d+$/.test(step) ? Number(step) : 0
    if (more.length + others.length > 0 || !(low >= first && high <= last && low <= high && by > 0)) return undefined
    for (let number = low; number <= high; number += by) numbers.add(number)
  }
  return numbers
}

/** Stands for a month's `nth` such weekday among the days of the week. */
const nthWeekday = (nth: number, weekday: number): number => 10 * nth + weekday

/** Returns the first time after `afterMs` that matches the cron expression, in Unix milliseconds. */
export function nextTick({ fields, isEitherDay }: Cron, afterMs: number): number | undefined {
  const [seconds, minutes, hours, days, months, weekdays] = fields
  let atMs = Math.floor(afterMs / SECOND_MS) * SECOND_MS + SECOND_MS
  const endMs = atMs + MAX_SEARCH_MS
  while (atMs < endMs) {
    const dayNumber = Math.floor(atMs / DAY_MS)
    const { month, day } = dateOf(dayNumber)
    const endsWithin = (dayCount: number): boolean => dateOf(dayNumber + dayCount).month !== month
    const isDay = days.has(day) || (days.has(LAST_DAY) && endsWithin(1))
    // 1970 began on a Thursday.
    const weekday = (dayNumber + 4) % 7
    const isWeekday =
      weekdays.has(weekday) ||
      weekdays.has(nthWeekday(Math.ceil(day / 7), weekday)) ||
      (weekdays.has(nthWeekday(LAST_WEEK, weekday)) && endsWithin(7))
    const isRight = months.has(month) && (isEitherDay ? isDay || isWeekday : isDay && isWeekday)
    if (!isRight) atMs = (dayNumber + 1) * DAY_MS
    else if (!hours.has(Math.floor(atMs / HOUR_MS) % 24)) atMs = (Math.floor(atMs / HOUR_MS) + 1) * HOUR_MS
    else if (!minutes.has(Math.floor(atMs / MINUTE_MS) % 60)) atMs = (Math.floor(atMs / MINUTE_MS) + 1) * MINUTE_MS
    else if (!seconds.has(Math.floor(atMs / SECOND_MS) % 60)) atMs += SECOND_MS
    else return atMs
  }
  return undefined
}

/**
 * Converts days since 1970-01-01 to month and day. Years start in March, so that the leap day comes last.
 * Source: Hinnant, "chrono-Compatible Low-Level Date Algorithms".
 */
function dateOf(dayNumber: number): { readonly month: number; readonly day: number } {
  const sinceYearZero = dayNumber + 719_468
  const ofEra = sinceYearZero % 146_097
  const year = Math.floor(
    (ofEra - Math.floor(ofEra / 1_460) + Math.floor(ofEra / 36_524) - Math.floor(ofEra / 146_096)) / 365,
  )
  const ofYear = ofEra - (365 * year + Math.floor(year / 4) - Math.floor(year / 100))
  const fromMarch = Math.floor((5 * ofYear + 2) / 153)
  const day = ofYear - Math.floor((153 * fromMarch + 2) / 5) + 1
  return { month: fromMarch < 10 ? fromMarch + 3 : fromMarch - 9, day }
}
