/**
 * Translates etcd's messages between JSON and protobuf, like etcd's gateway: bytes are base64, numbers of 64 bits are
 * strings, enums are names, and fields have the names of the .proto file. Requests may also have field names in camel
 * case, and may write numbers as numbers. Unknown fields are ignored.
 * Source: protobuf.dev, "ProtoJSON Format"; golang/protobuf `jsonpb`.
 */
import { err, failure, fromBase64, ok, toBase64, type Result } from '../../platform/base/index.ts'
import { jsonFieldOf, jsonFieldsOf, type JsonField } from './json-schema.ts'
import { ProtobufReader, WIRE_TYPE } from './protobuf-reader.ts'
import { ProtobufWriter } from './protobuf-writer.ts'

/** Maximum nesting of JSON messages. The protobuf decoder, which reads the converted message, has the same limit. */
const MAX_DEPTH = 100

/** An invalid JSON value. Thrown and caught only in this file. */
class InvalidJson {
  readonly where: string
  readonly why: string
  constructor(where: string, why: string) {
    this.where = where
    this.why = why
  }
}

/** Converts parsed JSON to the protobuf encoding of the named message. `null` is an empty message. */
export function messageFromJson(message: string, value: unknown): Result<Uint8Array> {
  const writer = new ProtobufWriter()
  try {
    writeFields(writer, message, value, 0)
  } catch (error) {
    if (error instanceof InvalidJson) return err(failure('invalid-request', `${error.where}: ${error.why}`))
    throw error
  }
  return ok(writer.finish())
}

/**
 * Parses one JSON value, or returns undefined if the text is malformed. Integers too long for a JavaScript number
 * become strings, which every 64-bit field accepts as well.
 */
export function parseJson(text: string): unknown {
  try {
    const exact = /\d{16}/.test(text) ? text.replaceAll(STRING_OR_LONG_NUMBER, quoteLongNumber) : text
    return JSON.parse(exact) as unknown
  } catch {
    return undefined
  }
}

/**
 * Matches a JSON string or an integer of 16 digits or more. An unterminated string matches to the end of the input:
 * restarting at each quote would take minutes on a few megabytes.
 */
const STRING_OR_LONG_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*(?:"|\\?$)|(?<![\d.eE+-])-?\d{16,}(?![\d.eE])/gs

function quoteLongNumber(found: string): string {
  return found.startsWith('"') ? found : `"${found}"`
}

function writeFields(writer: ProtobufWriter, message: string, value: unknown, depth: number): void {
  if (value === null) return
  if (typeof value !== 'object' || Array.isArray(value)) throw new InvalidJson(message, 'not an object')
  if (depth > MAX_DEPTH) throw new InvalidJson(message, `messages nested deeper than ${MAX_DEPTH}`)
  const provided = value as Readonly<Record<string, unknown>>
  const valueOf = (name: string): unknown => (Object.hasOwn(provided, name) ? provided[name] : undefined)
  for (const field of jsonFieldsOf(message)) {
    const part = valueOf(field.camelName) ?? valueOf(field.name)
    if (part === undefined || part === null) continue
    if (!field.isRepeated) writeField(writer, field, part, depth)
    else if (Array.isArray(part)) for (const item of part) writeField(writer, field, item ?? zeroOf(field), depth)
    else throw new InvalidJson(field.name, 'not an array')
  }
}

/** Returns the zero value of a field's type, which is what `null` means in a JSON array. */
function zeroOf({ type }: JsonField): unknown {
  if (type.kind === 'message') return null
  return type.kind === 'bytes' || type.kind === 'string' ? '' : 0
}

function writeField(writer: ProtobufWriter, field: JsonField, value: unknown, depth: number): void {
  const { name, number, type } = field
  switch (type.kind) {
    case 'message': {
      writer.tag(number, WIRE_TYPE.bytes)
      const opened = writer.open()
      writeFields(writer, type.name, value, depth + 1)
      return writer.close(opened)
    }
    case 'string':
    case 'bytes': {
      if (typeof value !== 'string') throw new InvalidJson(name, 'not a string')
      writer.tag(number, WIRE_TYPE.bytes)
      return type.kind === 'string' ? writer.string(value) : writer.bytes(bytesOf(name, value))
    }
    case 'bool':
      if (typeof value !== 'boolean') throw new InvalidJson(name, 'neither true nor false')
      writer.tag(number, WIRE_TYPE.varint)
      return writer.bool(value)
    case 'enum': {
      const at = typeof value === 'string' ? type.values.indexOf(value) : integerOf(name, value, 'int32')
      if (at === -1 && typeof value === 'string') throw new InvalidJson(name, `none of ${type.values.join(', ')}`)
      writer.tag(number, WIRE_TYPE.varint)
      return writer.bigInt64(BigInt(at))
    }
    case 'int64':
    case 'uint64':
    case 'uint32': {
      const integer = integerOf(name, value, type.kind)
      writer.tag(number, WIRE_TYPE.varint)
      return writer.bigInt64(integer)
    }
    default:
      return type satisfies never
  }
}

function bytesOf(name: string, value: string): Uint8Array {
  // Some base64 encoders wrap long lines.
  const bytes = fromBase64(/[\r\n]/.test(value) ? value.replaceAll(/[\r\n]/g, '') : value)
  if (bytes === undefined) throw new InvalidJson(name, 'not in base64')
  return bytes
}

const RANGES = {
  int32: [-(2n ** 31n), 2n ** 31n],
  int64: [-(2n ** 63n), 2n ** 63n],
  uint32: [0n, 2n ** 32n],
  uint64: [0n, 2n ** 64n],
} as const

function integerOf(name: string, value: unknown, kind: keyof typeof RANGES): bigint {
  const text = typeof value === 'number' ? String(value) : value
  if (typeof text !== 'string' || text.length > 24 || !/^\s*-?(?:0|[1-9]\d*)\s*$/.test(text))
    throw new InvalidJson(name, 'not an integer')
  const integer = BigInt(text)
  const [least, beyond] = RANGES[kind]
  if (integer < least || integer >= beyond) throw new InvalidJson(name, `not in the range of ${kind}`)
  return integer
}

/**
 * Encodes a message as JSON incrementally, so that a large response does not block the event loop. Fields outside the
 * schema, such as Skein's extensions, are omitted.
 */
export class JsonWriter {
  readonly #reader: ProtobufReader
  readonly #message: string
  readonly #progress: Progress = { open: undefined, isFirst: true }
  #hasBegun = false
  #isOver = false

  constructor(message: string, bytes: Uint8Array) {
    this.#message = message
    this.#reader = new ProtobufReader(bytes)
  }

  /** Converts further whole fields of a message that arrives in slices. `next` then returns the end of the JSON. */
  append(fields: Uint8Array): Result<string> {
    const reader = new ProtobufReader(fields)
    let text = this.#hasBegun ? '' : '{'
    this.#hasBegun = true
    while (reader.more()) text += nextField(reader, this.#message, this.#progress)
    return reader.problem === undefined ? ok(text) : err(reader.problem)
  }

  /** Returns the next chunk of JSON, of about `characters` characters, or undefined after the end. */
  next(characters: number): Result<string | undefined> {
    if (this.#isOver) return ok(undefined)
    const reader = this.#reader
    let text = this.#hasBegun ? '' : '{'
    this.#hasBegun = true
    while (text.length < characters && reader.more()) text += nextField(reader, this.#message, this.#progress)
    if (reader.problem !== undefined) return err(reader.problem)
    if (reader.more()) return ok(text)
    this.#isOver = true
    return ok(text + endOf(this.#progress))
  }
}

/**
 * JSON writer state. `open` is the repeated field whose array is being written; its values are adjacent in the input.
 */
type Progress = { open: JsonField | undefined; isFirst: boolean }

function readFields(reader: ProtobufReader, message: string): string {
  const progress: Progress = { open: undefined, isFirst: true }
  let text = '{'
  while (reader.more()) text += nextField(reader, message, progress)
  return text + endOf(progress)
}

function endOf({ open }: Progress): string {
  return open === undefined ? '}' : ']}'
}

function nextField(reader: ProtobufReader, message: string, progress: Progress): string {
  if (!reader.tag(message)) return ''
  const field = jsonFieldOf(message, reader.fieldNumber)
  if (field === undefined) {
    reader.skip(message)
    return ''
  }
  const value = readValue(reader, field)
  const { open, isFirst } = progress
  if (field === open) return `,${value}`
  progress.open = field.isRepeated ? field : undefined
  progress.isFirst = false
  return `${open === undefined ? '' : ']'}${isFirst ? '' : ','}"${field.name}":${field.isRepeated ? '[' : ''}${value}`
}

function readValue(reader: ProtobufReader, { name, type }: JsonField): string {
  switch (type.kind) {
    case 'message': {
      const outer = reader.enter(name)
      if (outer < 0) return ''
      const text = readFields(reader, type.name)
      reader.leave(outer)
      return text
    }
    case 'bytes':
      return `"${toBase64(reader.bytes(name))}"`
    case 'string':
      return jsonString(reader.string(name))
    case 'bool':
      return String(reader.bool(name))
    case 'int64':
    case 'uint64':
      return `"${reader.text64(name, type.kind === 'int64')}"`
    case 'uint32':
      return String(reader.uint64(name))
    case 'enum': {
      const value = reader.int32(name)
      const known = type.values[value]
      return known === undefined ? String(value) : `"${known}"`
    }
    default:
      return type satisfies never
  }
}

/** Quotes a JSON string as Go's `encoding/json` does, also escaping `<`, `>`, `&`, U+2028 and U+2029. */
export function jsonString(value: string): string {
  return JSON.stringify(value).replaceAll(
    /[<>&\u2028\u2029]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
