/** Spaces in a simulated cluster: placement, routing, crashes and deletion. */
import assert from 'node:assert/strict'
import { text, utf8 } from '../../platform/base/index.ts'
import { connectClient, type Client } from '../../client/index.ts'
import { createServerConnection } from '../../client/rpc/index.ts'
import { PUT_REQUEST, PUT_DEFAULTS } from '../../protocol/etcd/index.ts'
import { sessionIdAfter } from '../../protocol/wire/index.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'
import { codeOf } from '../../platform/base/error-code.testkit.ts'

const SIX = { servers: 6 } as const

function clientOf({ simulation, cluster }: ClusterTest, names?: readonly string[]): Client {
  const servers = cluster.servers.filter(({ name }) => names === undefined || names.includes(name))
  return connectClient(simulation.process('operator').world, { endpoints: servers.map(({ address }) => address) })
}

async function valueAt(client: Client, key: string): Promise<string | undefined> {
  const found = await client.get(key)
  return found === undefined ? undefined : text(found.value)
}

clusterTest('a space on three of six servers is used through any of them', SIX, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const made = await client.spaces.create('orders')
  assert.deepEqual([made.name, made.wanted, made.replicas.length], ['orders', 3, 3])
  const holders = made.replicas.map(({ name }) => name)
  for (const [at, { name }] of it.cluster.servers.entries()) {
    const one = clientOf(it, [name]).space('orders')
    const { revision, header } = await one.put(`key-${at}`, name)
    assert.equal(revision, at + 2, `${name}: revisions of the space are its own`)
    assert.equal(header?.clusterId, made.clusterId)
    assert.equal(await valueAt(one, 'key-0'), it.cluster.servers[0]?.name)
  }
  assert.equal(await valueAt(client, 'key-0'), undefined)
  const [first, second] = await client.spaces.list()
  assert.deepEqual([first?.name, first?.replicas.length], ['default', 6])
  assert.deepEqual(
    second?.replicas.map(({ name }) => name),
    holders,
  )
})

clusterTest('every server rejects an unknown space and lists the known ones', SIX, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.create('orders', { replicas: 2 })
  await assert.rejects(client.space('carts').put('a', '1'), { code: 'space-unknown', message: /"default", "orders"/ })
  assert.equal(await codeOf(client.spaces.create('orders')), 'space-exists')
  assert.equal(await codeOf(client.spaces.create('Orders')), 'invalid-request')
  assert.equal(await codeOf(client.spaces.delete('carts')), 'space-unknown')
  assert.equal(await codeOf(client.spaces.delete('default')), 'invalid-request')
})

/** The names of the servers with and without a replica of the space. */
async function sides(
  it: ClusterTest,
  client: Client,
  name: string,
): Promise<readonly [readonly string[], readonly string[]]> {
  const space = (await client.spaces.list()).find((one) => one.name === name)
  const holders = space?.replicas.map((copy) => copy.name) ?? []
  return [holders, it.cluster.servers.map((server) => server.name).filter((server) => !holders.includes(server))]
}

clusterTest('watches, leases and locks work through a server without a replica', SIX, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.create('orders')
  const [, others] = await sides(it, client, 'orders')
  const far = clientOf(it, others.slice(0, 1)).space('orders')
  const watch = far.watch({ prefix: 'job/' })
  await watch.started
  const lease = await far.grantLease(5)
  await client.space('orders').put('job/1', 'a', { lease })
  await client.put('job/1', 'of another space')
  // Keep-alives are forwarded too, so the lease outlives its TTL.
  await it.simulation.sleep(12_000)
  assert.equal(await valueAt(far, 'job/1'), 'a')
  await lease.revoke()
  const seen: string[] = []
  for await (const { events } of watch) {
    for (const { type, kv } of events) seen.push(`${type} ${text(kv.key)} ${text(kv.value)}`)
    if (seen.length >= 2) break
  }
  assert.deepEqual(seen, ['put job/1 a', 'delete job/1 '])
})

clusterTest('a space survives a full cluster crash, and a deleted one leaves no data', SIX, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const first = await client.spaces.create('orders')
  await client.spaces.create('carts')
  await client.space('orders').put('a', 'first life')
  await client.space('carts').put('a', 'stays')
  for (const server of it.cluster.servers) server.crash()
  for (const server of it.cluster.servers) server.start()
  await it.leader()
  assert.equal(await valueAt(client.space('orders'), 'a'), 'first life')
  await client.spaces.delete('orders')
  const ask = async (): Promise<string> => codeOf(client.space('orders').get('a'))
  let code = await ask()
  // Other servers may apply the deletion slightly later.
  for (; code === 'ok'; code = await ask()) await it.simulation.sleep(10)
  assert.equal(code, 'space-unknown')
  const second = await client.spaces.create('orders')
  assert.notEqual(second.clusterId, first.clusterId)
  assert.equal(await valueAt(client.space('orders'), 'a'), undefined)
  assert.equal(await valueAt(client.space('carts'), 'a'), 'stays')
})

clusterTest('a server catches up with a creation and a deletion that it missed', SIX, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.create('orders')
  const [[holder = '']] = await sides(it, client, 'orders')
  const absent = it.cluster.servers.find(({ name }) => name === holder)
  assert.ok(absent)
  const has = (event: string): boolean => it.logged.some((one) => one.process === holder && one.event === event)
  await it.until('it has begun its copy', () => has('copy-serves'))
  absent.crash()
  await client.spaces.delete('orders')
  const made = await client.spaces.create('all', { replicas: 6 })
  assert.equal(made.replicas.length, 6)
  await client.space('all').put('a', '1')
  const isDone = (): boolean => it.count('copy-serves', { space: 'all' }) === 6 && has('copy-leaves')
  absent.start()
  await it.until('its copies are those of the catalogue', isDone)
  assert.equal(await valueAt(clientOf(it, [holder]).space('all'), 'a'), '1')
})

clusterTest('every server reports each space’s size and write rate', SIX, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.create('orders')
  await client.spaces.create('carts')
  const value = 'x'.repeat(1_000)
  // Wait for the first sample, from which writes are counted.
  await it.simulation.sleep(6_000)
  for (let n = 0; n < 60; n++) await client.space('orders').put('one key', value)
  await it.simulation.sleep(15_000)
  for (const { name } of it.cluster.servers) {
    const [home, orders, carts] = await clientOf(it, [name]).spaces.list()
    assert.ok(home?.sizeBytes !== undefined && carts?.sizeBytes !== undefined)
    assert.ok((orders?.sizeBytes ?? 0) > 60_000 && (orders?.sizeBytes ?? 0) < 80_000, `${name}: ${orders?.sizeBytes}`)
    assert.ok(carts.sizeBytes < 10_000, `${name}: ${carts.sizeBytes}`)
    assert.ok((orders?.writesPerSecond ?? 0) > 0.5, `${name}: ${orders?.writesPerSecond}`)
    assert.ok((carts.writesPerSecond ?? 1) < 0.1, `${name}: ${carts.writesPerSecond}`)
  }
  const { header } = await client.space('orders').range({ prefix: '' })
  await client.space('orders').compact(header?.revision ?? 0)
  await it.simulation.sleep(15_000)
  const after = (await client.spaces.list()).find(({ name }) => name === 'orders')
  assert.ok((after?.sizeBytes ?? 0) < 10_000, `after compaction: ${after?.sizeBytes}`)
})

clusterTest('moving a space’s leader does not move the home group’s', SIX, async (it) => {
  const home = await it.leader()
  const client = clientOf(it)
  const made = await client.spaces.create('orders')
  const leader = async (): Promise<bigint | undefined> =>
    (await client.spaces.list()).find(({ name }) => name === 'orders')?.leader
  while ((await leader()) === undefined) await it.simulation.sleep(50)
  const first = await leader()
  // Avoid the home group's leader, which would rebalance the space away again.
  const ids = made.replicas.map(({ memberId }) => memberId)
  const next = ids.find((id) => id !== first && id !== home.running?.memberId) ?? 0n
  await client.space('orders').moveLeader(next)
  const end = it.simulation.nowMs + 5_000
  while ((await leader()) !== next) {
    assert.ok(it.simulation.nowMs < end, 'it leads within five seconds')
    await it.simulation.sleep(10)
  }
  assert.equal(await it.leader(), home)
  const none = it.cluster.servers.find(({ running }) =>
    made.replicas.every((copy) => copy.memberId !== running?.memberId),
  )
  await assert.rejects(client.space('orders').moveLeader(none?.running?.memberId ?? 0n), { code: 'invalid-request' })
})

clusterTest('a replica starts even if persisting its record fails at first', SIX, async (it) => {
  await it.leader()
  const client = clientOf(it)
  for (const { process } of it.cluster.servers)
    process.disk.fault = (_operation, path) => (path.includes('copies.json') ? 'disk-full' : undefined)
  await client.spaces.create('orders')
  await it.until('every copy has tried', () => it.count('copies-not-saved') >= 3)
  assert.equal(it.count('copy-serves'), 0)
  for (const { process } of it.cluster.servers) process.disk.fault = undefined
  await client.space('orders').put('a', '1')
  await it.until('three copies', () => it.count('copy-serves') === 3)
})

clusterTest('a write with a session of another space or generation is rejected', SIX, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const first = await client.spaces.create('orders')
  const carts = await client.spaces.create('carts')
  const [server] = it.cluster.servers
  const connection = createServerConnection(it.simulation.process('raw').world, server?.address ?? '', undefined, 2_000)
  /** Returns 'ok' or the error code. */
  const put = (session: string): Promise<string> => {
    const path = '/etcdserverpb.KV/Put'
    const message = PUT_REQUEST.encode({ ...PUT_DEFAULTS, key: utf8('a'), value: utf8('1') })
    const metadata = new Map([
      ['skein-space', 'orders'],
      ['skein-session', session],
      ['skein-seq', '1'],
    ])
    const deadlineMs = it.simulation.nowMs + 20_000
    return new Promise((done) => {
      connection.call({ path, metadata: () => metadata, message, deadlineMs }, ({ status }) =>
        done(status.code === 0 ? 'ok' : (status.metadata?.get('skein-code') ?? status.message)),
      )
    })
  }
  const random = utf8('random')
  const old = sessionIdAfter(1, first.clusterId, random)
  assert.equal(await put(old), 'ok')
  assert.equal(await put(sessionIdAfter(1, carts.clusterId, random)), 'session-stale')
  assert.equal(await put(sessionIdAfter(1_000_000, first.clusterId, random)), 'session-stale')
  // Session ids of older clients have no generation.
  assert.equal(await put('after-1-72616e646f6d72616e646f6d72616e64'), 'ok')

  await client.spaces.delete('orders')
  await client.spaces.create('orders')
  assert.equal(await put(old), 'session-stale')
  connection.close()
})
