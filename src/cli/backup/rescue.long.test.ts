/** Rescues real servers that were killed right after they had acknowledged writes. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { cpSync, readdirSync, readFileSync, renameSync, statSync, symlinkSync } from 'node:fs'
import { basename, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import type { Client } from '../../client/index.ts'
import { isLockFile } from '../../platform/world/node/index.ts'
import { freePortRange, skein, startSkein, untilTrue, type Running } from '../cli.testkit.ts'
import { withWorld } from '../client-session.ts'
import { pathsOf, run } from './restore-advice.testkit.ts'

const ROOT = { username: 'root', password: 'secret' }
/** Each call that needs a quorum or a lost replica lasts until its timeout. */
const ALL = ['--timeout', '4s']

async function asRoot(endpoints: readonly string[], use: (client: Client) => Promise<unknown>): Promise<void> {
  await withWorld(async (connect) => use(connect({ endpoints, auth: ROOT, timeoutMs: 60_000 })))
}

/** With two voters, each log has every acknowledged write. */
async function twoServers(t: TestContext) {
  const { root } = pathsOf(t)
  const port = await freePortRange(2)
  const endpoints = [port, port + 1].map((number) => `127.0.0.1:${number}`)
  const shared = ['--cluster', `S1=${endpoints[0]},S2=${endpoints[1]}`, '--cluster-key-file', join(root, 'key')]
  await run(['keygen', join(root, 'key')])
  const start = (name: string, data: string = name): Running =>
    startSkein(['server', '--name', name, '--data', join(root, data), ...shared])
  const answers = async (path: string, endpoint = endpoints[0]): Promise<void> =>
    untilTrue(path, async () => (await fetch(`http://${endpoint}${path}`).catch(() => undefined))?.ok === true)
  const servers = [start('S1'), start('S2')] as const
  for (const endpoint of endpoints) await answers('/readyz', endpoint)
  return { root, endpoints, servers, start, answers }
}

async function stop(signal: NodeJS.Signals, ...servers: readonly Running[]): Promise<void> {
  for (const { child } of servers) child.kill(signal)
  for (const server of servers) await server.ended()
}

async function restored(t: TestContext, backup: string, check: (client: Client) => Promise<unknown>): Promise<void> {
  const fresh = await startCluster(1)
  t.after(async () => fresh.close())
  await run(['restore', backup, '--whole-cluster', '--user', 'root:secret', '--endpoints', ...fresh.endpoints])
  await asRoot(fresh.endpoints, check)
}

function digestOf(directory: string): string {
  const hash = createHash('sha256')
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' }).toSorted()) {
    const stats = statSync(join(directory, name))
    hash.update(`${name} ${stats.mtimeMs}`).update(stats.isFile() ? readFileSync(join(directory, name)) : '')
  }
  return hash.digest('hex')
}

test('a rescue reports unapplied writes, and replays them without changing the directory', async (t) => {
  const { root, endpoints, servers, start, answers } = await twoServers(t)
  const photo = randomBytes(3_000_000)
  await asRoot(endpoints, async (client) => {
    await client.users.add(ROOT.username, ROOT.password)
    await client.users.grant('root', 'root')
    await client.users.enable()
    await client.spaces.create('orders')
    await client.spaces.createSharded('users')
    await client.spaces.create('carts', { kind: 'available' })
    await client.space('carts', { kind: 'available' }).counter('items').add(3, { replicas: 2 })
    await client.buckets.create('photos')
    await client.bucket('photos').put('cat', photo)
    const spaces = [client, client.space('orders'), client.space('users', { kind: 'sharded' })]
    await Promise.all(spaces.map(async (space) => space.put('last', 'acknowledged')))
    await stop('SIGKILL', ...servers)
  })
  const survivor = start('S1')
  await answers('/livez')
  const live = ['--serializable', '--user', 'root:secret', '--endpoints', endpoints.join()]
  const partial = await skein(['backup', 'create', join(root, 'partial'), ...ALL, ...live])
  assert.match(partial.stderr, /lacks unapplied log entries.*\d+ in [^]*--from-directory/)
  assert.equal(partial.code, 8)
  await stop('SIGTERM', survivor)

  const [data, wal] = [join(root, 'S1'), join(root, 'wal')]
  renameSync(join(data, 'log'), wal)
  symlinkSync(wal, join(data, 'log'))
  const before = [data, wal].map(digestOf)
  await run(['backup', 'create', join(root, 'rescue'), ...ALL, '--from-directory', data])
  assert.deepEqual([data, wal].map(digestOf), before)
  await restored(t, join(root, 'rescue'), async (client) => {
    for (const space of [client, client.space('orders'), client.space('users', { kind: 'sharded' })])
      assert.ok(await space.get('last'))
    assert.equal(await client.space('carts', { kind: 'available' }).counter('items').get(), 3)
    assert.ok(photo.equals((await (await client.bucket('photos').get('cat'))?.bytes()) ?? new Uint8Array()))
  })
})

test('a refused directory gives up the spaces that only it has, and stays refused', async (t) => {
  const { root, endpoints, servers, start, answers } = await twoServers(t)
  const names = ['a', 'b']
  await asRoot(endpoints, async (client) => {
    for (const name of names) await client.spaces.create(name, { replicas: 1 })
    for (const name of names) await client.spaces.create(`${name}-carts`, { kind: 'available', replicas: 1 })
    for (const name of names) await client.space(name).put('key', name)
    for (const name of names) await client.space(`${name}-carts`, { kind: 'available' }).counter('items').add(1)
  })
  await stop('SIGTERM', servers[0])
  cpSync(join(root, 'S1'), join(root, 'old'), { recursive: true, filter: (path) => !isLockFile(basename(path)) })
  const newer = start('S1')
  await answers('/readyz')
  await asRoot(endpoints, async (client) => client.put('late', 'only on S2'))
  await stop('SIGTERM', newer)
  await start('S1', 'old').ended()
  await stop('SIGTERM', servers[1])

  const from = (...directories: readonly string[]): readonly string[] =>
    directories.flatMap((name) => ['--from-directory', join(root, name)])
  assert.match(
    (await skein(['backup', 'create', join(root, 'none'), ...ALL, ...from('old', 'typo')])).stderr,
    /typo is no data directory/,
  )
  assert.equal((await skein(['backup', 'create', join(root, 'half'), ...ALL, ...from('S2')])).code, 8)
  await run(['backup', 'create', join(root, 'rescue'), ...ALL, ...from('old', 'S2')])
  const refused = start('S1', 'old')
  await refused.ended()
  assert.match(refused.stderr(), /outdated directory[^]*--from-directory/)
  await restored(t, join(root, 'rescue'), async (client) => {
    assert.ok(await client.get('late'))
    for (const name of names) assert.ok(await client.space(name).get('key'))
    for (const name of names)
      assert.equal(await client.space(`${name}-carts`, { kind: 'available' }).counter('items').get(), 1)
  })
})

test('a rescue names the directory of a removed member, and the reason', async (t) => {
  const { root, endpoints, servers } = await twoServers(t)
  // A leader is sure to log its own removal.
  let leader = 0
  await withWorld(async (connect) => {
    const client = connect({ endpoints, timeoutMs: 60_000 })
    const status = await client.status(endpoints[0] ?? assert.fail())
    leader = status.leader === status.header?.memberId ? 0 : 1
    await client.memberRemove(status.leader)
  })
  await servers[leader]?.ended()
  await stop('SIGTERM', ...servers)
  const data = join(root, `S${leader + 1}`)
  const { code, stderr } = await skein(['backup', 'create', join(root, 'rescue'), ...ALL, '--from-directory', data])
  assert.notEqual(code, 0)
  assert.ok(stderr.includes(`cannot read ${data}: `), stderr)
  assert.match(stderr, /removed[^]*Leave that directory out/)
})
