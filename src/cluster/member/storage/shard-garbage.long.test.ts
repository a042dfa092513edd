import assert from 'node:assert/strict'
import { clientOf } from '../../spaces/available-replicas.testkit.ts'
import { clusterTest } from '../scenario.testkit.ts'

const SHARDS = 8
const KEYS = 10
const VALUE = 'v'.repeat(10_000)
const SHARD_BYTES = KEYS * VALUE.length

clusterTest(
  'under a sliding window of keys, the stored bytes of a sharded space level off',
  { servers: 1, server: { quotaBytes: 10 * SHARD_BYTES } },
  async (it) => {
    const server = await it.leader()
    const client = clientOf(it)
    await client.spaces.createSharded('events', {
      replicas: 1,
      splits: Array.from({ length: SHARDS }, (_, i) => `${i + 1}/`),
    })
    const events = client.space('events', { kind: 'sharded' })
    const passHour = async () => {
      for (let i = 0; i < 10; i++) {
        server.process.clock.leap(360_000)
        await it.simulation.sleep(1_000)
      }
    }
    const shards = async () => (await client.spaces.list()).filter(({ name }) => name.startsWith('events'))
    await events.put(`${SHARDS}/small`, VALUE)
    await events.delete(`${SHARDS}/small`)

    for (let shard = 0; shard < SHARDS; shard++) {
      await events.put(`${shard}/survivor`, 'kept')
      for (let key = 0; key < KEYS; key++) {
        await events.put(`${shard}/${key}`, VALUE)
        if (shard > 0) await events.delete(`${shard - 1}/${key}`)
      }
      await passHour()
      const storedBytes = (await shards()).reduce((sum, { sizeBytes = 0 }) => sum + sizeBytes, 0)
      assert.ok(
        storedBytes >= SHARD_BYTES && storedBytes < 5 * SHARD_BYTES,
        `${storedBytes} bytes after ${shard} hours`,
      )
    }
    assert.equal((await events.scan().all()).length, SHARDS + KEYS)
    assert.ok(((await shards()).at(-1)?.sizeBytes ?? 0) > VALUE.length, 'a shard with little garbage keeps its history')
  },
)
