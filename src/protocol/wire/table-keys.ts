/**
 * The keys of tables. They are persisted and frozen.
 *
 *   ~acme/~invoices/7    a record. A table without tenants has the empty tenant, as in ~/~plans/free
 *   ~acme/~              the mark of a tenant that is being deleted
 *   ~acme/.deleted       the tombstone of a tenant that has been deleted
 *   ~~/tables/invoices   a table's declaration
 *   ~~/backfills/invoices   the claim of the client that migrates its records
 *
 * A tenant is one partition key and one permission. Names are escaped, so none contains a slash or a tilde. An id needs no
 * escape, because it ends the key. Unless noted, strings here are in Latin-1, and names are escaped.
 */
import {
  equalBytes,
  failure,
  fromLatin1,
  latin1,
  SkeinError,
  text,
  utf8,
  type Failure,
} from '../../platform/base/index.ts'

/** What every key of a table begins with. */
export const TABLES_PREFIX = '~'
export const DECLARATIONS_PREFIX = '~~/tables/'
const BACKFILLS_PREFIX = '~~/backfills/'

/** Of a mark. Nothing is deleted for the sake of an older program's key that only looks like one. */
export const DELETION_MARK_VALUE = 'skein: this tenant is being deleted'
export const isDeletionMark = (value: Uint8Array): boolean => equalBytes(value, utf8(DELETION_MARK_VALUE))

export const TOMBSTONE_VALUE = 'skein: this tenant has been deleted'
const TOMBSTONE_BYTES = utf8(TOMBSTONE_VALUE)
export const isTenantTombstone = (value: Uint8Array): boolean => equalBytes(value, TOMBSTONE_BYTES)

// oxlint-disable-next-line no-control-regex -- An index accepts no zero byte in a partition.
const UNSAFE = /[\x00-\x1f%/~]/g
const ESCAPED = /%([0-9A-F]{2})/g
const TENANT = /^~([^/~]*)\//
const RECORD = /^~([^/~]*)\/~([^/~]+)\//

export const escapeName = (name: string): string =>
  latin1(utf8(name)).replace(UNSAFE, (unsafe) => `%${unsafe.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`)

export const unescapeName = (escaped: string): string =>
  text(fromLatin1(escaped.replace(ESCAPED, (_escape, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))))

export const tenantPrefixOf = (tenant: string): string => `~${tenant}/`
/** What follows a tenant's prefix in the keys of a table. */
export const tableSegmentOf = (table: string): string => `~${table}/`
export const recordsPrefixOf = (tenant: string, table: string): string => tenantPrefixOf(tenant) + tableSegmentOf(table)
export const deletionMarkOf = (tenant: string): string => `${tenantPrefixOf(tenant)}~`
/** It sorts before the tenant's records, so an undo removes it before it restores them. */
export const tenantTombstoneOf = (tenant: string): string => `${tenantPrefixOf(tenant)}.deleted`
export const declarationKeyOf = (table: string): string => DECLARATIONS_PREFIX + table
export const backfillKeyOf = (table: string): string => BACKFILLS_PREFIX + table
export const isCatalogueKey = (key: string): boolean =>
  key.startsWith(DECLARATIONS_PREFIX) || key.startsWith(BACKFILLS_PREFIX)

/** Undefined for a key outside every tenant's prefix. */
export const tenantOfKey = (key: string): string | undefined => TENANT.exec(key)?.[1]

/** Undefined unless the key has the form of a record's. */
export function recordOfKey(key: string): { readonly tenant: string; readonly table: string } | undefined {
  const [, tenant, table] = RECORD.exec(key) ?? []
  return tenant === undefined || table === undefined ? undefined : { tenant, table }
}

/** The tenant that this key marks as being deleted, if it is such a mark. */
export function tenantOfMark(key: string): string | undefined {
  const tenant = key.endsWith('/~') ? tenantOfKey(key) : undefined
  return tenant !== undefined && tenant !== '' && key === deletionMarkOf(tenant) ? tenant : undefined
}

/** The keys of all of a tenant's tables, which follow its mark. */
export const recordsOfTenant = (tenant: string): { readonly from: string; readonly to: string } => ({
  from: `${deletionMarkOf(tenant)}\0`,
  to: `${tenantPrefixOf(tenant)}\x7f`,
})

export function deletedTenant(escapedTenant: string, escapedTable: string): Failure {
  const [tenant, table] = [unescapeName(escapedTenant), unescapeName(escapedTable)]
  const message = `the tenant ${JSON.stringify(tenant)} is deleted, or is being deleted, and accepts no writes`
  const hint = 'To use its name again, remove the jobs that it has left, and call tenant.reopen().'
  return { ...failure('precondition-failed', message, { table, tenant }), hint }
}

/** The table was dropped and declared again, after its writer had read the declaration. */
export function replacedTable(escapedTable: string, generation: number): Failure {
  const table = unescapeName(escapedTable)
  const message = `the table ${table} has been dropped and declared again`
  return { ...failure('precondition-failed', message, { table, generation }), hint: 'Repeat the call.' }
}

export const isReplacedTable = (error: unknown): boolean =>
  error instanceof SkeinError && error.code === 'precondition-failed' && error.details['generation'] !== undefined

export function droppedTable(escapedTable: string): Failure {
  const table = unescapeName(escapedTable)
  const hint =
    'If skein table drop was interrupted, run it again. A restart of the application then declares a new table.'
  return { ...failure('precondition-failed', `the table ${table} has been dropped`, { table }), hint }
}
