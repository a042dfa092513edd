/** Tests when a server's status may be compared with the observed state. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectClient } from '../client/index.ts'
import { yieldMacrotask } from '../platform/world/node/index.ts'
import { createSimCluster, createSimulation } from './index.ts'

test('writes in a space do not fire the trigger points of the home group', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints, moments, homeMoments } = createSimCluster(simulation, 3)
  const heard: string[] = []
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(simulation.process('client').world, { endpoints })
    await client.spaces.create('orders', { replicas: 3 })
    const orders = client.space('orders')
    await orders.put('key', 'first')
    await simulation.sleep(1_000)
    moments.await('write', () => heard.push('any group'))
    homeMoments.await('write', () => heard.push('home group'))
    await orders.put('key', 'second')
    assert.deepEqual(heard, ['any group'])
    await client.put('key', 'value')
    client.close()
  })
  assert.deepEqual(heard, ['any group', 'home group'])
})
