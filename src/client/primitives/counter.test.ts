import assert from 'node:assert/strict'
import { clusterTest } from '../simulated.testkit.ts'

clusterTest('an addition with a TTL obeys its signal, and the rest of its batch is applied', async ({ clients }) => {
  const counter = clients[0].counter('visits')
  const controller = new AbortController()
  const other = counter.add(1, { ttlSeconds: 60 })
  const aborted = counter.add(10, { ttlSeconds: 60, signal: controller.signal })
  controller.abort()
  await assert.rejects(aborted, { code: 'cancelled' })
  await assert.rejects(counter.add(100, { ttlSeconds: 60, signal: controller.signal }), { code: 'cancelled' })
  assert.equal(await other, 1)
  assert.equal(await counter.add(1, { ttlSeconds: 60, timeoutMs: 10_000 }), 2)
})

clusterTest('an addition with a TTL that times out while it is written has an unknown outcome', async ({ clients }) => {
  const counter = clients[0].counter('visits')
  await counter.add(1, { ttlSeconds: 60 })
  await assert.rejects(counter.add(1, { ttlSeconds: 60, timeoutMs: 0.01 }), { code: 'outcome-unknown' })
})
