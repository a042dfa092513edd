/**
 * `npm run bench -- tables [RECORDS]`: one tenant's invoices with four indexes and a text index, on one Skein server and in
 * SQLite with the same indexes and FTS5. It reports CPU time, the server's plus the client's, and fails if an answer differs.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gte, Skein, type Client } from '../src/index.ts'
import { cpuMs, startSkein, type Cluster } from './cluster.ts'
import { openSqlite, type Sqlite } from './node-sqlite.ts'
import { memoryMib, pause } from './operations/row.ts'
import { tableOf } from './performance/page.ts'
import { CHECKPOINT_WAIT_MS, shown } from './performance/section.ts'

type Invoice = {
  readonly id: string
  readonly status: string
  readonly customer: string
  readonly issued: string
  readonly month: string
  readonly total: number
  readonly tax: number
  readonly title: string
  readonly notes: string
}
type Task = {
  readonly name: string
  readonly calls: number
  readonly skein: () => Promise<unknown>
  readonly sqlite: () => unknown
}

const LOADING = 'loading them'
const MIB = 1_048_576
const CUSTOMERS = 2_000
const BATCH = 2_000
const INDEXES = [['status', 'issued'], ['customer'], ['issued'], ['total']] as const

function invoiceOf(n: number): Invoice {
  let state = n + 1
  const draw = (count: number): number => (state = (state * 48_271 + 11) % 2_147_483_647) % count
  const words = (count: number): string => Array.from({ length: count }, () => `w${draw(5_000)}`).join(' ')
  const issued = new Date(Date.UTC(2025, 0, 1 + draw(730))).toISOString().slice(0, 10)
  return {
    id: String(n).padStart(8, '0'),
    status: draw(5) === 0 ? 'open' : 'paid',
    customer: `c${draw(CUSTOMERS)}`,
    issued,
    month: issued.slice(0, 7),
    total: draw(100_000),
    tax: draw(20),
    title: words(3),
    notes: words(8),
  }
}

export async function benchTables(records: number): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-tables-'))
  const database = await openSqlite(join(directory, 'invoices.db'))
  const cluster = await startSkein(1)
  try {
    if (database === undefined) return console.log('This Node.js has no node:sqlite.')
    await using client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 600_000 })
    await measure(cluster, client, database, records)
  } finally {
    await cluster.stop()
    database?.close()
    rmSync(directory, { recursive: true })
  }
}

function createSchema(database: Sqlite): void {
  database.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
    CREATE TABLE customers (tenant, id, name, PRIMARY KEY (tenant, id));
    CREATE TABLE invoices (tenant, id, status, customer, issued, month, total, tax, title, notes, PRIMARY KEY (tenant, id));
    ${INDEXES.map((fields, at) => `CREATE INDEX i${at} ON invoices (tenant, ${fields.join()}, id);`).join('')}
    CREATE VIRTUAL TABLE words USING fts5(title, notes, content = 'invoices');
    CREATE TRIGGER added AFTER INSERT ON invoices BEGIN
      INSERT INTO words (rowid, title, notes) VALUES (new.rowid, new.title, new.notes); END;
    CREATE TRIGGER removed AFTER DELETE ON invoices BEGIN
      INSERT INTO words (words, rowid, title, notes) VALUES ('delete', old.rowid, old.title, old.notes); END;`)
}

async function measure(cluster: Cluster, client: Client, database: Sqlite, records: number): Promise<void> {
  const customers = client.table<{ name: string }>('customers', { perTenant: true })
  const invoices = client.table<Invoice>('invoices', { perTenant: true, indexes: INDEXES, search: ['title', 'notes'] })
  const mine = invoices.of('acme')
  const all = (sql: string): readonly Readonly<Record<string, unknown>>[] => database.prepare(sql).all()
  createSchema(database)
  const people = Array.from({ length: CUSTOMERS }, (_, n) => ({ id: `c${n}`, name: `Customer ${n}` }))
  // As in SQLite, the indexes are ready before the records arrive. A build beside the load would go on under the queries.
  await mine.count()
  while ((await client.indexes()).some(({ state }) => state !== 'ready')) await pause(50)
  await customers.of('acme').insertMany(people)
  database.exec(`INSERT INTO customers VALUES ${people.map(({ id, name }) => `('acme', '${id}', '${name}')`).join()}`)
  const batches = Array.from({ length: Math.ceil(records / BATCH) }, (_, at) =>
    Array.from({ length: Math.min(BATCH, records - at * BATCH) }, (_invoice, n) => invoiceOf(at * BATCH + n)),
  )
  const open = mine.where({ status: 'open' }).orderBy('issued', 'desc').include({ customer: customers })
  const isOpen = "i.tenant = 'acme' AND status = 'open'"
  let longestWaitMs = 0
  const tasks: readonly Task[] = [
    {
      name: LOADING,
      calls: 1,
      async skein() {
        for (const batch of batches) await mine.insertMany(batch)
        await pause(CHECKPOINT_WAIT_MS)
      },
      sqlite() {
        const insert = database.prepare("INSERT INTO invoices VALUES ('acme', ?, ?, ?, ?, ?, ?, ?, ?, ?)")
        for (const batch of batches) {
          database.exec('BEGIN')
          for (const invoice of batch) insert.run(...Object.values(invoice))
          database.exec('COMMIT')
        }
      },
    },
    {
      name: 'revenue by month',
      calls: 5,
      skein: async () =>
        (await mine.where({ status: 'paid' }).aggregate({ by: ['month'], sum: ['total'] })).map(({ sum }) => sum.total),
      sqlite: () =>
        all("SELECT sum(total) AS sum FROM invoices WHERE tenant = 'acme' AND status = 'paid' GROUP BY month").map(
          ({ sum }) => sum,
        ),
    },
    {
      name: 'a count under a filter without an index',
      calls: 5,
      skein: async () => mine.where({ tax: gte(15) }).count(),
      sqlite: () => all("SELECT count(*) AS n FROM invoices WHERE tenant = 'acme' AND tax >= 15")[0]?.['n'],
    },
    {
      name: '50 open invoices with their customers, and their count',
      calls: 2_000,
      async skein() {
        const page = await open.page({ limit: 50, count: true })
        return [page.records.map(({ customer }) => customer?.name), page.count]
      },
      sqlite: () => [
        all(`SELECT i.*, name FROM invoices i LEFT JOIN customers c ON c.tenant = i.tenant AND c.id = customer
          WHERE ${isOpen} ORDER BY issued DESC, i.id DESC LIMIT 50`).map(({ name }) => name),
        all(`SELECT count(*) AS n FROM invoices i WHERE ${isOpen}`)[0]?.['n'],
      ],
    },
    {
      name: 'deleting the tenant',
      calls: 1,
      async skein() {
        const deletion = { isOver: false }
        const deleting = client
          .tenant('acme')
          .delete()
          .finally(() => (deletion.isOver = true))
        while (!deletion.isOver) {
          const startMs = performance.now()
          await invoices.of('globex').get('1')
          longestWaitMs = Math.max(longestWaitMs, performance.now() - startMs)
          await pause(50)
        }
        await deleting
      },
      sqlite: () =>
        database.exec("DELETE FROM invoices WHERE tenant = 'acme'; DELETE FROM customers WHERE tenant = 'acme'"),
    },
  ]
  const usedMs = (): number => cpuMs(cluster) + (process.cpuUsage().user + process.cpuUsage().system) / 1_000
  const timed = async (calls: number, call: () => unknown): Promise<readonly [costMs: number, answer: unknown]> => {
    let answer: unknown
    // A query is measured once its code is compiled, in the second of two rounds.
    for (let left = calls > 1 ? calls : 0; left > 0; left--) await call()
    const beforeMs = usedMs()
    for (let left = calls; left > 0; left--) answer = await call()
    return [(usedMs() - beforeMs) / calls, answer]
  }
  const table = [[`${records} invoices, CPU ms`, 'Skein', 'SQLite', 'ratio']]
  const addRow = (name: string, own: number, other: number): void =>
    void table.push([name, ...[own, other, own / other].map(shown)])
  let mostMemoryMib = 0
  for (const { name, calls, skein, sqlite } of tasks) {
    const [ownMs, answer] = await timed(calls, skein)
    const [otherMs, expected] = await timed(calls, sqlite)
    assert.deepEqual(answer, expected, name)
    addRow(name, ownMs, otherMs)
    mostMemoryMib = Math.max(mostMemoryMib, memoryMib(cluster.pids[0] ?? 0, 'RssAnon'))
    if (name !== LOADING) continue
    const otherBytes = all('SELECT page_count * page_size AS n FROM pragma_page_count, pragma_page_size')[0]?.['n']
    addRow(
      'the database file, in MiB',
      (await client.status(cluster.endpoints[0] ?? '')).dbSize / MIB,
      Number(otherBytes) / MIB,
    )
  }
  console.log(tableOf(table))
  console.log(`After a task, the server had at most ${shown(mostMemoryMib)} MiB of anonymous memory.`)
  console.log(`During the deletion, another tenant's longest read took ${shown(longestWaitMs)} ms.`)
}
