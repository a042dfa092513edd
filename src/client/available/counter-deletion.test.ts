/** A counter's delete reaches increments that it has not observed, so it is never the default (CRDT-3). */
import assert from 'node:assert/strict'
import { clusterTest } from '../simulated.testkit.ts'

clusterTest('a counter is deleted only with force', async ({ simulation, clients: [client] }) => {
  await client.spaces.create('stats', { kind: 'available' })
  await simulation.sleep(1_000)
  const stats = client.space('stats', { kind: 'available' })
  for (const views of [stats.counter('views'), stats.map('pages').counter('views')]) {
    await views.add(10)
    for (const options of [undefined, { force: false }])
      await assert.rejects(views.delete(options), { code: 'invalid-request', message: /subtract its value/ })
    assert.equal(await views.get(), 10)
    await views.delete({ force: true })
    assert.equal(await views.get(), 0)
  }
})
