/** Migrations beside failovers, other instances, an older release's writes, users and shards. */
import assert from 'node:assert/strict'
import { enableAuth } from '../../lab/scenarios/mixed/users.ts'
import { text } from '../../platform/base/index.ts'
import { connectClient, gte, type Client } from '../index.ts'
import { clusterTest, type Scene } from '../simulated.testkit.ts'
import { idsOf } from './invoices.testkit.ts'
import { newerOf, olderOf, ordersUpTo, withCents, type OldOrder } from './releases.testkit.ts'

const migratedCount = async (client: Client): Promise<number> =>
  (await client.range({ prefix: '~a/' })).kvs.filter(({ value }) => text(value).includes('cents')).length

clusterTest('of two instances, one runs the backfill', async ({ clients }) => {
  await olderOf(clients[0]).of('a').insertMany(ordersUpTo(2_500))
  const reachedTheLast = new Set<Client>()
  const migrating = clients.map(async (client) =>
    newerOf(client, (old: OldOrder) => {
      if (old.total >= 1_000) reachedTheLast.add(client)
      return withCents(old)
    }).migrated(),
  )
  await Promise.race(migrating)
  assert.equal(await migratedCount(clients[0]), 2_500)
  await Promise.all(migrating)
  assert.equal(reachedTheLast.size, 1)
})

clusterTest(
  'another instance resumes the backfill of one that has gone, through a crash of all servers',
  async ({ clients: [ann, bob], cluster }) => {
    await olderOf(ann).of('a').insertMany(ordersUpTo(1_500))
    const first = newerOf(ann).migrated()
    while (!text((await bob.get('~a/~orders/0300'))?.value ?? new Uint8Array()).includes('cents'));
    ann.close()
    await assert.rejects(first)
    assert.ok((await migratedCount(bob)) < 1_500)
    const second = newerOf(bob).migrated()
    for (const server of cluster.servers) server.crash()
    for (const server of cluster.servers) server.start()
    await second
    const { kvs } = await bob.range({ prefix: '~a/' })
    assert.deepEqual([await migratedCount(bob), new Set(kvs.map(({ version }) => version))], [1_500, new Set([2])])
  },
  {},
  {},
  3,
)

clusterTest('queries are right, and end, while an older release writes without a pause', async ({ clients }) => {
  const [old, orders] = [olderOf(clients[0]).of('a'), newerOf(clients[1])]
  await old.insertMany(ordersUpTo(40))
  await orders.migrated()
  const stop = new AbortController()
  const swapping = Array.from({ length: 20 }, async (_, at) => {
    const ids = [at, 39 - at].map((n) => String(n).padStart(4, '0'))
    while (!stop.signal.aborted)
      await clients[0].transact(async (tx) => {
        for (const order of await tx.getMany(old, ids))
          if (order !== undefined) tx.do(old.op.put(order.id, { total: 39 - order.total }))
      })
  })
  const large = orders.of('a').where({ cents: gte(3_000) })
  for (let round = 0; round < 10; round++) {
    const { records, count } = await large.orderBy('cents').page({ limit: 3, count: true })
    assert.deepEqual([records.map(({ total }) => total), count], [[30, 31, 32], 10])
    assert.deepEqual(await large.aggregate({ sum: ['cents'] }), [{ count: 10, sum: { cents: 34_500 } }])
    assert.equal(await clients[1].transact(async (tx) => tx.count(large)), 10)
  }
  stop.abort()
  await Promise.all(swapping)
})

clusterTest('a transaction waits for a backlog, and then runs again', async ({ clients: [ann, bob] }) => {
  const orders = newerOf(bob)
  await orders.migrated()
  await olderOf(ann).of('a').insertMany(ordersUpTo(300))
  const large = orders.of('a').where({ cents: gte(10_000) })
  assert.equal(await bob.transact(async (tx) => tx.count(large).catch(() => 0)), 200)
})

async function connectAs(scene: Scene, name: string, permission: 'read' | 'readwrite'): Promise<() => Client> {
  const { users } = scene.clients[0]
  await users.roles.add(name)
  await users.roles.allow(name, permission, { prefix: '~a/' })
  await users.add(name, 'secret')
  await users.grant(name, name)
  const options = { endpoints: scene.cluster.endpoints, auth: { username: name, password: 'secret' } }
  return () => connectClient(scene.simulation.process(name).world, options)
}

clusterTest('a tenant’s user migrates its own records, and a reader gets right answers', async (scene) => {
  const [admin] = scene.clients
  const [old, other] = [olderOf(admin).of('a'), olderOf(admin).of('b')]
  await old.insertMany(ordersUpTo(6))
  await newerOf(admin).migrated()
  for (const id of ['0001', '0004']) await old.patch(id, ({ total }) => ({ total: 5 - total }))
  await other.put('1', { total: 1 })
  const users = [await connectAs(scene, 'reader', 'read'), await connectAs(scene, 'writer', 'readwrite')] as const
  await enableAuth(admin)
  const [reader, writer] = [users[0](), users[1]()]

  const read = newerOf(reader).of('a')
  await assert.rejects(read.migrated(), { code: 'permission-denied' })
  const large = read.where({ cents: gte(200) }).orderBy('cents')
  const first = await large.page({ limit: 3, count: true })
  const second = await large.page({ after: first.next })
  assert.deepEqual([idsOf(first.records), idsOf(second.records), first.count], ['0002,0003,0001', '0005', 4])
  assert.deepEqual(await large.aggregate({ sum: ['cents'] }), [{ count: 4, sum: { cents: 1_400 } }])

  await assert.rejects(newerOf(writer).migrated(), { code: 'permission-denied' })
  await newerOf(writer).of('a').migrated()
  assert.equal(text((await writer.get('~a/~orders/0001'))?.value ?? new Uint8Array()), '{"~v":1,"cents":400,"total":4}')
  for (const client of [reader, writer]) client.close()
})

clusterTest('a migration reaches every shard, also during a split', async ({ clients: [ann, bob] }) => {
  await ann.spaces.createSharded('app', { splits: ['~m/'] })
  const [old, app] = [olderOf(ann.space('app', { kind: 'sharded' })), bob.space('app', { kind: 'sharded' })]
  for (const tenant of ['a', 'f', 'z']) await old.of(tenant).insertMany(ordersUpTo(600))
  const orders = newerOf(app)
  await Promise.all([orders.migrated(), ann.spaces.split('app', '~c/')])
  const stored = app.table('orders', { perTenant: true }).acrossTenants()
  assert.equal(await stored.where({ cents: null }).count(), 0)

  for (const tenant of ['a', 'z']) await old.of(tenant).put('late', { total: 1_000 })
  const large = { cents: gte(59_900) }
  assert.equal(await app.transact(async (tx) => tx.count(orders.of('z').where(large))), 2)
  assert.equal(await orders.acrossTenants().where(large).count(), 5)
})
