import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withCommitQueue } from './commit-queue.ts'

/** `calls` is what the store receives. Commit `a` writes the records `a` and `last`. */
function rig() {
  const [calls, outcomes] = [[] as string[], [] as string[]]
  const answers: ((isStored: boolean | undefined) => void)[] = []
  const queue = withCommitQueue({
    kept: 'kept',
    load: () => void calls.push('load'),
    clear: () => void calls.push('clear'),
    close: () => void calls.push('close'),
    commit(changes, done) {
      const names = [...changes.keys()].filter((name) => name !== 'last')
      assert.equal(changes.get('last'), names.toSorted().at(-1))
      calls.push(names.join(''))
      answers.push(done)
    },
  })
  const commit = (names: string, then?: () => void): void => {
    for (const name of names)
      queue.commit(new Map(Object.entries({ [name]: undefined, last: name })), (isStored) => {
        outcomes.push(`${name} ${isStored}`)
        then?.()
      })
  }
  return { queue, calls, outcomes, commit, answer: (isStored: boolean | undefined) => answers.shift()?.(isStored) }
}

test('one commit is in flight, and those behind it merge in order, also from a callback', () => {
  const { queue, calls, outcomes, commit, answer } = rig()
  queue.load(() => undefined)
  commit('a', () => commit('d'))
  commit('bc')
  assert.deepEqual([calls, outcomes], [['load', 'a'], []])
  answer(true)
  answer(true)
  commit('e')
  assert.deepEqual(calls, ['load', 'a', 'bcd', 'e'])
  assert.deepEqual(outcomes, ['a true', 'b true', 'c true', 'd true'])
})

test('no commit is stored behind one that may have failed', () => {
  for (const isStored of [false, undefined]) {
    const { calls, outcomes, commit, answer } = rig()
    commit('abc')
    answer(isStored)
    commit('d')
    assert.deepEqual(calls, ['a', 'd'])
    assert.deepEqual(outcomes, [`a ${isStored}`, 'b false', 'c false'])
  }
})

test('closing and clearing first submit what waits, together with what is in flight', () => {
  for (const end of ['close', 'clear'] as const) {
    const { queue, calls, outcomes, commit, answer } = rig()
    commit('abc')
    queue[end](() => undefined)
    queue[end](() => undefined)
    answer(false)
    answer(true)
    assert.deepEqual(calls, ['a', 'abc', end, end])
    assert.deepEqual(outcomes, ['a false', 'b true', 'c true'])
  }
})
