/**
 * The space list for early clients that predate sharded spaces. They must still see such a space and its replicas, or
 * `skein drain` would report a server empty and `skein backup --all-spaces` would silently skip it.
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
export function legacyViews(all: readonly SpaceView[], drained: ReadonlySet<MemberId>): readonly SpaceView[] {
  const wide = new Set(all.flatMap(({ partOf }) => (partOf === '' ? [] : [partOf])))
  // The object metadata space is hidden, unless a drain has to wait for it.
  const isSeen = ({ name, copies }: SpaceView): boolean =>
    name !== OBJECT_METADATA_SPACE || copies.some((copy) => drained.has(memberId(copy.memberId)))
  const others = all.filter((space) => space.partOf === '' && isSeen(space))
  return [
    ...others,
    ...Array.from(wide, (name) =>
      asOne(
        name,
        all.filter(({ partOf }) => partOf === name),
      ),
    ),
  ]
}

function asOne(name: string, parts: readonly SpaceView[]): SpaceView {
  const copies = new Map<bigint, SpaceReplicaView>()
  for (const copy of parts.flatMap((part) => part.copies)) {
    const known = copies.get(copy.memberId)
    // If any shard's replica on a server is moving, report that state for the server.
    if (known === undefined || known.state === '') copies.set(copy.memberId, copy)
  }
  const lacking = Math.max(...parts.map((part) => part.wanted - part.copies.length), 0)
  const sizes = parts.map(({ sizeBytes }) => sizeBytes)
  const writes = parts.map(({ writesAndOne }) => writesAndOne)
  return {
    ...(parts[0] as SpaceView),
    name,
    wanted: copies.size + lacking,
    copies: Array.from(copies.values()),
    leader: 0n,
    isAvailable: true,
    sizeBytes: sizes.includes(0) ? 0 : sum(sizes),
    writesAndOne: writes.includes(0) ? 0 : sum(writes) - parts.length + 1,
    partOf: '',
    partStart: EMPTY,
    partEnd: EMPTY,
    cutFrom: '',
    cutWhy: '',
  }
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0)
