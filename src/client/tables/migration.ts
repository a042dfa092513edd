/** One migration: its declaration, and its contract, which every run on a stored record checks. It has no I/O. */
import { equalBytes, handleRejection, messageOf, refuse } from '../../platform/base/index.ts'
import { isJsonObject, parseField } from '../../protocol/wire/index.ts'
import { codecs } from '../base/codec.ts'
import { checkOptionNames, isPlain } from '../keys/indexes/conditions.ts'
import { checkedRecord, type AnyRecord } from './records.ts'
import { STAMP } from './stamps.ts'

export type Migration = {
  readonly name: string
  readonly fields: readonly string[]
  readonly up: (old: AnyRecord) => unknown
}

/** The `id` of a record, and with `perTenant` its `tenant`. */
export type KeyFields = Readonly<Record<string, string>>

/** The planner reads an index in as many branches, one for each older version. */
const MAX_MIGRATIONS = 256
const MAX_NAME_LENGTH = 200
const PLAIN = codecs.json<AnyRecord>()
const EXAMPLE = "[{ name: 'add-cents', fields: ['cents'], up: (old) => ({ ...old, cents: old.total * 100 }) }]"

export function checkedMigrations(given: unknown, perTenant: boolean): readonly Migration[] {
  if (!Array.isArray(given)) refuse('invalid-request', `migrations takes a list, such as ${EXAMPLE}`)
  if (given.length > MAX_MIGRATIONS) refuse('invalid-request', `a table has at most ${MAX_MIGRATIONS} migrations`)
  const migrations = given.map((one: unknown) => checkedMigration(one, perTenant))
  const repeated = migrations.find(({ name }, at) => migrations.findIndex((other) => other.name === name) < at)
  if (repeated !== undefined) refuse('invalid-request', `two migrations have the name ${repeated.name}`)
  return migrations
}

function checkedMigration(given: unknown, perTenant: boolean): Migration {
  if (!isPlain(given)) refuse('invalid-request', `migrations takes a list, such as ${EXAMPLE}`)
  checkOptionNames('a migration', given, ['name', 'fields', 'up'])
  const { name, fields, up } = given as Partial<Migration>
  if (typeof name !== 'string' || name === '' || name.length > MAX_NAME_LENGTH)
    refuse('invalid-request', `a migration needs a name of 1 to ${MAX_NAME_LENGTH} characters`)
  if (!Array.isArray(fields) || typeof up !== 'function')
    refuse('invalid-request', `the migration ${name} needs fields and up, as in ${EXAMPLE}`)
  for (const field of fields as readonly string[]) {
    if (parseField(field)?.steps[0] !== field)
      refuse('invalid-request', `fields takes the names of a record's own fields, not ${JSON.stringify(field)}`)
    if (field === 'id' || field === STAMP || (field === 'tenant' && perTenant))
      refuse('invalid-request', `a migration cannot change ${field}`)
  }
  return { name, fields: [...(fields as readonly string[])], up }
}

/** Throws if the migration changes a field that it does not name. */
export function applyNamed(json: Uint8Array, migration: Migration, keyFields: KeyFields): Uint8Array {
  const result = apply(json, migration, keyFields)
  const unnamed = changedFields(json, result).filter((field) => !migration.fields.includes(field))
  if (unnamed.length === 0) return result
  throw new TypeError(`the migration ${migration.name} changes ${unnamed.join(', ')}, which its fields do not name`)
}

/** Also throws if a second run changes the result. */
export function applyChecked(json: Uint8Array, migration: Migration, keyFields: KeyFields): Uint8Array {
  const result = applyNamed(json, migration, keyFields)
  const repeated = changedFields(result, apply(result, migration, keyFields))
  if (repeated.length === 0) return result
  const problem = `a second run changes ${repeated.join(', ')} again`
  throw new TypeError(`the migration ${migration.name} is not idempotent: ${problem}`)
}

/** Undefined if the migrations leave the record as it is. */
export function changeBy(migrations: readonly Migration[], json: Uint8Array, keyFields: KeyFields): string | undefined {
  try {
    const result = migrations.reduce((current, migration) => apply(current, migration, keyFields), json)
    const changed = changedFields(json, result)
    return changed.length === 0 ? undefined : `they change ${changed.join(', ')}`
  } catch (error) {
    return messageOf(error)
  }
}

/** The function gets a record of its own, which it may change in place. The fields of the key stay as they are stored. */
function apply(json: Uint8Array, { name, up }: Migration, keyFields: KeyFields): Uint8Array {
  try {
    const stored = checkedRecord(PLAIN.decode(json))
    const returned = up({ ...stored, ...keyFields })
    handleRejection(returned)
    if (Object.prototype.toString.call(returned) !== '[object Object]')
      refuse('invalid-request', 'it must return the whole record, and cannot be async')
    const result: Record<string, unknown> = { ...(returned as AnyRecord) }
    for (const [field, value] of Object.entries(keyFields)) {
      if ((result[field] ?? value) !== value) refuse('invalid-request', `it cannot change ${field}`)
      result[field] = stored[field]
    }
    return PLAIN.encode(result)
  } catch (cause) {
    throw new TypeError(`the migration ${name} has failed: ${messageOf(cause)}`, { cause })
  }
}

export function changedFields(before: Uint8Array, after: Uint8Array): readonly string[] {
  return equalBytes(before, after) ? [] : differingNames(PLAIN.decode(before), PLAIN.decode(after))
}

export const differingNames = (one: object, other: object): readonly string[] =>
  Object.keys({ ...one, ...other }).filter((name) => !isSameJson(ownField(one, name), ownField(other, name)))

const ownField = (of: object, name: string): unknown => (Object.hasOwn(of, name) ? Reflect.get(of, name) : undefined)

/** Whatever the order of the fields. */
function isSameJson(one: unknown, other: unknown): boolean {
  const areAlike = (isJsonObject(one) && isJsonObject(other)) || (Array.isArray(one) && Array.isArray(other))
  return areAlike ? differingNames(one, other).length === 0 : one === other
}
