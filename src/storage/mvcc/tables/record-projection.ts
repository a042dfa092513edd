/**
 * Projection: reads some top-level fields of a stored record, and only validates the rest. Building all the other strings
 * and objects would be most of what a query spends on a record.
 *
 * The scanner accepts only valid JSON objects in valid UTF-8. Whatever it does not accept goes to `parseIndexedRecord`,
 * which so remains the definition of a record.
 */
import { latin1, text, utf8 } from '../../../platform/base/index.ts'
import { parseIndexedRecord, type FieldPath } from '../../../protocol/wire/index.ts'

/** Like `parseIndexedRecord` of `bytes[from, end)`, but the result may lack the fields that were not asked for. */
export type RecordReader = (bytes: Uint8Array, from: number, end: number) => object | undefined

type WantedField = { readonly name: string; readonly bytes: Uint8Array }

/** Each `skip` function returns where its token ends, or this. No byte is there, so every later step rejects too. */
const REJECTED = -2
const MAX_DEPTH = 32
/** A double holds every integer of so many digits. */
const MAX_EXACT_DIGITS = 15
/** The runtime's parser is faster over longer texts. For shorter ones, building the rest of the record costs it more. */
const MAX_STRING_BYTES = 2_048

const code = (character: string): number => character.charCodeAt(0)
const QUOTE = code('"')
const BACKSLASH = code('\\')
const COLON = code(':')
const COMMA = code(',')
const OPEN_OBJECT = code('{')
const CLOSE_OBJECT = code('}')
const OPEN_ARRAY = code('[')
const CLOSE_ARRAY = code(']')
const MINUS = code('-')
const PLUS = code('+')
const POINT = code('.')
const ZERO = code('0')
const SPACE = code(' ')
const EXPONENTS = [code('e'), code('E')] as const
const LITERALS: readonly Uint8Array[] = ['true', 'false', 'null'].map(utf8)
const UNICODE_ESCAPE = code('u')
const ESCAPES: ReadonlySet<number | undefined> = new Set(utf8('"\\/bfnrt'))
const HEX_DIGITS: ReadonlySet<number | undefined> = new Set(utf8('0123456789abcdefABCDEF'))

/** With the keys that have a dot, and so look like a path. */
export const topLevelNamesOf = (paths: readonly FieldPath[]): readonly string[] =>
  paths.flatMap(({ steps }) => steps.map((_step, at) => steps.slice(0, at + 1).join('.')))

export function recordReaderOf(names: readonly string[]): RecordReader {
  const wanted = [...new Set(names)].map((name) => ({ name, bytes: utf8(name) }))
  // An assignment would set the prototype, and a lone surrogate has no bytes to compare.
  const canScan = wanted.every(({ name, bytes }) => name !== '__proto__' && text(bytes) === name)
  return (bytes, from, end) =>
    (canScan ? project(bytes, from, end, wanted) : undefined) ?? parseIndexedRecord(bytes.subarray(from, end))
}

/** It may look beyond `end`, but then does not finish there. */
function project(bytes: Uint8Array, from: number, end: number, wanted: readonly WantedField[]): object | undefined {
  if (bytes[from] !== OPEN_OBJECT) return undefined
  const record: Record<string, unknown> = {}
  let at = from
  do {
    const nameAt = skipSpace(bytes, at + 1)
    const nameEnd = skipString(bytes, nameAt, false)
    const valueAt = skipColon(bytes, nameEnd)
    const valueEnd = skipValue(bytes, valueAt, 1)
    if (valueEnd === REJECTED) return undefined
    // Of duplicate names the last counts, as in JSON.parse.
    for (const field of wanted)
      if (field.bytes.length === nameEnd - nameAt - 2 && hasAt(bytes, nameAt + 1, field.bytes))
        record[field.name] = valueOf(bytes, valueAt, valueEnd)
    at = skipSpace(bytes, valueEnd)
  } while (bytes[at] === COMMA)
  return bytes[at] === CLOSE_OBJECT && at + 1 === end ? record : undefined
}

/** The value must be valid. */
function valueOf(bytes: Uint8Array, from: number, end: number): unknown {
  if (bytes[from] === QUOTE) {
    let at = from
    while (at < end && (bytes[at] as number) < 0x80 && bytes[at] !== BACKSLASH) at++
    if (at === end) return latin1(bytes, end - 1, from + 1)
  } else if (end - from <= MAX_EXACT_DIGITS && skipDigits(bytes, from) === end) {
    let integer = 0
    for (let at = from; at < end; at++) integer = integer * 10 + (bytes[at] as number) - ZERO
    return integer
  }
  return JSON.parse(text(bytes.subarray(from, end)))
}

function hasAt(bytes: Uint8Array, at: number, expected: Uint8Array): boolean {
  for (let i = 0; i < expected.length; i++) if (bytes[at + i] !== expected[i]) return false
  return true
}

/** Tabs and line breaks are rare, and left to the parser. */
function skipSpace(bytes: Uint8Array, from: number): number {
  let at = from
  while (bytes[at] === SPACE) at++
  return at
}

function skipColon(bytes: Uint8Array, from: number): number {
  const at = skipSpace(bytes, from)
  return bytes[at] === COLON ? skipSpace(bytes, at + 1) : REJECTED
}

function skipValue(bytes: Uint8Array, at: number, depth: number): number {
  const first = bytes[at]
  if (first === QUOTE) return skipString(bytes, at, true)
  if (first === MINUS || isDigit(first)) return skipNumber(bytes, at)
  if (first === OPEN_OBJECT || first === OPEN_ARRAY) return depth < MAX_DEPTH ? skipNested(bytes, at, depth) : REJECTED
  for (const literal of LITERALS) if (hasAt(bytes, at, literal)) return at + literal.length
  return REJECTED
}

function skipNested(bytes: Uint8Array, from: number, depth: number): number {
  const close = bytes[from] === OPEN_OBJECT ? CLOSE_OBJECT : CLOSE_ARRAY
  if (bytes[from + 1] === close) return from + 2
  let at = from
  do {
    at = skipSpace(bytes, at + 1)
    if (close === CLOSE_OBJECT) at = skipColon(bytes, skipString(bytes, at, true))
    at = skipSpace(bytes, skipValue(bytes, at, depth + 1))
  } while (bytes[at] === COMMA)
  return bytes[at] === close ? at + 1 : REJECTED
}

/** A top-level name may have no escapes, because it is compared as bytes. */
function skipString(bytes: Uint8Array, from: number, mayEscape: boolean): number {
  if (bytes[from] !== QUOTE) return REJECTED
  const end = Math.min(bytes.length, from + MAX_STRING_BYTES)
  for (let at = from + 1; at !== REJECTED && at < end;) {
    const byte = bytes[at] as number
    if (byte === QUOTE) return at + 1
    if (byte < SPACE) return REJECTED
    if (byte >= 0x80) at = skipMultiByte(bytes, at)
    else if (byte !== BACKSLASH) at++
    else at = mayEscape ? skipEscape(bytes, at) : REJECTED
  }
  return REJECTED
}

function skipEscape(bytes: Uint8Array, at: number): number {
  if (bytes[at + 1] !== UNICODE_ESCAPE) return ESCAPES.has(bytes[at + 1]) ? at + 2 : REJECTED
  for (let i = 2; i < 6; i++) if (!HEX_DIGITS.has(bytes[at + i])) return REJECTED
  return at + 6
}

/** UTF-8 has no overlong forms, no surrogates, and nothing beyond U+10FFFF. */
function skipMultiByte(bytes: Uint8Array, at: number): number {
  const lead = bytes[at] as number
  if (lead < 0xc2 || lead > 0xf4) return REJECTED
  const length = lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4
  const second = bytes[at + 1] ?? 0
  if (second < (lead === 0xe0 ? 0xa0 : lead === 0xf0 ? 0x90 : 0x80)) return REJECTED
  if (second > (lead === 0xed ? 0x9f : lead === 0xf4 ? 0x8f : 0xbf)) return REJECTED
  for (let i = 2; i < length; i++) if (((bytes[at + i] ?? 0) & 0xc0) !== 0x80) return REJECTED
  return at + length
}

function skipNumber(bytes: Uint8Array, from: number): number {
  let at = bytes[from] === MINUS ? from + 1 : from
  at = bytes[at] === ZERO ? at + 1 : skipDigits(bytes, at)
  if (bytes[at] === POINT) at = skipDigits(bytes, at + 1)
  if (bytes[at] !== EXPONENTS[0] && bytes[at] !== EXPONENTS[1]) return at
  const hasSign = bytes[at + 1] === PLUS || bytes[at + 1] === MINUS
  return skipDigits(bytes, at + (hasSign ? 2 : 1))
}

const isDigit = (byte: number | undefined): boolean => byte !== undefined && byte >= ZERO && byte <= ZERO + 9

/** At least one. */
function skipDigits(bytes: Uint8Array, from: number): number {
  let at = from
  while (isDigit(bytes[at])) at++
  return at === from ? REJECTED : at
}
