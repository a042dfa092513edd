import assert from 'node:assert/strict'
import { test } from 'node:test'
import { refuseIfMonths } from '../platform/base/index.ts'
import { sinceOf } from './since.ts'

const isoOf = (text: string) => (sinceOf(text) as { since: Date }).since.toISOString()

test('a time with an offset is exact, and any other zone is refused', () => {
  for (const text of [
    '2026-03-01T06:30Z',
    '2026-03-01 14:30+08:00',
    '2026-03-01 12:00:00 +0530',
    '2026-03-01 03:30-03',
    '2026-03-01 03:00-03:30',
    '2026-03-01 06:30 UTC',
  ])
    assert.equal(isoOf(text), '2026-03-01T06:30:00.000Z', text)
  assert.equal(isoOf('2026-03-01T06:30:07,123456789+00:00'), '2026-03-01T06:30:07.123Z')
  const zones = ['CST', '(JST)', 'PM', 'GMT+8', 'Europe/Berlin'].map((zone) => `2026-03-01 02:30 ${zone}`)
  for (const text of [
    ...zones,
    '2026-11-31 10:00',
    '2026-02-29',
    '2026-03-01 24:00',
    '2026-03-01 14:30-15:00',
    '2026-03-01 09:00-09:10',
  ])
    assert.throws(() => sinceOf(text), { code: 'usage' }, text)
})

test('a local time that a clock change has skipped or repeated is refused', (t) => {
  const { TZ } = process.env
  t.after(() => (TZ === undefined ? delete process.env['TZ'] : (process.env['TZ'] = TZ)))
  process.env['TZ'] = 'Europe/Berlin'
  assert.equal(isoOf('2026-07-01'), '2026-06-30T22:00:00.000Z')
  assert.equal(isoOf('2026-10-25 03:00'), '2026-10-25T02:00:00.000Z')
  assert.throws(() => sinceOf('2026-03-29 02:30'), /skipped/)
  assert.throws(() => sinceOf('2026-10-25 02:30'), /\+02:00 or \+01:00/)
})

test('a retention is refused if its m could be months', () => {
  for (const text of ['6m', '1.5m', '6m15d', '1d6m'])
    assert.throws(() => refuseIfMonths('--keep', text), /minutes or months/, text)
  for (const text of ['6min', '1h30m', '6m30s', '500ms', '180d', undefined]) refuseIfMonths('--keep', text)
  assert.deepEqual(sinceOf('1h6min'), { withinMs: 3_960_000 })
})
