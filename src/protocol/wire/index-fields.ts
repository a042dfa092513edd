/**
 * The spelling of an index's fields, which is part of its name, and so persisted and frozen.
 *
 *   total.cents            a path
 *   tags[]                 each element of an array
 *   [lower]email           with A to Z in lower case
 *   priority[default=0]    with a JSON scalar in place of a missing field
 *
 * A path has no brackets, so 0.10.0 rejects the last two instead of misreading them.
 */

export type FieldDefault = string | number | boolean

export type FieldPath = {
  /** The dotted path alone, by which conditions name the field. */
  readonly name: string
  readonly steps: readonly string[]
  readonly isArray: boolean
  readonly isLower: boolean
  readonly fallback: FieldDefault | undefined
}

const MAX_PATH_LENGTH = 200
export const MAX_DEFAULT_LENGTH = 200
const FIELD = /^(\[lower\])?([^.[\]]+(?:\.[^.[\]]+)*)(?:(\[\])|\[default=(.+)\])?$/s
const MAX_FIELD_LENGTH = '[lower][default=]'.length + MAX_PATH_LENGTH + MAX_DEFAULT_LENGTH
const CAPITALS = /[A-Z]+/g

export const isFieldDefault = (value: unknown): value is FieldDefault =>
  (typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)) &&
  JSON.stringify(value).length <= MAX_DEFAULT_LENGTH

/** Undefined if it is malformed. Each field has one spelling, so that equal indexes have equal names. */
export function parseField(field: unknown): FieldPath | undefined {
  if (typeof field !== 'string' || field.length > MAX_FIELD_LENGTH) return undefined
  const [, lower, name, array = '', json] = FIELD.exec(field) ?? []
  if (name === undefined || name.length + array.length > MAX_PATH_LENGTH) return undefined
  const fallback = json === undefined ? undefined : parseDefault(json)
  const path = { name, steps: name.split('.'), isArray: array !== '', isLower: lower !== undefined, fallback }
  return spellField(path) === field ? path : undefined
}

function parseDefault(json: string): FieldDefault | undefined {
  try {
    const value: unknown = JSON.parse(json)
    return isFieldDefault(value) ? value : undefined
  } catch {
    return undefined
  }
}

export function spellField({ name, isArray, isLower, fallback }: FieldPath): string {
  const suffix = fallback === undefined ? '' : `[default=${JSON.stringify(fallback)}]`
  return `${isLower ? '[lower]' : ''}${name}${isArray ? '[]' : ''}${suffix}`
}

export const isJsonObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** The field as it is stored. */
export function fieldOf(record: unknown, { steps }: FieldPath): unknown {
  let value = record
  for (const step of steps) value = isJsonObject(value) && Object.hasOwn(value, step) ? value[step] : undefined
  return value
}

/**
 * Applies `lower` to a field's value, an element or a condition. Unicode's case mappings differ between runtimes, so
 * replicas would diverge, and they merge different mailboxes.
 */
export function foldField({ isLower }: FieldPath, value: unknown): unknown {
  return isLower && typeof value === 'string' ? value.replace(CAPITALS, (capitals) => capitals.toLowerCase()) : value
}

/** The field as it is indexed, with its default and in lower case. */
export function indexedValue(record: unknown, path: FieldPath): unknown {
  const stored = fieldOf(record, path)
  const value = stored === undefined ? path.fallback : stored
  return path.isLower && Array.isArray(value) ? value.map((item) => foldField(path, item)) : foldField(path, value)
}
