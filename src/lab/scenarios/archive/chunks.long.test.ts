import assert from 'node:assert/strict'
import { test } from 'node:test'
import { beginStore, onSite } from './site.testkit.ts'

test('chunks are uploaded eight at a time, so that a slow one holds up no others', async () =>
  onSite({}, async (site) => {
    const { client } = await beginStore(site)
    await client.buckets.create('photos')
    const startsMs: number[] = []
    site.bucket.intercept = (method, name) => {
      if (method !== 'put' || !name.includes('/chunks/')) return undefined
      startsMs.push(site.simulation.nowMs)
      return 3_000
    }
    const photos = client.bucket('photos')
    await Promise.all(Array.from({ length: 30 }, async (_, n) => photos.put(`${n}`, `${n}`.repeat(300_000))))
    await client.maintenance.archived({ timeoutMs: 90_000 })
    const overlaps = startsMs.map((fromMs) => startsMs.filter((ms) => ms >= fromMs && ms < fromMs + 3_000).length)
    assert.equal(Math.max(...overlaps), 8)
  }))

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
