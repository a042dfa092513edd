/** The columns of a table, whose types come from its stored records. */
import type { AnyRecord, TablePages } from '../../../client/index.ts'

const KINDS = ['string', 'date', 'number', 'boolean', 'json'] as const

export type ColumnType = {
  /** A `date` is a string in ISO 8601. Spreadsheets rewrite those, which only a type of their own can notice. */
  readonly kind: (typeof KINDS)[number]
  /** What an empty cell is. Without either, it is the empty string, or else an error. */
  readonly empty: 'optional' | 'nullable' | undefined
}

/** `integer` and `fraction` are numbers, and `unwritable` is a string that only JSON's escapes can hold. */
type ValueKind = 'string' | 'date' | 'integer' | 'fraction' | 'boolean' | 'json' | 'unwritable'

export type Column = ColumnType & {
  readonly name: string
  readonly isInteger: boolean
  /** False if its values are all null or of several types, so that a cell could stand for more than one value. */
  readonly isCertain: boolean
}

export const ISO_DATE: RegExp =
  /^\d{4}-(?:0[1-9]|1[0-2])(?:-(?:0[1-9]|[12]\d|3[01])(?:T\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)?)?)?$/
// oxlint-disable-next-line no-control-regex -- Spreadsheets and SQLite end a text at a zero byte.
const UNWRITABLE = /[\0\p{Surrogate}]/u

export function parseColumnType(spelled: string): ColumnType | undefined {
  const [, empty, name] = /^(?:(optional|nullable)-)?(.*)$/.exec(spelled) ?? []
  const kind = KINDS.find((one) => one === name)
  return kind && { kind, empty: empty as ColumnType['empty'] }
}

export const spellColumnType = ({ kind, empty }: ColumnType): string =>
  empty === undefined ? kind : `${empty}-${kind}`

function kindOf(value: unknown): ValueKind {
  if (typeof value === 'string') return ISO_DATE.test(value) ? 'date' : UNWRITABLE.test(value) ? 'unwritable' : 'string'
  if (typeof value === 'number') return Number.isSafeInteger(value) ? 'integer' : 'fraction'
  return typeof value === 'boolean' ? 'boolean' : 'json'
}

type SeenValues = { readonly kinds: Set<ValueKind>; count: number; hasNull: boolean }

/** Reads all records. `keyFields` come first, and the others in the order in which they appear. */
export async function surveyColumns(
  pages: ReturnType<TablePages>,
  keyFields: readonly string[],
): Promise<readonly Column[]> {
  const fields = new Map<string, SeenValues>()
  let records = 0
  for await (const page of pages) {
    records += page.length
    for (const record of page) {
      for (const name of Object.keys(record)) {
        let seen = fields.get(name)
        if (seen === undefined) fields.set(name, (seen = { kinds: new Set(), count: 0, hasNull: false }))
        seen.count++
        if (record[name] === null) seen.hasNull = true
        else seen.kinds.add(kindOf(record[name]))
      }
    }
  }
  const key = { kind: 'string', empty: undefined, isInteger: false, isCertain: true } as const
  const others = [...fields].filter(([name]) => !keyFields.includes(name))
  return [
    ...keyFields.map((name) => ({ ...key, name })),
    ...others.map(([name, seen]) => columnOf(name, seen, records)),
  ]
}

function columnOf(name: string, { kinds, count, hasNull }: SeenValues, records: number): Column {
  const hasOnly = (...allowed: readonly ValueKind[]): boolean => [...kinds].every((kind) => allowed.includes(kind))
  const empty = count < records ? 'optional' : hasNull ? 'nullable' : undefined
  const column = { name, empty, isInteger: false, isCertain: kinds.size > 0 } as const
  if (kinds.size > 0 && hasOnly('date')) return { ...column, kind: 'date' }
  if (hasOnly('string', 'date')) return { ...column, kind: 'string' }
  if (hasOnly('integer', 'fraction')) return { ...column, kind: 'number', isInteger: hasOnly('integer') }
  if (hasOnly('boolean')) return { ...column, kind: 'boolean' }
  return { ...column, kind: 'json', isCertain: hasOnly('json') }
}

/** A name such as `constructor` must not find the prototype's. */
export const ownField = (record: AnyRecord, name: string): unknown =>
  Object.hasOwn(record, name) ? record[name] : undefined
