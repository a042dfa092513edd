/** Fast failover: followers campaign when their connection to the leader closes, before the election timeout. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createGroup, type Group } from './group.testkit.ts'
import { configOf } from './server.testkit.ts'

const STEP_MS = 100

/** Four voters, of which the second one leads, and a learner. */
function ledBySecond(hasLeaderLease = false): Group {
  const group = createGroup(5, { config: configOf([1, 2, 3, 4], [5]) })
  group.elect(2)
  if (hasLeaderLease) group.at(2).raft.leaseReadIndex(group.now)
  group.pass(100, 2)
  group.settle()
  return group
}

const lose = (group: Group, ...names: number[]): void => {
  for (const name of names) group.step(name, { type: 'leaderLost', stepMs: STEP_MS })
}
const waitOf = (group: Group, name: number): number => group.at(name).raft.nextDeadline() - group.now
const roleOf = (group: Group, name: number): string => group.at(name).raft.status().role

test('followers that lose their leader campaign one after another, and learners do not', () => {
  const group = ledBySecond()
  const learner = waitOf(group, 5)
  lose(group, 1, 3, 4, 5)
  assert.deepEqual(
    [1, 3, 4].map((name) => Math.round(waitOf(group, name))),
    [10, 110, 210],
  )
  assert.equal(waitOf(group, 5), learner)
  // The others have lost the leader too, so they vote at once.
  group.pass(11, 1)
  group.settle(2)
  assert.equal(roleOf(group, 1), 'leader')
  assert.deepEqual([roleOf(group, 3), roleOf(group, 4)], ['follower', 'follower'])
})

test('a loss never delays an election that was due before', () => {
  const group = ledBySecond()
  group.now += waitOf(group, 4) - 50
  lose(group, 4)
  assert.equal(Math.round(waitOf(group, 4)), 50)
})

test('a follower that alone loses the leader does not depose it', () => {
  const group = ledBySecond()
  lose(group, 1)
  group.pass(11, 1)
  group.settle()
  assert.equal(roleOf(group, 2), 'leader')
  assert.equal(group.at(2).raft.status().term, group.at(1).raft.status().term)
})

test('followers that granted a leader lease wait it out, and campaign right after', () => {
  const group = ledBySecond(true)
  lose(group, 1, 3, 4, 5)
  assert.deepEqual(
    [1, 3, 4].map((name) => Math.round(waitOf(group, name))),
    [1_010, 1_110, 1_210],
  )
  group.pass(999, 1)
  group.step(1, { type: 'campaign' })
  assert.equal(roleOf(group, 1), 'follower')
  group.pass(11, 1)
  group.settle(2)
  assert.equal(roleOf(group, 1), 'leader')
})

test('a leader that reconnects sends a heartbeat at once, which cancels the early election', () => {
  const group = ledBySecond()
  lose(group, 1, 3, 4)
  group.step(2, { type: 'reachable', to: group.at(1).raft.status().id })
  group.settle()
  assert.ok(waitOf(group, 1) >= 1_000)
  assert.equal(Math.round(waitOf(group, 3)), 110)
})

test('followers of a release without fast failover ignore the early election, and vote after their timeout', () => {
  const group = ledBySecond()
  const { term } = group.at(2).raft.status()
  lose(group, 1)
  group.pass(11, 1)
  group.settle(2)
  assert.deepEqual([roleOf(group, 1), group.at(1).raft.status().term], ['preCandidate', term])
  group.pass(waitOf(group, 1) + 1, 1)
  group.settle(2)
  assert.equal(roleOf(group, 1), 'leader')
})
