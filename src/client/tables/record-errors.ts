/** The errors about one record. They name its table and id, and a caller's mistake has another code than stored data. */
import { excerpt, failure, isMistake, latin1, messageOf, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { idOfKey, recordOfKey, unescapeName } from '../../protocol/wire/index.ts'
import type { SchemaIssue } from '../base/standard-schema.ts'

type RecordName = { readonly table: string; readonly id: string; readonly tenant?: string }

export function nameOfRecord(keyBytes: Uint8Array): RecordName {
  const key = latin1(keyBytes)
  const { table = '', tenant = '' } = recordOfKey(key) ?? {}
  return { table: unescapeName(table), id: idOfKey(key), ...(tenant !== '' && { tenant: unescapeName(tenant) }) }
}

export const describeRecord = ({ table, id, tenant }: RecordName): string =>
  `the record ${excerpt(id)} of the table ${table}${tenant === undefined ? '' : ` and the tenant ${excerpt(tenant)}`}`

/** The record's own fields that a schema's error concerns. */
export function fieldsOfIssues(error: unknown): readonly string[] {
  const { issues = [] } = (error ?? {}) as { readonly issues?: readonly SchemaIssue[] }
  const firsts = Array.from(issues, ({ path }) => (typeof path?.[0] === 'object' ? path[0].key : path?.[0]))
  return [...new Set(firsts.filter((first) => typeof first === 'string'))]
}

function aboutRecord(code: 'invalid-request' | 'codec-failed', key: Uint8Array, what: string, cause: unknown) {
  const name = nameOfRecord(key)
  const fields = fieldsOfIssues(cause).join(', ')
  const details = { ...name, key: text(key), ...(fields !== '' && { field: fields }) }
  return failure(code, `cannot ${what} ${describeRecord(name)}: ${messageOf(cause)}`, details)
}

export function badInput(key: Uint8Array, cause: unknown, hint?: string): unknown {
  if (isMistake(cause) || (cause instanceof SkeinError && cause.code === 'request-too-large')) return cause
  const refusal = aboutRecord('invalid-request', key, 'write', cause)
  return new SkeinError(
    { ...refusal, hint: hint ?? 'Correct the record. The `cause` has the schema’s issues.' },
    { cause },
  )
}

export function badStored(
  key: Uint8Array,
  what: 'read' | 'migrate' | 'query',
  cause: unknown,
  hint?: string,
): SkeinError {
  const repair = 'Correct the schema or the migration, or repair the record with patch, put or delete.'
  return new SkeinError({ ...aboutRecord('codec-failed', key, what, cause), hint: hint ?? repair }, { cause })
}

/** A `unique-violation` names two keys. Any other error stays as it is. */
export function withRecordNames(error: unknown): unknown {
  if (!(error instanceof SkeinError) || error.code !== 'unique-violation') return error
  const { key, otherKey, field } = error.details
  if (typeof key !== 'string' || recordOfKey(key) === undefined) return error
  const name = nameOfRecord(utf8(key))
  const otherId = typeof otherKey === 'string' ? nameOfRecord(utf8(otherKey)).id : undefined
  const other = otherId === undefined ? 'another record' : excerpt(otherId)
  const message = `cannot write ${describeRecord(name)}: its ${String(field)} must be unique, and equals that of ${other}`
  const details = { ...error.details, ...name, ...(otherId !== undefined && { otherId }) }
  return new SkeinError({
    ...failure('unique-violation', message, details),
    hint: 'Choose another value for `details.field`.',
  })
}
