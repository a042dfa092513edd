/**
 * A table's guard: the record by which a space, or each of its shards, knows to check the writes of that table's keys. It
 * follows from the declaration, so no backup has it. Its format is persisted, and needs the feature `guardedTables`.
 */
import { fromBase64, toBase64, utf8, type Failure } from '../../platform/base/index.ts'
import { checked, count, flag, format, record, text, type Codec, type Format } from './codec.ts'
import { parseIndexedRecord } from './index-entries.ts'

export type TableGuard = {
  /** Escaped, in Latin-1. */
  readonly table: string
  readonly perTenant: boolean
  /** The revision that created the declaration. A table that is dropped and declared again has a higher one. */
  readonly generation: number
  /** A dropped table takes no records, and its declaration may be deleted. */
  readonly isDropped: boolean
}

export const TABLE_GUARD_FIELDS: Codec<TableGuard> = record<TableGuard>({
  table: checked(text(), (table) => /^[^/~\u0100-\uffff]{1,600}$/.test(table), 'malformed table'),
  perTenant: flag,
  generation: count,
  isDropped: flag,
})

/** A split sends guards among the records of indexes, none of which begins with this byte. */
export const TABLE_GUARD_VERSION = 64
export const TABLE_GUARD: Format<TableGuard> = format('the guard of a table', TABLE_GUARD_VERSION, TABLE_GUARD_FIELDS)

/** The trailer that carries the details and the hint of a guard's error to Skein's client. */
export const TABLE_METADATA = 'skein-table'

export const encodeTableError = ({ details, hint }: Failure): string =>
  toBase64(utf8(JSON.stringify({ details, hint })))

export function decodeTableError(trailer: string | undefined): Partial<Pick<Failure, 'details' | 'hint'>> {
  const bytes = trailer === undefined ? undefined : fromBase64(trailer)
  const { details, hint }: Partial<Failure> = (bytes && parseIndexedRecord(bytes)) ?? {}
  return typeof details === 'object' && typeof hint === 'string' ? { details, hint } : {}
}
