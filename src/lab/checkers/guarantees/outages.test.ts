/** Tests the outage checker with missing, spurious and mistimed reports. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkOutages } from './outages.ts'

const every = (fromMs: number, toMs: number): readonly number[] =>
  Array.from({ length: (toMs - fromMs) / 50 }, (_, i) => fromMs + i * 50)
/** No write was acknowledged from 5 s to 8 s, or from 9 s to 9.6 s. */
const acknowledgedMs = [...every(0, 5_050), ...every(8_000, 9_050), ...every(9_600, 12_000)]
const check = (...told: readonly (readonly [number, number])[]): readonly string[] => checkWith([], told)
const checkWith = (unseenMs: readonly number[], told: readonly (readonly [number, number])[]): readonly string[] =>
  checkOutages({
    acknowledgedMs,
    unseenMs,
    told: told.map(([fromMs, toMs]) => ({ fromMs, toMs })),
    leastMs: 1_000,
    marginMs: 300,
    toleranceMs: 1_300,
  }).map((problem) => problem.split(':')[0] as string)

test('an accurately reported outage passes', () => assert.deepEqual(check([5_200, 7_700]), []))

test('missing, spurious and mistimed outages are found', () => {
  assert.deepEqual(check(), ['outage-unreported'])
  assert.deepEqual(check([5_000, 8_000], [9_000, 10_100]), ['outage-spurious'])
  assert.deepEqual(check([2_000, 5_000]), ['outage-unreported', 'outage-spurious'])
})

test('reporting is optional for a gap in which clients tried no live server', () => {
  assert.deepEqual(checkWith([6_000], []), [])
  assert.deepEqual(checkWith([6_000], [[5_000, 8_000]]), [])
  assert.deepEqual(checkWith([8_500], []), ['outage-unreported'])
})

test('an outage may be shorter, but not longer, than a gap in which clients reached no server', () => {
  // Regression for seed 1439000019 of the `outage-history` scenario: the servers that clients tried had been replaced.
  const limits = { acknowledgedMs: [0, 100, 10_000, 10_100], leastMs: 1_000, marginMs: 300, toleranceMs: 50 }
  const count = (unseenMs: readonly number[], toMs: number): number =>
    checkOutages({ ...limits, unseenMs, told: [{ fromMs: 5_000, toMs }] }).length
  assert.deepEqual([count([200], 8_000), count([200], 10_090), count([], 8_000)], [0, 1, 2])
})

test('writes that commit after their clients have timed out divide an outage, or show that there was none', () => {
  const limits = { acknowledgedMs, unseenMs: [], leastMs: 1_000, marginMs: 300, toleranceMs: 300 }
  const count = (committedMs: number[], ...reported: [number, number][]) =>
    checkOutages({ ...limits, committedMs, told: reported.map(([fromMs, toMs]) => ({ fromMs, toMs })) }).length
  assert.equal(count([5_800, 6_600, 7_400]), 0)
  assert.equal(count([6_500], [5_000, 6_500], [6_500, 8_000]), 0)
  assert.equal(count([6_500], [5_000, 8_000]), 0)
  assert.equal(count([6_500], [5_000, 6_500]), 1)
  assert.equal(count([20_000], [5_000, 8_000]), 0)
})
