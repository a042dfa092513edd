/** Tests that lease reads go to the leader, which answers without a quorum round trip. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { documentText, EMPTY } from '../../platform/base/index.ts'
import { createSimCluster, createSimulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { codecs, connectClient, type Client } from '../index.ts'

/** Time for clients to discover the leader, and for it to obtain its lease. */
const SETTLED_MS = 500
/** How long a leader still serves lease reads after losing contact with its followers. */
const LEASE_MS = 500

for (const space of ['default', 'orders'])
  test(`a leader that hears nobody answers reads of ${space} by its clock, and no others`, async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const cluster = createSimCluster(simulation, 3)
    await simulation.runAsync(async () => {
      await simulation.sleep(3_000)
      const connect = (name: string): Client =>
        connectClient(simulation.process(name).world, { endpoints: cluster.endpoints })
      const [trusting, careful] = [connect('trusting'), connect('careful')]
      if (space !== 'default') await trusting.spaces.create(space)
      await trusting.space(space).put('a', '1')
      const read = async (client: Client): Promise<string> => {
        const found = await client.space(space).get('a', { trustClocks: client === trusting, timeoutMs: LEASE_MS / 2 })
        return documentText(found?.value ?? EMPTY)
      }
      for (let i = 0; i < 3; i++) {
        assert.equal(await read(trusting), '1')
        await simulation.sleep(SETTLED_MS)
      }
      for (const { name: one } of cluster.servers)
        for (const { name: other } of cluster.servers) if (one !== other) simulation.partition(one, other)
      await assert.rejects(read(careful), { code: 'timed-out' })
      assert.equal(await read(trusting), '1')
      const texts = trusting.space(space).with({ codec: codecs.text })
      assert.equal((await texts.getMany(['a'], { trustClocks: true, timeoutMs: LEASE_MS / 2 }))[0]?.value, '1')
      await simulation.sleep(LEASE_MS * 4)
      await assert.rejects(read(trusting))
      for (const client of [trusting, careful]) client.close()
    })
  })
