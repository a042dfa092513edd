import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, err, failure, groupId, memberId, utf8, type Result } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import type { Handoff, SpaceRecord } from '../../../protocol/wire/index.ts'
import { createTasks, processUptime } from '../../../platform/tasks/index.ts'
import { driveSplits } from './split-driver.ts'

const [PARENT, CHILD] = [groupId(2), groupId(3)]
const NEXT = memberId(7n)
const PART = { first: PARENT, start: utf8('m/'), end: EMPTY, cutFrom: { parent: PARENT, isOpen: false } }

/** Runs a split on a server without a replica of the child shard. `spaces` is its catalogue. */
function letsLead(spaces: readonly SpaceRecord[]): void {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('S1')
  let handoffs: readonly Handoff[] = []
  const asked: unknown[] = []
  const replica = {
    group: PARENT,
    uptime: processUptime(world.clock),
    bounds: { start: EMPTY, end: EMPTY },
    get splits() {
      return { highest: handoffs.length === 0 ? 0 : CHILD, handoffs }
    },
    status: () => ({ role: 'leader' }),
    whenWhole: (callback: (whole: unknown) => void) => callback({}),
    successor: () => NEXT,
    transferLeadership: (to: unknown) => void asked.push(to),
  }
  const parent = driveSplits({
    world,
    tasks: createTasks(world),
    electionTimeoutMs: 1_000,
    retainMs: undefined,
    home: {
      spaces: () => spaces,
      propose: () => assert.fail('the catalogue changes only at the end of a cut'),
    },
    replica: replica as unknown as Replica,
    onSplitDone: () => undefined,
    replicaOf: () => undefined,
  })
  parent.wake()
  simulation.run({ untilMs: 20_000 })
  assert.deepEqual(asked, [], 'the part still has the keys')
  handoffs = [{ child: CHILD, start: PART.start, end: EMPTY, revision: 5, phase: 'closed' }]
  parent.wake()
  simulation.run({ untilMs: 32_000 })
  assert.equal(asked[0], NEXT)
  parent.end()
}

test('a leader without a child replica transfers leadership once the keys are released', () => {
  letsLead([{ number: CHILD, name: 'users.3', part: PART } as unknown as SpaceRecord])
})

test('the leader also transfers if its catalogue does not list the child yet', () => {
  letsLead([])
})

test('moved keys are discarded after their retention, even if the leader has changed meanwhile', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('S1')
  let [role, discards] = ['leader', 0]
  const replica = {
    group: PARENT,
    uptime: processUptime(world.clock),
    bounds: { start: EMPTY, end: EMPTY },
    splits: { highest: CHILD, handoffs: [{ child: CHILD, phase: 'given' }] },
    status: () => ({ role }),
    store: { leases: { visit: () => false }, compactedRevision: -1 },
    propose: () => void discards++,
  }
  const parent = driveSplits({
    world,
    tasks: createTasks(world),
    electionTimeoutMs: 1_000,
    retainMs: 10_000,
    home: { spaces: () => [], propose: () => assert.fail('the split is complete') },
    replica: replica as unknown as Replica,
    onSplitDone: () => undefined,
    replicaOf: () => undefined,
  })
  const discardsAs = (next: string, untilMs: number): number => {
    role = next
    parent.wake()
    simulation.run({ untilMs })
    return discards
  }
  assert.deepEqual([discardsAs('leader', 4_000), discardsAs('follower', 8_000), discardsAs('leader', 9_000)], [0, 0, 0])
  assert.equal(discardsAs('leader', 11_000), 1)
  parent.end()
})

test('a split backs off while the child shard has no leader', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('S1')
  const handoff: Handoff = { child: CHILD, start: PART.start, end: EMPTY, revision: 5, phase: 'closed' }
  let [reads, taken] = [0, 0]
  let leader: unknown
  const changes = (): unknown => {
    reads++
    return { pairs: [], next: { main: 6, sub: 0 } }
  }
  const replica = {
    group: PARENT,
    uptime: processUptime(world.clock),
    bounds: { start: EMPTY, end: EMPTY },
    splits: { highest: CHILD, handoffs: [handoff] },
    status: () => ({ role: 'leader' }),
    whenWhole: (callback: (whole: unknown) => void) =>
      callback({ store: { handover: { changes, indexes: () => [] }, isWhole: () => true } }),
  }
  const child = {
    splits: { highest: 0, handoffs: [], receiving: { type: 'change', main: 1, sub: 0 } },
    status: () => ({ leader }),
    propose: (_request: unknown, done: (result: Result<unknown>) => void) =>
      world.endOfTurn(() => {
        if (leader === undefined) return done(err(failure('no-leader', 'nobody leads')))
        taken++
        return undefined
      }),
  }
  const parent = driveSplits({
    world,
    tasks: createTasks(world),
    electionTimeoutMs: 1_000,
    retainMs: undefined,
    home: { spaces: () => [], propose: () => assert.fail('the catalogue changes only at the end of a cut') },
    replica: replica as unknown as Replica,
    onSplitDone: () => undefined,
    replicaOf: () => child as unknown as Replica,
  })
  parent.wake()
  simulation.run({ untilMs: 9_900 })
  assert.ok(reads >= 10 && reads <= 20, `${reads} times in ten seconds`)
  leader = NEXT
  parent.wake()
  simulation.run({ untilMs: 9_950 })
  assert.equal(taken, 2, 'the changes, and the entry that opens the new part')
  parent.end()
})
