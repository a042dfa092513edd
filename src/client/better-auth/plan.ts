/** Chooses how to find the candidates of a condition: by id, by an index, or by a scan. Every plan's rows are then filtered. */
import { gt, gte, lt, lte, oneOf, startsWith, type IndexScalar, type Query } from '../index.ts'
import { isAlternative, operandsOf, type AuthCondition, type AuthOrder } from './conditions.ts'
import { keyOfId, type AuthTable, type TableIndex } from './tables.ts'

/** The candidates are the union of these keys and queries. */
export type Lookup = {
  readonly keys: readonly string[]
  readonly queries: readonly Query<unknown>[]
  /** The field by which a single query is ordered. */
  readonly orderedBy?: string | undefined
}

/** That of one `oneOf`. */
const VALUES_PER_QUERY = 256

/** Undefined for a scan in the order of the ids. `isSelective` is false if the lookup only provides the order. */
export function planLookup(
  table: AuthTable,
  where: readonly AuthCondition[],
  order: AuthOrder | undefined,
): (Lookup & { readonly isSelective: boolean }) | undefined {
  const required = lookupOf(
    table,
    where.filter((condition) => !isAlternative(condition)),
  )
  if (required !== undefined) return { ...required, isSelective: true }
  const alternatives = where.filter(isAlternative).map((condition) => lookupOf(table, [condition]))
  if (alternatives.length > 0 && alternatives.every((lookup) => lookup !== undefined)) {
    const [keys, queries] = [alternatives.flatMap((one) => one.keys), alternatives.flatMap((one) => one.queries)]
    return { keys, queries, isSelective: true }
  }
  const sorted = table.indexes.find(({ fields }) => fields[0] === order?.field)
  return sorted && { keys: [], queries: [sorted.open().where()], orderedBy: order?.field, isSelective: false }
}

type IndexUse = {
  readonly index: TableIndex
  /** The values of its first fields. Only the last may have several. */
  readonly fixed: readonly (readonly IndexScalar[])[]
  readonly range: object | undefined
}

function lookupOf(table: AuthTable, conditions: readonly AuthCondition[]): Lookup | undefined {
  // An index cannot fold case as JavaScript does.
  const usable = conditions.filter(({ mode }) => mode !== 'insensitive')
  const ids = valuesOf(usable, 'id')
  if (ids !== undefined) return { keys: ids.filter((id) => id !== null).map(keyOfId), queries: [] }
  const [best] = table.indexes.map((index) => useOf(index, usable)).toSorted((a, b) => scoreOf(b) - scoreOf(a))
  if (best === undefined || scoreOf(best) === 0) return undefined

  const { index, fixed, range } = best
  const orderedBy = index.fields[fixed.length]
  const last = fixed.at(-1) ?? [null]
  const queries = Array.from({ length: Math.ceil(last.length / VALUES_PER_QUERY) }, (_, n) => {
    const chunk = last.slice(n * VALUES_PER_QUERY, (n + 1) * VALUES_PER_QUERY)
    const values = fixed.map((all, i) => [index.fields[i], oneOf(...(i === fixed.length - 1 ? chunk : all))])
    return index.open().where(Object.fromEntries(range === undefined ? values : [...values, [orderedBy, range]]))
  })
  return { keys: [], queries, orderedBy }
}

function useOf(index: TableIndex, conditions: readonly AuthCondition[]): IndexUse {
  const fixed: (readonly IndexScalar[])[] = []
  for (const field of index.fields) {
    const values = fixed.every(({ length }) => length === 1) ? valuesOf(conditions, field) : undefined
    if (values === undefined) return { index, fixed, range: rangeOf(conditions, field) }
    fixed.push(values)
  }
  return { index, fixed, range: undefined }
}

/** Without statistics: a unique value beats more fixed fields, which beat a range. Null is common, so it counts less. */
function scoreOf({ index, fixed, range }: IndexUse): number {
  const specific = fixed.filter((values) => !values.includes(null)).length
  const isOneRow = index.isUnique && specific === index.fields.length
  return (isOneRow ? 100 : 0) + 3 * specific + fixed.length + (range === undefined ? 0 : 2)
}

export const isScalar = (value: unknown): value is IndexScalar =>
  value === null || ['string', 'number', 'boolean'].includes(typeof value)

/** The values to which a condition fixes a field. An object, which may come from a request, equals no indexed value. */
function valuesOf(conditions: readonly AuthCondition[], name: string): readonly IndexScalar[] | undefined {
  const fixing = conditions.find(({ field, operator }) => field === name && (operator === 'eq' || operator === 'in'))
  return fixing && [...new Set(operandsOf(fixing).filter(isScalar))]
}

/** One bound narrows enough, and the filter applies any other. */
function rangeOf(conditions: readonly AuthCondition[], name: string): object | undefined {
  for (const condition of conditions.filter(({ field }) => field === name)) {
    const { operator } = condition
    const [operand] = operandsOf(condition)
    if (typeof operand !== 'string' && typeof operand !== 'number') continue
    if (operator === 'starts_with' && typeof operand === 'string') return startsWith(operand)
    if (operator === 'gt' || operator === 'gte' || operator === 'lt' || operator === 'lte')
      return { gt, gte, lt, lte }[operator](operand)
  }
  return undefined
}
