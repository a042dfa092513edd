/** Exports tables at one revision. CSV and SQLite read each table twice: first for its columns, then for its rows. */
import { existsSync, statSync } from 'node:fs'
import { open, rename, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { withPagesAtOnce, type StoredTable, type TablePages } from '../../../client/index.ts'
import { refuse } from '../../../platform/base/index.ts'
import { makeDirectoryFor, syncDirectory, temporaryAt, type Temporary } from '../index.ts'
import { cellOf, csvLine, escapedText } from './cells.ts'
import { ownField, surveyColumns, type Column } from './columns.ts'
import type { FileFormat } from './rows.ts'
import { loadSqlite, writeSqlite } from './sqlite.ts'

/** With several tables in a text format, `path` is a directory. */
export type ExportDestination =
  | { readonly type: 'path'; readonly path: string; readonly mayOverwrite: boolean }
  | { readonly type: 'stream'; write(text: string): Promise<void> }

type TableExport = {
  readonly tables: readonly StoredTable[]
  readonly tenant: string | undefined
  readonly format: FileFormat
  readonly to: ExportDestination
}

type ExportedTable = {
  readonly name: string
  readonly keyFields: readonly string[]
  readonly pages: TablePages
  /** None for JSON lines. */
  readonly columns: readonly Column[]
  /** How many `pages` has yielded. */
  readonly counted: { records: number }
}

export type ExportReport = {
  readonly table: string
  readonly records: number
  readonly path: string | undefined
  readonly columns: readonly Column[]
}

const MAX_COLUMNS = 1_000
/** Excel reads a file as UTF-8 only if it has this. */
const BYTE_ORDER_MARK = '\uFEFF'

export async function exportTables({ tables, tenant, format, to }: TableExport): Promise<readonly ExportReport[]> {
  if (format === 'sqlite') loadSqlite()
  const sources = tables.map((table) => table.source(tenant))
  const paths = to.type === 'path' ? preparePaths(tables, format, to) : []
  // JSON lines keep the stamps, so an import of them is migrated later.
  return withPagesAtOnce(sources, { needsMigrated: format !== 'jsonl' }, async (allPages) => {
    const exported: ExportedTable[] = []
    for (const [at, { declaration }] of tables.entries()) {
      const keyFields = declaration.perTenant && tenant === undefined ? ['tenant', 'id'] : ['id']
      const read = allPages[at] as TablePages
      const columns = format === 'jsonl' ? [] : await surveyColumns(read(), keyFields)
      if (columns.length > MAX_COLUMNS)
        refuse('invalid-request', `${declaration.name} has over ${MAX_COLUMNS} different fields`, 'Use JSON lines.')
      const counted = { records: 0 }
      const pages: TablePages = async function* () {
        for await (const page of read()) {
          counted.records += page.length
          yield page
        }
      }
      exported.push({ name: declaration.name, keyFields, pages, columns, counted })
    }
    if (to.type === 'path') await writeFiles(exported, format, paths)
    else for (const table of exported) for await (const text of textOf(table, format)) await to.write(text)
    return exported.map(({ name, counted, columns }, at) => ({
      table: name,
      records: counted.records,
      path: paths[at] ?? paths[0],
      columns,
    }))
  })
}

function preparePaths(
  tables: readonly StoredTable[],
  format: FileFormat,
  { path, mayOverwrite }: Extract<ExportDestination, { type: 'path' }>,
): readonly string[] {
  const isOneFile = format === 'sqlite' || tables.length === 1
  const fileOf = ({ declaration }: StoredTable): string => `${encodeURIComponent(declaration.name)}.${format}`
  const paths = isOneFile ? [path] : tables.map((table) => join(path, fileOf(table)))
  if (new Set(paths.map((one) => one.toLowerCase())).size < paths.length)
    refuse('invalid-request', 'the names of two tables differ only in case', 'Export them to different directories.')
  for (const existing of paths.filter((one) => existsSync(one))) {
    // The rename would replace a device or a pipe.
    if (!statSync(existing).isFile()) refuse('invalid-request', `${existing} is no regular file`, 'Name a file.')
    if (!mayOverwrite) refuse('already-exists', `${existing} exists`, 'Name another file, or add --overwrite.')
  }
  makeDirectoryFor(isOneFile ? dirname(path) : path)
  return paths
}

async function writeFiles(
  tables: readonly ExportedTable[],
  format: FileFormat,
  paths: readonly string[],
): Promise<void> {
  const drafts: Temporary[] = []
  try {
    for (const [at, path] of paths.entries()) {
      const draft = temporaryAt(`${path}.${process.pid}.tmp`)
      drafts.push(draft)
      const file = await open(draft.path, 'wx', 0o600)
      try {
        if (format === 'sqlite') await writeSqlite(draft.path, tables)
        else await writeFile(file, textOf(tables[at] as ExportedTable, format))
        await file.sync()
      } finally {
        await file.close()
      }
    }
    for (const [at, draft] of drafts.entries()) await rename(draft.path, paths[at] as string)
    await syncDirectory(dirname(paths[0] as string))
  } finally {
    for (const draft of drafts) draft.remove()
  }
}

async function* textOf({ columns, pages }: ExportedTable, format: FileFormat): AsyncGenerator<string> {
  if (format === 'jsonl') {
    for await (const page of pages()) yield page.map((record) => `${JSON.stringify(record)}\n`).join('')
    return
  }
  yield BYTE_ORDER_MARK + csvLine(columns.map(({ name }) => escapedText(name)))
  for await (const page of pages())
    yield page.map((record) => csvLine(columns.map((column) => cellOf(column, ownField(record, column.name))))).join('')
}
