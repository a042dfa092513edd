/** Tests double barriers whose parties crash or re-enter at once. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimCluster, createSimulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { connectClient } from '../index.ts'

test('a double barrier still blocks the next round after all its parties crashed inside', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const process = simulation.process('first')
    const first = connectClient(process.world, { endpoints })
    await Promise.all([1, 2].map(async () => first.doubleBarrier('barrier', 2).enter({ ttlSeconds: 5 })))
    process.crash()
    await simulation.sleep(10_000)
    const client = connectClient(simulation.process('next').world, { endpoints })
    const alone = client.doubleBarrier('barrier', 2).enter({ timeoutMs: 5_000 })
    await assert.rejects(alone, { code: 'timed-out' })
    await Promise.all([1, 2].map(async () => client.doubleBarrier('barrier', 2).enter()))
    client.close()
  })
})

test('parties that re-enter at once do not block those still leaving', async () => {
  const simulation = createSimulation({ seed: 2, yieldMacrotask })
  const { endpoints, servers } = createSimCluster(simulation, 1)
  await simulation.runAsync(
    async () => {
      await simulation.sleep(3_000)
      const rounds = async (name: string): Promise<void> => {
        const client = connectClient(simulation.process(name).world, { endpoints })
        // This client has high latency, so it lags behind the others.
        if (name === 'eve') {
          const link = simulation.link(servers[0]?.name ?? '', name)
          link.profile = { ...link.profile, minMs: 200, typicalMs: 200, tailMs: 200 }
        }
        for (let round = 0; round < 5; round++) {
          const stay = await client.doubleBarrier('barrier', 3).enter({ timeoutMs: 20_000 })
          await stay.leave({ timeoutMs: 20_000 })
        }
        client.close()
      }
      await Promise.all(['ann', 'bob', 'eve'].map(rounds))
    },
    { untilMs: 200_000 },
  )
})
