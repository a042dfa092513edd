/**
 * Queries of fields that a migration changes. The servers would filter a lagging record by its old fields. So a query
 * migrates those first, but an older release may keep writing new ones. It therefore reads the few that lag at its own
 * revision, upgrades and evaluates them here, and lets the servers evaluate only the others.
 */
import { latin1, SkeinError } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { SelectCondition, SelectGoal, TableRow } from '../../protocol/wire/index.ts'
import { matcherOf, parseIndexedRecord, RowGroups, sortKeyOf } from '../../protocol/wire/index.ts'
import type { SelectResult } from '../keys/indexes/index-requests.ts'
import { filterOf, type QuerySpec } from './query-spec.ts'
import { positionOf } from './rows.ts'
import { hasReached } from './stamps.ts'

/** The records that lag behind `needed` at one revision, with their upgraded values and as they are stored. */
export type Lagging = {
  readonly needed: number
  readonly kvs: readonly KeyValue[]
  readonly stored: readonly KeyValue[]
}

export const NONE_LAGGING: Lagging = { needed: 0, kvs: [], stored: [] }

/** The fields whose stored values decide the result. */
export function fieldsOf(spec: QuerySpec, goal: SelectGoal): readonly string[] {
  return [
    ...[...spec.conditions, ...(goal.type === 'rows' ? spec.order : [])].map(({ field }) => field),
    ...(goal.type === 'groups' ? [goal.by, goal.sum, goal.min, goal.max].flat() : []),
  ]
}

/** The same with the field of its search. */
export function allFieldsOf(spec: QuerySpec, goal: SelectGoal): readonly string[] {
  const { wordsField } = spec.of
  return [...fieldsOf(spec, goal), ...(spec.text === undefined || !wordsField ? [] : [wordsField])]
}

/** The version that a record must have for the servers to evaluate it. */
export const neededVersion = (spec: QuerySpec, goal: SelectGoal): number =>
  spec.of.version.number === 0 ? 0 : spec.of.version.neededFor(allFieldsOf(spec, goal))

/** A count keeps its conditions, so that an index can still answer it alone. `miscountOf` corrects it. */
export const conditionsBeside = (
  { conditions }: QuerySpec,
  goal: SelectGoal,
  { needed, kvs }: Lagging,
): readonly SelectCondition[] =>
  kvs.length === 0 || goal.type === 'count' ? conditions : [...conditions, hasReached(needed)]

const rowOf = ({ key, value }: KeyValue): TableRow => ({ key: latin1(key), record: parseIndexedRecord(value) ?? {} })

/** How many lagging records the servers have counted by their old fields. */
export function miscountOf(spec: QuerySpec, { stored }: Lagging): number {
  if (stored.length === 0) return 0
  const isMatch = matcherOf(filterOf(spec))
  return stored.filter((kv) => isMatch(rowOf(kv))).length
}

/** What a shard with only these records would answer, less what the servers have miscounted. */
export function resultOfLagging(spec: QuerySpec, goal: SelectGoal, lagging: Lagging): SelectResult {
  const { kvs } = lagging
  const isMatch = matcherOf(filterOf(spec))
  const matches = kvs.filter((kv) => isMatch(rowOf(kv)))
  const groups = goal.type === 'groups' ? new RowGroups(goal) : undefined
  for (const kv of matches) {
    const problem = groups?.add(rowOf(kv))
    if (problem !== undefined) throw new SkeinError(problem)
  }
  const isWanted = (kv: KeyValue): boolean => {
    if (goal.type !== 'rows') return false
    const { order, after } = goal
    return after === undefined || sortKeyOf(order, positionOf(order, kv)) > sortKeyOf(order, after)
  }
  const summary = { index: undefined, isOrdered: true, examined: kvs.length, guards: undefined }
  return {
    kvs: matches.filter(isWanted),
    more: false,
    count: matches.length - (goal.type === 'count' ? miscountOf(spec, lagging) : 0),
    incomplete: kvs,
    revision: 0,
    summary: { ...summary, groups: [...(groups?.results() ?? [])] },
  }
}
