/** A query as data: what `where`, `orderBy`, `search` and `include` have added, and its cursors. */
import { concatBytes, crc32c, equalBytes, fromLatin1, latin1, refuse, utf8 } from '../../platform/base/index.ts'
import type { KeyInterval, RowOrder, RowPosition, TableDeclaration } from '../../protocol/wire/index.ts'
import type { SelectCondition, SelectFilter, SelectOrder } from '../../protocol/wire/index.ts'
import {
  encodeComparable,
  ID_FIELD,
  MAX_SEARCH_WORDS,
  parseField,
  parseSearch,
  ROW_POSITION,
  SELECT_LIMITS,
  storedField,
  TENANT_FIELD,
  termOf,
} from '../../protocol/wire/index.ts'
import { boundedInterval, encodeCondition, isPlain } from '../keys/indexes/conditions.ts'
import { boundsIn, isOneOf } from '../keys/indexes/operators.ts'
import type { TableAudit } from './audit.ts'
import type { Declaration } from './declarations.ts'
import { keysOfTable, type TableDefinition } from './definition.ts'
import type { TableHost } from './host.ts'
import type { Migrations } from './migrations.ts'
import type { TableVersion } from './table-version.ts'

export type DeclaredTable = TableDefinition & {
  readonly host: TableHost
  readonly version: TableVersion
  readonly stored: Declaration
  readonly backfills: Migrations
  readonly auditOf: (tenant: string | undefined) => TableAudit | undefined
  /** For a tool, the stored declaration, whose migrations it cannot run. */
  readonly withoutFunctions: TableDeclaration | undefined
}

/** A table and an escaped tenant, which is empty for a table without tenants, and undefined for all tenants. */
export type TableScope = { readonly of: DeclaredTable; readonly tenant: string | undefined }

export type QuerySpec = TableScope & {
  readonly keys: KeyInterval
  readonly conditions: readonly SelectCondition[]
  readonly text: string | undefined
  readonly order: readonly SelectOrder[]
  /** By field. One without a tenant takes each record's. */
  readonly includes: ReadonlyMap<string, TableScope>
  /** Whether a person has typed it: see `unknown-fields.ts`. */
  readonly isAdHoc?: true
}

/** A cursor has its record's whole values. */
const MAX_CURSOR_LENGTH = 4 * 1_048_576
const NO_RECORD: SelectCondition = { type: 'values', field: ID_FIELD, values: [] }
const NO_NAME_TAGS: readonly string[] = [false, 0].map((value) => encodeComparable(value).charAt(0))
const NO_INCLUDES: ReadonlyMap<string, TableScope> = new Map()

export const allOf = ({ of, tenant }: TableScope): QuerySpec => ({
  of,
  tenant,
  keys: keysOfTable(of.table, tenant),
  conditions: [],
  text: undefined,
  order: [],
  includes: NO_INCLUDES,
})

/** The servers' spelling of a field. */
export function fieldIn({ of, tenant }: TableScope, call: string, given: unknown, mayBeArray = false): string {
  const path = parseField(given)
  if (typeof given !== 'string' || path === undefined || path.words !== undefined || (path.isArray && !mayBeArray))
    refuse('invalid-request', `${call} takes paths such as status or total.cents, not ${JSON.stringify(String(given))}`)
  if (path.name !== 'id' && (path.name !== 'tenant' || tenant === '')) return storedField(of.withDefault(given))
  if (given !== path.name) refuse('invalid-request', `${call} takes ${path.name} only as it is, not as ${given}`)
  return given === 'id' ? ID_FIELD : TENANT_FIELD
}

export function checkedCount<Item>(call: string, items: readonly Item[]): readonly Item[] {
  if (items.length <= SELECT_LIMITS.fields) return items
  return refuse('invalid-request', `${call} takes at most ${SELECT_LIMITS.fields} fields`)
}

export function withConditions(spec: QuerySpec, given: unknown): QuerySpec {
  if (!isPlain(given)) refuse('invalid-request', "where takes conditions, such as { status: 'open' }")
  const added = Object.entries(given).map(([name, condition]) => checkedType(name, conditionOf(spec, name, condition)))
  return { ...spec, conditions: checkedCount('where', [...spec.conditions, ...added]) }
}

/** The types that a condition asks for, each as the first byte of its values. */
export const tagsOf = (condition: SelectCondition): readonly string[] => [
  ...new Set((condition.type === 'values' ? condition.values : [condition.from]).map((value) => value.charAt(0))),
]

function checkedType(name: string, condition: SelectCondition): SelectCondition {
  if (condition.field !== ID_FIELD && condition.field !== TENANT_FIELD) return condition
  if (tagsOf(condition).some((tag) => NO_NAME_TAGS.includes(tag)))
    refuse(
      'invalid-request',
      `${name} is always a string, so a number or a boolean matches no record: write '7', not 7`,
    )
  return condition
}

/** The servers see the id that a field stores, and not the record that `include` puts in its place. */
export function checkNotIncluded({ includes }: QuerySpec, fields: readonly string[]): void {
  if (includes.size === 0) return
  for (const { name, steps } of fields.flatMap((field) => parseField(field) ?? []))
    if (steps.length > 1 && includes.has(steps[0] as string))
      refuse(
        'invalid-request',
        `a query cannot filter, order or aggregate by ${name}, which belongs to an included record`,
        `Query the other table first, and pass its ids to where({ ${steps[0]}: oneOf(...ids) }).`,
      )
}

function conditionOf(spec: QuerySpec, name: string, condition: unknown): SelectCondition {
  const field = fieldIn(spec, 'where', name, true)
  const path = parseField(storedField(name)) ?? refuse('internal', 'a checked field is malformed')
  if (isOneOf(condition) || !isPlain(condition)) {
    const given = isOneOf(condition) ? condition.values : [condition]
    if (given.length > SELECT_LIMITS.values)
      refuse('invalid-request', `the oneOf of ${name} takes at most ${SELECT_LIMITS.values} values`)
    return { type: 'values', field, values: [...new Set(given.map((value) => encodeCondition(path, value)))] }
  }
  const bounds = boundsIn(condition)
  if (Object.keys(condition).length > 0 || Object.keys(bounds).length === 0)
    refuse(
      'invalid-request',
      `the condition on ${name} is a plain object, as a parsed request could be: use a value, oneOf, gt, gte, lt, lte or startsWith, and a path such as 'total.cents' for a nested field`,
    )
  return { type: 'range', field, ...boundedInterval('', path, bounds) }
}

export function withOrder(spec: QuerySpec, given: unknown, direction: unknown = 'asc'): QuerySpec {
  if (direction !== 'asc' && direction !== 'desc')
    refuse('invalid-request', "orderBy takes 'asc' or 'desc' as a direction")
  const added = { field: fieldIn(spec, 'orderBy', given), isDescending: direction === 'desc' }
  return { ...spec, order: checkedCount('orderBy', [...spec.order, added]) }
}

export function withText(spec: QuerySpec, text: unknown): QuerySpec {
  if (spec.of.wordsField === undefined)
    refuse('invalid-request', `search needs the option search of the table ${spec.of.declaration.name}`)
  if (typeof text !== 'string')
    refuse('invalid-request', `search takes a string, not ${text === null ? 'null' : typeof text}`)
  if (spec.text !== undefined) refuse('invalid-request', 'a query takes one search: join the texts')
  const hasReading = parseSearch(text, 2).length > 0
  return { ...spec, text, conditions: hasReading ? spec.conditions : [...spec.conditions, NO_RECORD] }
}

export function filterOf({ of: { wordsField }, conditions, text }: QuerySpec): SelectFilter {
  if (wordsField === undefined || text === undefined) return { conditions, search: undefined }
  const readings = parseSearch(text, 2).map((words) => words.slice(0, MAX_SEARCH_WORDS).map(termOf))
  const [first = [], second] = readings
  const terms = first.filter((term) => second?.includes(term) !== false)
  const rest = second === undefined ? [] : readings.map((own) => own.filter((term) => !terms.includes(term)))
  return {
    conditions,
    search: first.length === 0 ? undefined : { field: storedField(wordsField), terms, readings: rest },
  }
}

/** Ties follow the last direction, as in an index that is read backwards. Within a tenant, the id is the key. */
export function orderOf({ order, tenant }: QuerySpec): RowOrder {
  const idAt = tenant === undefined ? -1 : order.findIndex(({ field }) => field === ID_FIELD)
  return { fields: idAt < 0 ? order : order.slice(0, idAt), isKeyDescending: order.at(idAt)?.isDescending === true }
}

/** Without the conditions, which may move between pages. A forged cursor only moves the page within them. */
function checksumOf(spec: QuerySpec): Uint8Array {
  const sum = crc32c(utf8(JSON.stringify([spec.of.table, spec.tenant, orderOf(spec)])))
  return Uint8Array.of(sum >>> 24, sum >>> 16, sum >>> 8, sum)
}

export function cursorOf(spec: QuerySpec, { values, key }: RowPosition): string {
  const position = ROW_POSITION.encode({ values, key: key.slice(spec.keys.key.length) })
  const base64 = btoa(latin1(concatBytes([checksumOf(spec), position])))
  return base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

/** Undefined for the first page. */
export function positionIn(spec: QuerySpec, cursor: unknown): RowPosition | undefined {
  if (cursor === undefined || cursor === null || cursor === '') return undefined
  const isBase64 =
    typeof cursor === 'string' &&
    cursor.length <= MAX_CURSOR_LENGTH &&
    cursor.length % 4 !== 1 &&
    /^[\w-]+$/.test(cursor)
  const bytes = fromLatin1(isBase64 ? atob(cursor.replaceAll('-', '+').replaceAll('_', '/')) : '')
  const checksum = checksumOf(spec)
  const position = ROW_POSITION.decode(bytes.subarray(checksum.length))
  const isOwn = position.ok && equalBytes(bytes.subarray(0, checksum.length), checksum)
  if (!isOwn || position.value.values.length !== orderOf(spec).fields.length)
    refuse(
      'invalid-request',
      'after must be the next of a page with the same table, tenant and order',
      'Start again from the first page.',
    )
  return { values: position.value.values, key: latin1(spec.keys.key) + position.value.key }
}
