/**
 * The space list for early clients that predate sharded spaces. They must still see such a space and its replicas, or
 * `skein drain` would report a server empty and `skein backup create --all-spaces` would silently skip it.
 *
 * So a sharded space is listed once, as an available space: those also use the users of `default`, and calls on its
 * values fail with an explanation.
 */
import { EMPTY, memberId, type MemberId } from '../../platform/base/index.ts'
import { OBJECT_METADATA_SPACE, type SpaceReplicaView, type SpaceView } from '../../protocol/wire/index.ts'

/**
 * Converts the space list for old clients. Sharded spaces come last, so that an old backup command saves all others
 * before it fails.
 */
export function legacyViews(views: readonly SpaceView[], drained: ReadonlySet<MemberId>): readonly SpaceView[] {
  const shardedNames = new Set(views.flatMap(({ partOf }) => (partOf === '' ? [] : [partOf])))
  // The object metadata space is hidden, unless a drain has to wait for it.
  const isVisible = ({ name, copies }: SpaceView): boolean =>
    name !== OBJECT_METADATA_SPACE || copies.some((replica) => drained.has(memberId(replica.memberId)))
  const others = views.filter((space) => space.partOf === '' && isVisible(space))
  return [
    ...others,
    ...Array.from(shardedNames, (name) =>
      mergeShardViews(
        name,
        views.filter(({ partOf }) => partOf === name),
      ),
    ),
  ]
}

function mergeShardViews(name: string, shards: readonly SpaceView[]): SpaceView {
  const copies = new Map<bigint, SpaceReplicaView>()
  for (const replica of shards.flatMap((shard) => shard.copies)) {
    const previous = copies.get(replica.memberId)
    // If any shard's replica on a server is moving, report that state for the server.
    if (previous === undefined || previous.state === '') copies.set(replica.memberId, replica)
  }
  const missingReplicas = Math.max(...shards.map((shard) => shard.wanted - shard.copies.length), 0)
  const sizes = shards.map(({ sizeBytes }) => sizeBytes)
  const writes = shards.map(({ writesAndOne }) => writesAndOne)
  return {
    ...(shards[0] as SpaceView),
    name,
    wanted: copies.size + missingReplicas,
    copies: Array.from(copies.values()),
    leader: 0n,
    isAvailable: true,
    sizeBytes: sizes.includes(0) ? 0 : sum(sizes),
    writesAndOne: writes.includes(0) ? 0 : sum(writes) - shards.length + 1,
    partOf: '',
    partStart: EMPTY,
    partEnd: EMPTY,
    cutFrom: '',
    cutWhy: '',
  }
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0)
