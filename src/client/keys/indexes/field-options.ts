/** `lower` and `withDefault`, which spell a field of an index's definition. */
import { refuse } from '../../../platform/base/index.ts'
import type { FieldPath } from '../../../protocol/wire/index.ts'
import { isFieldDefault, MAX_DEFAULT_LENGTH, parseField, spellField } from '../../../protocol/wire/index.ts'

/**
 * Indexes a field without regard to case, or to how its accents are encoded, in records and in conditions.
 *
 * ```ts
 * const ann = await users.index([lower('name')]).where({ name: 'ANN' }).first()
 * ```
 */
export function lower<const Field extends string>(field: Field): `[lower]${Field}` {
  return spellField({ ...pathOf('lower', field), isLower: true }) as `[lower]${Field}`
}

/**
 * Indexes the records that lack a field as if they had this value. A stored null stays null.
 *
 * ```ts
 * const members = await client.with({ prefix: 'staff/' }).index([withDefault('role', 'member')]).where({ role: 'member' }).count()
 * ```
 */
export function withDefault<const Field extends string>(
  field: Field,
  value: string | number | boolean,
): `${Field}[default=${string}]` {
  const path = pathOf('withDefault', field)
  if (path.isArray) refuse('invalid-request', `${field} cannot have a default: a missing array is empty`)
  if (!isFieldDefault(value)) {
    const scalar = `a string, a finite number or a boolean, of at most ${MAX_DEFAULT_LENGTH} characters as JSON`
    refuse('invalid-request', `the default of ${path.name} must be ${scalar}`)
  }
  return spellField({ ...path, fallback: value }) as `${Field}[default=${string}]`
}

function pathOf(call: string, field: unknown): FieldPath {
  const path = parseField(field)
  if (path !== undefined && path.words === undefined) return path
  return refuse('invalid-request', `${call} takes the path of a field, such as 'owner.email'`)
}
