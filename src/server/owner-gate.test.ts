/** The owner's gate, in a simulated cluster whose servers take each other for other machines. */
import assert from 'node:assert/strict'
import { connectClient, type Client, type ClientOptions } from '../client/index.ts'
import { clusterTest, type ClusterTest } from '../cluster/member/scenario.testkit.ts'
import { SIM_CLUSTER_KEY } from '../lab/sim-server.ts'
import { codeOf } from '../platform/base/error-code.testkit.ts'
import { toHex } from '../platform/base/index.ts'
import type { Origin } from '../platform/world/index.ts'
import { clientKeyOf } from '../replication/transport/index.ts'

const key = clientKeyOf(SIM_CLUSTER_KEY)
const OTHER_KEY = new Uint8Array(32).fill(99)
const ROOT = { username: 'root', password: 'secret' }
const REFUSED = 'authentication-failed'

function open(it: ClusterTest, origin: Origin, options: Partial<ClientOptions> = {}): Client {
  const endpoints = it.cluster.servers.map(({ address }) => address)
  return connectClient(it.simulation.process(origin, { origin }).world, { endpoints, ...options })
}

const CALLS: readonly ((client: Client) => Promise<unknown>)[] = [
  async (client) => client.get('a'),
  async (client) => client.get('a', { serializable: true }),
  async (client) => client.put('a', '1'),
  async (client) => client.watch({ prefix: '' }).started,
  async (client) => client.space('billing').put('a', '1'),
  async (client) => client.space('billing').watch({ prefix: '' }).started,
  async (client) => client.memberList(),
  async (client) => client.spaces.list(),
  async (client) => client.accessKeys.create(),
]

async function assertAll(client: Client, expected: string): Promise<void> {
  for (const call of CALLS) assert.equal(await codeOf(call(client)), expected, String(call))
  client.close()
}

async function withSpace(it: ClusterTest): Promise<Client> {
  await it.leader()
  const owner = open(it, 'owner')
  await owner.spaces.create('billing', { replicas: 1 })
  return owner
}

async function enableUsers({ users }: Client): Promise<void> {
  await users.add('root', ROOT.password)
  await users.grant('root', 'root')
  await users.enable()
}

clusterTest('a cluster without users serves only its owner, through any server', {}, async (it) => {
  await withSpace(it)
  for (const origin of ['other-user', 'other-machine'] as const) {
    await assertAll(open(it, origin), REFUSED)
    await assertAll(open(it, origin, { key: clientKeyOf(OTHER_KEY) }), REFUSED)
    await assertAll(open(it, origin, { auth: ROOT }), REFUSED)
    await assertAll(open(it, origin, { metadata: { 'skein-forwarded': '1', token: 'guessed' } }), REFUSED)
  }
  for (const { address } of it.cluster.servers) {
    const only = { endpoints: [address], dialLeaders: false }
    await assertAll(open(it, 'owner', only), 'ok')
    await assertAll(open(it, 'other-machine', { ...only, key: `\uFEFF${key}\r\n` }), 'ok')
  }
  await assert.rejects(open(it, 'other-user').get('a'), /skein auth key.*--allow-anonymous/)
  assert.throws(() => open(it, 'owner', { key: toHex(SIM_CLUSTER_KEY) }), /not the cluster key/)
})

clusterTest(
  'a new cluster is closed before all its founders have started',
  { server: { foundsByMajority: true } },
  async (it) => {
    it.cluster.servers[2]?.crash()
    await it.leader()
    assert.equal(await codeOf(open(it, 'other-machine').put('a', '1')), REFUSED)
    it.cluster.servers[2]?.start()
  },
)

clusterTest('a server without a leader serves its owner, and no stranger', { problems: /./ }, async (it) => {
  const [alone, ...others] = [await it.leader(), ...(await it.followers())]
  await withSpace(it)
  for (const other of others) other.crash()
  await it.simulation.sleep(5_000)
  const read = async (options: Partial<ClientOptions>) =>
    codeOf(open(it, 'other-machine', { endpoints: [alone.address], ...options }).get('a', { serializable: true }))
  assert.deepEqual([await read({ key }), await read({})], ['ok', 'no-leader'])
  for (const other of others) other.start()
})

clusterTest(
  'the port of a space has the gate too',
  { servers: 1, server: { listenSpaces: { billing: 'S1:7801' } } },
  async (it) => {
    await withSpace(it)
    const put = async (options: Partial<ClientOptions>) =>
      codeOf(open(it, 'other-machine', { endpoints: ['S1:7801'], ...options }).put('a', '1'))
    assert.deepEqual([await put({}), await put({ key })], [REFUSED, 'ok'])
  },
)

clusterTest('`allowAnonymous` opens a server', { servers: 1, server: { allowAnonymous: true } }, async (it) => {
  await withSpace(it)
  await assertAll(open(it, 'other-machine'), 'ok')
})

clusterTest(
  'a key that is accepted during a rotation admits',
  { servers: 1, server: { acceptClusterKey: OTHER_KEY } },
  async (it) => {
    await withSpace(it)
    await assertAll(open(it, 'other-machine', { key: clientKeyOf(OTHER_KEY) }), 'ok')
  },
)

clusterTest('users take the place of the gate at once, and the key names no user', {}, async (it) => {
  await enableUsers(await withSpace(it))
  for (const { address } of it.cluster.servers)
    await assertAll(open(it, 'other-machine', { endpoints: [address], auth: ROOT }), 'ok')
  assert.equal(await codeOf(open(it, 'other-machine', { key }).put('a', '1')), REFUSED)

  const remote = open(it, 'other-machine', { auth: ROOT })
  await remote.watch({ key: 'a' }).started
  await remote.users.disable()
  await it.simulation.sleep(1_000)
  // The second watch shares the open stream.
  assert.equal(await codeOf(remote.watch({ key: 'b' }).started), REFUSED)
})

clusterTest('a refused client finds the server on its own machine', {}, async (it) => {
  await withSpace(it)
  const [near] = await it.followers()
  const endpoints = it.cluster.servers.map(({ address }) => address)
  // It needs no machine of its own: this server admits all.
  const undo = near?.configure?.(() => ({ allowAnonymous: true }))
  near?.crash({ keepWrites: true, silent: false })
  near?.start()
  undo?.()
  await it.simulation.sleep(3_000)
  for (const order of [endpoints, endpoints.toReversed()])
    await assertAll(open(it, 'other-machine', { endpoints: order }), 'ok')
})
