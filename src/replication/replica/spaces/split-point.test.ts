import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text, utf8 } from '../../../platform/base/index.ts'
import { chooseSplitPoint, chooseLoadSplitPoint } from './split-point.ts'

type Keys = Readonly<Record<string, number>>

/** The split point of a shard with these keys and sizes, where `newest` are recently created. */
function splitOf(keys: Keys, newest: readonly string[] = []): string {
  const sample = Object.entries(keys).map(([key, bytes]) => {
    const isNew = newest.includes(key)
    return { key: utf8(key), bytes, revision: isNew ? 9 : 1, isNew }
  })
  const { at, why } = chooseSplitPoint(sample)
  return at === undefined ? why : `${why} ${text(at)}`
}

test('a shard is split at the partition key that divides it best', () => {
  assert.equal(splitOf({ 'a/1': 5, 'b/1': 5 }), 'size b/')
  assert.equal(splitOf({ 'c/1': 2, 'a/1': 3, 'b/2': 2, 'b/1': 3 }), 'size b/')
  // The midpoint is inside a partition key, which cannot be split.
  assert.equal(splitOf({ 'a/1': 30, 'b/1': 30, 'b/2': 30, 'c/1': 10 }), 'size b/')
  assert.equal(splitOf({ 'a/1': 10, 'b/1': 30, 'b/2': 30, 'c/1': 30 }), 'size c/')
  assert.equal(splitOf({ a: 5, 'a-b': 5, 'a/': 5, 'a/b': 5 }), 'size a/')
})

test('a shard is not split if one partition key holds nearly everything', () => {
  assert.equal(splitOf({ 'a/1': 50, 'a/2': 50 }, ['a/2']), 'folder-full')
  assert.equal(splitOf({ 'a/1': 5, 'b/1': 45, 'b/2': 45, 'c/1': 5 }, ['b/2']), 'folder-full')
  assert.equal(splitOf({ a: 100 }), 'folder-full')
})

test('a shard is split near its end if most new keys are appended there', () => {
  const days = Object.fromEntries(Array.from({ length: 50 }, (_, day) => [`${day + 10}/x`, 2]))
  assert.equal(splitOf(days, ['59/x', '58/x', '57/x', '56/x', '12/x']), 'end 57/')
  assert.equal(splitOf(days, ['59/x', '58/x', '14/x', '13/x', '12/x']), 'size 35/')
  assert.equal(splitOf(days, ['59/x']), 'size 35/')
})

test('a shard that is not growing is split in the middle', () => {
  const days = ['57/x', '58/x', '59/x'].map((key) => ({ key: utf8(key), bytes: 1, revision: 9, isNew: true }))
  const rest = Array.from({ length: 47 }, (_, day) => ({ ...days[0], key: utf8(`${day + 10}/x`), revision: 1 }))
  assert.deepEqual(chooseSplitPoint([...rest, ...days] as never, false), { at: utf8('35/'), why: 'size' })
})

/** The load-based split point for writes that cycle through these partition keys. */
function loadSplitOf(folders: readonly string[], rounds: number = 100): string | undefined {
  const writes = Array.from({ length: rounds }, () => folders).flat()
  const at = chooseLoadSplitPoint(writes.map((folder, n) => utf8(`${folder}/${n}`)))
  return at && text(at)
}

test('a hot shard is split at the partition key that halves its writes', () => {
  assert.equal(loadSplitOf(['a', 'b', 'c', 'd']), 'c/')
  assert.equal(loadSplitOf(['d', 'a', 'a', 'b']), 'b/')
  assert.equal(loadSplitOf(['a', 'b']), 'b/')
  assert.equal(loadSplitOf(['a', 'b'], 10), undefined, 'there are too few to say anything')
})

test('a shard is not split for load if one partition key dominates or the hot spot moves', () => {
  assert.equal(loadSplitOf(['a']), undefined)
  assert.equal(loadSplitOf(['a', 'b', 'b', 'b', 'b', 'b', 'b', 'b', 'b', 'c']), undefined)
  assert.equal(
    loadSplitOf(
      Array.from({ length: 100 }, (_, minute) => `${minute + 10}`),
      1,
    ),
    undefined,
  )
})
