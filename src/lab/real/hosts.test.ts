import assert from 'node:assert/strict'
import { networkInterfaces } from 'node:os'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { runIsolated, whyNoHosts } from './isolation.ts'

const skip = whyNoHosts()?.message ?? false

test('hosts drop, delay and reset packets, and leave this machine’s network alone', { skip }, async () => {
  const before = networkInterfaces()
  assert.equal(await runIsolated([fileURLToPath(new URL('hosts.testkit.js', import.meta.url))]), 0)
  assert.deepEqual(networkInterfaces(), before)
})
