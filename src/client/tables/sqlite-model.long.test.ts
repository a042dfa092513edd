/**
 * Random records, writes and queries against SQLite's answers. Each table has the same records, and other indexes. The
 * server's cache of columns is cold at first, then warm, is emptied twice, and for one seed holds only a few tables.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../platform/base/cases.testkit.ts'
import { gt, gte, lt, lte, oneOf, startsWith, type PerTenantTable, type TableQuery } from '../index.ts'
import { runScene, type Scene } from '../simulated.testkit.ts'
import { cacheMetricsOf } from './column-cache.testkit.ts'

type Row = Record<string, unknown>
type Scalar = string | number | null
type Database = { prepare(sql: string): { all(...values: unknown[]): Row[] } }
type Sql = { readonly text: string; readonly values: readonly unknown[] }
type Question = {
  readonly tenant: string | undefined
  readonly apply: (query: TableQuery<Row>) => TableQuery<Row>
  readonly where: Sql
  readonly order: string
}

const MODULE = 'node:sqlite'
const sqlite = (await import(MODULE).catch(() => undefined)) as
  | { DatabaseSync: new (path: string) => Database }
  | undefined

const TINY_CACHE = { tuning: { tableCacheBytes: 80_000 } } as const
const IDLE_MS = 320_000
const TENANTS = ['a', 'ab', 'b']
const LONG = 'x'.repeat(2_000)
const STRINGS = ['', 'a', 'A', 'ab', 'b', 'é', '😀', '\uffff', `${LONG}1`, `${LONG}0`]
const NUMBERS = [-2.5, 0, 1, 2, 10]
const FIELDS = ['a', 'b', 'n', 'deep.c']
const TAGS = ['x', 'y', 'z']
const WORDS = ['red', 'reed', 'blue']
const INDEXES = [
  ['a'],
  ['a', 'n'],
  ['n', 'b'],
  ['[lower]a', 'n'],
  ['tags[]', 'n'],
  ['b', 'a', 'deep.c'],
  ['a', 'tags[]'],
]

const drawId = (dice: Dice): string => `${dice.between(0, 24)}${dice.pick('', '', '/', 'é')}`
/** Few values, so that conditions match and orders have ties. */
const drawValue = (dice: Dice, field: string): Scalar =>
  field === 'id'
    ? drawId(dice)
    : dice.pick(...(field === 'n' || dice.chance(0.2) ? NUMBERS : dice.chance(0.7) ? STRINGS.slice(1, 4) : STRINGS))

function drawRecord(dice: Dice): Row {
  const [a, b, n, c] = FIELDS.map((field) => (dice.chance(0.15) ? dice.pick(null, undefined) : drawValue(dice, field)))
  const record = { a, b, n, deep: { c }, tags: dice.subset(TAGS), text: dice.subset(WORDS).join(' ') }
  return JSON.parse(JSON.stringify(record)) as Row
}

function columnOf(field: string): string {
  if (field === 'id' || field === 'tenant') return field
  const column = `json_extract(json, '$.${field.replace('[lower]', '')}')`
  return field.startsWith('[lower]')
    ? `(CASE typeof(${column}) WHEN 'text' THEN lower(${column}) ELSE ${column} END)`
    : column
}

function drawCondition(dice: Dice): Sql & { readonly conditions: Row } {
  const field = dice.pick(...FIELDS, 'a', 'n', 'id', '[lower]a', 'tags[]')
  if (field === 'tags[]') {
    const values = dice.subset(TAGS, 0.4)
    const text = `EXISTS (SELECT 1 FROM json_each(records.json, '$.tags') WHERE value IN (${values.map(() => '?').join()}))`
    return { conditions: { [field]: oneOf(...values) }, text, values }
  }
  const column = columnOf(field)
  const folded = (value: Scalar): Scalar => (field === '[lower]a' && value === 'A' ? 'a' : value)
  if (dice.chance(0.6)) {
    const values = dice.list(1, dice.pick(1, 4), () => (dice.chance(0.1) ? null : drawValue(dice, field)))
    const text = `(${values.map(() => `${column} IS ?`).join(' OR ')})`
    return {
      conditions: { [field]: values.length === 1 ? values[0] : oneOf(...values) },
      text,
      values: values.map(folded),
    }
  }
  const bound = drawValue(dice, field) ?? 0
  const hasType = `typeof(${column}) IN (${typeof bound === 'string' ? "'text'" : "'integer', 'real'"})`
  if (typeof bound === 'string' && dice.chance(0.3))
    return {
      conditions: { [field]: startsWith(bound) },
      text: `${hasType} AND instr(${column}, ?) = 1`,
      values: [folded(bound)],
    }
  const [operator, sign] = dice.pick([gt, '>'], [gte, '>='], [lt, '<'], [lte, '<='])
  return {
    conditions: { [field]: operator(bound) },
    text: `${hasType} AND ${column} ${sign} ?`,
    values: [folded(bound)],
  }
}

function drawQuestion(dice: Dice): Question {
  const tenant = dice.chance(0.25) ? undefined : dice.pick(...TENANTS)
  const conditions = dice.list(0, dice.pick(1, 2, 3), () => drawCondition(dice))
  const word = dice.chance(0.15) ? dice.pick('re', 'red', 'blue') : undefined
  const orders = dice.list(0, 3, () => [dice.pick(...FIELDS, 'n', 'id', '[lower]a'), dice.pick('asc', 'desc')] as const)
  const parts: readonly Sql[] = [
    { text: 'tenant = coalesce(?, tenant)', values: [tenant ?? null] },
    ...conditions,
    ...(word === undefined ? [] : [{ text: `' ' || ${columnOf('text')} LIKE ?`, values: [`% ${word}%`] }]),
  ]
  const last = orders.at(-1)?.[1] ?? 'asc'
  return {
    tenant,
    apply(all) {
      const filtered = conditions.reduce((query, one) => query.where(one.conditions as never), all)
      const ordered = orders.reduce((query, [field, direction]) => query.orderBy(field, direction), filtered)
      return word === undefined ? ordered : ordered.search(word)
    },
    where: { text: parts.map(({ text }) => text).join(' AND '), values: parts.flatMap(({ values }) => values) },
    order: [
      ...orders.map(([field, direction]) => `${columnOf(field)} ${direction}`),
      `tenant ${last}`,
      `id ${last}`,
    ].join(),
  }
}

function expectedRecords(database: Database, { tenant, where, order }: Question): Row[] {
  const rows = database.prepare(`SELECT * FROM records WHERE ${where.text} ORDER BY ${order}`).all(...where.values)
  const keyOf = (row: Row): Row => (tenant === undefined ? { id: row['id'], tenant: row['tenant'] } : { id: row['id'] })
  return rows.map((row) => Object.assign(JSON.parse(row['json'] as string) as Row, keyOf(row)))
}

function expectedGroups(database: Database, { where }: Question, by: readonly string[]): Row[] {
  const columns = by.map(columnOf).join()
  const totals = `count(*) AS count, total(${columnOf('n')}) AS sum, min(${columnOf('a')}) AS min, max(${columnOf('b')}) AS max`
  const named = by.map((field) => `${columnOf(field)} AS "${field}", `).join('')
  const grouping = by.length === 0 ? '' : `GROUP BY ${columns} ORDER BY ${columns}`
  const rows = database
    .prepare(`SELECT ${named}${totals} FROM records WHERE ${where.text} ${grouping}`)
    .all(...where.values)
  return rows.map((row) =>
    Object.assign({}, row, { sum: { n: row['sum'] }, min: { a: row['min'] }, max: { b: row['max'] } }),
  )
}

/** Changes the database, and returns the same write for a table. */
function drawWrite(dice: Dice, database: Database, tenant: string) {
  const [id, record] = [drawId(dice), dice.chance(0.15) ? undefined : drawRecord(dice)]
  if (record === undefined) database.prepare('DELETE FROM records WHERE tenant = ? AND id = ?').all(tenant, id)
  else database.prepare('REPLACE INTO records VALUES (?, ?, ?)').all(tenant, id, JSON.stringify(record))
  return (table: PerTenantTable<Row>) => (record ? table.of(tenant).op.put(id, record) : table.of(tenant).op.delete(id))
}

async function noteCache(scene: Scene, reach: Reach, round: number): Promise<void> {
  const { bytes, hits, builtRecords, refusals } = await cacheMetricsOf(scene)
  if (round === 15 && builtRecords > 0 && bytes === 0) reach('evicted cache')
  if (hits > 1_000) reach('warm cache')
  if (refusals > 0) reach('tiny cache')
}

async function checkCase(dice: Dice, reach: Reach, scene: Scene, database: Database): Promise<void> {
  const [ann] = scene.clients
  database.prepare('CREATE TABLE records (tenant, id, json, PRIMARY KEY (tenant, id))').all()
  const isSharded = dice.seed % 3 === 0
  if (isSharded) await ann.spaces.createSharded('app', { splits: ['~ab/'] })
  const space = isSharded ? ann.space('app', { kind: 'sharded' }) : ann
  const tables = [[], ...INDEXES.map((fields) => [fields]), INDEXES].map((indexes, at) =>
    space.table(`t${at}`, { perTenant: true, indexes, search: ['text'] }),
  )
  await tables[0]?.of('a').count()
  await space.with({ prefix: '~a/~t0/' }).index(['[words]text'], { perPartition: true }).drop()
  const write = async (tenant: string): Promise<unknown> =>
    space
      .txn()
      .do(...tables.map(drawWrite(dice, database, tenant)))
      .commit()
  for (let left = 90; left > 0; left--) await write(dice.pick(...TENANTS))

  for (let round = 0; round < 40; round++) {
    await write(dice.pick(...TENANTS))
    if (round === 15) await scene.simulation.sleep(IDLE_MS)
    if (round === 30 && !isSharded) await ann.compact((await ann.put('other', '')).revision)
    await noteCache(scene, reach, round)
    const question = drawQuestion(dice)
    const { tenant } = question
    const [limit, by] = [dice.pick(2, 7, 100), dice.subset(['a', 'deep.c'], 0.4)]
    const [records, groups] = [expectedRecords(database, question), expectedGroups(database, question, by)]
    const queryOf = (table: PerTenantTable<Row>): TableQuery<Row> =>
      question.apply((tenant === undefined ? table.acrossTenants() : table.of(tenant)) as TableQuery<Row>)
    for (const query of tables.map(queryOf)) {
      let page = await query.page({ limit, count: true })
      const found = [...page.records]
      assert.equal(page.count, records.length, question.where.text)
      while (page.next !== undefined && found.length < 3 * limit) {
        page = await query.page({ limit, after: page.next })
        assert.notEqual(page.records.length, 0)
        found.push(...page.records)
      }
      assert.deepEqual(found, records.slice(0, 3 * limit), question.where.text + question.order)
      assert.deepEqual(await query.aggregate({ by, sum: ['n' as never], min: ['a'], max: ['b'] }), groups)
      const { index, isOrdered } = await query.explain()
      if (records.length > limit) reach(`${index ? 'index' : 'ids'}, ${isOrdered ? 'ordered' : 'sorted'}`)
    }
    if (tenant === undefined) continue
    const writes = dice.list(0, 3, () => drawWrite(dice, database, tenant))
    const after = expectedRecords(database, question)
    for (const table of tables) {
      const seen = await space.transact(async (tx) => {
        tx.do(...writes.map((one) => one(table)))
        return [await tx.range(queryOf(table), { limit }), await tx.count(queryOf(table))]
      })
      assert.deepEqual(seen, [after.slice(0, limit), after.length])
    }
  }
}

test(
  'queries agree with SQLite, with and without each index',
  { skip: !sqlite && 'this Node.js has no node:sqlite' },
  async () => {
    const reaches = [
      'index, ordered',
      'index, sorted',
      'ids, ordered',
      'ids, sorted',
      'warm cache',
      'evicted cache',
      'tiny cache',
    ]
    await checkCases({ word: 'sqlite-model', count: 3, reaches }, async (dice, reach) =>
      runScene(
        async (scene) => sqlite && checkCase(dice, reach, scene, new sqlite.DatabaseSync(':memory:')),
        dice.seed % 4 === 2 ? TINY_CACHE : {},
      ),
    )
  },
)
