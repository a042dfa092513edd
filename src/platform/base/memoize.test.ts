import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memoizeRecent } from './memoize.ts'

test('memoizeRecent computes once per key, and forgets the oldest key at its limit', () => {
  const computed: string[] = []
  const upper = memoizeRecent(2, (key: string) => {
    computed.push(key)
    return key === 'none' ? undefined : key.toUpperCase()
  })
  const keys = ['a', 'b', 'a', 'none', 'none', 'b', 'c', 'b', 'a']
  assert.deepEqual(keys.map(upper), ['A', 'B', 'A', undefined, undefined, 'B', 'C', 'B', 'A'])
  assert.deepEqual(computed, ['a', 'b', 'none', 'none', 'c', 'a'])
})
