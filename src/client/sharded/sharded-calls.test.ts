/** Tests routing in a sharded space: shared connections, few map fetches, and writes sent to leaders. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimCluster, createSimulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { connectClient } from '../index.ts'

const SERVERS = 4
const CUTS = ['d/', 'h/', 'l/', 'p/', 't/']

test('shards share the client’s connections, and writes go to their shard’s leader', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, SERVERS)
  await simulation.runAsync(
    async () => {
      await simulation.sleep(3_000)
      const sent: { readonly path: string; readonly address: string }[] = []
      let dialled = 0
      const { world } = simulation.process('client')
      const network = {
        ...world.network,
        dial: (...asked: Parameters<typeof world.network.dial>) => {
          dialled++
          world.network.dial(...asked)
        },
      }
      const tracing = {
        client: (path: string, address: string) => void sent.push({ path, address }),
        server: () => undefined,
      }
      const client = connectClient({ ...world, network, tracing }, { endpoints: cluster.endpoints })
      await client.spaces.createSharded('users', { splits: CUTS })
      const users = client.space('users', { kind: 'sharded' })
      const keys = Array.from('aeimquz', (letter) => `${letter}/1`)
      const putAll = async (): Promise<void> => {
        for (const key of keys) await users.put(key, '1')
      }
      // The client learns each shard's leader within a few seconds.
      for (let round = 0; round < 3; round++) {
        await putAll()
        await simulation.sleep(4_000)
      }
      const parts = (await client.spaces.list()).filter(({ shard }) => shard?.of === 'users')
      assert.equal(parts.length, CUTS.length + 1)
      const leaders = new Set(parts.map(({ leader }) => leader))
      sent.length = 0
      await putAll()
      const asked = sent.filter(({ path }) => path.endsWith('/Put')).map(({ address }) => address)
      const places = cluster.servers
        .filter(({ running }) => leaders.has(running?.memberId))
        .map(({ address }) => address)
      assert.equal(asked.length, keys.length)
      assert.deepEqual(new Set(asked), new Set(places))
      assert.ok(sent.filter(({ path }) => path.endsWith('/Parts')).length <= 1, 'one question tells all parts')
      assert.ok(dialled <= SERVERS, `${dialled} connections to ${SERVERS} servers`)
      client.close()
    },
    { untilMs: 300_000 },
  )
  assert.deepEqual(simulation.findings, [])
})
