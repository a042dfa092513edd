/** When another thread may read a replica without a barrier. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Raft } from '../../raft/index.ts'
import { trackSolitude } from './shared-state.ts'

function soleLeader() {
  const config = { voters: [1n], votersOutgoing: [] as bigint[], learners: [] as bigint[] }
  const status = { role: 'leader', term: 2, lastIndex: 10, config, progress: [] as { id: bigint }[], applied: 10 }
  const raft = { basicStatus: () => status, status: () => status } as unknown as Raft
  return { status, isAlone: trackSolitude(raft, () => status.applied) }
}

test('a sole leader is alone once it has applied the log that it began with', () => {
  const { status, isAlone } = soleLeader()
  status.applied = 9
  assert.equal(isAlone(), false)
  Object.assign(status, { applied: 10, lastIndex: 12 })
  assert.equal(isAlone(), true)
  status.term++
  assert.equal(isAlone(), false)
  Object.assign(status, { applied: 12, role: 'follower' })
  assert.equal(isAlone(), false)
})

test('a learner ends the solitude as soon as it is in the log', () => {
  const { status, isAlone } = soleLeader()
  assert.equal(isAlone(), true)
  status.config.learners.push(2n)
  assert.equal(isAlone(), false)
})

test('a leader is not alone before it has applied all that a removed member was sent', () => {
  const { status, isAlone } = soleLeader()
  status.progress = [{ id: 2n }]
  assert.equal(isAlone(), false)
  Object.assign(status, { progress: [], lastIndex: 11 })
  assert.equal(isAlone(), false)
  status.applied = 11
  assert.equal(isAlone(), true)
})
