/** Tests what the application gets back when a server's full state lacks values that the client has. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toBase64, utf8 } from '../../platform/base/index.ts'
import { createEdge, type Edge } from './api.ts'
import { createTestStore } from './device.testkit.ts'
import { keyOf } from './keys.ts'
import { LIKES, play } from './scripted-remote.testkit.ts'
import type { EntryUpdate, Store } from './types.ts'

const entry = (cell: string, name: string, text: string, sum = 0n): EntryUpdate => ({
  cell,
  values: [{ name, value: toBase64(utf8(text)), timeMs: 1, sum }],
})
const note = (name: string, dot: string, text: string): EntryUpdate => entry(keyOf('REGISTER', name), dot, text)
const likes = (dot: string, sum: bigint): EntryUpdate => entry(LIKES, dot, '', sum)
const listed = ({ state }: Edge): readonly string[] => state.refused.map(({ name, value }) => `${name} ${value}`)

const TODAY = {
  cells: [
    note('same', '5/1', 'a'),
    likes('5/2', 10n),
    note('edited', '5/7', 'new'),
    entry(keyOf('SET', 'tags', 'x'), '5/8', ''),
  ],
  seen: [{ run: '5', number: 9 }],
}
const LOST = ['likes 3', 'edited new', 'tags x']

/** The full state at the time of the backup, as written by the actor `run`. */
const backup = (run: string) => ({
  cells: [note('same', `${run}/1`, 'a'), likes(`${run}/2`, 7n), note('edited', `${run}/3`, 'old')],
  seen: [{ run, number: 3 }],
  reset: true,
})

function open(store: Store = createTestStore()) {
  const stage = play(store, false)
  return { stage, edge: createEdge(stage.device, store, new Set()) }
}

test('values written since a backup are returned across restarts, and can be written again', () => {
  const store = createTestStore()
  const first = open(store)
  first.stage.hear(TODAY)
  first.stage.hear({ life: '2' })
  const second = open(store)
  assert.deepEqual([second.edge.register('edited').value, listed(second.edge)], ['new', []])
  second.stage.hear({ life: '2', ...backup('6') })
  const { edge } = open(store)
  const { refused } = edge.state
  assert.deepEqual([edge.register('edited').value, listed(edge), refused[0]?.lost], ['old', LOST, true])
  for (const refusal of [...refused, ...refused]) refusal.retry()
  const last = open(store).edge
  assert.deepEqual(
    [last.register('edited').values, last.counter('likes').value, last.set('tags').values, listed(last)],
    [['new'], 10, ['x'], []],
  )
})

test('a value that a pending write replaces is not returned after that write', () => {
  const { stage, edge } = open()
  stage.hear(TODAY)
  edge.register('edited').put('newest')
  stage.hear({ life: '2' })
  stage.hear({ life: '2', ...backup('6') })
  assert.deepEqual(listed(edge), ['edited newest', 'likes 3', 'tags x'])
})

test('reports shrink while a restore proceeds, and go once another device has rewritten the values', () => {
  const { stage, edge } = open()
  stage.hear(TODAY)
  for (let pull = 0; pull < 2; pull++) stage.hear({ life: '2', reset: true })
  assert.deepEqual(listed(edge), ['same a', 'likes 10', 'edited new', 'tags x'])
  stage.hear({ life: '2', ...backup('6'), reset: false })
  assert.deepEqual(listed(edge), LOST)
  stage.hear({ life: '2', cells: [note('edited', '6/4', 'new'), likes('6/2', 11n)] })
  assert.deepEqual(listed(edge), ['tags x'])
})

test('if a server goes back in time, values are returned once it is certain that no replica has them', () => {
  for (const lacking of [[], ['5/7', '5/8', '5/9']]) {
    const { stage, edge } = open()
    stage.hear(TODAY)
    stage.hear(backup('5'))
    stage.until(() => stage.sent.length === 1)
    assert.deepEqual(
      stage.sent[0]?.writes[0]?.seen.map(({ number }) => number),
      [9, 7, 8],
    )
    stage.answer({ type: 'behind', known: 0, isWhole: false, lacking })
    assert.deepEqual(listed(edge), [])
    stage.until(() => stage.sent.length === 2)
    stage.answer({ type: 'behind', known: 0, isWhole: true, lacking })
    assert.deepEqual([listed(edge), stage.device.state.rejected.size], [lacking.length > 0 ? LOST : [], lacking.length])
  }
})

test('what was overwritten or deleted is not returned', () => {
  const { stage } = open()
  stage.hear(TODAY)
  stage.hear({ cells: [likes('5/2', 4n), note('edited', '5/11', 'b')], seen: [{ run: '5', number: 20 }], reset: true })
  assert.equal(stage.device.state.rejected.size, 0)
})
