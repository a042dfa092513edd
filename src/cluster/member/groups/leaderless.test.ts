import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type MemberId, term } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { createLeaderless } from './leaderless.ts'

test("only a new term's leader counts as a change, not failed elections or a leader that is found again", () => {
  const { world } = createSimulation({ seed: 1, yieldMacrotask }).process('S1')
  const leaders = createLeaderless(world, 1_000)
  const after = (inTerm: number, ...known: readonly (bigint | undefined)[]): number => {
    for (const leader of known) leaders.changed(leader as MemberId | undefined, term(inTerm))
    return leaders.changes
  }
  assert.equal(after(1, undefined, 1n, 1n), 1)
  assert.equal(after(2, 2n), 2)
  assert.equal(after(2, undefined, 2n), 2)
  assert.equal(after(3, undefined), 2)
  assert.equal(after(4, undefined, 2n), 3)
  leaders.close()
})
