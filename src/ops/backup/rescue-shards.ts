/** Saves a sharded space from the survivors' replicas of its shards, and records the key ranges that none has. */
import { createScan, type Client, type IndexStatus, type SpaceInfo } from '../../client/index.ts'
import { compareBytes, EMPTY, latin1, refuse, SkeinError, utf8 } from '../../platform/base/index.ts'
import {
  decodeShardRedirect,
  describeKeyRange,
  indexedKeys,
  intersectBounds,
  type BackupPair,
  type ShardBounds,
} from '../../protocol/wire/index.ts'
import { encodeIndexes, encodeShardedSpace, type ShardedSpaceInfo } from './formats/index.ts'
import { isUnavailable, TORN } from './save-spaces.ts'
import type { SourceOptions } from './sources.ts'
import { newestFirst, type Survivors } from './survivors.ts'

/** As a key the lowest one, and as the end of a range no end. */
const UNBOUNDED = Uint8Array.of(0)

/** A replica that has a key range at the revision `position`. */
type Replica = { readonly shard: Client; readonly position: number }
type KeyRange = ShardBounds & { readonly replica: Replica | undefined; readonly isFromParent?: boolean }

export async function* rescueShards(
  survivors: Survivors,
  space: ShardedSpaceInfo,
  { checksums, warn }: SourceOptions,
): AsyncGenerator<Uint8Array> {
  const ranges = await locateRanges(survivors, space.shards)
  const gaps = ranges.filter(({ replica }) => replica === undefined)
  if (gaps.length === ranges.length) refuse('space-elsewhere', `no survivor has a shard of the space ${space.name}`)
  const lost = gaps.length === 0 ? '' : `, and no survivor has the keys ${gaps.map(describeKeyRange).join(', ')}`
  const older = ranges.filter(({ replica, isFromParent }) => replica !== undefined && isFromParent === true)
  const stale =
    older.length === 0 ? '' : `, and the keys ${older.map(describeKeyRange).join(', ')} lack any write after a split`
  const tear = ranges.length === 1 ? undefined : `its shards were read without a quorum${lost}${stale}`
  if (tear !== undefined) warn(`the backup of ${space.name} ${TORN}: ${tear}`)
  yield* encodeShardedSpace(checksums, survivors[0].client, space, {
    pairs: pairsOf(ranges),
    tear: () => tear,
    gaps,
    indexes: async () => encodeIndexes(await indexesOf(ranges, space.name, warn)),
  })
}

/** The definitions of all surviving shards. A drop in one of them counts, as in a listing. */
async function indexesOf(
  ranges: readonly KeyRange[],
  space: string,
  warn: SourceOptions['warn'],
): Promise<readonly IndexStatus[]> {
  const byName = new Map<string, IndexStatus>()
  let preceding: readonly IndexStatus[] = []
  for (const { replica, ...bounds } of ranges) {
    const listed = await replica?.shard.indexes({ shardKeys: intervalOf(bounds) }).catch((error: unknown) => {
      if (!(error instanceof SkeinError)) throw error
      // A parent that stands in for its child lists its indexes only for the keys that it has kept, which precede these.
      if (error.code === 'part-moved') return preceding
      warn(`the backup of ${space} may lack indexes of the keys ${describeKeyRange(bounds)}: ${error.message}`)
      return []
    })
    preceding = listed ?? preceding
    for (const index of listed ?? []) {
      const prefix = index.prefixBytes ?? utf8(index.prefix)
      const name = JSON.stringify([latin1(prefix), index.fields])
      // A shard also inherits the indexes of keys that it does not own, and misses their later builds and drops.
      const isOwner = intersectBounds(bounds, indexedKeys(prefix)) !== undefined
      if (isOwner && byName.get(name)?.state !== 'dropped') byName.set(name, index)
    }
  }
  return [...byName.values()]
}

async function* pairsOf(ranges: readonly KeyRange[]): AsyncGenerator<BackupPair> {
  for (const { replica, ...bounds } of ranges) {
    if (replica === undefined) continue
    const range: Client['range'] = async (request) => replica.shard.range({ ...request, serializable: true })
    yield* createScan(range, intervalOf(bounds), { revision: replica.position }, (pair) => pair)
  }
}

const intervalOf = ({ start, end }: ShardBounds) => ({
  key: start.length === 0 ? UNBOUNDED : start,
  rangeEnd: end.length === 0 ? UNBOUNDED : end,
})

const startOf = (shard: SpaceInfo | undefined): Uint8Array => shard?.shard?.from ?? EMPTY

async function locateRanges(survivors: Survivors, shards: readonly SpaceInfo[]): Promise<readonly KeyRange[]> {
  const sorted = shards.toSorted((a, b) => compareBytes(startOf(a), startOf(b)))
  const locate = async (shard: SpaceInfo, index: number): Promise<KeyRange> => {
    const bounds = { start: startOf(shard), end: startOf(sorted[index + 1]) }
    const own = await findReplica(survivors, shard.name, bounds)
    // During a split, the keys stay in the parent until the child is open.
    const parent = shard.shard?.parent ?? sorted[index - 1]?.name
    if (own !== undefined || parent === undefined) return { ...bounds, replica: own }
    return { ...bounds, replica: await findReplica(survivors, parent, bounds), isFromParent: true }
  }
  return Promise.all(sorted.map(locate))
}

async function findReplica(survivors: Survivors, name: string, bounds: ShardBounds): Promise<Replica | undefined> {
  try {
    return (await newestFirst(survivors, async ({ client }) => probe(client.space(name), bounds)))[0]
  } catch (error) {
    const isReceiving = error instanceof SkeinError && error.code === 'transfer-in-progress'
    if (isReceiving || isUnavailable(error)) return undefined
    throw error
  }
}

async function probe(shard: Client, bounds: ShardBounds): Promise<Replica> {
  const read = { ...intervalOf(bounds), serializable: true, limit: 1, keysOnly: true }
  try {
    return { shard, position: (await shard.range(read)).header?.revision ?? 0 }
  } catch (error) {
    // A parent serves the keys that it has handed over at the revision of the split, until it discards them.
    const moved = error instanceof SkeinError && error.code === 'part-moved' ? error.details['moved'] : undefined
    const revision = typeof moved === 'string' ? (decodeShardRedirect(moved)?.revision ?? 0) : 0
    if (revision === 0) throw error
    await shard.range({ ...read, revision })
    return { shard, position: revision }
  }
}
