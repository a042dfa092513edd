/** The definitions of indexes, through a backup and a restore by value. */
import assert from 'node:assert/strict'
import { codecs, connectClient, words, type Client } from '../../client/index.ts'
import { createSimCluster } from '../../lab/index.ts'
import { utf8 } from '../../platform/base/index.ts'
import { restoreShardedPairs } from '../backup/formats/index.ts'
import { restoreOneSpace } from './index.ts'
import { operatorTest } from './operator.testkit.ts'

const BINARY = Uint8Array.of(0xff, 0xc3, 0x2f)

const deskOf = (client: Client) => client.space('desk', { kind: 'sharded' }).with<{ text: string; n: number }>({})

operatorTest('a restored sharded space has its indexes, whatever the bytes of their prefixes', async (operator) => {
  const { it, client, save, open } = operator
  await client.spaces.createSharded('desk', { splits: ['m/'] })
  for (const prefix of ['a/t/', 'é/', BINARY]) {
    const view = deskOf(client).with({ prefix, perPartition: false })
    await view.put('1', { text: 'Café', n: 1 })
    await view.index(['n']).build()
  }
  const tickets = deskOf(client).with({ prefix: 'a/t/', perPartition: true })
  await tickets.index([words(['text'])]).build()
  await tickets.index(['n']).drop()
  const listed = async (of: Client) =>
    (await deskOf(of).indexes()).map(({ prefix, prefixBytes, fields, state, entries }) => [
      prefixBytes === undefined ? prefix : [...prefixBytes],
      `${fields.join()} ${state === 'ready' ? entries : state}`,
    ])
  const before = await listed(client)
  const opened = await open(await save())

  const fresh = createSimCluster(it.simulation, 1, {}, [], 2)
  await it.until('it has a leader', () => fresh.leader() !== undefined)
  const restored = connectClient(opened.world, { endpoints: fresh.endpoints })
  await restored.maintenance.finishUpgrade()
  await restoreOneSpace({ ...opened, client: restored, addresses: fresh.endpoints, objects: undefined }, 'desk')
  assert.deepEqual(new Set(await listed(restored)), new Set(before))
  assert.deepEqual(before.at(-1), [[...BINARY], 'n 1'])
})

operatorTest('a restore keeps old duplicates and the constraint, and makes no new duplicate', async (operator) => {
  const { it, client, save, open } = operator
  await client.spaces.createSharded('desk', { splits: ['m/'] })
  for (const key of ['a/t/1', 'a/t/2']) await deskOf(client).put(key, { text: '', n: 1 })
  await deskOf(client)
    .with({ prefix: 'a/t/', perPartition: true, unique: [['n']] })
    .put('3', { text: '', n: 3 })
  const opened = await open(await save())

  const fresh = createSimCluster(it.simulation, 1, {}, [], 2)
  await it.until('it has a leader', () => fresh.leader() !== undefined)
  const restored = connectClient(opened.world, { endpoints: fresh.endpoints })
  await restored.maintenance.finishUpgrade()
  await restoreOneSpace({ ...opened, client: restored, addresses: fresh.endpoints, objects: undefined }, 'desk')
  await assert.rejects(deskOf(restored).put('a/t/4', { text: '', n: 3 }), { code: 'unique-violation' })

  const saved = [3, 5].map((n) => ({ key: utf8(`\x01a/t/lost${n}`), value: utf8(JSON.stringify({ n })) }))
  const duplicates: string[] = []
  await restoreShardedPairs(restored, 'desk', saved, duplicates)
  assert.match(duplicates.join('|'), /^cannot write "a\/t\/lost3"[^|]*$/)
  const keys = (await deskOf(restored).scan().all()).map(({ key }) => key)
  assert.deepEqual(keys, ['a/t/1', 'a/t/2', 'a/t/3', 'a/t/lost5'])
})

operatorTest(
  'a restored sharded space has its tables, and nothing of a tenant that was being deleted',
  async (operator) => {
    const { it, client, save, open } = operator
    await client.spaces.createSharded('desk', { splits: ['~b/'] })
    const notesOf = (of: Client) =>
      of.space('desk', { kind: 'sharded' }).table<{ text: string }>('notes', { perTenant: true, unique: [['text']] })
    const notes = Array.from({ length: 120 }, (_, n) => ({ text: `${n}`, padding: 'x'.repeat(33_000) }))
    await notesOf(client).of('a').insertMany(notes)
    await notesOf(client).of('b').insert({ text: 'stays' })
    const deleting = client.space('desk', { kind: 'sharded' }).tenant('a').delete()
    while ((await notesOf(client).of('a').first()) !== undefined);
    const opened = await open(await save())
    await deleting

    const fresh = createSimCluster(it.simulation, 1, {}, [], 2)
    await it.until('it has a leader', () => fresh.leader() !== undefined)
    const restored = connectClient(opened.world, { endpoints: fresh.endpoints })
    await restored.maintenance.finishUpgrade()
    await restoreOneSpace({ ...opened, client: restored, addresses: fresh.endpoints, objects: undefined }, 'desk')
    const left = await deskOf(restored).with({ codec: codecs.bytes }).scan({ prefix: '~a/', limit: 2 }).all()
    assert.deepEqual(
      left.map(({ key }) => key),
      ['~a/.deleted'],
    )
    await assert.rejects(notesOf(restored).of('a').insert({ text: 'late' }), { code: 'precondition-failed' })
    await assert.rejects(notesOf(restored).of('b').insert({ text: 'stays' }), { code: 'unique-violation' })
  },
)

operatorTest('a dropped table is restored into its sharded space', async ({ client, save, open }) => {
  await client.spaces.createSharded('desk', { splits: ['~b/', '~c/'] })
  const desk = client.space('desk', { kind: 'sharded' })
  const notes = desk.table<{ text: string }>('notes', { perTenant: true, unique: [['text']] })
  for (const tenant of ['a', 'b']) await notes.of(tenant).insert({ text: tenant })
  const opened = await open(await save())
  await desk.dropTable('notes')
  await restoreOneSpace(opened, 'desk')
  assert.equal(await notes.acrossTenants().count(), 2)
  await assert.rejects(notes.of('a').insert({ text: 'a' }), { code: 'unique-violation' })
})

operatorTest('a strong space that is restored by value has its indexes and constraints', async (operator) => {
  const { it, client, save, open, lines } = operator
  const usersOf = (of: Client) =>
    of.table<{ email: string; name: string }>('users', { unique: [['email']], indexes: [['name']], search: ['name'] })
  const viewOf = (of: Client) => of.with<{ n: number }>({ prefix: BINARY })
  await usersOf(client).insert({ email: 'a', name: 'Ann' })
  for (const key of ['1', '2']) await viewOf(client).put(key, { n: 1 })
  await viewOf(client).index(['n']).constrain()
  await viewOf(client).index(['n']).build()
  const opened = await open(await save())

  const fresh = createSimCluster(it.simulation, 1, {}, [], 2)
  await it.until('it has a leader', () => fresh.leader() !== undefined)
  const restored = connectClient(opened.world, { endpoints: fresh.endpoints })
  await restored.maintenance.finishUpgrade()
  await restoreOneSpace({ ...opened, client: restored, addresses: fresh.endpoints, objects: undefined }, 'default')
  assert.match(lines.join(), /restored by value/)
  assert.deepEqual(await restored.indexes(), await client.indexes())
  await assert.rejects(viewOf(restored).put('3', { n: 1 }), { code: 'unique-violation' })
})
