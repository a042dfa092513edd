/** The server's cache of columns, as clients and operators see it. */
import assert from 'node:assert/strict'
import { connectClient, gte, type Client } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { cacheMetricsOf } from './column-cache.testkit.ts'

type Sale = { readonly id: string; readonly cents: number; readonly tags: readonly string[] }

const salesOf = (client: Client) => client.table<Sale>('sales', { perTenant: true })
const SALES = Array.from({ length: 20 }, (_, n) => ({ id: `${n}`, cents: n, tags: n < 5 ? ['new'] : [] }))

clusterTest('reports, pages and transactions share columns, which are freed when idle', async (scene) => {
  const [ann, bob] = scene.clients
  await salesOf(ann).of('a').insertMany(SALES)
  await salesOf(ann).of('a').get('1')
  assert.equal((await cacheMetricsOf(scene)).bytes, 0)
  const fresh = (client: Client) =>
    salesOf(client)
      .of('a')
      .where({ 'tags[]': 'new', cents: gte(1) })
  assert.deepEqual(await fresh(ann).aggregate({ sum: ['cents'] }), [{ count: 4, sum: { cents: 10 } }])
  assert.equal((await fresh(bob).orderBy('cents', 'desc').first())?.id, '4')
  assert.deepEqual(await fresh(bob).orderBy('cents').explain(), { index: undefined, isOrdered: false, examined: 20 })
  let runs = 0
  const counted = await bob.transact(async (tx) => {
    const count = await tx.count(fresh(bob))
    if (++runs === 1) await salesOf(ann).of('a').delete('1')
    tx.do(salesOf(bob).of('b').op.put('count', { cents: count, tags: [] }))
    return count
  })
  assert.equal(counted, 3)
  const { bytes, hits, misses, builtRecords } = await cacheMetricsOf(scene)
  assert.deepEqual(
    { isUsed: bytes > 0, hits, misses, builtRecords },
    { isUsed: true, hits: 5, misses: 0, builtRecords: 20 },
  )
  await scene.simulation.sleep(320_000)
  assert.equal((await cacheMetricsOf(scene)).bytes, 0)
})

clusterTest('cached columns show nothing of a deleted tenant, or to a user without permission', async (scene) => {
  const [root] = scene.clients
  for (const tenant of ['a', 'b']) await salesOf(root).of(tenant).insertMany(SALES)
  const countOf = async (client: Client, tenant: string) =>
    salesOf(client)
      .of(tenant)
      .where({ cents: gte(10) })
      .count()
  assert.deepEqual([await countOf(root, 'a'), await countOf(root, 'b')], [10, 10])
  await root.tenant('a').delete()
  assert.equal(await countOf(root, 'a'), 0)
  const { users } = root
  for (const name of ['root', 'tenant']) await users.add(name, 'secret')
  await users.roles.add('tenant')
  await users.roles.allow('tenant', 'readwrite', { prefix: '~a/' })
  for (const name of ['root', 'tenant']) await users.grant(name, name)
  await users.enable()
  const options = { endpoints: scene.cluster.endpoints, auth: { username: 'tenant', password: 'secret' } }
  const user = connectClient(scene.simulation.process('tenant').world, options)
  assert.equal(await countOf(user, 'a'), 0)
  await assert.rejects(countOf(user, 'b'), { code: 'permission-denied' })
  await assert.rejects(salesOf(user).acrossTenants().count(), { code: 'permission-denied' })
  user.close()
})

clusterTest('a report counts each tenant once, while a split moves one whose columns are cached', async (scene) => {
  const [ann] = scene.clients
  await ann.spaces.createSharded('app', { splits: [] })
  const sales = ann.space('app', { kind: 'sharded' }).table<Sale>('sales', { perTenant: true })
  for (const tenant of ['a', 'z']) await sales.of(tenant).insertMany(SALES)
  let cents = 0
  const changeAndCheck = async (): Promise<void> => {
    cents += 1_000
    for (const tenant of ['a', 'z']) await sales.of(tenant).put('0', { cents, tags: [] })
    const expected = ['a', 'z'].map((tenant) => ({ tenant, count: 20, sum: { cents: 190 + cents } }))
    assert.deepEqual(await sales.acrossTenants().aggregate({ by: ['tenant'], sum: ['cents'] }), expected)
  }
  await changeAndCheck()
  await ann.spaces.split('app', '~m/')
  while ((await ann.spaces.list()).some(({ shard }) => shard?.parent !== undefined)) await changeAndCheck()
  const { hits } = await cacheMetricsOf(scene)
  await changeAndCheck()
  assert.equal((await cacheMetricsOf(scene)).hits, hits + 2)
})
