/** When a leader sends a snapshot. Streaming one to an unresponsive follower is wasted work. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex, memberId } from '../platform/base/index.ts'
import { createGroup, type Group } from './group.testkit.ts'
import { compact } from './server.testkit.ts'

const THIRD = memberId(3n)

/** The third server was down while the leader compacted its log, and has just answered that it lacks what was there. */
function behind(): Group {
  const group = createGroup(3)
  group.elect(1)
  group.crash(3)
  group.propose(1, 'a', 'b')
  group.settle()
  compact(group.at(1), 0, group.now)
  group.restart(3)
  group.pass(100, 1)
  group.deliver(1, 3, 'heartbeat')
  group.sync(3)
  group.deliver(3, 1, 'heartbeatReply')
  group.deliver(1, 3, 'append')
  group.sync(3)
  group.deliver(3, 1, 'appendReply')
  return group
}

const toThird = (group: Group): readonly string[] =>
  group.flights.flatMap(({ message }) => (message.from === memberId(1n) && message.to === THIRD ? [message.type] : []))

test('after a failed snapshot, replication pauses until the follower responds', () => {
  const group = behind()
  assert.deepEqual(toThird(group), ['snapshot'])
  group.lose(3)
  group.step(1, { type: 'snapshotSent', to: THIRD, index: logIndex(3), ok: false })
  group.propose(1, 'c')
  group.settle(3)
  assert.deepEqual(toThird(group), [])
  group.pass(100, 1)
  assert.deepEqual(toThird(group), ['heartbeat'])
  group.settle()
  group.pass(100, 1)
  group.settle()
  assert.equal(group.at(3).raft.status().commit, group.at(1).raft.status().commit)
  assert.equal(group.at(3).state.digest, group.at(1).state.digest)
})

test('nothing else is sent during a snapshot, and appends are pipelined afterwards', () => {
  const group = behind()
  group.propose(1, 'c')
  group.sync(1)
  assert.deepEqual(toThird(group), ['snapshot'])
  group.settle()
  group.propose(1, 'd')
  group.propose(1, 'e')
  assert.deepEqual(toThird(group), ['append', 'append'])
})

test('a follower that was silent gets no snapshot if the log has lost what it needs', () => {
  for (const isHeard of [true, false]) {
    const group = createGroup(3, { options: { maxTailBytes: 1 } })
    group.elect(1)
    group.crash(3)
    group.propose(1, 'a')
    group.settle()
    group.restart(3)
    group.flights = []
    group.at(1).wanted = []
    group.step(1, { type: 'unreachable', to: THIRD })
    if (isHeard) {
      group.pass(100, 1)
      group.deliver(1, 3, 'heartbeat')
      group.sync(3)
      group.deliver(3, 1, 'heartbeatReply')
    } else group.pass(1_000, 1)
    const asked = group.at(1).wanted.find(({ to }) => to === THIRD)
    assert.ok(asked !== undefined)
    group.at(1).wanted = []
    group.flights = []
    group.step(1, { type: 'entriesRead', to: THIRD, from: asked.from, entries: undefined })
    assert.deepEqual(toThird(group), isHeard ? ['snapshot'] : [])
    // The leader does not ask the log again for entries that it no longer has.
    group.propose(1, 'b')
    assert.ok(group.at(1).wanted.every(({ to }) => to !== THIRD))
  }
})
