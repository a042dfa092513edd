/** A signal has one listener, however many calls share it. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import { createSignals } from './cancellation.ts'

test('callbacks share one listener, which is removed with the last unsubscribe', () => {
  const signals = createSignals()
  const { signal, abort } = bound()
  const told: number[] = []
  const offs = Array.from({ length: 50 }, (_, i) => signals.on(signal, () => void told.push(i)))
  assert.equal(getEventListeners(signal, 'abort').length, 1)
  for (const off of offs) off()
  assert.equal(getEventListeners(signal, 'abort').length, 0)

  const twice = (): void => void told.push(1)
  const offFirst = signals.on(signal, twice)
  signals.on(signal, twice)
  offFirst()
  offFirst()
  // The first callback unsubscribes the second.
  signals.on(signal, () => offLast())
  const offLast = signals.on(signal, () => void told.push(2))
  abort()
  assert.deepEqual(told, [1])
  signals.on(signal, twice)
  assert.deepEqual(told, [1])
})

function bound(): { readonly signal: AbortSignal; readonly abort: () => void } {
  const controller = new AbortController()
  return { signal: controller.signal, abort: () => controller.abort() }
}
