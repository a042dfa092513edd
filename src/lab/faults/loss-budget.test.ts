import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { type MemberId, memberId } from '../../platform/base/index.ts'
import type { Config } from '../../raft/index.ts'
import type { SpaceRecord } from '../../protocol/wire/index.ts'
import { createSpaceInvariants } from '../invariants/space-groups.ts'
import { createLossBudget } from './loss-budget.ts'

const ids = (...numbers: readonly number[]): readonly MemberId[] => numbers.map((n) => memberId(BigInt(n)))
const config = (voters: readonly MemberId[], votersOutgoing: readonly MemberId[] = []): Config => ({
  voters,
  votersOutgoing,
  learners: [],
  learnersNext: [],
  autoLeave: false,
})
const [one, two, three, four] = ids(1, 2, 3, 4) as [MemberId, MemberId, MemberId, MemberId]

test('a minority of voters may lose data, once each, until they are replaced', () => {
  let configs = [config(ids(1, 2, 3, 4, 5))]
  const budget = createLossBudget(() => configs)
  assert.deepEqual(
    [one, one, two, three].map((id) => budget.take(id)),
    [true, false, true, false],
  )
  budget.giveBack(two)
  assert.equal(budget.take(three), true)
  assert.equal(budget.take(four), false)
  configs = [config(ids(2, 4, 5, 6, 7))]
  assert.equal(budget.take(four), true)
})

test('clusters of one or two tolerate no loss, but non-voters may always lose data', () => {
  for (const size of [1, 2]) {
    const voters = ids(1, 2).slice(0, size)
    const budget = createLossBudget(() => [config(voters)])
    assert.deepEqual(
      [one, four].map((id) => budget.take(id)),
      [false, true],
    )
  }
})

test('every configuration in use counts, including both halves of a joint one', () => {
  const joint = createLossBudget(() => [config(ids(1, 2, 3), ids(2, 3))])
  assert.deepEqual(
    [two, one].map((id) => joint.take(id)),
    [false, true],
  )
  const known = createLossBudget(() => [config(ids(1, 2, 3, 4, 5)), config(ids(1, 2, 3))])
  assert.deepEqual(
    [one, two, four].map((id) => known.take(id)),
    [true, false, true],
  )
})

test('a distant member counts as lost, and may not lose data', () => {
  const budget = createLossBudget(
    () => [config(ids(1, 2, 3))],
    (id) => id === three,
  )
  assert.deepEqual(
    [three, one].map((id) => budget.take(id)),
    [false, false],
  )
})

test('a learner with data loss counts as a voter', () => {
  const joining = { ...config(ids(1, 2, 3)), learners: ids(4) }
  const budget = createLossBudget(() => [joining])
  assert.deepEqual(
    [one, four].map((id) => budget.take(id)),
    [true, false],
  )
  const other = createLossBudget(() => [joining])
  assert.deepEqual(
    [four, one].map((id) => other.take(id)),
    [true, false],
  )
})

test('a joining member may replace a healthy voter', () => {
  const joining = { ...config(ids(1, 2, 3, 4)), learners: ids(5) }
  const budget = createLossBudget(() => [joining])
  const [five] = ids(5) as [MemberId]
  assert.deepEqual(
    [five, one].map((id) => budget.take(id)),
    [true, false],
  )
})

test('a majority of voters stays intact under any sequence of losses and replacements', () => {
  const size = fc.integer({ min: 1, max: 7 })
  const steps = fc.array(fc.tuple(fc.constantFrom('lose', 'replace'), fc.nat({ max: 6 })), { maxLength: 40 })
  fc.assert(
    fc.property(size, steps, (count, actions) => {
      let voters = ids(...Array.from({ length: count }, (_, i) => i + 1))
      let next = 100
      const lost = new Set<MemberId>()
      const budget = createLossBudget(() => [config(voters)])
      for (const [act, place] of actions) {
        const member = voters[place % count] as MemberId
        if (act === 'lose' && budget.take(member)) lost.add(member)
        if (act === 'replace') voters = [...voters.filter((one) => one !== member), ...ids(next++)]
        const well = voters.filter((one) => !lost.has(one))
        assert.ok(well.length > count / 2, `${well.length} of ${count}`)
      }
    }),
    { seed: 1, numRuns: 300 },
  )
})

test('once a drain is about to leave a space with two replicas, neither may lose its data', () => {
  const mayLose = (...states: readonly string[]): boolean => {
    const copies = states.map((state, i) => ({ id: BigInt(10 + i), server: ids(i + 1)[0], state, reason: 'drained' }))
    const space = { kind: 'strong', version: 2, wanted: 3, copies } as unknown as SpaceRecord
    const invariants = createSpaceInvariants(assert.fail, () => [space])
    return createLossBudget(() => invariants.configs()).take(one)
  }
  assert.equal(mayLose('stays', 'stays', 'stays'), true)
  assert.equal(mayLose('stays', 'stays', 'leaving', 'joining'), true)
  assert.equal(mayLose('stays', 'stays', 'leaving'), false)
})
