/** Lazy replication to the follower outside the quorum, in `default` and in another space. */
import assert from 'node:assert/strict'
import { connectClient } from '../../client/index.ts'
import { httpGet } from '../../lab/http-get.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

const DELAY_MS = 20
/** Upper bound on an append plus its disk write. */
const WAY_MS = 15
const WRITES = 60
const LATER = { server: { spareCopyDelayMs: DELAY_MS } } as const

/** Each server's WAL batch and entry counts. */
async function logsOf({ simulation, cluster }: ClusterTest): Promise<readonly (readonly [number, number])[]> {
  const { world } = simulation.process('asker')
  const ask = async ({ address }: { readonly address: string }) => {
    const body = await new Promise<string>((resolve) =>
      httpGet(world, address, '/metrics', (reply) => resolve(reply?.body ?? '')),
    )
    const count = (what: string): number => Number(new RegExp(`^skein_log_${what}_total (\\d+)`, 'm').exec(body)?.[1])
    return [count('batches'), count('entries')] as const
  }
  return Promise.all(cluster.servers.map(ask))
}

/**
 * Writes keys in sequence and checks that all servers have them after the delay. Returns the disk writes per put and
 * server.
 */
async function diskWrites(it: ClusterTest, put: (key: string) => Promise<unknown>): Promise<number> {
  // The first write may go through a follower, which then gets no lazy replication for a second.
  await put('first')
  await it.simulation.sleep(2_000)
  const before = await logsOf(it)
  for (let i = 0; i < WRITES; i++) await put(`key-${i}`)
  await it.simulation.sleep(DELAY_MS + WAY_MS)
  const grown = (await logsOf(it)).map(([batches, entries], i) => ({
    batches: batches - (before[i]?.[0] ?? 0),
    entries: entries - (before[i]?.[1] ?? 0),
  }))
  for (const { entries } of grown) assert.ok(entries >= WRITES, `a server has ${entries} of ${WRITES} writes`)
  return grown.reduce((sum, { batches }) => sum + batches, 0) / WRITES / grown.length
}

const clientOf = ({ simulation, cluster }: ClusterTest, endpoints = cluster.endpoints) =>
  connectClient(simulation.process('client').world, { endpoints })

clusterTest(
  'the third replica gets small writes batched and in time, in default and in another space',
  LATER,
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    const share = await diskWrites(it, async (key) => client.put(key, 'value'))
    assert.ok(share < 0.9, `${share} in default`)
    await client.spaces.create('orders')
    // A write from before the election does not show the client who leads.
    await client.space('orders').put('elected', '')
    // The timer grid of spaces must not delay the last write.
    for (let i = 0; i < 5; i++) {
      const ofSpace = await diskWrites(it, async (key) => client.space('orders').put(key, 'value'))
      assert.ok(ofSpace < 0.9, `${ofSpace} in the space`)
    }
    client.close()
  },
)

clusterTest(
  'with a delay of 0 all replicas get each write at once',
  { server: { spareCopyDelayMs: 0 } },
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    const share = await diskWrites(it, async (key) => client.put(key, 'value'))
    assert.ok(share > 0.9, `${share}`)
    client.close()
  },
)

clusterTest(
  'the only replica in another zone gets each write at once, even if it is the slowest',
  { ...LATER, servers: 1 },
  async (it) => {
    await it.leader()
    it.cluster.join('S2')
    const far = it.cluster.join('S3', { zone: 'far' })
    const client = clientOf(it)
    await it.until('three servers vote', () =>
      Array.from(it.cluster.configs()).every(({ voters }) => voters.length === 3),
    )
    for (const [from, to] of [
      ['S1', far.name],
      [far.name, 'S1'],
    ] as const) {
      const link = it.simulation.link(from, to)
      link.profile = { ...link.profile, minMs: 4, typicalMs: 4, tailChance: 0 }
    }
    const share = await diskWrites(it, async (key) => client.put(key, 'value'))
    assert.ok(share > 0.9, `${share}`)
    client.close()
  },
)

clusterTest(
  'lazy replication does not delay a follower’s clients',
  { server: { spareCopyDelayMs: 100 } },
  async (it) => {
    const leader = await it.leader()
    const writer = clientOf(it, [leader.address])
    for (const follower of await it.followers()) {
      const client = clientOf(it, [follower.address])
      await client.get('key')
      await it.simulation.sleep(2_000)
      for (const call of [async () => client.get('key'), async () => client.put('own', 'value')]) {
        for (let i = 0; i < 10; i++) await writer.put('key', 'value')
        const beganMs = it.simulation.nowMs
        await call()
        assert.ok(it.simulation.nowMs - beganMs < 2 * WAY_MS, `it took ${it.simulation.nowMs - beganMs} ms`)
        await it.simulation.sleep(2_000)
      }
      client.close()
    }
    writer.close()
  },
)
