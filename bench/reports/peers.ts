/** SQLite and DuckDB with the invoices in real columns. Both have prepared statements, and all data in memory. */
import { join } from 'node:path'
import { openSqlite } from '../node-sqlite.ts'
import { FIELDS, INDEXES, type Invoice, type Row, type Value } from './invoices.ts'

export type StoredInvoice = { readonly tenant: string; readonly id: string; readonly invoice: Invoice }

export type Peer = {
  readonly name: string
  readonly load: (invoices: Iterable<StoredInvoice>) => Promise<void>
  readonly replace: (stored: StoredInvoice) => Promise<unknown>
  readonly prepare: (sql: string) => Promise<(values: readonly Value[]) => readonly Row[] | Promise<readonly Row[]>>
  readonly close: () => void
}

/** What the benchmark uses of `@duckdb/node-api`, which is no dependency. */
type DuckDb = { DuckDBInstance: { create(path: string): Promise<DuckInstance> } }
type DuckInstance = { connect(): Promise<DuckConnection>; closeSync(): void }
type DuckConnection = {
  run(sql: string, values?: readonly Value[]): Promise<unknown>
  prepare(sql: string): Promise<DuckStatement>
  createAppender(table: string): Promise<DuckAppender>
  closeSync(): void
}
type DuckStatement = {
  bindVarchar(position: number, value: string): void
  bindDouble(position: number, value: number): void
  runAndReadAll(): Promise<{ getRowObjects(): readonly Row[] }>
}
type DuckAppender = {
  appendVarchar(value: string): void
  appendInteger(value: number): void
  endRow(): void
  closeSync(): void
}

const DUCKDB = '@duckdb/node-api'
const COLUMNS = ['tenant', 'id', ...FIELDS]
  .map((name) => `${name} ${name === 'total' || name === 'tax' ? 'INTEGER' : 'TEXT'}`)
  .join()
const UPDATE = `UPDATE invoices SET ${FIELDS.map((field) => `${field} = ?`).join()} WHERE tenant = ? AND id = ?`

const fieldsOf = (invoice: Invoice): readonly Value[] => FIELDS.map((field) => invoice[field])

/** It has Skein's indexes, and statistics. Undefined in a runtime without `node:sqlite`. */
export async function sqlitePeer(directory: string): Promise<Peer | undefined> {
  const database = await openSqlite(join(directory, 'invoices.sqlite'))
  if (database === undefined) return undefined
  database.exec(`PRAGMA journal_mode = WAL; PRAGMA cache_size = -1048576; PRAGMA temp_store = MEMORY;
    CREATE TABLE invoices (${COLUMNS}, PRIMARY KEY (tenant, id));
    ${INDEXES.map((fields, at) => `CREATE INDEX i${at} ON invoices (tenant, ${fields.join()}, id);`).join('')}`)
  const insert = database.prepare(`INSERT INTO invoices VALUES (?, ?, ${FIELDS.map(() => '?').join()})`)
  const update = database.prepare(UPDATE)
  return {
    name: 'SQLite',
    async load(invoices) {
      database.exec('BEGIN')
      for (const { tenant, id, invoice } of invoices) insert.run(tenant, id, ...fieldsOf(invoice))
      database.exec('COMMIT; ANALYZE; PRAGMA wal_checkpoint(TRUNCATE)')
    },
    replace: async ({ tenant, id, invoice }) => update.run(...fieldsOf(invoice), tenant, id),
    async prepare(sql) {
      const statement = database.prepare(sql)
      return (values) => statement.all(...values)
    },
    close: () => database.close(),
  }
}

/** It has no indexes, as is usual for reports. Undefined unless its package is installed. */
export async function duckDbPeer(directory: string): Promise<Peer | undefined> {
  const duckDb = (await import(DUCKDB).catch(() => undefined)) as DuckDb | undefined
  if (duckDb === undefined) return undefined
  const instance = await duckDb.DuckDBInstance.create(join(directory, 'invoices.duckdb'))
  const connection = await instance.connect()
  await connection.run(`CREATE TABLE invoices (${COLUMNS})`)
  return {
    name: 'DuckDB',
    async load(invoices) {
      const appender = await connection.createAppender('invoices')
      for (const { tenant, id, invoice } of invoices) {
        for (const value of [tenant, id, ...fieldsOf(invoice)])
          if (typeof value === 'string') appender.appendVarchar(value)
          else appender.appendInteger(value)
        appender.endRow()
      }
      appender.closeSync()
      await connection.run('CHECKPOINT')
    },
    replace: async ({ tenant, id, invoice }) => connection.run(UPDATE, [...fieldsOf(invoice), tenant, id]),
    async prepare(sql) {
      const statement = await connection.prepare(sql)
      return async (values) => {
        for (const [at, value] of values.entries())
          if (typeof value === 'string') statement.bindVarchar(at + 1, value)
          else statement.bindDouble(at + 1, value)
        return (await statement.runAndReadAll()).getRowObjects()
      }
    },
    close() {
      connection.closeSync()
      instance.closeSync()
    },
  }
}
