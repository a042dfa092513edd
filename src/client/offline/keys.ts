/** Local keys of CRDT entries: `TYPE:NAME:MAP:ELEMENT`, the last three in base64. */
import { toBase64, utf8 } from '../../platform/base/index.ts'
import type { CellKey } from './types.ts'

export const TYPES = ['REGISTER', 'COUNTER', 'SET'] as const
export type CellType = (typeof TYPES)[number]

export function keyOf(type: CellType, name: string, element = ''): CellKey {
  return `${type}:${toBase64(utf8(name))}::${toBase64(utf8(element))}`
}

/** The key prefix of a set's elements. */
export function setKey(name: string): CellKey {
  return keyOf('SET', name)
}

export type KeyParts = { readonly type: string; readonly name: string; readonly map: string; readonly element: string }

export function partsOf(key: CellKey): KeyParts {
  const [type = '', name = '', map = '', element = ''] = key.split(':')
  return { type, name, map, element }
}

export function joined({ type, name, map, element }: KeyParts): CellKey {
  return `${type}:${name}:${map}:${element}`
}
