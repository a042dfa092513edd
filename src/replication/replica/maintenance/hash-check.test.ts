/** Checks which replicas are blamed for a difference. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../../platform/base/index.ts'
import { divergentMembers } from './hash-check.ts'

test('a hash mismatch is blamed on the right replicas', () => {
  const [a, b, c] = [1n, 2n, 3n].map(memberId) as [
    ReturnType<typeof memberId>,
    ReturnType<typeof memberId>,
    ReturnType<typeof memberId>,
  ]
  const named = (...hashes: readonly number[]): readonly bigint[] =>
    divergentMembers(new Map([a, b, c].slice(0, hashes.length).map((member, i) => [member, hashes[i] as number])), a)
  assert.deepEqual(named(7, 7, 7), [])
  assert.deepEqual(named(7, 7, 8), [c])
  assert.deepEqual(named(8, 7, 7), [a])
  assert.deepEqual(named(7, 8), [b])
  assert.deepEqual(named(7, 8, 9), [b, c])
})
