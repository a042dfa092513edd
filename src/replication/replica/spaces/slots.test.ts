import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../../platform/base/index.ts'
import { NO_SCALING, type ScalingChange, type ScalingRecord } from '../../../protocol/wire/index.ts'
import { afterMemberChange, afterOperatorDrain, applyScalingChange, checkSlot, type SlotMember } from './slots.ts'

const id = (number: number) => memberId(BigInt(number))
const named = (names: string): SlotMember[] =>
  names.split(' ').map((name, at) => ({ id: id(at + 1), name, role: at < 3 ? 'voter' : 'data' }))
const FIVE = named('db-0 db-1 db-2 db-3 db-4')
const POLICY = { type: 'setPolicy', policy: { min: 3, max: 9, shrinkAfterMs: 1 } } as const

function applied(before: ScalingRecord, change: ScalingChange, drained: readonly number[] = []): ScalingRecord {
  const result = applyScalingChange(before, change, FIVE, new Set(drained.map(id)))
  assert.ok(result.ok)
  return result.value
}
const ON = applied(NO_SCALING, POLICY)
const DRAIN = { type: 'resize', version: ON.version, servers: 5, draining: [id(4), id(5)] } as const

test('a policy needs three voters and numbered servers', () => {
  const refusal = (names: string): string => {
    const result = applyScalingChange(NO_SCALING, POLICY, named(names), new Set())
    return result.ok ? '' : result.error.message
  }
  assert.equal(refusal('S1 S2 S4'), '')
  assert.match(refusal('S1 S2'), /needs 3 voters/)
  assert.match(refusal('S1 S2 other3'), /"other3" does not fit/)
  assert.match(refusal('a b c'), /"a" does not fit/)
  assert.match(refusal('S01 S02 S03'), /"S01" does not fit/)
  assert.match(refusal('S2 S3 S4'), /the lowest is S2/)
  assert.match(refusal('S1 S2 S900'), /S900 needs 900 slots/)
})

test('a server joins only within the number', () => {
  assert.equal(checkSlot(ON, 'db-4'), undefined)
  for (const name of ['db-5', 'db-04', 'other-1', '']) assert.equal(checkSlot(ON, name)?.code, 'no-slot')
  assert.equal(checkSlot(NO_SCALING, 'any'), undefined)
})

test('the number falls only with the removal of the highest member, and not by a stale or hasty change', () => {
  const draining = applied(ON, DRAIN)
  const without = (number: number) => FIVE.filter((one) => one.id !== id(number))
  assert.equal(afterMemberChange(draining, without(5)).slots?.servers, 4)
  assert.equal(afterMemberChange(draining, without(4)).slots?.servers, 5)
  assert.equal(afterMemberChange(ON, without(5)).slots?.servers, 5)
  assert.equal(applyScalingChange(ON, { ...DRAIN, servers: 4 }, FIVE, new Set()).ok, false)
  assert.equal(applyScalingChange(draining, DRAIN, FIVE, new Set()).ok, false)
})

test('the sizer never holds the mark of an operator’s drain', () => {
  assert.deepEqual(applied(ON, DRAIN, [5]).slots?.draining, [id(4)])
  assert.deepEqual(afterOperatorDrain(applied(ON, DRAIN), id(4)).slots?.draining, [id(5)])
})
