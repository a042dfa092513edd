/** The invariants of the scenario `table-guards`. Each function returns the problems that it finds. */
import { gte, openStoredTable, type TableCalls } from '../../../client/index.ts'
import { utf8 } from '../../../platform/base/index.ts'
import { idOfKey, parseIndexedRecord, recordOfKey } from '../../../protocol/wire/index.ts'
import { unless } from '../mixed/retry.ts'
import { migrate, newerOf, ORDERS, type Order } from './releases.ts'

export type StoredPair = { readonly key: string; readonly value: string }

/** `table-meaning`: pages, counts and sums of the application, and the sums of a tool, all show the migrated records. */
export async function checkMeaning(space: TableCalls, tenant: string, least: number): Promise<readonly string[]> {
  const problems: string[] = []
  const orders = newerOf(space).of(tenant)
  const { records, count } = await orders.where({ cents: gte(least * 100) }).page({ count: true })
  if (count !== records.length || records.some(({ total, cents }) => total < least || cents !== total * 100))
    problems.push(`table-meaning: from ${least} on, it counts ${count} and lists ${JSON.stringify(records)}`)
  const declaration = (await space.tables()).find(({ name }) => name === ORDERS)
  const sums = { sum: ['total', 'cents'] } as const
  const [own] = await orders.aggregate(sums)
  const tool = declaration && openStoredTable(space, declaration).query(tenant)
  const [ofTool] = (await tool?.aggregate(sums as never).catch(unless('precondition-failed'))) ?? []
  for (const [reader, group] of Object.entries({ application: own, tool: ofTool as typeof own }))
    if (group !== undefined && group.sum.cents !== group.sum.total * 100)
      problems.push(`table-meaning: the ${reader} sums ${JSON.stringify(group.sum)}`)
  return problems
}

/** `table-forbidden`: one tenant's stored values, read at one revision, pass the table's checks, schema and constraint. */
export function checkStored(kvs: readonly StoredPair[]): readonly string[] {
  const codes = new Set<unknown>()
  const isAllowed = ({ key, value }: StoredPair): boolean => {
    const record = parseIndexedRecord(utf8(value)) as
      | (Order & { id?: string; tenant?: string; '~v'?: number })
      | undefined
    if (record === undefined) return false
    const [id, tenant] = [idOfKey(key), recordOfKey(key)?.tenant]
    if ((record.id ?? id) !== id || (record.tenant ?? tenant) !== tenant) return false
    if (record.code !== undefined && codes.size === codes.add(record.code).size) return false
    return (
      record['~v'] === undefined || (record.cents === migrate(record).cents && record.code === migrate(record).code)
    )
  }
  return kvs.flatMap((kv) => (isAllowed(kv) ? [] : `table-forbidden: ${kv.key} is ${kv.value.slice(0, 80)}`))
}
