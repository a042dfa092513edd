import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, memberId } from '../../platform/base/index.ts'
import type { Slots, SpaceRecord } from '../../protocol/wire/index.ts'
import { planSlots, type SlotContext, type SlotPlan, type SlotServer } from './slot-plan.ts'

const id = (slot: number) => memberId(BigInt(slot))
const space = (wanted: number, slots: readonly number[]): SpaceRecord => ({
  number: groupId(2),
  name: 'orders',
  wanted,
  version: 1,
  founders: [],
  copies: slots.map((slot) => ({ id: id(slot + 100), server: id(slot), state: 'stays', reason: 'created' })),
})

/** Plans for six servers, of which the first three vote, that are to become four. */
function plan(
  changes: Readonly<Record<number, Partial<SlotServer> | undefined>> = {},
  slots: Partial<Slots> = {},
  more: Partial<SlotContext> = {},
): SlotPlan {
  const servers = [1, 2, 3, 4, 5, 6]
    .filter((slot) => !(slot in changes) || changes[slot] !== undefined)
    .map((slot): SlotServer => {
      const site = { server: id(slot), awayMs: 0, isFull: false, zone: '', machine: '' }
      const isDrained = slots.draining?.includes(id(slot)) === true
      return Object.assign(
        site,
        { slot, name: `S${slot}`, isDrained, isVoter: slot <= 3, isEmpty: false },
        changes[slot],
      )
    })
  const policy = { min: 3, max: 8, shrinkAfterMs: 1, prefix: 'S', first: 1, servers: 6, draining: [] }
  return planSlots({ slots: { ...policy, ...slots }, servers, spaces: [], next: 4, least: 3, forDisks: 0, ...more })
}
const resize = (servers: number, ...slots: number[]) => ({ type: 'resize', servers, draining: slots.map(id) })
const DRAINING = { draining: [id(5), id(6)] }

test('shrinking drains the highest slots, and removes the highest once it is empty', () => {
  assert.deepEqual(plan().step, resize(6, 5, 6))
  assert.equal(plan({ 5: { isEmpty: true } }, DRAINING).step, undefined)
  assert.deepEqual(plan({ 6: { isEmpty: true } }, DRAINING).step, { type: 'remove', id: id(6) })
  assert.deepEqual(plan({ 6: undefined }).step, resize(5, 5))
})

test('a drain continues under a new leader, and is undone as far as the load is back', () => {
  assert.equal(plan({}, DRAINING, { next: 6 }).step, undefined)
  assert.deepEqual(plan({}, DRAINING, { next: 6, least: 5 }).step, resize(6, 6))
  assert.deepEqual(plan({}, DRAINING, { next: 20, least: 6 }).step, resize(8))
})

test('a lower maximum shrinks the cluster whatever the load', () => {
  assert.deepEqual(plan({}, { max: 5 }, { next: 9, least: 6 }).step, resize(6, 6))
})

test('a lower maximum never fills the remaining disks', () => {
  const { step, obstacle } = plan({}, { max: 3 }, { forDisks: 5 })
  assert.deepEqual([step, obstacle?.kind], [resize(6, 6), 'disks'])
  assert.equal(plan({}, { max: 3 }, { forDisks: 9 }).step, undefined)
})

test('a voter, an operator’s drain and a replica without a successor each keep their slot', () => {
  const kept = (...args: Parameters<typeof plan>): unknown[] => [plan(...args).step, plan(...args).obstacle?.kind]
  assert.deepEqual(kept({ 5: { isVoter: true } }), [resize(6, 6), 'voter'])
  assert.deepEqual(kept({ 6: { isDrained: true } }), [undefined, 'drained'])
  assert.deepEqual(kept({}, {}, { spaces: [space(5, [2, 3, 4, 5, 6])] }), [resize(6, 6), 'replication'])
  const spaces = [space(3, [4, 5, 6])]
  assert.deepEqual(kept({ 1: { isFull: true }, 2: { awayMs: 1 } }, DRAINING, { spaces }), [resize(6, 6), 'replication'])
})

test('a server is not removed from a slot that its predecessor still keeps, and the plan says what to do', () => {
  const carts = { ...space(1, [6]), name: 'carts', kind: 'available' } as const
  const withPredecessor = (changes: Partial<SlotServer>, draining: readonly number[]): SlotPlan => {
    const old = { slot: 5, name: 'S5', leaves: true, isDrained: true, awayMs: 1, ...changes }
    return plan({ 5: { isEmpty: true }, 6: old }, { servers: 5, draining: draining.map(id) }, { spaces: [carts] })
  }
  for (const { step, obstacle } of [withPredecessor({}, [5, 6]), withPredecessor({}, [])]) {
    assert.equal(step, undefined)
    assert.match(obstacle?.text ?? '', /writes of carts .*skein member remove 6 --disk-lost/)
  }
  assert.deepEqual(withPredecessor({ isEmpty: true }, [5, 6]).step, { type: 'remove', id: id(6) })
})
