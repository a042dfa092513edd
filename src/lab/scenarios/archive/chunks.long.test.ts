import assert from 'node:assert/strict'
import { test } from 'node:test'
import { beginStore, onSite } from './site.testkit.ts'

test('a restore fetches no chunk of a deleted object', async () =>
  onSite({ electionTimeoutMs: 20_000 }, async (site) => {
    const { client } = await beginStore(site)
    await client.buckets.create('photos')
    for (const name of ['cat', 'dog']) await client.bucket('photos').put(name, name.repeat(30_000))
    await client.maintenance.archived()
    await client.bucket('photos').delete('cat')
    // Its chunk is freed after a grace period of ten minutes.
    await site.simulation.sleep(750_000)
    assert.equal((await site.restore()).chunks, 1)
  }))
