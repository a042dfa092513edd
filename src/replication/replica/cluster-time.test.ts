/** Cluster time with wrong, unknown or stepped clocks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClusterTime, medianOf } from './cluster-time.ts'

const NOW = Date.UTC(2026, 5, 1)
const DAY = 86_400_000

test('one wrong clock changes nothing', () => {
  for (const wrong of [NOW + DAY, NOW - DAY, 0])
    for (const near of [0, NOW + DAY]) assert.equal(medianOf({ voters: 3, known: [NOW, wrong, NOW] }, near), NOW)
})

test('there is no time before a majority of the clocks are known, and clocks that were never set do not count', () => {
  assert.equal(medianOf({ voters: 3, known: [NOW] }, 0), undefined)
  assert.equal(medianOf({ voters: 3, known: [NOW, 0] }, 0), undefined)
  assert.equal(medianOf({ voters: 2, known: [NOW] }, 0), undefined)
  assert.equal(createClusterTime(0, 0).stamp(5, { voters: 3, known: [0, 5, 7] }), 0)
})

test('of two clocks the one nearer to the last time counts', () => {
  for (const known of [
    [NOW, NOW + DAY],
    [NOW + DAY, NOW],
  ]) {
    assert.equal(medianOf({ voters: 2, known }, NOW - 5), NOW)
    assert.equal(medianOf({ voters: 2, known }, NOW + DAY + 5), NOW + DAY)
    assert.equal(medianOf({ voters: 3, known }, 0), NOW)
  }
})

test('time advances without clocks, and at half speed after a leader that ran ahead', () => {
  const clocksAt = (ms: number) => ({ voters: 1, known: [NOW + ms] })
  const time = createClusterTime(NOW, 1_000)
  assert.equal(time.stamp(1_500, { voters: 3, known: [] }), NOW + 500)
  time.applied(NOW + 2_000, 1_500)
  // The clocks say 500 at this moment.
  assert.equal(time.stamp(2_500, clocksAt(1_500)), NOW + 2_500)
  // Rapid commands must not lose fractions of a millisecond.
  for (let atMs = 2_501; atMs <= 3_500; atMs++) time.stamp(atMs, clocksAt(atMs - 1_000))
  assert.equal(time.stamp(3_500, clocksAt(2_500)), NOW + 3_000)
  assert.equal(time.stamp(5_000, clocksAt(4_000)), NOW + 4_000)
})
