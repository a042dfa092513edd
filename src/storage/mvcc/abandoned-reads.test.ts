import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import { indexedKeys } from '../../protocol/wire/index.ts'
import { AbandonedReads } from './abandoned-reads.ts'
import type { SelectRead } from './tables/select-cursor.ts'

function countOf(field: string, value: string): SelectRead {
  const conditions = [{ type: 'values', field, values: [value] }] as const
  const select = { table: 't', conditions, search: undefined, goal: { type: 'count' }, isGuarded: false } as const
  return { indexCall: 'select', ...indexedKeys(utf8('~a/~t/')), revision: 0, select }
}

test('an abandoned query is skipped with any values, for a backoff that a success resets', () => {
  const abandoned = new AbandonedReads()
  const skipsAfterAbandoning = (): number => {
    abandoned.add(countOf('kind', 'x'))
    assert.equal(abandoned.skips(countOf('other', 'x')), false)
    let count = 0
    while (count < 10_000 && abandoned.skips(countOf('kind', `${count}`))) count++
    return count
  }
  assert.deepEqual(Array.from({ length: 5 }, skipsAfterAbandoning), [64, 256, 1_024, 4_096, 4_096])
  assert.equal(abandoned.skips(countOf('kind', 'x')), false)
  assert.equal(skipsAfterAbandoning(), 64)
})
