/**
 * Makes the list of spaces for programs that know no wide ones, which are those of the first releases. They must see
 * that such a space exists and where it has copies: `skein drain` would otherwise call a server empty that still has
 * some, and `skein backup --all-spaces` would leave the space out without a word.
 *
 * So a wide space is listed once, as an available one. These programs also use the users of `default` for available
 * spaces, and the calls that they make to the values of one are refused with the reason.
 */
import type { MemberId } from '../../platform/base/index.ts'
import { EMPTY, memberId } from '../../platform/base/index.ts'
import type { SpaceCopyView, SpaceView } from '../../protocol/wire/index.ts'
import { FILES_SPACE } from '../../protocol/wire/index.ts'

/**
 * `drained` has the servers that are to have no copies. Wide spaces come last, so that a backup has all others before
 * it ends.
 */
export function viewsForOlder(all: readonly SpaceView[], drained: ReadonlySet<MemberId>): readonly SpaceView[] {
  const wide = new Set(all.flatMap(({ partOf }) => (partOf === '' ? [] : [partOf])))
  // Users must not see the space for files, but whoever drains a server has to wait for it.
  const isSeen = ({ name, copies }: SpaceView): boolean =>
    name !== FILES_SPACE || copies.some((copy) => drained.has(memberId(copy.memberId)))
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
  const copies = new Map<bigint, SpaceCopyView>()
  for (const copy of parts.flatMap((part) => part.copies)) {
    const known = copies.get(copy.memberId)
    // A server whose copies of other parts stay is not yet without the space, but one of its copies moves.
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
