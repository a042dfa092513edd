/** Bucket usage is counted once a day. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../platform/base/index.ts'
import { connectClient } from '../client/index.ts'
import { createSimCluster, createSimulation } from '../lab/index.ts'
import { yieldMacrotask } from '../platform/world/node/index.ts'
import { contentOf, clusterTest } from '../objects/placement-groups/sim-cluster.testkit.ts'

const DAY_MS = 600_000
const VERSIONING = '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'

clusterTest(
  'the bucket list shows usage from the last daily count, and none for a new bucket',
  { servers: 1, seed: 1, dayMs: DAY_MS },
  async ({ ask, simulation, cluster }) => {
    const process = simulation.process('client')
    const client = connectClient(process.world, { endpoints: cluster.endpoints, timeoutMs: 30_000 })
    const countsOf = async (bucket: string): Promise<readonly number[] | undefined> => {
      const { counts } = (await client.buckets.list()).find(({ name }) => name === bucket) ?? assert.fail()
      return counts && [counts.objects, counts.bytes, counts.oldVersions, counts.oldBytes]
    }
    const pass = async (ms: number): Promise<void> => {
      for (const { clock } of [process, ...cluster.servers.map((server) => server.process)]) clock.leap(ms)
      await simulation.sleep(2_000)
    }
    const passDay = async (): Promise<void> => {
      for (let i = 0; i < 6; i++) await pass(DAY_MS / 5)
    }
    await client.buckets.create('empty')
    await ask(0, { method: 'PUT', path: '/photos?versioning', body: utf8(VERSIONING) })
    await ask(0, { method: 'PUT', path: '/photos/cat', body: contentOf(10, 1) })
    await ask(0, { method: 'PUT', path: '/photos/cat', body: contentOf(5_000, 1) })
    await ask(0, { method: 'DELETE', path: '/photos/dog' })
    assert.equal(await countsOf('photos'), undefined)
    await passDay()
    await client.buckets.create('new')
    assert.deepEqual(
      [await countsOf('photos'), await countsOf('empty'), await countsOf('new')],
      [[1, 5_000, 1, 10], [0, 0, 0, 0], undefined],
    )
    await ask(0, { method: 'DELETE', path: '/photos/cat' })
    await passDay()
    assert.deepEqual(
      [await countsOf('photos'), await countsOf('new')],
      [
        [0, 0, 2, 5_010],
        [0, 0, 0, 0],
      ],
    )
    client.close()
  },
)

test('a cluster that has never stored objects lists no buckets', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, 1)
  await simulation.runAsync(async () => {
    while (cluster.leader() === undefined) await simulation.sleep(100)
    const { world } = simulation.process('client')
    const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 30_000 })
    assert.deepEqual(await client.buckets.list(), [])
    client.close()
  })
})
