/** Users and roles in a simulated cluster: every path to the data is authorized, also under faults. */
import assert from 'node:assert/strict'
import { concatBytes, text, utf8, type Result } from '../../../platform/base/index.ts'
import { connectClient, type Client, type ClientOptions } from '../../../client/index.ts'
import { startServer } from '../../../server/index.ts'
import { restoreServer, type RunningServer } from '../index.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { clusterTest, type ClusterTest } from '../scenario.testkit.ts'

const ROOT = { username: 'root', password: 'secret' }
const ANN = { username: 'ann', password: 'pa55' }

function open({ simulation, cluster }: ClusterTest, auth?: ClientOptions['auth'], servers = cluster.servers): Client {
  const endpoints = servers.map(({ address }) => address)
  return connectClient(simulation.process('operator').world, { endpoints, ...(auth && { auth }) })
}

/** Enables auth. ann may read and write the prefix `ann/`, and read `all/`. */
async function enable(it: ClusterTest, client: Client = open(it)): Promise<Client> {
  const { users } = client
  await users.add('root', 'secret')
  await users.grant('root', 'root')
  await users.add('ann', 'pa55')
  await users.roles.add('keeper')
  await users.roles.allow('keeper', 'readwrite', { prefix: 'ann/' })
  await users.roles.allow('keeper', 'read', { prefix: 'all/' })
  await users.grant('ann', 'keeper')
  await users.enable()
  return open(it, ROOT)
}

clusterTest('anonymous calls are rejected, and a user may do what its roles allow', {}, async (it) => {
  await it.leader()
  const root = await enable(it)
  const [nobody, ann] = [open(it), open(it, ANN)]
  const [endpoint = ''] = it.cluster.endpoints
  const lease = await root.grantLease(60, { keepAlive: false })
  await root.put('other', 'x', { lease: lease.id })
  const member = (await root.memberList()).members[0]?.id ?? 0n
  const calls: readonly (readonly [string, (client: Client) => Promise<unknown>, ofAnn: string])[] = [
    ['range', (client) => client.get('other'), 'permission-denied'],
    ['serializable', (client) => client.get('other', { serializable: true }), 'permission-denied'],
    ['put', (client) => client.put('other', 'x'), 'permission-denied'],
    ['put below', (client) => client.put('ann/a', 'x'), 'ok'],
    ['read only', (client) => client.put('all/a', 'x'), 'permission-denied'],
    ['delete', (client) => client.deleteRange({ prefix: '' }), 'permission-denied'],
    ['txn', async (client) => client.txn(nested('other')), 'permission-denied'],
    ['nested put', async (client) => client.txn(nested('ann/b')), 'ok'],
    ['lease of another', (client) => client.put('ann/a', 'x', { lease: lease.id }), 'permission-denied'],
    ['revoke', (client) => client.revokeLease(lease.id), 'permission-denied'],
    ['keys of a lease', (client) => client.leaseTimeToLive(lease.id, { keys: true }), 'permission-denied'],
    ['leases', (client) => client.leases(), 'permission-denied'],
    ['keep alive', (client) => client.renewLease(lease.id), 'permission-denied'],
    ['compact', (client) => client.compact(1), 'permission-denied'],
    ['watch', (client) => client.watch({ key: 'other' }).started, 'permission-denied'],
    ['members', (client) => client.memberList(), 'ok'],
    ['member', (client) => client.memberRemove(member), 'permission-denied'],
    ['status', (client) => client.status(endpoint), 'ok'],
    ['hash', (client) => client.maintenance.hashKv(endpoint, 0), 'permission-denied'],
    ['defragment', (client) => client.maintenance.defragment(endpoint), 'permission-denied'],
    ['backup', backup, 'permission-denied'],
    ['spaces', (client) => client.spaces.list(), 'ok'],
    ['space', (client) => client.spaces.create('hers'), 'permission-denied'],
    ['users', (client) => client.users.list(), 'permission-denied'],
    ['disable', (client) => client.users.disable(), 'permission-denied'],
  ]
  for (const [name, call, ofAnn] of calls) {
    assert.equal(await codeOf(call(nobody)), 'authentication-failed', `${name} by nobody`)
    assert.equal(await codeOf(call(ann)), ofAnn, `${name} by ann`)
  }
  await root.users.disable()
})

async function backup(client: Client): Promise<readonly Uint8Array[]> {
  const parts: Uint8Array[] = []
  for await (const { bytes } of client.maintenance.snapshot()) parts.push(bytes)
  return parts
}

/** A put inside a transaction inside a transaction. */
function nested(key: string): Parameters<Client['txn']>[0] {
  const put = { key: utf8(key), value: utf8('x'), lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false }
  const inner = { compare: [], success: [{ type: 'put', put } as const], failure: [] }
  return { compare: [], success: [{ type: 'txn', txn: inner }], failure: [] }
}

clusterTest('a password over 72 bytes is rejected, and an empty one is valid', {}, async (it) => {
  await it.leader()
  const { users } = open(it)
  const longest = 'ü'.repeat(36)
  const told = async (call: Promise<unknown>): Promise<string> => call.then(String, (error: Error) => error.message)
  const tooLong = /bcrypt: password length exceeds 72 bytes/
  assert.match(await told(users.add('ann', `${longest}x`)), tooLong)
  assert.deepEqual(await users.list(), [])
  await users.add('ann', longest)
  assert.match(await told(users.changePassword('ann', `${longest}x`)), tooLong)
  await users.add('eve', '')
  await users.add('root', 'secret')
  await users.grant('root', 'root')
  await users.enable()
  assert.notEqual(await users.login('ann', longest), '')
  assert.notEqual(await users.login('eve', ''), '')
  await open(it, ROOT).users.disable()
})

clusterTest('a leading BOM in a name is ignored, as in earlier versions', {}, async (it) => {
  await it.leader()
  const root = await enable(it)
  await root.users.add('\uFEFFbob', '\uFEFFhello')
  assert.deepEqual([...(await root.users.list())].toSorted(), ['ann', 'bob', 'root'])
  for (const [username, password] of [
    ['bob', 'hello'],
    ['\uFEFFbob', '\uFEFFhello'],
  ] as const)
    assert.equal(await codeOf(open(it, { username, password }).memberList()), 'ok')
  await root.users.disable()
})

clusterTest('a watch is cancelled when its user loses read permission, and others continue', {}, async (it) => {
  await it.leader()
  const early = open(it).watch({ key: 'all/a' })
  await early.started
  const root = await enable(it)
  await assert.rejects(next(early), { code: 'authentication-failed' })
  const ann = open(it, ANN)
  const [own, shared, all] = [ann.watch({ prefix: 'ann/' }), ann.watch({ key: 'all/a' }), root.watch({ key: 'all/a' })]
  await Promise.all([own.started, shared.started, all.started])
  await root.put('all/a', '1')
  assert.equal(await next(shared), '1')
  await root.users.roles.disallow('keeper', { prefix: 'all/' })
  await root.put('all/a', '2')
  await root.put('ann/a', '3')
  await assert.rejects(next(shared), { code: 'permission-denied' })
  assert.equal(await next(own), '3')
  assert.deepEqual([await next(all), await next(all)], ['1', '2'])
  await root.users.changePassword('ann', 'new')
  await assert.rejects(next(own), { code: 'authentication-failed' })
  await root.users.disable()
})

/** The next event's value. Breaking out of a loop over the watch would close it. */
async function next(watch: ReturnType<Client['watch']>): Promise<string> {
  const { done, value } = await watch[Symbol.asyncIterator]().next()
  return done === true ? 'ended' : text(value.events[0]?.kv.value ?? new Uint8Array(0))
}

clusterTest('users survive a full cluster crash, and are included in snapshots and backups', {}, async (it) => {
  const leader = await it.leader()
  await it.fill(leader, 300)
  const root = await enable(it)
  const ann = open(it, ANN)
  await ann.put('ann/a', '1')
  for (const server of it.cluster.servers) server.crash()
  for (const server of it.cluster.servers) server.start()
  await it.leader()
  await ann.put('ann/a', '2')
  // The leader truncates its log only at a checkpoint, and until then would send the log instead of a snapshot.
  await it.simulation.sleep(1_000)
  const fourth = it.cluster.join('S4')
  await it.until('it votes', () => fourth.running?.status().isLearner === false)
  assert.ok(it.count('snapshot-begins') > 0, 'it came by snapshot')
  const there = [fourth]
  assert.equal(await codeOf(open(it, undefined, there).get('ann/a', { serializable: true })), 'authentication-failed')
  assert.equal(text((await open(it, ANN, there).get('ann/a'))?.value ?? new Uint8Array(0)), '2')

  const parts = await backup(root)
  const { world } = it.simulation.process('restored')
  const cluster = [{ name: 'restored', address: 'restored:2379' }]
  const common = { name: 'restored', dataDirectory: 'data', cluster, clusterToken: 'new', engine: 'memory' } as const
  await new Promise((done) => world.disk.replace('backup', [concatBytes(parts)], done))
  const made = await new Promise<Result<unknown>>((done) => restoreServer(world, { ...common, file: 'backup' }, done))
  assert.ok(made.ok)
  const options = { ...common, listen: 'restored:2379', clusterKey: new Uint8Array(32), insecure: true }
  const started = await new Promise<Result<RunningServer>>((done) => startServer(world, options, () => undefined, done))
  assert.ok(started.ok)
  const operator = it.simulation.process('operator').world
  const restored = (auth?: ClientOptions['auth']): Client =>
    connectClient(operator, { endpoints: ['restored:2379'], ...(auth && { auth }) })
  assert.equal(await codeOf(restored().get('ann/a')), 'authentication-failed')
  assert.equal(await codeOf(restored(ANN).put('other', 'x')), 'permission-denied')
  assert.equal(text((await restored(ANN).get('ann/a'))?.value ?? new Uint8Array(0)), '2')
  await new Promise<void>((done) => started.value.stop(done))
  await root.users.disable()
})

clusterTest(
  'server-wide maintenance needs root of default, or root of the space if default has no users',
  {},
  async (it) => {
    await it.leader()
    const client = open(it)
    await client.spaces.create('free')
    await client.spaces.create('closed')
    const [first] = it.cluster.servers
    assert.ok(first !== undefined)
    const endpoint = first.address
    const closed = client.space('closed').users
    await closed.add('root', 'its own')
    await closed.grant('root', 'root')
    await closed.enable()
    const itsRoot = open(it, { username: 'root', password: 'its own' })
    const target = first.running?.memberId ?? 0n
    const leads = (by: Client): Promise<string> => codeOf(by.moveLeader(target))
    const defragments = (by: Client): Promise<string> => codeOf(by.maintenance.defragment(endpoint))
    assert.equal(await defragments(client.space('free')), 'ok')
    assert.equal(await defragments(client.space('closed')), 'authentication-failed')
    assert.equal(await leads(client.space('closed')), 'authentication-failed')
    assert.equal(await defragments(itsRoot.space('closed')), 'ok')
    const root = await enable(it, client)
    // This read makes the target server catch up on the users.
    await open(it, ROOT, [first]).get('a')
    for (const by of [client, client.space('free'), itsRoot.space('closed'), open(it, ANN)]) {
      assert.notEqual(await defragments(by), 'ok')
      assert.notEqual(await leads(by), 'ok')
    }
    assert.equal(await defragments(root), 'ok')
    await root.users.disable()
  },
)
