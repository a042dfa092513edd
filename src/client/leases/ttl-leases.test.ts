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

clusterTest(
  'a call’s own timeout applies to the grant of its lease',
  async ({ clients: [client], cluster, simulation }) => {
    await client.put('touched', '')
    const known = await client.with({}).get('touched')
    const resume = cluster.servers[0]?.process.pause()
    const patient = { ttlSeconds: 600, timeoutMs: 60_000 }
    const calls = Promise.all([
      client.put('raw', '', patient),
      client.with({}).put('view', 1, patient),
      client.touch('touched', 600, { timeoutMs: 60_000, ...(known && { known }) }),
      client.lock('printer', patient),
    ])
    const hasty = client.put('hasty', '', { ttlSeconds: 600, timeoutMs: 100 })
    await assert.rejects(hasty, { code: 'unreachable', message: /not sent/ })
    // Longer than the client's timeout.
    await simulation.sleep(12_000)
    resume?.()
    await calls
    await assert.rejects(client.lock('printer', { timeoutMs: 100 }), { code: 'timed-out' })
    for (const key of ['raw', 'view', 'touched']) assert.ok((await client.get(key))?.lease, key)
    assert.equal(await client.get('hasty'), undefined)
  },
)

clusterTest('a lock that reaches no server in its time says so', async ({ clients: [client], cluster }) => {
  cluster.servers[0]?.process.pause()
  await assert.rejects(client.lock('printer', { timeoutMs: 12_000 }), { code: 'unreachable' })
})
