import assert from 'node:assert/strict'
import { clusterTest } from '../simulated.testkit.ts'

const MONTH_SECONDS = 30 * 86_400

clusterTest('computed TTLs share leases, and each key lasts as promised', async ({ clients: [client] }) => {
  const put = async (ttlSeconds: number): Promise<void> => {
    await client.put('key', '', { ttlSeconds })
    const [kv] = (await client.range({ key: 'key' })).kvs
    const granted = (await client.leaseTimeToLive(kv?.lease ?? 0n))?.grantedSeconds ?? 0
    assert.ok(granted > ttlSeconds && granted <= 1.1 * ttlSeconds + 1, `${granted} s for ${ttlSeconds}`)
  }
  for (let i = 0; i < 50; i++) await put(MONTH_SECONDS - 61.5 * i)
  assert.equal((await client.leases()).length, 1)
  for (let ttlSeconds = 1; ttlSeconds < 1e9; ttlSeconds *= 1.37) await put(ttlSeconds)
})

clusterTest('concurrent puts replace an outdated lease by one new lease', async ({ clients: [client], simulation }) => {
  await client.put('first', '', { ttlSeconds: 30 })
  await simulation.sleep(5_000)
  await Promise.all(Array.from({ length: 20 }, async (_, i) => client.put(`${i}`, '', { ttlSeconds: 30 })))
  assert.equal((await client.leases()).length, 2)
})
