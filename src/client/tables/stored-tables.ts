/** Tables for operators' tools, which have a stored declaration and no schema. */
import { refuse } from '../../platform/base/index.ts'
import { MAX_PAGE_RECORDS, type RowPosition, type TableDeclaration } from '../../protocol/wire/index.ts'
import type { QuerySpec } from './query-spec.ts'
import { allOf } from './query-spec.ts'
import { scopeOfTable } from './query.ts'
import { WITHOUT_FUNCTIONS } from './table.ts'
import { Reading } from './reading.ts'
import type { AnyRecord } from './records.ts'
import type { PerTenantTable, Table, TableCalls, TableQuery } from './types.ts'

export type StoredTable = {
  readonly declaration: TableDeclaration
  /** A tenant's records. The tenant is undefined exactly if the table has none. */
  of(tenant: string | undefined): Table<AnyRecord>
  /** Without a tenant, all records. */
  query(tenant: string | undefined): TableQuery<AnyRecord>
  /** What `withPagesAtOnce` takes. */
  source(tenant: string | undefined): object
}

/** Each call reads the table's pages again. */
export type TablePages = () => AsyncIterable<readonly AnyRecord[]>

/** Adds nothing to a declaration that is stored. */
export function openStoredTable(space: Pick<TableCalls, 'table'>, declaration: TableDeclaration): StoredTable {
  const { name, perTenant } = declaration
  const search = declaration.search.at(-1) ?? []
  const stored = { [WITHOUT_FUNCTIONS]: declaration }
  if (perTenant) {
    const tenants: PerTenantTable<AnyRecord> = space.table<AnyRecord>(name, { perTenant, search, ...stored })
    return {
      declaration,
      of: (tenant) => tenants.of(tenant ?? ''),
      query: (tenant) => (tenant === undefined ? tenants.acrossTenants() : tenants.of(tenant)),
      source: (tenant) => (tenant === undefined ? tenants : tenants.of(tenant)),
    }
  }
  const table = space.table<AnyRecord>(name, { search, ...stored })
  const of = (tenant: string | undefined): Table<AnyRecord> =>
    tenant === undefined ? table : refuse('invalid-request', `the table ${name} has no tenants`, 'Name no tenant.')
  return { declaration, of, query: of, source: of }
}

/**
 * Lets `use` read several tables of one space, as often as it likes, all at one revision. With `needsMigrated`, it
 * refuses tables whose records lag behind a migration.
 */
export async function withPagesAtOnce<T>(
  sources: readonly object[],
  { needsMigrated }: { readonly needsMigrated: boolean },
  use: (tables: readonly TablePages[]) => Promise<T>,
): Promise<T> {
  const specs = sources.map((source) => allOf(scopeOfTable(source) ?? refuse('internal', 'a source is no table')))
  // An included table without a tenant takes the query's, so such a table must be the query.
  const widest = specs.find(({ tenant }) => tenant === undefined) ?? specs[0]
  if (widest === undefined) return use([])
  const includes = new Map(specs.map((spec, at) => [`${at}`, spec]))
  const reading = await Reading.open({ ...widest, includes }, () => undefined)
  async function* pagesOf(spec: QuerySpec): AsyncGenerator<readonly AnyRecord[]> {
    let after: RowPosition | undefined
    do {
      const { kvs, next } = await reading.rows(spec, { after, limit: MAX_PAGE_RECORDS, sortedLimit: MAX_PAGE_RECORDS })
      yield await reading.records(spec, kvs)
      after = next
    } while (after !== undefined)
  }
  try {
    if (needsMigrated) for (const spec of specs) await reading.checkMigrated(spec, undefined)
    return await use(specs.map((spec) => () => pagesOf(spec)))
  } finally {
    await reading.close()
  }
}
