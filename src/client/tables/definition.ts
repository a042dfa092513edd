/** Checks the arguments of `client.table`, and turns them into names, fields and index definitions. */
import { EMPTY, fromLatin1, refuse, text, utf8 } from '../../platform/base/index.ts'
import type { IndexDefinition, KeyInterval, TableDeclaration } from '../../protocol/wire/index.ts'
import {
  checkIndexDefinition,
  escapeName,
  indexedKeys,
  parseField,
  recordsPrefixOf,
  storedField,
  TABLES_PREFIX,
  tableSegmentOf,
} from '../../protocol/wire/index.ts'
import { codecs, type Codec } from '../base/codec.ts'
import type { StandardSchema } from '../base/standard-schema.ts'
import { encodeWritableName } from '../base/well-formed-names.ts'
import { isPlain } from '../keys/indexes/conditions.ts'
import { withSchemaDefaults, type InferredDefaults } from '../keys/indexes/inferred-defaults.ts'
import { words } from '../keys/search/words-field.ts'
import { checkedMigrations, type Migration } from './migration.ts'
import type { TableOptions } from './types.ts'

export type GivenTableOptions = TableOptions<unknown> & {
  readonly schema?: StandardSchema<object> | undefined
  readonly perTenant?: boolean
}

export type TableDefinition = {
  /** Escaped. */
  readonly table: string
  readonly declaration: TableDeclaration
  readonly codec: Codec<object>
  readonly migrations: readonly Migration[]
  /** The field of its text index. */
  readonly wordsField: string | undefined
  /** Adds the schema's default to a field, if it has a constant one. */
  readonly withDefault: (field: string) => string
}

const MAX_NAME_BYTES = 200
/** `skein import` and `skein export` take these for other sources. */
const RESERVED_NAMES: readonly string[] = ['bullmq', 'redis', 'postgresql']

/** Returns the escaped name. An undefined tenant must not become one that is called "undefined". */
export function checkedName(what: string, name: unknown): string {
  if (typeof name !== 'string' || name === '')
    refuse('invalid-request', `${what} must be a string that is not empty, not ${name === '' ? "''" : typeof name}`)
  if (encodeWritableName(what, name).length > MAX_NAME_BYTES)
    refuse('invalid-request', `${what} has at most ${MAX_NAME_BYTES} bytes`)
  return escapeName(name)
}

export function defineTable(name: string, options: GivenTableOptions, defaults: InferredDefaults): TableDefinition {
  const table = checkedName('the name of a table', name)
  if (RESERVED_NAMES.includes(name))
    refuse('invalid-request', `a table cannot be called ${name}, which skein import takes for another source`)
  if (!isPlain(options) || '~standard' in options)
    refuse('invalid-request', 'client.table takes its options as an object, such as { schema, perTenant: true }')
  const { schema, perTenant = false, indexes = [], unique = [], search = [] } = options
  if (typeof perTenant !== 'boolean') refuse('invalid-request', 'perTenant must be true or false')
  const codec = codecs.json<object>(schema)
  const withDefault = (field: string): string =>
    withSchemaDefaults({ prefix: EMPTY, fields: [field] }, codec, defaults).fields[0] ?? field
  const listsOf = (option: string, lists: unknown): readonly (readonly string[])[] => {
    if (!Array.isArray(lists) || !lists.every((fields) => Array.isArray(fields)))
      refuse('invalid-request', `${option} takes a list of lists of fields, such as [['email'], ['status', 'issued']]`)
    return lists.map((fields: readonly string[]) => checkedFields(option, fields, perTenant).map(withDefault))
  }
  const migrations = checkedMigrations(options.migrations ?? [], perTenant)
  const wordsField = Array.isArray(search) && search.length === 0 ? undefined : words(search)
  const texts = parseField(wordsField)?.words?.texts.map((path) => path.name)
  const declaration = {
    name,
    perTenant,
    indexes: listsOf('indexes', indexes),
    unique: listsOf('unique', unique),
    search: texts === undefined ? [] : [checkedFields('search', texts, perTenant)],
    ...(migrations.length > 0 && {
      migrations: migrations.map((migration) => migration.name),
      migratedFields: migrations.map(({ fields }) => fields),
    }),
  }
  return { table, declaration, codec, migrations, wordsField, withDefault }
}

function checkedFields(option: string, fields: readonly string[], perTenant: boolean): readonly string[] {
  const problem = checkIndexDefinition({ prefix: EMPTY, fields })
  if (problem !== undefined) refuse('invalid-request', `${option}: ${problem}`)
  for (const field of fields) {
    const path = parseField(field)
    if (path === undefined || path.words !== undefined)
      refuse('invalid-request', `${option} takes paths, not ${field}. For words, use the option search`)
    if (path.name === 'id' || (path.name === 'tenant' && perTenant))
      refuse(
        'invalid-request',
        `${option} cannot name ${path.name}, which is part of every record's key and every index`,
      )
  }
  return fields
}

/** One index serves all tenants, as with `perPartition`. */
export const indexOfTable = (table: string, fields: readonly string[]): IndexDefinition => ({
  prefix: EMPTY,
  fields: [`[each 1]${text(fromLatin1(tableSegmentOf(table)))}`, ...fields.map(storedField)],
})

/** The keys of a tenant's records, or without a tenant a range that has those of all. */
export const keysOfTable = (table: string, tenant: string | undefined): KeyInterval =>
  indexedKeys(tenant === undefined ? utf8(TABLES_PREFIX) : fromLatin1(recordsPrefixOf(tenant, table)))
