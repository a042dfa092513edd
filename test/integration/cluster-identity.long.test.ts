/** Two clusters with the same names and token have the same cluster id. Their identities tell them apart. */
import assert from 'node:assert/strict'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { test, type TestContext } from 'node:test'
import { connectClient, type Client } from '../../src/client/index.ts'
import { clusterTest } from '../../src/cluster/member/scenario.testkit.ts'
import { clientOf } from '../../src/cluster/spaces/available-replicas.testkit.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { startCluster } from '../support/cluster.testkit.ts'

function clientAt(t: TestContext, endpoint: string): Client {
  const world = openNodeWorld({ onFail: assert.ifError })
  const client = connectClient(world, { endpoints: [endpoint] })
  t.after(() => {
    client.close()
    world.stop()
  })
  return client
}

async function startTwin(t: TestContext): Promise<{ readonly endpoint: string; readonly client: Client }> {
  const cluster = await startCluster(1)
  t.after(async () => cluster.close())
  const [endpoint = ''] = cluster.endpoints
  const client = clientAt(t, endpoint)
  await client.maintenance.identity()
  return { endpoint, client }
}

/** An address that leads to another server after `lead`. */
async function startProxy(t: TestContext, first: string): Promise<{ address: string; lead(to: string): void }> {
  let target = first
  const sockets = new Set<Socket>()
  const server = createServer((inner) => {
    const outer = connect(Number(target.split(':')[1]), '127.0.0.1')
    for (const socket of [inner, outer]) sockets.add(socket.on('error', () => undefined))
    inner.pipe(outer).pipe(inner)
  })
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve))
  const lead = (to: string): void => {
    target = to
    for (const socket of sockets) socket.destroy()
  }
  t.after(() => {
    server.close()
    lead('')
  })
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, lead }
}

test('twins share the cluster id, but neither the identity nor the ids of their spaces', async (t) => {
  const describe = async () => {
    const { client } = await startTwin(t)
    return {
      cluster: (await client.put('a', '1')).header?.clusterId,
      identity: await client.maintenance.identity(),
      space: (await client.spaces.create('carts', { kind: 'available' })).clusterId,
    }
  }
  const [one, other] = [await describe(), await describe()]
  assert.equal(one.cluster, other.cluster)
  assert.notEqual(one.identity, other.identity)
  assert.notEqual(one.space, other.space)
})

test('a watch does not resume in a twin, even at a higher revision', async (t) => {
  const [one, other] = [await startTwin(t), await startTwin(t)]
  for (let i = 0; i < 5; i++) await other.client.put('key', 'of the twin')
  const proxy = await startProxy(t, one.endpoint)
  const watch = clientAt(t, proxy.address).watch({ prefix: '' })
  await watch.started
  proxy.lead(other.endpoint)
  await assert.rejects(watch[Symbol.asyncIterator]().next(), { code: 'wrong-cluster' })
})

clusterTest('the leader draws the identity unasked, and snapshots and restarts keep it', {}, async (it) => {
  await it.leader()
  await it.simulation.sleep(3_000)
  const [follower] = await it.followers()
  assert.ok(follower !== undefined)
  const others = it.cluster.servers.filter((server) => server !== follower)
  for (const server of others) server.crash()
  const identity = await clientOf(it, [follower.name]).maintenance.identity()
  assert.match(identity ?? '', /^[0-9a-f]+$/)
  follower.crash()
  for (const server of others) server.start()
  await it.fill(await it.leader(), 300)
  follower.start()
  await it.leader()
  assert.equal(await it.get(follower, 'absent'), undefined)
  for (const { name } of it.cluster.servers) assert.equal(await clientOf(it, [name]).maintenance.identity(), identity)
})
