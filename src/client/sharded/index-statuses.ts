/** Combines the shards' listings of their indexes into that of the space. */
import { compareBytes } from '../../platform/base/index.ts'
import type { IndexDefinition, IndexRecord, KeyInterval } from '../../protocol/wire/index.ts'
import { indexedKeys, nameOfIndex } from '../../protocol/wire/index.ts'
import { statusOf } from '../keys/indexes/index-requests.ts'
import type { IndexStatus } from '../keys/indexes/types.ts'

export type ShardListing = {
  readonly shard: string
  readonly keys: KeyInterval
  readonly records: readonly IndexRecord[]
}

const WORST_FIRST = ['dropped', 'failed', 'building', 'ready'] as const

export function combineStatuses(listings: readonly ShardListing[]): readonly IndexStatus[] {
  const known = new Map(
    listings.flatMap(({ records }) => records.map((one) => [nameOfIndex(one.definition), one.definition] as const)),
  )
  return [...known.values()].flatMap((definition) => combinedStatus(definition, listings) ?? [])
}

/** Undefined if only shards without its keys know the index. */
function combinedStatus(definition: IndexDefinition, listings: readonly ShardListing[]): IndexStatus | undefined {
  const name = nameOfIndex(definition)
  const keys = indexedKeys(definition.prefix)
  // A shard also inherits the indexes of keys that it does not own.
  const owners = listings.filter(
    (listing) => isBefore(keys.key, listing.keys.rangeEnd) && isBefore(listing.keys.key, keys.rangeEnd),
  )
  const found = owners.map(({ records }) => records.find((one) => nameOfIndex(one.definition) === name))
  const statuses = found.flatMap((record) => (record === undefined ? [] : statusOf(record)))
  const [worst] = statuses.toSorted((a, b) => WORST_FIRST.indexOf(a.state) - WORST_FIRST.indexOf(b.state))
  if (worst === undefined) return undefined
  const sum = (of: (status: IndexStatus) => number | undefined): number =>
    statuses.reduce((total, status) => total + (of(status) ?? 0), 0)
  const state = worst.state === 'ready' && found.includes(undefined) ? 'building' : worst.state
  const isCounted = state === 'ready' && statuses.every(({ oddRecords }) => oddRecords !== undefined)
  return {
    prefix: worst.prefix,
    ...(worst.prefixBytes !== undefined && { prefixBytes: worst.prefixBytes }),
    fields: worst.fields,
    state,
    ...(statuses.some(({ isUnique }) => isUnique) && { isUnique: true }),
    entries: sum(({ entries }) => entries),
    sizeBytes: sum(({ sizeBytes }) => sizeBytes),
    ...(isCounted && {
      oddRecords: sum((one) => one.oddRecords),
      unreadableRecords: sum((one) => one.unreadableRecords),
    }),
    ...(state === 'building' && { scannedKeys: sum(({ scannedKeys }) => scannedKeys) }),
    ...(worst.failure !== undefined && { failure: worst.failure }),
    shards: owners.map(
      ({ shard }, at) =>
        ({ name: shard, state: found[at]?.phase.type ?? 'missing', entries: found[at]?.entryCount ?? 0 }) as const,
    ),
  }
}

/** A range end of one zero byte is unbounded. */
const isBefore = (key: Uint8Array, rangeEnd: Uint8Array): boolean =>
  (rangeEnd.length === 1 && rangeEnd[0] === 0) || compareBytes(key, rangeEnd) < 0
