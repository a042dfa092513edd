import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text, utf8 } from '../../../platform/base/index.ts'
import { chooseCut, chooseLoadCut } from './cut-choice.ts'

type Keys = Readonly<Record<string, number>>

/** Returns the key at which a part with these keys, and the bytes of each, is cut if some of them are new. */
function cutOf(keys: Keys, newest: readonly string[] = []): string {
  const sample = Object.entries(keys).map(([key, bytes]) => {
    const isNew = newest.includes(key)
    return { key: utf8(key), bytes, revision: isNew ? 9 : 1, isNew }
  })
  const { at, why } = chooseCut(sample)
  return at === undefined ? why : `${why} ${text(at)}`
}

test('a part is cut at the folder that divides it best', () => {
  assert.equal(cutOf({ 'a/1': 5, 'b/1': 5 }), 'size b/')
  assert.equal(cutOf({ 'c/1': 2, 'a/1': 3, 'b/2': 2, 'b/1': 3 }), 'size b/')
  // The middle is inside of a folder, which has to stay whole.
  assert.equal(cutOf({ 'a/1': 30, 'b/1': 30, 'b/2': 30, 'c/1': 10 }), 'size b/')
  assert.equal(cutOf({ 'a/1': 10, 'b/1': 30, 'b/2': 30, 'c/1': 30 }), 'size c/')
  assert.equal(cutOf({ a: 5, 'a-b': 5, 'a/': 5, 'a/b': 5 }), 'size a/')
})

test('a part is not cut if one folder has nearly everything', () => {
  assert.equal(cutOf({ 'a/1': 50, 'a/2': 50 }, ['a/2']), 'folder-full')
  assert.equal(cutOf({ 'a/1': 5, 'b/1': 45, 'b/2': 45, 'c/1': 5 }, ['b/2']), 'folder-full')
  assert.equal(cutOf({ a: 100 }), 'folder-full')
})

test('a part is cut at its end if most new keys come there', () => {
  const days = Object.fromEntries(Array.from({ length: 50 }, (_, day) => [`${day + 10}/x`, 2]))
  assert.equal(cutOf(days, ['59/x', '58/x', '57/x', '56/x', '12/x']), 'end 57/')
  assert.equal(cutOf(days, ['59/x', '58/x', '14/x', '13/x', '12/x']), 'size 35/')
  assert.equal(cutOf(days, ['59/x']), 'size 35/')
})

test('a part that does not grow is cut in its middle, whatever was added last', () => {
  const days = ['57/x', '58/x', '59/x'].map((key) => ({ key: utf8(key), bytes: 1, revision: 9, isNew: true }))
  const rest = Array.from({ length: 47 }, (_, day) => ({ ...days[0], key: utf8(`${day + 10}/x`), revision: 1 }))
  assert.deepEqual(chooseCut([...rest, ...days] as never, false), { at: utf8('35/'), why: 'size' })
})

/** Returns where a part is cut that gets writes to these folders, in this order again and again. */
function loadCutOf(folders: readonly string[], rounds: number = 100): string | undefined {
  const writes = Array.from({ length: rounds }, () => folders).flat()
  const at = chooseLoadCut(writes.map((folder, n) => utf8(`${folder}/${n}`)))
  return at && text(at)
}

test('a part with many writes is cut at the folder that halves them', () => {
  assert.equal(loadCutOf(['a', 'b', 'c', 'd']), 'c/')
  assert.equal(loadCutOf(['d', 'a', 'a', 'b']), 'b/')
  assert.equal(loadCutOf(['a', 'b']), 'b/')
  assert.equal(loadCutOf(['a', 'b'], 10), undefined, 'there are too few to say anything')
})

test('a part is not cut for its writes if one folder has most of them, or if they move on through the keys', () => {
  assert.equal(loadCutOf(['a']), undefined)
  assert.equal(loadCutOf(['a', 'b', 'b', 'b', 'b', 'b', 'b', 'b', 'b', 'c']), undefined)
  assert.equal(
    loadCutOf(
      Array.from({ length: 100 }, (_, minute) => `${minute + 10}`),
      1,
    ),
    undefined,
  )
})
