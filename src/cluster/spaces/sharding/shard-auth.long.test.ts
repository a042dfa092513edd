/** Who may see shard boundaries, and how soon a new permission takes effect, in a simulated cluster. */
import assert from 'node:assert/strict'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { connectClient, type Client } from '../../../client/index.ts'
import { EMPTY, text } from '../../../platform/base/index.ts'
import { clusterTest, type ClusterTest } from '../../member/scenario.testkit.ts'
import { SPACES_RESPONSE, SHARDS_REQUEST, SPACE_PATHS } from '../../../protocol/wire/index.ts'
import { clientOf } from '../available-replicas.testkit.ts'
import { createCalls } from '../../../client/rpc/calls.ts'

const FOUR = { servers: 4 } as const

function clientAs(
  { simulation, cluster }: ClusterTest,
  username: string,
  endpoints = cluster.servers.map(({ address }) => address),
): Client {
  return connectClient(simulation.process(username).world, { endpoints, auth: { username, password: 'secret' } })
}

/** Creates a sharded space, and users without permissions on it. */
async function enable(it: ClusterTest): Promise<Client> {
  await it.leader()
  const open = clientOf(it)
  await open.spaces.createSharded('users', { splits: ['m/'] })
  for (const name of ['root', 'ann', 'eve']) await open.users.add(name, 'secret')
  await open.users.grant('root', 'root')
  await open.users.enable()
  return clientAs(it, 'root')
}

/** Each shard's start key, as `client` sees it in the space list. */
const splitsSeenBy = async (client: Client): Promise<readonly (string | undefined)[]> =>
  (await client.spaces.list()).flatMap(({ shard }) => (shard === undefined ? [] : [shard.from && text(shard.from)]))

clusterTest('only permitted users see a sharded space’s boundaries', FOUR, async (it) => {
  const root = await enable(it)
  await root.spaces.allow('users', 'ann', 'read')
  const [ann, eve] = [clientAs(it, 'ann'), clientAs(it, 'eve')]
  assert.deepEqual(await splitsSeenBy(root), [undefined, 'm/'])
  assert.deepEqual(await splitsSeenBy(ann), [undefined, 'm/'])
  assert.deepEqual(await splitsSeenBy(eve), [undefined, undefined])
  assert.equal(await codeOf(eve.space('users', { kind: 'sharded' }).scan().all()), 'permission-denied')

  // Listing the shards directly is rejected too.
  const { address } = it.cluster.servers[0] ?? assert.fail('there is a server')
  const partsFor = async (username: string): Promise<number> => {
    const auth = { username, password: 'secret' }
    const calls = createCalls(it.simulation.process(username).world, { endpoints: [address], auth })
    const message = SHARDS_REQUEST.encode({ name: 'users', fresh: false })
    const rpc = { path: SPACE_PATHS.parts, message, writes: false, decode: SPACES_RESPONSE.decode }
    return (await calls.call(rpc, undefined)).spaces.length
  }
  assert.equal(await partsFor('ann'), 2)
  assert.equal(await codeOf(partsFor('eve')), 'permission-denied')
  await root.users.disable()
})

clusterTest('a new permission applies at once, even on a server that has not applied it yet', FOUR, async (it) => {
  const root = await enable(it)
  for (const { address, name } of it.cluster.servers) {
    const users = clientAs(it, 'ann', [address]).space('users', { kind: 'sharded' })
    // Complete the login before the permission is granted.
    assert.equal(await codeOf(users.put('a', '1')), 'permission-denied')
    await root.spaces.allow('users', 'ann', 'readwrite')
    assert.equal(await codeOf(users.put('a', name)), 'ok')
    await root.spaces.disallow('users', 'ann')
    await root.spaces.allow('users', 'ann', 'read')
    assert.equal(await codeOf(users.watch().started), 'ok')
    await root.spaces.disallow('users', 'ann')
    await it.simulation.sleep(1_000)
  }
  await root.users.disable()
})

clusterTest('a watch on a deleted sharded space reports the deletion, not a missing permission', FOUR, async (it) => {
  const root = await enable(it)
  await root.spaces.allow('users', 'ann', 'read')
  const watch = clientAs(it, 'ann').space('users', { kind: 'sharded' }).watch()
  await watch.started
  const ended = codeOf(watch[Symbol.asyncIterator]().next())
  await root.spaces.delete('users')
  assert.equal(await ended, 'space-unknown')
  await root.users.disable()
})

clusterTest('a client that predates sharding gets no list of spaces, which it would misread', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.createSharded('users', { splits: ['m/'] })
  await client.spaces.create('orders')
  const { endpoints } = it.cluster
  const calls = createCalls(it.simulation.process('older').world, { endpoints })
  // Version 0.2.0 sends an empty request.
  const rpc = { path: SPACE_PATHS.list, message: EMPTY, writes: false, decode: SPACES_RESPONSE.decode }
  await assert.rejects(calls.call(rpc, undefined), { code: 'invalid-request', message: /upgrade this client/ })
  assert.equal((await client.spaces.list()).length, 4)
})
