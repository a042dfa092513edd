/**
 * A table as a release knows it, with its schema and its migrations: how it reads, upgrades and writes a record. It has no I/O.
 *
 * Guarantees: (1) a value that it gives a stamp passes the schema, and its migrations would not change it; (2) a write
 * never loses a value that it has set to a migration: it is refused instead.
 */
import { equalBytes } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { parseField } from '../../protocol/wire/index.ts'
import { codecs, hasSchema, type Codec, type KeyedCodec } from '../base/codec.ts'
import type { MigratingWrite } from '../keys/table-guards.ts'
import { writeBackOf, type WriteBack } from '../keys/transact/write-back.ts'
import { applyChecked, applyNamed, changeBy, changedFields, differingNames } from './migration.ts'
import type { KeyFields, Migration } from './migration.ts'
import { badInput, badStored, nameOfRecord } from './record-errors.ts'
import { withKeyFields, writingCodecOf, type AnyRecord } from './records.ts'
import { STAMP, stamped, unstamped } from './stamps.ts'

/** The schema's output, and the JSON that it has read. */
type Decoded = { readonly json: Uint8Array; readonly output: object }

/** `migrating` is undefined in a table without migrations. */
export type WrittenRecord = { readonly value: Uint8Array; readonly migrating: MigratingWrite | undefined }

const PLAIN = codecs.json<AnyRecord>()

function keyFieldsOf(key: Uint8Array): KeyFields {
  const { id, tenant } = nameOfRecord(key)
  return tenant === undefined ? { id } : { id, tenant }
}

/** A record from before the servers' checks may contradict its key, and its edit must not keep that. */
function withoutForeignKey(json: Uint8Array, key: Uint8Array): Uint8Array {
  const [record, own] = [PLAIN.decode(json), keyFieldsOf(key)]
  const foreign = Object.keys(own).filter((field) => field in record && record[field] !== own[field])
  if (foreign.length === 0) return json
  return PLAIN.encode(Object.fromEntries(Object.entries(record).filter(([field]) => !foreign.includes(field))))
}

/** A schema's output as it would be stored. */
export const asStored = (output: object): AnyRecord => PLAIN.decode(PLAIN.encode(output as AnyRecord))

export class TableVersion {
  readonly migrations: readonly Migration[]
  /** Decodes a stored record of any version. */
  readonly codec: KeyedCodec<object>
  readonly writeBack: WriteBack
  readonly #schema: Codec<object>
  readonly #writing: Codec<AnyRecord>

  constructor(schema: Codec<object>, migrations: readonly Migration[]) {
    const writeBack = writeBackOf({ codec: schema, keepsUnknownFields: true })
    this.#schema = schema
    this.#writing = writingCodecOf(schema)
    this.migrations = migrations
    this.codec = { ...schema, decodeAt: (stored, key) => this.#read(stored, key).output }
    this.writeBack = (key, stored, next) => {
      const { version, json } = unstamped(next)
      const read = this.number === 0 && !hasSchema(schema) ? unstamped(stored) : this.#readIfValid(stored, key)
      // The reader may know fewer migrations than the writer.
      const merged = (read && writeBack?.(key, read.json, json)) ?? json
      return stamped(merged === json ? json : withoutForeignKey(merged, key), Math.min(version, this.number))
    }
  }

  get number(): number {
    return this.migrations.length
  }

  /** The version from which on no migration changes these fields, which are spelled as in a query. */
  neededFor(fields: readonly string[]): number {
    if (this.number === 0) return 0
    const names = ownFieldsOf(fields)
    return this.migrations.findLastIndex((migration) => migration.fields.some((field) => names.has(field))) + 1
  }

  /** The value that the backfill stores. Throws `codec-failed` if a migration fails, or the schema rejects its result. */
  upgraded({ key, value }: Pick<KeyValue, 'key' | 'value'>): Uint8Array {
    const { version, json } = unstamped(value)
    if (version >= this.number) return value
    try {
      return stamped(this.#conformed(this.#migrated(json, version, key), key), this.number)
    } catch (cause) {
      throw badStored(key, 'migrate', cause)
    }
  }

  allUpgraded<Stored extends Pick<KeyValue, 'key' | 'value'>>(pairs: readonly Stored[]): readonly Stored[] {
    return Array.from(pairs, (pair) => ({ ...pair, value: this.upgraded(pair) }))
  }

  /** As much as can be read of a record that the schema or a migration rejects, for its repair. */
  salvaged(stored: Uint8Array, key: Uint8Array): AnyRecord {
    const { version, json } = unstamped(stored)
    try {
      return PLAIN.decode(this.#migrated(json, version, key))
    } catch {
      return PLAIN.decode(json)
    }
  }

  /** Validates a record that has its `id`, and passes it through the migrations. `kept` are stored fields that must stay. */
  written(key: Uint8Array, record: AnyRecord, kept?: AnyRecord): WrittenRecord {
    const json = this.#validated(key, record, kept)
    if (this.number === 0) return { value: json, migrating: undefined }
    const given = Object.keys(record).filter((field) => record[field] !== undefined)
    const result = this.#passed(json, key)
    const overwrittenIn = (before: Uint8Array, after: Uint8Array): readonly string[] =>
      changedFields(before, after).filter((field) => given.includes(field))
    const overwritten = overwrittenIn(json, result)
    const migrating: MigratingWrite = {
      json,
      check: overwritten.length === 0 ? undefined : (stored) => this.#checkUnchanged(key, json, overwritten, stored),
      finish: (merged, stored) => {
        const own = unstamped(merged).json
        const passed = equalBytes(own, json) ? result : this.#passed(own, key)
        this.#checkUnchanged(key, own, overwrittenIn(own, passed), stored)
        return stamped(passed, this.number)
      },
    }
    return { value: stamped(result, this.number), migrating }
  }

  #validated(key: Uint8Array, record: AnyRecord, kept: AnyRecord | undefined): Uint8Array {
    try {
      if (record[STAMP] !== undefined) throw new TypeError(`the field ${STAMP} is reserved for migrations`)
      const json = this.#writing.encode(record)
      return kept === undefined ? json : withoutForeignKey(PLAIN.encode({ ...kept, ...PLAIN.decode(json) }), key)
    } catch (cause) {
      throw badInput(key, cause)
    }
  }

  /** All migrations run on a write, so that a derived field follows it. */
  #passed(json: Uint8Array, key: Uint8Array): Uint8Array {
    try {
      const keyFields = keyFieldsOf(key)
      const result = this.migrations.reduce((current, migration) => applyNamed(current, migration, keyFields), json)
      return equalBytes(result, json) ? json : this.#conformed(result, key)
    } catch (cause) {
      throw badInput(key, cause, 'Correct the record, or let the migration accept it: migrations run on every write.')
    }
  }

  /** Throws if the write has changed one of the fields that the migrations overwrite. */
  #checkUnchanged(
    key: Uint8Array,
    json: Uint8Array,
    overwritten: readonly string[],
    stored: Uint8Array | undefined,
  ): void {
    if (overwritten.length === 0) return
    const read = stored && this.#readIfValid(stored, key)
    const seen = read ? [PLAIN.decode(read.json), asStored(read.output)] : [stored ? this.salvaged(stored, key) : {}]
    const record = PLAIN.decode(json)
    const field = overwritten.find((name) => seen.every((old) => differingNames(old, record).includes(name)))
    if (field === undefined) return
    const { name = '' } = this.migrations.findLast(({ fields }) => fields.includes(field)) ?? {}
    const cause = Object.assign(
      new TypeError(`the migration ${name} would overwrite the value that it sets in ${field}`),
      {
        issues: [{ message: `derived by the migration ${name}`, path: [field] }],
      },
    )
    throw badInput(key, cause, `Write the fields that ${field} is derived from too. During a rename, write both names.`)
  }

  /** Throws if the schema rejects the record. The migrations' fields get its output, which is what queries must see. */
  #conformed(json: Uint8Array, key: Uint8Array): Uint8Array {
    if (!hasSchema(this.#schema)) return json
    const [record, output] = [PLAIN.decode(json), asStored(this.#decoded(json, key).output)]
    const isMigrated = (field: string): boolean => this.migrations.some(({ fields }) => fields.includes(field))
    const transformed = differingNames(record, output).filter(
      (field) => field in record && field in output && isMigrated(field),
    )
    if (transformed.length === 0) return json
    return PLAIN.encode({ ...record, ...Object.fromEntries(transformed.map((field) => [field, output[field]])) })
  }

  #decoded(json: Uint8Array, key: Uint8Array): Decoded {
    try {
      return { json, output: this.#schema.decode(json) }
    } catch (error) {
      const completed = withKeyFields(json, key, error)
      return { json: completed, output: this.#schema.decode(completed) }
    }
  }

  #read(stored: Uint8Array, key: Uint8Array): Decoded {
    const { version, json } = unstamped(stored)
    try {
      return this.#decoded(version < this.number ? this.#migrated(json, version, key) : json, key)
    } catch (cause) {
      if (version === 0 || this.number === 0) throw badStored(key, 'read', cause)
      // A writer that bypasses tables may have kept the stamp of a record that it has given an old shape.
      try {
        return this.#decoded(this.#migrated(json, 0, key), key)
      } catch {
        throw badStored(key, 'read', cause)
      }
    }
  }

  #readIfValid(stored: Uint8Array, key: Uint8Array): Decoded | undefined {
    try {
      return this.#read(stored, key)
    } catch {
      return undefined
    }
  }

  #migrated(json: Uint8Array, version: number, key: Uint8Array): Uint8Array {
    const keyFields = keyFieldsOf(key)
    const due = this.migrations.slice(version)
    const result = due.reduce((current, migration) => applyChecked(current, migration, keyFields), json)
    // Every write passes through all migrations, and the oldest release, or an import, stores any shape as version 0.
    const problem = this.number === 1 ? undefined : changeBy(this.migrations, result, keyFields)
    // A value that 0.12.0 has stored against an earlier migration is not the fault of a later one.
    if (problem === undefined || changeBy(this.migrations.slice(0, version), json, keyFields) !== undefined)
      return result
    throw new TypeError(
      `the migrations are not idempotent together, so let each accept what later ones make of a record. If all run again, ${problem}`,
    )
  }
}

/** The record's own fields that paths, as a query spells them, begin with. */
export function ownFieldsOf(fields: readonly string[]): ReadonlySet<string | undefined> {
  const paths = fields.flatMap((field) => parseField(field) ?? []).flatMap((path) => path.words?.texts ?? path)
  return new Set(paths.map(({ steps }) => steps[0]))
}
