/** Runs `skein import TABLE` and `skein export TABLE`: reads the options, and prints the report. */
import { once } from 'node:events'
import { createReadStream } from 'node:fs'
import { extname } from 'node:path'
import { openStoredTable, readFreeQuota } from '../../client/index.ts'
import type { ColumnType, CsvOptions, ExportDestination, FileFormat, TargetTable } from '../../ops/node/tables/index.ts'
import {
  exportTables,
  FILE_FORMATS,
  IF_EXISTING,
  importTable,
  parseColumnType,
  readCsv,
  readJsonLines,
  readSqlite,
  spellColumnType,
  withStoredTypes,
} from '../../ops/node/tables/index.ts'
import { utf8 } from '../../platform/base/index.ts'
import { spaceName } from '../client-session.ts'
import { commandName } from '../command-name.ts'
import { usage } from '../exit.ts'
import { isGiven, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine, printable } from '../printable.ts'
import { storedTable, withTables, type DeclaredTables } from './stored.ts'

const FORMAT_BY_EXTENSION: Readonly<Record<string, FileFormat>> = {
  '.jsonl': 'jsonl',
  '.ndjson': 'jsonl',
  '.csv': 'csv',
  '.tsv': 'csv',
  '.sqlite': 'sqlite',
  '.db': 'sqlite',
}

const extensionOf = (path: string): string => extname(path).toLowerCase()
const formatOfPath = (path: string): FileFormat | undefined => FORMAT_BY_EXTENSION[extensionOf(path)]

function choiceOf<Choice extends string>(parsed: Parsed, name: string, choices: readonly Choice[]): Choice | undefined {
  const given = parsed.text(name)
  if (given === undefined) return undefined
  const listed = choices.map((choice) => `'${choice}'`).join(', ')
  return (
    choices.find((choice) => choice === given) ??
    usage(`--${name} must be one of ${listed}, not ${JSON.stringify(given)}`)
  )
}

export async function runExport(parsed: Parsed, output: Output): Promise<number> {
  const names = [...new Set(parsed.positionals)]
  const path = parsed.text('to')
  if (path === '' || path === '-') usage('--to takes a path. For standard output, leave it out')
  const given = choiceOf(parsed, 'as', FILE_FORMATS)
  const format = given ?? (path === undefined ? 'jsonl' : formatOfPath(path)) ?? usage('name the format with --as')
  if (path === undefined && format === 'sqlite') usage('--as sqlite needs a file: add --to FILE')
  if (path === undefined && names.length > 1) usage('several tables need a directory: add --to DIRECTORY')
  if (path !== undefined && extensionOf(path) === '.tsv') usage('an export has commas, so call its file .csv')
  const to: ExportDestination =
    path === undefined
      ? { type: 'stream', write: async (text) => writeOut(output, text) }
      : { type: 'path', path, mayOverwrite: parsed.flag('overwrite') }
  return withTables(parsed, async (declared) => {
    const tables = names.map((name) => storedTable(declared, name))
    const reports = await exportTables({ tables, tenant: parsed.text('tenant'), format, to })
    if (path === undefined) return
    for (const { columns, ...report } of reports) {
      const types = columns.map((column) => [column.name, spellColumnType(column)] as const)
      if (output.json) output.object({ ...report, ...(format === 'csv' && { types: Object.fromEntries(types) }) })
      else output.print(inOneLine(`${report.records} records of ${report.table} are in ${report.path}`))
      if (!output.json && format === 'csv')
        output.print(inOneLine(`  its column types: ${types.map((type) => type.join('=')).join(' ')}`))
    }
  })
}

async function writeOut(output: Output, text: string): Promise<void> {
  output.raw(utf8(output.terminal ? printable(text.replaceAll('\r\n', '\n')) : text))
  // An error of stdout has its own handler.
  if (process.stdout.writableNeedDrain) await once(process.stdout, 'drain').catch(() => undefined)
}

export async function runImport(parsed: Parsed, output: Output): Promise<number> {
  const [name = '', path, ...others] = parsed.positionals
  if (path === undefined || others.length > 0) usage(`usage: ${commandName()} import TABLE FILE`)
  const format =
    choiceOf(parsed, 'as', FILE_FORMATS) ?? formatOfPath(path) ?? usage('name the format: --as jsonl, csv or sqlite')
  const misplaced = ['delimiter', 'decimal'].find((option) => format !== 'csv' && isGiven(parsed, option))
  if (misplaced !== undefined) usage(`--${misplaced} is only for CSV`)
  if (format === 'sqlite' && path === '-') usage('SQLite cannot be read from standard input')
  if (parsed.flag('per-tenant') && !parsed.flag('create')) usage('--per-tenant needs --create')
  const ifExisting = choiceOf(parsed, 'existing', IF_EXISTING) ?? 'refuse'
  const options = csvOptionsOf(parsed, path)
  const typed = [...options.types.keys()]
  if (format !== 'csv' && parsed.texts('type').some((type) => !type.endsWith('=json')))
    usage('this format has its own types: --type FIELD=json only allows values unlike the stored ones')
  const isDryRun = parsed.flag('dry-run')
  return withTables(parsed, async (declared) => {
    const replacesRecords = ifExisting === 'replace'
    const target = { ...targetOf(declared, name, parsed), tenant: parsed.text('tenant'), replacesRecords }
    const readers = {
      jsonl: () => withStoredTypes(readJsonLines(bytesOf(path), options.encoding), target, typed),
      csv: () => readCsv(bytesOf(path), target, options),
      sqlite: () => withStoredTypes(readSqlite(path, name), target, typed),
    }
    const report = await importTable({
      ...target,
      rows: readers[format](),
      ifExisting,
      isDryRun,
      freeBytes: async () => freeBytesOf(declared, parsed),
    })
    if (output.json) return output.object({ dryRun: isDryRun, ...report })
    const counts = Object.entries(report).filter(([action, count]) => action === 'inserted' || count > 0)
    const summary = counts.map(([action, count]) => `${count} ${action}`).join(', ')
    output.print(isDryRun ? `the file is valid, and would give: ${summary}` : summary)
  })
}

/** Opens the file only when it is read, so that its error has a listener. */
async function* bytesOf(path: string): AsyncGenerator<Uint8Array> {
  yield* (path === '-' ? process.stdin : createReadStream(path)) as AsyncIterable<Uint8Array>
}

function targetOf(declared: DeclaredTables, name: string, parsed: Parsed): TargetTable {
  const perTenant = parsed.flag('per-tenant')
  if (parsed.flag('create') && !declared.declarations.some((one) => one.name === name)) {
    const declaration = { name, perTenant, indexes: [], unique: [], search: [] }
    return { table: openStoredTable(declared.space, declaration), isStored: false }
  }
  const table = storedTable(
    declared,
    name,
    'Let the application declare it, or add --create, and for tenants --per-tenant.',
  )
  if (perTenant && !table.declaration.perTenant) usage(`the table ${name} exists without tenants`)
  return { table, isStored: true }
}

/** A sharded space grows by splitting. */
async function freeBytesOf({ session, isSharded }: DeclaredTables, parsed: Parsed): Promise<number | undefined> {
  if (isSharded) return undefined
  const options = { ...session.options, endpoints: session.endpoints.addresses }
  return (await readFreeQuota(session.world, options, { space: spaceName(parsed), key: '~' }))?.freeBytes
}

function csvOptionsOf(parsed: Parsed, path: string): CsvOptions {
  const encoding = parsed.text('encoding') ?? 'utf-8'
  try {
    void new TextDecoder(encoding)
  } catch {
    usage(`--encoding must be a name such as utf-8, utf-16le or windows-1252, not ${JSON.stringify(encoding)}`)
  }
  const named = parsed.text('delimiter') ?? (extensionOf(path) === '.tsv' ? 'tab' : ',')
  const delimiter = named === 'tab' ? '\t' : named
  if (!/^[^"\r\n]$/.test(delimiter)) usage(`--delimiter must be one character or tab, not ${JSON.stringify(named)}`)
  const decimal = choiceOf(parsed, 'decimal', ['.', ',']) ?? (delimiter === ',' ? '.' : 'unstated')
  return { encoding, delimiter, decimal, types: new Map(parsed.texts('type').map(typeEntryOf)) }
}

function typeEntryOf(given: string): readonly [string, ColumnType | 'skip'] {
  const [, field, spelled = ''] = /^(.*)=([^=]*)$/s.exec(given) ?? []
  const type = spelled === 'skip' ? spelled : parseColumnType(spelled)
  if (field !== undefined && type !== undefined) return [field, type]
  return usage(
    `--type takes a field and its type, as in total=number or note=optional-string, not ${JSON.stringify(given)}`,
  )
}
