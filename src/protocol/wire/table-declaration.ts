/** The value of a table's key in the catalogue of tables. It is JSON, and only ever grows. */
import { parseIndexedRecord } from './index-entries.ts'

/** A table's stored declaration: the sum of what all its clients have declared. */
export type TableDeclaration = {
  /** As given to `client.table`. */
  readonly name: string
  /** Whether its records belong to tenants. */
  readonly perTenant: boolean
  /** Spelled as in `IndexStatus.fields`. */
  readonly indexes: readonly (readonly string[])[]
  /** The same for the unique ones. */
  readonly unique: readonly (readonly string[])[]
  /** The fields of each text index, oldest first. */
  readonly search: readonly (readonly string[])[]
  /** The names of its migrations, in order, if it has any. */
  readonly migrations?: readonly string[]
  /** The fields that each of them changes, as far as they are known. */
  readonly migratedFields?: readonly (readonly string[])[]
}

type FieldLists = TableDeclaration['indexes']

export const DECLARED_LISTS = ['indexes', 'unique', 'search'] as const

const isNames = (names: unknown): boolean => Array.isArray(names) && names.every((name) => typeof name === 'string')

/** Undefined for any other value. */
export function parseDeclaration(value: Uint8Array): TableDeclaration | undefined {
  const found: Partial<TableDeclaration> = parseIndexedRecord(value) ?? {}
  const hasLists = DECLARED_LISTS.every((list) => Array.isArray(found[list]) && found[list].every(isNames))
  const hasScalars = typeof found.name === 'string' && typeof found.perTenant === 'boolean'
  const { migrations = [], migratedFields = [] } = found
  const hasMigrations = isNames(migrations) && Array.isArray(migratedFields) && migratedFields.every(isNames)
  return hasScalars && hasLists && hasMigrations ? (found as TableDeclaration) : undefined
}

export function missingFrom(known: FieldLists, wanted: FieldLists): FieldLists {
  const names = new Set(known.map((fields) => JSON.stringify(fields)))
  return wanted.filter((fields) => !names.has(JSON.stringify(fields)))
}

/** Whether `next` has everything that `earlier` declares. */
export const extendsDeclaration = (earlier: TableDeclaration, next: TableDeclaration): boolean =>
  next.name === earlier.name &&
  next.perTenant === earlier.perTenant &&
  DECLARED_LISTS.every((list) => missingFrom(next[list], earlier[list]).length === 0) &&
  (earlier.migrations ?? []).every((name, at) => next.migrations?.[at] === name)
