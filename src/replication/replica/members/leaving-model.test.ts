/**
 * Every order of events in a small cluster, up to some length: no space loses its majority because a server
 * was replaced.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEVELS } from '../../../platform/base/index.ts'
import { searchModel } from './leaving-model.testkit.ts'

/**
 * The nearest states contain each loss that wrong rules are known to lead to. The whole search is
 * in `leaving-model.long.test.ts`.
 */
const MOST = 20_000

test('copies move while a server is replaced, and their space keeps its majority', () => {
  const { bad } = searchModel({ level: LEVELS.leaves, mayLose: false, mayMake: false, most: MOST })
  assert.deepEqual(bad, undefined)
})

test('a space is made while a server is replaced, and keeps its majority', () => {
  for (const level of [LEVELS.leaves - 1, LEVELS.leaves]) {
    const { bad } = searchModel({ level, mayLose: false, mayMake: true, most: MOST })
    assert.deepEqual(bad, undefined, `level ${level}`)
  }
})
