/** Lazy replication: followers outside the quorum get small appends later, unless an exception applies. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../platform/base/index.ts'
import { createGroup, type Group, termsOf } from './group.testkit.ts'
import type { Config, RaftOptions } from './types.ts'
import { configOf } from './server.testkit.ts'

const DELAY_MS = 20
const id = (name: number) => memberId(BigInt(name))

/** Server 1 leads, and has just written an entry, which server N has answered after N milliseconds. */
function busy(count: number, distances: Readonly<Record<number, number | undefined>> = {}, config?: Config): Group {
  const distanceTo = (member: bigint) => (Number(member) in distances ? distances[Number(member)] : 1)
  const group = createGroup(count, {
    options: { spares: { delayMs: DELAY_MS, distanceTo } },
    ...(config && { config }),
  })
  group.elect(1)
  group.propose(1, 'first')
  group.sync(1)
  group.now++
  for (let name = 2; name <= count; name++) {
    group.now++
    answer(group, name)
  }
  group.settle()
  return group
}

function answer(group: Group, name: number): void {
  group.deliver(1, name, 'append')
  group.sync(name)
  group.deliver(name, 1, 'appendReply')
}

function tickAt(group: Group, atMs: number): void {
  group.now = atMs
  group.step(1, { type: 'tick' })
}

const receivers = (group: Group): number[] =>
  group.sent(1, 'append').flatMap((sent) => (sent.type === 'append' && sent.entries.length > 0 ? Number(sent.to) : []))

function receiversOf(group: Group, data = 'next'): number[] {
  group.propose(1, data)
  return receivers(group)
}

test('only the fastest followers needed for a quorum get an entry at once', () => {
  assert.deepEqual(
    [2, 3, 4, 5].map((count) => receiversOf(busy(count))),
    [[2], [2], [2, 3], [2, 3]],
  )
})

test('the others get all entries in one append, at the latest after the delay', () => {
  const group = busy(3)
  const firstMs = group.now
  for (const data of ['a', 'b', 'c']) {
    group.propose(1, data)
    group.now += 2
    group.settle()
  }
  const { commit, lastIndex } = group.at(1).raft.status()
  assert.deepEqual([commit, termsOf(group.at(3)).length], [lastIndex, lastIndex - 3])
  assert.equal(group.at(1).raft.heldUntilMs(), firstMs + DELAY_MS)
  tickAt(group, firstMs + DELAY_MS)
  assert.deepEqual(receivers(group), [3])
  group.settle()
  assert.equal(group.at(3).raft.status().commit, lastIndex)
  assert.equal(group.at(1).raft.heldUntilMs(), Number.POSITIVE_INFINITY)
})

test('near the end of the delay, delayed entries are sent with the next one, and its commit is delayed in turn', () => {
  const group = busy(3)
  group.propose(1, 'held')
  group.settle()
  group.now += DELAY_MS - 1
  assert.deepEqual(receiversOf(group), [2, 3])
  group.now += 1
  group.settle()
  const { commit } = group.at(1).raft.status()
  assert.deepEqual(
    [2, 3].map((name) => group.at(name).raft.status().commit),
    [commit, commit - 1],
  )
  tickAt(group, group.at(1).raft.heldUntilMs())
  group.settle()
  assert.deepEqual(
    [group.at(3).raft.status().commit, group.at(1).raft.heldUntilMs()],
    [commit, Number.POSITIVE_INFINITY],
  )
})

test('an entry after a pause and a large one go to all at once, and so do many small ones', () => {
  const rested = busy(3)
  rested.now = DELAY_MS
  assert.deepEqual(receiversOf(rested), [2, 3])
  assert.deepEqual(receiversOf(busy(3), 'x'.repeat(20_000)), [2, 3])
  const group = busy(3)
  assert.deepEqual(receiversOf(group, 'x'.repeat(10_000)), [2])
  assert.deepEqual(receiversOf(group, 'x'.repeat(10_000)), [2, 2, 3])
})

test('if the chosen follower is three times slower than usual or unreachable, the other one gets the entries', () => {
  const slow = busy(3)
  slow.propose(1, 'next')
  tickAt(slow, slow.now + 5.9)
  assert.deepEqual(receivers(slow), [2])
  tickAt(slow, slow.now + 0.2)
  assert.deepEqual(receivers(slow), [2, 3])
  const lost = busy(3)
  lost.propose(1, 'next')
  lost.lose(2)
  lost.step(1, { type: 'unreachable', to: id(2) })
  assert.ok(receivers(lost).includes(3))
})

test('a follower that has become the slower one is no longer chosen', () => {
  const group = busy(3)
  for (let i = 0; i < 3; i++) {
    group.now += DELAY_MS
    group.propose(1, 'more')
    group.now += 1
    answer(group, 3)
    group.now += 5
    group.settle()
  }
  assert.deepEqual(receiversOf(group), [3])
})

test('the most distant failure domain and followers at an unknown distance get entries at once', () => {
  assert.deepEqual(receiversOf(busy(3, { 3: 2 })), [2, 3])
  assert.deepEqual(receiversOf(busy(3, { 2: 2 })), [2])
  assert.deepEqual(receiversOf(busy(3, { 2: 0 })), [2, 3])
  assert.deepEqual(receiversOf(busy(5, { 4: 2, 5: 2 })), [2, 3, 4])
  assert.deepEqual(receiversOf(busy(3, { 3: undefined })), [2, 3])
  assert.deepEqual(receiversOf(busy(3, { 2: undefined })), [2, 3])
})

/** Servers 2 and 3 are near and make a quorum with the leader. 4 and 5 are in another zone, and `quicker` answers first. */
function twoDistant(quicker: number, options: Partial<RaftOptions> = {}): Group {
  const spares = { delayMs: DELAY_MS, distanceTo: (member: bigint) => (member >= 4n ? 2 : 1) }
  const group = createGroup(5, { options: { ...options, spares } })
  group.elect(1)
  group.propose(1, 'first')
  group.sync(1)
  for (const name of [2, 3, quicker, 9 - quicker]) {
    group.now++
    answer(group, name)
  }
  group.settle()
  return group
}

/** The leader serves followers in the order of their ids, so both orders are tried. */
const DISTANT = [
  [4, 5],
  [5, 4],
] as const

test('if one of two distant replicas is unreachable, the other gets every entry at once until it is back', () => {
  for (const [down, other] of DISTANT) {
    const group = twoDistant(down)
    assert.deepEqual(receiversOf(group), [2, 3, down])
    group.crash(down)
    group.lose(down)
    group.step(1, { type: 'unreachable', to: id(down) })
    assert.ok(receivers(group).includes(other), 'what was delayed is sent')
    for (let i = 0; i < 3; i++) {
      group.now += 1
      group.settle()
      assert.deepEqual(receiversOf(group), [2, 3, other])
    }
    group.restart(down)
    group.settle()
    group.pass(200, 1)
    group.settle()
    group.propose(1, 'after a pause')
    group.now += 1
    group.settle()
    assert.equal(receiversOf(group).filter((name) => name >= 4).length, 1)
  }
})

test('if one of two distant replicas is silent, the other gets entries at once although a quorum answers', () => {
  for (const [silent, other] of DISTANT) {
    const group = twoDistant(silent)
    group.crash(silent)
    // It usually takes 3 ms. Later appends must not make it look less late.
    for (let i = 0; i < 3; i++) {
      assert.deepEqual(receiversOf(group), [2, 3, silent])
      group.now += 1
      group.settle()
      group.now += 2
    }
    tickAt(group, group.now + 0.1)
    assert.deepEqual(receivers(group), [other])
    group.settle()
    assert.ok(receiversOf(group).includes(other))
  }
})

test('a distant replica whose window of appends is full does not stand in for the other', () => {
  for (const [full, other] of DISTANT) {
    const group = twoDistant(full, { maxInflightMessages: 2 })
    group.crash(full)
    for (const data of ['a', 'b']) {
      group.propose(1, data)
      group.settle()
    }
    assert.deepEqual(receiversOf(group), [2, 3, other])
  }
})

test('a learner is not counted, and gets everything at once', () => {
  assert.deepEqual(
    receiversOf(busy(5, {}, configOf([1, 3, 4], [2, 5]))).toSorted((a, b) => a - b),
    [2, 3, 5],
  )
})

test('appends to a follower with waiting clients are not delayed', () => {
  const group = busy(3)
  group.propose(1, 'held')
  group.step(1, { type: 'clientsWait', at: id(3), untilMs: group.now + 2 })
  assert.deepEqual(receivers(group), [2, 3])
  group.now += 2
  group.settle()
  assert.deepEqual(receiversOf(group), [2])
})

test('appends are not delayed during a leader transfer or membership change', () => {
  const handing = busy(3)
  handing.propose(1, 'held')
  handing.step(1, { type: 'transferLeadership', to: id(3) })
  handing.settle()
  assert.equal(handing.at(3).raft.status().role, 'leader')
  const changing = busy(4, {}, configOf([1, 2, 3], [4]))
  changing.step(1, { type: 'changeConfig', change: { voters: [1, 2, 3, 4].map(id), learners: [] } })
  assert.deepEqual(receivers(changing), [2, 3, 4])
})

test('if a lagging follower campaigns, an up-to-date one wins the next term at once', () => {
  for (const [count, first, winner] of [
    [3, 3, 2],
    [5, 4, 2],
    [5, 5, 2],
    [7, 6, 2],
  ] as const) {
    const group = busy(count)
    group.propose(1, 'held')
    group.settle()
    const { term } = group.at(1).raft.status()
    group.crash(1)
    group.now += 1_000
    group.step(first, { type: 'campaign' })
    group.settle()
    const candidates = group.readies.filter(({ name, ready }) => name !== 1 && ready.change?.role === 'candidate')
    assert.deepEqual(
      candidates.map(({ name }) => name),
      [winner],
    )
    assert.deepEqual([group.at(winner).raft.status().role, group.at(winner).raft.status().term], ['leader', term + 1])
    assert.deepEqual(termsOf(group.at(first)), termsOf(group.at(winner)))
  }
})

test('a lagging follower that alone loses the leader makes no other server campaign', () => {
  const group = busy(3)
  group.propose(1, 'held')
  group.settle()
  group.step(3, { type: 'campaign' })
  group.deliver(3, 2, 'vote')
  assert.deepEqual([group.at(2).raft.status().role, group.sent(2, 'vote')], ['follower', []])
})
