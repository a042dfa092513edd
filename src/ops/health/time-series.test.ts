/** Tests merging the time series of several servers, with null for unrecorded steps. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EventHistoryResponse } from '../../protocol/wire/index.ts'
import { rate, series } from './time-series.ts'

const about = { nowMs: 50_000, mark: '', spaces: {}, events: [], stepMs: 5_000 } as const
const ONE: EventHistoryResponse = {
  ...about,
  name: 'S1',
  from: 2,
  columns: { ranMs: [5_000, 2_500, null, 5_000], writes: [10, 10, null, 5], writeLongestMs: [3, 9, null, 1] },
}
const OTHER: EventHistoryResponse = {
  ...about,
  name: 'S2',
  from: 3,
  columns: { ranMs: [5_000, null, 5_000], writes: [20, null, 5], writeLongestMs: [4, null, 7] },
}
const RANGE = { fromMs: 5_000, toMs: 35_000, stepMs: 5_000 } as const

test('counters are summed, maxima keep the maximum, and unrecorded steps stay null', () => {
  assert.deepEqual(series([ONE, OTHER], RANGE, 'writes'), [null, 10, 30, null, 10, null])
  assert.deepEqual(series([ONE, OTHER], RANGE, 'writeLongestMs'), [null, 3, 9, null, 7, null])
  assert.deepEqual(series([ONE, OTHER], RANGE, 'writes', 3), [10, 30, 10])
})

test('a rate divides by each server’s recorded time in the step', () => {
  assert.deepEqual(rate([ONE, OTHER], RANGE, 'writes'), [null, 2, 8, null, 2, null])
})

test('steps of another length and those outside of the range are left out', () => {
  assert.deepEqual(series([ONE], { ...RANGE, stepMs: 60_000, toMs: 60_000 }, 'writes'), [null])
  assert.deepEqual(series([ONE], { ...RANGE, fromMs: 15_000, toMs: 20_000 }, 'writes'), [10])
})
