/** `words`, which spells the text field of an index's definition. */
import { refuse, unknownOption } from '../../../platform/base/index.ts'
import { MAX_WORDS_SOURCES, parseField, spellWords, type FieldPath } from '../../../protocol/wire/index.ts'

/** The result of `words`. Its two properties exist only as types. */
export type WordsField<Text extends string = string, Filter extends string = string> = `[words]${string}` & {
  /** The fields with text. */
  readonly textFields: readonly Text[]
  /** The fields that a search can filter by. */
  readonly filterFields: readonly Filter[]
}

/** The options of `words`. */
export type WordsOptions<Filter extends string = string> = {
  /** Fields that each search may fix or leave open, such as `status` or `tags[]`. Default: none. */
  readonly filters?: readonly Filter[]
}

/**
 * Indexes the words of some fields for `search`. The first field counts most in `best`.
 *
 * ```ts
 * const found = await users.index([words(['name'])]).where().search('ann le').best({ limit: 10 })
 * ```
 */
export function words<const Text extends string, const Filter extends string = never>(
  fields: readonly Text[],
  options: WordsOptions<Filter> = {},
): WordsField<NoInfer<Text>, NoInfer<Filter>> {
  if (typeof options !== 'object' || options === null || Array.isArray(options))
    refuse('invalid-request', "words takes its options as an object, such as { filters: ['status'] }")
  const problem = unknownOption('words', options, ['filters'])
  if (problem !== undefined) refuse('invalid-request', problem)
  const texts = pathsOf('fields', fields).map(withoutBrackets)
  if (texts.length === 0) refuse('invalid-request', "words needs a field with text, such as words(['title'])")
  if (texts.some(({ isLower, fallback }) => isLower || fallback !== undefined))
    refuse('invalid-request', 'the text fields of words take neither lower nor withDefault: words have no case')
  // Without a tag, which `defineIndex` takes for the newest edition.
  const field = spellWords({ texts, filters: pathsOf('filters', options.filters ?? []), edition: 1 })
  if (parseField(field) === undefined)
    refuse('invalid-request', 'the paths and defaults of words are too long together')
  return field as WordsField<Text, Filter>
}

/** Text may be in an array, and has one spelling either way. */
const withoutBrackets = (path: FieldPath): FieldPath => ({ ...path, isArray: false })

function pathsOf(what: string, fields: unknown): readonly FieldPath[] {
  if (!Array.isArray(fields) || fields.length > MAX_WORDS_SOURCES)
    refuse('invalid-request', `the ${what} of words are a list of at most ${MAX_WORDS_SOURCES} paths`)
  const paths = fields.map((field: unknown) => {
    const path = parseField(field)
    if (path !== undefined && path.words === undefined && !/[,;]/.test(path.name)) return path
    const expected = 'paths such as title or owner.name, without a comma or a semicolon'
    return refuse('invalid-request', `the ${what} of words are ${expected}, not ${JSON.stringify(String(field))}`)
  })
  if (new Set(paths.map(({ name }) => name)).size < paths.length)
    refuse('invalid-request', `the ${what} of words name each path once`)
  return paths
}
