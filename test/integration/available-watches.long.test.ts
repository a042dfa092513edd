/** A client opens more watches of an available space than one connection allows, as a web server might. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Skein } from '../../src/index.ts'
import { startCluster } from '../support/cluster.testkit.ts'

test('calls succeed alongside thousands of watches, which all receive changes', async (t) => {
  const cluster = await startCluster(1)
  const client = Skein.connect({ endpoints: cluster.endpoints })
  t.after(async () => {
    client.close()
    await cluster.close()
  })
  await client.spaces.create('carts', { kind: 'available' })
  const carts = client.space('carts', { kind: 'available' })
  const watches = Array.from({ length: 4_200 }, (_, i) => carts.watch({ name: `customer ${i}` }))
  await Promise.all(watches.map(async ({ started }) => started))
  for (const i of [0, 4_199]) {
    await carts.counter(`customer ${i}`).add(1, { timeoutMs: 60_000 })
    const next = await watches[i]?.[Symbol.asyncIterator]().next()
    assert.deepEqual(next?.value, { type: 'counter', name: `customer ${i}`, value: 1 })
  }
})
