/** `table.migrate`, in a simulated cluster. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { z } from 'zod'
import { text } from '../../platform/base/index.ts'
import { gte, type Client } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { idsOf } from './invoices.testkit.ts'
import { addCents, newerOf, olderOf, ordersUpTo, withCents, type OldOrder } from './releases.testkit.ts'

const storedOf = async (client: Client, prefix: string): Promise<string[]> =>
  (await client.range({ prefix })).kvs.map(({ value }) => text(value))

clusterTest('a migration rewrites all tenants once, and reads see it from its declaration', async (scene) => {
  const [ann, bob] = scene.clients
  for (const tenant of ['a', 'b']) await olderOf(ann).of(tenant).insertMany(ordersUpTo(2))
  const orders = newerOf(bob)
  const migrating = addCents(orders)
  assert.deepEqual(await orders.of('b').get('0001'), { id: '0001', total: 1, cents: 100 })
  await migrating
  assert.deepEqual(await storedOf(ann, '~b/'), ['{"~v":1,"total":0,"cents":0}', '{"~v":1,"total":1,"cents":100}'])
  await orders.of('a').insert({ total: 5, cents: 499 })
  const { header } = await ann.range({ key: 'any' })
  await addCents(newerOf(ann))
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
    await addCents(orders)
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
  await addCents(orders)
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
  await addCents(orders)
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
  const migrating = addCents(orders).then(() => (isMigrated = true))
  let written = 0
  const isRunning = (): boolean => !isMigrated
  for (; isRunning(); written++) await old.patch('0149', ({ total }) => ({ total: total + 1 }))
  await migrating
  assert.deepEqual(await orders.of('a').get('0149'), { id: '0149', total: 149 + written, cents: 100 * (149 + written) })
})

clusterTest('an edit that began before the declaration does not pass for migrated', async ({ clients: [ann] }) => {
  const orders = ann.table<OldOrder & { cents?: number }>('orders')
  await orders.put('1', { total: 1 })
  const [hasRead, hasDeclared] = [new AbortController(), new AbortController()]
  const editing = ann.transact(async (tx) => {
    const order = await tx.get(orders, '1')
    hasRead.abort()
    if (!hasDeclared.signal.aborted) await once(hasDeclared.signal, 'abort')
    tx.do(orders.op.put('1', { ...order, total: 2 }))
  })
  await once(hasRead.signal, 'abort')
  await assert.rejects(orders.migrate('cents', { fields: ['cents'], signal: AbortSignal.abort() }, withCents))
  hasDeclared.abort()
  await editing
  assert.equal((await orders.get('1'))?.cents, 200)
})

clusterTest('a renamed field is edited, and searched', async ({ clients: [ann, bob] }) => {
  const old = ann.table<{ name: string; age: number }>('people')
  const people = bob.table('people', { schema: z.object({ title: z.string(), age: z.number() }), search: ['title'] })
  await people.migrate('rename', { fields: ['name', 'title'] }, ({ name, ...rest }) => ({ title: name, ...rest }))
  await old.insertMany(['1', '2', '3'].map((id) => ({ id, name: `Ann${id}`, age: 30 })))
  assert.deepEqual(await people.patch('1', { title: 'Bea' }), { id: '1', title: 'Bea', age: 30 })
  assert.equal((await storedOf(ann, '~/'))[0], '{"~v":1,"title":"Bea","age":30}')
  assert.equal(idsOf(await people.search('ann2').best()), '2')
  await old.put('4', { name: 'Cy', age: 1 })
  assert.equal(idsOf(await people.search('cy').scan().all()), '4')
  await ann.put('~/~people/5', '{"name":"Di","age":1,"~v":1}')
  assert.equal((await people.get('5'))?.title, 'Di')
})

clusterTest('a faulty migration is refused, changes nothing, and leaves its place free', async ({ clients: [ann] }) => {
  const orders = ann.table<OldOrder>('orders')
  await orders.put('1', { total: 1 })
  const faults: readonly (readonly [RegExp, (old: OldOrder) => object])[] = [
    [/not idempotent: a second run changes total/, (old) => ({ ...old, total: old.total * 100 })],
    [/changes note, which its option fields does not name/, (old) => Object.assign(old, { note: 'a' })],
    [/"~\/~orders\/1": the migration bad has failed: no/, () => assert.fail('no')],
    [/cannot be async/, async (old) => old],
    [/NaN/, (old) => ({ ...old, total: Number.NaN })],
  ]
  for (const [message, change] of faults)
    await assert.rejects(orders.migrate('bad', { fields: ['total'] }, change), { code: 'codec-failed', message })
  for (const fields of [['id'], ['~v'], ['a.b'], 'total'])
    await assert.rejects(orders.migrate('bad', { fields } as never, withCents), { code: 'invalid-request' })
  await assert.rejects(orders.put('2', { total: 1, '~v': 9 } as never), /reserved/)
  assert.deepEqual(await storedOf(ann, '~/'), ['{"total":1}'])

  await orders.migrate('cents', { fields: ['cents'] }, withCents)
  const dropTotal = orders.migrate('drop', { fields: ['total'] }, ({ total: _total, ...rest }) => rest)
  await assert.rejects(dropTotal, /not idempotent together.*cents has failed/)
  const reset = orders.migrate('reset', { fields: ['total'] }, (old) => ({ ...old, total: 0 }))
  await assert.rejects(reset, /not idempotent together/)
  assert.deepEqual(await orders.get('1'), { id: '1', total: 1, cents: 100 })
})

clusterTest('releases declare the same migrations in the same order', async ({ clients: [ann, bob] }) => {
  const release = (client: Client, names: readonly string[]) => {
    const table = client.table('flags')
    const all = names.map(async (name) => table.migrate(name, { fields: [name] }, (old) => ({ ...old, [name]: true })))
    return { table, migrated: Promise.all(all) }
  }
  const [first, second] = [release(ann, ['a']), release(bob, ['a', 'b'])]
  await Promise.all([first.migrated, second.migrated, first.table.put('1', { a: false })])
  assert.deepEqual(await second.table.where({ b: true }).first(), { id: '1', a: false, b: true })
  assert.equal(await first.table.where({ a: false }).count(), 1)
  assert.deepEqual(await storedOf(ann, '~/'), ['{"~v":2,"a":false,"b":true}'])

  const branch = release(ann, ['a', 'c'])
  const refused = { code: 'invalid-request', message: /has the migration b where this client declares c/ }
  await Promise.all([branch.migrated, branch.table.put('2', {})].map(async (call) => assert.rejects(call, refused)))
})

clusterTest(
  'a record that a migration makes a duplicate holds up no other',
  async ({ clients: [ann, bob], warnings }) => {
    const mails = ['a', 'b', 'b', 'c'].map((mail, n) => ({ id: `${n}`, mail }))
    await ann.table<{ mail: string }>('people').insertMany(mails)
    const people = bob.table<{ mail: string; email: string }>('people', { unique: [['email']] })
    await people.migrate('email', { fields: ['email'] }, (old) => ({ ...old, email: old.mail }))
    assert.deepEqual(
      (await storedOf(ann, '~/')).map((json) => json.includes('email')),
      [true, true, false, true],
    )
    assert.equal(await people.where({ email: 'b' }).count(), 2)
    assert.match(warnings.join(), /^migration-duplicate: .*people\/2/)
  },
)

clusterTest(
  'records that stay behind join pages, aggregates, searches and transactions',
  async ({ clients: [ann, bob] }) => {
    const old = ann.table<{ mail: string; n: number }>('people')
    await old.insertMany([0, 1, 2, 3].map((n) => ({ id: `${n}`, mail: n < 3 ? 'twin' : 'other', n })))
    type Person = { mail: string; email: string; n: number }
    const people = bob.table<Person>('people', { unique: [['email']], search: ['email'] })
    await people.migrate('email', { fields: ['email'] }, (person) => ({ ...person, email: person.mail }))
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
