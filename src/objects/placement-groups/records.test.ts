/** On how many disks a new blob has to be. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MemberId } from '../../platform/base/index.ts'
import { memberId, toHex } from '../../platform/base/index.ts'
import type { ShardCopy, ShardRecord } from './records.ts'
import { decodeShard, encodeShard, isSafe } from './records.ts'

const idsOf = (...ids: readonly bigint[]): readonly MemberId[] => ids.map(memberId)
/** The copy with the id 1 is on the server 1, and so on. */
const record = (...states: readonly ShardCopy['state'][]): ShardRecord => ({
  copies: states.map((state, at) => {
    const id = memberId(BigInt(at + 1))
    return { id, server: id, state, reason: 'created' }
  }),
})

test('while a cluster of one server grows, a blob needs a second disk as soon as there is one', () => {
  const growing = record('stays', 'joining', 'joining')
  const judge = (having: readonly MemberId[], able: readonly MemberId[]): boolean => isSafe(growing, having, () => able)
  assert.equal(
    isSafe(record('stays'), idsOf(1n), () => idsOf(1n)),
    true,
  )
  assert.equal(judge(idsOf(1n), idsOf(1n, 2n)), false)
  assert.equal(judge(idsOf(1n, 3n), idsOf(1n, 2n, 3n)), true)
  // Nobody waits for servers that cannot be reached, or that have refused the blob.
  assert.equal(judge(idsOf(1n), idsOf(1n)), true)
  assert.equal(judge([], []), false)
})

test('with two whole copies one disk is never enough, and a copy that joins can be the second', () => {
  const moving = record('stays', 'leaving', 'joining')
  assert.equal(
    isSafe(moving, idsOf(1n), () => idsOf(1n)),
    false,
  )
  assert.equal(
    isSafe(moving, idsOf(1n, 3n), () => idsOf(1n, 3n)),
    true,
  )
  // Nobody looks again at what comes to a copy that leaves and has its successor.
  assert.equal(
    isSafe(record('stays', 'leaving', 'stays'), idsOf(1n, 2n), () => idsOf(1n, 2n)),
    false,
  )
})

test('the record of a shard is on disk as earlier versions have written it', () => {
  const copy = { id: memberId(3n), server: memberId(4n), state: 'joining', reason: 'created', isChecked: true } as const
  const written = encodeShard({ copies: [copy] })
  assert.equal(toHex(written), '0a18080310041a076a6f696e696e672207637265617465642801')
  assert.deepEqual(decodeShard(written), { ok: true, value: { copies: [copy] } })
})
