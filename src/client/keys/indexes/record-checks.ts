/**
 * Servers index the stored JSON, and accept any record. So a client refuses to write one that its schema would read
 * differently from how an index that it has declared sees it, or that would fail an index which is not yet upgraded.
 */
import { failure, latin1, refuse, SkeinError, text } from '../../../platform/base/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import type { FieldPath, IndexDefinition, IndexLayout } from '../../../protocol/wire/index.ts'
import {
  describeIndex,
  encodeRecord,
  entriesOfRecord,
  fieldOf,
  indexedValue,
  nameOfIndex,
  parseIndexedRecord,
} from '../../../protocol/wire/index.ts'
import { hasSchema, type Codec } from '../../codec.ts'

export type Declared = { readonly definition: IndexDefinition; readonly layout: IndexLayout }

/** A stored record whose indexed field the schema defaults or changes. */
export type MisleadingRecord = {
  readonly key: Uint8Array
  readonly path: FieldPath
  readonly isMissing: boolean
  readonly storedEntries: readonly string[]
  /** Where the index would have the schema's output. */
  readonly outputEntries: readonly string[]
}

/** More than a space can have. An application may declare indexes that it never uses. */
const MAX_DECLARED = 256

export class DeclaredIndexes {
  /** `mayFail`: its last response has shown that an odd record would fail it. */
  readonly #byName = new Map<string, Declared & { readonly mayFail: boolean }>()

  add({ definition, layout }: Declared, mayFail?: boolean): void {
    const name = nameOfIndex(definition)
    const known = this.#byName.get(name)
    if (known === undefined && this.#byName.size >= MAX_DECLARED) return
    this.#byName.set(name, { definition, layout, mayFail: mayFail ?? known?.mayFail ?? false })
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
      ({ layout, mayFail }) => (isChecked || mayFail) && key.startsWith(layout.prefix),
    )
    const stored = covering.length === 0 ? undefined : parseIndexedRecord(value)
    if (stored === undefined) return
    const output = outputOf(codec, value)
    for (const { definition, layout, mayFail } of covering) {
      const oddity = mayFail ? encodeRecord(layout, key, stored).oddity : undefined
      if (oddity !== undefined) {
        const problem = `${quoted(keyBytes)} does not fit ${describeIndex(definition)}: ${oddity}`
        refuse('invalid-request', `${problem}. Indexes accept every record once the upgrade is finished`)
      }
      const changed = layout.paths.find((path) => isChanged(path, stored, output))
      if (changed === undefined) continue
      const message = `cannot write ${quoted(keyBytes)}: the schema defaults or changes ${changed.name}, but ${describeIndex(definition)} sees the value as given`
      throw misleading(keyBytes, message, 'Write the schema’s output, such as schema.parse(value).')
    }
  }
}

/** Undefined if the index sees the record as the schema reads it. */
export function asMisleading<T>(
  layout: IndexLayout,
  codec: Codec<T>,
  { key, value }: Pick<KeyValue, 'key' | 'value'>,
): MisleadingRecord | undefined {
  const [stored, output] = [parseIndexedRecord(value), outputOf(codec, value)]
  const changed = stored === undefined ? [] : layout.paths.filter((path) => isChanged(path, stored, output))
  const [path] = changed
  if (path === undefined) return undefined
  // The indexed fields alone, by their positions.
  const fields = layout.paths.map((one) =>
    changed.includes(one) ? asJson(fieldOf(output, one)) : fieldOf(stored, one),
  )
  const byPosition = { ...layout, paths: layout.paths.map((one, position) => ({ ...one, steps: [`${position}`] })) }
  return {
    key: key.slice(),
    path,
    isMissing: fieldOf(stored, path) === undefined,
    storedEntries: entriesOfRecord(layout, latin1(key), stored),
    outputEntries: entriesOfRecord(byPosition, latin1(key), Object.fromEntries(fields.entries())),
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

/** A schema that strips the field, as that of another view may, says nothing about it. */
function isChanged(path: FieldPath, stored: unknown, output: unknown): boolean {
  const [before, after] = [indexedValue(stored, path), indexedValue(output, path)]
  if (fieldOf(output, path) === undefined || after === before) return false
  const missing = path.isArray ? [] : null
  if (typeof after === 'bigint') return true
  // A date is its ISO string, which `lower` folds.
  const json = path.isLower ? indexedValue({ field: asJson(after) }, { ...path, steps: ['field'] }) : asJson(after)
  return JSON.stringify(json ?? missing) !== JSON.stringify(before ?? missing)
}

function asJson(value: unknown): unknown {
  const json = JSON.stringify(value, (_name, part: unknown) => (typeof part === 'bigint' ? Number(part) : part))
  return JSON.parse(json ?? 'null')
}

const quoted = (key: Uint8Array): string => JSON.stringify(text(key))

function misleading(key: Uint8Array, message: string, hint: string): SkeinError {
  return new SkeinError({ ...failure('codec-failed', message, { key: text(key), codec: 'json' }), hint })
}
