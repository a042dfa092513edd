/** Reads CSV whose first row names the fields. A column's type is given, or else that of the stored records. */
import { pipeline } from 'node:stream'
import { CsvError, parse } from 'csv-parse'
import { unescapedText, valueOf, type DecimalMark } from './cells.ts'
import type { Column, ColumnType } from './columns.ts'
import { quoted, refuseLine, type SourceRow } from './rows.ts'
import { keyFieldsOf, storedColumns, type TargetTable } from './stored-columns.ts'
import { decodedText, MAX_LINE_LENGTH } from './text-lines.ts'

export type CsvOptions = {
  readonly encoding: string
  readonly delimiter: string
  readonly decimal: DecimalMark
  /** By column. `*` stands for those that no stored record has. */
  readonly types: ReadonlyMap<string, ColumnType | 'skip'>
}

type CsvRow = { readonly line: number; readonly cells: readonly string[] }
type HeaderCell = { readonly name: string; readonly type: ColumnType | 'skip' | 'unnamed' }

const LINE_ENDS = /\r\n|\r|\n/g
const QUOTE_PROBLEMS: Readonly<Record<string, string>> = {
  CSV_QUOTE_NOT_CLOSED: 'a quote is never closed',
  CSV_INVALID_CLOSING_QUOTE: 'a quoted cell continues after its closing quote',
  INVALID_OPENING_QUOTE: 'a quote stands in the middle of a cell',
  CSV_MAX_RECORD_SIZE: 'the row is too long for a record',
}
const DELIMITER_HINT = "If cells are not separated by commas, add --delimiter ';' or --delimiter tab."

export async function* readCsv(
  bytes: AsyncIterable<Uint8Array>,
  target: TargetTable,
  options: CsvOptions,
): AsyncGenerator<SourceRow> {
  let header: readonly HeaderCell[] | undefined
  for await (const row of rowsOf(bytes, options)) {
    if (row.cells.every((cell) => cell.trim() === '')) continue
    if (header === undefined) header = await headerOf(row, target, options)
    else yield recordOf(header, row, options.decimal)
  }
  if (header === undefined) refuseLine(1, 'the file has no row that names the fields')
}

async function* rowsOf(
  bytes: AsyncIterable<Uint8Array>,
  { encoding, delimiter, types }: CsvOptions,
): AsyncGenerator<CsvRow> {
  // The parser counts where a row ends, and a CRLF in quotes as two lines.
  let line = 1
  let isFirst = true
  const withLine = (cells: string[]): CsvRow => {
    const [only = ''] = cells
    // Here, because with the wrong delimiter the parser soon fails at a quote, and drops the rows that it has read.
    if (isFirst && cells.length === 1 && /[,;\t|]/.test(only) && !types.has(only))
      refuseLine(
        line,
        `the only column is called ${quoted(only)}`,
        `The first row must name the fields. ${DELIMITER_HINT}`,
      )
    isFirst &&= only === '' && cells.length === 1
    const row = { line, cells }
    line += cells.reduce((sum, cell) => sum + (cell.match(LINE_ENDS)?.length ?? 0), 1)
    return row
  }
  const parser = parse({
    delimiter,
    record_delimiter: ['\r\n', '\n', '\r'],
    relax_column_count: true,
    max_record_size: MAX_LINE_LENGTH,
    on_record: withLine as never,
  })
  try {
    // The loop gets the error of either stream.
    yield* pipeline(decodedText(bytes, encoding), parser, () => undefined) as AsyncIterable<CsvRow>
  } catch (error) {
    if (!(error instanceof CsvError)) throw error
    const hint = `Put such a cell in quotes, and double the quotes within it. ${DELIMITER_HINT}`
    refuseLine(line, QUOTE_PROBLEMS[error.code] ?? error.message, hint)
  }
}

async function headerOf({ line, cells }: CsvRow, target: TargetTable, { types }: CsvOptions): Promise<HeaderCell[]> {
  const names = cells.map(unescapedText)
  const repeated = names.find((name, at) => name !== '' && names.indexOf(name) < at && types.get(name) !== 'skip')
  if (repeated !== undefined) refuseLine(line, `two columns are called ${quoted(repeated)}`)

  const keyFields = keyFieldsOf(target)
  const stored = await storedColumns(target)
  const header = names.map((name) => ({ name, type: typeOf(name, stored, types) }))
  const unknown = header.filter(({ type }) => type === undefined).map(({ name }) => quoted(name))
  if (unknown.length > 0)
    refuseLine(
      line,
      `the stored records give no single type for the column ${unknown.join(', ')}`,
      `The first row must name the fields, such as ${stored
        .map(({ name }) => name)
        .slice(0, 8)
        .join(', ')}. For others, add --type FIELD=TYPE, with string, date, number, boolean, json or skip.`,
    )
  for (const [name, type] of types) {
    if (type === 'skip' && target.replacesRecords === true && stored.some((column) => column.name === name))
      refuseLine(
        line,
        `--existing replace would erase the stored ${name}, which --type skips`,
        'Import that column too.',
      )
    if (keyFields.includes(name) && type !== 'skip' && type.kind !== 'string')
      refuseLine(line, `${name} is always a string`, `Leave out --type for ${name}.`)
    if (name !== '*' && !names.includes(name) && !stored.some((column) => column.name === name))
      refuseLine(line, `no column is called ${quoted(name)}`, 'Correct --type.')
  }
  // The application's schema probably requires it, and would then fail every page with such a record.
  const isRequired = ({ name, empty }: Column): boolean => empty !== 'optional' && !keyFields.includes(name)
  const absent = stored.find((column) => isRequired(column) && !names.includes(column.name) && !types.has(column.name))
  if (absent !== undefined)
    refuseLine(
      line,
      `no column is called ${quoted(absent.name)}, which every stored record has`,
      `Add it, or import records without it with --type ${absent.name}=skip.`,
    )
  return header as HeaderCell[]
}

function typeOf(name: string, stored: readonly Column[], types: CsvOptions['types']): HeaderCell['type'] | undefined {
  if (name === '') return types.get(name) ?? 'unnamed'
  const given = types.get(name)
  if (given !== undefined) return given
  const column = stored.find((one) => one.name === name)
  if (column !== undefined) return column.isCertain ? column : undefined
  const isMisspelt = name !== name.trim() || stored.some((one) => one.name.toLowerCase() === name.toLowerCase())
  return isMisspelt ? undefined : types.get('*')
}

function recordOf(header: readonly HeaderCell[], { line, cells }: CsvRow, decimal: DecimalMark): SourceRow {
  if (cells.length !== header.length)
    refuseLine(line, `it has ${cells.length} cells, and the first row has ${header.length}`)
  const fields: [string, unknown][] = []
  for (const [at, { name, type }] of header.entries()) {
    const cell = cells[at] ?? ''
    if (type === 'unnamed' && cell !== '')
      refuseLine(line, `column ${at + 1} has ${quoted(cell)}, but no name in the first row`)
    if (type === 'unnamed' || type === 'skip' || (name === 'id' && cell === '')) continue
    const value = valueOf(type, cell, { line, name, decimal })
    if (value !== undefined) fields.push([name, value])
  }
  if (header.every(({ name }, at) => cells[at] === name)) refuseLine(line, 'it repeats the names of the fields')
  return { line, record: Object.fromEntries(fields) }
}
