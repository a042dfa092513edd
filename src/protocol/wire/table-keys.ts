/**
 * The keys of tables. They are persisted and frozen.
 *
 *   ~acme/~invoices/7    a record. A table without tenants has the empty tenant, as in ~/~plans/free
 *   ~acme/~              the mark of a tenant that is being deleted
 *   ~~/tables/invoices   a table's declaration
 *   ~~/backfills/invoices   the claim of the client that migrates its records
 *
 * A tenant is one partition key and one permission. Names are escaped, so none contains a slash or a tilde. An id needs no
 * escape, because it ends the key. Unless noted, strings here are in Latin-1, and names are escaped.
 */
import { equalBytes, fromLatin1, latin1, text, utf8 } from '../../platform/base/index.ts'

/** What every key of a table begins with. */
export const TABLES_PREFIX = '~'
export const DECLARATIONS_PREFIX = '~~/tables/'

/** Of a mark. Nothing is deleted for the sake of an older program's key that only looks like one. */
export const DELETION_MARK_VALUE = 'skein: this tenant is being deleted'
export const isDeletionMark = (value: Uint8Array): boolean => equalBytes(value, utf8(DELETION_MARK_VALUE))

// oxlint-disable-next-line no-control-regex -- An index accepts no zero byte in a partition.
const UNSAFE = /[\x00-\x1f%/~]/g
const ESCAPED = /%([0-9A-F]{2})/g
const TENANT = /^~([^/~]*)\//

export const escapeName = (name: string): string =>
  latin1(utf8(name)).replace(UNSAFE, (unsafe) => `%${unsafe.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`)

export const unescapeName = (escaped: string): string =>
  text(fromLatin1(escaped.replace(ESCAPED, (_escape, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))))

export const tenantPrefixOf = (tenant: string): string => `~${tenant}/`
/** What follows a tenant's prefix in the keys of a table. */
export const tableSegmentOf = (table: string): string => `~${table}/`
export const recordsPrefixOf = (tenant: string, table: string): string => tenantPrefixOf(tenant) + tableSegmentOf(table)
export const deletionMarkOf = (tenant: string): string => `${tenantPrefixOf(tenant)}~`
export const declarationKeyOf = (table: string): string => DECLARATIONS_PREFIX + table
export const backfillKeyOf = (table: string): string => `~~/backfills/${table}`

/** Undefined for a key outside every tenant's prefix. */
export const tenantOfKey = (key: string): string | undefined => TENANT.exec(key)?.[1]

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
