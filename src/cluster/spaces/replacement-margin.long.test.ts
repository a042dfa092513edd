/** Replacing a server or a replica lowers no failure margin, however long the successor takes. */
import assert from 'node:assert/strict'
import { connectClient, type Client } from '../../client/index.ts'
import {
  clusterTest,
  contentOf,
  filesOf,
  until,
  type Harness,
} from '../../objects/placement-groups/sim-cluster.testkit.ts'

/** Several rounds of both rebalancers. */
const PENDING_MS = 8_000

const operatorOf = ({ simulation, cluster }: Harness): Client =>
  connectClient(simulation.process('operator').world, { endpoints: cluster.endpoints, timeoutMs: 30_000 })

async function upload(b: Harness, name: string): Promise<void> {
  assert.equal((await b.ask(1, { method: 'PUT', path: `/photos/${name}`, body: contentOf(2_000, 1) })).status, 200)
}

async function populate(b: Harness, client: Client): Promise<void> {
  await client.spaces.create('orders')
  await client.spaces.create('carts', { kind: 'available' })
  await client.spaces.createSharded('users', { splits: ['m/'] })
  await upload(b, 'before')
}

async function announceSuccessor({ simulation, cluster }: Harness, client: Client): Promise<void> {
  await client.memberAdd({ peerUrls: ['http://S4:2379'], replaces: cluster.servers[2]?.member?.id ?? assert.fail() })
  await simulation.sleep(PENDING_MS)
}

async function assertReplicasOn(client: Client, servers: string): Promise<void> {
  const [, ...spaces] = await client.spaces.list()
  assert.ok(spaces.length >= 3)
  for (const { name, replicas } of spaces)
    assert.equal(
      replicas
        .map((replica) => replica.name)
        .sort()
        .join(),
      servers,
      name,
    )
}

async function assertSurvivesAFailure(b: Harness, client: Client): Promise<void> {
  const [first = assert.fail(), , old = assert.fail()] = b.cluster.servers
  assert.deepEqual(b.cluster.problems, [])
  await assertReplicasOn(client, 'S1,S2,S3')
  first.crash()
  await client.space('orders').put('after', '1')
  await client.buckets.list()
  await upload(b, 'after')
  assert.equal(filesOf(old).length, 2)

  first.start()
  const successor = b.cluster.join('S4')
  await until(b, 'the replaced server leaves', () => old.removed)
  await assertReplicasOn(client, 'S1,S2,S4')
  assert.equal(filesOf(successor).length, 2)
}

clusterTest('spaces and objects survive a failure while a replacement has not started', { seed: 1 }, async (b) => {
  await using client = operatorOf(b)
  await populate(b, client)
  await announceSuccessor(b, client)
  await assertSurvivesAFailure(b, client)
})

clusterTest('so do spaces and objects that are created meanwhile', { seed: 2 }, async (b) => {
  await using client = operatorOf(b)
  await announceSuccessor(b, client)
  await populate(b, client)
  await assertSurvivesAFailure(b, client)
})

clusterTest(
  'a replica that is moved on while it is being promoted keeps its vote',
  { servers: 5, seed: 3 },
  async (b) => {
    await using client = operatorOf(b)
    const { cluster } = b
    const created = await client.spaces.create('orders', { replicas: 1 })
    await client.spaces.resize('orders', 2)
    const replicas = () => cluster.catalogue().find(({ name }) => name === 'orders')?.copies ?? []
    const isAtRest = (): boolean => replicas().length === 2 && replicas().every(({ state }) => state === 'stays')
    await until(b, 'two voters', isAtRest)
    const from = replicas().find(({ server }) => server !== created.replicas[0]?.memberId)?.server ?? assert.fail()
    const isFree = (id: bigint): boolean => replicas().every(({ server }) => server !== id)
    const [first = assert.fail(), second = assert.fail()] = cluster.servers
      .flatMap(({ member }) => member?.id ?? [])
      .filter(isFree)
    // The promotion cannot commit without the outgoing voter.
    const outgoing = cluster.servers.find(({ member }) => member?.id === from) ?? assert.fail()
    let resume: (() => void) | undefined
    cluster.moments.await('joint', () => void (resume ??= outgoing.process.disk.impair({ stalled: true })))
    await client.spaces.move('orders', from, first)
    await until(b, 'the promotion begins', () => resume !== undefined)
    await client.spaces.move('orders', first, second)
    await b.simulation.sleep(100)
    assert.ok(Array.from(cluster.configs()).some(({ votersOutgoing }) => votersOutgoing.includes(from)))
    resume?.()
    await until(b, 'the second move completes', isAtRest)
    assert.deepEqual(cluster.problems, [])
  },
)
