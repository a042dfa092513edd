/** Local keys of CRDT entries: `TYPE:NAME:MAP:ELEMENT`, the last three in base64. */
import { fromBase64, startsWith, toBase64, utf8 } from '../../platform/base/index.ts'
import type { EntryKey } from './types.ts'

export const TYPES = ['REGISTER', 'COUNTER', 'SET'] as const
export type EntryType = (typeof TYPES)[number]

export function keyOf(type: EntryType, name: string, element = ''): EntryKey {
  return `${type}:${toBase64(utf8(name))}::${toBase64(utf8(element))}`
}

/** The key prefix of a set's elements. */
export function setKey(name: string): EntryKey {
  return keyOf('SET', name)
}

export type KeyParts = { readonly type: string; readonly name: string; readonly map: string; readonly element: string }

export function splitKey(key: EntryKey): KeyParts {
  const [type = '', name = '', map = '', element = ''] = key.split(':')
  return { type, name, map, element }
}

export function joinKey({ type, name, map, element }: KeyParts): EntryKey {
  return `${type}:${name}:${map}:${element}`
}

/** Whether the entry's name starts with one of the prefixes. */
export function isUnder(prefixes: readonly string[], entryKey: EntryKey): boolean {
  const name = fromBase64(splitKey(entryKey).name)
  return name !== undefined && prefixes.some((prefix) => startsWith(name, utf8(prefix)))
}
