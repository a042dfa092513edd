import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text, utf8 } from '../../../platform/base/index.ts'
import { initialSplitKeys } from './sharded-space.ts'

const keysOf = (count: number): readonly string[] => Array.from({ length: count }, (_, n) => `${1_000 + n}/`)
const cut = (keys: readonly string[]): readonly string[] =>
  initialSplitKeys(keys.map((key) => utf8(key))).map((key) => text(key))

test('a space is restorable with any number of shards, split in any order', () => {
  assert.deepEqual(cut([]), [])
  assert.deepEqual(cut(['g/', 'p/', 'c/']), ['c/', 'g/', 'p/'])
  assert.deepEqual(cut(keysOf(99).toReversed()), keysOf(99))
  for (const count of [100, 150, 499]) {
    const kept = cut(keysOf(count).toReversed())
    assert.equal(kept.length, 99)
    assert.deepEqual(kept, kept.toSorted())
    // No restored shard is much larger than the others.
    const places = [-1, ...kept.map((key) => keysOf(count).indexOf(key)), count]
    const widest = Math.max(...places.slice(1).map((location, at) => location - (places[at] ?? 0)))
    assert.ok(widest <= Math.ceil(count / 99) + 1, `${widest} of ${count}`)
  }
})
