/**
 * Servers index the stored JSON, and accept any record. So a client refuses to write one that would fail an index that it
 * has declared, or that its schema would read differently from how it is indexed.
 */
import { failure, latin1, refuse, SkeinError, text } from '../../../platform/base/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import type { FieldPath, IndexDefinition, IndexLayout } from '../../../protocol/wire/index.ts'
import {
  describeIndex,
  entriesOfRecord,
  fieldOf,
  indexedValue,
  nameOfIndex,
  parseIndexedRecord,
} from '../../../protocol/wire/index.ts'
import { hasSchema, type Codec } from '../../codec.ts'

export type Declared = { readonly definition: IndexDefinition; readonly layout: IndexLayout }

/** More than a space can have. An application may declare indexes that it never uses. */
const MAX_DECLARED = 256

export class DeclaredIndexes {
  readonly #byName = new Map<string, Declared>()

  add(declared: Declared): void {
    if (this.#byName.size < MAX_DECLARED) this.#byName.set(nameOfIndex(declared.definition), declared)
  }

  delete(definition: IndexDefinition): void {
    this.#byName.delete(nameOfIndex(definition))
  }

  /** An index that has failed or was dropped, such as a mistake from before a hot reload, must not block writes. */
  async observe<T>(declared: Declared, request: Promise<T>): Promise<T> {
    try {
      const result = await request
      this.add(declared)
      return result
    } catch (error) {
      if (error instanceof SkeinError && error.code === 'index-unavailable') this.delete(declared.definition)
      throw error
    }
  }

  checkWrite<T>(codec: Codec<T>, keyBytes: Uint8Array, value: Uint8Array): void {
    if (this.#byName.size === 0) return
    const key = latin1(keyBytes)
    const covering = [...this.#byName.values()].filter(({ layout }) => key.startsWith(layout.prefix))
    const stored = covering.length === 0 ? undefined : parseIndexedRecord(value)
    if (stored === undefined) return
    const output = outputOf(codec, value)
    for (const { definition, layout } of covering) {
      const entries = entriesOfRecord(layout, key, stored)
      if ('reason' in entries)
        refuse('invalid-request', `${quoted(keyBytes)} does not fit ${describeIndex(definition)}: ${entries.reason}`)
      const changed = layout.paths.find((path) => isChanged(path, stored, output))
      if (changed === undefined) continue
      const message = `cannot write ${quoted(keyBytes)}: the schema defaults or changes ${changed.name}, but ${describeIndex(definition)} sees the value as given`
      throw misleading(keyBytes, message, 'Write the schema’s output, such as schema.parse(value).')
    }
  }
}

/** Throws if the schema defaults or changes an indexed field of one of these records: queries would miss that record. */
export function checkStored<T>({ definition, layout }: Declared, codec: Codec<T>, records: readonly KeyValue[]): void {
  for (const { key, value } of records) {
    const [stored, output] = [parseIndexedRecord(value), outputOf(codec, value)]
    const changed = layout.paths.find((path) => isChanged(path, stored, output))
    if (changed === undefined) continue
    const why =
      fieldOf(stored, changed) === undefined ? 'is not stored, but a default of the schema' : 'the schema changes'
    const message = `${describeIndex(definition)} would miss records such as ${quoted(key)}, whose ${changed.name} ${why}`
    throw misleading(
      key,
      message,
      'Store the schema’s output in all records: view.update(key, (value) => value) does that.',
    )
  }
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
  return typeof after === 'bigint' || JSON.stringify(after ?? missing) !== JSON.stringify(before ?? missing)
}

const quoted = (key: Uint8Array): string => JSON.stringify(text(key))

function misleading(key: Uint8Array, message: string, hint: string): SkeinError {
  return new SkeinError({ ...failure('codec-failed', message, { key: text(key), codec: 'json' }), hint })
}
