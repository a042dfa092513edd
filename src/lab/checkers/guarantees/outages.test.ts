/** Tests the outage checker with missing, spurious and mistimed reports. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkOutages, type OutageObservations } from './outages.ts'

const every = (fromMs: number, toMs: number): readonly number[] =>
  Array.from({ length: (toMs - fromMs) / 50 }, (_, i) => fromMs + i * 50)
/** No write was acknowledged from 5 s to 10 s, or from 15 s to 19.9 s. */
const acknowledgedMs = [...every(0, 5_050), ...every(10_000, 15_050), ...every(19_900, 22_000)]

function check(reports: readonly (readonly [number, number])[], more: Partial<OutageObservations> = {}): string {
  const told = reports.map(([fromMs, toMs]) => ({ fromMs, toMs }))
  const problems = checkOutages({ acknowledgedMs, told, leastMs: 5_000, toleranceMs: 2_000, ...more })
  return problems.map((problem) => problem.split(':')[0]).join()
}

test('each long gap must overlap a report', () => {
  assert.equal(check([[9_000, 10_500]]), '')
  assert.equal(check([]), 'outage-unreported')
  assert.equal(check([[2_000, 5_000]]), 'outage-unreported')
})

test('no prompt acknowledgement may lie deep inside a report', () => {
  assert.equal(check([[3_000, 12_000]]), '')
  assert.equal(check([[2_990, 10_000]]), 'outage-spurious')
  assert.equal(check([[5_000, 12_010]]), 'outage-spurious')
  assert.equal(check([[5_000, 12_010]], { lateMs: [10_000] }), '')
})

test('a gap is excused by a commit or an unwatched server in it, or by the margin', () => {
  for (const more of [{ committedMs: [7_000] }, { unseenMs: [7_000] }, { marginMs: 1 }])
    assert.equal(check([], more), '')
  assert.equal(check([], { committedMs: [40_000], unseenMs: [11_000] }), 'outage-unreported')
})
