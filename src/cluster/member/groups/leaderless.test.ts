import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MemberId } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { createLeaderless } from './leaderless.ts'

test('only a newly known leader counts as a change, not failed elections, roles or terms', () => {
  const { world } = createSimulation({ seed: 1, yieldMacrotask }).process('S1')
  const leaders = createLeaderless(world, 1_000)
  const after = (...known: readonly (bigint | undefined)[]): number => {
    for (const leader of known) leaders.changed(leader as MemberId | undefined)
    return leaders.changes
  }
  assert.equal(after(undefined, 1n, 1n), 1)
  assert.equal(after(2n), 2)
  assert.equal(after(...Array.from({ length: 50 }, () => undefined)), 2)
  assert.equal(after(2n), 3)
  leaders.close()
})
