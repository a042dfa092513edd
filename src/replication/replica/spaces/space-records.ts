/**
 * Maps spaces to their catalogue records (one per shard for a sharded space), and enforces the limits on their number.
 */
import type { Failure, GroupId, MemberId } from '../../../platform/base/index.ts'
import { compareBytes, EMPTY, failure, groupId, LEVELS, memoize } from '../../../platform/base/index.ts'
import type { NewShard, ShardBounds, SpaceRecord } from '../../../protocol/wire/index.ts'
import { shardNameOf, shardedSpaceNameOf } from '../../../protocol/wire/index.ts'

/** Maximum spaces per cluster. Each is a Raft group, whose heartbeats cost CPU time on every replica even when idle. */
const MAX_SPACES = 500
/** Maximum shards across all sharded spaces. Each sharded space also counts once towards `MAX_SPACES`. */
const MAX_SHARDS = 10_000
/** The limit below the feature level `dataServers`. Replicas of older versions apply the same entries with it. */
const OLDER_SHARD_LIMIT = 500
/** Highest space or shard number: engine keys have two bytes for it. */
const LAST_NUMBER = 65_535

/** The user-visible space name; for a shard's record, that of its sharded space. */
export function spaceNameOf({ name, part }: Pick<SpaceRecord, 'name' | 'part'>): string {
  return part === undefined ? name : (shardedSpaceNameOf(name) ?? name)
}

/** The error if a space with this name cannot be created. `highest` is the highest group number that it needs. */
export function checkNewSpace(spaces: readonly SpaceRecord[], name: string, highest: number): Failure | undefined {
  if (name === 'default' || spaces.some((space) => spaceNameOf(space) === name))
    return failure('space-exists', `there is a space ${JSON.stringify(name)} already`)
  const count = spaces.filter(({ number, part }) => part === undefined || part.first === number).length
  if (count >= MAX_SPACES)
    return failure(
      'too-many-spaces',
      `cannot create the space ${name}: the cluster has ${count} spaces, which is the limit`,
    )
  return checkSpaceNumber(highest)
}

export function checkSpaceNumber(highest: number): Failure | undefined {
  if (highest <= LAST_NUMBER) return undefined
  return failure(
    'too-many-spaces',
    `the cluster has made ${LAST_NUMBER} spaces and shards in its lifetime, which is the limit`,
  )
}

export function checkShardLimit(spaces: readonly SpaceRecord[], added: number, level = 0): Failure | undefined {
  const limit = level >= LEVELS.dataServers ? MAX_SHARDS : OLDER_SHARD_LIMIT
  const count = spaces.filter(({ part }) => part !== undefined).length
  if (count + added <= limit) return undefined
  return failure(
    'too-many-spaces',
    `the sharded spaces have ${count} shards, and ${added} more would exceed the limit of ${limit}`,
  )
}

/**
 * A space's catalogue records: one, or one per shard. `number`, that of the first, distinguishes it from a deleted
 * space of the same name.
 */
export function recordsOf(spaces: readonly SpaceRecord[], name: string, number: GroupId): readonly SpaceRecord[] {
  return spaces.filter((space) => spaceNameOf(space) === name && (space.part?.first ?? space.number) === number)
}

/** Builds the catalogue records of a new sharded space's shards, with consecutive group numbers. */
export function newShardRecords(name: string, first: GroupId, shards: readonly NewShard[]): readonly SpaceRecord[] {
  return shards.map(({ start, end, wanted, copies }, index) => {
    const number = groupId(first + index)
    const founders = copies.map(({ id }) => id)
    return {
      number,
      name: shardNameOf(name, number),
      part: { first, start, end },
      wanted,
      version: 1,
      copies,
      founders,
    }
  })
}

/** Whether clients are routed to this shard. A child shard gets no traffic until its split completes. */
export const isOpenShard = ({ part }: Pick<SpaceRecord, 'part'>): boolean =>
  part !== undefined && part.cutFrom?.isOpen !== false

/*
 * Lookups for calls and periodic tasks. The catalogue's list is immutable, so each index is built at most once per
 * change, and only if it is used.
 */

type Spaces = readonly SpaceRecord[]
type Shard = NonNullable<SpaceRecord['part']>

const byName = memoize((spaces: Spaces) => new Map(spaces.map((space) => [space.name, space])))
const byNumber = memoize((spaces: Spaces) => new Map(spaces.map((space) => [space.number, space])))
const byServer = memoize<Spaces, Map<MemberId, Spaces>>(() => new Map())
const shardsBySpace = memoize((spaces: Spaces) => {
  const found = new Map<GroupId, SpaceRecord[]>()
  for (const record of spaces) {
    if (record.part === undefined) continue
    const shards = found.get(record.part.first)
    if (shards === undefined) found.set(record.part.first, [record])
    else shards.push(record)
  }
  return found
})
const shardsByName = memoize(
  (spaces: Spaces) =>
    new Map(Array.from(shardsBySpace(spaces).values(), (all) => [spaceNameOf(all[0] as SpaceRecord), all])),
)
const openStartsOf = memoize((shards: Spaces) =>
  shards
    .flatMap((record) => (record.part !== undefined && isOpenShard(record) ? [record.part.start] : []))
    .sort(compareBytes),
)
const NONE: readonly SpaceRecord[] = []

/** The record of an unsharded space or of one shard. */
export const spaceNamed = (spaces: Spaces, name: string): SpaceRecord | undefined => byName(spaces).get(name)

export const spaceNumbered = (spaces: Spaces, number: GroupId): SpaceRecord | undefined => byNumber(spaces).get(number)

/** A sharded space's shards in the order of their creation, including children of splits in progress. */
export const shardsOfSpace = (spaces: Spaces, name: string): Spaces => shardsByName(spaces).get(name) ?? NONE

/** The spaces and shards that list a replica on the server. */
export function spacesOn(spaces: Spaces, server: MemberId): Spaces {
  const known = byServer(spaces)
  const found = known.get(server) ?? spaces.filter(({ copies }) => copies.some((replica) => replica.server === server))
  known.set(server, found)
  return found
}

/**
 * A shard's current key range according to the catalogue. Splits take only the tail, so it ends where the next serving
 * shard starts.
 */
export function keysOfShard(spaces: Spaces, { first, start, end }: Shard): ShardBounds {
  const starts = openStartsOf(shardsBySpace(spaces).get(first) ?? NONE)
  let [low, high] = [0, starts.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compareBytes(starts[middle] as Uint8Array, start) <= 0) low = middle + 1
    else high = middle
  }
  const next = starts[low]
  if (next !== undefined && (end.length === 0 || compareBytes(next, end) < 0)) return { start, end: next }
  return { start, end: end.length === 0 ? EMPTY : end }
}

/** The parent and child shards of splits in progress. Their replicas must not move. */
export const splittingShards: (spaces: Spaces) => ReadonlySet<GroupId> = memoize((spaces: Spaces) => {
  const found = new Set<GroupId>()
  for (const { number, part } of spaces) {
    if (part?.cutFrom === undefined || part.cutFrom.isOpen) continue
    found.add(number)
    found.add(part.cutFrom.parent)
  }
  return found
})
