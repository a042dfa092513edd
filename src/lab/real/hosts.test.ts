import assert from 'node:assert/strict'
import { networkInterfaces } from 'node:os'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { runIsolated, whyNoHosts } from './isolation.ts'

const refusal = whyNoHosts()
// CI installs the programs, but cannot grant itself the privileges.
const isRequired = process.env['CI'] === 'true' && refusal?.code === 'not-found'
const skip = !isRequired && (refusal?.message ?? false)

test('hosts drop, delay and reset packets, and leave this machine’s network alone', { skip }, async () => {
  const before = networkInterfaces()
  assert.equal(await runIsolated([fileURLToPath(new URL('hosts.testkit.js', import.meta.url))]), 0)
  assert.deepEqual(networkInterfaces(), before)
})
