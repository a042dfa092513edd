/** A question that no record can answer rightly is refused, whatever the order of the records and their indexes. */
import assert from 'node:assert/strict'
import { connectClient, gte, oneOf, openStoredTable, type AnyRecord, type Table } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { idsOf } from './invoices.testkit.ts'

const refusal = (message: RegExp): object => ({ code: 'invalid-request', message })
/** Conditions that TypeScript would reject. */
const where = (query: object, conditions: object) => (query as Table<AnyRecord>).where(conditions)

clusterTest('a value that a query cannot reach is refused behind records without it', async ({ clients: [ann] }) => {
  for (const indexes of [
    [],
    [['parts.code'], ['labels']],
    [
      ['kind', 'parts.code'],
      ['kind', 'labels'],
    ],
  ]) {
    const table = ann.table(`t${indexes.flat().length}`, { indexes })
    await table.insertMany(Array.from({ length: 55 }, (_, n) => ({ id: `a${n}`, kind: 1, labels: [] })))
    while ((await ann.indexes()).some(({ state }) => state !== 'ready'));
    const [inParts, inLabels] = [{ 'parts.code': 'x' }, { labels: 'red' }].map((own) =>
      where(table, { kind: 1, ...own }),
    )
    assert.deepEqual([await inParts?.count(), await inLabels?.count()], [0, 0])
    const record = { kind: 1, parts: [{ code: 'x' }], labels: ['red'] }
    const [inside, isArray] = [refusal(/cannot reach parts.code in the record "z"/), refusal(/labels is an array/)]
    for (const [query = table, expected] of [
      [inParts, inside],
      [inLabels, isArray],
    ] as const) {
      const ownWrite = ann.transact(async (tx) => (tx.do(table.op.put('z', record)), tx.first(query)))
      await assert.rejects(ownWrite, expected)
      await table.put('z', record)
      await assert.rejects(query.count(), expected)
      await assert.rejects(query.first(), expected)
      await assert.rejects(query.aggregate({}), expected)
      await table.put('z', { kind: 1, 'parts.code': 'x', labels: ['blue'] })
      if (query === inParts) await assert.rejects(query.count(), inside)
      else assert.equal(await query.count(), 0)
      await table.delete('z')
    }
  }
})

clusterTest('an include gives the right record, or is refused', async ({ clients: [ann] }) => {
  const [people, tasks] = [ann.table('people', { perTenant: true }), ann.table('tasks', { perTenant: true })]
  const [mine, teams] = [tasks.of('a'), ann.table('teams')]
  await people.of('a').put('1', { age: 30 })
  await teams.put('a', { plan: 'pro' })
  await mine.put('t', { owner: '1', number: 1, list: ['1'], none: null })
  const including = (tables: object) => mine.include(tables as never) as unknown as Table<AnyRecord>
  const found = await including({ owner: people.of('a'), none: people, tenant: teams }).first()
  assert.deepEqual([found?.['owner'], found?.['none']], [{ id: '1', age: 30 }, undefined])
  assert.deepEqual(found?.['tenant'], { id: 'a', plan: 'pro' })
  await assert.rejects(including({ number: people }).first(), refusal(/number is a number in the record "t"/))
  await assert.rejects(including({ list: people }).first(), refusal(/list is an array/))
  for (const query of [mine, tasks.acrossTenants()])
    assert.throws(() => (query as typeof mine).include({ owner: people.of('b') } as never), refusal(/another tenant/))

  const [owned, included] = [including({ owner: people }), refusal(/owner.age, which belongs to an included/)]
  assert.throws(() => where(owned, { 'owner.age': 30 }), included)
  assert.throws(() => where(mine, { 'owner.age': 30 }).include({ owner: people } as never), included)
  assert.throws(() => owned.orderBy('owner.age'), included)
  await assert.rejects(owned.aggregate({ by: ['owner.age'] }), included)
})

clusterTest('the id and the tenant are strings of the key', async ({ clients: [ann] }) => {
  const mine = ann.table('tasks', { perTenant: true }).of('a')
  await mine.put('1', {})
  assert.equal(idsOf(await where(mine, { tenant: 'a' }).scan().all()), '1')
  assert.deepEqual(await mine.aggregate({ by: ['tenant'] }), [{ tenant: 'a', count: 1 }])
  for (const conditions of [{ id: 1 }, { id: oneOf<string | number>('2', 1) }, { id: gte(1) }, { tenant: true }])
    assert.throws(() => where(mine, conditions), refusal(/is always a string/))
})

clusterTest('a tool refuses a field or a type that no record has', async ({ clients: [ann] }) => {
  const table = ann.table('tasks', { indexes: [['due'], ['hours']] })
  await table.count()
  const [declaration = assert.fail()] = await ann.tables()
  const asked = openStoredTable(ann, declaration).adHocQuery(undefined)
  assert.equal(await where(asked, { any: 1 }).count(), 0)
  await table.insertMany([
    { id: '1', hours: 2 },
    { id: '2', note: null, tags: ['x'], hours: 3 },
  ])
  await assert.rejects(asked.aggregate({ sum: ['hour' as never] }), refusal(/has the field hour; did you mean hours/))
  await assert.rejects(asked.orderBy('Note').first(), refusal(/has the field Note/))
  await assert.rejects(where(asked, { hours: '2' }).count(), refusal(/hours asks for a string/))
  for (const conditions of [{ hours: 9 }, { due: 1 }, { note: 'x' }, { 'tags[]': 'y' }])
    assert.equal(await where(asked, conditions).count(), 0)
})

clusterTest('a huge record is refused before it is serialized', async ({ clients: [ann] }) => {
  const validate = (value: unknown) => ('text' in (value as object) ? assert.fail() : { value: {} })
  const table = ann.table('notes', { schema: { '~standard': { version: 1, vendor: 'test', validate } } })
  const record = { text: [{ page: 'x'.repeat(17_000_000) }], last: { toJSON: () => assert.fail() } }
  await assert.rejects(table.insert(record), { code: 'request-too-large' })
})

clusterTest('a tenant’s user lists the tables, and no other user does', async ({ clients: [ann], ...scene }) => {
  await ann.table('tasks', { perTenant: true }).of('a').put('1', {})
  await ann.put('~~/tablet', 'secret')
  const { users } = ann
  for (const [name, prefix] of [
    ['tenant', '~a/'],
    ['other', '~a/files/'],
    ['root', ''],
  ] as const) {
    await users.add(name, 'secret')
    if (name !== 'root') await users.roles.add(name).then(async () => users.roles.allow(name, 'readwrite', { prefix }))
    await users.grant(name, name)
  }
  await users.enable()
  const connect = (username: string) => {
    const options = { endpoints: scene.cluster.endpoints, auth: { username, password: 'secret' } }
    return connectClient(scene.simulation.process(username).world, options)
  }
  const [tenant, other, denied] = [connect('tenant'), connect('other'), { code: 'permission-denied' }]
  const [declaration = assert.fail()] = await tenant.tables()
  assert.equal(await openStoredTable(tenant, declaration).adHocQuery('a').count(), 1)
  await assert.rejects(tenant.range({ prefix: '~~/' }), denied)
  await assert.rejects(tenant.put('~~/tables/more', '{}'), denied)
  await assert.rejects(other.tables(), denied)
  for (const client of [tenant, other]) client.close()
})

clusterTest('a new constraint is checked against the tenants of all shards', async ({ clients: [ann] }) => {
  await ann.spaces.createSharded('app', { splits: ['~b/'] })
  const app = ann.space('app', { kind: 'sharded' })
  const old = app.table('people', { perTenant: true })
  for (const [tenant, id] of [
    ['a', '1'],
    ['c', '1'],
    ['c', '2'],
  ] as const)
    await old.of(tenant).put(id, { mail: 'x' })
  const people = app.table('people', { perTenant: true, unique: [['mail']] })
  await assert.rejects(people.migrated(), { code: 'unique-violation', message: /"1" and "2" of "c"/ })
  await old.of('c').delete('2')
  await people.migrated()
  await assert.rejects(old.of('a').put('2', { mail: 'x' }), { code: 'unique-violation' })
})
