/**
 * Computes a user's read and write permissions: the key ranges of all roles, merged where they touch. A request is
 * allowed if one merged range covers it. Source: etcd 3.5 `server/auth/range_perm_cache.go`.
 */
import { compareBytes, concatBytes } from '../../../platform/base/index.ts'
import { PERMISSION_TYPE, type Permission } from '../../../protocol/etcd/index.ts'

/** The key range `[start, end)`; unbounded if `end` is undefined. */
type KeyRange = { readonly start: Uint8Array; readonly end: Uint8Array | undefined }

/** Sorted key ranges that neither overlap nor touch. */
export type KeyRanges = readonly KeyRange[]

export type RangePermissions = { readonly read: KeyRanges; readonly write: KeyRanges }

const ZERO = Uint8Array.of(0)

/**
 * Returns the keys that a request names: an empty `rangeEnd` means one key, and a single zero byte means all from `key`
 * on.
 */
export function keyRange(key: Uint8Array, rangeEnd: Uint8Array): KeyRange {
  if (rangeEnd.length === 0) return { start: key, end: concatBytes([key, ZERO]) }
  return { start: key, end: rangeEnd.length === 1 && rangeEnd[0] === 0 ? undefined : rangeEnd }
}

export function mergePermissions(permissions: readonly Permission[]): RangePermissions {
  const rangesAllowing = (accessType: number): KeyRanges =>
    mergeRanges(
      permissions
        .filter(({ type }) => type === PERMISSION_TYPE.readWrite || type === accessType)
        .map(({ key, rangeEnd }) => keyRange(key, rangeEnd)),
    )
  return { read: rangesAllowing(PERMISSION_TYPE.read), write: rangesAllowing(PERMISSION_TYPE.write) }
}

function mergeRanges(ranges: KeyRange[]): KeyRanges {
  const result: KeyRange[] = []
  for (const range of ranges.sort((a, b) => compareBytes(a.start, b.start))) {
    const last = result.at(-1)
    if (last === undefined || (last.end !== undefined && compareBytes(range.start, last.end) > 0)) result.push(range)
    else if (endsBefore(last, range)) result[result.length - 1] = { start: last.start, end: range.end }
  }
  return result
}

function endsBefore(a: KeyRange, b: KeyRange): boolean {
  if (a.end === undefined) return false
  return b.end === undefined || compareBytes(a.end, b.end) < 0
}

/** Binary search for the permitted key range that contains `key`; undefined if there is none. */
export function rangeWith(ranges: KeyRanges, key: Uint8Array): KeyRange | undefined {
  let low = 0
  let high = ranges.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compareBytes((ranges[middle] as KeyRange).start, key) <= 0) low = middle + 1
    else high = middle
  }
  const range = ranges[low - 1]
  if (range === undefined) return undefined
  return range.end === undefined || compareBytes(key, range.end) < 0 ? range : undefined
}

/**
 * Whether the permitted ranges cover `wanted`. An inverted (empty) range is allowed if its start is. etcd mostly
 * agrees, but may reject it if another permission lies between its end and start.
 */
export function covers(ranges: KeyRanges, wanted: KeyRange): boolean {
  const range = rangeWith(ranges, wanted.start)
  return range !== undefined && !endsBefore(range, wanted)
}

/** Whether the permitted ranges have some keys of `wanted`, but not all. */
export function coversPartly(ranges: KeyRanges, wanted: KeyRange): boolean {
  const isBelow = (key: Uint8Array, end: Uint8Array | undefined): boolean =>
    end === undefined || compareBytes(key, end) < 0
  const overlaps = ({ start, end }: KeyRange): boolean => isBelow(start, wanted.end) && isBelow(wanted.start, end)
  return !covers(ranges, wanted) && ranges.some(overlaps)
}
