/** The previous release's tables, stamps and half-done migrations go through a rolling upgrade under load. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Skein } from '../../../src/index.ts'
import { pause, serverProcesses } from '../../support/processes.testkit.ts'
import type { Untyped } from './fixtures/release.ts'
import { buildOlder, missing, olderModule, PREVIOUS } from './older.testkit.ts'

const { version, commit } = PREVIOUS
const RECORDS = 1_500
const DECLARATION = { perTenant: true, unique: [['number']] } as const
type Order = { number: number; total: number; cents?: number }

const up = (old: Order): Order => ({ ...old, cents: old.total * 100 })

async function until(isDone: () => Promise<unknown>): Promise<void> {
  for (const endMs = Date.now() + 60_000; !(await isDone().catch(() => false)); await pause(50))
    assert.ok(Date.now() < endMs, String(isDone))
}

test(
  `tables of ${version} keep their meaning through an upgrade, and get their guards`,
  { skip: missing(commit) },
  async (t) => {
    const library = await import(olderModule(commit))
    const servers = await serverProcesses(3)
    t.after(async () => servers.close())
    for (const i of [0, 1, 2]) servers.start(i, { program: buildOlder(commit) })
    for (const i of [0, 1, 2]) await servers.healthy(i)
    const options = { endpoints: servers.endpoints, timeoutMs: 60_000 }
    const [older, newer] = [library.Skein.connect(options), Skein.connect(options)]
    t.after(() => [older, newer].forEach((client) => client.close()))

    const theirs = older.table('orders', DECLARATION)
    await theirs
      .of('a')
      .insertMany(Array.from({ length: RECORDS }, (_, number) => ({ id: `${number}`, number, total: 1 })))
    await theirs.of('gone').insert({ number: 1, total: 1 })
    await older
      .table('orders', DECLARATION)
      .of('gone')
      .migrate('cents', { fields: ['cents'] }, up)
    await theirs.of('b').insertMany([0, 1].map((number) => ({ id: `${number}`, number, total: 1 })))
    await older.table('untouched').put('1', {})
    const ours = newer.table<Order>('orders', {
      ...DECLARATION,
      migrations: [{ name: 'cents', fields: ['cents'], up }],
    })

    const stop = new AbortController()
    const move = async (client: Untyped, orders: Untyped): Promise<void> => {
      while (!stop.signal.aborted)
        await client.transact(async (tx: Untyped) => {
          for (const order of await tx.getMany(orders, ['0', '1']))
            tx.do(orders.op.put(order.id, { ...order, total: order.total + (order.id === '0' ? 1 : -1) }))
        })
    }
    const load = Promise.all([move(older, theirs.of('b')), move(newer, ours.of('b'))])
    const assertSum = async (): Promise<void> =>
      assert.deepEqual(await ours.of('b').aggregate({ sum: ['cents'] }), [{ count: 2, sum: { cents: 200 } }])
    try {
      for (const i of [0, 1, 2]) {
        await assertSum()
        await servers.stop(i)
        servers.start(i)
        await servers.healthy(i)
      }
      await until(async () => newer.maintenance.finishUpgrade().then(() => true))
      await assertSum()
    } finally {
      stop.abort()
      await load
    }

    await ours.migrated()
    assert.equal(await older.table('orders', DECLARATION).of('a').where({ cents: 100 }).count(), RECORDS)
    await older.tenant('gone').delete()
    await assert.rejects(theirs.of('gone').insert({ number: 2, total: 1 }), { code: 'precondition-failed' })
    await until(async () =>
      newer.put('~/~untouched/2', 'text').then(
        () => false,
        ({ code }) => code === 'invalid-request',
      ),
    )
    // The previous release still adds to a declaration.
    await older
      .table('orders', { ...DECLARATION, indexes: [['total']] })
      .of('b')
      .insert({ number: 2, total: 0 })
    await assert.rejects(ours.of('a').insert({ number: 7, total: 1 }), { code: 'unique-violation' })
  },
)
