/** Bounded model check of a small cluster: no space loses its quorum because a server was replaced. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEVELS } from '../../../platform/base/index.ts'
import { searchModel } from './replacement-model.testkit.ts'

/** This many states cover every known bug. `replacement-model-exhaustive.long.test.ts` has the exhaustive search. */
const MAX_STATES = 20_000

test('a space whose replicas move during a server replacement keeps its quorum', () => {
  const { bad } = searchModel({ level: LEVELS.replacedMembers, mayLose: false, mayMake: false, most: MAX_STATES })
  assert.deepEqual(bad, undefined)
})

test('a space created during a server replacement keeps its quorum', () => {
  for (const level of [LEVELS.replacedMembers - 1, LEVELS.replacedMembers]) {
    const { bad } = searchModel({ level, mayLose: false, mayMake: true, most: MAX_STATES })
    assert.deepEqual(bad, undefined, `level ${level}`)
  }
})
