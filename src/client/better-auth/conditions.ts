/** better-auth's conditions and orders, evaluated on rows. */

/** A record as JSON, under the database's names of its fields. Dates are ISO strings. */
export type AuthRow = Readonly<Record<string, unknown>>

export type AuthCondition = {
  readonly field: string
  readonly operator:
    | 'eq'
    | 'ne'
    | 'lt'
    | 'lte'
    | 'gt'
    | 'gte'
    | 'in'
    | 'not_in'
    | 'contains'
    | 'starts_with'
    | 'ends_with'
  readonly value: unknown
  readonly connector: 'AND' | 'OR'
  readonly mode: 'sensitive' | 'insensitive'
}

export type AuthOrder = { readonly field: string; readonly direction: 'asc' | 'desc' }

export const isAlternative = ({ connector }: AuthCondition): boolean => connector === 'OR'

/** As in better-auth's SQL adapters: all conditions with AND, and one of those with OR. */
export function matcherOf(where: readonly AuthCondition[]): (row: AuthRow) => boolean {
  const required = where.filter((condition) => !isAlternative(condition)).map(testOf)
  const alternatives = where.filter(isAlternative).map(testOf)
  return (row) =>
    required.every((test) => test(row)) && (alternatives.length === 0 || alternatives.some((test) => test(row)))
}

/** The operands as they would be stored. An undefined one equals nothing, not even a missing field. */
export function operandsOf({ operator, value }: AuthCondition): readonly unknown[] {
  const given: readonly unknown[] =
    (operator === 'in' || operator === 'not_in') && Array.isArray(value) ? value : [value]
  return given
    .map((one) => (one instanceof Date ? (one.toJSON() ?? undefined) : one))
    .filter((one) => one !== undefined && !Number.isNaN(one))
}

function testOf(condition: AuthCondition): (row: AuthRow) => boolean {
  const fold = (value: unknown): unknown =>
    condition.mode === 'insensitive' && typeof value === 'string' ? value.toLowerCase() : value
  const operands = operandsOf(condition).map(fold)
  const spellings = new Set(operands.map((operand) => JSON.stringify(operand)))
  const [operand] = operands
  const isEqual = (value: unknown): boolean => spellings.has(JSON.stringify(value))
  const ordered = (holds: (order: number) => boolean) => (value: unknown) =>
    typeof value === typeof operand && typeof value !== 'object' && holds(compareValues(value, operand))
  const textual = (method: 'includes' | 'startsWith' | 'endsWith') => (value: unknown) =>
    typeof value === 'string' && typeof operand === 'string' && value[method](operand)
  const tests: Readonly<Record<AuthCondition['operator'], (value: unknown) => boolean>> = {
    eq: isEqual,
    in: isEqual,
    ne: (value) => operand !== undefined && !isEqual(value),
    not_in: (value) => !isEqual(value),
    lt: ordered((order) => order < 0),
    lte: ordered((order) => order <= 0),
    gt: ordered((order) => order > 0),
    gte: ordered((order) => order >= 0),
    contains: (value) => (Array.isArray(value) ? value.map(fold).some(isEqual) : textual('includes')(value)),
    starts_with: textual('startsWith'),
    ends_with: textual('endsWith'),
  }
  const test = tests[condition.operator]
  return (row) => test(fold(row[condition.field] ?? null))
}

export const comparatorOf =
  ({ field, direction }: AuthOrder) =>
  (a: AuthRow, b: AuthRow): number =>
    (direction === 'desc' ? -1 : 1) * compareValues(a[field] ?? null, b[field] ?? null)

const rankOf = (value: unknown): number =>
  value === null ? 0 : ['boolean', 'number', 'string', 'object'].indexOf(typeof value) + 1

/** The order of an index, so that a result does not depend on its plan. */
function compareValues(a: unknown, b: unknown): number {
  if (rankOf(a) !== rankOf(b) || typeof a === 'object') return rankOf(a) - rankOf(b)
  if (typeof a !== 'string' || typeof b !== 'string') return Number(a) - Number(b)
  let at = 0
  while (at < a.length && a[at] === b[at]) at++
  // UTF-8 sorts by code points, and JavaScript by UTF-16's code units.
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1)
}
