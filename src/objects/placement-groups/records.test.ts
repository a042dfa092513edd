/** Tests the durability rule for new blobs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId, toHex, type MemberId } from '../../platform/base/index.ts'
import type { GroupReplica, PlacementGroupRecord } from './records.ts'
import { decodePlacementGroup, encodePlacementGroup, isDurable } from './records.ts'

const idsOf = (...ids: readonly bigint[]): readonly MemberId[] => ids.map(memberId)
/** Replica 1 is on server 1, and so on. */
const record = (...states: readonly GroupReplica['state'][]): PlacementGroupRecord => ({
  copies: states.map((state, at) => {
    const id = memberId(BigInt(at + 1))
    return { id, server: id, state, reason: 'created' }
  }),
})

test('while a single-server cluster grows, a blob needs a second disk as soon as there is one', () => {
  const growing = record('stays', 'joining', 'joining')
  const check = (having: readonly MemberId[], able: readonly MemberId[]): boolean =>
    isDurable(growing, having, () => able)
  assert.equal(
    isDurable(record('stays'), idsOf(1n), () => idsOf(1n)),
    true,
  )
  assert.equal(check(idsOf(1n), idsOf(1n, 2n)), false)
  assert.equal(check(idsOf(1n, 3n), idsOf(1n, 2n, 3n)), true)
  // Writes do not wait for servers that are unreachable or have rejected the blob.
  assert.equal(check(idsOf(1n), idsOf(1n)), true)
  assert.equal(check([], []), false)
})

test('with two complete replicas one disk is never enough, and a joining replica can be the second', () => {
  const moving = record('stays', 'leaving', 'joining')
  assert.equal(
    isDurable(moving, idsOf(1n), () => idsOf(1n)),
    false,
  )
  assert.equal(
    isDurable(moving, idsOf(1n, 3n), () => idsOf(1n, 3n)),
    true,
  )
  // A leaving replica whose successor has joined does not count: later blobs on it are never copied.
  assert.equal(
    isDurable(record('stays', 'leaving', 'stays'), idsOf(1n, 2n), () => idsOf(1n, 2n)),
    false,
  )
})

test('the placement group encoding matches earlier releases', () => {
  const copy = { id: memberId(3n), server: memberId(4n), state: 'joining', reason: 'created', isChecked: true } as const
  const written = encodePlacementGroup({ copies: [copy] })
  assert.equal(toHex(written), '0a18080310041a076a6f696e696e672207637265617465642801')
  assert.deepEqual(decodePlacementGroup(written), { ok: true, value: { copies: [copy] } })
})
