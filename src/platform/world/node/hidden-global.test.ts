import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hideValueOfGlobal, withHiddenGlobal } from './hidden-global.ts'

const NAME = '__hidden_global_test__'
/** What each copy of the library does as it loads. Returns the list that it uses. */
const loadCopy = (own: number): unknown => Reflect.get(globalThis, NAME) ?? (Reflect.set(globalThis, NAME, own), own)

test('a copy of a library that is loaded in hiding meets no other', async (t) => {
  t.after(() => Reflect.deleteProperty(globalThis, NAME))
  const hidden = async (own: number): Promise<unknown> => withHiddenGlobal(NAME, async () => loadCopy(own))
  assert.deepEqual(await Promise.all([hidden(1), hidden(2)]), [1, 2])
  assert.deepEqual([loadCopy(3), await hidden(1), loadCopy(4)], [3, 1, 3])
})

test('other copies share their list, but never a hidden one', (t) => {
  t.after(() => Reflect.deleteProperty(globalThis, NAME))
  loadCopy(1)
  hideValueOfGlobal(NAME, 1)
  assert.deepEqual([loadCopy(1), loadCopy(2), loadCopy(3)], [1, 2, 2])
})
