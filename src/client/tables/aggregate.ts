/** `query.aggregate`. The servers compute the groups, and the client merges those of several shards and rounds their sums. */
import { groupBy, refuse } from '../../platform/base/index.ts'
import type { GroupsGoal, JsonScalar, PartialSum, SelectedGroup } from '../../protocol/wire/index.ts'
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
  const groups = ([] as SelectedGroup[]).concat(...results.map(({ summary }) => summary.groups))
  if (names.by.length === 0) return [resultOf(names, groups)]
  const byValues = groupBy(groups, (group) =>
    group[0].reduce<string>((name, value) => name + encodeComparable(value), ''),
  )
  return [...byValues.keys()].toSorted().map((name) => resultOf(names, byValues.get(name) ?? []))
}

function named(fields: readonly string[], valueAt: (at: number) => unknown): Record<string, unknown> {
  // An assignment to that name would set the prototype.
  if (fields.includes('__proto__')) return Object.fromEntries(fields.map((field, at) => [field, valueAt(at)]))
  const result: Record<string, unknown> = {}
  for (const [at, field] of fields.entries()) result[field] = valueAt(at)
  return result
}

/** `parts` are one group's, from each shard that has any of its records. */
function resultOf(names: AggregatedFields, parts: readonly SelectedGroup[]): AnyRecord {
  const sumAt = (at: number): number => {
    const sum = new ExactSum()
    for (const part of parts) sum.merge(part[2][at] as PartialSum)
    return (
      sum.total() ?? refuse('invalid-request', `the sum of ${names.sum[at]} is too large for a number to hold exactly`)
    )
  }
  const minAt = (at: number): JsonScalar => ascending(parts.map(([, , , min]) => min[at])).at(0) ?? null
  const maxAt = (at: number): JsonScalar => ascending(parts.map(([, , , , max]) => max[at])).at(-1) ?? null
  const result = named(names.by, (at) => parts[0]?.[0][at])
  result['count'] = parts.reduce((sum, part) => sum + part[1], 0)
  if (names.sum.length > 0) result['sum'] = named(names.sum, sumAt)
  if (names.min.length > 0) result['min'] = named(names.min, minAt)
  if (names.max.length > 0) result['max'] = named(names.max, maxAt)
  return result
}

const ascending = (values: readonly (JsonScalar | undefined)[]): readonly JsonScalar[] =>
  values.flatMap((value) => value ?? []).toSorted((a, b) => (encodeComparable(a) < encodeComparable(b) ? -1 : 1))
