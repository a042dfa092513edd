/** Property tests of the rate limiting algorithms against their documentation. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { ruleOf, type Allowance, type RateLimit, type Usage } from './rate-limit-algorithms.ts'

const KINDS = ['fixed', 'sliding', 'bucket'] as const
const WINDOW_MS = 60_000
const START_MS = Date.UTC(2026, 11, 20, 7, 14, 3)

/** Simulates one subject calling under a rate limit. */
function callerOf(rate: RateLimit, first?: Usage) {
  const rule = ruleOf(rate)
  let use = first
  return (nowMs: number, cost = 1): Allowance => {
    const { next, result } = rule(use, nowMs, cost)
    use = next ?? use
    return result
  }
}

test('a saturating caller gets the limit in each window', () => {
  for (const kind of KINDS)
    for (const limit of [1, 2, 3, 5, 10, 16, 17, 40, 100]) {
      const take = callerOf({ limit, windowMs: WINDOW_MS, kind })
      let allowed = 0
      for (let ms = 0; ms < 20 * WINDOW_MS; ms += 97) if (take(START_MS + ms).allowed) allowed++
      const rate = allowed / 20
      assert.ok(rate >= 0.94 * limit && rate <= 1.06 * limit + 0.1, `${kind}: ${rate} instead of ${limit}`)
    }
})

const asked = fc.array(fc.tuple(fc.integer({ min: 0, max: 40_000 }), fc.integer({ min: 1, max: 4 })), { maxLength: 80 })

test('no sliding window has more calls than its limit, however large that is', () => {
  fc.assert(
    fc.property(fc.integer({ min: 4, max: 40 }), asked, (limit, calls) => {
      const take = callerOf({ limit, windowMs: WINDOW_MS })
      const times: number[] = []
      let nowMs = START_MS
      for (const [pauseMs, cost] of calls) {
        nowMs += Math.floor(pauseMs / limit)
        if (take(nowMs, cost).allowed) times.push(...Array.from({ length: cost }, () => nowMs))
        const inWindow = times.filter((ms) => ms > nowMs - WINDOW_MS).length
        assert.ok(inWindow <= limit, `${inWindow} calls, and ${limit} are allowed`)
      }
    }),
    { seed: 1, numRuns: 300 },
  )
})

test('a call is allowed after retryAfterMs, and not before', () => {
  fc.assert(
    fc.property(fc.constantFrom(...KINDS), fc.integer({ min: 4, max: 40 }), asked, (kind, limit, calls) => {
      const rule = ruleOf({ limit, windowMs: WINDOW_MS, kind })
      let use: Usage | undefined
      let nowMs = START_MS
      for (const [pauseMs, cost] of calls) {
        nowMs += Math.floor(pauseMs / limit)
        const { next, result } = rule(use, nowMs, cost)
        use = next ?? use
        if (result.allowed) continue
        const { retryAfterMs } = result
        assert.ok(retryAfterMs > 0 && retryAfterMs <= 2 * WINDOW_MS)
        assert.ok(rule(use, nowMs + retryAfterMs, cost).result.allowed, `${kind}, after ${retryAfterMs} ms`)
        assert.ok(!rule(use, nowMs + retryAfterMs - 3, cost).result.allowed, `${kind}, before ${retryAfterMs} ms`)
      }
    }),
    { seed: 1, numRuns: 300 },
  )
})

test('ignores usage that a skewed clock recorded in the future', () => {
  for (const kind of KINDS)
    for (const limit of [2, 30]) {
      const ahead = ruleOf({ limit, windowMs: WINDOW_MS, kind })(undefined, START_MS + 86_400_000, limit).next
      const take = callerOf({ limit, windowMs: WINDOW_MS, kind }, ahead)
      assert.equal(take(START_MS, limit).allowed, true, kind)
      const { allowed, retryAfterMs } = take(START_MS)
      assert.ok(!allowed && retryAfterMs <= WINDOW_MS, `${kind}: ${retryAfterMs}`)
    }
})

test('a sliding window counts the usage that a fixed one has stored', () => {
  const windowAtMs = Math.floor(START_MS / WINDOW_MS) * WINDOW_MS
  const take = callerOf({ limit: 3, windowMs: WINDOW_MS }, { atMs: windowAtMs, used: 2 })
  assert.deepEqual([take(START_MS).allowed, take(START_MS).allowed], [true, false])
})
