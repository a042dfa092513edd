/** Tests the availability percentage of a space. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DaysOfSpace, EventHistoryResponse } from '../../protocol/wire/index.ts'
import { uptimes } from './uptimes.ts'

const HOUR_MS = 3_600_000
const TODAY = 20_800
/** Noon on `TODAY`. */
const NOW_MS = TODAY * 24 * HOUR_MS + 12 * HOUR_MS

/** A server that has run for so many hours until now. */
function server(name: string, ranHours: number, days: Readonly<Record<string, DaysOfSpace>>): EventHistoryResponse {
  return {
    name,
    nowMs: NOW_MS,
    mark: '',
    events: [],
    days,
    spaces: {
      1: { name: 'default', servers: [] },
      2: { name: 'users', servers: [] },
      3: { name: 'users', servers: [] },
    },
    stepMs: HOUR_MS,
    from: NOW_MS / HOUR_MS - ranHours,
    columns: { ranMs: Array.from({ length: ranHours }, () => HOUR_MS) },
  }
}

test('days before recording began are unknown, and count as neither uptime nor downtime', () => {
  const one = uptimes([server('S1', 36, { 1: { since: TODAY - 1, downMs: { [TODAY]: 43_200 } } })]).get('default')
  assert.equal(one?.days.length, 90)
  assert.deepEqual(one?.days.slice(-3), [undefined, 0, 43_200])
  assert.equal(one?.watchedMs, 36 * HOUR_MS + 43_200)
  // Availability is 0.99966673. One second in 36 hours is about 0.001 %, which limits the precision.
  assert.equal(one?.percent, 99.966)
})

test('the longest history wins, and a server that missed an outage does not hide it', () => {
  const told = uptimes([
    server('S1', 10, { 1: { since: TODAY, downMs: {} } }),
    server('S2', 60, { 1: { since: TODAY - 40, downMs: { [TODAY - 2]: 5_000, [TODAY]: 1_000 } } }),
  ])
  assert.deepEqual(told.get('default')?.days.slice(-3), [5_000, 0, 1_000])
})

test('a sharded space is down if any shard is', () => {
  const days = { 2: { since: TODAY, downMs: { [TODAY]: 7_000 } }, 3: { since: TODAY, downMs: { [TODAY]: 2_000 } } }
  assert.equal(uptimes([server('S1', 10, days)]).get('users')?.downMs, 7_000)
})

test('a short recording limits the precision of the percentage', () => {
  const [hour] = [uptimes([server('S1', 1, { 1: { since: TODAY, downMs: { [TODAY]: 1_000 } } })]).get('default')]
  assert.equal(hour?.percent, 99.9)
  assert.equal(uptimes([]).size, 0)
})
