/** Tables beside failovers, users, splits and upgrades. */
import assert from 'node:assert/strict'
import { enableAuth } from '../../lab/scenarios/mixed/users.ts'
import { fillStore, SMALL_QUOTA } from '../full-store.testkit.ts'
import { connectClient } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { customersOf, idsOf, invoicesOf, numbered } from './invoices.testkit.ts'

const DELETING = { code: 'precondition-failed' }

clusterTest(
  'a deleted tenant is hidden at once, and the next leader finishes after all servers have crashed',
  async ({ clients: [ann, bob], cluster, simulation }) => {
    const [leaving, staying] = [invoicesOf(ann).of('acme'), invoicesOf(ann).of('acme2')]
    await leaving.insertMany(numbered(3_000, (total) => ({ status: 'open', total, title: 'roof' })))
    await customersOf(ann).of('acme').insert({ name: 'Ann', email: 'a' })
    await staying.insert({ status: 'open', total: 1 })
    await ann.put('~acme/settings', 'stays')
    const stored = async (): Promise<number> => (await ann.range({ prefix: '~acme/~', countOnly: true })).count
    const waiting = new AbortController()
    const deleting = bob.tenant('acme').delete({ signal: waiting.signal })
    while ((await ann.get('~acme/~')) === undefined);
    waiting.abort()
    const seen = await Promise.all([
      assert.rejects(deleting, { code: 'cancelled' }),
      assert.rejects(leaving.insert({ status: 'open', total: 1 }), DELETING),
      assert.rejects(
        ann.transact((tx) => tx.do(leaving.op.put('1', { status: 'open', total: 1 }))),
        DELETING,
      ),
      leaving.get('02999'),
      ann.transact(async (tx) => [await tx.get(leaving, '02999'), await tx.count(leaving)]),
      leaving.count(),
      leaving.search('roof').best(),
      invoicesOf(ann).acrossTenants().count(),
    ])
    assert.deepEqual(seen.slice(3), [undefined, [undefined, 0], 0, [], 1])
    assert.ok((await stored()) > 1_000)
    for (const server of cluster.servers) server.crash()
    for (const server of cluster.servers) server.start()
    await simulation.sleep(20_000)
    assert.deepEqual([await stored(), await staying.count()], [0, 1])
    assert.notEqual(await ann.get('~acme/settings'), undefined)
    await ann.tenant('acme').reopen()
    await customersOf(ann).of('acme').insert({ name: 'Another', email: 'a' })
    assert.deepEqual(cluster.problems, [])
  },
  {},
  {},
  3,
)

clusterTest('a tenant’s role uses a declared table, and reaches nothing else', async (scene) => {
  const [admin] = scene.clients
  await customersOf(admin).of('other').insert({ name: 'Secret', email: 'a' })
  await admin.users.roles.add('one')
  await admin.users.roles.allow('one', 'readwrite', { prefix: admin.tenant('t/1').prefix })
  await admin.users.add('one', 'secret')
  await admin.users.grant('one', 'one')
  await enableAuth(admin)
  const auth = { username: 'one', password: 'secret' }
  const client = connectClient(scene.simulation.process('tenant').world, { endpoints: scene.cluster.endpoints, auth })
  const mine = customersOf(client).of('t/1')
  await mine.insert({ id: '1', name: 'Ann', email: 'a' })
  await assert.rejects(mine.insert({ name: 'Twin', email: 'A' }), { code: 'unique-violation' })
  assert.equal((await mine.patch('1', { plan: 'pro' })).plan, 'pro')
  assert.equal(idsOf(await client.transact(async (tx) => tx.range(mine.where({ email: 'a' })))), '1')
  const denied = { code: 'permission-denied' }
  await assert.rejects(customersOf(client).of('other').count(), denied)
  await assert.rejects(customersOf(client).acrossTenants().count(), denied)
  await assert.rejects(client.tenant('other').delete(), denied)
  await assert.rejects(invoicesOf(client).of('t/1').put('1', { status: 'open', total: 1 }), {
    ...denied,
    message: /not yet declared/,
  })
  await client.tenant('t/1').delete()
  assert.equal(await mine.count(), 0)
  client.close()
})

clusterTest(
  'a sharded space has tables, and its children inherit their constraints',
  async ({ clients: [ann], simulation }) => {
    await ann.spaces.createSharded('app', { splits: ['~m/'] })
    const app = ann.space('app', { kind: 'sharded' })
    const [invoices, customers] = [invoicesOf(app), customersOf(app)]
    const wide = Array.from({ length: 70 }, (_, n) => [`f${n}`])
    await app.table('wide', { indexes: wide }).insert({ f1: 1 })
    for (const [at, tenant] of ['a', 'f', 'z'].entries()) {
      await customers.of(tenant).insert({ id: 'c', name: tenant, email: 'same' })
      await invoices.of(tenant).insertMany(numbered(30, (n) => ({ status: 'open', total: 3 * n + at, customer: 'c' })))
    }
    await ann.spaces.split('app', '~c/')
    while ((await ann.spaces.list()).some(({ shard }) => shard?.parent !== undefined)) await simulation.sleep(5)
    await assert.rejects(customers.of('f').insert({ name: 'Twin', email: 'SAME' }), { code: 'unique-violation' })
    assert.ok((await app.indexes()).every(({ shards }) => shards?.every(({ state }) => state !== 'missing')))

    const all = invoices.acrossTenants()
    const { records, next, count } = await all
      .orderBy('total')
      .include({ customer: customers })
      .page({ limit: 4, count: true })
    assert.deepEqual([records.map(({ customer }) => customer?.name).join(), count], ['a,f,z,a', 90])
    assert.equal((await all.orderBy('total').page({ after: next })).records[0]?.total, 4)
    const sums = [{ status: 'open', count: 90, sum: { total: 4_005 }, min: { total: 0 }, max: { tenant: 'z' } }]
    assert.deepEqual(await all.aggregate({ by: ['status'], sum: ['total'], min: ['total'], max: ['tenant'] }), sums)

    const mine = invoices.of('f')
    await app.transact(async (tx) => {
      const [large, unindexed] = [
        await tx.first(mine.where({ status: 'open' }).orderBy('total', 'desc')),
        await tx.count(mine.where({ month: null })),
      ]
      tx.do(mine.op.put('sum', { status: 'paid', total: (large?.total ?? 0) + unindexed }))
    })
    assert.equal((await mine.get('sum'))?.total, 118)
    const both = ['a', 'z'].map((tenant) => invoices.of(tenant).op.put('x', { status: 'open', total: 0 }))
    await assert.rejects(
      app
        .txn({ acrossPartitions: true })
        .do(...both)
        .commit(),
      { code: 'invalid-request' },
    )
    await app.tenant('f').delete()
    assert.equal((await all.scan().all()).length, 60)
  },
)

clusterTest(
  'a query in a transaction names its limit, and a count of an index has none',
  async ({ clients: [ann] }) => {
    const notes = ann.table<{ kind: string; n: number }>('notes', { indexes: [['kind']] })
    await notes.insertMany(Array.from({ length: 10_001 }, (_, n) => ({ kind: 'a', n })))
    const counting = async (query: Pick<typeof notes, 'first'>): Promise<void> =>
      ann.transact(async (tx) => tx.do(notes.op.put('count', { kind: 'b', n: await tx.count(query) })))
    await assert.rejects(counting(notes.where({ n: 1 })), { code: 'invalid-request', message: /at most 10000 records/ })
    await counting(notes.where({ kind: 'a' }))
    assert.equal((await notes.get('count'))?.n, 10_001)
  },
)

clusterTest('scans keep their revision after more changes than an index can undo', async ({ clients: [ann] }) => {
  const notes = ann.table<{ n: number }>('notes', { indexes: [['n']] })
  const view = ann.with<{ n: number }>({ prefix: '~/~notes/', perPartition: true })
  const numbers = Array.from({ length: 1_200 }, (_, n) => n)
  await notes.insertMany(numbers.map((n) => ({ n })))
  const ofTable = notes.orderBy('n', 'desc').scan()[Symbol.asyncIterator]()
  const ofView = view.index(['n']).where().scan({ reverse: true })[Symbol.asyncIterator]()
  await Promise.all([ofTable.next(), ofView.next()])
  // Empty records cost the least, and count as changes too.
  const junk = ann.with<object>({ prefix: '~/~notes/junk' })
  for (let from = 0; from <= 50_000; from += 2_000)
    await ann
      .txn()
      .do(...Array.from({ length: 2_000 }, (_, n) => junk.op.put(String(from + n), {})))
      .commit()
  await notes.patch((await notes.where({ n: 0 }).first())?.id ?? '', { n: 5_000 })
  const found: number[][] = [[], []]
  for await (const { n } of { [Symbol.asyncIterator]: () => ofTable }) found[0]?.push(n)
  for await (const { value } of { [Symbol.asyncIterator]: () => ofView }) found[1]?.push(value.n)
  const expected = numbers.slice(0, -1).toReversed()
  assert.deepEqual(found, [expected, expected])
})

clusterTest(
  'a full store still deletes a tenant',
  async ({ clients: [ann] }) => {
    const mine = invoicesOf(ann).of('acme')
    await mine.insertMany(numbered(300, (total) => ({ status: 'open', total })))
    await fillStore(ann)
    await ann.tenant('acme').delete({ timeoutMs: 60_000 })
    assert.equal((await ann.range({ prefix: '~acme/~', countOnly: true })).count, 0)
  },
  SMALL_QUOTA,
)
