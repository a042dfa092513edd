/** A table's migrations, in a simulated cluster. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { text } from '../../platform/base/index.ts'
import { gte, openStoredTable, type Client } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { idsOf } from './invoices.testkit.ts'
import { newerOf, olderOf, ordersUpTo, withCents, type OldOrder } from './releases.testkit.ts'

const storedOf = async (client: Client, prefix: string): Promise<string[]> =>
  (await client.range({ prefix })).kvs.map(({ value }) => text(value))

clusterTest('a migration rewrites all tenants once, and reads see it from its declaration', async (scene) => {
  const [ann, bob] = scene.clients
  for (const tenant of ['a', 'b']) await olderOf(ann).of(tenant).insertMany(ordersUpTo(2))
  const orders = newerOf(bob)
  const migrating = orders.migrated()
  assert.deepEqual(await orders.of('b').get('0001'), { id: '0001', total: 1, cents: 100 })
  await migrating
  assert.deepEqual(await storedOf(ann, '~b/'), ['{"~v":1,"total":0,"cents":0}', '{"~v":1,"total":1,"cents":100}'])
  await orders.of('a').insert({ total: 5, cents: 500 })
  const { header } = await ann.range({ key: 'any' })
  await newerOf(ann).migrated()
  assert.deepEqual((await ann.range({ key: 'any' })).header, header)
  assert.deepEqual((await ann.tables())[0]?.migrations, ['cents'])
  assert.deepEqual(await ann.table('orders', { perTenant: true }).of('a').first(), { id: '0000', total: 0, cents: 0 })
  assert.deepEqual([await storedOf(ann, '~~/backfills/'), scene.warnings], [[], []])
})

clusterTest(
  'every kind of read sees what an older release writes after the migration',
  async ({ clients, simulation }) => {
    const [ann, bob] = clients
    const [old, orders] = [olderOf(ann).of('a'), newerOf(bob)]
    const mine = orders.of('a')
    await old.insertMany(ordersUpTo(3))
    await orders.migrated()
    const large = mine.where({ cents: gte(200) })
    const reads: readonly (() => Promise<unknown>)[] = [
      async () => (await mine.get('0000'))?.cents,
      async () => (await mine.page()).records[0]?.cents,
      async () => (await large.orderBy('cents', 'desc').first())?.cents,
      async () => (await large.scan().all())[0]?.cents,
      async () => (await orders.acrossTenants().aggregate({ max: ['cents'] }))[0]?.max.cents,
      async () => bob.transact(async (tx) => (await tx.first(large))?.cents),
      async () => (await mine.patch('0000', { note: 'seen' })).cents,
    ]
    for (const [at, read] of reads.entries()) {
      await old.patch('0000', { total: 10 + at })
      assert.equal(await read(), 1_000 + 100 * at, `read ${at}`)
    }
    assert.deepEqual(await old.get('0000'), { id: '0000', total: 16, note: 'seen' })

    const live = large.follow()
    await live.ready
    await old.put('new', { total: 7 })
    await simulation.sleep(1_000)
    assert.equal(idsOf(live.current.records), '0000,0002,new')
  },
)

clusterTest('a query leaves records alone unless it uses a migrated field', async ({ clients: [ann, bob] }) => {
  const orders = newerOf(bob)
  await orders.migrated()
  for (const tenant of ['a', 'b']) await olderOf(ann).of(tenant).put('1', { total: 1 })
  assert.equal((await orders.of('a').where({ total: 1 }).first())?.cents, 100)
  assert.deepEqual(await storedOf(ann, '~a/'), ['{"total":1}'])
  assert.equal(await orders.of('a').where({ cents: 100 }).count(), 1)
  assert.deepEqual([await storedOf(ann, '~a/'), await storedOf(ann, '~b/')].flat(), [
    '{"~v":1,"total":1,"cents":100}',
    '{"total":1}',
  ])
})

clusterTest('a transaction counts lagging records once, and conflicts with a new one', async ({ clients }) => {
  const [ann, bob] = clients
  const [old, orders] = [olderOf(ann).of('a'), newerOf(bob)]
  const large = orders.of('a').where({ cents: gte(100) })
  await old.insertMany(ordersUpTo(4))
  await orders.migrated()
  await old.patch('0002', { total: 9 })
  await old.patch('0003', { total: 0 })
  const seen: string[] = []
  await bob.transact(async (tx) => {
    const before = await tx.count(large)
    tx.do(orders.of('a').op.delete('0002'))
    seen.push(`${before} ${await tx.count(large)} ${idsOf(await tx.range(large))}`)
    if (seen.length === 1) await old.put('late', { total: 1 })
  })
  assert.deepEqual(seen, ['2 1 0001', '3 2 0001,late'])
})

clusterTest('the backfill never overwrites a concurrent write', async ({ clients: [ann, bob] }) => {
  const [old, orders] = [olderOf(ann).of('a'), newerOf(bob)]
  await old.insertMany(ordersUpTo(150))
  let isMigrated = false
  const migrating = orders.migrated().then(() => (isMigrated = true))
  let written = 0
  const isRunning = (): boolean => !isMigrated
  for (; isRunning(); written++) await old.patch('0149', ({ total }) => ({ total: total + 1 }))
  await migrating
  assert.deepEqual(await orders.of('a').get('0149'), { id: '0149', total: 149 + written, cents: 100 * (149 + written) })
})

clusterTest('a renamed field is edited, and searched', async ({ clients: [ann, bob] }) => {
  const old = ann.table<{ name: string; age: number }>('people')
  const up = ({ name, ...rest }: { name?: string; age: number }) => ({ title: name as string, ...rest })
  const people = bob.table('people', {
    schema: z.object({ title: z.string(), age: z.number() }),
    search: ['title'],
    migrations: [{ name: 'rename', fields: ['name', 'title'], up }],
  })
  await people.migrated()
  await old.insertMany(['1', '2', '3'].map((id) => ({ id, name: `Ann${id}`, age: 30 })))
  assert.deepEqual(await people.patch('1', { title: 'Bea' }), { id: '1', title: 'Bea', age: 30 })
  assert.equal((await storedOf(ann, '~/'))[0], '{"~v":1,"title":"Bea","age":30}')
  assert.equal(idsOf(await people.search('ann2').best()), '2')
  await old.put('4', { name: 'Cy', age: 1 })
  assert.equal(idsOf(await people.search('cy').scan().all()), '4')
  await ann.put('~/~people/5', '{"name":"Di","age":1,"~v":1}')
  assert.equal((await people.get('5'))?.title, 'Di')
})

clusterTest('a faulty migration changes nothing, and its correction finishes', async ({ clients: [ann] }) => {
  await ann.table('orders').put('1', { total: 1 })
  const withMigrations = (...migrations: readonly object[]) =>
    ann.table('orders', { schema: z.looseObject({ total: z.number().max(100) }), migrations: migrations as never })
  const faults: readonly (readonly [RegExp, (old: OldOrder) => object])[] = [
    [/not idempotent: a second run changes total/, (old) => ({ ...old, total: old.total * 2 })],
    [/changes note, which its fields do not name/, (old) => Object.assign(old, { note: 'a' })],
    [/record "1" of the table orders: the migration first has failed: no/, () => assert.fail('no')],
    [/cannot be async/, async (old) => old],
    [/cannot change id/, (old) => ({ ...old, id: '2' })],
    [/NaN/, (old) => ({ ...old, total: Number.NaN })],
    [/total: Too big/, (old) => ({ ...old, total: 101 })],
  ]
  for (const [message, up] of faults) {
    const refused = { code: 'codec-failed', message }
    await assert.rejects(withMigrations({ name: 'first', fields: ['total'], up }).migrated(), refused)
  }
  for (const fields of [['id'], ['~v'], ['a.b'], 'total'])
    assert.throws(() => withMigrations({ name: 'first', fields, up: withCents }), { code: 'invalid-request' })
  await assert.rejects(withMigrations().put('2', { total: 1, '~v': 9 }), /reserved/)
  assert.deepEqual(await storedOf(ann, '~/'), ['{"total":1}'])

  const first = { name: 'first', fields: ['cents'], up: withCents }
  await withMigrations(first).migrated()
  const reset = { name: 'reset', fields: ['total'], up: (old: OldOrder) => ({ ...old, total: 0 }) }
  await assert.rejects(withMigrations(first, reset).migrated(), /not idempotent together/)
  assert.deepEqual(await storedOf(ann, '~/'), ['{"~v":1,"total":1,"cents":100}'])
})

clusterTest('one record that cannot be migrated is named, and can be repaired', async ({ clients: [ann, bob] }) => {
  await olderOf(ann).of('a').insertMany(ordersUpTo(6))
  const up = (old: OldOrder) => (old.total % 2 === 1 ? ({ ...old, cents: 'odd' } as never) : withCents(old))
  const orders = newerOf(bob, up).of('a')
  const error = await orders.migrated().catch((thrown) => thrown)
  assert.match(error.message, /^3 records stay unmigrated: .*"0001".*cents.*"0003".*"0005"/)
  assert.deepEqual([error.details.table, error.details.tenant, error.details.id], ['orders', 'a', '0001'])
  assert.deepEqual(
    (await storedOf(ann, '~a/')).map((json) => json.includes('cents')),
    [true, false, true, false, true, false],
  )
  await assert.rejects(orders.page(), { code: 'codec-failed', message: /record "0001" of the table orders/ })
  await assert.rejects(orders.where({ cents: 0 }).count(), { code: 'codec-failed', message: /"0001"/ })

  await orders.put('0001', { total: 10, cents: 1_000 })
  await orders.patch('0003', { total: 30, cents: 3_000 })
  assert.equal(await orders.delete('0005'), true)
  await orders.migrated()
  assert.deepEqual(await orders.aggregate({ sum: ['cents'] }), [{ count: 5, sum: { cents: 4_600 } }])
})

clusterTest('a derived field follows every write, and cannot be set against its source', async ({ clients: [ann] }) => {
  const orders = newerOf(ann).of('a')
  await orders.insert({ id: '1', total: 1, cents: 100 })
  assert.equal((await orders.patch('1', { total: 2 })).cents, 200)
  await orders.put('1', { total: 3, cents: 200 })
  await ann.transact(async (tx) => {
    const order = (await tx.get(orders, '1')) ?? assert.fail()
    tx.do(orders.op.put('1', { ...order, total: order.total + 1 }))
  })
  const refused = {
    code: 'invalid-request',
    message: /the migration cents would overwrite the value that it sets in cents/,
  }
  await assert.rejects(orders.patch('1', { cents: 7 }), refused)
  await assert.rejects(orders.put('1', { total: 4, cents: 7 }), refused)
  await assert.rejects(orders.insert({ id: '2', total: 4, cents: 7 }), refused)
  assert.deepEqual(await storedOf(ann, '~a/'), ['{"~v":1,"total":4,"cents":400}'])
})

clusterTest('a migration gets the id and the tenant, and stores neither', async ({ clients: [ann] }) => {
  await olderOf(ann).of('a/b').put('7', { total: 1 })
  const orders = ann.table<OldOrder>('orders', {
    perTenant: true,
    migrations: [{ name: 'note', fields: ['note'], up: (old) => ({ ...old, note: `${old.tenant} ${old.id}` }) }],
  })
  await orders.migrated()
  assert.deepEqual(await storedOf(ann, '~a'), ['{"~v":1,"total":1,"note":"a/b 7"}'])
  await assert.rejects((orders as never as { migrate(): Promise<void> }).migrate(), /pass migrations:/)
})

clusterTest('a tool refuses a question about a migrated field while records lag', async ({ clients: [ann, bob] }) => {
  await newerOf(bob).migrated()
  await olderOf(ann).of('a').insertMany(ordersUpTo(3))
  const tool = openStoredTable(ann, (await ann.tables())[0] ?? assert.fail()).query(undefined)
  assert.deepEqual(await tool.aggregate({ sum: ['total'] }), [{ count: 3, sum: { total: 3 } }])
  await assert.rejects(tool.aggregate({ sum: ['cents'] }), { code: 'precondition-failed', message: /migration cents/ })
  await newerOf(bob).migrated()
  assert.deepEqual(await tool.aggregate({ sum: ['cents'] }), [{ count: 3, sum: { cents: 300 } }])
})

clusterTest('releases declare the same migrations in the same order', async ({ clients: [ann, bob] }) => {
  const release = (client: Client, names: readonly string[]) =>
    client.table<Record<string, boolean>>('flags', {
      migrations: names.map((name) => ({ name, fields: [name], up: (old: object) => ({ [name]: true, ...old }) })),
    })
  const [first, second] = [release(ann, ['a']), release(bob, ['a', 'b'])]
  await Promise.all([first.migrated(), second.migrated(), first.put('1', { a: false })])
  assert.deepEqual(await second.where({ b: true }).first(), { id: '1', a: false, b: true })
  assert.equal(await first.where({ a: false }).count(), 1)
  assert.deepEqual(await storedOf(ann, '~/'), ['{"~v":2,"b":true,"a":false}'])

  const branch = release(ann, ['a', 'c'])
  const refused = { code: 'invalid-request', message: /has the migration b where this client declares c/ }
  await Promise.all(
    [branch.migrated(), branch.put('2', {}), branch.get('1')].map(async (call) => assert.rejects(call, refused)),
  )
})

type Person = { mail: string; email: string; n: number }

/** The first three of its four records get the same unique value. */
async function withTwins(ann: Client, bob: Client) {
  const old = ann.table<Omit<Person, 'email'>>('people')
  await old.insertMany([0, 1, 2, 3].map((n) => ({ id: `${n}`, mail: n < 3 ? 'twin' : 'other', n })))
  return bob.table<Person>('people', {
    unique: [['email']],
    search: ['email'],
    migrations: [{ name: 'email', fields: ['email'], up: (person) => ({ ...person, email: person.mail }) }],
  })
}

clusterTest('a record that a migration makes a duplicate holds up no other', async ({ clients: [ann, bob] }) => {
  const people = await withTwins(ann, bob)
  await assert.rejects(people.migrated(), { code: 'unique-violation', message: /^2 records stay unmigrated: .*"1"/ })
  assert.deepEqual(
    (await storedOf(ann, '~/')).map((json) => json.includes('email')),
    [true, false, false, true],
  )
  for (const id of ['1', '2']) await people.patch(id, { mail: id })
  await people.migrated()
  assert.equal(await people.where({ email: 'twin' }).count(), 1)
})

clusterTest(
  'records that stay behind join pages, aggregates, searches and transactions',
  async ({ clients: [ann, bob] }) => {
    const people = await withTwins(ann, bob)
    await assert.rejects(people.migrated())
    const twins = people.where({ email: 'twin' })
    const { next } = await twins.page({ limit: 2 })
    assert.equal(idsOf((await twins.page({ after: next })).records), '2')
    const [{ min, max } = assert.fail()] = await twins.aggregate({ min: ['n'], max: ['n'] })
    assert.deepEqual([min.n, max.n, await people.search('twin').count()], [0, 2, 3])
    await bob.transact(async (tx) => {
      tx.do(people.op.delete('1'))
      assert.equal(idsOf(await tx.range(twins)), '0,2')
    })
  },
)

clusterTest('a transaction stores its last write of a record', async ({ clients: [ann] }) => {
  const orders = newerOf(ann).of('a')
  await orders.put('stored', { total: 1, cents: 100 })
  await ann.transact(async (tx) => {
    tx.do(orders.op.put('new', { total: 1, cents: 100 }))
    for (const id of ['new', 'stored', 'new', 'stored']) {
      const order = (await tx.get(orders, id)) ?? assert.fail()
      tx.do(orders.op.put(id, { ...order, total: order.total * 2 }))
    }
  })
  assert.deepEqual(await storedOf(ann, '~a/'), Array(2).fill('{"~v":1,"total":4,"cents":400}'))
})

clusterTest('a constraint on a migrated field counts the records that lag', async ({ clients: [ann, bob] }) => {
  await ann.table('users').insertMany(['Ann', 'Bea'].map((name) => ({ id: name, name, code: 0 })))
  type User = { name: string; slug?: string; code?: number | string }
  const slug = { name: 'slug', fields: ['slug'], up: (old: User) => ({ ...old, slug: old.name.toLowerCase() }) }
  const users = bob.table<User>('users', { unique: [['slug']], migrations: [slug] })
  await assert.rejects(users.insert({ name: 'ANN' }), { code: 'unique-violation' })

  const code = { name: 'code', fields: ['code'], up: (old: User) => ({ ...old, code: old.code || old.name }) }
  const later = bob.table<User>('users', { unique: [['code']], migrations: [slug, code] })
  await later.migrated()
  await assert.rejects(later.insert({ name: 'Cy', code: 'Bea' }), { code: 'unique-violation' })
})

clusterTest('a write whose migrated record the schema rejects stores nothing', async ({ clients: [ann] }) => {
  const orders = newerOf(ann, (old) => ({ ...old, cents: old.total > 1 ? ('many' as never) : 100 })).of('a')
  await orders.put('1', { total: 1, cents: 100 })
  await assert.rejects(orders.patch('1', { total: 2 }), { code: 'invalid-request', message: /cents/ })
  assert.deepEqual(await storedOf(ann, '~a/'), ['{"~v":1,"total":1,"cents":100}'])
})

clusterTest('a corrected migration adds its further fields to the declaration', async ({ clients: [ann] }) => {
  for (const fields of [['a'], ['b']])
    await ann.table('notes', { migrations: [{ name: 'first', fields, up: (old) => old }] }).migrated()
  assert.deepEqual((await ann.tables())[0]?.migratedFields, [['a', 'b']])
})
