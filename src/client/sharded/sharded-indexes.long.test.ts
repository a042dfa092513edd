/** Indexes of a sharded space, in a simulated cluster. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { enableAuth } from '../../lab/scenarios/mixed/users.ts'
import { codecs, connectClient, oneOf, words, type Client, type Query, type ShardedView } from '../index.ts'
import { keysOf, type Ticket } from '../keys/indexes/tickets.testkit.ts'
import { clusterTest, type Scene } from '../simulated.testkit.ts'

const TENANTS = ['a', 'f', 'm', 'r', 'z'] as const
const EACH = 30
const FIELDS = ['status', 'n'] as const

const deskOf = (client: Client): ShardedView<Ticket> => client.space('desk', { kind: 'sharded' }).with<Ticket>({})

function tenantOf(client: Client, tenant: string) {
  const tickets = deskOf(client).with({ prefix: `${tenant}/t/` })
  return { tickets, byStatus: tickets.index(FIELDS, { perPartition: true }) }
}

/** Resolves with the keys of the open tickets, in the order of the index. */
async function createDesk(client: Client, splits: readonly string[], each: number = EACH): Promise<readonly string[]> {
  await client.spaces.createSharded('desk', { splits })
  const desk = deskOf(client)
  const open: (readonly [number, string])[] = []
  for (const [at, tenant] of TENANTS.entries()) {
    const puts = Array.from({ length: each }, (_, i) => {
      // The first tenant has the whole first page, so its shard is read more than once.
      const [key, n] = [`${tenant}/t/${i}`, at === 0 ? i - each : i * TENANTS.length + at]
      if (i % 2 === 0) open.push([n, key])
      return desk.op.put(key, { status: i % 2 === 0 ? 'open' : 'closed', n })
    })
    for (let from = 0; from < each; from += 100)
      await desk
        .txn()
        .do(...puts.slice(from, from + 100))
        .commit()
  }
  return open.toSorted(([a], [b]) => a - b).map(([, key]) => key)
}

async function split({ clients: [client], simulation }: Scene, at: string): Promise<void> {
  await client.spaces.split('desk', at)
  while ((await client.spaces.list()).some(({ shard }) => shard?.parent !== undefined)) await simulation.sleep(5)
}

async function allPages(query: Query<Ticket>, limit: number, reverse: boolean): Promise<readonly string[]> {
  const keys: string[] = []
  let after: string | undefined
  do {
    const page = await query.page({ limit, reverse, after })
    keys.push(...page.entries.map(({ key }) => key))
    after = page.next
  } while (after !== undefined)
  return keys
}

clusterTest('pages, counts, oneOf and filter merge all shards', async (scene) => {
  const [ann] = scene.clients
  const expected = await createDesk(ann, ['c/', 'g/', 'n/', 's/'])
  const all = deskOf(ann).index(FIELDS, { under: 't/' })
  const open = all.where({ status: 'open' })
  for (const limit of [1, 12, 1_000]) {
    assert.deepEqual(await allPages(open, limit, false), expected)
    assert.deepEqual(await allPages(open, limit, true), expected.toReversed())
  }
  const { count, revision, entries } = await open.page({ limit: 14, count: true })
  assert.deepEqual([count, revision, entries.length], [expected.length, 0, 14])
  const either = all.where({ status: oneOf('open', 'closed') })
  assert.equal(await either.count(), TENANTS.length * EACH)
  assert.deepEqual(
    await allPages(
      either.filter(({ status }) => status === 'open'),
      7,
      false,
    ),
    expected,
  )
  const own = tenantOf(ann, 'm').byStatus.where({ status: 'open' })
  assert.equal(keysOf(await own.page({ limit: 3 })), '0,2,4')
  assert.equal((await scene.callsOf(async () => own.page())).length, 1)
  const states = (await deskOf(ann).indexes()).map(
    ({ state, shards }) => `${state}: ${shards?.map((one) => one.state).join()}`,
  )
  assert.deepEqual(states, ['ready: ready,ready,ready,ready,ready', 'building: missing,missing,ready,missing,missing'])
  assert.deepEqual(scene.warnings, [])
})

clusterTest('a child shard inherits its indexes, cursors survive, and the parent trims', async (scene) => {
  const [ann, bob] = scene.clients
  const expected = await createDesk(ann, [], 600)
  const open = deskOf(bob).index(FIELDS).where({ status: 'open' })
  const dropped = deskOf(ann).index(['n'])
  await tenantOf(ann, 'a').byStatus.build()
  await dropped.drop()
  const { next } = await open.page({ limit: 100 })
  await ann.spaces.split('desk', 'g/')
  // Bob's shard map is stale, and the parent still has moved entries.
  for (let round = 0; round < 40; round++) assert.equal(await open.count(), expected.length)
  await split(scene, 'n/')
  assert.deepEqual(
    (await deskOf(ann).indexes()).map(({ state }) => state),
    ['ready', 'dropped', 'ready'],
  )
  assert.equal(keysOf(await open.page({ after: next, limit: 1_000 })), expected.slice(100, 1_100).join())
  await assert.rejects(dropped.where().count(), { code: 'index-unavailable' })
  await scene.simulation.sleep(1_000)
  const entries = (await deskOf(ann).indexes()).map(({ shards }) => shards?.map((one) => one.entries).join())
  assert.deepEqual(entries, ['1200,600,1200', '0,0,0', '1200,600,1200'])
})

clusterTest('a parent shard builds only its own keys, also after a restart', async (scene) => {
  const [ann] = scene.clients
  await createDesk(ann, [])
  await split(scene, 'g/')
  await restart(scene)
  await deskOf(ann).index(FIELDS).build()
  assert.deepEqual(
    (await deskOf(ann).indexes())[0]?.shards?.map(({ entries }) => entries),
    [2 * EACH, 3 * EACH],
  )
})

clusterTest('a drop or build with a stale shard map reaches the new child', async (scene) => {
  const [ann, bob] = scene.clients
  await createDesk(ann, [])
  const index = deskOf(bob).index(FIELDS)
  await index.build()
  const states = async (): Promise<string | undefined> =>
    (await deskOf(ann).indexes())[0]?.shards?.map(({ state }) => state).join()
  await split(scene, 'g/')
  await index.drop()
  assert.equal(await states(), 'dropped,dropped')
  await split(scene, 'n/')
  await index.build()
  assert.equal(await states(), 'ready,ready,ready')
})

clusterTest('transactions and unique fields hold within a partition key, and refuse more', async (scene) => {
  const [ann, bob] = scene.clients
  await createDesk(ann, ['g/'])
  const desk = deskOf(ann)
  const { tickets, byStatus } = tenantOf(ann, 'r')
  const open = byStatus.where({ status: 'open' })
  let runs = 0
  await desk.transact(async (tx) => {
    const [n, first] = [await tx.count(open), await tx.first(open)]
    if (runs++ === 0) {
      await tenantOf(bob, 'r').tickets.put('new', { status: 'open', n: 1_000 })
      await split(scene, 'n/')
    }
    tx.do(tickets.op.put('sum', { status: 'closed', n: -n - Number(first?.key) }))
  })
  assert.equal((await tickets.get('sum'))?.value.n, -(EACH / 2 + 1))
  await assert.rejects(
    desk.transact(async (tx) => tx.count(desk.index(FIELDS).where())),
    { code: 'folders-apart' },
  )
  await assert.rejects(
    desk.transact(async (tx) => tx.first(open), { acrossPartitions: true }),
    { code: 'invalid-request' },
  )

  const usersOf = (tenant: string): ShardedView<Ticket> =>
    desk.with({ prefix: `${tenant}/u/`, perPartition: true, unique: [['n']] })
  const user = { status: 'open', n: 1 } as const
  for (const tenant of TENANTS) await usersOf(tenant).put('1', user)
  await split(scene, 's/')
  await assert.rejects(usersOf('z').put('2', user), { code: 'unique-violation' })
  const across = desk.txn({ acrossPartitions: true }).do(usersOf('a').op.put('2', user), usersOf('z').op.delete('1'))
  // The client's own refusal, which also protects a store whose servers do not know the constraint yet.
  await assert.rejects(across.commit(), { code: 'invalid-request', message: /cannot check the unique fields/ })
})

clusterTest('a live query across shards converges through a split', async (scene) => {
  const [ann, bob] = scene.clients
  const { length } = await createDesk(ann, ['g/'])
  const queries = [deskOf(bob).index(FIELDS), tenantOf(bob, 'z').byStatus].map((index) =>
    index.where({ status: 'open' }),
  )
  const live = queries.map((query) => query.follow({ limit: 1, reverse: true, count: true }))
  for (const one of live) await one.ready
  for (let n = 1; n <= 6; n++) {
    if (n === 3) await split(scene, 'n/')
    for (const tenant of ['a', 'z']) await deskOf(ann).put(`${tenant}/t/new${n}`, { status: 'open', n: 1_000 + n })
    await scene.simulation.sleep(1_000)
    const seen = live.map(({ current }) => `${keysOf(current)} ${current.count}`)
    assert.deepEqual(seen, [`z/t/new${n} ${length + 2 * n}`, `new${n} ${EACH / 2 + n}`])
  }
  for (const one of live) one.close()
})

async function restart({ cluster, simulation }: Scene): Promise<void> {
  await simulation.sleep(10_000)
  for (const server of cluster.servers) server.crash({ keepWrites: true, silent: false })
  for (const server of cluster.servers) server.start()
  await simulation.sleep(5_000)
}

clusterTest(
  'a query rejects while one of its shards is down, and other partition keys answer',
  async (scene) => {
    const [ann] = scene.clients
    await ann.spaces.createSharded('desk', { splits: ['g/', 'n/'], replicas: 1 })
    const tenants = ['a', 'm', 'z']
    for (const tenant of tenants) await tenantOf(ann, tenant).tickets.put('1', { status: 'open', n: 1 })
    const all = deskOf(ann).index(FIELDS).where()
    await tenantOf(ann, 'a').byStatus.build()
    assert.equal(await all.count(), 3)
    const failed = new Set<string>()
    for (const server of scene.cluster.servers) {
      server.crash({ keepWrites: true, silent: false })
      await scene.simulation.sleep(5_000)
      const own = await Promise.allSettled(
        tenants.map(async (tenant) => tenantOf(ann, tenant).byStatus.where().count()),
      )
      const down = tenants.filter((_, at) => own[at]?.status === 'rejected')
      assert.ok(down.length < tenants.length)
      if (down.length > 0) await assert.rejects(all.page(), { retryable: true })
      for (const tenant of down) failed.add(tenant)
      server.start()
      await scene.simulation.sleep(5_000)
    }
    assert.equal(failed.size, tenants.length)
  },
  {},
  {},
  3,
)

clusterTest('a reader may query the shards, but neither create nor drop an index', async (scene) => {
  const [ann] = scene.clients
  const { length } = await createDesk(ann, ['g/'])
  await deskOf(ann).index(FIELDS).build()
  for (const user of ['reader', 'stranger']) await ann.users.add(user, user)
  await ann.spaces.allow('desk', 'reader', 'read')
  await enableAuth(ann)
  const as = (username: string): ShardedView<Ticket> =>
    deskOf(
      connectClient(scene.simulation.process(username).world, {
        endpoints: scene.cluster.endpoints,
        auth: { username, password: username },
      }),
    )
  const [reader, stranger] = [as('reader'), as('stranger')]
  const denied = { code: 'permission-denied' }
  assert.equal(await reader.index(FIELDS).where({ status: 'open' }).count(), length)
  await assert.rejects(reader.index(['n']).where().count(), denied)
  await assert.rejects(reader.index(FIELDS).drop(), denied)
  await assert.rejects(stranger.index(FIELDS).where().count(), denied)
  await assert.rejects(stranger.indexes(), denied)
})

clusterTest('a schema’s audit reads every shard', async ({ clients: [ann] }) => {
  await createDesk(ann, ['0/', 'g/', 'n/'])
  await deskOf(ann).put('z/t/loud', { status: 'OPEN' as 'open', n: 1 })
  const codec = codecs.json(z.object({ status: z.string().toLowerCase(), n: z.number().default(0) }))
  const index = deskOf(ann).with({ codec }).index(FIELDS, { under: 't/' })
  assert.equal(await index.where({ status: 'closed' }).count(), (TENANTS.length * EACH) / 2)
  await assert.rejects(index.where({ status: 'open' }).count(), { code: 'codec-failed', message: /z\/t\/loud/ })
})

clusterTest('a search finds the same records in one shard and across several, also after a split', async (scene) => {
  const [ann] = scene.clients
  await ann.spaces.createSharded('desk', { splits: ['g/'] })
  const notes = ann.space('desk', { kind: 'sharded' }).with<{ text: string; n: number }>({})
  for (const [n, tenant] of TENANTS.entries()) {
    await notes.put(`${tenant}/t/hit`, { text: `Café refund ${tenant}`, n })
    await notes.put(`${tenant}/t/miss`, { text: 'café menu', n })
  }
  const all = notes
    .index([words(['text']), 'n'], { under: 't/' })
    .where()
    .search('cafe refu')
  const own = notes
    .with({ prefix: 'r/t/' })
    .index([words(['text']), 'n'], { perPartition: true })
    .where()
    .search('cafe refu')
  const check = async (): Promise<void> => {
    const page = await all.page({ limit: 3, reverse: true, count: true })
    assert.deepEqual(
      [keysOf(page), page.count, keysOf(await own.page())],
      ['z/t/hit,r/t/hit,m/t/hit', TENANTS.length, 'hit'],
    )
    assert.equal(keysOf(await all.page({ reverse: true, after: page.next })), 'f/t/hit,a/t/hit')
  }
  await check()
  await split(scene, 'n/')
  await check()
})

clusterTest('a live count across shards that begins during writes counts each once', async (scene) => {
  const [ann, bob] = scene.clients
  const { length } = await createDesk(ann, ['g/', 'n/'])
  const index = deskOf(bob).index(FIELDS)
  await index.build()
  const load = { writes: 0, isOn: true }
  const writing = Promise.all(
    TENANTS.map(async (tenant) => {
      while (load.isOn) await deskOf(ann).put(`${tenant}/t/new${load.writes++}`, { status: 'open', n: 0 })
    }),
  )
  // Writes commit while some of these count for the first time.
  const live = []
  for (let limit = 1; limit <= 10; limit++) {
    live.push(index.where({ status: 'open' }).follow({ limit, count: true }))
    await live.at(-1)?.ready
  }
  load.isOn = false
  await writing
  await scene.simulation.sleep(3_000)
  for (const one of live) assert.equal(one.current.count, length + load.writes)
  for (const one of live) one.close()
})

clusterTest('a record that moves within its shard is in every page once', async (scene) => {
  const [ann, bob] = scene.clients
  await createDesk(ann, ['c/', 'g/', 'n/', 's/'])
  const open = deskOf(ann).index(FIELDS).where({ status: 'open' })
  await open.count()
  const load = { isOn: true }
  // Between the first and the second read of its shard.
  const moving = (async () => {
    for (let round = 0; load.isOn; round++)
      await deskOf(bob).put('a/t/0', { status: 'open', n: round % 2 === 0 ? -7 : -EACH })
  })()
  for (let round = 0; round < 100; round++) {
    const { entries } = await open.page({ limit: 14 })
    assert.equal(entries.filter(({ key }) => key === 'a/t/0').length, 1)
  }
  load.isOn = false
  await moving
})

clusterTest('tenants that share a partition key warn, although they share an index', async (scene) => {
  const [ann] = scene.clients
  await createDesk(ann, [], 0)
  deskOf(ann).with({ prefix: 'acme/t/', perPartition: 'acme/' })
  await scene.simulation.sleep(1)
  assert.deepEqual(scene.warnings, [])
  deskOf(ann).with({ prefix: 'tenants/7/t/', perPartition: 'tenants/7/' })
  deskOf(ann).with({ prefix: 'tenants/7/t/' }).index(FIELDS, { perPartition: 'tenants/7/' })
  await scene.simulation.sleep(1)
  assert.match(scene.warnings.join(), /^one-partition/)
})
