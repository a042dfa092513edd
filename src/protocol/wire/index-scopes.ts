/**
 * Which keys under its prefix an index covers. The options are leading pseudo-fields of its definition, in this order.
 * They are part of its name, and so persisted and frozen.
 *
 *   [each 2]tickets/   keys whose first two segments, the partition, are followed by `tickets/`. Each entry begins with
 *                      its partition, so one tenant's entries are an interval. The definition has no prefix.
 *   [all]tickets/      keys with `tickets/` after the segment that follows the prefix, in one order
 *   [flat]             no key that has a further slash
 */
import { latin1, utf8 } from '../../platform/base/index.ts'

export type IndexScope = {
  /** How many segments lie between the prefix and `under`. A segment ends with a slash. */
  readonly depth: number
  /** In Latin-1. */
  readonly under: string
  readonly isPerPartition: boolean
  readonly isFlat: boolean
}

export type ScopedPrefix = { readonly prefix: string; readonly scope?: IndexScope | undefined }

/** A covered key. `partition` is empty unless the index is per partition. `ownKey` ends the record's entries. */
export type ScopedKey = { readonly partition: string; readonly ownKey: string }

export const MAX_PARTITION_DEPTH = 9
/** Of a partition, and of what follows it. */
export const MAX_SCOPE_BYTES = 900
export const FLAT_SCOPE = '[flat]'
const SEGMENTS = /^\[(?:all|each ([1-9]))\](.*)$/s

/** Separates the pseudo-fields. A malformed one stays among the fields, where it is no valid path. */
export function parseScope(given: readonly string[]): {
  readonly scope: IndexScope | undefined
  readonly fields: readonly string[]
} {
  const [first] = given
  const [spelled, each, under = ''] = (typeof first === 'string' && SEGMENTS.exec(first)) || []
  const underBytes = utf8(under)
  const hasSegments = spelled !== undefined && underBytes.length <= MAX_SCOPE_BYTES
  const isFlat = given[Number(hasSegments)] === FLAT_SCOPE
  if (!hasSegments && !isFlat) return { scope: undefined, fields: given }
  const scope = {
    depth: hasSegments ? Number(each ?? 1) : 0,
    under: latin1(underBytes),
    isPerPartition: each !== undefined,
    isFlat,
  }
  return { scope, fields: given.slice(Number(hasSegments) + Number(isFlat)) }
}

/** Where the `depth` segments that begin at `from` end. As in a partition key, a key's leading slash ends none. */
export function endOfSegments(key: string, from: number, depth: number): number | undefined {
  let end = from
  for (let left = depth; left > 0; left--) {
    const slash = key.indexOf('/', Math.max(1, end))
    if (slash < 0) return undefined
    end = slash + 1
  }
  return end
}

/** A partition needs no escapes in an entry, so a marker is never mistaken for a cut entry by its length. */
export const isValidPartition = (partition: string): boolean =>
  partition.length <= MAX_SCOPE_BYTES && !partition.includes('\0')

/** Undefined unless the key, in Latin-1, is one of the index's records. */
export function scopedKeyOf({ prefix, scope }: ScopedPrefix, key: string): ScopedKey | undefined {
  if (!key.startsWith(prefix)) return undefined
  if (scope === undefined) return { partition: '', ownKey: key.slice(prefix.length) }
  const end = endOfSegments(key, prefix.length, scope.depth)
  if (end === undefined || !key.startsWith(scope.under, end)) return undefined
  const nameAt = end + scope.under.length
  if (scope.isFlat && key.includes('/', nameAt)) return undefined
  if (!scope.isPerPartition) return { partition: '', ownKey: key.slice(prefix.length) }
  const partition = key.slice(0, end)
  return isValidPartition(partition) ? { partition, ownKey: key.slice(nameAt) } : undefined
}

/** How many fields of an entry precede those of the record. */
export const partitionFieldCount = ({ scope }: ScopedPrefix): number => (scope?.isPerPartition === true ? 1 : 0)
