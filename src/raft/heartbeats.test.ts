/** Groups of one server have the same clock, so aligned heartbeats of all of them are due at the same moments. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createGroup } from './group.testkit.ts'

test('aligned heartbeats are due at multiples of the interval, whenever the leader was elected', () => {
  for (const electedMs of [5, 40, 99]) {
    const group = createGroup(3, { options: { heartbeatIntervalMs: 100, alignHeartbeats: true } })
    group.now = electedMs
    group.elect(1)
    const { raft } = group.at(1)
    assert.equal(raft.nextDeadline(), 100)
    group.pass(100 - electedMs, 1)
    assert.equal(group.sent(1, 'heartbeat').length, 2)
    assert.equal(raft.nextDeadline(), 200)
    group.settle()
    // A late heartbeat does not delay the next one.
    group.pass(130, 1)
    assert.equal(group.sent(1, 'heartbeat').length, 2)
    assert.equal(raft.nextDeadline(), 300)
  }
})

test('two followers whose timers fire together split the vote, unless pre-vote ties are broken', () => {
  for (const breakPreVoteTies of [false, true]) {
    const group = createGroup(3, { options: { electionTimeoutMs: 1_000, breakPreVoteTies } })
    group.elect(1)
    group.pass(2_000, 2, 3)
    group.settle(1)
    const roles = [2, 3].map((name) => group.at(name).raft.status().role)
    assert.deepEqual(roles, breakPreVoteTies ? ['leader', 'follower'] : ['candidate', 'candidate'])
  }
})

test('a leader that steps down reports when a quorum last answered it', () => {
  const group = createGroup(5, { options: { heartbeatIntervalMs: 100, electionTimeoutMs: 1_000 } })
  group.elect(1)
  const isLeading = (): boolean => group.at(1).raft.status().role === 'leader'
  const answer = (...names: number[]): void => {
    group.pass(100, 1)
    for (const name of isLeading() ? names : []) {
      group.deliver(1, name, 'heartbeat')
      group.deliver(name, 1, 'heartbeatReply')
    }
    group.flights = []
  }
  answer(2, 3, 4, 5)
  answer(2, 3)
  const ledUntilMs = group.now
  for (let runHeartbeats = 0; runHeartbeats < 30; runHeartbeats++) answer(4)
  assert.equal(isLeading(), false)
  const changes = group.readies.flatMap(({ name, ready: { change } }) => (name === 1 && change ? [change] : []))
  assert.deepEqual(
    changes.flatMap((change) => change.ledUntilMs ?? []),
    [ledUntilMs],
  )
})
