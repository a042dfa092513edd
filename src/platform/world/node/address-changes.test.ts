/** Watches the addresses of a machine that joins and leaves networks. */
import assert from 'node:assert/strict'
import type { networkInterfaces } from 'node:os'
import { test } from 'node:test'
import { watchAddresses } from './address-changes.ts'

type Found = ReturnType<typeof networkInterfaces>

const having = (...addresses: readonly string[]): Found =>
  ({
    lo: [{ address: '127.0.0.1', internal: true }],
    wlan0: addresses.map((address) => ({ address, internal: false })),
  }) as unknown as Found

test('each address change is reported once, even if reading the addresses failed meanwhile', () => {
  let tick: (() => void) | undefined
  const clock = {
    setTimer(_delayMs: number, callback: () => void) {
      tick = callback
      return { cancel: () => void (tick = undefined) }
    },
  }
  let found = (): Found => having('192.0.2.1', 'fe80::1')
  let changes = 0
  const stop = watchAddresses(
    clock,
    () => void changes++,
    () => found(),
  )
  const changesIn = (next: () => Found): number => {
    found = next
    const before = changes
    for (let i = 0; i < 5; i++) tick?.()
    return changes - before
  }
  // The order means nothing.
  assert.equal(
    changesIn(() => having('fe80::1', '192.0.2.1')),
    0,
  )
  assert.equal(
    changesIn(() => having()),
    1,
  )
  assert.equal(
    changesIn(() => having('198.51.100.7')),
    1,
  )
  const fail = (): Found => {
    throw new Error('uv_interface_addresses returned Unknown system error 13')
  }
  assert.equal(changesIn(fail), 1)
  assert.equal(
    changesIn(() => having('198.51.100.7')),
    1,
  )
  stop()
  assert.equal(
    changesIn(() => having()),
    0,
  )
})
