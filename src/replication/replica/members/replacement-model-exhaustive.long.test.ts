/** Exhaustive model check: no group loses its quorum, and the replaced server can always leave. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEVELS } from '../../../platform/base/index.ts'
import { searchModel } from './replacement-model.testkit.ts'

const NEWEST = LEVELS.replacedMembers

for (const [level, mayLose, mayMake] of [
  [NEWEST, false, false],
  [NEWEST, true, false],
  [NEWEST, false, true],
  [NEWEST - 1, false, true],
] as const) {
  const more = `${mayLose ? ', a disk is lost' : ''}${mayMake ? ', a space is made' : ''}`
  test(`a replaced server leaves (level ${level}${more})`, () => {
    const { states, bad, stuck } = searchModel({ level, mayLose, mayMake })
    assert.deepEqual(bad, undefined)
    assert.ok(states > 20_000, `${states} states`)
    assert.equal(stuck, 0)
  })
}
