/** The key ranges that a user may read. Servers reject a request that reaches beyond them, so views stay inside. */
import { compareBytes, EMPTY } from '../../src/platform/base/index.ts'
import { keyAfter, prefixEnd } from '../../src/client/index.ts'
import { intersectBounds } from '../../src/protocol/wire/index.ts'
import type { UserPermissions } from './permissions.ts'

/** As in etcd, a `rangeEnd` of one zero byte means no end. */
export type KeyRange = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }

const FIRST_KEY = new Uint8Array(1)

export const hasNoEnd = (rangeEnd: Uint8Array): boolean => rangeEnd.length === 1 && rangeEnd[0] === 0

/** Disjoint ranges in key order. Undefined if the user may read everything, or if the servers must say what. */
export function readableRanges(permissions: UserPermissions): readonly KeyRange[] | undefined {
  if (permissions === 'all') return undefined
  const sorted = permissions
    .filter(({ right }) => right !== 'write')
    .map(({ key, rangeEnd }) => ({ key, rangeEnd: rangeEnd.length === 0 ? keyAfter(key) : rangeEnd }))
    .toSorted((one, other) => compareBytes(one.key, other.key))
  const merged: KeyRange[] = []
  for (const range of sorted) {
    const last = merged.at(-1)
    if (last !== undefined && hasNoEnd(last.rangeEnd)) break
    if (last === undefined || compareBytes(last.rangeEnd, range.key) < 0) merged.push(range)
    else if (hasNoEnd(range.rangeEnd) || compareBytes(last.rangeEnd, range.rangeEnd) < 0)
      merged[merged.length - 1] = { key: last.key, rangeEnd: range.rangeEnd }
  }
  const [first] = merged
  const isAll = first !== undefined && compareBytes(first.key, FIRST_KEY) <= 0 && hasNoEnd(first.rangeEnd)
  return first === undefined || isAll ? undefined : merged
}

/** The readable ranges under a prefix. If there is none, the whole prefix, so that the servers report the refusal. */
export function rangesUnder(prefix: Uint8Array, permissions: UserPermissions): readonly KeyRange[] {
  const whole = { key: prefix.length === 0 ? FIRST_KEY : prefix, rangeEnd: prefixEnd(prefix) }
  const parts = (readableRanges(permissions) ?? []).flatMap(
    ({ key, rangeEnd }) => intersectBounds({ start: key, end: hasNoEnd(rangeEnd) ? EMPTY : rangeEnd }, whole) ?? [],
  )
  return parts.length === 0 ? [whole] : parts
}

/** A value that changes when the ranges do, for the inputs of a poll. */
export const rangesId = (ranges: readonly KeyRange[]): string =>
  ranges.map(({ key, rangeEnd }) => `${key.join()}-${rangeEnd.join()}`).join(' ')
