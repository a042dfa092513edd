import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectClient } from '../../client/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { createSimCluster, createSimulation } from '../index.ts'

test('a replacement member can join even if the first server it contacts does not know it yet', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, 5, { electionTimeoutMs: 300 })
  const [behind, second, third, fourth, lost] = cluster.servers
  assert.ok(behind && second && third && fourth && lost?.member)
  const { member } = lost
  await simulation.runAsync(
    async () => {
      await simulation.sleep(1_000)
      const old = lost.running?.memberId
      assert.ok(old !== undefined)
      member.retire()
      for (const { name } of [second, third, fourth]) simulation.partition(behind.name, name)
      const endpoints = [second, third, fourth].map(({ address }) => address)
      const client = connectClient(simulation.process('operator').world, { endpoints, timeoutMs: 10_000 })
      await client.memberAdd({ peerUrls: [`http://${lost.address}`], replaces: old })
      // The new server asks S1 first, which has not heard of it.
      member.renew()
      while (lost.running === undefined && cluster.problems.length === 0) await simulation.sleep(50)
      client.close()
      assert.deepEqual(cluster.problems, [])
      assert.notEqual(lost.running?.memberId, old)
    },
    { untilMs: 60_000 },
  )
})
