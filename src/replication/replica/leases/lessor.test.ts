/** Runs the lessor in virtual time, and compares it with a model that keeps one number for each lease. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import fc from 'fast-check'
import { createDeadlines } from '../maintenance/deadline-heap.ts'
import { CHECKPOINT_INTERVAL_MS, createLessor, type Lessor } from './lessor.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'

const EXTEND_MS = 1_000
const lease = (id: bigint, ttl: number, remaining = 0): Parameters<Lessor['add']>[0] => ({ id, ttl, remaining })
const granted = (lessor: Lessor, id: bigint, ttl: number, nowMs: number): void =>
  lessor.onChange({ type: 'granted', lease: lease(id, ttl) }, nowMs)

function expired(lessor: Lessor, nowMs: number, scans = 1_000): bigint[] {
  const found: bigint[] = []
  const budget = { scans }
  for (let id = lessor.takeExpired(nowMs, budget); id !== undefined; id = lessor.takeExpired(nowMs, budget))
    found.push(id)
  return found
}
const checkpoints = (lessor: Lessor, nowMs: number): readonly unknown[] =>
  lessor.takeCheckpoints(nowMs, 100, () => false, 1_000)

describe('lessor', () => {
  test('a lease expires on time and is returned once', () => {
    const lessor = createLessor(EXTEND_MS)
    granted(lessor, 1n, 10, 0)
    granted(lessor, 2n, 5, 0)
    assert.equal(lessor.nextExpiry(), 5_000)
    assert.deepEqual(expired(lessor, 4_999), [])
    assert.deepEqual(expired(lessor, 5_000), [2n])
    assert.deepEqual(expired(lessor, 20_000), [1n])
    assert.deepEqual(expired(lessor, 30_000), [])
  })

  test('a loaded lease gets its checkpointed TTL plus an election timeout', () => {
    const lessor = createLessor(EXTEND_MS)
    lessor.add(lease(1n, 10), 100)
    lessor.add(lease(2n, 600, 30), 100)
    // This lease is known already. If a later slice of the stored leases contains it, nothing changes.
    lessor.add(lease(1n, 10), 5_000)
    assert.equal(lessor.find(1n)?.expiryMs, 11_100)
    assert.equal(lessor.find(2n)?.expiryMs, 31_100)
  })

  test('a renewal restarts the TTL, and an expired lease cannot be renewed', () => {
    const lessor = createLessor(EXTEND_MS)
    granted(lessor, 1n, 10, 0)
    assert.equal(lessor.renew(1n, 9_999), 'renewed')
    assert.deepEqual(expired(lessor, 19_998), [])
    assert.equal(lessor.renew(1n, 19_999), 'wait')
    assert.deepEqual(expired(lessor, 19_999), [1n])
    assert.equal(lessor.renew(1n, 19_999), 'wait')
    lessor.retry(1n, 25_000)
    assert.deepEqual(expired(lessor, 24_999), [])
    assert.deepEqual(expired(lessor, 25_000), [1n])
    lessor.onChange({ type: 'revoked', id: 1n }, 25_001)
    assert.equal(lessor.renew(1n, 25_002), 'unknown')
    assert.deepEqual([lessor.size(), expired(lessor, 99_999)], [0, []])
  })

  test('renewing a lease that was extended on election can shorten it', () => {
    const lessor = createLessor(60_000)
    lessor.add(lease(1n, 10), 0)
    assert.equal(lessor.renew(1n, 1_000), 'renewed')
    assert.deepEqual(expired(lessor, 11_000), [1n])
    assert.deepEqual(expired(lessor, 99_000), [])
  })

  test('the scan budget also counts renewed leases', () => {
    const lessor = createLessor(EXTEND_MS)
    for (let id = 1n; id <= 100n; id++) granted(lessor, id, 10, 0)
    for (let id = 1n; id <= 100n; id++) lessor.renew(id, 5_000)
    const budget = { scans: 30 }
    assert.equal(lessor.takeExpired(10_000, budget), undefined)
    assert.equal(budget.scans, 0)
    assert.equal(lessor.nextExpiry(), 10_000)
    assert.deepEqual(expired(lessor, 10_000), [])
    assert.equal(lessor.nextExpiry(), 15_000)
    assert.equal(expired(lessor, 15_000, 40).length, 40)
  })

  test('an idle long lease is checkpointed, and the checkpoint must be cleared before a renewal', () => {
    const lessor = createLessor(EXTEND_MS)
    granted(lessor, 1n, 600, 0)
    granted(lessor, 2n, 600, 0)
    granted(lessor, 3n, 300, 0)
    lessor.renew(2n, 200_000)
    assert.equal(lessor.nextCheckpoint(), CHECKPOINT_INTERVAL_MS)
    assert.deepEqual(checkpoints(lessor, CHECKPOINT_INTERVAL_MS), [{ id: 1n, remaining: 300 }])
    // The checkpoint counts from the moment when it is proposed, whatever becomes of the proposal.
    assert.equal(lessor.renew(1n, 310_000), 'clear')
    lessor.onChange({ type: 'checkpointed', id: 1n, remaining: 300 }, 311_000)
    assert.equal(lessor.renew(1n, 312_000), 'clear')
    lessor.onChange({ type: 'checkpointed', id: 1n, remaining: 0 }, 313_000)
    assert.equal(lessor.renew(1n, 314_000), 'renewed')
    assert.equal(lessor.find(1n)?.expiryMs, 914_000)
    assert.deepEqual(checkpoints(lessor, 600_000), [{ id: 2n, remaining: 200 }])
    // A lease that was renewed in the meantime is checked again later.
    assert.deepEqual(checkpoints(lessor, 900_000), [{ id: 1n, remaining: 14 }])
  })

  test('a lease whose checkpoint is being cleared is not checkpointed', () => {
    const lessor = createLessor(EXTEND_MS)
    granted(lessor, 1n, 3_600, 0)
    assert.deepEqual(
      lessor.takeCheckpoints(CHECKPOINT_INTERVAL_MS, 10, () => true, 10),
      [],
    )
    assert.equal(lessor.renew(1n, CHECKPOINT_INTERVAL_MS), 'renewed')
  })

  test('under random operations no lease expires early, and all expire eventually', () => {
    type Step = { readonly type: 'grant' | 'renew' | 'revoke' | 'pass'; readonly id: bigint; readonly n: number }
    const step: fc.Arbitrary<Step> = fc.record({
      type: fc.constantFrom('grant', 'renew', 'renew', 'revoke', 'pass', 'pass'),
      id: fc.bigInt(1n, 6n),
      n: fc.integer({ min: 1, max: 20 }),
    })
    fc.assert(
      fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
        const lessor = createLessor(EXTEND_MS)
        const model = new Map<bigint, { ttlMs: number; endMs: number; isNamed: boolean }>()
        let nowMs = 0
        const look = (): void => {
          const due = [...model].filter(([, { endMs, isNamed }]) => endMs <= nowMs && !isNamed).map(([id]) => id)
          assert.deepEqual(new Set(expired(lessor, nowMs)), new Set(due))
          for (const id of due) (model.get(id) as { isNamed: boolean }).isNamed = true
        }
        for (const { type, id, n } of steps) {
          const known = model.get(id)
          if (type === 'pass') {
            nowMs += n * 500
            look()
          } else if (type === 'grant' && known === undefined) {
            granted(lessor, id, n, nowMs)
            model.set(id, { ttlMs: n * 1_000, endMs: nowMs + n * 1_000, isNamed: false })
          } else if (type === 'revoke') {
            lessor.onChange({ type: 'revoked', id }, nowMs)
            model.delete(id)
          } else if (type === 'renew') {
            const expected = known === undefined ? 'unknown' : known.endMs <= nowMs ? 'wait' : 'renewed'
            assert.equal(lessor.renew(id, nowMs), expected)
            if (known !== undefined && expected === 'renewed') known.endMs = nowMs + known.ttlMs
          }
        }
        nowMs += 100_000
        look()
        assert.equal(lessor.size(), model.size)
      }),
      { seed: SEED, numRuns: 300 },
    )
  })
})

test('deadlines come out in order', () => {
  fc.assert(
    fc.property(fc.array(fc.integer({ min: 0, max: 50 }), { maxLength: 100 }), (times) => {
      const deadlines = createDeadlines()
      for (const [i, at] of times.entries()) deadlines.add(at, BigInt(i))
      const taken: number[] = []
      while (deadlines.size() > 0) {
        const next = deadlines.next()
        assert.equal(times[Number(deadlines.take())], next)
        taken.push(next)
      }
      assert.deepEqual(
        taken,
        times.toSorted((a, b) => a - b),
      )
      assert.equal(deadlines.next(), Number.POSITIVE_INFINITY)
    }),
    { seed: SEED },
  )
})
