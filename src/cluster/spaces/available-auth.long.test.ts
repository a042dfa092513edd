/** Permissions on available spaces in a simulated cluster, also on a partitioned server. */
import assert from 'node:assert/strict'
import { connectClient, type AvailableSpace, type Client, type ClientOptions } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'
import { codeOf } from '../../platform/base/error-code.testkit.ts'

const ROOT = { username: 'root', password: 'secret' }
const ANN = { username: 'ann', password: 'pa55' }
const BOB = { username: 'bob', password: 'w0rd' }

function open({ simulation, cluster }: ClusterTest, auth?: ClientOptions['auth'], servers = cluster.servers): Client {
  const endpoints = servers.map(({ address }) => address)
  return connectClient(simulation.process('operator').world, { endpoints, ...(auth && { auth }) })
}

const cartsOf = (client: Client): AvailableSpace => client.space('carts', { kind: 'available' })

/** Tries a write, a read, a watch and a lag query as this user, and returns the result codes. */
async function tried(it: ClusterTest, auth: ClientOptions['auth'], server: SimServer): Promise<string> {
  const client = open(it, auth, [server])
  const carts = cartsOf(client)
  const codes = [
    await codeOf(carts.counter('views').add(1)),
    await codeOf(carts.counter('views').get()),
    await codeOf(carts.watch({ existing: true }).started),
    await codeOf(carts.replicationLag()),
  ]
  client.close()
  return codes.map((code) => SHORT[code] ?? code).join(' ')
}
const SHORT: Readonly<Record<string, string>> = { 'permission-denied': 'no', 'authentication-failed': 'who?' }

/** Creates the space and the users. Only root has a role. */
async function enable(it: ClusterTest, copies: number): Promise<Client> {
  await it.leader()
  const client = open(it)
  await client.spaces.create('carts', { kind: 'available', replicas: copies })
  for (const { username, password } of [ROOT, ANN, BOB]) await client.users.add(username, password)
  await client.users.grant('root', 'root')
  await client.users.enable()
  return open(it, ROOT)
}

/** Waits until all servers have caught up with the leader, so that they authorize alike. */
async function settled(it: ClusterTest): Promise<void> {
  await it.until('all servers have applied the same', () => {
    const applied = it.cluster.servers.map(({ running }) => running?.status().appliedIndex)
    return applied.every((index) => index !== undefined && index === applied[0])
  })
}

clusterTest(
  'users have the permissions that root grants on an available space, through any server',
  { servers: 4 },
  async (it) => {
    const root = await enable(it, 2)
    const { spaces, users } = root
    const expect = async (auth: ClientOptions['auth'], codes: string): Promise<void> => {
      await settled(it)
      for (const server of it.cluster.servers)
        assert.equal(await tried(it, auth, server), codes, `${auth?.username ?? 'nobody'} at ${server.name}`)
    }
    await expect(undefined, 'who? who? who? who?')
    await expect(ROOT, 'ok ok ok ok')
    await expect(ANN, 'no no no no')
    await spaces.allow('carts', 'ann', 'read')
    await expect(ANN, 'no ok ok ok')
    await spaces.allow('carts', 'ann', 'write')
    await expect(ANN, 'ok no no ok')
    await spaces.allow('carts', 'ann', 'readwrite')
    await spaces.allow('carts', 'bob', 'read')
    await expect(ANN, 'ok ok ok ok')
    assert.deepEqual(await spaces.users('carts'), [
      { name: 'ann', right: 'readwrite' },
      { name: 'bob', right: 'read' },
    ])
    // Roles in `default` apply only to its own keys.
    await users.grant('bob', 'root')
    await expect(BOB, 'ok ok ok ok')
    await users.revoke('bob', 'root')
    await expect(BOB, 'no ok ok ok')

    await spaces.disallow('carts', 'ann')
    await expect(ANN, 'no no no no')
    // A recreated user does not inherit the deleted user's permissions.
    await users.delete('bob')
    await expect(BOB, 'who? who? who? who?')
    await users.add('bob', BOB.password)
    await expect(BOB, 'no no no no')
    assert.deepEqual(await spaces.users('carts'), [])
    await users.disable()
    await expect(undefined, 'ok ok ok ok')
  },
)

clusterTest(
  'only root grants permissions, and only for existing users and spaces other than default',
  {},
  async (it) => {
    const { spaces, users } = await enable(it, 3)
    const refused: readonly (readonly [() => Promise<unknown>, string])[] = [
      [async () => spaces.allow('carts', 'eve', 'read'), 'invalid-request'],
      [async () => spaces.allow('carts', 'ann', 'all' as 'read'), 'invalid-request'],
      [async () => spaces.disallow('carts', 'ann'), 'invalid-request'],
      [async () => spaces.allow('cart', 'ann', 'read'), 'space-unknown'],
      [async () => spaces.allow('default', 'ann', 'read'), 'space-kind'],
      [async () => spaces.users('default'), 'space-kind'],
      [async () => open(it, ANN).spaces.allow('carts', 'ann', 'read'), 'permission-denied'],
      [async () => open(it, ANN).spaces.users('carts'), 'permission-denied'],
      [async () => open(it).spaces.users('carts'), 'authentication-failed'],
    ]
    for (const [call, code] of refused) assert.equal(await codeOf(call()), code)
    await spaces.allow('carts', 'ann', 'read')
    await spaces.delete('carts')
    await spaces.create('carts', { kind: 'available' })
    assert.deepEqual(await spaces.users('carts'), [], 'a space that is made again begins without users')
    await users.disable()
  },
)

clusterTest('a watch outlives its auth token, but closes when read permission is revoked', {}, async (it) => {
  const root = await enable(it, 3)
  await root.spaces.allow('carts', 'ann', 'read')
  await root.spaces.allow('carts', 'bob', 'read')
  await settled(it)
  const [ofAnn, ofBob] = [ANN, BOB].map((auth) => cartsOf(open(it, auth)).watch()[Symbol.asyncIterator]())
  const next = async (watch: typeof ofAnn): Promise<unknown> => (await watch?.next())?.value
  const first = [next(ofAnn), next(ofBob)]
  // Longer than an auth token's idle timeout.
  await it.simulation.sleep(400_000)
  await cartsOf(root).counter('views').add(1)
  const change = { type: 'counter', name: 'views', value: 1 }
  assert.deepEqual(await Promise.all(first), [change, change])
  await root.spaces.disallow('carts', 'ann')
  await root.users.changePassword('bob', 'new')
  await settled(it)
  const last = [codeOf(next(ofAnn)), codeOf(next(ofBob))]
  await cartsOf(root).counter('views').add(1)
  assert.deepEqual(await Promise.all(last), ['permission-denied', 'authentication-failed'])
  await root.users.disable()
})

clusterTest('a partitioned server uses its last known users, and catches up after the heal', {}, async (it) => {
  const root = await enable(it, 3)
  for (const name of ['ann', 'bob']) await root.spaces.allow('carts', name, 'readwrite')
  await settled(it)
  const [alone, ...others] = it.cluster.servers as [SimServer, ...SimServer[]]
  for (const { name } of others) it.simulation.partition(alone.name, name)
  await it.until('it knows no leader', () => alone.running?.status().leader === undefined)
  const among = open(it, ROOT, others)
  await among.users.changePassword('ann', 'new')
  await among.users.delete('bob')
  assert.equal(await tried(it, ANN, others[0] as SimServer), 'who? who? who? who?')

  // It also works after a restart during the partition.
  alone.crash()
  alone.start()
  await it.until('it runs', () => alone.running !== undefined)
  const kept = cartsOf(open(it, ANN, [alone]))
  assert.equal(await codeOf(kept.counter('views').add(1)), 'ok')
  assert.equal(await tried(it, BOB, alone), 'ok ok ok ok')
  // Another server may know a newer password, so the error must be retryable.
  for (const password of ['wrong', 'new']) {
    const carts = cartsOf(open(it, { username: 'ann', password }, [alone]))
    assert.equal(await codeOf(carts.counter('views').add(1)), 'no-leader')
  }
  const anywhere = cartsOf(open(it, { username: 'ann', password: 'new' }))
  for (let i = 0; i < 10; i++) assert.equal(await codeOf(anywhere.counter('views').add(1)), 'ok')

  for (const { name } of others) it.simulation.heal(alone.name, name)
  await it.leader()
  await settled(it)
  assert.equal(await codeOf(kept.counter('views').add(1)), 'authentication-failed')
  assert.equal(await tried(it, BOB, alone), 'who? who? who? who?')
  assert.equal(await tried(it, { username: 'ann', password: 'new' }, alone), 'ok ok ok ok')
  await open(it, ROOT).users.disable()
})
