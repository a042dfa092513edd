/**
 * Key encoding of CRDT entries. An entry is the unit of merging: a register, a counter, or one element of a set. The
 * type is part of the key, so a set and a counter of the same name are distinct.
 *
 *   type u8, escaped name, 0x00 0x01, and for a set the element     top level
 *   MAP u8, escaped map, 0x00 0x01, then a key of the first form    in a map
 *
 * 0x00 in a name is escaped as 0x00 0xff. With the terminator 0x00 0x01, this preserves the order of names.
 */
import { concatBytes, EMPTY } from '../../platform/base/index.ts'

export const TYPES = { register: 1, counter: 2, set: 3 } as const
export type CrdtType = keyof typeof TYPES
/** Key type of offline clients' records. No CRDT type uses it, so watches and backups skip them. 5 is the site marker. */
export const OFFLINE_CLIENT_TYPE = 4

/** Identifies a register, counter or set. `map` names the enclosing map, and is empty at the top level. */
export type ValueName = { readonly type: CrdtType; readonly name: Uint8Array; readonly map: Uint8Array }

/** Maximum length of a CRDT entry's encoded key, slightly below the engine's key limit. */
export const MAX_ENTRY_KEY_BYTES = 1_900

const CRDT_TYPES = Object.keys(TYPES) as readonly CrdtType[]
const MAP = 8
const TERMINATOR = new Uint8Array([0, 1])
/** Successor of `TERMINATOR`: the exclusive end of the range of keys with a given name. */
const AFTER_TERMINATOR = new Uint8Array([0, 2])

export function encodeEntryKey({ type, name, map }: ValueName, element?: Uint8Array): Uint8Array {
  const parts = [new Uint8Array([TYPES[type]]), escaped(name), TERMINATOR]
  if (element !== undefined) parts.push(element)
  return concatBytes(map.length === 0 ? parts : [new Uint8Array([MAP]), escaped(map), TERMINATOR, ...parts])
}

/** Key range of a set's elements, starting after `after` if given. */
export function setElementRange(
  valueName: ValueName,
  after?: Uint8Array,
): { readonly start: Uint8Array; readonly end: Uint8Array } {
  const prefix = encodeEntryKey(valueName)
  const start = after === undefined ? prefix : concatBytes([prefix, after, new Uint8Array(1)])
  return { start, end: concatBytes([prefix.subarray(0, -TERMINATOR.length), AFTER_TERMINATOR]) }
}

/**
 * Selects CRDT entries for a watch or backup, by exact name or name prefix. An empty `map` matches top-level values,
 * and whole maps by their name.
 */
export type EntrySelector = { readonly name: Uint8Array; readonly map: Uint8Array; readonly prefix: boolean }

/** Returns the key prefixes of the selected CRDT entries. */
export function prefixesOf({ name, map, prefix }: EntrySelector): readonly Uint8Array[] {
  const rest = prefix ? [escaped(name)] : [escaped(name), TERMINATOR]
  const before = map.length === 0 ? [] : [new Uint8Array([MAP]), escaped(map), TERMINATOR]
  const kinds = map.length === 0 ? [...Object.values(TYPES), MAP] : Object.values(TYPES)
  return kinds.map((kind) => concatBytes([...before, new Uint8Array([kind]), ...rest]))
}

/** Inverse of `encodeEntryKey`; undefined for an invalid key. `element` is empty except for sets. */
export function decodeEntryKey(key: Uint8Array): (ValueName & { readonly element: Uint8Array }) | undefined {
  const map = key[0] === MAP ? readName(key, 1) : { name: EMPTY, end: 0 }
  const type = CRDT_TYPES.find((candidate) => TYPES[candidate] === key[map?.end ?? 0])
  const parsedName = map === undefined ? undefined : readName(key, map.end + 1)
  if (map === undefined || parsedName === undefined || type === undefined) return undefined
  return { type, name: parsedName.name, map: map.name, element: key.subarray(parsedName.end) }
}

/** Unescapes the name at offset `from` of a CRDT entry's key. `end` is the offset after its terminator. */
function readName(key: Uint8Array, from: number): { readonly name: Uint8Array; readonly end: number } | undefined {
  const bytes: number[] = []
  for (let offset = from; offset + 1 < key.length; offset++) {
    const byte = key[offset] as number
    if (byte !== 0) bytes.push(byte)
    else if (key[++offset] === 1) return { name: Uint8Array.from(bytes), end: offset + 1 }
    else bytes.push(0)
  }
  return undefined
}

function escaped(name: Uint8Array): Uint8Array {
  if (!name.includes(0)) return name
  const bytes: number[] = []
  for (const byte of name) bytes.push(...(byte === 0 ? [0, 255] : [byte]))
  return new Uint8Array(bytes)
}
