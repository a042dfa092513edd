/** The failure margin of simulated clusters, and the replication factor of their object metadata. */
import assert from 'node:assert/strict'
import { connectClient, type Client } from '../../src/client/index.ts'
import type { Health, MemberResponse, Scrape } from '../../src/ops/health/index.ts'
import { examineResponses, parseMetrics } from '../../src/ops/health/index.ts'
import { summary } from '../../src/cli/cluster/status.ts'
import { httpGet } from '../../src/lab/http-get.ts'
import type { SimServer } from '../../src/lab/index.ts'
import { contentOf, clusterTest, until, type Harness } from '../../src/objects/placement-groups/sim-cluster.testkit.ts'

const COMMANDS = { name: 'skein', line: (words: string) => words, place: '', howToReach: () => '' }

async function withClient<T>(b: Harness, use: (client: Client) => Promise<T>): Promise<T> {
  const endpoints = b.cluster.servers.flatMap(({ up, address }) => (up ? [address] : []))
  const client = connectClient(b.simulation.process('client').world, { endpoints, timeoutMs: 20_000 })
  return use(client).finally(() => client.close())
}

/** Surveys the cluster as the console does. `without` leaves a metric out, as servers of older versions do. */
const healthOf = (b: Harness): Promise<Health> =>
  withClient(b, async (client) => {
    const { world } = b.simulation.process('client')
    const [responses, metrics] = [new Map<bigint, MemberResponse>(), new Map<bigint, Scrape>()]
    for (const { address } of b.cluster.servers.filter(({ up }) => up)) {
      const status = await client.status(address)
      const text = await new Promise<string>((done) => httpGet(world, address, '/metrics', (r) => done(r?.body ?? '')))
      responses.set(status.header?.memberId ?? 0n, { status })
      metrics.set(status.header?.memberId ?? 0n, parseMetrics(text))
    }
    const [{ members }, spaces] = [await client.memberList(), await client.spaces.list({ serializable: true })]
    return examineResponses({ members, responses, spaces, metrics, commands: COMMANDS }, world.clock.wallMs())
  })

const weakest = ({ margin }: Health): string => `${margin.group} ${margin.servers}`
const sentence = ({ cluster, margin }: Health): string =>
  summary(cluster, { addresses: [], from: 'default', directory: undefined }, { margin })
const holders = ({ cluster }: Harness, space: string): readonly SimServer[] =>
  cluster.servers.filter(({ name }) => cluster.copyAt(name, space) !== undefined)

async function crash(b: Harness, servers: readonly SimServer[]): Promise<void> {
  for (const server of servers) server.crash()
  await b.simulation.sleep(15_000)
}

async function grow(b: Harness): Promise<void> {
  for (const name of ['S4', 'S5']) {
    const server = b.cluster.join(name)
    await until(b, `${name} runs`, () => server.up)
    await b.simulation.sleep(10_000)
  }
}

clusterTest(
  'five servers serve objects without two, and a weaker space is named',
  { servers: 5, seed: 1 },
  async (b) => {
    assert.equal(holders(b, '.files').length, 5)
    assert.equal((await b.ask(0, { method: 'PUT', path: '/photos/cat', body: contentOf(5_000, 1) })).status, 200)
    await b.simulation.sleep(15_000)
    assert.match(sentence(await healthOf(b)), /3 are needed: 2 more may fail\. No group is weaker than default\.$/)
    await withClient(b, (client) => client.spaces.create('orders'))
    await b.simulation.sleep(3_000)
    assert.match(sentence(await healthOf(b)), /The weakest group is the space orders: one more may fail\.$/)

    await crash(b, holders(b, 'orders').slice(0, 2))
    const health = await healthOf(b)
    assert.match(sentence(health), /But the space orders is unavailable/)
    assert.match(health.findings.find(({ code }) => code === 'space-without-leader')?.what ?? '', /quorum/)
    await withClient(b, (client) => assert.rejects(client.space('orders').get('a'), /the space orders has no leader/))
    const alive = b.cluster.servers.findIndex(({ up }) => up)
    assert.equal((await b.ask(alive, { method: 'GET', path: '/photos/cat' })).status, 200)
  },
)

clusterTest('object metadata gets five replicas when the cluster grows to five servers', { seed: 2 }, async (b) => {
  await grow(b)
  await until(b, 'five replicas', () => holders(b, '.files').length === 5)
})

clusterTest(
  'the operator’s three replicas stay, limit the margin, and are named without a quorum',
  { servers: 5, seed: 3 },
  async (b) => {
    await withClient(b, (client) => client.spaces.resize('.files', 3))
    await b.simulation.sleep(10_000)
    // Without the first replicas, only the stored choice keeps the number.
    await withClient(b, async (client) => {
      const [home, files] = (await client.spaces.drain()).spaces
      const free = home?.replicas.find(({ name }) => files?.replicas.every((copy) => copy.name !== name))
      await client.spaces.move('.files', files?.replicas[0]?.memberId ?? 0n, free?.memberId ?? 0n)
    })
    await b.simulation.sleep(30_000)
    assert.equal(holders(b, '.files').length, 3)
    assert.equal(weakest(await healthOf(b)), '.files 1')

    await crash(b, holders(b, '.files').slice(0, 2))
    const health = await healthOf(b)
    assert.equal(weakest(health), '.files -1')
    assert.ok(health.findings.some(({ code }) => code === 'files-without-quorum'))
    await withClient(b, (client) => assert.rejects(client.buckets.list(), /the space \.files has no leader/))
  },
)

clusterTest('on seven servers a placement group can be the weakest', { servers: 7, seed: 4 }, async (b) => {
  await withClient(b, (client) => client.spaces.resize('.files', 7))
  await b.ask(0, { method: 'PUT', path: '/photos/cat', body: contentOf(5_000, 1) })
  await b.simulation.sleep(20_000)
  assert.match(weakest(await healthOf(b)), /^placement group \d+ 2$/)
  await crash(
    b,
    b.cluster.servers.filter(({ process }) => process.disk.files().some(({ path }) => path.includes('/files/'))),
  )
  assert.ok((await healthOf(b)).findings.some(({ code }) => code === 'files-unreachable'))
})

clusterTest(
  'a space without any live replica is named, also if a dead server is an endpoint',
  { seed: 5 },
  async (b) => {
    await withClient(b, (client) => client.spaces.create('orders', { replicas: 1 }))
    await b.simulation.sleep(3_000)
    await crash(b, holders(b, 'orders'))
    const client = connectClient(b.simulation.process('client').world, { endpoints: b.cluster.endpoints })
    await assert.rejects(client.space('orders').get('a'), { code: 'no-leader', message: /the space orders/ })
    client.close()
  },
)
