/** The claims of Ongaro's dissertation (2014) about reads: sections 6.4 and 6.4.1, one test each. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex, memberId, term as makeTerm } from '../platform/base/index.ts'
import { createGroup, diskWith, type Group } from './group.testkit.ts'
import { configOf, ids } from './server.testkit.ts'

const id = (name: number): ReturnType<typeof memberId> => memberId(BigInt(name))
const statusOf = (group: Group, name: number): ReturnType<ReturnType<Group['at']>['raft']['status']> =>
  group.at(name).raft.status()
const change = (group: Group, name: number, voters: number[], learners: number[] = []): ReturnType<Group['step']> =>
  group.step(name, { type: 'changeConfig', change: configOf(voters, learners) })
/** Runs `count` heartbeat intervals, each until the group is quiescent. */
const runHeartbeats = (group: Group, count: number, ...without: number[]): void => {
  const names = [...group.servers.keys()].filter((name) => !without.includes(name))
  for (let i = 0; i < count; i++) {
    group.pass(100, ...names)
    group.settle(...without)
  }
}
const reads = (group: Group, name: number): { context: number; index: number }[] =>
  group.readies.filter((one) => one.name === name).flatMap(({ ready }) => ready.reads)
const refusedReads = (group: Group, name: number): number[] =>
  group.readies.filter((one) => one.name === name).flatMap(({ ready }) => ready.readsRefused)

test('6.4: one heartbeat round confirms all reads of a turn, at the commit index of when it began', () => {
  const group = createGroup(3)
  group.elect(1)
  group.propose(1, 'x')
  group.settle()
  const { raft } = group.at(1)
  for (const context of [1, 2, 3]) raft.step({ type: 'readIndex', context }, group.now)
  group.step(1, { type: 'readIndex', context: 4 })
  assert.equal(group.sent(1, 'heartbeat').length, 1, 'one answer makes a quorum')
  assert.deepEqual(reads(group, 1), [])
  group.settle(3)
  assert.deepEqual(
    reads(group, 1),
    [1, 2, 3, 4].map((context) => ({ context, index: 2 })),
  )
})

test('6.4: a minimal quorum of the most recently heard followers is asked, and all if one is silent', () => {
  const group = createGroup(5)
  group.elect(1)
  group.settle()
  // Only 4 and 5 answer the last heartbeat.
  runHeartbeats(group, 1, 2, 3)
  group.flights = []
  const asked = (): bigint[] => group.sent(1, 'heartbeat').map(({ to }) => to)
  group.step(1, { type: 'readIndex', context: 1 })
  assert.deepEqual(asked(), [id(4), id(5)])
  assert.ok(group.at(1).raft.nextDeadline() <= group.now + 10, 'silence is noticed long before the next beat')
  group.lose(4)
  group.settle(4)
  assert.deepEqual(reads(group, 1), [], 'one answer of two')
  group.pass(10, 1)
  assert.deepEqual(asked(), [id(2), id(3), id(4), id(5)])
  group.settle(4)
  assert.deepEqual(reads(group, 1), [{ context: 1, index: 1 }])
  group.pass(20, 1)
  assert.deepEqual(asked(), [], 'nobody is asked again once nothing waits')
})

test('6.4: in a joint configuration all followers are asked, and both quorums must answer', () => {
  const group = createGroup(5)
  group.elect(1)
  group.settle()
  change(group, 1, [1, 2, 3])
  assert.ok(statusOf(group, 1).config.votersOutgoing.length > 0)
  group.step(1, { type: 'readIndex', context: 1 })
  assert.equal(group.sent(1, 'heartbeat').length, 4)
})

test('6.4: a deposed leader confirms no read, and rejects pending ones when it steps down', () => {
  const group = createGroup(3)
  group.elect(1)
  group.step(1, { type: 'readIndex', context: 1 })
  group.lose(1)
  group.pass(2000, 2)
  group.settle(1)
  assert.equal(statusOf(group, 2).role, 'leader')
  group.step(1, { type: 'readIndex', context: 2 })
  group.settle()
  runHeartbeats(group, 1)
  assert.deepEqual(reads(group, 1), [])
  assert.deepEqual(refusedReads(group, 1), [1, 2])
})

test('6.4: a new leader gives no read before it has committed an entry of its term', () => {
  const group = createGroup(3, { disks: new Map([1, 2, 3].map((name) => [name, diskWith([1], configOf([1, 2, 3]))])) })
  group.step(1, { type: 'campaign' })
  for (const to of [1, 2]) {
    void to
    group.deliver(1, 2, 'vote')
    group.sync(2)
    group.deliver(2, 1, 'voteReply')
    group.sync(1)
  }
  assert.equal(statusOf(group, 1).role, 'leader')
  group.step(1, { type: 'readIndex', context: 1 })
  group.deliver(1, 2, 'heartbeat')
  group.sync(2)
  group.deliver(2, 1, 'heartbeatReply')
  assert.deepEqual(reads(group, 1), [])
  group.settle()
  assert.deepEqual(reads(group, 1), [{ context: 1, index: 2 }])
})

test('6.4: followers forward reads to the leader, and reject them if there is none or it rejects', () => {
  const group = createGroup(3)
  group.step(2, { type: 'readIndex', context: 1 })
  assert.deepEqual(refusedReads(group, 2), [1])
  group.elect(1)
  group.step(2, { type: 'readIndex', context: 2 })
  group.settle()
  assert.deepEqual(reads(group, 2), [{ context: 2, index: 1 }])
  group.step(2, { type: 'readIndex', context: 3 })
  group.lose(2)
  group.step(1, { type: 'transferLeadership', to: id(3) })
  group.settle()
  assert.deepEqual(refusedReads(group, 2), [1, 3], 'the leader that was asked leads no more')
})

test('6.4: a follower’s request confirms the term only if it forms a quorum with the leader', () => {
  for (const size of [3, 4, 5]) {
    const group = createGroup(size)
    group.elect(1)
    group.settle()
    group.step(2, { type: 'readIndex', context: 1 })
    group.deliver(2, 1, 'readIndex')
    assert.equal(group.sent(1, 'readIndexReply').length, size === 3 ? 1 : 0)
    assert.equal(group.sent(1, 'heartbeat').length, size === 3 ? 0 : 2)
    group.settle()
    assert.deepEqual(reads(group, 2), [{ context: 1, index: 1 }])
  }
})

test('6.4: a reply meant for a previous incarnation of this server confirms no read', () => {
  const group = createGroup(3)
  group.elect(1)
  group.step(2, { type: 'readIndex', context: 1 })
  const asked = group.flights.filter(({ message }) => message.type === 'readIndex')
  group.flights = []
  Object.assign(group.at(2).options, { random: () => 0.77 })
  group.crash(2)
  group.restart(2)
  group.settle()
  runHeartbeats(group, 1)
  group.step(2, { type: 'readIndex', context: 1 })
  group.flights = asked
  group.settle()
  assert.deepEqual(reads(group, 2), [])
})

/** A group whose leader 1 has just requested a leader lease, after a lease read. */
function leased(count: number): Group {
  const group = createGroup(count)
  group.elect(1)
  assert.equal(leaseRead(group, 1), undefined, 'nobody has promised anything yet')
  runHeartbeats(group, 1)
  return group
}
const leaseRead = (group: Group, name: number): number | undefined => group.at(name).raft.leaseReadIndex(group.now)
const vote = { type: 'vote', from: id(3), to: id(2), term: makeTerm(2), preVote: false, transfer: false } as const
const VOTE = { ...vote, lastIndex: logIndex(1), lastTerm: makeTerm(1) }

test('6.4.1: lease reads need no round trip, for an election timeout minus the clock drift', () => {
  const group = leased(3)
  const start = group.now
  group.now = start + 899
  assert.equal(leaseRead(group, 1), 1)
  assert.equal(leaseRead(group, 2), undefined, 'a follower has no lease')
  assert.deepEqual(group.flights, [])
  group.now = start + 900
  assert.equal(leaseRead(group, 1), undefined)
})

test('6.4.1: a ReadIndex read still takes a heartbeat round under a leader lease', () => {
  const group = leased(3)
  group.step(1, { type: 'readIndex', context: 1 })
  assert.deepEqual(reads(group, 1), [])
  assert.equal(group.sent(1, 'heartbeat').length, 1)
})

test('6.4.1: a lease grant counts only once durable, but its follower counts as alive meanwhile', () => {
  const group = createGroup(3)
  group.elect(1)
  leaseRead(group, 1)
  group.pass(100, 1)
  for (const name of [2, 3]) {
    group.deliver(1, name, 'heartbeat')
    group.deliver(name, 1, 'heartbeatReply')
  }
  assert.deepEqual(
    statusOf(group, 1).progress.map(({ heardMs }) => heardMs),
    [group.now, group.now],
  )
  assert.equal(leaseRead(group, 1), undefined)
  group.sync(2)
  group.deliver(2, 1, 'heartbeatReply')
  assert.equal(leaseRead(group, 1), 1)
  const writes = group.readies.length
  runHeartbeats(group, 3)
  assert.ok(
    group.readies.slice(writes).every(({ ready }) => ready.hardState === undefined || ready.entries.length > 0),
    'one note is enough as long as promises go on',
  )
})

test('6.4.1: no leader lease after TimeoutNow was sent in this term', () => {
  const group = leased(3)
  group.step(1, { type: 'transferLeadership', to: id(2) })
  group.lose(2)
  runHeartbeats(group, 11, 2)
  assert.equal(statusOf(group, 1).transferee, undefined)
  assert.equal(leaseRead(group, 1), undefined)
})

test('6.4.1: a restarted server neither votes nor campaigns until its lease grant has expired', () => {
  const group = leased(3)
  group.crash(2)
  group.restart(2)
  group.step(2, { type: 'message', message: VOTE })
  group.sync(2)
  assert.equal(statusOf(group, 2).term, 1)
  group.step(2, { type: 'campaign' })
  assert.equal(statusOf(group, 2).role, 'follower', 'not by hand either')
  assert.ok(group.at(2).raft.nextDeadline() >= group.now + 1000)
  group.now += 1000
  group.step(2, { type: 'message', message: VOTE })
  group.sync(2)
  assert.equal(statusOf(group, 2).vote, id(3))
})

test('6.4.1: a follower that restarts again and again within a lease grants no pre-vote either', () => {
  const group = leased(3)
  group.propose(1, 'written with the promise')
  group.settle()
  for (let restarts = 0; restarts < 3; restarts++) {
    group.crash(2)
    group.restart(2)
    // An append renews no promise, but it writes the hard state, which must still have the old one.
    group.propose(1, 'more')
    group.settle()
  }
  group.crash(2)
  group.restart(2)
  const { lastIndex } = statusOf(group, 2)
  const restartMs = group.now
  const preVotesAt = (nowMs: number): number => {
    group.now = nowMs
    group.step(2, { type: 'message', message: { ...VOTE, lastIndex, preVote: true } })
    return group.sent(2, 'voteReply').filter((reply) => reply.type === 'voteReply' && reply.granted).length
  }
  assert.equal(leaseRead(group, 1), lastIndex, 'the leader relies on its lease')
  assert.deepEqual([preVotesAt(restartMs), preVotesAt(restartMs + 999), preVotesAt(restartMs + 1000)], [0, 0, 1])
})

test('6.4.1: a follower whose disk has not stored the promise before a restart does not confirm it afterwards', () => {
  const group = createGroup(3)
  group.elect(1)
  leaseRead(group, 1)
  for (let restarts = 0; restarts < 2; restarts++) {
    group.pass(100, 1)
    group.lose(3)
    group.deliver(1, 2, 'heartbeat')
    group.deliver(2, 1, 'heartbeatReply')
    assert.equal(leaseRead(group, 1), undefined)
    group.crash(2)
    group.restart(2)
  }
})

test('6.4.1: a follower with a short election timeout waits out the lease of its leader after a restart', () => {
  const group = leased(3)
  const heartbeat = { type: 'heartbeat', from: id(1), to: id(2), term: makeTerm(1), commit: logIndex(1) } as const
  // The second heartbeat stands for a leader with a shorter timeout, which must not shorten the first promise.
  for (const promiseMs of [5_000, 1_000])
    group.step(2, { type: 'message', message: { ...heartbeat, round: 0, promiseMs } })
  group.sync(2)
  group.propose(1, 'writes the hard state again')
  group.settle()
  group.crash(2)
  group.restart(2)
  assert.equal(group.at(2).raft.nextDeadline(), group.now + 5_000)
})

test('6.4.1: a server without a current lease grant votes at once after a restart', () => {
  const never = createGroup(3)
  never.elect(1)
  const once = leased(3)
  // The leader keeps renewing its lease for ten election timeouts after the last lease read.
  runHeartbeats(once, 120)
  once.propose(1, 'the next write forgets the promise')
  once.settle()
  for (const group of [never, once]) {
    group.crash(2)
    group.restart(2)
    const { lastIndex } = statusOf(group, 2)
    group.step(2, { type: 'message', message: { ...VOTE, lastIndex } })
    group.sync(2)
    assert.equal(statusOf(group, 2).vote, id(3))
  }
})

test('6.4.1: a restarted sole voter does not lead at once while a removed leader may hold a lease', () => {
  const group = leased(2)
  change(group, 1, [2])
  group.deliver(1, 2, 'append')
  group.sync(2)
  group.crash(2)
  group.restart(2)
  assert.deepEqual(statusOf(group, 2).config.voters, ids(2))
  assert.ok(group.at(2).raft.nextDeadline() >= group.now + 1000)
  const alone = createGroup(1)
  assert.equal(alone.at(1).raft.nextDeadline(), 0, 'a group of one has nobody to wait for')
})
