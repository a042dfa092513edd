/** Integration tests of large objects on clusters with failing servers. */
import assert from 'node:assert/strict'
import { SkeinError } from '../../platform/base/index.ts'
import { connectClient } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { areEqual, contentOf, filesOf, clusterTest, until } from './sim-cluster.testkit.ts'

clusterTest(
  'a large object is replicated to every disk, serves any range, and is freed after deletion',
  { seed: 1 },
  async (b) => {
    const content = contentOf(100_000, 1)
    assert.equal((await b.ask(0, { method: 'PUT', path: '/photos/large', body: content })).status, 200)
    for (const server of [0, 1, 2]) {
      const got = await b.ask(server, { method: 'GET', path: '/photos/large' })
      assert.deepEqual([got.status, got.isWhole], [200, true])
      assert.deepEqual(got.body, content)
    }
    const blob = await b.ask(1, { method: 'GET', path: '/photos/large', fields: { range: 'bytes=16000-33000' } })
    assert.deepEqual(blob.body, content.slice(16_000, 33_001))
    await until(b, 'three copies', () => areEqual(b))
    assert.equal(filesOf(b.cluster.servers[0] as SimServer).length, 7)
    assert.equal((await b.ask(2, { method: 'PUT', path: '/photos/large', body: contentOf(20_000, 2) })).status, 200)
    assert.equal((await b.ask(2, { method: 'DELETE', path: '/photos/large' })).status, 204)
    await until(b, 'no files', () => b.cluster.servers.every((server) => filesOf(server).length === 0), 900_000)
  },
)

clusterTest('a returning server catches up, and a corrupt replica is repaired', { seed: 2 }, async (b) => {
  const content = contentOf(50_000, 3)
  const [, , third] = b.cluster.servers as readonly [SimServer, SimServer, SimServer]
  assert.equal((await b.ask(0, { method: 'PUT', path: '/photos/first', body: content })).status, 200)
  third.crash()
  assert.equal((await b.ask(0, { method: 'PUT', path: '/photos/second', body: content })).status, 200)
  third.start()
  await until(b, 'three copies', () => areEqual(b))
  assert.notEqual(third.process.disk.damage('flip', 'data/files'), undefined)
  for (const path of ['/photos/first', '/photos/second'])
    assert.deepEqual((await b.ask(2, { method: 'GET', path })).body, content)
  await until(b, 'a whole copy', () => !third.process.disk.isDamaged)
})

clusterTest(
  'an upload whose server dies leaks nothing, and a download survives a server failure',
  { seed: 3 },
  async (b) => {
    const content = contentOf(120_000, 4)
    const [first, second] = b.cluster.servers as readonly [SimServer, SimServer, SimServer]
    const slow = b.ask(0, { method: 'PUT', path: '/photos/cut', body: content, pauseMs: 100 })
    await until(b, 'some chunks', () => filesOf(second).length > 1)
    first.crash()
    assert.equal((await slow).status, 0)
    first.start()
    await until(b, 'no files', () => b.cluster.servers.every((server) => filesOf(server).length === 0), 300_000)
    assert.equal((await b.ask(1, { method: 'GET', path: '/photos/cut' })).status, 404)
  },
)

clusterTest('a server leaves the cluster only after its blobs have moved', { servers: 4, seed: 4 }, async (b) => {
  const { simulation, cluster } = b
  assert.equal((await b.ask(0, { method: 'PUT', path: '/photos/large', body: contentOf(40_000, 5) })).status, 200)
  const having = (): readonly SimServer[] => cluster.servers.filter((server) => filesOf(server).length === 3)
  await until(b, 'three copies', () => having().length === 3)
  const going = having().find((server) => server !== cluster.leader())
  // The leaving server might stop before it responds.
  const endpoints = cluster.endpoints.filter((endpoint) => endpoint !== going?.address)
  const client = connectClient(simulation.process('operator').world, { endpoints, timeoutMs: 30_000 })
  const remove = (): Promise<string> =>
    client.memberRemove(going?.running?.memberId ?? 0n).then(
      () => 'removed',
      (error: unknown) => (error instanceof SkeinError ? error.code : String(error)),
    )
  let outcome = await remove()
  // Blobs are still moving, so retry until the removal succeeds.
  while (['config-change-refused', 'outcome-unknown'].includes(outcome)) outcome = await remove()
  assert.ok(['removed', 'member-not-found'].includes(outcome), outcome)
  assert.deepEqual(
    cluster.servers.filter((server) => server !== going).map((server) => filesOf(server).length),
    [3, 3, 3],
  )
  client.close()
})

clusterTest('an upload may take minutes, even after others were rejected', { seed: 5 }, async (b) => {
  const { simulation, cluster } = b
  const [, second, third] = cluster.servers as readonly [SimServer, SimServer, SimServer]
  const put = { method: 'PUT', path: '/photos/large', body: contentOf(20_000, 6) }
  assert.equal((await b.ask(0, put)).status, 200)
  second.crash()
  third.crash()
  await simulation.sleep(5_000)
  assert.notEqual((await b.ask(0, put)).status, 200)
  second.start()
  third.start()
  while (cluster.leader() === undefined || cluster.servers.some(({ up }) => !up)) await simulation.sleep(100)
  await simulation.sleep(5_000)
  const body = contentOf(400_000, 7)
  const slow = await b.ask(0, { method: 'PUT', path: '/photos/slow', body, pauseMs: 1_000, patienceMs: 150_000 })
  assert.equal(slow.status, 200)
  assert.deepEqual((await b.ask(1, { method: 'GET', path: '/photos/slow' })).body, body)
})

// From seed 16 of the scenario `objects`.
clusterTest('two servers whose clocks disagree store each other’s blobs', { servers: 2, seed: 6 }, async (b) => {
  // Longer than a token lasts, but within the skew that S3 allows a client.
  b.cluster.servers[0]?.process.clock.jumpWall(600_000)
  // Servers exchange clock readings every ten seconds.
  await b.simulation.sleep(12_000)
  const put = { method: 'PUT', path: '/photos/large', body: contentOf(20_000, 8) }
  for (const server of [0, 1]) assert.equal((await b.ask(server, put)).status, 200)
})

clusterTest('a server with a wrong clock accepts uploads like the others', { seed: 6 }, async (b) => {
  const put = { method: 'PUT', path: '/photos/large', body: contentOf(20_000, 8) }
  // Servers exchange clock readings every ten seconds.
  await b.simulation.sleep(12_000)
  for (const byMs of [-86_400_000, 2 * 86_400_000]) {
    b.cluster.servers[0]?.process.clock.jumpWall(byMs)
    for (const server of [0, 1, 2]) assert.equal((await b.ask(server, put)).status, 200)
  }
})
