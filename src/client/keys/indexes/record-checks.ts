/**
 * Servers index the stored JSON, and accept any record. So a client refuses to write one that its schema would read
 * differently from how an index that it has declared sees it, or that would fail an index which is not yet upgraded.
 */
import { failure, latin1, refuse, SkeinError, text } from '../../../platform/base/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import type {
  EncodedRecord,
  FieldPath,
  IndexDefinition,
  IndexLayout,
  TextSources,
} from '../../../protocol/wire/index.ts'
import {
  describeIndex,
  encodeRecord,
  fieldOf,
  isBeyondReach,
  nameOfIndex,
  parseIndexedRecord,
  parseScope,
  scopedKeyOf,
  visitRecordWords,
  wordsOfIndex,
} from '../../../protocol/wire/index.ts'
import { hasSchema, type Codec } from '../../base/codec.ts'

export type Declared = { readonly definition: IndexDefinition; readonly layout: IndexLayout }

/** A stored record whose indexed field the schema defaults or changes. */
export type MisleadingRecord = {
  readonly key: Uint8Array
  readonly path: FieldPath
  readonly isMissing: boolean
  readonly stored: EncodedRecord
  /** Where the index would have the schema's output. */
  readonly output: EncodedRecord
}

/** More than a space can have. An application may declare indexes that it never uses. */
const MAX_DECLARED = 256

/** So many indexes, of which `repeats` have the fields of an earlier one, look like a set for each tenant. */
const PER_TENANT = { indexes: 30, repeats: 10 } as const

export class DeclaredIndexes {
  readonly #onPerTenant: () => void
  /** `mayFail`: its last response has shown that an odd record would fail it. */
  readonly #byName = new Map<string, Declared & { readonly mayFail: boolean }>()

  constructor(onPerTenant: () => void) {
    this.#onPerTenant = onPerTenant
  }

  add({ definition, layout }: Declared, mayFail?: boolean): void {
    const name = nameOfIndex(definition)
    const known = this.#byName.get(name)
    if (known === undefined && this.#byName.size >= MAX_DECLARED) return
    this.#byName.set(name, { definition, layout, mayFail: mayFail ?? known?.mayFail ?? false })
    if (known !== undefined || this.#byName.size < PER_TENANT.indexes) return
    // Without the options: `perPartition: true` leaves the tenant of `tenants/7/` in them.
    const fieldLists = new Set(
      Array.from(this.#byName.values(), (one) => parseScope(one.definition.fields).fields.join()),
    )
    if (this.#byName.size - fieldLists.size >= PER_TENANT.repeats) this.#onPerTenant()
  }

  delete(definition: IndexDefinition): void {
    this.#byName.delete(nameOfIndex(definition))
  }

  /** An index that has failed or was dropped, such as a mistake from before a hot reload, must not block writes. */
  async observe<T extends { readonly isTotal: boolean }>(declared: Declared, request: Promise<T>): Promise<T> {
    try {
      const result = await request
      this.add(declared, !result.isTotal)
      return result
    } catch (error) {
      if (error instanceof SkeinError && error.code === 'index-unavailable') this.delete(declared.definition)
      throw error
    }
  }

  checkWrite<T>(codec: Codec<T>, keyBytes: Uint8Array, value: Uint8Array): void {
    if (this.#byName.size === 0) return
    const key = latin1(keyBytes)
    const isChecked = hasSchema(codec)
    const covering = [...this.#byName.values()].filter(
      ({ layout, mayFail }) =>
        (isChecked || mayFail || hasNestedPath(layout)) && scopedKeyOf(layout, key) !== undefined,
    )
    const stored = covering.length === 0 ? undefined : parseIndexedRecord(value)
    if (stored === undefined) return
    const output = outputOf(codec, value)
    for (const { definition, layout, mayFail } of covering) {
      checkReachable(layout.paths, keyBytes, stored)
      const oddity = mayFail ? encodeRecord(layout, key, stored).oddity : undefined
      if (oddity !== undefined) {
        const problem = `${quoted(keyBytes)} does not fit ${describeIndex(definition)}: ${oddity}`
        refuse('invalid-request', `${problem}. Indexes accept every record once the servers have upgraded this one`)
      }
      const [changed] = changedPaths(layout, stored, output)
      if (changed === undefined) continue
      const message = `cannot write ${quoted(keyBytes)}: the schema defaults or changes ${changed.name}, but ${describeIndex(definition)} sees the value as given`
      throw misleading(keyBytes, message, 'Write the schema’s output, such as schema.parse(value).')
    }
  }
}

export const hasNestedPath = ({ paths }: IndexLayout): boolean =>
  paths.some(
    ({ steps, words }) => steps.length > 1 || words?.filters.some((filter) => filter.steps.length > 1) === true,
  )

/** In MongoDB, `lines.sku` reaches into each element of `lines`. Here such a field would count as missing. */
export function checkReachable(paths: readonly FieldPath[], key: Uint8Array, record: object | undefined): void {
  const hidden = paths.flatMap((path) => path.words?.filters ?? path).find((path) => isBeyondReach(record, path))
  if (hidden !== undefined)
    refuse(
      'invalid-request',
      `an index or a query cannot reach ${hidden.name} in ${quoted(key)}: it is inside an array, or its key has a dot`,
      'Copy such values into an array of their own, and use that, as in skus[].',
    )
}

/** Undefined if the index sees the record as the schema reads it. */
export function asMisleading<T>(
  layout: IndexLayout,
  codec: Codec<T>,
  { key, value }: Pick<KeyValue, 'key' | 'value'>,
): MisleadingRecord | undefined {
  if (scopedKeyOf(layout, latin1(key)) === undefined) return undefined
  const [stored, output] = [parseIndexedRecord(value), outputOf(codec, value)]
  if (stored === undefined) return undefined
  const changed = changedPaths(layout, stored, output)
  const [path] = changed
  if (path === undefined) return undefined
  // The indexed fields alone, by their positions.
  const sources = sourcesOf(layout)
  const fields = sources.map((one) =>
    changed.includes(one) ? asJson(one, fieldOf(output, one)) : fieldOf(stored, one),
  )
  const relocate = (one: FieldPath): FieldPath =>
    one.words === undefined
      ? { ...one, steps: [`${sources.indexOf(one)}`] }
      : {
          ...one,
          words: { ...one.words, texts: one.words.texts.map(relocate), filters: one.words.filters.map(relocate) },
        }
  const byPosition = { ...layout, paths: layout.paths.map(relocate) }
  return {
    key: key.slice(),
    path,
    isMissing: fieldOf(stored, path) === undefined,
    stored: encodeRecord(layout, latin1(key), stored),
    output: encodeRecord(byPosition, latin1(key), Object.fromEntries(fields.entries())),
  }
}

export function missedRecord(
  { definition }: Declared,
  key: Uint8Array,
  path: FieldPath,
  isMissing: boolean,
): SkeinError {
  const why = isMissing ? 'is not stored, but a default of the schema' : 'the schema changes'
  const message = `${describeIndex(definition)} would miss records such as ${quoted(key)}, whose ${path.name} ${why}`
  const remedy = 'Store the schema’s output in all records: view.update(key, (value) => value) does that.'
  return misleading(key, message, `${remedy} Or let the servers apply it: see lower and withDefault.`)
}

/** Undefined without a schema, or if it rejects the value. */
function outputOf<T>(codec: Codec<T>, value: Uint8Array): T | undefined {
  try {
    return hasSchema(codec) ? codec.decode(value) : undefined
  } catch {
    return undefined
  }
}

/** The paths that an index reads, with those of its words. */
const sourcesOf = ({ paths }: IndexLayout): readonly FieldPath[] =>
  paths.flatMap((path) => (path.words === undefined ? path : [...path.words.texts, ...path.words.filters]))

function changedPaths(layout: IndexLayout, stored: object, output: unknown): readonly FieldPath[] {
  const words = wordsOfIndex(layout)
  return sourcesOf(layout).filter((path) =>
    words?.texts.includes(path) === true
      ? hasOtherWords({ ...words, texts: [path] }, stored, output)
      : isChanged(path, stored, output),
  )
}

/** A schema that trims a text or changes its case, or defaults it to an empty one, leaves its words as they are. */
function hasOtherWords(sources: TextSources, stored: unknown, output: unknown): boolean {
  const [path] = sources.texts as [FieldPath]
  const after = fieldOf(output, path)
  if (after === undefined || after === fieldOf(stored, path)) return false
  const wordsOf = (record: unknown): ReadonlySet<string> => {
    const words = new Set<string>()
    visitRecordWords(record, sources, (word) => words.add(word).size > 0)
    return words
  }
  const storedWords = wordsOf(stored)
  return [...wordsOf(output)].some((word) => !storedWords.has(word))
}

/** A schema that strips the field, as that of another view may, says nothing about it. */
function isChanged(path: FieldPath, stored: unknown, output: unknown): boolean {
  const [before, after] = [fieldOf(stored, path), fieldOf(output, path)]
  if (after === undefined || after === before) return false
  return encodedAlone(path, before) !== encodedAlone(path, asJson(path, after))
}

/** What the index makes of one field's value. */
function encodedAlone(path: FieldPath, value: unknown): string {
  const { head, elements } = encodeRecord({ prefix: '', paths: [{ ...path, steps: ['value'] }] }, '', { value })
  return head + elements.toSorted().join('')
}

/** A value as JSON would have it, only as deep as an index looks: stringifying a deeply nested one overflows the stack. */
function asJson({ isArray }: FieldPath, value: unknown): unknown {
  const scalar = (given: unknown): unknown => {
    const { toJSON } = (given ?? {}) as { readonly toJSON?: unknown }
    const json: unknown = typeof toJSON === 'function' ? toJSON.call(given) : given
    if (typeof json === 'bigint') return Number(json)
    return Number.isNaN(json) ? null : json
  }
  return isArray && Array.isArray(value) ? value.map(scalar) : scalar(value)
}

const quoted = (key: Uint8Array): string => JSON.stringify(text(key))

function misleading(key: Uint8Array, message: string, hint: string): SkeinError {
  return new SkeinError({ ...failure('codec-failed', message, { key: text(key), codec: 'json' }), hint })
}
