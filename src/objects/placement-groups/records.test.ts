/** Tests the durability rule for new blobs, and which replicas count as complete. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId, toHex, type MemberId } from '../../platform/base/index.ts'
import type { GroupReplica, PlacementGroupRecord } from './records.ts'
import { afterPlanned, completeReplicas, decodePlacementGroup, encodePlacementGroup, isDurable } from './records.ts'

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

/** Applies a plan, given as each server's new state, and passes the result through its encoding. */
function replan(before: PlacementGroupRecord, ...states: readonly GroupReplica['state'][]): PlacementGroupRecord {
  const planned = Array.from(record(...states).copies, (fresh, at) => {
    const old = before.copies[at]
    const isNew = old === undefined || (old.state === 'leaving' && fresh.state === 'joining')
    return isNew ? fresh : { ...old, state: fresh.state }
  })
  const stored = decodePlacementGroup(encodePlacementGroup({ copies: afterPlanned(before, planned) }))
  return stored.ok ? stored.value : assert.fail(stored.error.message)
}
const completeIn = (group: PlacementGroupRecord): string =>
  completeReplicas(group)
    .map(({ id }) => id)
    .join()

test('an abandoned joiner is not complete, and the replica that it was to replace returns as complete', () => {
  const moving = replan(record('stays', 'stays', 'stays'), 'stays', 'stays', 'leaving', 'joining')
  assert.equal(completeIn(moving), '1,2,3')
  const redirected = replan(moving, 'stays', 'stays', 'leaving', 'leaving', 'joining')
  assert.equal(completeIn(redirected), '1,2,3')
  assert.equal(completeIn(replan(redirected, 'stays', 'stays', 'leaving', 'joining', 'leaving')), '1,2,3')
  assert.equal(completeIn(replan(moving, 'stays', 'stays', 'joining', 'leaving')), '1,2,3')
})

test('a leaving replica that has missed blobs does not become complete by a later move', () => {
  const drained = replan(record('stays', 'stays', 'stays'), 'stays', 'stays', 'leaving')
  const moving = replan(drained, 'stays', 'stays', 'leaving', 'joining')
  assert.equal(completeIn(moving), '1,2')
  assert.equal(completeIn(replan(moving, 'stays', 'stays', 'joining', 'leaving')), '1,2')
})

test('the placement group encoding matches earlier releases', () => {
  const copy = { id: memberId(3n), server: memberId(4n), state: 'joining', reason: 'created', isChecked: true } as const
  const written = encodePlacementGroup({ copies: [copy] })
  assert.equal(toHex(written), '0a18080310041a076a6f696e696e672207637265617465642801')
  assert.deepEqual(decodePlacementGroup(written), { ok: true, value: { copies: [copy] } })
})

test('newcomers neither suffice for a blob, nor does it need them', () => {
  const check = (...having: readonly bigint[]): boolean =>
    isDurable(record('stays', 'stays', 'stays'), idsOf(...having), () => idsOf(...having), idsOf(2n, 3n))
  assert.deepEqual([check(2n, 3n), check(1n, 3n), check(1n)], [false, true, true])
})
