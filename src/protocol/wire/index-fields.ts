/**
 * The spelling of an index's fields, which is part of its name, and so persisted and frozen.
 *
 *   total.cents            a path
 *   tags[]                 each element of an array
 *   [lower]email           with A to Z in lower case
 *   priority[default=0]    with a JSON scalar in place of a missing field
 *   [words]a,b;c,d[]       the words of the paths a and b, with the fields c and d[] as filters
 *
 * A path has no brackets, so 0.10.0 rejects the last three instead of misreading them.
 */

export type FieldDefault = string | number | boolean

export type FieldPath = {
  /** The dotted path alone, by which conditions name the field. */
  readonly name: string
  readonly steps: readonly string[]
  readonly isArray: boolean
  readonly isLower: boolean
  readonly fallback: FieldDefault | undefined
  /** Only in a text index's array. Its name is then its spelling, and its value the whole record. */
  readonly words?: WordsSources
}

export type WordsSources = { readonly texts: readonly FieldPath[]; readonly filters: readonly FieldPath[] }

const MAX_PATH_LENGTH = 200
export const MAX_DEFAULT_LENGTH = 200
const FIELD = /^(\[lower\])?([^.[\]]+(?:\.[^.[\]]+)*)(?:(\[\])|\[default=(.+)\])?$/s
const MAX_FIELD_LENGTH = '[lower][default=]'.length + MAX_PATH_LENGTH + MAX_DEFAULT_LENGTH
const CAPITALS = /[A-Z]+/g
const WORDS = '[words]'
/** Of text fields, and of filters. */
export const MAX_WORDS_SOURCES = 8
const MAX_WORDS_LENGTH = 1_000
/** A field between commas. Its default may contain any character. */
const LISTED_FIELD = /(?:\[lower\])?[^,;[\]]+(?:\[\]|\[default=(?:"(?:[^"\\]|\\.)*"|[^"\]]+)\])?/gs

export const isFieldDefault = (value: unknown): value is FieldDefault =>
  (typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)) &&
  JSON.stringify(value).length <= MAX_DEFAULT_LENGTH

/** Undefined if it is malformed. Each field has one spelling, so that equal indexes have equal names. */
export function parseField(field: unknown): FieldPath | undefined {
  if (typeof field === 'string' && field.startsWith(WORDS)) return parseWords(field)
  if (typeof field !== 'string' || field.length > MAX_FIELD_LENGTH) return undefined
  const [, lower, name, array = '', json] = FIELD.exec(field) ?? []
  if (name === undefined || name.length + array.length > MAX_PATH_LENGTH) return undefined
  const fallback = json === undefined ? undefined : parseDefault(json)
  const path = { name, steps: name.split('.'), isArray: array !== '', isLower: lower !== undefined, fallback }
  return spellField(path) === field ? path : undefined
}

function parseWords(field: string): FieldPath | undefined {
  if (field.length > MAX_WORDS_LENGTH) return undefined
  const [textList = '', ...rest] = field.slice(WORDS.length).split(';')
  const [texts, filters] = [parseList(textList), parseList(rest.join(';'))]
  if (texts === undefined || filters === undefined || texts.length === 0) return undefined
  if (texts.some((path) => spellField(path) !== path.name)) return undefined
  const words = { texts, filters }
  const path = { name: field, steps: [], isArray: true, isLower: false, fallback: undefined, words }
  return spellWords(words) === field ? path : undefined
}

function parseList(list: string): readonly FieldPath[] | undefined {
  const fields = list.match(LISTED_FIELD) ?? []
  const paths = fields.flatMap((field) => parseField(field) ?? [])
  const isDistinct = new Set(paths.map(({ name }) => name)).size === fields.length
  return isDistinct && paths.length <= MAX_WORDS_SOURCES ? paths : undefined
}

export function spellWords({ texts, filters }: WordsSources): string {
  const lists = filters.length === 0 ? [texts] : [texts, filters]
  return WORDS + lists.map((paths) => paths.map(spellField).join(',')).join(';')
}

function parseDefault(json: string): FieldDefault | undefined {
  try {
    const value: unknown = JSON.parse(json)
    return isFieldDefault(value) ? value : undefined
  } catch {
    return undefined
  }
}

export function spellField({ name, isArray, isLower, fallback, words }: FieldPath): string {
  if (words !== undefined) return spellWords(words)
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
