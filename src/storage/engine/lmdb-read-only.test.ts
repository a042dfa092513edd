import assert from 'node:assert/strict'
import { test } from 'node:test'
import { exceeds } from './lmdb-read-only.ts'

test('the bound of a count skips keys in proportion to the range', () => {
  for (const size of [0, 127, 128, 129, 1_024, 1_025, 5_000, 5_001]) {
    let skipped = 0
    const hasMoreThan = (count: number): boolean => {
      skipped += count
      return size > count
    }
    assert.equal(exceeds(5_000, hasMoreThan), size > 5_000)
    assert.ok(skipped <= 128 + 10 * size, `${skipped} keys for ${size}`)
  }
})
