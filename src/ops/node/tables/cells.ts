/**
 * Converts values to the cells of a CSV file, and back. An empty cell is what the column's type says. Otherwise null is
 * `\N`, as in PostgreSQL's and MySQL's dumps, and an apostrophe marks text that would be taken for something else.
 */
import { isExact, roundedNumberIn } from '../../../platform/base/index.ts'
import { ISO_DATE, type ColumnType } from './columns.ts'
import { quoted, refuseLine } from './rows.ts'

/** `unstated` is a point in a file whose delimiter suggests a locale with a decimal comma. */
export type DecimalMark = '.' | ',' | 'unstated'

export type CellPlace = { readonly line: number; readonly name: string; readonly decimal: DecimalMark }

const NULL_CELL = String.raw`\N`
/** A formula, the mark of null, or nothing. Leading apostrophes count too, so that each text has one spelling. */
const NEEDS_APOSTROPHE = /^'*(?:\s*[=+\-@＝＋－＠]|[\t\r\n]|\\N$|$)/
const NEEDS_QUOTES = /[",;\t\r\n]|^\s|\s$/
const NUMBER = /^[+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?$/
const MAY_BE_THOUSANDS = /^[+-]?[1-9]\d{0,2}\.\d{3}$/

export const escapedText = (text: string): string => (NEEDS_APOSTROPHE.test(text) ? `'${text}` : text)

export const unescapedText = (cell: string): string =>
  cell.startsWith("'") && NEEDS_APOSTROPHE.test(cell) ? cell.slice(1) : cell

export const csvLine = (cells: readonly string[]): string =>
  `${cells.map((cell) => (NEEDS_QUOTES.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell)).join(',')}\r\n`

export function cellOf({ kind, empty }: ColumnType, value: unknown): string {
  if (value === undefined) return ''
  if (value === null) return empty === 'nullable' ? '' : NULL_CELL
  if (kind === 'json' || typeof value !== 'string') return JSON.stringify(value)
  return value === '' && empty === undefined ? '' : escapedText(value)
}

/** Undefined if the record lacks the field. */
export function valueOf({ kind, empty }: ColumnType, cell: string, place: CellPlace): unknown {
  const text = kind === 'string' ? cell : cell.trim()
  if (text === NULL_CELL) return null
  if (text === '' && empty !== undefined) return empty === 'nullable' ? null : undefined
  if (kind === 'string') return unescapedText(text)
  const { line, name } = place
  if (text === '')
    refuseLine(line, `${name} is empty`, `Fill it in, or allow that with --type ${name}=optional-${kind}.`)
  switch (kind) {
    case 'date':
      if (ISO_DATE.test(text)) return text
      return refuseLine(
        line,
        `${name} is ${quoted(text)}, which is no date in ISO 8601, such as 2027-01-31`,
        `Format the column as such dates, or accept any text with --type ${name}=string.`,
      )
    case 'boolean':
      if (/^(?:true|false|1|0)$/i.test(text)) return /^[t1]/i.test(text)
      return refuseLine(line, `${name} is ${quoted(text)}, which is neither true nor false`)
    case 'number':
      return numberOf(text, place)
    case 'json':
      return parseJson(text, line, name)
    default:
      return kind satisfies never
  }
}

function numberOf(text: string, { line, name, decimal }: CellPlace): number {
  const subject = `${name} is ${quoted(text)}`
  const hint = "Save numbers without units and thousands separators. For a decimal comma, add --decimal ','."
  const decimalText = decimal === ',' ? text.replace(',', '.') : text
  if (!NUMBER.test(decimalText) || (decimal === ',' && text.includes('.')))
    refuseLine(line, `${subject}, which is no plain number`, hint)
  if (decimal === 'unstated' && MAY_BE_THOUSANDS.test(text))
    refuseLine(line, `${subject}, whose point may separate thousands`, "If it is a decimal point, add --decimal '.'.")
  if (!isExact(decimalText))
    refuseLine(line, `${subject}, which a number cannot hold exactly`, `Keep its digits with --type ${name}=string.`)
  return Number(decimalText)
}

export function parseJson(json: string, line: number, subject: string): unknown {
  let value: unknown
  try {
    value = JSON.parse(json)
  } catch (error) {
    refuseLine(line, `${subject} is no JSON: ${(error as Error).message}`)
  }
  const rounded = roundedNumberIn(json)
  if (rounded !== undefined)
    refuseLine(line, `a number cannot hold ${quoted(rounded)} exactly`, 'Put it in quotes, as a string.')
  return value
}
