/** RTT measurement, which scales the anti-entropy delays. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../platform/base/index.ts'
import { createRoundTrips } from './round-trips.ts'
import type { CrdtEnvironment } from './types.ts'

const [NEAR, FAR] = [memberId(1n), memberId(2n)] as const

test('the longest RTT to a connected peer is tracked with no unnecessary probes', () => {
  let nowMs = 0
  let outcome: 'sent' | 'full' = 'sent'
  let asked = 0
  const world = { clock: { monotonicMs: () => nowMs } } as CrdtEnvironment['world']
  const send: CrdtEnvironment['send'] = (_to, message) => {
    assert.deepEqual(message, { type: 'what', number: 0 })
    if (outcome === 'sent') asked++
    return outcome
  }
  const trips = createRoundTrips({ world, send })
  assert.equal(trips.longestMs, 0)
  assert.equal(trips.onHave(NEAR, 0), true, 'an answer that nobody awaits is no measurement')
  assert.equal(trips.longestMs, 0)
  outcome = 'full'
  trips.measure(NEAR)
  outcome = 'sent'
  for (let i = 0; i < 3; i++) for (const peer of [NEAR, FAR]) trips.measure(peer)
  assert.equal(asked, 2)
  nowMs = 20
  assert.equal(trips.onHave(NEAR, 0), true)
  nowMs = 300
  assert.equal(trips.onHave(FAR, 7), false, 'the question of another module')
  assert.equal(trips.longestMs, 20)
  trips.onHave(FAR, 0)
  assert.equal(trips.longestMs, 300)
  nowMs = 9_999
  trips.measure(NEAR)
  assert.equal(asked, 2)
  nowMs = 10_000
  trips.measure(NEAR)
  assert.equal(asked, 3)
  trips.onDown(FAR)
  assert.equal(trips.longestMs, 20)
  trips.measure(FAR)
  assert.equal(asked, 4, 'a copy that comes back is measured anew')
})
