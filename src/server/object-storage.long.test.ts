/** S3 access through a server whose user data is stale. */
import assert from 'node:assert/strict'
import { connectClient } from '../client/index.ts'
import { askS3 } from '../objects/placement-groups/sim-s3.testkit.ts'
import { contentOf, clusterTest } from '../objects/placement-groups/sim-cluster.testkit.ts'
import { OBJECT_METADATA_SPACE } from '../protocol/wire/index.ts'

clusterTest('a server that was down while users were created rejects earlier access keys', { seed: 1 }, async (b) => {
  const { simulation, cluster } = b
  const get = { method: 'GET', path: '/photos/a' }
  assert.equal((await b.ask(0, { method: 'PUT', path: '/photos/a', body: contentOf(100, 1) })).status, 200)
  const third = cluster.servers[2] ?? assert.fail('there are three servers')
  third.crash()
  const others = cluster.endpoints.slice(0, 2)
  const client = connectClient(simulation.process('operator').world, { endpoints: others, timeoutMs: 30_000 })
  await client.users.add('root', 'secret')
  await client.users.grant('root', 'root')
  await client.users.enable()
  client.close()
  while ((await b.ask(0, get)).status !== 403) await simulation.sleep(10)
  third.start()
  // The first request comes as soon as the port is open. Until then connections are refused.
  const seen: number[] = []
  while (seen.filter((status) => status !== 0).length < 20) {
    seen.push((await b.ask(2, get)).status)
    await simulation.sleep(1)
  }
  assert.deepEqual(
    Array.from(new Set(seen)).filter((status) => status !== 0),
    [403],
  )
})

clusterTest(
  'a server partitioned from the leader of default serves users for only a few minutes',
  { seed: 1, servers: 5 },
  async (b) => {
    const { simulation, cluster } = b
    const put = { method: 'PUT', path: '/photos/a', body: contentOf(100, 1) }
    const operator = simulation.process('operator')
    const asRoot = { endpoints: cluster.endpoints, timeoutMs: 30_000, auth: { username: 'root', password: 'secret' } }
    const nobody = connectClient(operator.world, { endpoints: cluster.endpoints, timeoutMs: 30_000 })
    await nobody.users.add('root', 'secret')
    await nobody.users.grant('root', 'root')
    await nobody.users.enable()
    nobody.close()
    const root = connectClient(operator.world, asRoot)
    const key = await root.accessKeys.create()
    await root.spaces.resize(OBJECT_METADATA_SPACE, 3)
    await simulation.sleep(10_000)
    const { spaces } = await root.spaces.drain()
    root.close()
    // The first three entries are metadata replicas. The rest are servers that only store blobs.
    const copies = spaces.find(({ name }) => name === OBJECT_METADATA_SPACE)?.replicas.slice(0, 3) ?? []
    const holders = new Set(copies.map(({ name }) => name))
    const [first, second] = cluster.servers.filter(({ name }) => holders.has(name))
    const status = async (): Promise<number> => (await askS3(operator, first?.address ?? '', key, put)).status
    assert.equal(await status(), 200)

    // The object metadata keeps its quorum (2 of 3), while `default`, which has the users, loses it (2 of 5).
    const others = cluster.servers.filter((server) => server !== first && server !== second)
    for (const server of others) server.crash()
    await simulation.sleep(100_000)
    assert.equal(await status(), 200)
    await simulation.sleep(250_000)
    assert.equal(await status(), 503)
    for (const server of others) server.start()
    await simulation.sleep(20_000)
    assert.equal(await status(), 200)
  },
)
