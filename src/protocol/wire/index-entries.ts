/**
 * What a record contributes to a secondary index. Servers and clients share this encoding, which is persisted and frozen.
 *
 *   entry:  each field as a type tag and order-preserving bytes, then the key without the index's prefix
 *   marker: 0x00, the position of a field that the record lacks, then that key
 *
 * Both are strings in Latin-1, so string order is byte order. Markers sort before every query's interval.
 */
import { fromLatin1, invariant, latin1, strictText, text, utf8 } from '../../platform/base/index.ts'
import { indexedValue, parseField, type FieldPath } from './index-fields.ts'

/** An index has no name but its definition. See index-fields.ts for the spelling of a field. */
export type IndexDefinition = { readonly prefix: Uint8Array; readonly fields: readonly string[] }
/** A parsed definition. `prefix` is in Latin-1. */
export type IndexLayout = { readonly prefix: string; readonly paths: readonly FieldPath[] }
/** The entries from `from` up to, but without, `to`. */
export type EntryInterval = { readonly from: string; readonly to: string }
/** Why a record cannot be indexed. */
export type UnfitRecord = { readonly reason: string }

export const MAX_ENTRY_BYTES = 1_900
/** The start of an entry's engine key, and LMDB's node. */
const ENTRY_OVERHEAD_BYTES = 20
const MAX_FIELDS = 8
const MAX_PREFIX_BYTES = 900
const MAX_ELEMENTS = 256
const MAX_BYTES_PER_RECORD = 32_768

const MARKER = '\x00'
const NULL = '\x01'
const BOOLEAN = '\x02'
const NUMBER = '\x03'
const STRING = '\x04'
export const STRING_END = '\x00\x01'
export const ALL_ENTRIES: EntryInterval = { from: NULL, to: '\xff' }

const PRINTABLE_ASCII = /^[ -~]*$/
const float = new DataView(new ArrayBuffer(8))

/** Says what is wrong with a definition, if anything. */
export function checkIndexDefinition({ prefix, fields }: IndexDefinition): string | undefined {
  if (!Array.isArray(fields) || fields.length === 0 || fields.length > MAX_FIELDS)
    return `an index takes a list of 1 to ${MAX_FIELDS} fields, such as ['status', 'createdMs']`
  for (const field of fields as readonly unknown[])
    if (parseField(field) === undefined)
      return `an indexed field is a path such as status, total.cents or tags[], not ${JSON.stringify(String(field))}`
  const { paths } = layoutOfIndex({ prefix, fields })
  if (new Set(paths.map(({ name }) => name)).size < paths.length) return 'an index names each field once'
  if (paths.filter(({ isArray }) => isArray).length > 1) return 'an index has at most one array'
  return prefix.length > MAX_PREFIX_BYTES ? `the prefix of an index has at most ${MAX_PREFIX_BYTES} bytes` : undefined
}

export function layoutOfIndex({ prefix, fields }: IndexDefinition): IndexLayout {
  const paths = fields.map((field) => {
    const path = parseField(field)
    invariant(path !== undefined, 'index-definition-checked')
    return path
  })
  return { prefix: latin1(prefix), paths }
}

/** Whether 0.10.0 knows such a definition. Others need the feature `totalIndexes`. */
export const isPlainDefinition = (definition: IndexDefinition): boolean =>
  layoutOfIndex(definition).paths.every(({ isLower, fallback }) => !isLower && fallback === undefined)

/** Equal for equal definitions. */
export const nameOfIndex = ({ prefix, fields }: IndexDefinition): string => JSON.stringify([latin1(prefix), fields])

export const describeIndex = ({ prefix, fields }: IndexDefinition): string =>
  `the index of ${JSON.stringify(text(prefix))} by ${fields.join(', ')}`

/** The keys under a prefix, as etcd's range. */
export function indexedKeys(prefix: Uint8Array): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  return {
    key: prefix.length === 0 ? Uint8Array.of(0) : prefix,
    rangeEnd: fromLatin1(successor(latin1(prefix)) || '\0'),
  }
}

/** The first string after all that begin with `start`. Empty if there is none. */
export function successor(start: string): string {
  let last = start.length - 1
  while (start[last] === '\xff') last--
  return last < 0 ? '' : start.slice(0, last) + String.fromCharCode(start.charCodeAt(last) + 1)
}

/** A missing field is null. Undefined for anything but a JSON scalar. */
export function encodeField(value: unknown): string | undefined {
  if (value === undefined || value === null) return NULL
  if (typeof value === 'boolean') return BOOLEAN + (value ? '\x01' : '\x00')
  if (typeof value === 'number') return NUMBER + encodeNumber(value)
  if (typeof value !== 'string') return undefined
  const escaped = PRINTABLE_ASCII.test(value) ? value : latin1(utf8(value)).replaceAll('\0', '\0\xff')
  return STRING + escaped + STRING_END
}

/** IEEE 754 sorts by its bytes once the sign is flipped, and all bits of a negative number. */
function encodeNumber(value: number): string {
  float.setFloat64(0, value === 0 ? 0 : value)
  const mask = value < 0 ? 0xff : 0
  let encoded = String.fromCharCode(float.getUint8(0) ^ (mask | 0x80))
  for (let i = 1; i < 8; i++) encoded += String.fromCharCode(float.getUint8(i) ^ mask)
  return encoded
}

/** Undefined unless the bytes are a JSON object. Like the client's codec, it accepts a byte-order mark. */
export function parseIndexedRecord(bytes: Uint8Array): object | undefined {
  const json = strictText(bytes) ?? ''
  // An exception costs more than parsing.
  if (!json.trimStart().startsWith('{')) return undefined
  try {
    return JSON.parse(json.startsWith('\uFEFF') ? json.slice(1) : json) as object
  } catch {
    return undefined
  }
}

/** The markers of the records that lack the field at this position. */
export function markersOf(position: number): EntryInterval {
  return { from: MARKER + String.fromCharCode(position), to: MARKER + String.fromCharCode(position + 1) }
}

/** The entries and markers of a record, without duplicates. `key` is the whole key in Latin-1. */
export function entriesOfRecord(
  { prefix, paths }: IndexLayout,
  key: string,
  record: object | undefined,
): readonly string[] | UnfitRecord {
  if (record === undefined) return []
  const ownKey = key.slice(prefix.length)
  const entries: string[] = []
  let head = ''
  let elements: readonly string[] | undefined
  let tail = ''
  for (const [position, path] of paths.entries()) {
    const value = indexedValue(record, path)
    if (value === undefined) entries.push(markersOf(position).from + ownKey)
    if (path.isArray) {
      elements = encodeElements(value ?? [])
      if (elements === undefined) return { reason: `${path.name} is not an array of at most ${MAX_ELEMENTS} scalars` }
      continue
    }
    const encoded = encodeField(value)
    if (encoded === undefined) return { reason: `${path.name} is an object or an array` }
    if (elements === undefined) head += encoded
    else tail += encoded
  }
  let sizeBytes = 0
  for (const element of elements ?? ['']) {
    const entry = head + element + tail + ownKey
    if (entry.length > MAX_ENTRY_BYTES) return { reason: `its key and indexed fields exceed ${MAX_ENTRY_BYTES} bytes` }
    sizeBytes += entry.length
    entries.push(entry)
  }
  return sizeBytes > MAX_BYTES_PER_RECORD ? { reason: `its entries exceed ${MAX_BYTES_PER_RECORD} bytes` } : entries
}

/** Estimates what a record's entries take in the engine, for the quota. */
export function sizeOfEntries(indexes: readonly IndexLayout[], keyBytes: Uint8Array, value: Uint8Array): number {
  if (indexes.length === 0) return 0
  const key = latin1(keyBytes)
  const covering = indexes.filter(({ prefix }) => key.startsWith(prefix))
  const record = covering.length === 0 ? undefined : parseIndexedRecord(value)
  let sizeBytes = 0
  for (const index of covering) {
    const entries = entriesOfRecord(index, key, record)
    if (!('reason' in entries)) for (const entry of entries) sizeBytes += ENTRY_OVERHEAD_BYTES + entry.length
  }
  return sizeBytes
}

function encodeElements(array: unknown): readonly string[] | undefined {
  if (!Array.isArray(array) || array.length > MAX_ELEMENTS) return undefined
  const elements = array.map(encodeField)
  return elements.every((element) => element !== undefined) ? [...new Set(elements)] : undefined
}

/** The whole key of an entry's or a marker's record, in Latin-1. */
export function keyOfEntry({ prefix, paths }: IndexLayout, entry: string): string {
  if (entry.startsWith(MARKER)) return prefix + entry.slice(2)
  let at = 0
  for (let left = paths.length; left > 0; left--) {
    const tag = entry[at]
    if (tag === STRING) at = entry.indexOf(STRING_END, at) + STRING_END.length
    else if (tag === NUMBER) at += 9
    else at += tag === BOOLEAN ? 2 : 1
  }
  return prefix + entry.slice(at)
}

export const hasEntry = ({ from, to }: EntryInterval, entry: string): boolean => entry >= from && entry < to

/** The part of an interval that a scan reaches after `entry`. It never grows, whatever the entry. */
export function entriesAfter({ from, to }: EntryInterval, entry: string, reverse: boolean): EntryInterval {
  return reverse ? { from, to: entry < to ? entry : to } : { from: entry < from ? from : `${entry}\0`, to }
}

/** The part of an interval that a scan has covered with its entry `last`. */
export function entriesThrough({ from, to }: EntryInterval, last: string, reverse: boolean): EntryInterval {
  return reverse ? { from: last, to } : { from, to: `${last}\0` }
}
