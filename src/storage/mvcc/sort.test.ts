/** The sorter that takes its entries in slices, against the language's own stable sort. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { createSorter } from './sort.ts'

type Entry = { readonly by: number; readonly place: number }
let compares = 0
const order = (a: Entry, b: Entry): number => {
  compares++
  return a.by - b.by || a.place - b.place
}

test('the sort is stable and truncates to the limit', () => {
  fc.assert(
    fc.property(
      fc.array(fc.nat({ max: 50 }), { maxLength: 4_000, size: 'max' }),
      fc.oneof(fc.constant(Number.POSITIVE_INFINITY), fc.integer({ min: 1, max: 3_000 })),
      fc.integer({ min: 1, max: 500 }),
      (numbers, limit, steps) => {
        const entries = numbers.map((by, place) => ({ by, place }))
        const dropped = new Set<Entry>()
        const sorter = createSorter<Entry>(order, limit, (entry) => dropped.add(entry))
        for (const [added, entry] of entries.entries()) {
          sorter.add(entry)
          assert.equal(sorter.size() + dropped.size, added + 1)
        }
        let compared = compares
        for (let budget = { left: steps }; !sorter.settle(budget); budget = { left: steps }) {
          assert.equal(budget.left, 0)
          assert.ok(compares - compared <= steps * 30, 'a step is short')
          compared = compares
        }
        const { sorted } = sorter
        assert.deepEqual(sorted, entries.toSorted(order).slice(0, limit))
        for (const entry of sorted) assert.ok(!dropped.has(entry))
      },
    ),
    { numRuns: 60, seed: 1 },
  )
})

test('with a limit no more than the limit is held, however much is added', () => {
  for (const limit of [1, 10, 500, 2_000]) {
    const sorter = createSorter<number>(
      (a, b) => b - a,
      limit,
      () => undefined,
    )
    for (let i = 0; i < 200_000; i++) {
      sorter.add(i)
      assert.ok(sorter.size() <= limit)
    }
    assert.ok(sorter.settle({ left: limit }))
    assert.equal(sorter.sorted[0], 199_999)
  }
})
