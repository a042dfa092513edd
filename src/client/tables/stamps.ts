/**
 * A record's version: how many of its table's migrations its last writer knew. It is stored as a hidden field of the JSON,
 * so that an index finds the records that lag. Version 0 has no field. The format is persisted and frozen.
 */
import { concatBytes, latin1, utf8 } from '../../platform/base/index.ts'
import { encodeComparable, parseIndexedRecord, type SelectCondition } from '../../protocol/wire/index.ts'

export const STAMP = '~v'
/** As an index or a condition spells it. */
export const STAMP_FIELD: string = `${STAMP}[default=0]`

export type Unstamped = { readonly version: number; readonly json: Uint8Array }

const TILDE = 0x7e
const OPENING = utf8('{')
const HEAD = /^\{"~v":(\d{1,9}),/
const MAX_HEAD_BYTES = 16

/** `json` is an object as `JSON.stringify` writes it. */
export function stamped(json: Uint8Array, version: number): Uint8Array {
  if (version === 0) return json
  return concatBytes([utf8(`{"${STAMP}":${version}${json.length > 2 ? ',' : ''}`), json.subarray(1)])
}

export function unstamped(stored: Uint8Array): Unstamped {
  if (!stored.includes(TILDE)) return { version: 0, json: stored }
  const [head, digits] = HEAD.exec(latin1(stored.subarray(0, MAX_HEAD_BYTES))) ?? []
  if (head !== undefined) return { version: Number(digits), json: concatBytes([OPENING, stored.subarray(head.length)]) }
  // The record has no other field, or another program has reordered them.
  const { [STAMP]: version, ...fields }: Record<string, unknown> = { ...parseIndexedRecord(stored) }
  return typeof version === 'number' ? { version, json: utf8(JSON.stringify(fields)) } : { version: 0, json: stored }
}

/** Single values rather than a bound, so that the index gives the records in the order of their keys. */
export const lagsBehind = (version: number): SelectCondition => ({
  type: 'values',
  field: STAMP_FIELD,
  values: Array.from({ length: version }, (_, older) => encodeComparable(older)),
})

/** Spelled unlike the index of the stamps, so that it only filters, and changes no plan. */
export const hasReached = (version: number): SelectCondition => ({
  type: 'range',
  field: `${STAMP}[default=-1]`,
  from: encodeComparable(version),
  to: encodeComparable(Number.MAX_SAFE_INTEGER),
})
