/** A table as a release knows it, with its migrations so far: how it reads, upgrades and stamps a record. It has no I/O. */
import { equalBytes, failure, handleRejection, messageOf, refuse, SkeinError, text } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { isJsonObject, parseField } from '../../protocol/wire/index.ts'
import { codecs, hasSchema, type Codec, type KeyedCodec } from '../base/codec.ts'
import { writeBackOf, type WriteBack } from '../keys/transact/write-back.ts'
import { checkedRecord, withKeyFields, writingCodecOf, type AnyRecord } from './records.ts'
import { STAMP, stamped, unstamped } from './stamps.ts'

export type Migration = {
  readonly name: string
  readonly fields: readonly string[]
  readonly change: (old: AnyRecord) => unknown
}

const PLAIN = codecs.json<AnyRecord>()

export class TableVersion {
  readonly migrations: readonly Migration[]
  /** Decodes a stored record of any version. */
  readonly codec: KeyedCodec<object>
  readonly writingCodec: Codec<AnyRecord>
  readonly writeBack: WriteBack
  readonly #schema: Codec<object>

  constructor(schema: Codec<object>, migrations: readonly Migration[]) {
    const [writing, writeBack] = [writingCodecOf(schema), writeBackOf({ codec: schema, keepsUnknownFields: true })]
    this.#schema = schema
    this.migrations = migrations
    const decodeAt = (stored: Uint8Array, key?: Uint8Array): object => this.#read(stored, key).output
    this.codec = { ...schema, decode: (stored) => decodeAt(stored), decodeAt }
    this.writingCodec = {
      ...writing,
      encode(record) {
        if (record[STAMP] !== undefined) throw new TypeError(`the field ${STAMP} is reserved for migrations`)
        return stamped(writing.encode(record), migrations.length)
      },
    }
    this.writeBack = (key, stored, next) => {
      const { version, json } = unstamped(next)
      const read = (): Uint8Array =>
        (this.number === 0 && !hasSchema(schema) ? unstamped(stored) : this.#read(stored, key)).json
      // A migration that was declared after the read has not seen this record.
      return stamped(writeBack?.(key, read(), json) ?? json, Math.min(version, this.number))
    }
  }

  get number(): number {
    return this.migrations.length
  }

  /** The version from which on no migration changes these fields, which are spelled as in a query. */
  neededFor(fields: readonly string[]): number {
    if (this.number === 0) return 0
    const paths = fields.flatMap((field) => parseField(field) ?? []).flatMap((path) => path.words?.texts ?? path)
    const names = new Set(paths.map(({ steps }) => steps[0]))
    return this.migrations.findLastIndex((migration) => migration.fields.some((field) => names.has(field))) + 1
  }

  /** The value that the backfill stores. Throws `codec-failed` if a migration fails, or breaks its contract. */
  upgraded({ key, value }: Pick<KeyValue, 'key' | 'value'>): Uint8Array {
    const { version, json } = unstamped(value)
    if (version >= this.number) return value
    try {
      return stamped(this.#migrated(json, version), this.number)
    } catch (cause) {
      const message = `cannot migrate the record ${JSON.stringify(text(key))}: ${messageOf(cause)}`
      const hint = 'Correct the migration’s function, or replace the record with put.'
      throw new SkeinError({ ...failure('codec-failed', message, { key: text(key) }), hint }, { cause })
    }
  }

  allUpgraded<Stored extends Pick<KeyValue, 'key' | 'value'>>(pairs: readonly Stored[]): readonly Stored[] {
    return Array.from(pairs, (pair) => ({ ...pair, value: this.upgraded(pair) }))
  }

  /** The schema's output, and the JSON that it has read. */
  #read(stored: Uint8Array, key: Uint8Array | undefined): { readonly json: Uint8Array; readonly output: object } {
    const { version, json: own } = unstamped(stored)
    const asStored = (json: Uint8Array) => ({ json, output: this.#schema.decode(json) })
    const decoded = (json: Uint8Array): ReturnType<typeof asStored> => {
      try {
        return asStored(json)
      } catch (error) {
        if (key === undefined) throw error
        return asStored(withKeyFields(json, key, error))
      }
    }
    try {
      return decoded(version < this.number ? this.#migrated(own, version) : own)
    } catch (error) {
      if (version === 0 || this.number === 0) throw error
      // A writer that bypasses tables may have kept the stamp of a record that it has given an old shape.
      try {
        return decoded(this.#migrated(own, 0))
      } catch {
        throw error
      }
    }
  }

  #migrated(json: Uint8Array, version: number): Uint8Array {
    const result = this.migrations.slice(version).reduce(applyChecked, json)
    // The oldest release, or an import, writes a record of the newest shape as version 0.
    const problem = this.number === 1 ? undefined : changeBy(this.migrations, result)
    // A value that the application has set since an earlier migration is not the fault of a later one.
    if (problem === undefined || changeBy(this.migrations.slice(0, version), json) !== undefined) return result
    throw new TypeError(
      `the migrations are not idempotent together, so let each accept what later ones make of a record. If all run again, ${problem}`,
    )
  }
}

/** Undefined if they leave the record as it is. */
function changeBy(migrations: readonly Migration[], json: Uint8Array): string | undefined {
  try {
    const changed = changedFields(json, migrations.reduce(apply, json))
    return changed.length === 0 ? undefined : `they change ${changed.join(', ')}`
  } catch (error) {
    return messageOf(error)
  }
}

function applyChecked(json: Uint8Array, migration: Migration): Uint8Array {
  const { name, fields } = migration
  const result = apply(json, migration)
  const unnamed = changedFields(json, result).filter((field) => !fields.includes(field))
  if (unnamed.length > 0)
    throw new TypeError(`the migration ${name} changes ${unnamed.join(', ')}, which its option fields does not name`)
  const repeated = changedFields(result, apply(result, migration))
  if (repeated.length > 0)
    throw new TypeError(`the migration ${name} is not idempotent: a second run changes ${repeated.join(', ')} again`)
  return result
}

/** The function gets a record of its own, which it may change in place. */
function apply(json: Uint8Array, { name, change }: Migration): Uint8Array {
  try {
    const result = change(checkedRecord(PLAIN.decode(json)))
    handleRejection(result)
    if (Object.prototype.toString.call(result) !== '[object Object]')
      refuse('invalid-request', 'it must return the whole record, and cannot be async')
    return PLAIN.encode(result as AnyRecord)
  } catch (cause) {
    throw new TypeError(`the migration ${name} has failed: ${messageOf(cause)}`, { cause })
  }
}

function changedFields(before: Uint8Array, after: Uint8Array): readonly string[] {
  return equalBytes(before, after) ? [] : differingNames(PLAIN.decode(before), PLAIN.decode(after))
}

const differingNames = (one: object, other: object): readonly string[] =>
  Object.keys({ ...one, ...other }).filter((name) => !isSameJson(ownField(one, name), ownField(other, name)))

const ownField = (of: object, name: string): unknown => (Object.hasOwn(of, name) ? Reflect.get(of, name) : undefined)

/** Whatever the order of the fields. */
function isSameJson(one: unknown, other: unknown): boolean {
  const areAlike = (isJsonObject(one) && isJsonObject(other)) || (Array.isArray(one) && Array.isArray(other))
  return areAlike ? differingNames(one, other).length === 0 : one === other
}
