/** Tests cron in time zones against a brute-force walk over every minute. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SkeinError } from '../../../platform/base/index.ts'
import { zone } from '../../../platform/world/node/index.ts'
import { tickOf as tickIn, type Schedule, type TickAfter } from './schedule.ts'

const tickOf = (schedule: Schedule): TickAfter => tickIn(schedule, { zone })

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000

type Fields = readonly [minute: number, hour: number, weekday: string]
/** One minute: its local time, whether DST repeats it, and the local times skipped just before it. */
type Minute = {
  readonly atMs: number
  readonly shown: Fields
  readonly isRepeated: boolean
  readonly skipped: readonly Fields[]
}
type Wanted = { readonly minute?: number; readonly hour?: number; readonly weekday?: string }

/** Lists the local time of every minute in the range, from the runtime. */
function minutesIn(timeZone: string, fromMs: number, toMs: number): readonly Minute[] {
  const format = new Intl.DateTimeFormat('en-GB', { timeZone, dateStyle: 'full', timeStyle: 'short' })
  const weekdays = 'Sunday Monday Tuesday Wednesday Thursday Friday Saturday'.split(' ')
  const fieldsOf = (wallMs: number): Fields => {
    const date = new Date(wallMs)
    return [date.getUTCMinutes(), date.getUTCHours(), weekdays[date.getUTCDay()] ?? '']
  }
  const minutes: Minute[] = []
  const seen = new Set<number>()
  let lastMs: number | undefined
  for (let atMs = fromMs; atMs <= toMs; atMs += MINUTE_MS) {
    const [, date = '', time = ''] = /^\w+,? (\d+ \w+ \d+)(?:,| at) (\d+:\d+)$/.exec(format.format(atMs)) ?? []
    const wallMs = Date.parse(`${date} ${time} UTC`)
    const skipped: Fields[] = []
    for (let ms = (lastMs ?? wallMs) + MINUTE_MS; ms < wallMs; ms += MINUTE_MS) skipped.push(fieldsOf(ms))
    minutes.push({ atMs, shown: fieldsOf(wallMs), isRepeated: seen.has(wallMs), skipped })
    seen.add(wallMs)
    lastMs = wallMs
  }
  return minutes
}

/** Reference implementation of the documented DST rules. */
function isTick({ minute, hour, weekday }: Wanted, { shown, isRepeated, skipped }: Minute): boolean {
  const fits = ([m, h, day]: Fields): boolean => (minute ?? m) === m && (hour ?? h) === h && (weekday ?? day) === day
  if (hour === undefined) return fits(shown)
  return (fits(shown) && !isRepeated) || skipped.some(fits)
}

function ticksOf(schedule: Schedule, fromMs: number, toMs: number): number[] {
  const tickAfter = tickOf(schedule)
  const ticks: number[] = []
  for (let at = tickAfter(fromMs); at !== undefined && at <= toMs; at = tickAfter(at)) ticks.push(at)
  return ticks
}

/** Days with offset changes: by an hour, by half an hour, at midnight, twice in spring, and by a whole day. */
const CHANGES = [
  ['Europe/Berlin', '2026-03-29'],
  ['Europe/Berlin', '2026-10-25'],
  ['America/New_York', '2026-03-08'],
  ['America/New_York', '2026-11-01'],
  ['Australia/Lord_Howe', '2026-04-04'],
  ['Australia/Lord_Howe', '2026-10-03'],
  ['Asia/Beirut', '2026-03-28'],
  ['Asia/Beirut', '2026-10-24'],
  ['Africa/Casablanca', '2026-02-15'],
  ['Africa/Casablanca', '2026-03-22'],
  ['Pacific/Apia', '2011-12-30'],
  ['Asia/Kolkata', '2026-03-29'],
] as const
const WANTED: readonly Wanted[] = [
  { minute: 30 },
  { minute: 0, hour: 0 },
  { minute: 30, hour: 0 },
  { minute: 15, hour: 1 },
  { minute: 0, hour: 2 },
  { minute: 30, hour: 2 },
  { minute: 0, hour: 3 },
  { minute: 59, hour: 23 },
  { hour: 2 },
  { minute: 0, hour: 9, weekday: 'Monday' },
  { minute: 30, hour: 2, weekday: 'Sunday' },
  { minute: 30, weekday: 'Sunday' },
]

for (const [place, day] of CHANGES)
  test(`the ticks in ${place} around ${day} are those of a walk over every minute`, () => {
    const [fromMs, toMs] = [Date.parse(day) - DAY_MS, Date.parse(day) + 3 * DAY_MS]
    const minutes = minutesIn(place, fromMs - 2 * DAY_MS, toMs)
    for (const wanted of WANTED) {
      const { minute = '*', hour = '*', weekday = '*' } = wanted
      const cron = `${minute} ${hour} * * ${weekday.slice(0, 3)}`
      const show = (ticks: readonly number[]): readonly string[] => ticks.map((at) => new Date(at).toISOString())
      const expected = minutes.filter((one) => one.atMs > fromMs && isTick(wanted, one)).map(({ atMs }) => atMs)
      assert.deepEqual(show(ticksOf({ cron, zone: place }, fromMs, toMs)), show(expected), cron)
      // An instance may start at any time, including during a repeated hour.
      const tickAfter = tickOf({ cron, zone: place })
      for (let askedMs = fromMs; askedMs < (expected.at(-1) ?? 0); askedMs += 47 * MINUTE_MS)
        assert.equal(
          tickAfter(askedMs),
          expected.find((atMs) => atMs > askedMs),
          `${cron} after ${askedMs}`,
        )
    }
  })

test('finds ticks that are months apart, from any start time', () => {
  const at = (cron: string, place: string, after: string): string =>
    new Date(tickOf({ cron, zone: place })(Date.parse(after)) ?? 0).toISOString()
  assert.equal(at('0 9 * * 1-5', 'Europe/Berlin', '2026-03-27T08:00:00Z'), '2026-03-30T07:00:00.000Z')
  assert.equal(at('0 0 1 jul *', 'Europe/Berlin', '2026-12-22T00:00:00Z'), '2027-06-30T22:00:00.000Z')
  assert.equal(at('30 2 29 mar *', 'Europe/Berlin', '2025-04-01T00:00:00Z'), '2026-03-29T01:00:00.000Z')
  assert.equal(at('0 0 29 feb *', 'America/New_York', '2026-01-01T00:00:00Z'), '2028-02-29T05:00:00.000Z')
  assert.equal(at('*/10 * * * * *', 'Europe/Berlin', '2026-10-25T00:59:55Z'), '2026-10-25T01:00:00.000Z')
})

test('a malformed schedule is rejected with the reason', () => {
  const wrong: readonly [unknown, RegExp][] = [
    [{ cron: '0 9 * * *', zone: 'Europa/Berlin' }, /no time zone "Europa\/Berlin".*"Europe\/Berlin"/],
    [{ cron: '0 9 * * *', zone: '' }, /no time zone ""/],
    [{ cron: '0 9 * * *', zone: 2 }, /no time zone 2/],
    [{ cron: '0 25 * * *', zone: 'UTC' }, /has no hour/],
    [{ everyMs: 0 }, /everyMs is a whole number from 1000/],
    [{ everyMs: Number.NaN }, /everyMs/],
    [{ everyMs: 5_000, cron: '0 9 * * *' }, /a schedule is/],
    [{}, /a schedule is/],
    [null, /a schedule is/],
    [90_000, /a schedule is/],
    [(after: number) => after + 1, /a schedule is/],
  ]
  for (const [schedule, why] of wrong)
    assert.throws(
      () => tickOf(schedule as Schedule)(Date.UTC(2026, 0, 1)),
      (error) => error instanceof SkeinError && error.code === 'invalid-request' && why.test(error.message),
    )
})
