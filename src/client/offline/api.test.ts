/** Tests the offline client's public API over a scripted transport. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestStore } from './device.testkit.ts'
import { createEdge, type Edge } from './api.ts'
import { withCommitQueue } from './commit-queue.ts'
import { LIKES, play, put, shown, type Stage, TITLE } from './scripted-remote.testkit.ts'
import type { Store } from './types.ts'

/** Opens a client whose later commits complete only when the test says so. */
function openSlowly(): { readonly stage: Stage; readonly edge: Edge; readonly answer: (isStored: boolean) => void } {
  const store = createTestStore()
  const waiting: ((isStored: boolean) => void)[] = []
  const slow = { ...store, isSlow: false }
  const commit: Store['commit'] = (changes, done) => {
    if (slow.isSlow) waiting.push(done)
    else store.commit(changes, done)
  }
  const stage = play({ ...slow, commit }, false)
  slow.isSlow = true
  const answer = (isStored: boolean): void => {
    for (const done of waiting.splice(0)) done(isStored)
  }
  return { stage, edge: createEdge(stage.device, store, new Set()), answer }
}

test('a set has what was added to it, and not what was deleted', () => {
  const { edge } = openSlowly()
  const tags = edge.set('tags')
  assert.deepEqual([tags.values, tags.has('north')], [[], false])
  tags.add('north')
  tags.add('east')
  assert.deepEqual([tags.values, tags.has('north'), tags.has('west')], [['east', 'north'], true, false])
  tags.delete('north')
  assert.deepEqual([tags.values, tags.has('north')], [['east'], false])
})

test('`kept` settles whether it is read before or after the commit', async () => {
  for (const isStored of [true, false]) {
    const { edge, answer } = openSlowly()
    const write = edge.register('title').put('Oslo')
    const early = write.kept.then(
      () => true,
      () => false,
    )
    answer(isStored)
    const late = write.kept.then(
      () => true,
      () => false,
    )
    assert.deepEqual(await Promise.all([early, late]), [isStored, isStored])
  }
})

test('a value that fills more than a batch is sent alone', () => {
  const stage = play()
  const large = 'b25l'.repeat(250_000)
  stage.device.write({ cell: TITLE, kind: 'put', value: large }, () => undefined)
  stage.device.write({ cell: LIKES, kind: 'add', amount: 1n }, () => undefined)
  assert.deepEqual(
    stage.sent.map(({ writes }) => writes.map(({ value }) => value.length)),
    [[large.length]],
  )
  stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
  assert.equal(stage.sent[1]?.writes.length, 1)
})

test('a value deleted on the servers stays deleted after a restart', () => {
  const store = createTestStore()
  const values = [{ name: '5/1', value: 'b25l', timeMs: 1, sum: 0n }]
  const stage = play(store)
  stage.hear({ cells: [{ cell: TITLE, values }], seen: [{ run: '5', number: 1 }] })
  assert.deepEqual(shown(play(store, false)), ['b25l'])
  stage.hear({ reset: true, seen: [{ run: '6', number: 1 }] })
  assert.deepEqual([shown(stage), shown(play(store, false))], [[], []])
})

test('queued commits are flushed before close and clear', () => {
  for (const end of ['clear', 'close'] as const) {
    const asked: string[] = []
    const store = withCommitQueue({
      ...createTestStore(),
      commit: (changes) => void asked.push(Array.from(changes.keys()).join()),
      clear: () => void asked.push('clear'),
      close: () => void asked.push('close'),
    })
    store.commit(new Map([['a', '1']]), () => undefined)
    store.commit(new Map([['b', '2']]), () => undefined)
    store[end](() => undefined)
    assert.deepEqual(asked, ['a', 'a,b', end])
  }
})

test('subscribers are notified of each push response, even without a pull update', () => {
  const stage = play()
  put(stage, 'b25l')
  const before = stage.counts.changes
  stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
  assert.ok(stage.counts.changes > before)
})

test('retained writes are dropped once a second replica has them', () => {
  const store = createTestStore()
  const stage = play(store)
  const keptIn = (): number => Array.from(store.records.keys()).filter((name) => name.startsWith('kept ')).length
  const values = [{ name: '5/1', value: 'b25l', timeMs: 1, sum: 0n }]
  put(stage, 'b25l')
  stage.answer({ type: 'taken', results: [{ name: '5/1' }], isAlone: true })
  stage.hear({ cells: [{ cell: TITLE, values }], seen: [{ run: '5', number: 1 }] })
  assert.equal(keptIn(), 1)
  put(stage, 'dHdv')
  stage.answer({ type: 'taken', results: [{ name: '5/2' }] })
  assert.equal(keptIn(), 0)
})
