import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SendWindow } from './send-window.ts'

/** Fills the window ten times over a link, and returns its size. */
function windowOver(latencyMs: number, bytesPerMs: number): number {
  let nowMs = 0
  const window = new SendWindow(() => nowMs, 250)
  for (let round = 0; round < 10; round++) {
    const flights = []
    while (window.freeBytes() > 0) flights.push(window.onSent(100_000))
    for (const flight of flights) {
      nowMs = flight.sentMs + latencyMs + flight.queuedBytes / bytesPerMs
      window.onCommitted(flight)
      window.release(flight)
    }
  }
  return window.freeBytes()
}

test('the send window stays small on a slow link, and grows on a long one', () => {
  assert.ok(windowOver(1, 1_250) < 500_000)
  assert.ok(windowOver(300, 125_000) > 16_000_000)
})
