/**
 * `npm run bench -- reads [RECORDS]`: the reads of an opened store beside `node:sqlite` (WAL, `synchronous=FULL`, FTS5), in
 * one process. The two take short turns, and it fails if an answer differs. With more than 100,000 records only gets run.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Skein, words, type Client } from '../src/index.ts'
import { openSqlite, type Sqlite } from './node-sqlite.ts'
import { pause } from './operations/row.ts'
import { tableOf } from './performance/page.ts'
import { CHECKPOINT_WAIT_MS, medianSample, ratioCell, shown, type Sample } from './performance/section.ts'

type Row = { readonly tenant: string; readonly at: number; readonly title: string }
type Article = { readonly id: number; readonly title: string; readonly body: string }
type Calls = Readonly<Record<'put' | 'get' | 'page' | 'count' | 'search' | 'transact', (n: number) => Promise<unknown>>>
type Data = { readonly records: number; readonly isIndexed: boolean; readonly articles: readonly Article[] }

const TENANTS = 50
const WORDS = 5_000
const BATCH = 100
const MAX_INDEXED_RECORDS = 100_000
/** Turns are measured in CPU time, so that the compiler gets as far on a busy machine. */
const FULL = { warmUpMs: 3_000, turnMs: 250, rounds: 5 } as const
const SMOKE = { warmUpMs: 20, turnMs: 20, rounds: 1 } as const

const any = (below: number): number => Math.floor(Math.random() * below)
const tenantOf = (n: number): string => `t${n % TENANTS}`
const rowOf = (n: number, at: number = n): Row => ({ tenant: tenantOf(n), at, title: 'x'.repeat(160) })
/** All have one length, so that none is the prefix of another. */
const word = (rank: number): string => `w${(36 ** 3 + rank * 7).toString(36)}`
const textOf = (count: number): string =>
  Array.from({ length: count }, () => word(Math.floor(WORDS ** Math.random()))).join(' ')
const INPUTS = Array.from({ length: 200 }, (_, n) => (n % 2 ? word(5 + n) : `${word(2 + (n % 9))} ${word(12 + n / 2)}`))
const threeKeys = (n: number, records: number): readonly string[] =>
  [0, 1, 2].map((i) => String((n + i * 977) % records))

async function loadSkein(client: Client, { records, isIndexed, articles }: Data): Promise<Calls> {
  const [rows, texts] = [client.with<Row>({ prefix: 'rows/' }), client.with<Article>({ prefix: 'texts/' })]
  const [byTenant, byWords] = [rows.index(['tenant', 'at']), texts.index([words(['title', 'body']), 'id'])]
  for (let n = 0; n < records; n += BATCH)
    await client.writeMany(Array.from({ length: BATCH }, (_, i) => rows.op.put(String(n + i), rowOf(n + i))))
  await client.writeMany(articles.map((article) => texts.op.put(String(article.id), article)))
  if (isIndexed) await Promise.all([byTenant.build(), byWords.build()])
  await pause(CHECKPOINT_WAIT_MS)
  return {
    put: async (n) => rows.put(String(n), rowOf(n, any(records))),
    get: async (n) => (await rows.get(String(n)))?.value.at,
    async page(n) {
      const { entries } = await byTenant.where({ tenant: tenantOf(n) }).page({ limit: 50 })
      return entries.map(({ value }) => value.at)
    },
    count: async (n) => byTenant.where({ tenant: tenantOf(n) }).count(),
    async search(n) {
      const matches = byWords.where().search(INPUTS[n % INPUTS.length] as string)
      return (await matches.page({ limit: 20, reverse: true })).entries.map(({ value }) => value.id)
    },
    transact: async (n) =>
      client.transact(async (tx) => {
        let sum = 0
        for (const key of threeKeys(n, records)) sum += (await tx.get(rows, key))?.at ?? 0
        return sum
      }),
  }
}

function loadSqlite(db: Sqlite, { records, isIndexed, articles }: Data): Calls {
  db.exec(`pragma journal_mode = wal; pragma synchronous = full; create table rows (key text primary key, value text);
    create table texts (id integer primary key, title text, body text);
    create virtual table words using fts5(title, body, content = 'texts', content_rowid = 'id'); begin`)
  if (isIndexed) db.exec(`create index by_tenant on rows (value->>'tenant', value->>'at')`)
  const put = db.prepare('insert or replace into rows values (?, ?)')
  const get = db.prepare('select value from rows where key = ?')
  const page = db.prepare(`select value from rows where value->>'tenant' = ? order by value->>'at' limit 50`)
  const count = db.prepare(`select count(*) as n from rows where value->>'tenant' = ?`)
  const search = db.prepare('select rowid, title, body from words where words match ? order by rowid desc limit 20')
  const [add, begin, commit] = [
    db.prepare('insert into texts values (?, ?, ?)'),
    db.prepare('begin'),
    db.prepare('commit'),
  ]
  for (let n = 0; n < records; n++) put.run(String(n), JSON.stringify(rowOf(n)))
  for (const { id, title, body } of articles) add.run(id, title, body)
  db.exec("insert into words (words) values ('rebuild'); commit; pragma wal_checkpoint(truncate)")
  const matches = INPUTS.map((input) => `"${input.split(' ').join('" "')}" *`)
  const atOf = (row: ReturnType<typeof get.get>): number => (JSON.parse(row?.['value'] as string) as Row).at
  return {
    put: async (n) => put.run(String(n), JSON.stringify(rowOf(n, any(records)))),
    get: async (n) => atOf(get.get(String(n))),
    page: async (n) => page.all(tenantOf(n)).map(atOf),
    count: async (n) => count.get(tenantOf(n))?.['n'],
    search: async (n) => search.all(matches[n % matches.length]).map(({ rowid }) => rowid),
    async transact(n) {
      let sum = 0
      begin.run()
      for (const key of threeKeys(n, records)) sum += atOf(get.get(key))
      commit.run()
      return sum
    },
  }
}

type Load = { readonly title: string; readonly inFlight: number; readonly call: (calls: Calls) => Calls['get'] }

const lone = (title: string, name: keyof Calls): Load => ({ title, inFlight: 1, call: (calls) => calls[name] })
const LOADS: readonly Load[] = [
  lone('get', 'get'),
  lone('page of 50', 'page'),
  lone('count', 'count'),
  lone('search', 'search'),
  lone('function with three gets', 'transact'),
  { title: 'ten gets and a put, 50 in flight', inFlight: 50, call: (calls) => (any(11) === 0 ? calls.put : calls.get) },
]

/** Writes mostly wait, so a turn also ends after four times its CPU time. */
async function takeTurn(calls: Calls, load: Load, records: number, cpuMs: number): Promise<Sample> {
  const [startCpu, startMs] = [process.cpuUsage(), performance.now()]
  const usedUs = (): number => Object.values(process.cpuUsage(startCpu)).reduce((sum, us) => sum + us)
  let [count, isOver] = [0, false]
  const continues = (): boolean => {
    if (++count % 64 === 0) isOver = usedUs() > cpuMs * 1_000 || performance.now() > startMs + 4 * cpuMs
    return !isOver
  }
  const loop = async (): Promise<void> => {
    while (continues()) await load.call(calls)(any(records))
  }
  await Promise.all(Array.from({ length: load.inFlight }, loop))
  count -= load.inFlight
  return { perSecond: (count * 1_000) / (performance.now() - startMs), cpuUs: usedUs() / count }
}

async function compare(
  sides: readonly [Calls, Calls],
  load: Load,
  records: number,
  isSmoke: boolean,
): Promise<string[]> {
  const { warmUpMs, turnMs, rounds } = isSmoke ? SMOKE : FULL
  const samples: [Sample[], Sample[]] = [[], []]
  await takeTurn(sides[0], load, records, warmUpMs)
  await takeTurn(sides[1], load, records, turnMs)
  for (let round = 0; round < rounds; round++)
    for (const at of [0, 1] as const) samples[at].push(await takeTurn(sides[at], load, records, turnMs))
  const cells = samples.map(medianSample).map(({ perSecond, cpuUs }) => `${shown(perSecond)} (${shown(cpuUs)})`)
  const byRate = ratioCell(samples.map((side) => side.map(({ perSecond }) => perSecond)))
  return [load.title, ...cells, byRate, ratioCell(samples.map((side) => side.map(({ cpuUs }) => 1 / cpuUs)))]
}

export async function benchReads(records: number, isSmoke: boolean): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-reads-'))
  const db = await openSqlite(join(directory, 'sqlite.db'))
  const skein = Skein.open({ temporary: true })
  try {
    if (db === undefined) return console.log('This benchmark needs Node.js 24, for node:sqlite.')
    await skein.start()
    const isIndexed = records <= MAX_INDEXED_RECORDS
    const length = isIndexed ? records / 4 : 0
    const articles = Array.from({ length }, (_, id) => ({ id, title: textOf(4), body: textOf(36) }))
    const data = { records, isIndexed, articles }
    const sides = [await loadSkein(skein.client, data), loadSqlite(db, data)] as const
    const table = [['calls a second (CPU µs each)', 'Skein', 'SQLite', 'ratio by rate', 'by CPU time']]
    for (const load of isIndexed ? LOADS : LOADS.slice(0, 1)) {
      for (const n of load.inFlight === 1 ? [7, 8, 150] : [])
        assert.deepEqual(await load.call(sides[0])(n), await load.call(sides[1])(n), load.title)
      table.push(await compare(sides, load, records, isSmoke))
    }
    return console.log(tableOf(table))
  } finally {
    db?.close()
    await skein.stop()
    rmSync(directory, { recursive: true })
  }
}
