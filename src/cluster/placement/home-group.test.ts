/** Which server gets or loses a vote in the home group. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../platform/base/index.ts'
import { type HomeGroupContext, planHomeGroup } from './home-group.ts'

type Candidate = HomeGroupContext['candidates'][number]

function server(id: number, zone = '', more: Partial<Candidate> = {}): Candidate {
  const healthy = { awayMs: 0, isDrained: false, isFull: false, isStandby: false }
  return { server: memberId(BigInt(id)), zone, machine: '', ...healthy, ...more }
}

const plan = (voters: readonly Candidate[], candidates: readonly Candidate[]): ReturnType<typeof planHomeGroup> =>
  planHomeGroup({
    voters,
    voting: voters.length,
    candidates,
    leader: memberId(1n),
    wantedVoters: 3,
    replaceAfterMs: 100,
  })

const STANDBY = { isStandby: true }

test('a missing voter comes from a new zone, and is a standby if one is as good', () => {
  const voters = [server(1, 'a'), server(2, 'b')]
  assert.deepEqual(plan(voters, [server(3, 'a', STANDBY), server(4, 'c')]), { type: 'enlist', id: 4n })
  const seat = { type: 'seat', id: 5n, replaces: undefined, voters: 3 }
  assert.deepEqual(plan(voters, [server(4, 'c'), server(5, 'c', STANDBY)]), seat)
})

test('no vote goes to a server that is away, drained or full', () => {
  const unfit = [server(3, '', { awayMs: 1 }), server(4, '', { isDrained: true }), server(5, '', { isFull: true })]
  assert.equal(plan([server(1), server(2)], unfit), undefined)
})

test('a voter that is away keeps its vote until its time is up', () => {
  const after = (awayMs: number) => plan([server(1), server(2), server(3, '', { awayMs })], [server(4, '', STANDBY)])
  assert.equal(after(99), undefined)
  assert.deepEqual(after(100), { type: 'seat', id: 4n, replaces: 3n, voters: 3 })
})

test('votes spread over the zones, never from the leader, and then stay', () => {
  const crowded = [server(1, 'a'), server(2, 'a'), server(3, 'b')]
  assert.deepEqual(plan(crowded, [server(4, 'c', STANDBY)]), { type: 'seat', id: 4n, replaces: 2n, voters: 3 })
  assert.equal(plan(crowded, [server(4, 'b'), server(5)]), undefined)
  assert.equal(plan([server(1, 'a'), server(2, 'a'), server(3, 'b', { awayMs: 1 })], [server(4, 'c')]), undefined)
  assert.equal(
    plan([server(1, 'a'), server(4, 'c'), server(3, 'b')], [server(2, 'a', STANDBY), server(5, 'd')]),
    undefined,
  )
})
