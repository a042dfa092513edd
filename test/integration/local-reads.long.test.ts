/** What an embedded client's local reads return, refuse and cost, on simulated machines. */
import assert from 'node:assert/strict'
import { codecs, connectClient, words, type Client, type ClientOptions } from '../../src/client/index.ts'
import { assertOwnBuffers } from '../../src/client/own-bytes.testkit.ts'
import { invoicesOf, numbered } from '../../src/client/tables/invoices.testkit.ts'
import { codeOf } from '../../src/platform/base/error-code.testkit.ts'
import { ALARM_TYPE } from '../../src/protocol/etcd/index.ts'
import type { EmbeddedServer, StartOptions } from '../../src/server/embedded/index.ts'
import { addressOf, listOf, machinesTest, type Machines } from './machines.testkit.ts'

type Row = { readonly group: number; readonly title: string }
type Read = (client: Client) => Promise<unknown>

const ROOT = { username: 'root', password: 'secret' } as const
const ANN = { username: 'ann', password: 'secret' } as const

async function startOne(machines: Machines, options: Partial<StartOptions> = {}): Promise<EmbeddedServer> {
  const server = await machines.start('a1', options)
  await server.ready({ featureLevel: true })
  return server
}

const connect = ({ simulation }: Machines, options: Partial<ClientOptions> = {}, machine: string = 'a1'): Client =>
  connectClient(simulation.process('other').world, { endpoints: [addressOf(machine)], ...options })

/** Whether a read is answered without a server, which takes time in a simulation. */
async function isLocal({ simulation }: Machines, read: () => Promise<unknown>): Promise<boolean> {
  const startMs = simulation.nowMs
  await read()
  return simulation.nowMs === startMs
}

async function makeLocal(machines: Machines, read: () => Promise<unknown>): Promise<void> {
  for (let attempt = 0; attempt < 100; attempt++) {
    if (await isLocal(machines, read)) return
    await machines.simulation.sleep(20)
  }
  assert.fail(`never local: ${String(read)}`)
}

const rowsOf = (client: Client) => client.with<Row>({ prefix: 'rows/' })
const byGroup = (client: Client) => rowsOf(client).index(['group'])
const byWords = (client: Client) => rowsOf(client).index([words(['title'])])
const acme = (client: Client) => invoicesOf(client).of('acme')

const READS: readonly Read[] = [
  async (client) => Promise.all(['rows/1', 'rows/2', 'rows/3', 'leased', 'none'].map(async (key) => client.get(key))),
  async (client) => rowsOf(client).getMany(['4', '5', 'none']),
  async (client) => client.range({ prefix: 'rows/1', limit: 5 }),
  async (client) => client.range({ key: 'rows/', rangeEnd: '\0', sortOrder: 2, limit: 30, keysOnly: true }),
  async (client) => client.range({ key: 'z', rangeEnd: 'a' }),
  async (client) => rowsOf(client).page({ limit: 7, reverse: true }),
  async (client) => byGroup(client).where({ group: 1 }).page({ limit: 5, count: true }),
  async (client) => byGroup(client).where({ group: 2 }).count(),
  async (client) => byWords(client).where().search('w1').page({ limit: 9, reverse: true }),
  async (client) =>
    client.transact(async (tx) => [await tx.get(rowsOf(client), '6'), await tx.get(rowsOf(client), '7')]),
  async (client) => acme(client).get('00003'),
  async (client) => acme(client).where({ status: 'open' }).count(),
  async (client) => acme(client).where({ status: 'paid' }).page({ limit: 5 }),
]

const plain = (value: unknown): string =>
  JSON.stringify(value, (_name, part: unknown) =>
    typeof part === 'bigint' || part instanceof Uint8Array ? part.toString() : part,
  )

for (const space of ['default', 'orders'])
  machinesTest(
    `each kind of read of the space ${space} is local, and returns what the server does`,
    async (machines) => {
      const server = await startOne(machines)
      if (space !== 'default') await server.client.spaces.create(space, { replicas: 1 })
      const [local, remote] = [server.client.space(space), connect(machines).space(space)]
      const draws = machines.simulation.draws('rows', space)
      await acme(local).insertMany(numbered(20, (n) => ({ status: n % 2 === 0 ? 'open' : 'paid', total: n })))
      await local.put('leased', '', { ttlSeconds: 600 })
      for (let round = 0, drawn = 0; round < 12; round++) {
        for (let left = 15; left > 0; left--) {
          const [key, group] = [String(draws.integer(drawn++, 30)), draws.integer(drawn++, 4)]
          if (group === 3) await rowsOf(remote).delete(key)
          else await rowsOf(remote).put(key, { group, title: `w${group} w${round % 3}` })
        }
        await acme(remote).put(`0000${round % 10}`, { status: round % 3 === 0 ? 'open' : 'paid', total: round })
        // An entry that the engine has only in part.
        if (round === 8) await remote.put('rows/odd', JSON.stringify({ group: 'x'.repeat(3_000) }))
        if (round % 4 === 3) await remote.compact((await remote.put('now', '')).revision)
        if (round % 3 === 2) await machines.simulation.sleep(4_000)
        for (const read of READS) {
          await read(remote)
          await makeLocal(machines, async () => read(local))
          assert.equal(plain(await read(local)), plain(await read(remote)), `round ${round}: ${String(read)}`)
        }
      }
    },
  )

machinesTest(
  'a report builds a small table in this thread alone, and leaves a large one to the server',
  async (machines) => {
    const { client } = await startOne(machines)
    const sales = client.table<{ kind: number; cents: number }>('sales', { perTenant: true, indexes: [['kind']] })
    const sizes = { plain: 2_200, indexed: 2_200, large: 12_500 }
    await sales.of('none').count()
    for (const [tenant, length] of Object.entries(sizes))
      await client.writeMany(Array.from({ length }, (_, n) => sales.of(tenant).op.put(`${n}`, { kind: 1, cents: 1 })))
    await makeLocal(machines, async () => client.get('key'))
    const sumAndLocalReads = async (query: Pick<ReturnType<typeof sales.of>, 'aggregate'>): Promise<unknown> => {
      const before = machines.localReads
      const [group] = await query.aggregate({ sum: ['cents'] })
      return [group?.sum.cents, machines.localReads - before]
    }
    assert.deepEqual(await sumAndLocalReads(sales.of('plain')), [2_200, 1])
    assert.deepEqual(await sumAndLocalReads(sales.of('indexed').where({ kind: 1 })), [2_200, 1])
    assert.deepEqual(await sumAndLocalReads(sales.of('large')), [12_500, 0])
    await sales.of('plain').put('0', { kind: 1, cents: 101 })
    assert.deepEqual(await sumAndLocalReads(sales.of('plain')), [2_300, 1])
  },
)

machinesTest('errors and long reads come from the server', async (machines) => {
  const { client } = await startOne(machines)
  const { revision } = await client.put('key', 'old')
  await client.writeMany(Array.from({ length: 2_500 }, (_, n) => client.with({ prefix: 'many/' }).op.put(`${n}`, n)))
  await client.compact(revision + 1)
  await makeLocal(machines, async () => client.get('key'))
  const before = machines.localReads
  assert.equal(await codeOf(client.get('')), 'invalid-request')
  assert.equal(await codeOf(client.range({ key: 'key', revision })), 'compacted')
  assert.equal(await codeOf(client.range({ key: 'key', revision: 1e6 })), 'future-revision')
  assert.equal(await codeOf(client.get('key', { signal: AbortSignal.abort() })), 'cancelled')
  assert.equal((await client.range({ prefix: 'many/' })).kvs.length, 2_500)
  assert.equal(machines.localReads, before)
  client.close()
  assert.notEqual(await codeOf(client.get('key')), 'ok')
})

machinesTest('a dropped index and a hidden tenant are gone from local reads at once', async (machines) => {
  const { client } = await startOne(machines)
  await acme(client).insert({ id: 'a', status: 'open', total: 1 })
  await makeLocal(machines, async () => byGroup(client).where({ group: 1 }).count())
  await makeLocal(machines, async () => acme(client).count())
  await byGroup(connect(machines)).drop()
  assert.equal(await codeOf(byGroup(client).where({ group: 1 }).count()), 'index-unavailable')
  await connect(machines).tenant('acme').delete()
  assert.deepEqual([await acme(client).get('a'), await acme(client).count()], [undefined, 0])
})

machinesTest('an alarm, a deleted space and a stop end local reads', async (machines) => {
  const server = await startOne(machines)
  const { client } = server
  await client.spaces.create('orders', { replicas: 1 })
  await client.space('orders').put('key', '')
  await makeLocal(machines, async () => client.space('orders').get('key'))
  await client.spaces.delete('orders')
  assert.equal(await codeOf(client.space('orders').get('key')), 'space-unknown')

  await makeLocal(machines, async () => client.get('key'))
  await client.maintenance.raise({ memberId: server.status().memberId, alarm: ALARM_TYPE.nospace })
  assert.equal(await isLocal(machines, async () => client.get('key')), false)
  await client.maintenance.disarm()
  await makeLocal(machines, async () => client.get('key'))
  await server.stop()
  assert.notEqual(await codeOf(client.get('key')), 'ok')
})

async function enableUsers(root: Client): Promise<void> {
  for (const { username, password } of [ROOT, ANN]) await root.users.add(username, password)
  await root.users.grant('root', 'root')
  await root.users.roles.add('reader')
  await root.users.roles.allow('reader', 'read', { prefix: 'open/' })
  await root.users.grant('ann', 'reader')
  await root.users.enable()
}

machinesTest('a client without a user loses its local reads when users are enabled', async (machines) => {
  const { client } = await startOne(machines)
  await client.spaces.create('orders', { replicas: 1 })
  const spaces = [client, client.space('orders')]
  for (const space of spaces) await makeLocal(machines, async () => space.get('key'))
  await enableUsers(connect(machines))
  for (const space of spaces) assert.notEqual(await codeOf(space.get('key')), 'ok')
})

machinesTest('local reads keep to the permissions of their user', async (machines) => {
  const { client } = await startOne(machines, { client: { auth: ANN } })
  const root = connect(machines, { auth: ROOT })
  await root.spaces.create('orders', { replicas: 1 })
  await root.put('secret', '')
  await rowsOf(root).put('1', { group: 1, title: '' })
  await byGroup(root).build()
  await enableUsers(root)
  await root.spaces.allow('orders', 'ann', 'read')
  await makeLocal(machines, async () => client.get('open/a'))
  await makeLocal(machines, async () => client.range({ prefix: 'open/' }))
  const refused: readonly Read[] = [
    async () => client.get('secret'),
    async () => client.range({ key: 'open/', rangeEnd: 'z' }),
    async () => client.with({}).getMany(['open/a', 'secret']),
    async () => client.txn().if(client.with({}).when('secret').exists()).commit(),
    async () => client.txn().else(client.with({}).op.get('secret')).commit(),
    async () => client.transact(async (tx) => tx.get(rowsOf(client), '1')),
    async () => byGroup(client).where({ group: 1 }).count(),
  ]
  for (const read of refused) assert.equal(await codeOf(read(client)), 'permission-denied', String(read))

  await makeLocal(machines, async () => client.space('orders').get('key'))
  await root.spaces.disallow('orders', 'ann')
  assert.equal(await codeOf(client.space('orders').get('key')), 'permission-denied')
  await makeLocal(machines, async () => client.get('open/a'))
  await root.users.changePassword('ann', 'other')
  assert.equal(await codeOf(client.get('open/a')), 'authentication-failed')
})

machinesTest('with peers, concurrent reads share a barrier, and a function pays one round', async (machines) => {
  const servers = await machines.startAll(['a1', 'a2', 'a3'], listOf('a1', 'a2', 'a3'))
  for (const [at, { client }] of servers.entries()) {
    const other = (servers[(at + 1) % 3] as EmbeddedServer).client
    const readAll = async () => Promise.all(Array.from({ length: 20 }, async () => rowsOf(client).get('1')))
    await readAll()
    await machines.simulation.sleep(500)
    await rowsOf(other).put('1', { group: at, title: '' })
    const before = machines.localReads
    assert.deepEqual(new Set((await readAll()).map((entry) => entry?.value.group)), new Set([at]))
    assert.equal(machines.localReads - before, 19)
    assert.equal(await isLocal(machines, async () => client.get('key')), false)
    assert.equal(await isLocal(machines, async () => client.range({ key: 'key', revision: 1 })), false)
    await client.transact(async (tx) => {
      await tx.get(rowsOf(client), '1')
      await machines.simulation.sleep(200)
      assert.equal(await isLocal(machines, async () => tx.get(rowsOf(client), '2')), true)
    })
  }
})

async function startThreeWithUsers(machines: Machines) {
  const names = ['a1', 'a2', 'a3']
  const servers = await machines.startAll(names, { ...listOf(...names), client: { auth: ANN } })
  const at = servers.findIndex((server) => server.status().role !== 'leader')
  const root = connect(machines, { auth: ROOT }, names[(at + 1) % 3])
  await rowsOf(root).put('1', { group: 1, title: '' })
  await byGroup(root).build()
  await enableUsers(root)
  await root.users.roles.allow('reader', 'read', { prefix: 'rows/' })
  const { client } = servers[at] as EmbeddedServer
  // The balancer avoids a server that was slow during the start, until that latency has decayed.
  await client.get('rows/1')
  await machines.simulation.sleep(120_000)
  for (let n = 0; n < 3; n++) {
    await Promise.all(Array.from({ length: 20 }, async () => rowsOf(client).get('1')))
    await machines.simulation.sleep(500)
  }
  return { client, root, name: names[at] as string, names }
}

machinesTest('with peers and users, a function pays one round for its gets, ranges and queries', async (machines) => {
  const { client } = await startThreeWithUsers(machines)
  const rounds: number[] = []
  // The balancer may send a read to a peer, whose answer confirms nothing about the own server.
  for (let left = 12; left > 0; left--)
    await client.transact(async (tx) => {
      const reads = [
        async () => tx.get(rowsOf(client), '1'),
        async () => tx.get(rowsOf(client), '2'),
        async () => tx.range(rowsOf(client)),
        async () => tx.range(byGroup(client).where({ group: 1 })),
        async () => tx.count(byGroup(client).where({ group: 1 })),
      ]
      const wereLocal = []
      for (const read of reads) wereLocal.push(await isLocal(machines, read))
      assert.equal(wereLocal[0], false)
      rounds.push(wereLocal.filter((wasLocal) => !wasLocal).length)
    })
  assert.equal(Math.min(...rounds), 1, rounds.join())
})

machinesTest('a server that has missed a revocation reads no revision for its client', async (machines) => {
  const { client, root, name, names } = await startThreeWithUsers(machines)
  const revision = (await rowsOf(client).page()).revision
  for (const other of names) if (other !== name) machines.simulation.partition(name, other)
  await root.users.revoke('ann', 'reader')
  assert.notEqual(await codeOf(client.range({ key: 'rows/1', revision })), 'ok')
})

machinesTest('a server that is cut off answers no read from its own state', async (machines) => {
  const names = ['a1', 'a2', 'a3']
  const servers = await machines.startAll(names, listOf(...names))
  const at = servers.findIndex((server) => server.status().role === 'leader')
  const { client } = servers[at] as EmbeddedServer
  const readAll = async () => Promise.all(Array.from({ length: 10 }, async () => codeOf(client.get('key'))))
  await readAll()
  await machines.simulation.sleep(500)
  for (const name of names) if (name !== names[at]) machines.simulation.partition(names[at] as string, name)
  assert.ok(!(await readAll()).includes('ok'))
})

machinesTest('a server mirrors nothing for an application that runs jobs, or has ceased to read', async (machines) => {
  const { client } = await startOne(machines)
  const queue = client.queue<number>('mails')
  const worker = queue.work(async () => undefined)
  for (let n = 0; n < 300; n++) await queue.push(n)
  await machines.simulation.sleep(1_000)
  await worker.stop()
  assert.deepEqual([machines.localReads, await isLocal(machines, async () => client.get('key'))], [0, false])
  await makeLocal(machines, async () => client.get('key'))
  await machines.simulation.sleep(21_000)
  assert.equal(await isLocal(machines, async () => client.get('key')), false)
})

machinesTest('gets that wait for a burst keep their keys, and settle when the client closes', async (machines) => {
  const { client } = await startOne(machines)
  for (const name of ['a', 'b']) await client.put(name, name)
  await makeLocal(machines, async () => client.get('a'))
  const key = new Uint8Array(1)
  const getMany = () => Array.from({ length: 3_000 }, async (_, n) => client.get(key.fill(97 + (n % 2))))
  assert.ok((await Promise.all(getMany())).every((kv, n) => kv?.value[0] === 97 + (n % 2)))
  await makeLocal(machines, async () => client.get('a'))
  const last = Promise.allSettled(getMany())
  client.close()
  assert.equal((await last).length, 3_000)
})

machinesTest('the bytes of local reads have buffers of their own', async (machines) => {
  const { client } = await startOne(machines)
  await client.put('k', 'v'.repeat(100))
  const view = client.with({ codec: codecs.bytes })
  const results: Record<string, unknown> = {}
  const reads: Record<string, () => Promise<unknown>> = {
    get: async () => client.get('k'),
    entry: async () => view.get('k'),
    range: async () => client.range({ prefix: 'k' }),
    transact: async () => client.transact(async (tx) => tx.get(view, 'k')),
  }
  for (const [name, read] of Object.entries(reads))
    await makeLocal(machines, async () => (results[name] = await read()))
  assertOwnBuffers(results)
})
