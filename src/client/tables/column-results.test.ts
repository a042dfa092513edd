/** Kinds of wrong results that users of other column stores and query caches have reported, tried on warm columns. */
import assert from 'node:assert/strict'
import { gt, gte, lt, oneOf, type Client } from '../index.ts'
import { clusterTest, type Scene } from '../simulated.testkit.ts'
import { cacheMetricsOf } from './column-cache.testkit.ts'

type Row = { readonly id: string; readonly k?: string | null; readonly v?: number | null }

const tableOf = (client: Client) => client.table<Row>('rows', { perTenant: true })
const rowsOf = (client: Client) => tableOf(client).of('a')
const idsOf = ({ records }: { readonly records: readonly Row[] }): string => records.map(({ id }) => id).join('')

/** Asks twice, and checks that columns gave the second answer. */
async function warm<T>(scene: Scene, ask: () => Promise<T>): Promise<T> {
  const first = await ask()
  const { hits } = await cacheMetricsOf(scene)
  assert.deepEqual(await ask(), first)
  assert.ok((await cacheMetricsOf(scene)).hits > hits)
  return first
}

clusterTest('top-k places nulls as a whole sort does', async (scene) => {
  const rows = rowsOf(scene.clients[0])
  await rows.insertMany([
    { id: 'a', k: 'x', v: 5 },
    { id: 'b', k: null, v: null },
    { id: 'c', k: 'x', v: 2 },
    { id: 'd', v: 7 },
    { id: 'e', k: 'x' },
  ])
  // duckdb/duckdb#1614: descending, with a limit of one.
  assert.equal(await warm(scene, async () => idsOf(await rows.orderBy('v', 'desc').page({ limit: 1 }))), 'd')
  // duckdb/duckdb-postgres#564: the limit reaches beyond the nulls.
  assert.equal(await warm(scene, async () => idsOf(await rows.orderBy('v').page({ limit: 3 }))), 'bec')
  // duckdb/duckdb#3015: several fields in both directions.
  const mixed = rows.orderBy('k').orderBy('v', 'desc')
  assert.equal(await warm(scene, async () => idsOf(await mixed.page({ limit: 4 }))), 'dbac')
  // duckdb/duckdb#21160: both the filter and the order meet only nulls.
  const nulls = rows.where({ k: null, v: null }).orderBy('v')
  assert.equal(await warm(scene, async () => idsOf(await nulls.page({ limit: 10 }))), 'b')
})

clusterTest('groups keep their null key and their numbers', async (scene) => {
  const rows = rowsOf(scene.clients[0])
  await rows.insertMany([
    { id: 'a', v: 0.25 },
    { id: 'b', k: null, v: 3 },
  ])
  const byKey = async () => rows.aggregate({ by: ['k'], sum: ['v'] })
  // ClickHouse/ClickHouse#49280: the only key is null.
  assert.deepEqual(await warm(scene, byKey), [{ k: null, count: 2, sum: { v: 3.25 } }])
  // questdb/questdb#7441: only later records have the field.
  await rows.insert({ id: 'c', k: 'x', v: null })
  assert.deepEqual(await warm(scene, byKey), [
    { k: null, count: 2, sum: { v: 3.25 } },
    { k: 'x', count: 1, sum: { v: 0 } },
  ])
  // ClickHouse/ClickHouse#3227: nullable fractions as keys.
  const keys = (await warm(scene, async () => rows.aggregate({ by: ['v'] }))).map(({ v }) => v)
  assert.deepEqual(keys, [null, 0.25, 3])
})

clusterTest('columns follow a drop, an exchange of records, an undo and a reopened tenant', async (scene) => {
  const [ann, bob] = scene.clients
  const total = async () => warm(scene, async () => (await rowsOf(ann).aggregate({ sum: ['v'] }))[0])
  const fill = async (client: Client, v: number) => rowsOf(client).insertMany(['a', 'b'].map((id) => ({ id, v })))
  await fill(ann, 1)
  assert.deepEqual(await total(), { count: 2, sum: { v: 2 } })
  // dexie/Dexie.js#2011: the same ids after a drop.
  await bob.dropTable('rows')
  await fill(bob, 10)
  assert.deepEqual(await total(), { count: 2, sum: { v: 20 } })
  // ClickHouse/ClickHouse#78099: all records move at once.
  const { revision } = await bob.put('mark', 'x')
  await bob.transact(async (tx) => {
    for (const id of ['a', 'b']) tx.do(rowsOf(bob).op.delete(id))
    tx.do(rowsOf(bob).op.put('c', { v: 7 }))
  })
  assert.deepEqual(await total(), { count: 1, sum: { v: 7 } })
  await bob.undo({ prefix: '~a/', revision })
  assert.deepEqual(await total(), { count: 2, sum: { v: 20 } })
  // questdb/questdb#7542: a name that is used again.
  await bob.tenant('a').delete()
  await scene.simulation.sleep(10_000)
  await bob.tenant('a').reopen()
  await rowsOf(bob).insert({ id: 'z', v: 3 })
  assert.deepEqual(await total(), { count: 1, sum: { v: 3 } })
})

clusterTest('columns keep large sums exact, and exclude negative bounds', async (scene) => {
  const rows = rowsOf(scene.clients[0])
  const big = Number.MAX_SAFE_INTEGER
  await rows.insertMany([big, 2, -big, -2, 3].map((v, at) => ({ id: `${at}`, v })))
  assert.deepEqual(await warm(scene, async () => rows.aggregate({ sum: ['v'] })), [{ count: 5, sum: { v: 3 } }])
  assert.equal(await warm(scene, async () => rows.where({ v: lt(-2) }).count()), 1)
  assert.equal(await warm(scene, async () => rows.where({ v: gt(-2) }).count()), 3)
})

clusterTest('a transaction over several values of an index conflicts with a write to any', async (scene) => {
  const [ann, bob] = scene.clients
  const indexedOf = (client: Client) => client.table<Row>('indexed', { indexes: [['k']] })
  await indexedOf(ann).insertMany(Array.from({ length: 40 }, (_, v) => ({ id: `${v}`, k: v < 20 ? 'x' : 'y', v })))
  await scene.simulation.sleep(3_000)
  const query = indexedOf(ann).where({ k: oneOf('x', 'y'), v: gte(0) })
  assert.equal(await warm(scene, async () => query.count()), 40)
  let runs = 0
  const counted = await ann.transact(async (tx) => {
    const count = await tx.count(query)
    if (++runs === 1) await indexedOf(bob).insert({ k: 'y', v: 1 })
    tx.do(indexedOf(ann).op.put('count', { k: 'z', v: count }))
    return count
  })
  assert.deepEqual([counted, runs], [41, 2])
})
