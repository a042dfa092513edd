/** What no writer can do to a table: raw writes, undo, a new constraint, a deleted tenant, a drop. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { text } from '../../platform/base/index.ts'
import { fillStore, SMALL_QUOTA } from '../full-store.testkit.ts'
import { codecs, type Client } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { idsOf } from './invoices.testkit.ts'

const INVALID = { code: 'invalid-request' }
const REFUSED = { code: 'precondition-failed' }
const notesOf = (client: Client) => client.table<{ n?: number }>('notes', { perTenant: true })
const revisionOf = async (client: Client) => (await client.range({ key: 'any' })).header?.revision ?? 0
const keysOf = async (client: Client) => (await client.range({ prefix: '~' })).kvs.map(({ key }) => text(key))

clusterTest('the servers reject a value that is no record of its key, from any client', async ({ clients }) => {
  const [ann, bob] = clients
  await notesOf(ann).of('a/b').put('1', { n: 1 })
  const [key, raw] = ['~a%2Fb/~notes/1', bob.with({ codec: codecs.text })]
  const details = { table: 'notes', id: '1' }
  for (const value of [
    '',
    'text',
    '7',
    'null',
    '[]',
    '{"n":',
    '{"id":"2"}',
    '{"id":1}',
    '{"tenant":"a%2Fb"}',
    '{"~v":"1"}',
    '{"~v":-1}',
  ]) {
    const error = await bob.put(key, value).then(String, (thrown) => thrown)
    assert.deepEqual(
      [error.code, error.details.table, error.details.id],
      [INVALID.code, ...Object.values(details)],
      value,
    )
    await assert.rejects(bob.txn().do(raw.op.put('other', ''), raw.op.put(key, value)).commit(), INVALID)
  }
  assert.deepEqual([await bob.get('other'), await notesOf(ann).of('a/b').get('1')], [undefined, { id: '1', n: 1 }])
  await bob.put(key, '{"id":"1","tenant":"a/b","n":2}')
  for (const ordinary of ['~a/~other/1', '~/~notes/1', '~a/notes/1', '~a/~notes', '~']) await bob.put(ordinary, 'text')
})

clusterTest('a declaration can only grow, until its table is dropped', async ({ clients: [ann, bob] }) => {
  const notes = ann.table('notes', { perTenant: true, unique: [['n']], indexes: [['m']] })
  for (const tenant of ['a', 'b']) await notes.of(tenant).insertMany([{ n: 1 }, { n: 2 }])
  await ann.table('kept').put('1', {})
  const key = '~~/tables/notes'
  const [, stored = assert.fail()] = await ann.tables()
  const lease = await bob.grantLease(60)
  const writes = [
    () => bob.deleteRange({ key }),
    () => bob.deleteRange({ prefix: '' }),
    () => bob.put(key, 'text'),
    () => bob.put(key, JSON.stringify({ ...stored, unique: [] })),
    () => bob.put(key, JSON.stringify({ ...stored, perTenant: false })),
    () => bob.put(key, JSON.stringify(stored), { lease }),
  ]
  for (const write of writes) await assert.rejects(write(), { ...INVALID, message: /skein table drop/ })
  assert.equal(await notes.acrossTenants().count(), 4)

  assert.deepEqual([await bob.dropTable('notes'), await bob.dropTable('notes')], [true, false])
  assert.deepEqual(await keysOf(bob), ['~/~kept/1', '~~/tables/kept'])
  await assert.rejects(notes.of('a').put('1', {}), { ...REFUSED, message: /has been dropped/ })
  await bob.table('notes').insertMany([{ n: 1 }, { n: 1 }])
  await assert.rejects(bob.put('~/~notes/1', 'text'), INVALID)
})

clusterTest('the leader guards a table that was declared as a plain key', async ({ clients: [ann], simulation }) => {
  await ann.put('~/~notes/broken', 'text')
  await ann.put('~~/tables/notes', '{"name":"notes","perTenant":false,"indexes":[],"unique":[],"search":[]}')
  await simulation.sleep(100)
  await assert.rejects(ann.put('~/~notes/1', 'text'), INVALID)
  assert.equal(await ann.table('notes').delete('broken'), true)
})

clusterTest('a deleted tenant takes no write until it is reopened', async ({ clients: [ann, bob] }) => {
  const notes = notesOf(ann).of('a')
  await notes.put('1', {})
  await bob.tenant('a').delete()
  const writes = [
    () => notes.put('2', {}),
    () => ann.transact(async (tx) => tx.do(notes.op.insert({}))),
    () => ann.table('later', { perTenant: true }).of('a').insert({}),
    () => bob.put('~a/~notes/2', '{}'),
  ]
  for (const write of writes) await assert.rejects(write(), { ...REFUSED, hint: /reopen/ })
  await notesOf(ann).of('a2').put('1', {})
  await bob.tenant('a').delete()
  await bob.tenant('a').reopen()
  await notes.put('3', {})
  assert.equal(idsOf(await notes.scan().all()), '3')
})

clusterTest('an undo restores a whole tenant or refuses, and keeps declarations', async ({ clients: [ann, bob] }) => {
  const notes = notesOf(ann).of('a')
  await notes.insertMany(Array.from({ length: 300 }, (_, n) => ({ n })))
  const revision = await revisionOf(ann)
  await ann.tenant('a').delete()
  await ann.table('later').put('1', {})
  await assert.rejects(bob.undo({ prefix: '~a/', revision: revision + 2 }), {
    ...REFUSED,
    message: /was being deleted/,
  })
  await assert.rejects(bob.undo({ prefix: '~a/', revision, untilRevision: revision + 2 }), /is being deleted/)
  await assert.rejects(bob.undo({ prefix: '~a/~notes/', revision }), { ...REFUSED, hint: /"~a\/"/ })
  await assert.rejects(bob.undo({ key: '~a/', rangeEnd: '~a/~m', revision }), REFUSED)
  assert.equal(await notes.count(), 0)

  const { failed, conflicts } = await bob.undo({ prefix: '~', revision })
  assert.deepEqual([failed, conflicts, await notes.count()], [[], [], 300])
  assert.deepEqual(
    (await bob.tables()).map(({ name }) => name),
    ['later', 'notes'],
  )
  await notes.insert({})
})

clusterTest('an undo brings a dropped table back, with its constraint', async ({ clients: [ann, bob] }) => {
  const usersOf = (client: Client) => client.table('users', { unique: [['mail']] })
  await usersOf(ann).put('1', { mail: 'a' })
  const revision = await revisionOf(ann)
  await ann.dropTable('users')
  assert.deepEqual((await ann.undo({ prefix: '~', revision })).failed, [])
  assert.equal((await usersOf(bob).where({ mail: 'a' }).first())?.id, '1')
  await assert.rejects(bob.table('users').put('2', { mail: 'a' }), { code: 'unique-violation' })
})

clusterTest('a constraint over duplicates is refused, while reads and deletes repair them', async ({ clients }) => {
  const [ann, bob] = clients
  const old = ann.table('users')
  await old.insertMany(['a', 'a', 'b'].map((mail, n) => ({ id: `${n}`, mail })))
  const users = bob.table('users', { unique: [['mail']] })
  const refused = { code: 'unique-violation', message: /mail cannot become unique in the table users: .*"0" and "1"/ }
  for (const call of [() => users.put('3', { mail: 'c' }), () => users.migrated()])
    await assert.rejects(call(), refused)
  assert.deepEqual((await ann.tables())[0]?.unique, [])
  await old.put('3', { mail: 'b' })
  assert.equal(await users.where({ mail: 'b' }).count(), 2)
  for (const id of ['1', '3']) await users.delete(id)
  await users.migrated()
  await assert.rejects(old.put('4', { mail: 'a' }), { code: 'unique-violation' })
  const { details } = await users.put('4', { mail: 'a' }).catch((thrown) => thrown)
  assert.deepEqual([details.table, details.id, details.otherId, details.field], ['users', '4', '0', 'mail'])
})

clusterTest('a schema’s new transform misleads no query and no constraint', async ({ clients: [ann, bob] }) => {
  await ann.table('users', { unique: [['mail']] }).put('1', { mail: 'Ann', n: 1 })
  const users = bob.table('users', {
    schema: z.object({ mail: z.string().toLowerCase(), n: z.number() }),
    unique: [['mail']],
  })
  const refused = { code: 'codec-failed', message: /record "1" of the table users: the schema changes its stored mail/ }
  await assert.rejects(users.where({ mail: 'ann' }).count(), refused)
  await assert.rejects(users.insert({ mail: 'ann', n: 2 }), refused)
  await users.insert({ mail: 'bob', n: 2 })
  assert.deepEqual([await users.where({ n: 1 }).count(), await users.where({ mail: 'bob' }).count()], [1, 1])
  await users.patch('1', {})
  assert.equal(await users.where({ mail: 'ann' }).count(), 1)
})

clusterTest(
  'a release with a new index reads and deletes on a full store',
  async ({ clients: [ann, bob] }) => {
    await ann.table('notes').insertMany([1, 2].map((n) => ({ id: `${n}`, n })))
    await fillStore(ann)
    const notes = bob.table('notes', { indexes: [['n']], unique: [['m']] })
    assert.deepEqual([await notes.get('1'), await notes.where({ n: 2 }).count()], [{ id: '1', n: 1 }, 1])
    assert.equal(await notes.delete('1'), true)
    await assert.rejects(notes.put('3', {}), { code: 'quota-exceeded' })
  },
  SMALL_QUOTA,
)

clusterTest('every shard has the checks, also a child and in a commit across partition keys', async ({ clients }) => {
  const [ann, bob] = clients
  await ann.spaces.createSharded('app', { splits: ['~m/'] })
  const app = bob.space('app', { kind: 'sharded' })
  await ann.space('app', { kind: 'sharded' }).table('notes', { perTenant: true }).of('a').put('1', {})
  await ann.spaces.split('app', '~f/')
  for (const tenant of ['a', 'g', 'z']) await assert.rejects(app.put(`~${tenant}/~notes/2`, 'text'), INVALID)
  const across = app.transact(async (tx) => tx.do(app.op.put('a/1', ''), app.op.put('~g/~notes/2', 'text')), {
    acrossPartitions: true,
  })
  await assert.rejects(across, { ...INVALID, message: /no JSON object/ })
  assert.equal(await app.get('a/1'), undefined)
})

clusterTest('the clean-up of a deleted tenant’s other keys does not reopen it', async ({ clients: [ann] }) => {
  const [notes, tenant] = [notesOf(ann).of('a'), ann.tenant('a')]
  await notes.put('1', {})
  await ann.put('~a/settings', 'x')
  await tenant.delete()
  assert.equal(await ann.with({ codec: codecs.text }).deleteMany({ prefix: tenant.prefix }), 1)
  await assert.rejects(notes.put('2', {}), REFUSED)
})

clusterTest('a refused declaration leaves no constraint, and a drop no index', async ({ clients: [ann, bob] }) => {
  const old = ann.table('users')
  await old.insertMany([1, 2].map((a) => ({ a, b: 1 })))
  await assert.rejects(bob.table('users', { unique: [['a'], ['b']] }).migrated(), { code: 'unique-violation' })
  await old.insert({ a: 1 })
  await bob.dropTable('users')
  assert.deepEqual(
    (await bob.indexes()).filter(({ state }) => state !== 'dropped'),
    [],
  )
})

clusterTest('records from before the checks are repaired, and dropped', async ({ clients: [ann], simulation }) => {
  await ann.put('~a/~notes/broken', 'text')
  await ann.put('~b/~notes/7', '{"id":7,"tenant":"c","n":1,"kept":1}')
  await ann.put('~~/tables/notes', '{"name":"notes","perTenant":true,"indexes":[],"unique":[],"search":[]}')
  await ann.put('~~/tables/other', 'text')
  await simulation.sleep(100)
  await ann
    .table('notes', { schema: z.object({ n: z.number() }), perTenant: true })
    .of('b')
    .patch('7', { n: 2 })
  assert.deepEqual(await ann.table('notes', { perTenant: true }).of('b').get('7'), { id: '7', n: 2, kept: 1 })
  assert.equal((await ann.tables()).length, 1)
  await ann.dropTable('notes')
  assert.deepEqual(await keysOf(ann), ['~~/tables/other'])
})

clusterTest('an undo puts no record into the next table of its name', async ({ clients: [ann] }) => {
  const withMigration = (name: string) => ann.table('notes', { migrations: [{ name, fields: [], up: (old) => old }] })
  await withMigration('first').put('1', {})
  const revision = await revisionOf(ann)
  await ann.dropTable('notes')
  await withMigration('other').migrated()
  await assert.rejects(ann.undo({ prefix: '~/', revision }), { ...REFUSED, message: /other migrations/ })
})

clusterTest('a client from before a drop writes nothing into another table of that name', async ({ clients }) => {
  const [ann, bob] = clients
  const migrationsOf = (name: string) => [{ name, fields: [name], up: (old: object) => ({ ...old, [name]: true }) }]
  const stale = ann.table('notes', { migrations: migrationsOf('first') })
  await stale.put('1', {})
  await bob.dropTable('notes')
  await bob.table('notes').put('lagging', {})
  const next = bob.table('notes', { migrations: migrationsOf('other') })
  await next.put('2', {})
  const refusal = { ...INVALID, message: /has the migration other where this client declares first/ }
  await assert.rejects(stale.migrated(), refusal)
  await assert.rejects(stale.put('3', {}), refusal)
  assert.deepEqual(idsOf(await next.where({ other: true }).scan().all()), '2,lagging')

  const shared = ann.table('plans')
  await shared.put('1', {})
  await bob.dropTable('plans')
  await bob.table('plans', { perTenant: true }).of('a').put('1', {})
  await assert.rejects(shared.put('2', {}), { ...INVALID, message: /is declared with perTenant/ })
  assert.equal(await bob.get('~/~plans/2'), undefined)
})

clusterTest('a running client continues after the undo of a drop', async ({ clients: [ann, bob], simulation }) => {
  const notes = ann.table('notes', { migrations: [{ name: 'same', fields: [], up: (old) => old }] })
  await notes.put('1', {})
  const revision = await revisionOf(ann)
  await bob.dropTable('notes')
  await bob.undo({ prefix: '~', revision })
  await simulation.sleep(1_000)
  await Promise.all([notes.put('2', {}), notes.insert({ id: '3' }), ann.transact((tx) => tx.do(notes.op.put('4', {})))])
  assert.deepEqual(idsOf(await notes.scan().all()), '1,2,3,4')
})

clusterTest('the undo of a drop restores duplicates from after a constraint’s removal', async ({ clients }) => {
  const [ann, bob] = clients
  await ann.table('users', { unique: [['mail']] }).put('1', { mail: 'a' })
  for (const { fields } of await ann.indexes())
    await ann
      .with({})
      .index(fields as never)
      .drop()
  await bob.table('users').put('2', { mail: 'a' })
  const revision = await revisionOf(ann)
  await bob.dropTable('users')
  assert.deepEqual((await bob.undo({ prefix: '~', revision })).conflicts, [])
  assert.equal(await bob.table('users').where({ mail: 'a' }).count(), 2)
})

clusterTest('a transaction is refused for any of its tenants, and reopen waits for a deletion', async ({ clients }) => {
  const [ann, bob] = clients
  const [notes, raw] = [notesOf(ann), bob.with({ codec: codecs.text })]
  await notes.of('b').insertMany(Array.from({ length: 600 }, () => ({})))
  const deleting = ann.tenant('b').delete()
  while ((await bob.get('~b/~')) === undefined);
  await assert.rejects(bob.txn().do(raw.op.put('~a/~notes/1', '{}'), raw.op.put('~b/~notes/1', '{}')).commit(), REFUSED)
  await bob.tenant('b').reopen()
  await notes.of('b').put('1', {})
  await deleting
  assert.equal(await notes.acrossTenants().count(), 1)
})

clusterTest('a drop removes more records than one batch has', async ({ clients: [ann, bob] }) => {
  await notesOf(ann)
    .of('a')
    .insertMany(Array.from({ length: 600 }, () => ({})))
  await ann.dropTable('notes')
  assert.deepEqual(await keysOf(ann), [])
  await assert.rejects(bob.put('~a/~notes/1', '{}'), REFUSED)
})

clusterTest('a duplicate that arrives while a constraint is added never stays under it', async (scene) => {
  const [ann, bob] = scene.clients
  const outcomes = new Set<boolean>()
  for (let calls = 0; outcomes.size < 2; calls++) {
    const [old, name] = [ann.table(`users${calls}`), `users${calls}`]
    await old.put('1', { mail: 'a' })
    const adding = bob
      .table(name, { unique: [['mail']] })
      .migrated()
      .then(
        () => true,
        () => false,
      )
    for (let left = calls; left > 0; left--) await old.get('1')
    const isAccepted = await old.put('2', { mail: 'a' }).then(
      () => true,
      () => false,
    )
    assert.equal(await adding, !isAccepted, `after ${calls} calls`)
    if (isAccepted) await old.put('3', { mail: 'a' })
    outcomes.add(isAccepted)
  }
})
