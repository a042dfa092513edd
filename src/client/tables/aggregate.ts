/** `query.aggregate`. The servers compute the groups, and the client merges those of several shards and rounds their sums. */
import { groupBy, refuse } from '../../platform/base/index.ts'
import type { GroupsGoal, JsonScalar, SelectedGroup } from '../../protocol/wire/index.ts'
import { encodeComparable, ExactSum, parseField } from '../../protocol/wire/index.ts'
import { checkOptionNames } from '../keys/indexes/conditions.ts'
import type { CallOptions } from '../rpc/index.ts'
import { checkedCount, checkNotIncluded, fieldIn, type QuerySpec } from './query-spec.ts'
import { readAtOnce } from './reading.ts'
import type { AnyRecord } from './records.ts'
import type { Aggregation } from './types.ts'

type AggregatedFields = Omit<GroupsGoal, 'type'>

const COMPUTED: readonly string[] = ['count', 'sum', 'min', 'max']

export async function aggregate(
  spec: QuerySpec,
  given: Aggregation<string, string, string, string>,
  options: CallOptions | undefined,
): Promise<AnyRecord[]> {
  checkOptionNames('query.aggregate', given, ['by', 'sum', 'min', 'max'])
  const listsOf = (spell: (field: string) => string): AggregatedFields => {
    const [by = [], sum = [], min = [], max = []] = [given.by, given.sum, given.min, given.max].map((fields = []) => {
      if (!Array.isArray(fields))
        refuse('invalid-request', "aggregate takes lists of fields, such as { sum: ['total'] }")
      return checkedCount('aggregate', fields).map(spell)
    })
    return { by, sum, min, max }
  }
  const goal = { type: 'groups', ...listsOf((field) => fieldIn(spec, 'aggregate', field)) } as const
  const names = listsOf((field) => parseField(field)?.name ?? field)
  checkNotIncluded(spec, Object.values(names).flat())
  const hidden = names.by.find((name, at) => COMPUTED.includes(name) || names.by.indexOf(name) < at)
  if (hidden !== undefined)
    refuse('invalid-request', `aggregate cannot group by ${hidden}: its result already has that name`)

  const results = await readAtOnce(spec, options, async (reading) => reading.select(spec, goal))
  const groups = results.flatMap(({ summary }) => summary.groups)
  if (names.by.length === 0) return [resultOf(names, groups)]
  const byValues = [...groupBy(groups, ([by]) => by.map(encodeComparable).join(''))]
  return byValues.toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, parts]) => resultOf(names, parts))
}

/** `parts` are one group's, from each shard that has any of its records. */
function resultOf(names: AggregatedFields, parts: readonly SelectedGroup[]): AnyRecord {
  const sumAt = (at: number): number => {
    const sum = new ExactSum()
    for (const partial of parts.flatMap(([, , sums]) => sums[at] ?? [])) sum.merge(partial)
    return (
      sum.total() ?? refuse('invalid-request', `the sum of ${names.sum[at]} is too large for a number to hold exactly`)
    )
  }
  const named = (fields: readonly string[], valueAt: (at: number) => unknown): AnyRecord =>
    Object.fromEntries(fields.map((name, at) => [name, valueAt(at)]))
  const minAt = (at: number): JsonScalar => ascending(parts.map(([, , , min]) => min[at])).at(0) ?? null
  const maxAt = (at: number): JsonScalar => ascending(parts.map(([, , , , max]) => max[at])).at(-1) ?? null
  return {
    ...named(names.by, (at) => parts[0]?.[0][at]),
    count: parts.reduce((sum, [, count]) => sum + count, 0),
    ...(names.sum.length > 0 && { sum: named(names.sum, sumAt) }),
    ...(names.min.length > 0 && { min: named(names.min, minAt) }),
    ...(names.max.length > 0 && { max: named(names.max, maxAt) }),
  }
}

const ascending = (values: readonly (JsonScalar | undefined)[]): readonly JsonScalar[] =>
  values.flatMap((value) => value ?? []).toSorted((a, b) => (encodeComparable(a) < encodeComparable(b) ? -1 : 1))
