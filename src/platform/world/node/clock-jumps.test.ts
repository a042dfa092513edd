/** A server warns if its wall clock was set, and does not warn if the machine is only busy. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClockJumps } from './clock-jumps.ts'

function createClocks() {
  const clocks = { passedMs: 0, setByMs: 0, heldUpMs: 0 }
  const read = { performance: { now: () => clocks.passedMs }, Date: { now: () => wallMs() } }
  const wallMs = (): number => {
    clocks.passedMs += clocks.heldUpMs
    return 1_000_000 + clocks.passedMs + clocks.setByMs
  }
  return { clocks, jump: createClockJumps(() => read) }
}

test('a wall clock that is set forward or back is noticed once', () => {
  const { clocks, jump } = createClocks()
  assert.equal(jump(), 0)
  clocks.passedMs += 5_000
  assert.equal(jump(), 0)
  clocks.setByMs = 3_000
  assert.equal(jump(), 3_000)
  assert.equal(jump(), 0)
  clocks.setByMs = 0
  assert.equal(jump(), -3_000)
})

test('a stall between the two clock readings is not mistaken for a clock step', () => {
  const { clocks, jump } = createClocks()
  clocks.heldUpMs = 400
  assert.equal(jump(), 0)
  clocks.heldUpMs = 0
  assert.equal(jump(), 0)
  clocks.heldUpMs = 400
  assert.equal(jump(), 0)
  clocks.setByMs = 3_000
  assert.equal(jump(), 0)
  clocks.heldUpMs = 0
  assert.equal(jump(), 3_000, 'a real jump is seen as soon as the clocks can be read together')
})
