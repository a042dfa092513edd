/** Calls are routed by peers' announcements, so they succeed while the home group has no quorum. */
import assert from 'node:assert/strict'
import { SkeinError, text } from '../../platform/base/index.ts'
import { connectClient, type Client } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

const SIX = { servers: 6 } as const

function clientOf({ simulation }: ClusterTest, servers: readonly SimServer[]): Client {
  return connectClient(simulation.process('operator').world, { endpoints: servers.map(({ address }) => address) })
}

clusterTest('every server knows a space’s leader, even without a replica and after a new election', SIX, async (it) => {
  await it.leader()
  const client = clientOf(it, it.cluster.servers)
  await client.spaces.create('orders')
  await client.space('orders').put('a', '1')
  const leadersSeen = async (): Promise<readonly (string | undefined)[]> =>
    Promise.all(
      it.cluster.servers
        .filter(({ up }) => up)
        .map(async (server) => {
          const space = (await clientOf(it, [server]).spaces.list()).find(({ name }) => name === 'orders')
          return space?.replicas.find(({ memberId }) => memberId === space.leader)?.name
        }),
    )
  /** The leader's name, once all servers agree on it. */
  const agreed = async (): Promise<string | undefined> => {
    const end = it.simulation.nowMs + 2_000
    for (;;) {
      const seen = new Set(await leadersSeen())
      if (seen.size === 1 && !seen.has(undefined)) return Array.from(seen)[0]
      assert.ok(it.simulation.nowMs < end, `they name ${Array.from(seen).join()}`)
      await it.simulation.sleep(10)
    }
  }
  const first = await agreed()
  it.cluster.servers.find(({ name }) => name === first)?.crash()
  await client.space('orders').put('a', '2')
  assert.notEqual(await agreed(), first)
})

clusterTest('a space serves reads and writes and fails over while the home group has no quorum', SIX, async (it) => {
  await it.leader()
  const client = clientOf(it, it.cluster.servers)
  const [absent] = await it.followers()
  assert.ok(absent)
  absent.crash()
  const { replicas } = await client.spaces.create('orders', { replicas: 3 })
  await client.space('orders').put('a', '1')
  const isHolder = ({ name }: SimServer): boolean => replicas.some((copy) => copy.name === name)
  assert.ok(!isHolder(absent))
  const holders = it.cluster.servers.filter(isHolder)
  const leader = (await client.spaces.list()).find(({ name }) => name === 'orders')?.leader
  const led = holders.find(({ running }) => running?.memberId === leader)
  // Three of six servers remain. The absent one's catalogue has never listed the space.
  for (const server of it.cluster.servers) if (server === led || !isHolder(server)) server.crash()
  absent.start()
  await it.until('it serves', () => absent.running !== undefined)
  const far = clientOf(it, [absent]).space('orders')
  assert.equal(text((await far.get('a'))?.value ?? new Uint8Array()), '1')
  await far.put('a', '2')
  await assert.rejects(clientOf(it, [absent]).put('a', '2'), (error: unknown) => {
    return error instanceof SkeinError && error.code === 'no-leader'
  })
  await assert.rejects(clientOf(it, [absent]).space('carts').get('a'), { code: 'no-leader' })
  assert.equal(text((await far.get('a'))?.value ?? new Uint8Array()), '2')
  const known = await clientOf(it, holders).spaces.list({ serializable: true })
  assert.ok(known.find(({ name }) => name === 'orders')?.leader !== undefined)
})
