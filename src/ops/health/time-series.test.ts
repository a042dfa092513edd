/** Tests merging the time series of several servers, with null for unrecorded steps. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EventHistoryResponse } from '../../protocol/wire/index.ts'
import { latencyQuantiles, rate, series, withGaps, type ServerRun } from './time-series.ts'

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

test('a rate of zero is a gap where a running server has no sample', () => {
  const ranMs = [5_000, 5_000, 5_000, 5_000, 5_000, 5_000]
  const idle = { ...about, name: 'S1', from: 1, columns: { ranMs, writes: [0, 0, 0, 5, 0, 0] } }
  // It crashed at 25 s, and lost its last two samples.
  const crashed = { ...about, name: 'S2', from: 1, columns: { ranMs: ranMs.slice(0, 2), writes: [10, 0] } }
  const runs: readonly ServerRun[] = [
    { server: 'S1', fromMs: 0, toMs: undefined },
    { server: 'S2', fromMs: 0, toMs: 25_000 },
  ]
  const drawn = (...responses: readonly EventHistoryResponse[]): readonly (number | null)[] =>
    withGaps(rate(responses, RANGE, 'writes'), responses, RANGE, runs)
  assert.deepEqual(drawn(idle, crashed), [2, 0, null, 1, 0, 0])
  assert.deepEqual(drawn(idle), [null, null, null, 1, 0, 0])
})

test('steps of another length and those outside of the range are left out', () => {
  assert.deepEqual(series([ONE], { ...RANGE, stepMs: 60_000, toMs: 60_000 }, 'writes'), [null])
  assert.deepEqual(series([ONE], { ...RANGE, fromMs: 15_000, toMs: 20_000 }, 'writes'), [10])
})

test('percentiles come from the merged histograms, not from those of each server', () => {
  // Bucket 3 is 1 to 2 ms, bucket 9 is 64 to 128 ms, and bucket 16 has no upper bound.
  const fast = { ...about, name: 'S1', from: 1, columns: { writeBucket3: [990, 0, 0], writeLongestMs: [2, 0, 0] } }
  const columns = { writeBucket9: [10, 0, 0], writeBucket16: [0, 0, 1], writeLongestMs: [100, 0, 20_000] }
  const slow = { ...about, name: 'S2', from: 1, columns }
  const at = latencyQuantiles([fast, slow], { ...RANGE, toMs: 20_000 }, 'write')
  assert.deepEqual(at(0.495).slice(0, 2), [1.5, null])
  assert.equal(at(0.99)[0], 2)
  assert.equal(at(0.995)[0], 82)
  assert.deepEqual(at(1), [100, null, 20_000])
})

test('a server without histograms has no percentiles', () => {
  assert.deepEqual(new Set(latencyQuantiles([ONE], RANGE, 'write')(0.99)), new Set([null]))
})
