/**
 * Finds the values that a query means but cannot reach. In MongoDB, `lines.sku` looks into each element of `lines`, and
 * a condition on `tags` tests each tag. Here such a record would silently not match, so the query is refused.
 */
import { fieldOf, parseField, valuesAlong, type FieldPath } from './index-fields.ts'
import { conditionMatcherOf, type TableRow } from './table-rows.ts'
import type { SelectCondition } from './table-select.ts'

export type UnreachableField = { readonly name: string; readonly cause: 'inside-array' | 'is-array' }

export const isBeyondReach = (record: unknown, path: FieldPath): boolean =>
  path.steps.length > 1 && fieldOf(record, path) === undefined && valuesAlong(record, path).length > 0

/** `paths` are all those of the query, including those of its conditions. */
export function unreachableFinderOf(
  paths: readonly FieldPath[],
  conditions: readonly SelectCondition[],
): (row: TableRow) => UnreachableField | undefined {
  const nested = paths.filter(({ steps }) => steps.length > 1)
  const scalars = conditions.flatMap((condition) => {
    const path = parseField(condition.field)
    return path === undefined || path.isArray ? [] : [{ path, condition }]
  })
  const elementTests = new Map<SelectCondition, (row: TableRow) => boolean>()
  return (row) => {
    for (const path of nested) if (isBeyondReach(row.record, path)) return { name: path.name, cause: 'inside-array' }
    for (const { path, condition } of scalars) {
      if (!Array.isArray(fieldOf(row.record, path))) continue
      const field = `${condition.field.replace(/\[default=.*$/s, '')}[]`
      // A path of the greatest length has no room for the brackets.
      if (parseField(field) === undefined) continue
      const hasElement = elementTests.get(condition) ?? conditionMatcherOf({ ...condition, field })
      elementTests.set(condition, hasElement)
      if (hasElement(row)) return { name: path.name, cause: 'is-array' }
    }
    return undefined
  }
}
