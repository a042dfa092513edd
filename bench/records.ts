/**
 * `npm run bench -- records [RECORDS]`: what writing records costs in an embedded server, beside `node:sqlite` (WAL,
 * `synchronous=FULL`) with the same indexes and FTS5. The records have UUIDs and English text, and half of them belong to one
 * tenant. Figures are the CPU time of all threads after a warm-up, with merges and checkpoints.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Skein, type Client } from '../src/index.ts'
import { groupBy } from '../src/platform/base/index.ts'
import { freePorts } from '../src/platform/world/node/index.ts'
import { openSqlite, type Sqlite } from './node-sqlite.ts'
import { pause } from './operations/row.ts'
import { tableOf } from './performance/page.ts'
import { shown } from './performance/section.ts'

type Invoice = {
  readonly id: string
  readonly status: string
  readonly customer: string
  readonly issued: string
  readonly total: number
  readonly title: string
  readonly notes: string
}
type Row = { readonly tenant: string; readonly record: Invoice }
type Shape = { readonly indexes?: typeof INDEXES; readonly search?: typeof SEARCH }
type Bench = {
  readonly root: Client
  readonly endpoint: string
  readonly directory: string
  readonly lines: string[][]
}

const INDEXES = [['status', 'issued'], ['customer'], ['issued'], ['total']] as const
const SEARCH = ['title', 'notes'] as const
const [WARM_UP_RECORDS, CALL_RECORDS, SMALL_TENANTS, LONE_PUTS] = [3_000, 2_000, 200, 150]
const COMMON_WORDS = ['server', 'space', 'client', 'record', 'write', 'cluster', 'index', 'leader', 'every', 'value']
/** An idle server uses less in a pause of `IDLE.ms`. */
const IDLE = { ms: 250, cpuUs: 5_000, pauses: 120 } as const
const LONG = { timeoutMs: 3_600_000 } as const
const PLAIN_SQL = INDEXES.map((fields, at) => `CREATE INDEX i${at} ON invoices (tenant, ${fields.join()}, id);`).join(
  '',
)
// A trigger for insertions would triple SQLite's cost of a load.
const TEXT_SQL = `CREATE VIRTUAL TABLE words USING fts5(title, notes, content = 'invoices');
  CREATE TRIGGER removed AFTER DELETE ON invoices BEGIN
    INSERT INTO words (words, rowid, title, notes) VALUES ('delete', old.rowid, old.title, old.notes); END;`

const digestOf = (seed: string): string => createHash('md5').update(seed).digest('hex')
const uuidOf = (seed: string): string => digestOf(seed).replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
const LARGE = uuidOf('tenant')
const cpuUs = (): number => process.cpuUsage().user + process.cpuUsage().system

/** The words of the guides, without their code and tables. */
function readProse(): readonly string[] {
  const folder = fileURLToPath(new URL('../../docs/guides/', import.meta.url))
  const names = readdirSync(folder).filter((name) => name.endsWith('.md'))
  const pages = names.toSorted().map((name) => readFileSync(join(folder, name), 'utf8'))
  return pages
    .join('\n')
    .replaceAll(/```[^]*?```|^\|.*$|\]\([^)]*\)|[[`*#]/gm, '')
    .split(/\s+/)
}

function rowOf(prose: readonly string[], n: number): Row {
  let state = Number.parseInt(digestOf(`seed ${n}`).slice(0, 7), 16) + 1
  const draw = (count: number): number => (state = (state * 48_271) % 2_147_483_647) % count
  const words = (count: number): string => {
    const at = draw(prose.length - count)
    return prose.slice(at, at + count).join(' ')
  }
  const record = {
    id: uuidOf(`record ${n}`),
    status: draw(5) === 0 ? 'open' : 'paid',
    customer: uuidOf(`customer ${draw(2_000)}`),
    issued: new Date(Date.UTC(2025, 0, 1 + draw(730))).toISOString().slice(0, 10),
    total: draw(100_000),
    title: words(3 + draw(4)),
    notes: words(10 + draw(30)),
  }
  return { tenant: n % 2 === 0 ? LARGE : uuidOf(`tenant ${draw(SMALL_TENANTS)}`), record }
}

/** One table in a space of its own, and its twin in SQLite. */
class Twins {
  readonly client: Client
  readonly database: Sqlite
  readonly #bench: Bench

  constructor(bench: Bench, client: Client, database: Sqlite) {
    this.#bench = bench
    this.client = client
    this.database = database
    database.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
      CREATE TABLE invoices (tenant, id, status, customer, issued, total, title, notes, PRIMARY KEY (tenant, id));`)
  }

  static async open(bench: Bench): Promise<Twins> {
    const name = `records${(await bench.root.spaces.list()).length}`
    await bench.root.spaces.create(name, { replicas: 1 })
    const database = await openSqlite(join(bench.directory, `${name}.db`))
    return new Twins(bench, bench.root.space(name), database ?? assert.fail())
  }

  table(shape: Shape) {
    return this.client.table<Invoice>('invoices', { perTenant: true, ...shape })
  }

  async declare(shape: Shape): Promise<void> {
    await this.table(shape).of(LARGE).get('none', LONG)
    while ((await this.client.indexes()).some(({ state }) => state !== 'ready')) await pause(50)
  }

  async load(name: string, shape: Shape, rows: readonly Row[]): Promise<void> {
    const { database } = this
    await this.declare(shape)
    database.exec((shape.indexes ? PLAIN_SQL : '') + (shape.search ? TEXT_SQL : ''))
    const calls = [...groupBy(rows, ({ tenant }) => tenant)].flatMap(([tenant, own]) =>
      Array.from({ length: Math.ceil(own.length / CALL_RECORDS) }, (_, at) => ({
        tenant,
        records: own.slice(at * CALL_RECORDS, (at + 1) * CALL_RECORDS).map(({ record }) => record),
      })),
    )
    const table = this.table(shape)
    const insert = database.prepare('INSERT INTO invoices VALUES (?, ?, ?, ?, ?, ?, ?, ?)')
    const index =
      shape.search && database.prepare('INSERT INTO words (rowid, title, notes) VALUES (last_insert_rowid(), ?, ?)')
    const skein = async (): Promise<void> => {
      for (const { tenant, records } of calls) await table.of(tenant).insertMany(records, LONG)
    }
    await this.grow(name, rows.length, skein, () => {
      for (const { tenant, records } of calls) {
        database.exec('BEGIN')
        for (const record of records) {
          insert.run(tenant, ...Object.values(record))
          index?.run(record.title, record.notes)
        }
        database.exec('COMMIT')
      }
    })
  }

  /** Also reports the bytes that the write adds. */
  async grow(name: string, count: number, skein: () => Promise<unknown>, sqlite: () => void): Promise<void> {
    await this.#settle()
    const before = await this.#sizes()
    await this.write(name, count, skein, sqlite)
    const after = await this.#sizes()
    this.#report('  its bytes', (after.own - before.own) / count, (after.other - before.other) / count)
  }

  async write(name: string, count: number, skein: () => Promise<unknown>, sqlite: () => void): Promise<void> {
    const startUs = cpuUs()
    await skein()
    await this.#settle()
    const middleUs = cpuUs()
    sqlite()
    this.database.exec('PRAGMA wal_checkpoint(TRUNCATE)')
    this.#report(name, (middleUs - startUs) / count, (cpuUs() - middleUs) / count)
  }

  /** Measures the second of two rounds, once the code is compiled. */
  async read(name: string, skein: (n: number) => Promise<unknown>, sqlite: (n: number) => unknown): Promise<void> {
    const calls = 100
    const timed = async (call: (n: number) => unknown): Promise<number> => {
      for (let n = 0; n < calls; n++) await call(n)
      const startUs = cpuUs()
      for (let n = calls; n < 2 * calls; n++) await call(n)
      return (cpuUs() - startUs) / calls
    }
    assert.deepEqual(await skein(0), sqlite(0), name)
    this.#report(name, await timed(skein), await timed(sqlite))
  }

  #report(name: string, own: number, other: number): void {
    this.#bench.lines.push([name, ...[own, other, own / other].map(shown)])
  }

  async #sizes(): Promise<{ readonly own: number; readonly other: number }> {
    const pages =
      'SELECT (page_count - freelist_count) * page_size AS n FROM pragma_page_count, pragma_freelist_count, pragma_page_size'
    const { dbSizeInUse } = await this.client.status(this.#bench.endpoint)
    return { own: dbSizeInUse, other: Number(this.database.prepare(pages).get()?.['n']) }
  }

  /** Waits for the merges. A physical compaction answers after a checkpoint of the engine, which all spaces share. */
  async #settle(): Promise<void> {
    const { root } = this.#bench
    for (let [left, usedUs]: [number, number] = [IDLE.pauses, Infinity]; left > 0 && usedUs > IDLE.cpuUs; left--) {
      const startUs = cpuUs()
      await pause(IDLE.ms)
      usedUs = cpuUs() - startUs
    }
    await root.compact((await root.put('checkpoint', '')).revision, { physical: true, ...LONG })
  }
}

async function measureIndexed(bench: Bench, rows: readonly Row[]): Promise<void> {
  const twins = await Twins.open(bench)
  const [{ client, database }, shape] = [twins, { indexes: INDEXES, search: SEARCH }]
  await twins.load('insertMany, four indexes and a text index', shape, rows)
  const mine = twins.table(shape).of(LARGE)
  const large = rows.flatMap(({ tenant, record }) => (tenant === LARGE ? record : []))
  const search = database.prepare(
    'SELECT i.* FROM words JOIN invoices i ON i.rowid = words.rowid WHERE words MATCH ? AND tenant = ? LIMIT 20',
  )
  const wordAt = (n: number): string => COMMON_WORDS[n % COMMON_WORDS.length] as string
  await twins.read(
    'a search for a common word',
    async (n) => (await mine.search(wordAt(n)).page({ limit: 20 })).records.length,
    (n) => search.all(`${wordAt(n)}*`, LARGE).length,
  )
  const page = database.prepare(
    "SELECT * FROM invoices WHERE tenant = ? AND status = 'open' ORDER BY issued DESC, id DESC LIMIT 50",
  )
  await twins.read(
    'a page of 50',
    async () =>
      (await mine.where({ status: 'open' }).orderBy('issued', 'desc').page({ limit: 50 })).records.map(({ id }) => id),
    () => page.all(LARGE).map(({ id }) => id),
  )
  const changed = large.slice(0, LONE_PUTS)
  const update = database.prepare('UPDATE invoices SET total = ? WHERE tenant = ? AND id = ?')
  const putEach = async (): Promise<void> => {
    for (const record of changed) await mine.put(record.id, { ...record, total: record.total + 1 })
  }
  await twins.write('a lone put that changes an indexed field', changed.length, putEach, () => {
    for (const { id, total } of changed) update.run(total + 1, LARGE, id)
  })
  await twins.write(
    'deleting the large tenant',
    large.length,
    async () => client.tenant(LARGE).delete(LONG),
    () => database.exec(`DELETE FROM invoices WHERE tenant = '${LARGE}'`),
  )
  assert.equal(await twins.table(shape).acrossTenants().count(LONG), rows.length - large.length)
  database.close()
}

async function measureBuilds(bench: Bench, rows: readonly Row[]): Promise<void> {
  const twins = await Twins.open(bench)
  const { database } = twins
  await twins.load('insertMany, no index', {}, rows)
  await twins.grow(
    'building a text index',
    rows.length,
    async () => twins.declare({ search: SEARCH }),
    () => database.exec(`${TEXT_SQL} INSERT INTO words (words) VALUES ('rebuild')`),
  )
  await twins.grow(
    'building four indexes',
    rows.length,
    async () => twins.declare({ search: SEARCH, indexes: INDEXES }),
    () => database.exec(PLAIN_SQL),
  )
  database.close()
}

export async function benchRecords(records: number): Promise<void> {
  const probe = await openSqlite(':memory:')
  if (probe === undefined) return console.log('This Node.js has no node:sqlite.')
  probe.close()
  const directory = mkdtempSync(join(tmpdir(), 'skein-records-'))
  const endpoint = `127.0.0.1:${(await freePorts(1))[0]}`
  const server = await Skein.start({ dataDirectory: join(directory, 'skein'), listen: endpoint })
  try {
    await server.ready({ featureLevel: true })
    const prose = readProse()
    const lines = [[`${records} records: CPU µs or bytes each`, 'Skein', 'SQLite', 'ratio']]
    const rounds = [
      { count: Math.min(records, WARM_UP_RECORDS), lines: [] },
      { count: records, lines },
    ]
    for (const round of rounds) {
      const rows = Array.from({ length: round.count }, (_, n) => rowOf(prose, n))
      const bench = { root: server.client, endpoint, directory, lines: round.lines }
      await measureIndexed(bench, rows)
      await measureBuilds(bench, rows)
    }
    return console.log(tableOf(lines))
  } finally {
    await server.stop()
    rmSync(directory, { recursive: true })
  }
}
