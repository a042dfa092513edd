/** Invalid requests are rejected immediately with a reason, and leave the log unchanged. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId, type MemberId } from '../platform/base/index.ts'
import { createGroup, type Group } from './group.testkit.ts'
import { configOf } from './server.testkit.ts'
import type { RaftInput } from './types.ts'

const [ONE, TWO, STRANGER] = [1n, 2n, 9n].map(memberId) as [MemberId, MemberId, MemberId]

/** Three servers, of which the first one leads. */
function led(): Group {
  const group = createGroup(3)
  group.elect(1)
  return group
}

const refusedReads = (group: Group, name: number): readonly number[] =>
  group.readies.filter((one) => one.name === name).flatMap(({ ready }) => ready.readsRefused)

test('an invalid membership change or leader transfer is rejected with its reason', () => {
  const change = (voters: number[], learners: number[] = [], contextBytes = 0): RaftInput => ({
    type: 'changeConfig',
    change: configOf(voters, learners),
    context: new Uint8Array(contextBytes),
  })
  const cases: readonly (readonly [number, RaftInput, string])[] = [
    [1, change([]), 'config-change-refused'],
    [1, change([1, 2, 3], [3]), 'config-change-refused'],
    [1, change([1, 2], [], 65_537), 'request-too-large'],
    [1, { type: 'leaveJoint' }, 'config-change-refused'],
    [1, { type: 'transferLeadership', to: STRANGER }, 'invalid-request'],
    [2, change([1, 2]), 'not-leader'],
    [2, { type: 'propose', data: [] }, 'not-leader'],
    [2, { type: 'transferLeadership', to: TWO }, 'not-leader'],
  ]
  for (const [name, input, code] of cases) {
    const group = led()
    const { length } = group.at(1).mirror
    const result = group.step(name, input)
    assert.equal(result.ok ? 'ok' : result.error.code, code, `${input.type} at ${name}`)
    if (code === 'not-leader') assert.deepEqual(!result.ok && result.error.details, { leader: ONE })
    group.settle()
    assert.deepEqual([group.at(1).mirror.length, group.at(1).raft.status().role], [length, 'leader'])
  }
  assert.ok(led().step(1, change([1, 2], [], 65_536)).ok, 'the largest context')
})

test('a read sent to a former leader is rejected, in the same term and in a later one', () => {
  const steppedDown = led()
  steppedDown.step(1, { type: 'stepDown' })
  steppedDown.step(3, { type: 'readIndex', context: 7 })
  steppedDown.settle()
  assert.deepEqual(refusedReads(steppedDown, 3), [7])

  const replaced = led()
  replaced.step(1, { type: 'transferLeadership', to: TWO })
  replaced.settle(3)
  assert.equal(replaced.at(2).raft.status().role, 'leader')
  replaced.flights = []
  replaced.step(3, { type: 'readIndex', context: 8 })
  replaced.deliver(3, 1, 'readIndex')
  replaced.deliver(1, 3, 'readIndexReply')
  assert.deepEqual(refusedReads(replaced, 3), [8])
})

test('a follower keeps 1,024 unanswered forwarded reads, and rejects the oldest', () => {
  const group = led()
  for (let context = 0; context < 1_030; context++) group.step(2, { type: 'readIndex', context })
  assert.deepEqual(refusedReads(group, 2), [0, 1, 2, 3, 4, 5])
})
