/** Turns the argument of `where` into branches: one interval of entries for each combination of its `oneOf` values. */
import { refuse, refuseMistake, utf8 } from '../../../platform/base/index.ts'
import { parseIndexedRecord, type IndexDefinition, type IndexLayout } from '../../../protocol/wire/index.ts'
import { isPlain, planQuery, type QueryPlan } from './conditions.ts'
import { BOUND_NAMES, boundsIn, isOneOf, oneOf, withBound } from './operators.ts'
import type { IndexConditions, IndexScalar } from './types.ts'

/** Each costs a request, and a compare in a transaction. */
export const MAX_BRANCHES = 256

export type PlannedBranches = {
  /** At least one. They differ only in their heads. */
  readonly plans: readonly QueryPlan[]
  /** Whether a record can be in several, through the elements of its array. */
  readonly mayOverlap: boolean
}

type Conditions = Readonly<Record<string, unknown>>

export function planBranches(
  { definition, layout }: { readonly definition: IndexDefinition; readonly layout: IndexLayout },
  given: unknown,
): PlannedBranches {
  if (!isPlain(given)) refuse('invalid-request', "where takes conditions, such as { status: 'open' }")
  if (Object.values(given).every((condition) => typeof condition !== 'object'))
    return { plans: [planQuery(definition, layout, { ...given })], mayOverlap: false }
  const choices = Object.entries(given).map(([name, condition]) => ({ name, values: choicesOf(name, condition) }))
  const count = choices.reduce((product, { values }) => product * Math.max(1, values.length), 1)
  if (count > MAX_BRANCHES)
    refuse('invalid-request', `a query has at most ${MAX_BRANCHES} combinations of oneOf values, not ${count}`)
  let combinations: readonly (readonly (readonly [string, unknown])[])[] = [[]]
  for (const { name, values } of choices) {
    // Null stands in for an empty oneOf, so that the other conditions are still checked.
    const some = values.length === 0 ? [null] : values
    combinations = combinations.flatMap((fixed) => some.map((value) => fixed.concat([[name, value]])))
  }
  const planned = combinations.map((conditions) => planQuery(definition, layout, Object.fromEntries(conditions)))
  if (Object.values(given).some(hasPlainBounds))
    refuseMistake(
      'plain-bounds',
      'where takes no plain object as a condition, because a parsed request in place of a value could match any record: use gt, gte, lt, lte or startsWith, as in gte(1).lt(5)',
    )

  if (choices.some(({ values }) => values.length === 0))
    return { plans: planned.slice(0, 1).map(withoutEntries), mayOverlap: false }
  const plans = [...new Map(planned.map((plan) => [plan.head, plan])).values()]
  const array = layout.paths.find(({ isArray }) => isArray)
  return {
    plans: plans.toSorted((a, b) => (a.head < b.head ? -1 : 1)),
    mayOverlap: choices.some(({ name, values }) => name === array?.name && values.length > 1),
  }
}

/** The values of a `oneOf`, or else the one condition, with its bounds as a plain object. */
function choicesOf(name: string, condition: unknown): readonly unknown[] {
  if (!isOneOf(condition)) return [isPlain(condition) ? { ...condition, ...boundsIn(condition) } : condition]
  if (condition.values.some((value) => isPlain(value) || Array.isArray(value)))
    refuse('invalid-request', `the oneOf of ${name} takes single values: spread a list, as in oneOf(...list)`)
  return [...new Set(condition.values)]
}

const hasPlainBounds = (condition: unknown): boolean =>
  isPlain(condition) && !isOneOf(condition) && Object.keys(condition).length > 0

const withoutEntries = (plan: QueryPlan): QueryPlan => ({ ...plan, interval: { from: plan.head, to: plan.head } })

/** Parses conditions that an operator has typed, in which objects do stand for operators. `where` validates them. */
export function parseConditions(json: string): IndexConditions<unknown, readonly string[]> {
  const conditions = json.trim() === '' ? {} : parseIndexedRecord(utf8(json))
  if (conditions === undefined)
    refuse('invalid-request', 'the conditions must be a JSON object, such as {"status":"open"}')
  const parsed = Object.entries(conditions).map(([name, value]) => [name, isPlain(value) ? operatorOf(value) : value])
  return Object.fromEntries(parsed) as IndexConditions<unknown, readonly string[]>
}

function operatorOf(typed: Conditions): object {
  const { oneOf: values, ...others } = typed
  if (Array.isArray(values) && Object.keys(others).length === 0) return oneOf(...(values as IndexScalar[]))
  const names = BOUND_NAMES.filter((name) => name in typed)
  if (names.length < Object.keys(typed).length) return typed
  return names.reduce<object>((range, name) => withBound(range, name, typed[name]), {})
}
