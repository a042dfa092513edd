/**
 * A person who types a question has no compiler, and a misspelt field or a quoted number would be answered with nothing.
 * So such a query is refused if no record has the field, or the type that its condition asks for.
 */
import { nearest, refuse } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { FieldPath, Select, SelectCondition, SelectGoal } from '../../protocol/wire/index.ts'
import { encodeComparable, parseField, parseIndexedRecord, spellField, successor } from '../../protocol/wire/index.ts'
import type { SelectResult } from '../keys/indexes/index-requests.ts'
import { fieldsOf } from './lagging.ts'
import { tagsOf, type QuerySpec } from './query-spec.ts'
import { NO_FILTER } from './rows.ts'

/** Reads at the query's own revision. */
type Send = (select: Select) => Promise<readonly SelectResult[]>

const NULL = encodeComparable(null)
const TYPE_NAMES: ReadonlyMap<string, string> = new Map(
  [false, 0, ''].map((value) => [encodeComparable(value).charAt(0), typeof value]),
)
const ANY_VALUE = { from: successor(NULL), to: successor(encodeComparable([])) } as const

export async function checkFieldsExist(
  spec: QuerySpec,
  goal: SelectGoal,
  results: readonly SelectResult[],
  send: Send,
): Promise<void> {
  const { table, withoutFunctions } = spec.of
  const { name = '', indexes = [], unique = [], migratedFields = [] } = withoutFunctions ?? {}
  const indexed = [...indexes, ...unique]
  const declared = new Set([...indexed, ...migratedFields].flat().map((field) => parseField(field)?.name))
  const first = async (...conditions: readonly SelectCondition[]): Promise<KeyValue | undefined> => {
    // In the order of its index, or else of the keys, the first match ends the read.
    const sorted = conditions.filter(({ field }) => !field.endsWith('[]') && indexed.some(([one]) => one === field))
    const order = { fields: sorted.map(({ field }) => ({ field, isDescending: false })), isKeyDescending: false }
    const rows = { type: 'rows', order, after: undefined, limit: 1, sortedLimit: 1 } as const
    return (await send({ ...NO_FILTER, table, conditions, goal: rows })).flatMap(({ kvs }) => kvs)[0]
  }
  const hasValue = async (field: string): Promise<boolean> =>
    (await first({ type: 'range', field, ...ANY_VALUE })) !== undefined

  for (const path of [...new Set(fieldsOf(spec, goal))].flatMap((field) => parseField(field) ?? [])) {
    const plain = { ...path, isArray: false, isLower: false, fallback: undefined }
    if (declared.has(path.name) || (await hasValue(spellField(plain)))) continue
    // With a default, only a stored null is null.
    if ((await first({ type: 'values', field: spellField({ ...plain, fallback: 0 }), values: [NULL] })) !== undefined)
      continue
    const sample = await first()
    if (sample !== undefined) refuseField(spec, name, path, sample)
  }

  if (results.some(({ kvs, count }) => kvs.length > 0 || count > 0)) return
  for (const condition of spec.conditions) {
    const { field } = condition
    const [path, tags] = [parseField(field), tagsOf(condition)]
    const [tag = NULL] = tags
    if (path === undefined || tags.length > 1 || tag === NULL) continue
    if ((await first({ type: 'range', field, from: tag, to: successor(tag) })) !== undefined) continue
    if (!(await hasValue(field))) continue
    refuse(
      'invalid-request',
      `the condition on ${path.name} asks for a ${TYPE_NAMES.get(tag)}, which no record of the table ${name} has there`,
      'Give the value its stored type: only strings have quotes. For the elements of an array, add [] to the field.',
    )
  }
}

function refuseField({ tenant }: QuerySpec, table: string, { name }: FieldPath, sample: KeyValue): never {
  const similar = nearest(name, Object.keys(parseIndexedRecord(sample.value) ?? {}))
  const whose = tenant === undefined || tenant === '' ? '' : ' and this tenant'
  const guess = similar === undefined ? '' : `; did you mean ${similar}?`
  return refuse('invalid-request', `no record of the table ${table}${whose} has the field ${name}${guess}`)
}
