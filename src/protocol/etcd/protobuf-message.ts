/**
 * Table-driven protobuf codecs. Decoding follows proto3: unknown fields are skipped, the last scalar wins, repeated
 * occurrences of a message merge, and repeated scalars may be packed or not. A known field with the wrong wire type is
 * rejected. Encoding omits zero values and writes fields in order.
 */
import { EMPTY, err, ok, type Result, PHRASE } from '../../platform/base/index.ts'
import { ProtobufReader, WIRE_TYPE } from './protobuf-reader.ts'
import { ProtobufWriter } from './protobuf-writer.ts'

/** Reads and writes one kind of value, after its tag. */
export type ValueCodec<V> = {
  readonly wireType: number
  readonly read: (reader: ProtobufReader, where: string, before: V | undefined) => V
  readonly write: (writer: ProtobufWriter, value: V) => void
  readonly isZero: (value: V) => boolean
}

/** A field of a message. V is the type of the property that holds it. */
export type Field<V> = FieldOfShape<V, 'scalar' | 'repeated'>
/** A field whose property is missing from a decoded message unless the field was sent. */
export type OptionalField<V> = FieldOfShape<V, 'optional'>

type FieldOfShape<V, Shape> = {
  readonly number: number
  readonly codec: ValueCodec<unknown>
  readonly shape: Shape
  /** The value of a scalar field that was not sent. */
  readonly zero?: V
  readonly write: (writer: ProtobufWriter, value: V) => void
}

/** The codec of a protobuf message type. It is also a `ValueCodec`, so it can be nested in other messages. */
export type MessageCodec<T> = ValueCodec<T> & {
  readonly name: string
  /** Fails with `protocol-error` if the bytes are malformed, and with `invalid-request` for numbers beyond ±2^53. */
  readonly decode: (bytes: Uint8Array) => Result<T>
  /** `decode` for results that reach an application: each `KeyValue` in it is an `ownKeyValue`. */
  readonly decodeOwned: (bytes: Uint8Array) => Result<T>
  readonly encode: (message: T) => Uint8Array
}

/** One field for each property. An optional property needs an optional field, except that lists always start empty. */
type Fields<T> = {
  readonly [K in keyof T]-?: undefined extends T[K]
    ? NonNullable<T[K]> extends readonly unknown[]
      ? Field<NonNullable<T[K]>>
      : OptionalField<NonNullable<T[K]>>
    : Field<T[K]>
}

const scalar =
  <V>(codec: ValueCodec<V>, zero: V) =>
  (number: number): Field<V> => ({
    number,
    codec: codec as ValueCodec<unknown>,
    shape: 'scalar',
    zero,
    write(writer, value) {
      if (codec.isZero(value)) return
      writer.tag(number, codec.wireType)
      codec.write(writer, value)
    },
  })

export const BYTES: ValueCodec<Uint8Array> = {
  wireType: WIRE_TYPE.bytes,
  read: (reader, where) => reader.bytes(where),
  write: (writer, value) => writer.bytes(value),
  isZero: (value) => value.length === 0,
}
export const STRING: ValueCodec<string> = {
  wireType: WIRE_TYPE.bytes,
  read: (reader, where) => reader.string(where),
  write: (writer, value) => writer.string(value),
  isZero: (value) => value === '',
}
export const BOOL: ValueCodec<boolean> = {
  wireType: WIRE_TYPE.varint,
  read: (reader, where) => reader.bool(where),
  write: (writer, value) => writer.bool(value),
  isZero: (value) => !value,
}
export const ENUM: ValueCodec<number> = {
  wireType: WIRE_TYPE.varint,
  read: (reader, where) => reader.int32(where),
  write: (writer, value) => writer.int64(value),
  isZero: (value) => value === 0,
}
export const INT64: ValueCodec<number> = { ...ENUM, read: (reader, where) => reader.int64(where) }
const CLAMPED_INT64: ValueCodec<number> = { ...ENUM, read: (reader, where) => reader.clampedInt64(where) }
export const UINT64: ValueCodec<number> = { ...ENUM, read: (reader, where) => reader.uint64(where) }
export const BIG_INT64: ValueCodec<bigint> = {
  wireType: WIRE_TYPE.varint,
  read: (reader, where) => reader.bigInt64(where),
  write: (writer, value) => writer.bigInt64(value),
  isZero: (value) => value === 0n,
}
export const BIG_UINT64: ValueCodec<bigint> = { ...BIG_INT64, read: (reader, where) => reader.bigUint64(where) }

export const bytesField: (number: number) => Field<Uint8Array> = scalar(BYTES, EMPTY)
export const stringField: (number: number) => Field<string> = scalar(STRING, '')
export const boolField: (number: number) => Field<boolean> = scalar(BOOL, false)
export const enumField: (number: number) => Field<number> = scalar(ENUM, 0)
/** An int64, as a number. */
export const int64Field: (number: number) => Field<number> = scalar(INT64, 0)
/** An int64 limit or revision, clamped to a safe integer. Clients send the maximum int64 for "unlimited". */
export const clampedInt64Field: (number: number) => Field<number> = scalar(CLAMPED_INT64, 0)
/** A uint64, as a number. */
export const uint64Field: (number: number) => Field<number> = scalar(UINT64, 0)
/** A uint64 with explicit presence: 0 is written too. */
export const optionalUint64Field = (number: number): OptionalField<number> =>
  optional(scalar({ ...UINT64, isZero: () => false }, 0)(number))
/** An int64, as a bigint. */
export const bigInt64Field: (number: number) => Field<bigint> = scalar(BIG_INT64, 0n)
/** A uint64, as a bigint. */
export const bigUint64Field: (number: number) => Field<bigint> = scalar(BIG_UINT64, 0n)

/** Makes a scalar field optional. Zero is still not written, so it decodes as a missing property. */
export const optional = <V>(field: Field<V>): OptionalField<V> => ({ ...field, shape: 'optional' })

/** A field that holds a message. It is left out if it is undefined, and written even if it is empty. */
export function messageField<T>(number: number, codec: MessageCodec<T>): OptionalField<T> {
  return {
    number,
    codec: codec as unknown as ValueCodec<unknown>,
    shape: 'optional',
    write(writer, value) {
      writer.tag(number, WIRE_TYPE.bytes)
      codec.write(writer, value)
    },
  }
}

/** A repeated field. Numbers are written packed, and read in either form. */
export function repeatedField<T>(number: number, codec: ValueCodec<T>): Field<readonly T[]> {
  const packed = codec.wireType !== WIRE_TYPE.bytes
  return {
    number,
    codec: codec as ValueCodec<unknown>,
    shape: 'repeated',
    write(writer, values) {
      if (values.length === 0) return
      if (packed) {
        writer.tag(number, WIRE_TYPE.bytes)
        const opened = writer.open()
        for (const value of values) codec.write(writer, value)
        writer.close(opened)
        return
      }
      for (const value of values) {
        writer.tag(number, WIRE_TYPE.bytes)
        codec.write(writer, value)
      }
    },
  }
}

type MessageOptions<T> = {
  /** Rejects unknown fields instead of skipping them. */
  readonly refusesUnknown?: boolean
  /** Returns a fresh default message. V8 builds a literal faster than the one derived from the table. */
  readonly empty?: () => T
}

type Row = { readonly key: string; readonly field: Field<unknown> | OptionalField<unknown>; readonly where: string }

/** Defines a message type by its field table. */
export function message<T extends object>(
  name: string,
  fields: NoInfer<Fields<T>>,
  { refusesUnknown = false, empty }: NoInfer<MessageOptions<T>> = {},
): MessageCodec<T> {
  const rows = Object.entries(fields as Record<string, Row['field']>)
    .map(([key, field]): Row => ({ key, field, where: `${name}.${key}` }))
    .sort((a, b) => a.field.number - b.field.number)
  const byNumber: (Row | undefined)[] = []
  for (const row of rows) byNumber[row.field.number] = row

  const readFields = (reader: ProtobufReader, target: Record<string, unknown>): void => {
    while (reader.more()) {
      if (!reader.tag(name)) return
      const row = byNumber[reader.fieldNumber]
      if (row === undefined && refusesUnknown) unknownField(reader, name)
      else if (row === undefined) reader.skip(name)
      else if (row.field.shape !== 'repeated') {
        const { codec } = row.field
        if (reader.wireType === codec.wireType) target[row.key] = codec.read(reader, row.where, target[row.key])
        else wrongType(reader, row.where, codec.wireType)
      } else readRepeated(reader, row.field.codec, row.where, target[row.key] as unknown[])
    }
  }

  return customMessage(name, {
    make: empty ?? (() => defaultsOf(rows) as T),
    readFields: readFields as (reader: ProtobufReader, target: T) => T | void,
    writeFields(writer, value) {
      for (const row of rows) {
        const property = (value as Record<string, unknown>)[row.key]
        if (property !== undefined) row.field.write(writer, property)
      }
    },
  })
}

/** A fresh message with proto3's defaults. Its lists are filled in place. */
function defaultsOf(rows: readonly Row[]): object {
  const defaults: Record<string, unknown> = {}
  for (const { key, field } of rows) {
    if (field.shape === 'scalar') defaults[key] = field.zero
    if (field.shape === 'repeated') defaults[key] = []
  }
  return defaults
}

/** Rejects a known field that has the wrong wire type. */
export function wrongType(reader: ProtobufReader, where: string, expected: number): void {
  reader.refuse('protocol-error', where, `wire type ${reader.wireType} instead of ${expected}`)
}

/** Rejects an unknown field that must not be skipped. */
export function unknownField(reader: ProtobufReader, where: string): void {
  reader.refuse('protocol-error', where, `the field ${reader.fieldNumber}, ${PHRASE.unknownField}`)
}

function readRepeated(reader: ProtobufReader, codec: ValueCodec<unknown>, where: string, into: unknown[]): void {
  if (reader.wireType === codec.wireType) {
    into.push(codec.read(reader, where, undefined))
  } else if (reader.wireType === WIRE_TYPE.bytes) {
    const outer = reader.enter(where)
    if (outer < 0) return
    while (reader.more()) into.push(codec.read(reader, where, undefined))
    reader.leave(outer)
  } else {
    wrongType(reader, where, codec.wireType)
  }
}

export type MessageBody<T> = {
  readonly make: () => T
  /** Reads fields into `target` until the message ends. May return a new value to use instead of `target`. */
  readonly readFields: (reader: ProtobufReader, target: T) => T | void
  readonly writeFields: (writer: ProtobufWriter, value: T) => void
}

/**
 * Makes a message type from functions that read and write its fields. It is for messages that do not have one property
 * for each field.
 */
export function customMessage<T>(name: string, body: MessageBody<T>): MessageCodec<T> {
  const decoder =
    (copiesPairs: boolean) =>
    (bytes: Uint8Array): Result<T> => {
      const reader = new ProtobufReader(bytes, copiesPairs)
      const target = body.make()
      const value = body.readFields(reader, target) ?? target
      return reader.problem === undefined ? ok(value) : err(reader.problem)
    }
  return {
    name,
    wireType: WIRE_TYPE.bytes,
    isZero: () => false,
    read(reader, where, before) {
      const outer = reader.enter(where)
      let target = before ?? body.make()
      if (outer < 0) return target
      target = body.readFields(reader, target) ?? target
      reader.leave(outer)
      return target
    },
    write(writer, value) {
      const opened = writer.open()
      body.writeFields(writer, value)
      writer.close(opened)
    },
    decode: decoder(false),
    decodeOwned: decoder(true),
    encode: (value) => ProtobufWriter.encode(value, body.writeFields),
  }
}
