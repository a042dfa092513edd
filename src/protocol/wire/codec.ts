/**
 * Table-driven binary codecs: one table of fields defines both encoder and decoder. Primitives and error handling come
 * from reader-writer.ts: the reader records a fault, and the top-level decoder rejects the input.
 *
 * Decoding takes about 20 ns per field, half the speed of hand-written code, so hot formats are written by hand: see
 * peer-raft.ts and crdt-codec.ts.
 */
import type { GroupId, LogIndex, MemberId, Result, Term } from '../../platform/base/index.ts'
import { concatBytes, strictText, utf8 } from '../../platform/base/index.ts'
import type { Reader, Writer } from './reader-writer.ts'
import {
  fault,
  finishReader,
  finishWriter,
  getBytes,
  getCount,
  getFlag,
  getI64,
  getIndex,
  getLength,
  getMember,
  getTerm,
  getU16,
  getU32,
  getU64,
  getU8,
  putBytes,
  putCount,
  putFlag,
  putI64,
  putU16,
  putU32,
  putU64,
  putU8,
  startReader,
  startWriter,
} from './reader-writer.ts'

export type Codec<T> = {
  readonly put: (writer: Writer, value: T) => void
  readonly get: (reader: Reader) => T
  /** The minimum encoded size of a value, used to reject impossible list lengths before allocating. */
  readonly leastBytes: number
  /** Omit the property from the decoded record if its value is undefined. */
  readonly isLeftOut?: true
}

export const u8: Codec<number> = { put: putU8, get: getU8, leastBytes: 1 }
export const u16: Codec<number> = { put: putU16, get: getU16, leastBytes: 2 }
export const u32: Codec<number> = { put: putU32, get: getU32, leastBytes: 4 }
/** An integer in [0, 2^53) that takes 8 bytes. */
export const count: Codec<number> = { put: putCount, get: getCount, leastBytes: 8 }
export const u64: Codec<bigint> = { put: putU64, get: getU64, leastBytes: 8 }
export const i64: Codec<bigint> = { put: putI64, get: getI64, leastBytes: 8 }
export const flag: Codec<boolean> = { put: putFlag, get: getFlag, leastBytes: 1 }
export const term: Codec<Term> = { put: putCount, get: getTerm, leastBytes: 8 }
export const index: Codec<LogIndex> = { put: putCount, get: getIndex, leastBytes: 8 }
export const member: Codec<MemberId> = { put: putU64, get: getMember, leastBytes: 8 }
/** A Raft group id. Every u32 is valid. */
export const group: Codec<GroupId> = { put: putU32, get: (reader) => getU32(reader) as GroupId, leastBytes: 4 }
/** A length-prefixed byte string. Decodes to a view of the input. */
export const bytes: Codec<Uint8Array> = { put: putBytes, get: getBytes, leastBytes: 4 }
/** Like `bytes`, but decodes to a copy, for values that outlive the input buffer. */
export const ownBytes: Codec<Uint8Array> = { ...bytes, get: (reader) => getBytes(reader).slice() }

/** A UTF-8 string. The length limit is enforced when decoding, not when encoding. */
export function text(maxBytes: number = Infinity): Codec<string> {
  return {
    put: (writer, value) => putBytes(writer, utf8(value)),
    get(reader) {
      const read = getBytes(reader)
      const value = read.length <= maxBytes ? strictText(read) : undefined
      if (value === undefined) fault(reader, 'malformed text')
      return value ?? ''
    },
    leastBytes: 4,
  }
}

/** An enum, encoded as `first` plus the value's index in `words`. */
export function word<T extends string | boolean | undefined>(
  what: string,
  words: readonly [T, ...T[]],
  first: number = 0,
): Codec<T> {
  return {
    put: (writer, value) => putU8(writer, first + words.indexOf(value)),
    get(reader) {
      const at = getU8(reader) - first
      if (at < 0 || at >= words.length) fault(reader, `unknown ${what}`)
      return words[at] ?? words[0]
    },
    leastBytes: 1,
  }
}

/** Rejects decoded values that fail the predicate, with `why` as the error. */
export function checked<T>(codec: Codec<T>, isValid: (value: T) => boolean, why: string): Codec<T> {
  return {
    ...codec,
    get(reader) {
      const value = codec.get(reader)
      if (!isValid(value)) fault(reader, why)
      return value
    },
  }
}

/** A presence flag, then the value if present. */
export function optional<T>(codec: Codec<T>): Codec<T | undefined> {
  return {
    put(writer, value) {
      putFlag(writer, value !== undefined)
      if (value !== undefined) codec.put(writer, value)
    },
    get: (reader) => (getFlag(reader) ? codec.get(reader) : undefined),
    leastBytes: 1,
  }
}

/** Like `optional`, but an absent value omits the property from the decoded record. */
export function leftOut<T>(codec: Codec<T>): Codec<T | undefined> {
  return { ...optional(codec), isLeftOut: true }
}

/** The codec of a property that takes no bytes in its record, because the caller encodes it ahead of the record. */
export function elsewhere<T>(): Codec<T | undefined> {
  return { put: () => undefined, get: () => undefined, leastBytes: 0, isLeftOut: true }
}

/** A u32 count, then the items. */
export function list<T>(item: Codec<T>, minLength: number = 0, maxLength: number = Infinity): Codec<readonly T[]> {
  return {
    put(writer, items) {
      putU32(writer, items.length)
      for (const element of items) item.put(writer, element)
    },
    get(reader) {
      const length = getLength(reader, item.leastBytes)
      if (length < minLength || length > maxLength) fault(reader, `a list of ${length}`)
      const items: T[] = []
      for (let i = 0; i < length && reader.fault === undefined; i++) items.push(item.get(reader))
      return items
    },
    leastBytes: 4 + minLength * item.leastBytes,
  }
}

/** The codec of each property, in wire order. */
export type Fields<T> = { readonly [K in keyof T]-?: Codec<T[K]> }

export function record<T extends object>(fields: Fields<T>): Codec<T> {
  return recordOf(fields, undefined)
}

/** Builds a record codec from a field table. If `type` is given, it is set on every decoded record. */
function recordOf<T extends object>(fields: Fields<T>, type: string | undefined): Codec<T> {
  const codecs = Object.entries(fields) as [keyof T, Codec<T[keyof T]>][]
  return {
    put(writer, value) {
      for (const [name, codec] of codecs) codec.put(writer, value[name])
    },
    get(reader) {
      const value = (type === undefined ? {} : { type }) as Partial<T>
      for (const [name, codec] of codecs) {
        const field = codec.get(reader)
        if (field !== undefined || codec.isLeftOut !== true) value[name] = field
      }
      return value as T
    },
    leastBytes: codecs.reduce((sum, [, { leastBytes }]) => sum + leastBytes, 0),
  }
}

type Kinds<T extends { readonly type: string }> = {
  readonly [K in T['type']]: readonly [tag: number, fields: Fields<Omit<Extract<T, { readonly type: K }>, 'type'>>]
}

/** A tagged union: a u8 tag, then that variant's fields. Tags are never reused. */
export function oneOf<T extends { readonly type: string }>(what: string, kinds: Kinds<T>): Codec<T> {
  type Kind = readonly [type: T['type'], tag: number, body: Codec<object>]
  const all = Object.entries(kinds).map(([type, entry]): Kind => {
    const [tag, fields] = entry as [number, Fields<object>]
    return [type, tag, recordOf(fields, type)]
  })
  const byType = new Map(all.map((kind) => [kind[0], kind]))
  const byTag = new Map(all.map((kind) => [kind[1], kind]))
  return {
    put(writer, value) {
      const [, tag, body] = byType.get(value.type) as Kind
      putU8(writer, tag)
      body.put(writer, value)
    },
    get(reader) {
      const kind = byTag.get(getU8(reader))
      if (kind !== undefined) return kind[2].get(reader) as T
      fault(reader, `unknown ${what}`)
      // A placeholder for an unknown tag: the top-level decoder discards the result after any decoding error.
      return {} as T
    },
    leastBytes: 1 + Math.min(...all.map(([, , { leastBytes }]) => leastBytes)),
  }
}

export type Format<T> = {
  readonly encode: (value: T) => Uint8Array
  /** Decodes a value, or fails with `protocol-error`. */
  readonly decode: (bytes: Uint8Array) => Result<T>
}

/** A top-level format for a log entry or stored record, prefixed with its version byte if it has one. */
export function format<T>(what: string, version: number | undefined, codec: Codec<T>): Format<T> {
  return {
    encode(value) {
      const writer = startWriter()
      if (version !== undefined) putU8(writer, version)
      codec.put(writer, value)
      return concatBytes(finishWriter(writer))
    },
    decode(encoded) {
      const reader = startReader(encoded)
      const found = version === undefined ? version : getU8(reader)
      if (found !== version) fault(reader, `version ${found} is not ${version}`)
      return finishReader(reader, what, codec.get(reader))
    },
  }
}
