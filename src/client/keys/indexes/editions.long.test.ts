/** `lower` and `words` across an upgrade, and what their second edition finds. */
import assert from 'node:assert/strict'
import { lower, words, type Client } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'

type Person = { name: string; note?: string }

const TAKEN = { code: 'unique-violation' }
const keysOf = (entries: readonly { readonly key: string }[]) => entries.map(({ key }) => key).join()
const listed = async (client: Client) =>
  (await client.indexes()).map(({ fields, state }) => `${fields.join()} ${state}`).toSorted()

clusterTest('the first edition answers until its successor is built', async ({ clients: [ann, bob], simulation }) => {
  const people = ann.with<Person>({ prefix: 'p/', unique: [[lower('name')]] })
  const [byName, byNote] = [people.index([lower('name')]), people.index([words(['note'])])]
  const raw = ann.with<Person>({ prefix: 'p/' })
  const [oldName, oldNote] = [raw.index(['[lower][v1]name' as never]), raw.index(['[words][v1]note' as never])]
  await Promise.all([oldName.build(), oldNote.build()])
  await oldName.constrain()
  await raw.put('a', { name: 'Özlem', note: 'RE20260123' })
  await raw.put('b', { name: 'özlem' })
  await ann.writeMany(Array.from({ length: 6_000 }, (_, n) => raw.op.put(`x${n}`, { name: `n${n}` })))
  const counts = async () => [
    await byName.where({ name: 'ÖZLEM' }).count(),
    await ann.transact(async (tx) => (await tx.range(byNote.where().search('20260123'))).length),
  ]
  // Each of these calls starts a build, and does not wait for it.
  assert.equal(await byName.where({ name: 'ÖZLEM' }).count(), 1)
  await assert.rejects(people.put('c', { name: 'ÖZLEM' }), TAKEN)
  assert.equal((await byNote.where().search('20260123').best()).length, 0)
  await byNote.build()
  await assert.rejects(byName.build(), { ...TAKEN, message: /"p\/a" and "p\/b"/ })
  await simulation.sleep(1_000)
  assert.deepEqual(await counts(), [2, 1])
  await people.put('b', { name: 'özlem', note: 'still editable' })
  await people.put('i', { name: 'Иван' })
  await assert.rejects(people.put('j', { name: 'иван' }), TAKEN)
  await assert.rejects(bob.put('p/j', '{"name":"иван"}'), TAKEN)

  await people.index(['[words][v1]note' as never]).drop()
  await byName.drop()
  assert.deepEqual(await listed(ann), [
    '[lower][v1]name dropped',
    '[lower]name dropped',
    '[words][v1]note dropped',
    '[words]note ready',
  ])
})

clusterTest(
  'a record that has both readings of a search comes once, also in a table',
  async ({ clients: [ann, bob] }) => {
    const notes = ['INV-2026-00123', 'INV202600123', '00123 of 2026, INV', 'INV-2026-00124']
    const view = ann.with<{ note: string }>({ prefix: 'n/' })
    const table = ann.table<{ note: string }>('notes', { search: ['note'] })
    await ann.writeMany(notes.map((note, n) => view.op.put(`${n}`, { note })))
    await table.insertMany(notes.map((note, n) => ({ id: `${n}`, note })))
    const byNote = view.index([words(['note'])]).where()
    const [query, ofTable] = [byNote.search('inv-2026-00123'), table.search('inv-2026-00123')]
    assert.equal(keysOf((await query.page()).entries), '0,1,2')
    assert.equal((await ofTable.page()).records.map(({ id }) => id).join(), '0,1,2')
    const inTransaction = await ann.transact(async (tx) => [await tx.count(query), await tx.count(ofTable)])
    assert.deepEqual([await query.count(), await ofTable.count(), ...inTransaction], [3, 3, 3, 3])
    assert.equal((await ofTable.explain()).examined, 4)
    const counts: number[] = []
    await ann.transact(async (tx) => {
      const run = counts.push(await tx.count(ofTable))
      await bob.table<{ note: string }>('notes').insert({ note: run === 1 ? 'inv202600123 again' : 'no conflict' })
      tx.do(view.op.put('out', { note: '' }))
    })
    assert.deepEqual(counts, [3, 4])
    assert.deepEqual([await byNote.search('€').count(), await table.search('€').count()], [0, 0])
  },
)

clusterTest('best finds an exact title behind any number of newer matches', async ({ clients: [ann] }) => {
  const pages = ann.with<{ title: string; body: string; n: number }>({ prefix: 'pages/' })
  const newer = (title: string, from: number) =>
    Array.from({ length: 250 }, (_, n) =>
      pages.op.put(`${from + n}`, { title, body: 'my refund, your policy', n: from + n }),
    )
  await pages.put('exact', { title: 'Refund policy', body: '', n: 0 })
  await ann.writeMany(newer('A question about the refund policy', 1))
  await pages.put('short', { title: 'New refund policy', body: '', n: 300 })
  await ann.writeMany(newer('Parcel', 301))
  const bestIn = async (fields: readonly ('title' | 'body')[]) =>
    keysOf(
      await pages
        .index([words(fields), 'n'])
        .where()
        .search('refund policy')
        .best({ limit: 2 }),
    )
  assert.deepEqual([await bestIn(['title', 'body']), await bestIn(['title'])], ['exact,short', 'exact,short'])
})

clusterTest('a table finds and refuses a name in any alphabet', async ({ clients: [ann] }) => {
  const people = ann.table<Person>('people', { unique: [[lower('name')]] })
  const id = await people.insert({ name: 'Özlem' })
  await assert.rejects(people.insert({ name: 'özlem' }), TAKEN)
  for (const query of [people.where({ name: 'Özlem' }), people.where({ [lower('name')]: 'ÖZLEM' })]) {
    assert.equal((await query.first())?.id, id)
    assert.deepEqual((await query.explain()).index, ['[lower]name'])
  }
})

clusterTest('a field inside an array is refused, and does not count as missing', async ({ clients: [ann, bob] }) => {
  const orders = ann.with({ prefix: 'orders/' })
  const bySku = orders.index(['lines.sku']).where({ 'lines.sku': 'A7' })
  for (const record of [{ lines: [{ sku: 'A7' }] }, { 'lines.sku': 'A7' }])
    await assert.rejects(orders.put('1', record), /cannot reach lines.sku/)
  await orders.put('2', { lines: [] })
  assert.equal(await bySku.count(), 0)
  await bob.put('orders/1', '{"lines":[{"sku":"A7"}]}')
  await assert.rejects(bySku.count(), /cannot reach lines.sku in "orders\/1"/)
  const table = ann.table('orders')
  await table.insert({ lines: [{ sku: 'A7' }] })
  await assert.rejects(table.where({ 'lines.sku': 'A7' }).count(), /cannot reach lines.sku/)
})
