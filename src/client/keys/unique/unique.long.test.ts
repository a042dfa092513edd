/** Unique fields on every write path of a view, in a simulated cluster. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { enableAuth } from '../../../lab/scenarios/mixed/users.ts'
import type { SkeinError } from '../../../platform/base/index.ts'
import { codecs, connectClient, lower, type Client, type View } from '../../index.ts'
import { numbers, queueOf, workOff } from '../../queue/workers.testkit.ts'
import { clusterTest as newestTest, type Scene } from '../../simulated.testkit.ts'
import { withoutConstraints } from './guards.testkit.ts'

type User = { email?: string | null; visits?: number }

const TAKEN = { code: 'unique-violation' }
const usersOf = (client: Client): View<User> => client.with<User>({ prefix: 'u/', unique: [[lower('email')]] })
const emailsOf = async (client: Client): Promise<string> =>
  (await usersOf(client).scan().all()).map(({ key, value }) => `${key}=${value.email}`).join()

/** For a user who may not change the index, the client's guards do the servers' work. */
function guardsTest(name: string, tell: (scene: Scene) => Promise<void>): void {
  newestTest(name, async (scene) => withoutConstraints(async () => tell(scene)))
}

function clusterTest(name: string, tell: (scene: Scene) => Promise<void>): void {
  guardsTest(name, tell)
  newestTest(`${name}, with the servers checking`, tell)
}

clusterTest('every write of a view refuses a duplicate, and writes nothing', async ({ clients: [ann], callsOf }) => {
  const users = usersOf(ann)
  await users.put('a', { email: 'ann@x' })
  const twin = { email: 'ANN@x' }
  const put = users.op.put('b', twin)
  const other = ann.with({}).op.put('other', 1)
  const mails = ann.queue<string>('mails')
  const untouched = { type: 'put', put: { key: 'u/a', value: '', lease: 0n, ignoreValue: true } } as never
  await assert.rejects(users.put('b', twin), { ...TAKEN, details: { field: 'email', key: 'u/b', otherKey: 'u/a' } })
  for (const write of [
    async () => users.put('b', twin, { ttlSeconds: 60 }),
    async () => users.put('b', twin, { keepTtl: true }),
    async () => users.with({ prefix: 'nested/', unique: [] }).put('b', twin),
    async () => users.with({ codec: codecs.text }).put('b', JSON.stringify(twin)),
    async () => users.update('b', () => twin),
    async () => ann.writeMany([other, put]),
    async () => ann.txn().do(other, mails.op.push('hello'), put).commit(),
    async () => ann.txn().if(users.when('a').missing()).else(other, put).commit(),
    async () => ann.txn({ compare: [], success: [other.request, put.request], failure: [] }),
    async () => ann.txn({ compare: [], success: [untouched, put.request], failure: [] }),
    async () => ann.transact((tx) => tx.do(other, put)),
    async () => ann.transact((tx) => tx.do(users.op.put('b', {}), users.op.put('b', twin, { keepTtl: true }))),
    async () => ann.transact((tx) => tx.do(users.op.put('c', { email: 'new' }), users.op.put('d', { email: 'New' }))),
  ])
    await assert.rejects(write, TAKEN, String(write))
  assert.deepEqual([await emailsOf(ann), await ann.get('other'), await mails.size()], ['a=ann@x', undefined, 0])

  await ann.writeMany([{}, {}, { email: null }, { email: null }].map((user, i) => users.op.put(`${i}`, user)))
  assert.deepEqual(await callsOf(async () => users.put('b', { email: 'bob@x' })), ['KV/Txn'])
  assert.deepEqual(await callsOf(async () => users.put('b', { email: 'Bob@x', visits: 1 })), ['KV/Txn'])
  assert.equal((await users.put('b', {}, { previous: true })).previous?.value.visits, 1)
  const future = { type: 'range', range: { ...(users.op.get('a').request as { range: object }).range, revision: 1e9 } }
  const reading = { compare: [], success: [users.op.put('e', { email: 'e' }).request, future as never], failure: [] }
  await assert.rejects(ann.txn(reading), { code: 'future-revision' })
})

clusterTest('mistakes in unique are refused', async ({ clients: [ann] }) => {
  const INVALID = { code: 'invalid-request' }
  // @ts-expect-error No such field.
  ann.with<User>({ prefix: 'u/', unique: [['mail']] })
  for (const unique of [true, 'email', ['email'], [[]], [['a', 'a']], [[1]]])
    assert.throws(() => ann.with({ prefix: 'u/', unique: unique as never }), INVALID)
  assert.throws(() => ann.with({ codec: codecs.text, unique: [['a' as never]] }), INVALID)
  assert.throws(() => ann.space('wide', { kind: 'sharded' }).with({ unique: [['a']] }), { code: 'space-kind' })
  for (const email of [['a'], { a: 1 }]) await assert.rejects(usersOf(ann).put('a', { email } as never), INVALID)
  const nested = ann.with({ prefix: 'n/', unique: [['emails.address']] })
  await assert.rejects(nested.put('a', { emails: [{ address: 'x' }] }), { ...INVALID, message: /inside an array/ })
  const lists = ann.with<{ ids: number[] }>({ prefix: 'l/', unique: [['ids[]']] })
  const ids = Array.from({ length: 101 }, (_, i) => i)
  await assert.rejects(lists.put('a', { ids }), INVALID)
  await lists.put('a', { ids: ids.slice(1) })
  await assert.rejects(lists.put('b', { ids: [0, 100] }), TAKEN)
})

clusterTest('of the writers that race for a value, exactly one gets it', async ({ clients }) => {
  const racing = clients.flatMap((client, c) => {
    const users = usersOf(client)
    return ['x', 'y', 'z'].flatMap((email) => [
      users.put(`${email}-put${c}`, { email }),
      users.update(`${email}-update${c}`, () => ({ email })),
      client.transact((tx) => tx.do(users.op.put(`${email}-first${c}`, { email }))),
      client.transact((tx) => tx.do(users.op.put(`${email}-second${c}`, { email }))),
    ])
  })
  const outcomes = await Promise.allSettled(racing)
  const codes = outcomes.flatMap((outcome) =>
    outcome.status === 'rejected' ? (outcome.reason as SkeinError).code : [],
  )
  assert.deepEqual(codes, Array(21).fill(TAKEN.code))
  assert.equal((await usersOf(clients[0]).scan().all()).length, 3)
})

clusterTest(
  'a transaction can swap and rotate values, and a busy holder delays no rejection',
  async ({ clients: [ann, bob] }) => {
    const users = usersOf(ann)
    const keys = Array.from({ length: 100 }, (_, i) => `${i}`)
    await ann.writeMany(keys.map((key) => users.op.put(key, { email: key })))
    await ann.transact(async (tx) => {
      const found = await tx.getMany(users, keys)
      tx.do(...keys.map((key, i) => users.op.put(key, found[(i + 1) % keys.length] ?? {})))
    })
    assert.equal((await users.get('99'))?.value.email, '0')
    const busy = { isOn: true }
    const editing = [1, 2, 3].map(async () => {
      while (busy.isOn) await usersOf(bob).put('99', { email: '0' })
    })
    await assert.rejects(users.put('new', { email: '0' }, { timeoutMs: 200 }), TAKEN)
    busy.isOn = false
    await Promise.all(editing)
  },
)

clusterTest('a value that moves to a third record during a transfer is not given twice', async (scene) => {
  const [ann, bob] = scene.clients
  const [users, others] = [usersOf(ann), usersOf(bob)]
  for (let delayMs = 0; delayMs < 8; delayMs += 0.5) {
    await users.deleteRange({})
    await users.put('holder', { email: 'x' })
    const transfer = async ({ op, txn }: View<User>, key: string): Promise<unknown> =>
      txn()
        .do(op.delete('holder'), op.put(key, { email: 'x' }))
        .commit()
    await Promise.allSettled([
      transfer(users, 'a'),
      scene.simulation.sleep(delayMs).then(async () => transfer(others, 'b')),
    ])
    assert.match(await emailsOf(ann), /^[ab]=x$/)
  }
})

clusterTest('a duplicate fails only its own job or step', async ({ simulation, clients: [ann] }) => {
  const users = usersOf(ann)
  const queue = ann.queue<{ how: string; email: string }>('sign-ups')
  const ways = ['returned', 'complete', 'transact', 'step']
  const signUps = ways.flatMap((how) => ['1', '1', '2', '3', '3'].map((n) => ({ how, email: how + n })))
  await queue.pushMany(signUps, { attempts: 1 })
  const caught: unknown[] = []
  const worker = queue.work(
    async (job) => {
      const { how, email } = job.value
      const put = users.op.put(job.id, { email })
      if (how === 'returned') return [put]
      if (how === 'complete') await job.complete(put)
      else if (how === 'transact') await job.transact((tx) => tx.do(put))
      else {
        const save = async (step: Parameters<Parameters<typeof job.step>[1]>[0]): Promise<unknown> =>
          step.transact((tx) => tx.do(put)).catch((error: SkeinError) => caught.push(error.code))
        await job.step('save', save)
      }
      return undefined
    },
    { concurrency: 2, onError: () => undefined },
  )
  while ((await queue.size()) > 0) await simulation.sleep(100)
  await worker.stop()
  const emails = (await users.scan().all()).map(({ value }) => value.email ?? '')
  assert.deepEqual(emails.toSorted(), [...new Set(signUps.map(({ email }) => email))].toSorted())
  assert.deepEqual([(await queue.counts()).dead, caught], [6, [TAKEN.code, TAKEN.code]])
})

guardsTest(
  'build names the duplicates of other writers and of an undo, which block no other edit',
  async ({ clients: [ann] }) => {
    const users = usersOf(ann)
    const raw = ann.with<User>({ prefix: 'u/' })
    await ann.writeMany(Array.from({ length: 1_002 }, (_, i) => raw.op.put(`n${i}`, { email: i < 3 ? null : `a${i}` })))
    const { revision } = await users.put('ann', { email: 'x' })
    await users.index([lower('email')]).build()
    await users.delete('ann')
    await users.put('bob', { email: 'x' })
    await ann.undo({ prefix: 'u/ann', revision })
    await raw.put('cy', { email: 'X' })
    await raw.put('twin', { email: 'a999' })
    const message = /equal in "u\/n999" and "u\/twin"; "u\/ann" and "u\/bob" and "u\/cy"$/
    await assert.rejects(users.index([lower('email')]).build(), { ...TAKEN, message })
    await raw.index([lower('email')]).build()
    await users.update('cy', (user) => ({ ...user, visits: 1 }))
    await ann.writeMany(['ann', 'bob'].map((key) => users.op.put(key, { email: 'x', visits: 2 })))
    await assert.rejects(users.put('dee', { email: 'x' }), TAKEN)
    await ann.transact((tx) => tx.do(users.op.deleteRange({ to: 'd' }), users.op.put('dee', { email: 'x' })))
    await users.delete('twin')
    await users.index([lower('email')]).build()
  },
)

clusterTest('without a ready index, a unique write waits or rejects', async ({ clients: [ann] }) => {
  const users = usersOf(ann)
  await ann.put('u/old', '{"email":"x"}')
  await assert.rejects(users.put('a', { email: 'x' }), TAKEN)
  await users.index([lower('email')]).drop()
  const beside = ann.transact((tx) => tx.do(ann.with({}).op.put('other', 1)))
  await assert.rejects(
    ann.transact((tx) => tx.do(users.op.put('a', { email: 'y' }))),
    { code: 'index-unavailable' },
  )
  await beside
  assert.equal(await emailsOf(ann), 'old=x')
})

guardsTest('a schema cannot hide a duplicate', async ({ clients: [ann] }) => {
  await ann.put('u/old', '{"email":"Ann@x"}')
  const codec = codecs.json(z.object({ email: z.string().toLowerCase() }))
  const users = ann.with({ prefix: 'u/', codec, unique: [['email']] })
  await assert.rejects(users.put('a', { email: 'Bob@x' }), { code: 'codec-failed' })
  await assert.rejects(users.put('a', { email: 'ann@x' }), { code: 'codec-failed', message: /u\/old/ })
  await users.put('b', { email: 'bob@x' })
  await ann.put('u/twin', '{"email":"ann@x"}')
  await users.put('twin', { email: 'ann@x' })
  await users.delete('twin')
  await assert.rejects(
    ann.with({ prefix: 'u/', codec, unique: [[lower('email')]] }).put('a', { email: 'ann@x' }),
    TAKEN,
  )
  await users.update('old', (user) => user)
  await assert.rejects(users.put('a', { email: 'ann@x' }), TAKEN)
})

guardsTest('a record that an older release writes without a field has its default', async ({ clients: [ann, bob] }) => {
  const codec = codecs.json(z.object({ tenant: z.string().default('public'), email: z.string() }))
  const users = ann.with({ prefix: 'u/', codec, unique: [['tenant', 'email']] })
  await users.put('a', { tenant: 'public', email: 'a' })
  await bob.put('u/old', '{"email":"x"}')
  await assert.rejects(users.put('b', { tenant: 'public', email: 'x' }), TAKEN)
  await assert.rejects(users.with({ codec: codecs.json() }).put('b', { email: 'a' }), TAKEN)
  await bob.put('u/twin', '{"email":"a"}')
  await assert.rejects(users.index(['tenant', 'email']).build(), TAKEN)
  assert.equal((await ann.indexes()).length, 1)
})

clusterTest('a handler sees the unique puts that prefetched jobs have returned', async (scene) => {
  const [ann] = scene.clients
  const users = usersOf(ann)
  await ann.put('u/old', '{"email":"x"}')
  await queueOf(ann).pushMany(numbers(32))
  const seen: string[] = []
  const errors = await workOff(scene, async ({ value }) => {
    if (value === '2') seen.push(await emailsOf(ann))
    return value === '1' && [users.op.delete('old'), users.op.put('new', { email: 'x' })]
  })
  assert.deepEqual([seen, errors], [['new=x'], []])
})

clusterTest('build names a duplicate that stands in place of an array', async ({ clients: [ann] }) => {
  await ann.put('l/a', '{"ids":[1]}')
  await ann.put('l/b', '{"ids":1}')
  const lists = ann.with({ prefix: 'l/', unique: [['ids[]']] })
  await assert.rejects(lists.index(['ids[]']).build(), TAKEN)
})

clusterTest('writeMany leaves room for the guards of long values', async ({ clients: [ann] }) => {
  const { op } = usersOf(ann)
  const puts = numbers(100).map((n) => op.put(n, { email: n + 'x'.repeat(4_000) }))
  assert.equal((await ann.writeMany(puts)).done, 100)
})

clusterTest('values that differ only beyond the length of an entry are distinct', async ({ clients: [ann] }) => {
  const users = usersOf(ann)
  const long = 'x'.repeat(5_000)
  for (const end of ['a', 'b', '']) await users.put(`key-${end}`, { email: long + end })
  await users.put('key-a', { email: `${long}a`, visits: 1 })
  for (const key of ['a', 'z']) await assert.rejects(users.put(key, { email: `${long}B` }), TAKEN)
  await users.index([lower('email')]).build()
  const all = users.index([lower('email')]).where()
  assert.equal((await all.page({ after: (await all.page({ limit: 2 })).next })).entries[0]?.key, 'key-b')
})

clusterTest(
  'a unique write needs permission to read its whole view',
  async ({ simulation, cluster, clients: [ann] }) => {
    for (const [name, prefix] of Object.entries({ wide: 'u/', narrow: 'u/b' })) {
      await ann.users.roles.add(name)
      await ann.users.roles.allow(name, 'readwrite', { prefix })
      await ann.users.add(name, name)
      await ann.users.grant(name, name)
    }
    await enableAuth(ann)
    const as = (username: string): View<User> =>
      usersOf(
        connectClient(simulation.process(username).world, {
          endpoints: cluster.endpoints,
          auth: { username, password: username },
        }),
      )
    const wide = as('wide')
    await wide.put('a', { email: 'x' })
    await assert.rejects(wide.put('b', { email: 'x' }), TAKEN)
    await assert.rejects(as('narrow').put('b', { email: 'y' }), { code: 'permission-denied' })
  },
)
