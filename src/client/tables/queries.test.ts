/** Queries of tables: their plans, their one revision, their limits, and their use in transactions and live. */
import assert from 'node:assert/strict'
import { gt, gte, lt, oneOf, startsWith, type Client, type Table } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { customersOf, idsOf, invoicesOf, numbered, type Invoice } from './invoices.testkit.ts'

const INVALID = { code: 'invalid-request' }

async function loaded(client: Client, count: number): Promise<Table<Invoice>> {
  const mine = invoicesOf(client).of('acme')
  await mine.insertMany(
    numbered(count, (n) => ({
      status: n % 4 === 0 ? 'open' : 'paid',
      total: n,
      month: `2027-0${1 + (n % 2)}`,
      customer: `c${n % 3}`,
      title: n % 10 === 0 ? 'Leaking roof' : 'Door',
    })),
  )
  return mine
}

clusterTest('a page reads little more than its records if an index gives their order', async ({ clients: [ann] }) => {
  const mine = await loaded(ann, 400)
  const open = mine.where({ status: 'open' }).orderBy('total', 'desc')
  const { records, next } = await open.page({ limit: 2 })
  assert.equal(idsOf(records), '00396,00392')
  const index = ['status', 'total']
  assert.deepEqual(await open.explain({ limit: 2 }), { index, isOrdered: true, examined: 3 })
  assert.ok((await open.explain({ limit: 2, after: next })).examined <= 3)
  const both = mine.where({ status: oneOf('open', 'paid'), total: gte(100) }).orderBy('total')
  assert.ok((await both.explain({ limit: 5 })).examined <= 12)
  assert.deepEqual(await mine.orderBy('month').explain(), { index: undefined, isOrdered: false, examined: 400 })
  assert.equal((await mine.where({ id: oneOf('00007', 'none') }).explain()).examined, 1)
  assert.equal((await mine.where({ id: startsWith('0039') }).explain()).examined, 10)
  assert.deepEqual(await mine.search('leaking ro').explain(), {
    index: ['[words]title'],
    isOrdered: true,
    examined: 40,
  })
  assert.equal(
    idsOf(
      await mine
        .where({ total: lt(5) })
        .search('roof')
        .best(),
    ),
    '00000',
  )

  await assert.rejects(mine.orderBy('total').page({ after: next }), INVALID)
  await assert.rejects(invoicesOf(ann).of('globex').orderBy('total', 'desc').page({ after: next }), INVALID)
  for (const condition of [undefined, { gt: '' }, {}, ['open']])
    assert.throws(() => mine.where({ status: condition as never }), INVALID)
})

for (const beginsAsOlder of [false, true])
  clusterTest(
    `a repeated count follows every change, and a transaction’s earlier revision, ${beginsAsOlder ? 'by stamps' : 'by rank'}`,
    async ({ clients: [ann, bob] }) => {
      const mine = await loaded(ann, 1_200)
      const his = invoicesOf(bob).of('acme')
      const queries = [
        mine.where({ status: 'open' }),
        mine.where({ status: 'open', total: gte(4) }),
        mine.search('roof'),
      ]
      const counts = async (): Promise<number[]> => Promise.all(queries.map(async (query) => query.count()))
      for (let times = 2; times > 0; times--) assert.deepEqual(await counts(), [300, 299, 120])
      await his.patch('00004', { total: 0, title: 'Roof' })
      assert.deepEqual(await counts(), [300, 298, 121])
      const earlier = await ann.transact(async (tx) => {
        await tx.get(mine, '00000')
        await his.delete('00008')
        assert.equal(await his.where({ status: 'open' }).count(), 299)
        return tx.count(mine.where({ status: 'open' }))
      })
      assert.deepEqual([earlier, await counts()], [300, [299, 297, 121]])
    },
    { beginsAsOlder },
  )

clusterTest('a slow query does not hold up its client’s later ones', async ({ clients: [ann] }) => {
  const mine = await loaded(ann, 1_500)
  // Simulated work takes no time, so both must travel together, as they do after a first query.
  await mine.first()
  const finished: string[] = []
  await Promise.all([
    mine
      .where({ month: '2027-01' })
      .count()
      .then(() => finished.push('slow')),
    mine
      .where({ id: lt('00300') })
      .count()
      .then(() => finished.push('fast')),
  ])
  assert.deepEqual(finished, ['fast', 'slow'])
})

clusterTest('a scan and what it includes read one revision', async ({ clients: [ann, bob] }) => {
  const mine = await loaded(ann, 1_500)
  const people = customersOf(bob).of('acme')
  await people.put('c2', { name: 'Before' })
  const query = mine
    .where({ status: 'paid' })
    .orderBy('total')
    .include({ customer: customersOf(ann) })
  const seen = []
  for await (const invoice of query.scan()) {
    if (seen.push(invoice) > 1) continue
    await invoicesOf(bob).of('acme').patch('01499', { total: -1 })
    await people.put('c2', { name: 'After' })
  }
  assert.deepEqual([seen.length, seen.at(-1)?.id, seen.at(-1)?.customer?.name], [1_125, '01499', 'Before'])
  assert.equal(seen[0]?.customer, undefined)

  const compacting = async (): Promise<void> => {
    for await (const { id } of mine.scan())
      if (id === '00000') await bob.compact((await bob.put('other', 'key')).revision)
  }
  await assert.rejects(compacting, { code: 'compacted' })
})

clusterTest('sums are exact whatever their order, or refused', async ({ clients: [ann] }) => {
  const numbers = ann.table<{ of: string; n?: unknown }>('numbers')
  const lists = {
    cancel: [1e100, 1.5, -1e100],
    tenths: Array(10).fill(0.1),
    back: [2 ** 53 - 1, 2, -4],
    over: [2 ** 53 - 1, 2],
  }
  await numbers.insertMany(
    Object.entries(lists).flatMap(([of, list]) => list.map((n: number, at) => ({ id: of + at, of, n }))),
  )
  const sumOf = async (of: string): Promise<unknown> =>
    (await numbers.where({ of }).aggregate({ sum: ['n' as never] }))[0]
  assert.deepEqual(await sumOf('cancel'), { count: 3, sum: { n: 1.5 } })
  assert.deepEqual(await sumOf('tenths'), { count: 10, sum: { n: 1 } })
  assert.deepEqual(await sumOf('back'), { count: 3, sum: { n: 2 ** 53 - 3 } })
  assert.deepEqual(await sumOf('none'), { count: 0, sum: { n: 0 } })
  await assert.rejects(sumOf('over'), { ...INVALID, message: /too large/ })
  await numbers.insert({ of: 'text', n: '12' })
  await assert.rejects(sumOf('text'), { ...INVALID, message: /is no number/ })
})

clusterTest(
  'a transaction conflicts with a change in the range that it has examined',
  async ({ clients: [ann, bob] }) => {
    const mine = await loaded(ann, 20)
    const his = invoicesOf(bob).of('acme')
    const runsBeside = async (query: Pick<Table<Invoice>, 'first'>, rival: () => Promise<unknown>): Promise<number> => {
      let runs = 0
      await ann.transact(async (tx) => {
        await tx.range(query, { limit: 2 })
        if (runs++ === 0) await rival()
        tx.do(ann.with({}).op.put('runs', runs))
      })
      return runs
    }
    const [indexed, plain] = [mine.where({ status: 'open' }).orderBy('total'), mine.where({ month: '2027-02' })]
    assert.equal(await runsBeside(indexed, async () => his.insert({ status: 'open', total: 99 })), 1)
    assert.equal(await runsBeside(indexed, async () => his.insert({ status: 'open', total: 1 })), 2)
    assert.equal(await runsBeside(plain, async () => his.delete('00019')), 1)
    assert.equal(await runsBeside(plain, async () => his.delete('00001')), 2)
    assert.equal(await runsBeside(plain, async () => his.patch('00002', { month: '2027-02' })), 2)
    assert.equal(await runsBeside(mine.search('roof'), async () => his.patch('00003', { title: 'Roof' })), 2)
  },
)

clusterTest('an insertion in a transaction sees the earlier writes of its run', async ({ clients: [ann] }) => {
  const mine = await loaded(ann, 2)
  const insertion = { id: '00000', status: 'paid', total: 7 } as const
  const exists = { code: 'already-exists' }
  await assert.rejects(
    ann.transact((tx) => tx.do(mine.op.insert(insertion), mine.op.delete('00000'))),
    exists,
  )
  const fresh = { ...insertion, id: 'new' }
  await assert.rejects(
    ann.transact((tx) => tx.do(mine.op.insert(fresh), mine.op.insert(fresh))),
    exists,
  )
  await ann.transact((tx) => tx.do(mine.op.delete('00000'), mine.op.insert(insertion)))
  assert.deepEqual(await mine.get('00000'), insertion)
  await assert.rejects(
    ann.transact(async () => mine.count()),
    { message: /beside its transaction/ },
  )
  await assert.rejects(
    ann.transact(async () => mine.patch('00000', {})),
    { message: /writes directly/ },
  )
  await assert.rejects(
    ann.transact(async (tx) => tx.first(invoicesOf(ann).acrossTenants())),
    INVALID,
  )
})

clusterTest('a job’s completion commits a table’s first write', async ({ clients: [ann], simulation }) => {
  const mine = invoicesOf(ann).of('acme')
  const queue = ann.queue<number>('billing')
  await queue.pushMany([1, 2, 3, 4, 5])
  const worker = queue.work(async ({ value }) => [mine.op.insert({ id: String(value), status: 'open', total: value })])
  while (Object.values(await queue.counts()).some((count) => count > 0)) await simulation.sleep(50)
  await worker.stop()
  assert.equal(idsOf(await mine.scan().all()), '1,2,3,4,5')
})

clusterTest('a live query follows any filter, also across tenants', async ({ clients: [ann, bob], simulation }) => {
  const mine = await loaded(ann, 6)
  const live = mine
    .where({ total: gt(2) })
    .orderBy('total', 'desc')
    .follow({ limit: 2, count: true })
  const all = invoicesOf(ann).acrossTenants().where({ total: 9 }).follow()
  const shown = async (): Promise<unknown[]> => {
    await simulation.sleep(1_000)
    return [idsOf(live.current.records), live.current.count, all.current.records.map(({ tenant }) => tenant).join()]
  }
  assert.deepEqual(await shown(), ['00005,00004', 3, ''])
  await invoicesOf(bob).of('acme').patch('00000', { total: 9 })
  await invoicesOf(bob).of('globex').insert({ status: 'open', total: 9 })
  assert.deepEqual(await shown(), ['00000,00005', 4, 'acme,globex'])
  await bob.tenant('acme').delete()
  assert.deepEqual(await shown(), ['', 0, 'globex'])
  for (const following of [live, all]) following.close()
})

clusterTest('a record with two wanted elements comes once through their index', async ({ clients: [ann] }) => {
  const notes = ann.table<{ tags: string[] }>('notes', { indexes: [['tags[]']] })
  await notes.insert({ tags: ['a', 'b'] })
  while ((await notes.where({ 'tags[]': 'a' }).explain()).index === undefined);
  assert.equal(await notes.where({ 'tags[]': oneOf('a', 'b') }).count(), 1)
})
