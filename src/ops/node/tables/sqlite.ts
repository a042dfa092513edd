/** Writes tables to an SQLite file with a column for each field, and reads such a file. */
import { statSync } from 'node:fs'
import type { AnyRecord, TablePages } from '../../../client/index.ts'
import { isExact, refuse } from '../../../platform/base/index.ts'
import { parseJson } from './cells.ts'
import { ownField, type Column } from './columns.ts'
import { quoted, refuseLine, type SourceRow } from './rows.ts'

type SqlValue = string | number | bigint | Uint8Array | null
/** The part of `node:sqlite` that is used here. The types of Node.js 20 lack it. */
type SqliteDatabase = {
  exec(sql: string): void
  prepare(sql: string): {
    run(...values: readonly SqlValue[]): unknown
    all(...values: readonly SqlValue[]): Record<string, SqlValue>[]
    setReadBigInts(isEnabled: boolean): void
  }
  close(): void
}
type SqliteModule = { DatabaseSync: new (path: string, options: { readOnly: boolean }) => SqliteDatabase }

export type SqliteTable = {
  readonly name: string
  readonly columns: readonly Column[]
  readonly keyFields: readonly string[]
  readonly pages: TablePages
}

/** "Skei". Other programs' files do not say which integers are booleans, or which texts are JSON. */
const APPLICATION_ID = 0x53_6b_65_69
/** SQL has only NULL, so this column lists the fields that a record lacks. */
const ABSENT = '_absent'
/** `JSON` alone would have numeric affinity. */
const JSON_TYPE = 'JSON TEXT'
const PAGE_ROWS = 100

const identifier = (name: string): string => `"${name.replaceAll('"', '""')}"`

export function loadSqlite(): SqliteModule {
  const sqlite = process.getBuiltinModule('node:sqlite') as SqliteModule | undefined
  const hint = 'Run this command with Node.js 22.13 or later, or use JSON lines or CSV.'
  return sqlite ?? refuse('unimplemented', `Node.js ${process.versions.node} has no SQLite`, hint)
}

function explained(error: unknown): unknown {
  if ((error as NodeJS.ErrnoException).code !== 'ERR_SQLITE_ERROR') return error
  const hint = 'Check the file and the free space. SQLite ignores the case of names, which JSON lines and CSV do not.'
  return refuse('invalid-request', `SQLite reports: ${(error as Error).message}`, hint)
}

function sqlTypeOf({ kind, isInteger }: Column): string {
  if (kind === 'number') return isInteger ? 'INTEGER' : 'REAL'
  return kind === 'boolean' ? 'BOOLEAN' : kind === 'json' ? JSON_TYPE : 'TEXT'
}

function sqlValueOf({ kind }: Column, value: unknown): SqlValue {
  if (value === undefined || value === null) return null
  if (kind === 'json') return JSON.stringify(value)
  return typeof value === 'boolean' ? Number(value) : (value as string | number)
}

/** The caller discards the file after an error, and syncs it otherwise, so it needs no journal. */
export async function writeSqlite(path: string, tables: readonly SqliteTable[]): Promise<void> {
  const database = new (loadSqlite().DatabaseSync)(path, { readOnly: false })
  try {
    database.exec(`PRAGMA application_id = ${APPLICATION_ID}; PRAGMA journal_mode = OFF; BEGIN`)
    for (const table of tables) await writeTable(database, table)
    database.exec('COMMIT')
  } catch (error) {
    throw explained(error)
  } finally {
    database.close()
  }
}

async function writeTable(database: SqliteDatabase, { name, columns, keyFields, pages }: SqliteTable): Promise<void> {
  if (columns.some((column) => column.name === ABSENT))
    refuse('invalid-request', `the field ${ABSENT} of ${name} has a reserved name`, 'Use JSON lines or CSV.')
  const optional = columns.filter(({ empty }) => empty === 'optional')
  const definitions = columns.map((column) => `${identifier(column.name)} ${sqlTypeOf(column)}`)
  if (optional.length > 0) definitions.push(`${ABSENT} ${JSON_TYPE}`)
  const primaryKey = keyFields.map(identifier).join(', ')
  database.exec(`CREATE TABLE ${identifier(name)} (${definitions.join(', ')}, PRIMARY KEY (${primaryKey}))`)
  const insert = database.prepare(`INSERT INTO ${identifier(name)} VALUES (${definitions.map(() => '?').join()})`)
  for await (const page of pages()) {
    for (const record of page) {
      const values = columns.map((column) => sqlValueOf(column, ownField(record, column.name)))
      const absent = optional.map((column) => column.name).filter((field) => !Object.hasOwn(record, field))
      if (optional.length > 0) values.push(absent.length === 0 ? null : JSON.stringify(absent))
      insert.run(...values)
    }
  }
}

/** Reads the file's table of this name, or its only one. */
export function* readSqlite(path: string, wanted: string): Generator<SourceRow> {
  const { DatabaseSync } = loadSqlite()
  // SQLite would not say that the file is missing.
  statSync(path)
  let database: SqliteDatabase | undefined
  try {
    database = new DatabaseSync(path, { readOnly: true })
    if (database.prepare('PRAGMA application_id').all()[0]?.['application_id'] !== APPLICATION_ID)
      refuse('invalid-request', `skein export has not written ${path}`, 'Save its table as CSV, and import that.')
    const names = database.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'").all()
    const found = names.length === 1 ? names[0] : names.find(({ name }) => name === wanted)
    if (found === undefined) refuse('not-found', `${path} has no table ${wanted}`, 'Name one of its tables.')
    yield* rowsOfTable(database, String(found['name']))
  } catch (error) {
    throw explained(error)
  } finally {
    database?.close()
  }
}

function* rowsOfTable(database: SqliteDatabase, table: string): Generator<SourceRow> {
  const described = database.prepare('SELECT name, type FROM pragma_table_info(?)').all(table)
  const columns = described.map(({ name, type }) => ({ name: String(name), type: String(type) }))
  const rowid =
    ['_rowid_', 'rowid', 'oid'].find((alias) => columns.every(({ name }) => name.toLowerCase() !== alias)) ??
    refuse('invalid-request', `the columns of ${table} hide its rowid`, 'Use JSON lines or CSV.')
  const selected = columns.map(({ name }, at) => `${identifier(name)} AS "${at}"`).join()
  const from = `FROM ${identifier(table)} WHERE ${rowid} >= ? ORDER BY ${rowid} LIMIT ${PAGE_ROWS}`
  const select = database.prepare(`SELECT ${rowid} AS line, ${selected} ${from}`)
  select.setReadBigInts(true)
  for (let rows = select.all(-Infinity); rows.length > 0;) {
    for (const row of rows) {
      const line = Number(row['line'])
      const fields = columns.map((column, at) => [column.name, jsonValueOf(column, row[at] ?? null, line)] as const)
      yield { line, record: withoutAbsent(fields) }
    }
    rows = select.all((rows.at(-1)?.['line'] as bigint) + 1n)
  }
}

function jsonValueOf({ name, type }: { name: string; type: string }, value: SqlValue, line: number): unknown {
  if (value === null) return null
  if (typeof value === 'string' && type === JSON_TYPE) return parseJson(value, line, name)
  if (typeof value === 'string' && type === 'TEXT') return value
  if (type === 'BOOLEAN' && (value === 0n || value === 1n)) return value === 1n
  const isNumber = typeof value === 'bigint' ? isExact(String(value)) : Number.isFinite(value)
  if (isNumber && (type === 'INTEGER' || type === 'REAL')) return Number(value)
  return refuseLine(line, `${name} is ${quoted(String(value))}, which a field of the type ${type} cannot hold`)
}

/** A value that was filled in since the export counts. */
function withoutAbsent(fields: readonly (readonly [string, unknown])[]): AnyRecord {
  const absent = fields.find(([name]) => name === ABSENT)?.[1]
  const isAbsent = (name: string, value: unknown): boolean =>
    name === ABSENT || (value === null && Array.isArray(absent) && absent.includes(name))
  return Object.fromEntries(fields.filter(([name, value]) => !isAbsent(name, value)))
}
