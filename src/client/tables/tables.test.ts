/** Records, tenants and declarations, in a simulated cluster. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { gte, lower } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { customersOf, idsOf, invoicesOf, numbered } from './invoices.testkit.ts'

const INVALID = { code: 'invalid-request' }

clusterTest(
  'a record is inserted, read, patched, replaced and deleted',
  async ({ clients: [ann], simulation, warnings }) => {
    const mine = invoicesOf(ann).of('acme')
    const id = await mine.insert({ status: 'open', total: 120, title: 'Roof' })
    await simulation.sleep(5)
    assert.match(id, /^\w{20}$/)
    assert.ok((await mine.insert({ status: 'open', total: 1 })) > id)
    assert.deepEqual(await mine.get(id), { id, status: 'open', total: 120, title: 'Roof' })
    const patched = await mine.patch(id, { status: 'paid', title: undefined as never })
    assert.deepEqual(patched, { id, status: 'paid', total: 120, title: 'Roof' })
    await Promise.all([1, 2, 3].map(async () => mine.patch(id, ({ total }) => ({ total: total + 1 }))))
    assert.equal((await mine.get(id))?.total, 123)
    await assert.rejects(mine.insert({ id, status: 'open', total: 0 }), { code: 'already-exists' })
    await assert.rejects(mine.put('other', patched), INVALID)
    await assert.rejects(mine.patch('other', { total: 1 }), { code: 'not-found' })
    await mine.put(id, { status: 'open', total: 5 })
    assert.deepEqual(await mine.get(id), { id, status: 'open', total: 5 })
    assert.deepEqual([await mine.delete(id), await mine.delete(id), await mine.get(id)], [true, false, undefined])
    assert.deepEqual(warnings, [])
  },
)

clusterTest(
  'insertMany writes nothing if a record is invalid, and says how far it has come',
  async ({ clients: [ann] }) => {
    const people = customersOf(ann).of('acme')
    await assert.rejects(people.insertMany([{ name: 'a' }, { name: 7 as never }]), { code: 'invalid-request' })
    const twice = { id: 'x', name: 'a' }
    await assert.rejects(people.insertMany([twice, twice]), { code: 'already-exists' })
    assert.equal(await people.count(), 0)
    const mine = invoicesOf(ann).of('acme')
    const all = numbered(550, (total) => ({ status: 'open', total }))
    await mine.insertMany(all.slice(520, 521))
    await assert.rejects(mine.insertMany(all), {
      code: 'already-exists',
      details: { table: 'invoices', id: '00520', done: 500, maybe: 500 },
    })
    assert.equal(await mine.count(), 501)
  },
)

clusterTest('no name or id reaches the records of another tenant or table', async ({ clients: [ann] }) => {
  const names = ['t', 't/1', 't/10', 't%2F1', '~', '~t', 't/~notes', 'notes', 'ü', '\0']
  const tables = ['notes', 'notes/1', '~', 'ü'].map((name) =>
    ann.table<{ at: string }>(name, { perTenant: true, indexes: [['at']] }),
  )
  const ids = ['1', '1/2', '../1', '~', '/~']
  for (const [n, table] of tables.entries())
    for (const name of names) await table.of(name).insertMany(ids.map((id) => ({ id, at: `${n} ${name}` })))
  await ann.tenant('t').delete()
  for (const [n, table] of tables.entries()) {
    for (const name of names) {
      const expected = name === 't' ? [] : ids.toSorted().map((id) => ({ at: `${n} ${name}`, id }))
      assert.deepEqual(await table.of(name).scan().all(), expected)
      assert.deepEqual(await table.of(name).orderBy('at').scan().all(), expected)
    }
    const tenants = await table.acrossTenants().aggregate({ by: ['tenant'] })
    assert.deepEqual(
      tenants,
      names
        .slice(1)
        .toSorted()
        .map((tenant) => ({ tenant, count: ids.length })),
    )
  }
  for (const bad of ['', undefined, 7, '\ud800']) {
    assert.throws(() => tables[0]?.of(bad as string), INVALID)
    assert.throws(() => ann.tenant(bad as string), INVALID)
    await assert.rejects(async () => tables[0]?.of('t').get(bad as string), INVALID)
  }
  assert.throws(() => ann.table('redis'), INVALID)
})

clusterTest('another program’s key is not taken for the mark of a deletion', async ({ clients: [ann], simulation }) => {
  for (const key of ['~ann/~', '~ann/~notes']) await ann.put(key, 'mine')
  await assert.rejects(ann.tenant('ann').delete(), { ...INVALID, message: /in other use/ })
  await simulation.sleep(2_000)
  assert.equal((await ann.range({ prefix: '~ann/', countOnly: true })).count, 2)
})

clusterTest('declarations add up, and constraints bind every writer', async ({ clients: [ann, bob], callsOf }) => {
  await customersOf(ann).of('acme').insert({ name: 'Ann', email: 'ann@example.com' })
  const older = bob.table<{ name: string; email: string }>('customers', { perTenant: true, indexes: [['name']] })
  const twin = { name: 'Twin', email: 'ANN@example.com' }
  await assert.rejects(older.of('acme').insert(twin), { code: 'unique-violation' })
  await assert.rejects(bob.put('~acme/~customers/raw', JSON.stringify(twin)), { code: 'unique-violation' })
  await older.of('globex').insert(twin)
  const declared = { name: 'customers', perTenant: true, indexes: [['name']], unique: [['[lower]email']], search: [] }
  assert.deepEqual(await ann.tables(), [declared])
  assert.equal((await callsOf(async () => customersOf(ann).of('globex').get('x'))).length, 1)
  await assert.rejects(bob.table('customers').count(), { ...INVALID, message: /with perTenant/ })
  await bob.put('~acme/~orders/1', 'of another program')
  await assert.rejects(ann.table('orders', { perTenant: true }).of('globex').count(), { message: /in other use/ })
})

clusterTest('concurrent first uses lose no part of a declaration', async ({ clients }) => {
  const fields = ['a', 'b', 'c', 'd']
  await Promise.all(
    fields.map(async (field, at) => clients[at % 2]?.table('notes', { indexes: [[field]] }).insert({ a: 1 })),
  )
  assert.deepEqual((await clients[0].tables())[0]?.indexes.flat().toSorted(), fields)
  assert.equal(await clients[0].table('notes').count(), 4)
})

clusterTest(
  'a table stores its schema’s output, and a patch keeps a newer release’s fields',
  async ({ clients: [ann] }) => {
    const people = customersOf(ann).of('acme')
    await people.insert({ id: '1', name: ' Ann ' })
    assert.equal(idsOf(await people.where({ name: 'Ann', plan: 'free' }).scan().all()), '1')
    const newer = ann.table<{ name: string; phone: string }>('customers', { perTenant: true }).of('acme')
    await newer.put('2', { name: 'Bob', phone: '555' })
    assert.equal(await people.where({ plan: 'free' }).count(), 2)
    await people.patch('2', { plan: 'pro' })
    assert.deepEqual(await newer.get('2'), { id: '2', name: 'Bob', phone: '555', plan: 'pro' })

    const events = ann.table('events', { schema: z.strictObject({ id: z.string(), at: z.coerce.date() }) })
    const id = await events.insert({ at: new Date(5_000) })
    assert.deepEqual(await events.where({ at: gte(new Date(0)) }).first(), { id, at: new Date(5_000) })
    const doubled = ann.table('doubled', { schema: z.object({ n: z.number().transform((n) => 2 * n) }) })
    await assert.rejects(doubled.insert({ n: 1 }), { code: 'invalid-request', message: /not idempotent/ })
  },
)

clusterTest('a query rejects if a default that the servers cannot know hides a record', async ({ clients: [ann] }) => {
  await ann.table('visits').insert({ id: 'old' })
  const schema = z.object({ since: z.string().default('2020-01-01') })
  for (const indexes of [[], [['since']]] as const) {
    const visits = ann.table('visits', { schema, indexes })
    await visits.count()
    if (indexes.length > 0) await ann.with({ prefix: '~/~visits/' }).index(['since'], { perPartition: true }).build()
    await assert.rejects(visits.where({ since: '2020-01-01' }).count(), { code: 'codec-failed' })
  }
  await ann.table('visits', { schema }).patch('old', {})
  assert.equal(await ann.table('visits', { schema }).where({ since: '2020-01-01' }).count(), 1)
})

clusterTest('operations of tables commit with others, or fail the whole transaction', async ({ clients: [ann] }) => {
  const mine = invoicesOf(ann).of('acme')
  const log = ann.with<number>({ prefix: 'log/' })
  const first = mine.op.insert({ status: 'open', total: 1 })
  const { results } = await ann.txn().do(first, log.op.put('a', 1), mine.op.delete('none')).commit()
  assert.deepEqual(results, [first.id, { previous: undefined }, false])
  const again = ann.txn().do(mine.op.insert({ id: first.id, status: 'open', total: 2 }))
  await assert.rejects(ann.txn().do(log.op.put('a', 2), again.nested()).commit(), { code: 'already-exists' })
  assert.equal((await log.get('a'))?.value, 1)
  assert.equal((await ann.txn().if(log.when('a').missing()).do(again.nested()).commit()).succeeded, false)
})

clusterTest('a space has up to 1,024 indexes', async ({ clients: [ann] }) => {
  const indexes = Array.from({ length: 70 }, (_, n) => [`f${n}`])
  await ann.table('wide', { indexes, unique: [[lower('name')]] }).insert({ f69: 1, name: 'a' })
  assert.equal((await ann.indexes()).length, 71)
})

clusterTest(
  'a schema that has id and tenant reads a record that was stored without them',
  async ({ clients: [ann] }) => {
    await ann.table('orders', { perTenant: true }).of('t/1').put('7', { total: 1, unknown: true })
    const schema = z.object({ id: z.string(), tenant: z.string(), total: z.number() })
    const orders = ann.table('orders', { schema, perTenant: true }).of('t/1')
    const order = { id: '7', tenant: 't/1', total: 1 }
    assert.deepEqual([await orders.get('7'), await orders.first()], [order, order])
    assert.deepEqual(await orders.patch('7', { total: 2 }), { ...order, total: 2 })
    assert.equal(await ann.table('orders', { perTenant: true }).of('t/1').where({ unknown: true }).count(), 1)
  },
)

clusterTest(
  'while a tenant is being deleted, no query shows it and no insert succeeds',
  async ({ clients: [ann, bob] }) => {
    const notes = ann.table<{ n: number }>('notes', { perTenant: true })
    await notes.of('gone').insertMany(Array.from({ length: 2_500 }, (_, n) => ({ id: `${n}`, n })))
    await notes.of('stays').insert({ n: 1 })
    const marks = ann.watch({ key: '~gone/~' })
    await marks.started
    const deleting = bob.tenant('gone').delete()
    await marks[Symbol.asyncIterator]().next()
    const inserting = assert.rejects(notes.of('gone').insert({ id: '!', n: 0 }), { code: 'precondition-failed' })
    assert.equal(await notes.acrossTenants().count(), 1)
    await Promise.all([inserting, deleting])
  },
)
