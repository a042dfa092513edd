/** Finds the records of a table that share a value of some fields, in all tenants. Their index must be ready. */
import { latin1 } from '../../platform/base/index.ts'
import type { IndexDefinition, RowPosition } from '../../protocol/wire/index.ts'
import { layoutOfIndex, nameOfIndex, successor, tenantOfKey, tenantPrefixOf } from '../../protocol/wire/index.ts'
import { findDuplicates, type DuplicateSource } from '../keys/unique/duplicates.ts'
import type { CallOptions } from '../rpc/index.ts'
import { keysOfTable, type TableDefinition } from './definition.ts'
import type { TableHost } from './host.ts'
import { readByKey } from './rows.ts'

/** `limits` are those of each request, and `most` counts values. */
export type DuplicateSearch = {
  readonly most: number
  readonly limits: CallOptions
  readonly mayContinue?: () => boolean
}

const RECORDS_PER_LISTING = 100

/** Resolves with the keys of each repeated value. */
export async function duplicatesOfTable(
  host: TableHost,
  { table, declaration }: Pick<TableDefinition, 'table' | 'declaration'>,
  index: IndexDefinition,
  { most, limits, mayContinue = () => true }: DuplicateSearch,
): Promise<readonly (readonly string[])[]> {
  const query: DuplicateSource['query'] = async (...call) =>
    mayContinue() ? host.indexes.requests.query(...call) : { kvs: [], more: false }
  const whole = { name: nameOfIndex(index), definition: index, layout: layoutOfIndex(index) }
  if (host.snapshot === undefined) return findDuplicates({ query }, whole, limits, most)

  // A shard serves an index that tenants share only for one tenant at a time.
  const groups: (readonly string[])[] = []
  for await (const tenant of declaration.perTenant ? tenantsOf(host, table, limits) : ['']) {
    const definition = { ...index, partition: tenantPrefixOf(tenant), keys: keysOfTable(table, tenant) }
    groups.push(...(await findDuplicates({ query }, { ...whole, definition }, limits, most - groups.length)))
    if (groups.length === most || !mayContinue()) break
  }
  return groups
}

/** A skip scan: each listing continues behind the last tenant that it has seen. */
async function* tenantsOf(host: TableHost, table: string, limits: CallOptions): AsyncGenerator<string> {
  const source = { host, table, tenant: undefined, limits: () => limits }
  for (let after: RowPosition | undefined; ;) {
    const { kvs, next } = await readByKey(source, [], RECORDS_PER_LISTING, after)
    yield* new Set(kvs.flatMap(({ key }) => tenantOfKey(latin1(key)) ?? []))
    if (next === undefined) return
    after = { values: [], key: successor(tenantPrefixOf(tenantOfKey(next.key) ?? '')) }
  }
}
