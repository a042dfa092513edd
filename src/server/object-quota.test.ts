/** Tests when small objects are packed, and when they spill to blobs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createObjectQuota } from './object-quota.ts'

const [INLINE, SPILLING] = [65_536, 512]

function begin(quotaBytes: number = 1_000) {
  const state = { nowMs: 0, reportedBytes: 0 as number | undefined, appliedBytes: 0 as number | undefined, database: 0 }
  const readings = () => ({ ...state, databaseBytes: () => state.database })
  const { inlineBytes } = createObjectQuota(
    { monotonicMs: () => state.nowMs },
    { quotaBytes, readings, packing: () => 'off' },
  )
  return (change: Partial<typeof state>): number => {
    Object.assign(state, change)
    return inlineBytes()
  }
}

test('until packing starts, objects spill from three eighths of the quota, and no longer once the metadata has shrunk', () => {
  const after = begin()
  assert.deepEqual(
    [374, 375, 100].map((reportedBytes) => after({ reportedBytes })),
    [INLINE, SPILLING, INLINE],
  )
})

test('a burst counts before the leader reports it, and is forgotten if the leader never does', () => {
  const after = begin()
  assert.equal(after({ reportedBytes: 100, appliedBytes: 5_000 }), INLINE)
  assert.equal(after({ appliedBytes: 5_275 }), SPILLING)
  assert.equal(after({ nowMs: 60_000 }), INLINE)
})

test('until a new leader has measured, a replica goes by its database, and another server by the last report', () => {
  const replica = begin()
  assert.equal(replica({ reportedBytes: undefined, database: 100 }), INLINE)
  assert.equal(replica({ database: 400 }), SPILLING)
  const other = begin()
  assert.equal(other({ reportedBytes: 400, appliedBytes: undefined }), SPILLING)
  assert.equal(other({ reportedBytes: undefined }), SPILLING)
})

test('without a quota, objects spill as with the default one', () => {
  const after = begin(Infinity)
  assert.deepEqual(
    [after({ reportedBytes: 1.5 * 2 ** 29 - 1 }), after({ reportedBytes: 1.5 * 2 ** 29 })],
    [INLINE, SPILLING],
  )
})

test('packing starts at a quarter of the quota, and from then on only the leader decides on spilling', () => {
  for (const [packing, reportedBytes, expected] of [
    ['off', 249, [false, INLINE]],
    ['off', 250, [true, INLINE]],
    ['off', 375, [true, SPILLING]],
    ['packing', 900, [true, INLINE]],
    ['packing', 0, [true, INLINE]],
    ['spilling', 0, [true, SPILLING]],
  ] as const) {
    const readings = () => ({ reportedBytes, appliedBytes: 0, databaseBytes: () => 0 })
    const host = { quotaBytes: 1_000, readings, packing: () => packing }
    const quota = createObjectQuota({ monotonicMs: () => 0 }, host)
    assert.deepEqual([quota.wantsPacks(0), quota.inlineBytes()], expected, `${packing} at ${reportedBytes}`)
  }
})
