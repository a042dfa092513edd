/** The servers keep a field unique for every writer, and for an undo (QUERY-16). */
import assert from 'node:assert/strict'
import { enableAuth } from '../../../lab/scenarios/mixed/users.ts'
import { text } from '../../../platform/base/index.ts'
import { connectClient, type Client, type View } from '../../index.ts'
import { numbers } from '../../queue/workers.testkit.ts'
import { clusterTest } from '../../simulated.testkit.ts'

type User = { email?: string | null; visits?: number }

const TAKEN = { code: 'unique-violation' }
const usersOf = (client: Client): View<User> => client.with<User>({ prefix: 'u/', unique: [['email']] })
const plainOf = (client: Client): View<User> => client.with<User>({ prefix: 'u/' })
const emailsOf = async (client: Client): Promise<string> =>
  (await plainOf(client).scan().all()).map(({ key, value }) => `${key}=${value.email}`).join()

clusterTest('a writer without the option cannot store a duplicate', async (scene) => {
  const { simulation, cluster } = scene
  const [ann, bob] = scene.clients
  await usersOf(ann).put('a', { email: 'x' })
  const plain = plainOf(bob)
  const details = { field: 'email', key: 'u/b', otherKey: 'u/a' }
  await assert.rejects(bob.put('u/b', '{"email":"x"}'), { ...TAKEN, details })
  await assert.rejects(bob.writeMany([plain.op.put('c', { email: 'y' }), plain.op.put('z', { email: 'x' })]), TAKEN)
  const nested = bob
    .txn()
    .if(plain.when('a').missing())
    .else(plain.op.put('b', { email: 'x' }))
  await assert.rejects(bob.txn().do(bob.queue('mails').op.push(1), nested.nested()).commit(), TAKEN)
  await bob.writeMany([plain.op.put('c', { email: 'y' }), plain.op.put('d', {}), plain.op.put('e', { email: null })])
  await bob.writeMany([plain.op.put('a', { email: 'y' }), plain.op.put('c', { email: 'x' }), plain.op.put('f', {})])
  assert.equal(await emailsOf(ann), 'a=y,c=x,d=undefined,e=null,f=undefined')

  for (const server of cluster.servers) server.crash({ keepWrites: true, silent: false })
  for (const server of cluster.servers) server.start()
  await simulation.sleep(5_000)
  // A write on the dead connection would have an unknown outcome.
  await plain.get('a')
  await assert.rejects(plain.put('b', { email: 'x' }), TAKEN)
  assert.deepEqual(cluster.problems, [])
})

clusterTest('old duplicates stay editable, and only a drop lifts a constraint', async ({ clients: [ann, bob] }) => {
  const [users, plain] = [usersOf(ann), plainOf(bob)]
  for (const key of ['a', 'b']) await plain.put(key, { email: 'x' })
  await assert.rejects(users.index(['email']).build(), { ...TAKEN, message: /"u\/a" and "u\/b"/ })
  assert.equal((await bob.indexes())[0]?.isUnique, true)
  await plain.put('b', { email: 'x', visits: 1 })
  await assert.rejects(plain.put('c', { email: 'x' }), TAKEN)

  await plain.index(['email']).drop()
  await plain.put('c', { email: 'x' })
  await plain.index(['email']).build()
  await plain.put('d', { email: 'x' })
  // The view remembers nothing that the drop could outdate.
  await assert.rejects(users.put('e', { email: 'x' }), TAKEN)
  await assert.rejects(plain.put('e', { email: 'x' }), TAKEN)
})

clusterTest('an edit of any field of a unique list is checked, also around an array', async ({ clients }) => {
  const [ann, bob] = clients
  const taken = { site: 'a', tags: ['x'], year: 1 }
  await ann.with({ prefix: 'p/', unique: [['site', 'tags[]', 'year']] }).put('taken', taken)
  const plain = bob.with({ prefix: 'p/' })
  for (const other of [{ site: 'b' }, { tags: ['y'] }, { year: 2 }]) {
    await plain.put('edited', { ...taken, ...other })
    await assert.rejects(plain.put('edited', taken), TAKEN, JSON.stringify(other))
  }
})

clusterTest('no duplicate slips in while the index is built', async ({ clients: [ann, bob] }) => {
  const plain = plainOf(bob)
  await bob.writeMany(numbers(3_000).map((n) => plain.op.put(`n${n}`, { email: n })))
  await plainOf(ann).index(['email']).constrain()
  assert.equal((await bob.indexes())[0]?.state, 'building')
  await assert.rejects(plain.put('a', { email: '999' }), TAKEN)
})

clusterTest('long values and oversized arrays are compared whole', async ({ clients: [ann, bob] }) => {
  const plain = bob.with<{ ids: unknown[] }>({ prefix: 'l/' })
  const many = Array.from({ length: 2_001 }, (_, i) => i)
  await plain.put('old', { ids: many })
  await ann.with({ prefix: 'l/', unique: [['ids[]']] }).put('a', { ids: ['a'] })
  await assert.rejects(plain.put('b', { ids: [2_000] }), TAKEN)
  await assert.rejects(plain.put('b', { ids: many.map((i) => -1 - i) }), { code: 'invalid-request' })
  await plain.put('old', { ids: many.toReversed() })
  const long = 'x'.repeat(3_000)
  for (const n of numbers(10)) await plain.put(n, { ids: [long + n] })
  await assert.rejects(plain.put('b', { ids: [`${long}9`] }), TAKEN)
})

clusterTest('the error names the other record only to a user who may read it', async (scene) => {
  const [ann] = scene.clients
  await usersOf(ann).put('secret', { email: 'x' })
  await ann.users.roles.add('own')
  await ann.users.roles.allow('own', 'readwrite', { prefix: 'u/b' })
  await ann.users.add('bea', 'bea')
  await ann.users.grant('bea', 'own')
  await enableAuth(ann)
  const auth = { username: 'bea', password: 'bea' }
  const bea = connectClient(scene.simulation.process('bea').world, { endpoints: scene.cluster.endpoints, auth })
  const redacted = { ...TAKEN, message: /another record$/, details: { field: 'email', key: 'u/b' } }
  await assert.rejects(plainOf(bea).put('b', { email: 'x' }), redacted)
})

clusterTest('every shard checks a tenant’s fields, also across partition keys', async ({ clients: [ann, bob] }) => {
  await ann.spaces.createSharded('wide', { splits: ['m'] })
  const tenant = ann
    .space('wide', { kind: 'sharded' })
    .with({ prefix: 'a/u/', perPartition: true, unique: [['email']] })
  await tenant.put('1', { email: 'x' })
  const space = bob.space('wide', { kind: 'sharded' })
  await space.put('z/u/1', '{"email":"x"}')
  await assert.rejects(space.put('z/u/2', '{"email":"x"}'), TAKEN)
  const across = async (key: string): Promise<unknown> =>
    space.txn({ acrossPartitions: true }).do(space.op.put('a/n', '1'), space.op.put(key, '{"email":"x"}')).commit()
  await assert.rejects(across('z/u/2'), { code: 'invalid-request', message: /unique email/ })
  await across('z/u/1')
})

clusterTest('an undo reverts swaps and chains, and leaves a duplicate as a conflict', async ({ clients: [ann] }) => {
  const users = usersOf(ann)
  const keys = numbers(250).map((n) => n.padStart(3, '0'))
  const { revision } = await ann.writeMany(keys.map((key) => users.op.put(key, { email: key })))
  const expected = await emailsOf(ann)
  // Each of these lies in another transaction of the undo than the record that has its value.
  const [a = '', b = '', c = '', d = '', e = '', f = '', g = ''] = [0, 120, 240, 1, 121, 241, 5].map((at) => keys[at])
  const moves = { [a]: b, [b]: c, [c]: a, [d]: 'new', [e]: d, [f]: e, [g]: 'other' }
  await ann.transact((tx) => tx.do(...keys.map((key) => users.op.put(key, { email: moves[key] ?? key, visits: 1 }))))
  const { revision: untilRevision } = await ann.put('mark', '')
  await users.put('later', { email: g })

  const { reverted, conflicts, failed } = await ann.undo({ prefix: 'u/', revision, untilRevision })
  assert.deepEqual([reverted, conflicts.map((key) => text(key)), failed], [249, [`u/${g}`], []])
  assert.equal(await emailsOf(ann), `${expected.replace(`${g}=${g}`, `${g}=other`)},later=${g}`)
})
