/**
 * Codecs convert values to and from bytes. A codec's exception becomes the `cause` of a `codec-failed` error. Decoding
 * is lazy, so one bad value does not fail a whole range, watch or transaction.
 */
import type { Warn } from '../../platform/base/index.ts'
import {
  asBytes,
  assertNotPromise,
  describeLoss,
  excerpt,
  failure,
  handleRejection,
  isMistake,
  jsonLossIn,
  messageOf,
  refuse,
  refuseMistake,
  roundedIntegerIn,
  SkeinError,
  strictText,
  text,
  utf8,
} from '../../platform/base/index.ts'
import { toBytes, toOwnBytes } from './bytes.ts'
import { differences, repeatedTransforms, type Validate } from './schema-round-trip.ts'
import { validatorOf, type StandardSchema } from './standard-schema.ts'

/**
 * Converts values to and from bytes. Both directions are synchronous and may throw.
 *
 * ```ts
 * const dates: Codec<Date> = {
 *   name: 'date',
 *   encode: (date) => codecs.text.encode(date.toISOString()),
 *   decode: (bytes) => new Date(codecs.text.decode(bytes)),
 * }
 * ```
 */
export interface Codec<T> {
  /** The codec's name in error messages, for instance `json`. */
  readonly name: string
  /** Returns the bytes to store for a value. */
  encode(value: T): Uint8Array
  /** Returns the value of these bytes, which are its own copy. */
  decode(bytes: Uint8Array): T
}

const bytes: Codec<Uint8Array> = { name: 'bytes', encode: (value) => toBytes('the value', value), decode: (raw) => raw }

/** Marks a `decode` whose result has no reference to its bytes, which therefore need no copy. */
const PARSES: unique symbol = Symbol.for('skein.parses')
const parsing = <Decode extends object>(decode: Decode): Decode => Object.assign(decode, { [PARSES]: true })

const utf8Text: Codec<string> = {
  name: 'text',
  encode(value) {
    if (typeof value !== 'string') throw new TypeError(`a string is required, not ${typeof value}`)
    return utf8(value)
  },
  decode: parsing((raw: Uint8Array) => {
    const decoded = strictText(raw)
    if (decoded === undefined) throw new TypeError('the bytes are not valid UTF-8')
    return decoded
  }),
}

/** The property of a schema codec's `encode` that holds its validator. That `encode` also takes a `Warn`. */
const VALIDATE: unique symbol = Symbol.for('skein.validate')
const SCHEMA: unique symbol = Symbol.for('skein.schema')

const DECODES_BY: unique symbol = Symbol.for('skein.decodesBy')

const NOT_IDEMPOTENT =
  'the schema has a transform that is not idempotent, so a value changes each time it is read and written back'
const TRANSFORM_HINT = 'Apply the transform before the write, and give the codec a schema without it.'

function json<T = unknown>(schema?: StandardSchema<T>): Codec<T> {
  if (schema === undefined)
    return { name: 'json', encode: encodeJson, decode: parsing(decodeJson) as Codec<T>['decode'] }
  const validate = validatorOf(schema)
  const decode = Object.assign((raw: Uint8Array): T => validate(decodeJson(raw)), {
    [DECODES_BY]: schema,
    [PARSES]: true,
  })
  const encode = (value: T, warn?: Warn): Uint8Array => {
    const encoded = encodeJson(value)
    // Validate what readers will get. A schema may accept the value, such as a Date, and reject its JSON.
    const output = decode(encoded)
    // Only a warning: this value may be new input, which is transformed once.
    if (warn !== undefined && repeatedTransforms(validate, text(encoded), output).length > 0)
      warn('transform-repeats', `${NOT_IDEMPOTENT}. ${TRANSFORM_HINT}`)
    return encoded
  }
  return { name: 'json', encode: Object.assign(encode, { [VALIDATE]: validate, [SCHEMA]: schema }), decode }
}

/** An object that two codecs share only if they decode alike. A class's method may depend on its instance. */
export function decoderOf<T>(codec: Codec<T>): object {
  if (!Object.hasOwn(codec, 'decode')) return codec
  const decode = Reflect.get(codec, 'decode') as { readonly [DECODES_BY]?: object }
  return decode[DECODES_BY] ?? decode
}

export const schemaOf = <T>(codec: Codec<T>): object | undefined =>
  (codec as { readonly encode: { readonly [SCHEMA]?: object } }).encode[SCHEMA]

export const hasSchema = <T>(codec: Codec<T>): boolean => VALIDATE in codec.encode

/**
 * Checks a read-modify-write, which stores a schema's output as its next input. Throws `codec-failed` if the next read
 * would transform a field of `next` again.
 */
export function checkWriteBack<T>(codec: Codec<T>, keyBytes: Uint8Array, stored: Uint8Array, next: Uint8Array): void {
  const validate = (codec as { readonly encode: { readonly [VALIDATE]?: Validate } }).encode[VALIDATE]
  if (validate === undefined) return
  const readsDifferently = changesOnRead(validate, next)
  if (readsDifferently.size === 0) return
  const repeated = [stored, next].flatMap((bytes) =>
    repeatedTransforms(validate, JSON.stringify(decodeJson(bytes)), validate(decodeJson(bytes))),
  )
  if (!repeated.some((path) => readsDifferently.has(path))) return
  const key = text(keyBytes)
  const message = `cannot update ${JSON.stringify(key)}: ${NOT_IDEMPOTENT}`
  throw new SkeinError({ ...failure('codec-failed', message, { key, codec: codec.name }), hint: TRANSFORM_HINT })
}

function changesOnRead(validate: Validate, bytes: Uint8Array): ReadonlySet<string> {
  try {
    return differences(validate(decodeJson(bytes)), decodeJson(bytes))
  } catch {
    // A migration reads through one schema, and writes through another.
    return new Set()
  }
}

function decodeJson(raw: Uint8Array): unknown {
  // Strip a byte-order mark, which values written from files may have.
  const json = utf8Text.decode(raw)
  const value: unknown = JSON.parse(json.startsWith('\uFEFF') ? json.slice(1) : json)
  const rounded = roundedIntegerIn(json)
  if (rounded !== undefined)
    throw new RangeError(
      `JavaScript would round its integer ${excerpt(rounded)}. Store it as a string, or use a codec of your own`,
    )
  return value
}

function encodeJson(value: unknown): Uint8Array {
  const encoded = JSON.stringify(value) as string | undefined
  if (encoded === undefined) throw new TypeError(`a value of type ${typeof value} cannot be serialized as JSON`)
  const loss = jsonLossIn(value)
  if (loss !== undefined) {
    assertNotPromise(loss.field === undefined ? 'it' : `its field ${loss.field}`, loss.found)
    refuseMistake('value-incomplete', describeLoss(loss))
  }
  return utf8(encoded)
}

/**
 * The built-in codecs. Any object with `name`, `encode` and `decode` also works.
 *
 * ```ts
 * const users = client.with({ codec: codecs.json<User>(), prefix: 'user/' })
 * ```
 */
export const codecs: Readonly<{
  /** Raw bytes. Strings are also accepted when writing, and encoded as UTF-8. */
  bytes: Codec<Uint8Array>
  /** UTF-8 strings. Invalid UTF-8 fails to decode, since it would not round-trip. */
  text: Codec<string>
  /**
   * UTF-8 JSON. With a synchronous Standard Schema, it infers `T` and validates each write and read. A value is stored
   * as given, and a read returns the schema's output. Without a schema, `T` is not checked.
   *
   * ```ts
   * const people = client.with({ prefix: 'person/', codec: codecs.json(z.object({ name: z.string() })) })
   * ```
   */
  json: <T = unknown>(schema?: StandardSchema<T>) => Codec<T>
}> = { bytes, text: utf8Text, json }

/**
 * Validates a codec and wraps it to refuse a lossy encoding. `what` names its user in errors, such as "a queue".
 */
export function checkedCodec<T>(what: string, codec: Codec<T> | undefined, warn: Warn | undefined): Codec<T> {
  if (typeof codec?.encode !== 'function' || typeof codec.decode !== 'function') {
    const message = `${what} needs a codec for its values, for instance codecs.json(): it has a name, encode(value) and decode(bytes)`
    refuse('invalid-request', message)
  }
  const decode = (raw: Uint8Array): T => codec.decode(raw)
  return {
    name: codec.name,
    encode(value) {
      const encodeWithWarning: (value: T, warn?: Warn) => Uint8Array = codec.encode
      if (hasSchema(codec)) return encodeWithWarning(value, warn)
      const encoded = codec.encode(value)
      // A custom codec may serialize a Map correctly, so data counts as lost only if its output is `{}`.
      const loss = isEmptyObject(encoded) ? jsonLossIn(value) : undefined
      if (loss !== undefined) refuseMistake('value-incomplete', describeLoss(loss))
      return encoded
    },
    decode: PARSES in codec.decode ? parsing(decode) : decode,
  }
}

function isEmptyObject(encoded: unknown): boolean {
  const bytes = asBytes(encoded)
  return bytes?.length === 2 && text(bytes) === '{}'
}

/** The hint of `codec-failed` is about reading, and a refused write has no entry to read. */
const ENCODE_HINT = 'Correct the value, or the codec or its schema. The `cause` is what the codec threw.'

function codecFailed(what: string, codec: Codec<never>, key: Uint8Array, revision: number, cause: unknown): SkeinError {
  const message = `the codec ${codec.name} cannot ${what} the value of ${JSON.stringify(text(key))}: ${messageOf(cause)}`
  const failed = failure('codec-failed', message, { key: text(key), codec: codec.name, revision })
  return new SkeinError(what === 'encode' ? { ...failed, hint: ENCODE_HINT } : failed, { cause })
}

const WRITE_CHECK: unique symbol = Symbol.for('skein.writeCheck')
type WriteCheck = (key: Uint8Array, value: Uint8Array) => void
type CheckingCodec<T> = Codec<T> & { readonly [WRITE_CHECK]?: WriteCheck }

/** `encodeValue` calls `check`, which throws to refuse the write. */
export function withWriteCheck<T>(codec: Codec<T>, check: WriteCheck): Codec<T> {
  const checking: CheckingCodec<T> = { ...codec, [WRITE_CHECK]: check }
  return checking
}

/** Encodes a value. Throws `codec-failed` if it is a promise, or if the codec throws or returns anything but bytes. */
export function encodeValue<T>(codec: Codec<T>, key: Uint8Array, value: T): Uint8Array {
  const encoded = encodeUnchecked(codec, key, value)
  const checking: CheckingCodec<T> = codec
  checking[WRITE_CHECK]?.(key, encoded)
  return encoded
}

function encodeUnchecked<T>(codec: Codec<T>, key: Uint8Array, value: T): Uint8Array {
  try {
    assertNotPromise('it', value)
    const encoded: unknown = codec.encode(value)
    const bytes = asBytes(encoded)
    // Only text and JSON, as in tables, are known to be new bytes. Others may be a buffer that the caller reuses.
    const isNew = PARSES in codec.decode || 'decodeAt' in codec
    if (bytes !== undefined) return isNew ? bytes : toOwnBytes('the value', bytes)
    handleRejection(encoded)
    throw new TypeError(`it returned ${encoded === null ? 'null' : typeof encoded}, not a Uint8Array`)
  } catch (cause) {
    if (isMistake(cause)) throw cause
    throw codecFailed('encode', codec as Codec<never>, key, 0, cause)
  }
}

/** A table's, whose records have fields in their keys. It words its own errors. */
export type KeyedCodec<T> = Codec<T> & { readonly decodeAt: (raw: Uint8Array, key: Uint8Array) => T }

/**
 * Decodes a value. Throws `codec-failed`, with the value's key and `revision`, if the codec throws. A codec may return
 * views of its bytes, so it gets a copy: `raw` may be part of a batch, or be needed again for a retry.
 */
export function decodeValue<T>(codec: Codec<T>, key: Uint8Array, revision: number, raw: Uint8Array): T {
  if ('decodeAt' in codec) return (codec as KeyedCodec<T>).decodeAt(raw, key)
  try {
    return codec.decode(PARSES in codec.decode ? raw : new Uint8Array(raw))
  } catch (cause) {
    throw codecFailed('decode', codec as Codec<never>, key, revision, cause)
  }
}
