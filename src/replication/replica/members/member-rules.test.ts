import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEVELS, type MemberId, memberId } from '../../../platform/base/index.ts'
import type { Config } from '../../../raft/index.ts'
import type { MemberRecord } from '../../../protocol/wire/index.ts'
import { type Health, nextMemberStep, planChange } from './member-rules.ts'

const [ONE, TWO, THREE, SUCCESSOR, NEXT] = [1n, 2n, 3n, 4n, 5n].map(memberId) as [
  MemberId,
  MemberId,
  MemberId,
  MemberId,
  MemberId,
]

const recordOf = (name: string, more: Partial<MemberRecord> = {}): MemberRecord => ({
  name,
  peerUrls: [],
  clientUrls: [],
  instance: undefined,
  joining: false,
  replaces: undefined,
  leaves: false,
  ...more,
})

test('a pending replacement cannot itself be replaced', () => {
  const config = {
    voters: [ONE, TWO, THREE],
    votersOutgoing: [],
    learners: [SUCCESSOR],
    learnersNext: [],
    autoLeave: false,
  } as unknown as Config
  const health: Health = {
    self: ONE,
    config,
    durableIndex: 10,
    isActive: () => true,
    progressOf: () => undefined,
    levelOf: () => 0,
    isSpaceGroup: false,
    holdsData: () => false,
  }
  const records = new Map([
    ...([ONE, TWO, THREE] as const).map((id): [MemberId, MemberRecord] => [id, recordOf(`S${id}`)]),
    [SUCCESSOR, recordOf('', { joining: true, replaces: THREE })] as [MemberId, MemberRecord],
  ])
  const replace = (replaces: MemberId): ReturnType<typeof planChange> =>
    planChange(
      { type: 'add', id: NEXT, peerUrls: ['http://next:1'], isLearner: false, replaces },
      { records, removed: new Set() },
      health,
    )
  const refused = replace(SUCCESSOR)
  assert.ok(!refused.ok)
  assert.match(refused.error.message, /4 has not taken the place of 3 yet: remove 4, then replace 3/)
  assert.ok(replace(TWO).ok)
})

const IDS = [ONE, TWO, THREE]

/** A cluster in which `THREE` is unresponsive and its replacement `SUCCESSOR` has caught up. */
function replacementInProgress(more: {
  readonly voters?: readonly MemberId[]
  readonly learners?: readonly MemberId[]
  readonly level?: number
  readonly isHeld?: boolean
  readonly records?: ReadonlyMap<MemberId, MemberRecord>
}): readonly [{ readonly records: ReadonlyMap<MemberId, MemberRecord>; readonly removed: Set<MemberId> }, Health] {
  const { voters = IDS, learners = [SUCCESSOR], level = LEVELS.replacedMembers, isHeld = true } = more
  const records =
    more.records ??
    new Map([
      ...IDS.map((id): [MemberId, MemberRecord] => [id, recordOf(`S${id}`)]),
      [SUCCESSOR, recordOf('S4', { joining: true, replaces: THREE })],
    ])
  const progress = { state: 'replicate', match: 10 } as unknown as ReturnType<Health['progressOf']>
  const health: Health = {
    self: ONE,
    config: { voters, votersOutgoing: [], learners, learnersNext: [], autoLeave: false, level },
    durableIndex: 10,
    isActive: (id) => id !== THREE,
    progressOf: () => progress,
    levelOf: () => level,
    isSpaceGroup: false,
    holdsData: (id) => isHeld && id === THREE,
  }
  return [{ records, removed: new Set() }, health]
}
const OLDER = LEVELS.replacedMembers - 1

test('a replaced member without replicas leaves in the step that promotes its successor', () => {
  for (const level of [OLDER, LEVELS.replacedMembers]) {
    const state = replacementInProgress({ isHeld: false, level })
    assert.deepEqual(nextMemberStep(...state), { type: 'propose', change: { type: 'promote', id: SUCCESSOR } })
    assert.deepEqual(planChange({ type: 'promote', id: SUCCESSOR }, ...state), {
      ok: true,
      value: { voters: [ONE, TWO, SUCCESSOR], learners: [] },
    })
  }
})

test('a replaced member with replicas gives up its vote at once but stays a member', () => {
  const state = replacementInProgress({})
  assert.deepEqual(nextMemberStep(...state), { type: 'propose', change: { type: 'promote', id: SUCCESSOR } })
  const next = { voters: [ONE, TWO, SUCCESSOR], learners: [THREE] }
  assert.deepEqual(planChange({ type: 'promote', id: SUCCESSOR }, ...state), { ok: true, value: next })
  // Before the upgrade is finished only the votes change, because no record can say that a member leaves.
  assert.deepEqual(nextMemberStep(...replacementInProgress({ level: OLDER })), { type: 'takeVote', change: next })
})

test('before the upgrade is finished, the successor stays joining until the replaced member has left', () => {
  const after = { voters: [ONE, TWO, SUCCESSOR], learners: [THREE], level: OLDER }
  const held = replacementInProgress(after)
  assert.equal(nextMemberStep(...held), undefined)
  for (const change of [
    { type: 'remove', id: SUCCESSOR },
    { type: 'add', id: NEXT, peerUrls: ['http://h:9'], isLearner: false, replaces: SUCCESSOR },
  ] as const) {
    const refused = planChange(change, ...held)
    assert.ok(!refused.ok && refused.error.code === 'config-change-refused', change.type)
  }
  const promote = { type: 'propose', change: { type: 'promote', id: SUCCESSOR } }
  assert.deepEqual(nextMemberStep(...replacementInProgress({ ...after, isHeld: false })), promote)
  // After the feature level is raised, the leaving member gets its own `leaves` mark.
  const raised = replacementInProgress({ ...after, level: LEVELS.replacedMembers })
  assert.deepEqual(nextMemberStep(...raised), promote)
  assert.deepEqual(planChange({ type: 'promote', id: SUCCESSOR }, ...raised), {
    ok: true,
    value: { voters: [ONE, TWO, SUCCESSOR], learners: [THREE] },
  })
})

const LEFT = {
  voters: [ONE, TWO, SUCCESSOR],
  learners: [THREE],
  records: new Map([
    ...[ONE, TWO, SUCCESSOR].map((id): [MemberId, MemberRecord] => [id, recordOf(`S${id}`)]),
    [THREE, recordOf('S3', { leaves: true })],
  ]),
}

test('a leaving member is removed once drained, and never votes again', () => {
  assert.equal(nextMemberStep(...replacementInProgress(LEFT)), undefined)
  const remove = { type: 'propose', change: { type: 'remove', id: THREE } }
  assert.deepEqual(nextMemberStep(...replacementInProgress({ ...LEFT, isHeld: false })), remove)
  const promoted = planChange({ type: 'promote', id: THREE }, ...replacementInProgress(LEFT))
  assert.ok(!promoted.ok && promoted.error.code === 'config-change-refused')
})

test('a successor can be replaced or removed while its predecessor is still leaving', () => {
  const next = { type: 'add', id: NEXT, peerUrls: ['http://h:3'], isLearner: false } as const
  assert.ok(planChange({ ...next, replaces: SUCCESSOR }, ...replacementInProgress(LEFT)).ok)
  assert.ok(planChange({ type: 'remove', id: SUCCESSOR }, ...replacementInProgress(LEFT)).ok)
  const again = planChange({ ...next, replaces: THREE }, ...replacementInProgress(LEFT))
  assert.ok(!again.ok && again.error.code === 'member-exists')
  // A leaving member does not count towards the learner limit.
  assert.ok(planChange({ ...next, isLearner: true, replaces: undefined }, ...replacementInProgress(LEFT)).ok)
})

test('a sole voter keeps its vote until its replicas have moved', () => {
  const records = new Map([
    [THREE, recordOf('S3')],
    [SUCCESSOR, recordOf('S4', { joining: true, replaces: THREE })],
  ])
  const alone = { voters: [THREE], records }
  const [known, health] = replacementInProgress(alone)
  const active: Health = { ...health, isActive: () => true }
  for (const level of [OLDER, LEVELS.replacedMembers]) {
    const held = { ...active, config: { ...active.config, level } }
    assert.equal(nextMemberStep(known, held), undefined)
    assert.deepEqual(nextMemberStep(known, { ...held, holdsData: () => false }), {
      type: 'propose',
      change: { type: 'promote', id: SUCCESSOR },
    })
  }
})

test('a standby gets the vote of a newcomer only if that is abandoned, or unstarted and silent', () => {
  const isSeated = (newcomer: { hasStarted: boolean; isActive: boolean; isAbandoned: boolean }): boolean => {
    const records = new Map([
      [ONE, recordOf('S1')],
      [TWO, recordOf('S2')],
      [SUCCESSOR, recordOf('S4', { kind: 'standby' })],
      [NEXT, recordOf('', { joining: true, instance: newcomer.hasStarted ? new Uint8Array(16) : undefined })],
    ])
    const [known, health] = replacementInProgress({ voters: [ONE, TWO], learners: [SUCCESSOR, NEXT], records })
    return planChange({ type: 'seat', id: SUCCESSOR, replaces: undefined, voters: 3 }, known, {
      ...health,
      isActive: (id) => id !== NEXT || newcomer.isActive,
      isAbandoned: (id) => id === NEXT && newcomer.isAbandoned,
    }).ok
  }
  assert.equal(isSeated({ hasStarted: false, isActive: false, isAbandoned: false }), true)
  assert.equal(isSeated({ hasStarted: false, isActive: true, isAbandoned: false }), false)
  assert.equal(isSeated({ hasStarted: true, isActive: false, isAbandoned: false }), false)
  assert.equal(isSeated({ hasStarted: true, isActive: false, isAbandoned: true }), true)
})
