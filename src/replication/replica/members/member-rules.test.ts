import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEVELS, type MemberId, memberId } from '../../../platform/base/index.ts'
import type { Config } from '../../../raft/index.ts'
import type { MemberRecord } from '../../../protocol/wire/index.ts'
import { type Health, nextMemberStep, planChange } from './member-rules.ts'

const [ONE, TWO, THREE, HEIR, NEXT] = [1n, 2n, 3n, 4n, 5n].map(memberId) as [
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
    learners: [HEIR],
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
    isOfCopies: false,
    isHeld: () => false,
  }
  const records = new Map([
    ...([ONE, TWO, THREE] as const).map((id): [MemberId, MemberRecord] => [id, recordOf(`S${id}`)]),
    [HEIR, recordOf('', { joining: true, replaces: THREE })] as [MemberId, MemberRecord],
  ])
  const replace = (replaces: MemberId): ReturnType<typeof planChange> =>
    planChange(
      { type: 'add', id: NEXT, peerUrls: ['http://next:1'], isLearner: false, replaces },
      { records, removed: new Set() },
      health,
    )
  const refused = replace(HEIR)
  assert.ok(!refused.ok)
  assert.match(refused.error.message, /4 has not taken the place of 3 yet: remove 4, then replace 3/)
  assert.ok(replace(TWO).ok)
})

const IDS = [ONE, TWO, THREE]

/** A cluster in which `THREE` is unresponsive and its replacement `HEIR` has caught up. */
function givingWay(more: {
  readonly voters?: readonly MemberId[]
  readonly learners?: readonly MemberId[]
  readonly level?: number
  readonly isHeld?: boolean
  readonly records?: ReadonlyMap<MemberId, MemberRecord>
}): readonly [{ readonly records: ReadonlyMap<MemberId, MemberRecord>; readonly removed: Set<MemberId> }, Health] {
  const { voters = IDS, learners = [HEIR], level = LEVELS.leaves, isHeld = true } = more
  const records =
    more.records ??
    new Map([
      ...IDS.map((id): [MemberId, MemberRecord] => [id, recordOf(`S${id}`)]),
      [HEIR, recordOf('S4', { joining: true, replaces: THREE })],
    ])
  const progress = { state: 'replicate', match: 10 } as unknown as ReturnType<Health['progressOf']>
  const health: Health = {
    self: ONE,
    config: { voters, votersOutgoing: [], learners, learnersNext: [], autoLeave: false, level },
    durableIndex: 10,
    isActive: (id) => id !== THREE,
    progressOf: () => progress,
    levelOf: () => level,
    isOfCopies: false,
    isHeld: (id) => isHeld && id === THREE,
  }
  return [{ records, removed: new Set() }, health]
}
const OLDER = LEVELS.leaves - 1

test('a replaced member without replicas leaves in the step that promotes its successor', () => {
  for (const level of [OLDER, LEVELS.leaves]) {
    const state = givingWay({ isHeld: false, level })
    assert.deepEqual(nextMemberStep(...state), { type: 'propose', change: { type: 'promote', id: HEIR } })
    assert.deepEqual(planChange({ type: 'promote', id: HEIR }, ...state), {
      ok: true,
      value: { voters: [ONE, TWO, HEIR], learners: [] },
    })
  }
})

test('a replaced member with replicas gives up its vote at once but stays a member', () => {
  const state = givingWay({})
  assert.deepEqual(nextMemberStep(...state), { type: 'propose', change: { type: 'promote', id: HEIR } })
  const next = { voters: [ONE, TWO, HEIR], learners: [THREE] }
  assert.deepEqual(planChange({ type: 'promote', id: HEIR }, ...state), { ok: true, value: next })
  // Before the upgrade is finished only the votes change, because no record can say that a member leaves.
  assert.deepEqual(nextMemberStep(...givingWay({ level: OLDER })), { type: 'takeVote', change: next })
})

test('before the upgrade is finished, the successor stays joining until the replaced member has left', () => {
  const after = { voters: [ONE, TWO, HEIR], learners: [THREE], level: OLDER }
  const held = givingWay(after)
  assert.equal(nextMemberStep(...held), undefined)
  for (const change of [
    { type: 'remove', id: HEIR },
    { type: 'add', id: NEXT, peerUrls: ['http://h:9'], isLearner: false, replaces: HEIR },
  ] as const) {
    const refused = planChange(change, ...held)
    assert.ok(!refused.ok && refused.error.code === 'config-change-refused', change.type)
  }
  const promote = { type: 'propose', change: { type: 'promote', id: HEIR } }
  assert.deepEqual(nextMemberStep(...givingWay({ ...after, isHeld: false })), promote)
  // After the feature level is raised, the leaving member gets its own `leaves` mark.
  const raised = givingWay({ ...after, level: LEVELS.leaves })
  assert.deepEqual(nextMemberStep(...raised), promote)
  assert.deepEqual(planChange({ type: 'promote', id: HEIR }, ...raised), {
    ok: true,
    value: { voters: [ONE, TWO, HEIR], learners: [THREE] },
  })
})

const LEFT = {
  voters: [ONE, TWO, HEIR],
  learners: [THREE],
  records: new Map([
    ...[ONE, TWO, HEIR].map((id): [MemberId, MemberRecord] => [id, recordOf(`S${id}`)]),
    [THREE, recordOf('S3', { leaves: true })],
  ]),
}

test('a leaving member is removed once drained, and never votes again', () => {
  assert.equal(nextMemberStep(...givingWay(LEFT)), undefined)
  const remove = { type: 'propose', change: { type: 'remove', id: THREE } }
  assert.deepEqual(nextMemberStep(...givingWay({ ...LEFT, isHeld: false })), remove)
  const promoted = planChange({ type: 'promote', id: THREE }, ...givingWay(LEFT))
  assert.ok(!promoted.ok && promoted.error.code === 'config-change-refused')
})

test('a successor can be replaced or removed while its predecessor is still leaving', () => {
  const next = { type: 'add', id: NEXT, peerUrls: ['http://h:3'], isLearner: false } as const
  assert.ok(planChange({ ...next, replaces: HEIR }, ...givingWay(LEFT)).ok)
  assert.ok(planChange({ type: 'remove', id: HEIR }, ...givingWay(LEFT)).ok)
  const again = planChange({ ...next, replaces: THREE }, ...givingWay(LEFT))
  assert.ok(!again.ok && again.error.code === 'member-exists')
  // A leaving member does not count towards the learner limit.
  assert.ok(planChange({ ...next, isLearner: true, replaces: undefined }, ...givingWay(LEFT)).ok)
})

test('a sole voter keeps its vote until its replicas have moved', () => {
  const records = new Map([
    [THREE, recordOf('S3')],
    [HEIR, recordOf('S4', { joining: true, replaces: THREE })],
  ])
  const alone = { voters: [THREE], records }
  const [known, health] = givingWay(alone)
  const active: Health = { ...health, isActive: () => true }
  for (const level of [OLDER, LEVELS.leaves]) {
    const held = { ...active, config: { ...active.config, level } }
    assert.equal(nextMemberStep(known, held), undefined)
    assert.deepEqual(nextMemberStep(known, { ...held, isHeld: () => false }), {
      type: 'propose',
      change: { type: 'promote', id: HEIR },
    })
  }
})
