/** Tests cron expressions against the runtime's calendar. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cron } from 'croner'
import fc from 'fast-check'
import { SkeinError } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { nextTick, parseCron } from './cron.ts'

const from = (expression: string, date: string): string => {
  const next = nextTick(parseCron(expression), Date.parse(date))
  return new Date(next ?? 0).toISOString().slice(0, 19)
}

test('the next tick of an expression', () => {
  assert.equal(from('*/15 * * * *', '2026-12-20T07:14:59.999Z'), '2026-12-20T07:15:00')
  assert.equal(from('0 9 * * mon-fri', '2026-12-18T09:00:00Z'), '2026-12-21T09:00:00')
  assert.equal(from('30 4 1,15 * 5', '2026-12-02T00:00:00Z'), '2026-12-04T04:30:00')
  assert.equal(from('0 0 29 2 *', '2026-01-01T00:00:00Z'), '2028-02-29T00:00:00')
  assert.equal(from('0 0 * * 7', '2026-12-20T00:00:00Z'), '2026-12-27T00:00:00')
  assert.equal(from('*/20 * * * * *', '2026-12-31T23:59:41Z'), '2027-01-01T00:00:00')
  assert.equal(from('@monthly', '2026-12-20T00:00:00Z'), '2027-01-01T00:00:00')
  for (const name of ['@yearly', '@annually', '@ANNUALLY'])
    assert.equal(from(name, '2026-12-20T00:00:00Z'), '2027-01-01T00:00:00')
  for (const name of ['@daily', '@midnight']) assert.equal(from(name, '2026-12-20T00:00:00Z'), '2026-12-21T00:00:00')
  assert.equal(from('5/20 1 * JAN *', '2026-12-20T00:00:00Z'), '2027-01-01T01:05:00')
})

test('L, # and ? choose days by their place in the month', () => {
  assert.equal(from('0 0 L * ?', '2028-02-01T00:00:00Z'), '2028-02-29T00:00:00')
  assert.equal(from('0 0 15,L * *', '2027-02-15T00:00:00Z'), '2027-02-28T00:00:00')
  assert.equal(from('0 0 9 ? * FRI#2', '2026-12-20T00:00:00Z'), '2027-01-08T09:00:00')
  assert.equal(from('0 0 ? * 7#1', '2026-12-20T00:00:00Z'), '2027-01-03T00:00:00')
  assert.equal(from('0 0 * feb mon#5', '2026-12-20T00:00:00Z'), '2044-02-29T00:00:00')
  for (const last of ['5L', 'friL', '5#L'])
    assert.equal(from(`0 0 ? * ${last}`, '2026-12-26T00:00:00Z'), '2027-01-29T00:00:00')
})

test('a malformed expression is rejected with the reason', () => {
  for (const wrong of [
    '',
    '* * * *',
    '60 * * * *',
    '* * 0 * *',
    '5-1 * * * *',
    '*/0 * * * *',
    '0 0 31 2 *',
    'a * * * *',
    '? * * * *',
    'L * * * *',
    ...['* L', '32 *', 'L-2 *', '5L *', '15W *'].map((date) => `0 0 ${date} *`),
    ...['L', '8L', '5#0', '5#6', '1-5#2', 'jul', 'xyz#1', '?,1'].map((weekday) => `0 0 * * ${weekday}`),
  ])
    assert.throws(
      () => parseCron(wrong),
      (error) => error instanceof SkeinError && error.code === 'invalid-request' && error.message.includes(wrong),
    )
})

test('no time between two ticks matches the expression', () => {
  const field = (first: number, last: number): fc.Arbitrary<string> =>
    fc.oneof(fc.constant('*'), fc.integer({ min: first, max: last }).map(String))
  const time = fc.integer({ min: 0, max: Date.UTC(2200, 0, 1) })
  fc.assert(
    fc.property(field(0, 59), field(0, 23), field(1, 28), field(1, 12), time, (minute, hour, day, month, after) => {
      const next = nextTick(parseCron(`${minute} ${hour} ${day} ${month} *`), after) ?? 0
      const fits = (at: number): boolean => {
        const date = new Date(at)
        const has = [date.getUTCMinutes(), date.getUTCHours(), date.getUTCDate(), date.getUTCMonth() + 1]
        return [minute, hour, day, month].every((wanted, i) => wanted === '*' || Number(wanted) === has[i])
      }
      assert.ok(next > after && next % 60_000 === 0 && fits(next))
      for (let at = next - 60_000, left = 2_000; at > after && left > 0; at -= 60_000, left--) assert.ok(!fits(at))
    }),
    { seed: 1, numRuns: 100 },
  )
})

test('the next tick is the one that croner computes', () => {
  const field = (min: number, max: number) => {
    const value = fc.integer({ min, max })
    const range = fc.tuple(value, value).map(([a, b]) => `${Math.min(a, b)}-${Math.max(a, b)}`)
    const stepped = fc.tuple(range, fc.integer({ min: 1, max: 5 })).map((parts) => parts.join('/'))
    const list = fc.array(fc.oneof(value.map(String), range, stepped), { minLength: 1, maxLength: 3 })
    return fc.oneof(
      fc.constant('*'),
      list.map((parts) => parts.join(',')),
    )
  }
  const days = fc.oneof(field(1, 28), fc.constantFrom('L', '10,L', '?'))
  const nth = fc.tuple(fc.integer({ min: 0, max: 6 }), fc.constantFrom('#1', '#2', '#3', '#4', '#5', '#L', 'L'))
  const weekdays = fc.oneof(
    field(0, 6),
    fc.constant('?'),
    nth.map((parts) => parts.join('')),
  )
  const expressions = fc.tuple(field(0, 59), field(0, 59), field(0, 23), days, field(1, 12), weekdays)
  const times = fc.integer({ min: Date.UTC(2020, 0), max: Date.UTC(2040, 0) })
  fc.assert(
    fc.property(expressions, times, (fields, afterMs) => {
      const expression = fields.join(' ')
      const expected = new Cron(expression, { utcOffset: 0 }).nextRun(new Date(afterMs))
      assert.equal(nextTick(parseCron(expression), afterMs), expected?.getTime())
    }),
    { seed: SEED, numRuns: 500 },
  )
})
