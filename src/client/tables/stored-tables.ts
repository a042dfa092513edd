/** Tables for operators' tools, which have a stored declaration and no schema. */
import { refuse, utf8 } from '../../platform/base/index.ts'
import { MAX_PAGE_RECORDS, type RowPosition, type TableDeclaration } from '../../protocol/wire/index.ts'
import { indexOfTable } from './definition.ts'
import { duplicatesOfTable, type DuplicateSearch } from './duplicates.ts'
import type { QuerySpec } from './query-spec.ts'
import { allOf } from './query-spec.ts'
import { createTableQuery, scopeOfTable } from './query.ts'
import { WITHOUT_FUNCTIONS } from './table.ts'
import { Reading } from './reading.ts'
import { nameOfRecord } from './record-errors.ts'
import type { AnyRecord } from './records.ts'
import type { PerTenantTable, Table, TableCalls, TableQuery } from './types.ts'

export type StoredTable = {
  readonly declaration: TableDeclaration
  /** A tenant's records. The tenant is undefined exactly if the table has none. */
  of(tenant: string | undefined): Table<AnyRecord>
  /** Without a tenant, all records. */
  query(tenant: string | undefined): TableQuery<AnyRecord>
  /** The same for a question that a person has typed. It refuses a field or a type that no record has. */
  adHocQuery(tenant: string | undefined): TableQuery<AnyRecord>
  /** What `withPagesAtOnce` takes. */
  source(tenant: string | undefined): object
  /** The records of all tenants that share a value of these unique fields. It writes nothing. */
  duplicates(fields: readonly string[], search: DuplicateSearch): Promise<Duplicates>
}

type Duplicates = {
  readonly groups: readonly { readonly tenant: string | undefined; readonly ids: readonly string[] }[]
  readonly isComplete: boolean
}

const specOf = (source: object): QuerySpec => allOf(scopeOfTable(source) ?? refuse('internal', 'a source is no table'))

/** Each call reads the table's pages again. */
export type TablePages = () => AsyncIterable<readonly AnyRecord[]>

/** Adds nothing to a declaration that is stored. */
export function openStoredTable(space: Pick<TableCalls, 'table'>, declaration: TableDeclaration): StoredTable {
  const table = openRecords(space, declaration)
  return {
    ...table,
    adHocQuery: (tenant) => createTableQuery({ ...specOf(table.source(tenant)), isAdHoc: true }),
    duplicates: async (fields, search) => duplicatesIn(specOf(table.source(undefined)), fields, search),
  }
}

function openRecords(
  space: Pick<TableCalls, 'table'>,
  declaration: TableDeclaration,
): Omit<StoredTable, 'adHocQuery' | 'duplicates'> {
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

async function duplicatesIn(
  { of }: QuerySpec,
  fields: readonly string[],
  search: DuplicateSearch,
): Promise<Duplicates> {
  const index = indexOfTable(of.table, fields)
  let isComplete = true
  const mayContinue = (): boolean => (isComplete &&= search.mayContinue?.() ?? true)
  // A query would build a missing index.
  const isReady = mayContinue() && (await of.host.indexes.requests.isReady(index, search.limits))
  if (!isReady) return { groups: [], isComplete: false }
  const found = await duplicatesOfTable(of.host, of, index, { ...search, mayContinue })
  const records = found.map((keys) => keys.map((key) => nameOfRecord(utf8(key))))
  return { groups: records.map((group) => ({ tenant: group[0]?.tenant, ids: group.map(({ id }) => id) })), isComplete }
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
  const specs = sources.map(specOf)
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
