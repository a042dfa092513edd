/**
 * Which records of the catalogue make up one space, and whether there can be another one. A wide space has one for
 * each part.
 */
import type { Failure, GroupId } from '../../../platform/base/index.ts'
import { compareBytes, EMPTY, failure, groupId } from '../../../platform/base/index.ts'
import type { NewPart, PartBounds, SpaceRecord } from '../../../protocol/wire/index.ts'
import { partNameOf, wideNameOf } from '../../../protocol/wire/index.ts'

/**
 * Each space is a Raft group. Its heartbeats cost processor time on every server that has a copy, even if nobody uses
 * the space.
 */
const MAX_SPACES = 500
/** The limit for the parts of all wide spaces together. Besides, each wide space counts as one space. */
const MAX_PARTS = 500
/** Keys on disk have two bytes for the number of their space. */
const LAST_NUMBER = 65_535

/** Returns the name that users know. For the record of a part, that is the name of the whole space. */
export function spaceNameOf({ name, part }: Pick<SpaceRecord, 'name' | 'part'>): string {
  return part === undefined ? name : (wideNameOf(name) ?? name)
}

/** Says why there can be no other space with this name. `highest` is the highest number that it would need. */
export function refuseNew(spaces: readonly SpaceRecord[], name: string, highest: number): Failure | undefined {
  if (name === 'default' || spaces.some((one) => spaceNameOf(one) === name))
    return failure('space-exists', `there is a space ${JSON.stringify(name)} already`)
  const count = spaces.filter(({ number, part }) => part === undefined || part.first === number).length
  if (count >= MAX_SPACES) return failure('too-many-spaces', `the cluster has ${count} spaces, which is the limit`)
  return refuseNumber(highest)
}

export function refuseNumber(highest: number): Failure | undefined {
  if (highest <= LAST_NUMBER) return undefined
  return failure('too-many-spaces', `the cluster has made ${LAST_NUMBER} spaces and parts in its life`)
}

export function refuseParts(spaces: readonly SpaceRecord[], more: number): Failure | undefined {
  const count = spaces.filter(({ part }) => part !== undefined).length
  if (count + more <= MAX_PARTS) return undefined
  return failure('too-many-spaces', `wide spaces have ${count} parts, and all of them together at most ${MAX_PARTS}`)
}

/**
 * Returns the records of one space: a single record, or one for each part. `number` is the number of the first. A
 * deleted space of the same name had other numbers.
 */
export function recordsOf(spaces: readonly SpaceRecord[], name: string, number: GroupId): readonly SpaceRecord[] {
  return spaces.filter((one) => spaceNameOf(one) === name && (one.part?.first ?? one.number) === number)
}

/** Makes the records of new parts, with consecutive numbers. */
export function recordsOfParts(name: string, first: GroupId, parts: readonly NewPart[]): readonly SpaceRecord[] {
  return parts.map(({ start, end, wanted, copies }, at) => {
    const number = groupId(first + at)
    const founders = copies.map(({ id }) => id)
    return { number, name: partNameOf(name, number), part: { first, start, end }, wanted, version: 1, copies, founders }
  })
}

/** Whether clients are sent to the part. One that gets its keys from another part is not open yet. */
export const isOpenPart = ({ part }: Pick<SpaceRecord, 'part'>): boolean =>
  part !== undefined && part.cutFrom?.isOpen !== false

/**
 * Returns which keys a part has now, as far as the catalogue knows. A part gives only the end of its keys away, so it
 * ends where the next open one begins.
 */
export function keysOfPart(spaces: readonly SpaceRecord[], part: NonNullable<SpaceRecord['part']>): PartBounds {
  let { end } = part
  for (const other of spaces) {
    if (other.part?.first !== part.first || !isOpenPart(other)) continue
    const { start } = other.part
    if (compareBytes(start, part.start) > 0 && (end.length === 0 || compareBytes(start, end) < 0)) end = start
  }
  return { start: part.start, end: end.length === 0 ? EMPTY : end }
}

/** Returns the parts that give or get keys now. Their copies do not move. */
export function partsInCuts(spaces: readonly SpaceRecord[]): ReadonlySet<GroupId> {
  const found = new Set<GroupId>()
  for (const { number, part } of spaces) {
    if (part?.cutFrom === undefined || part.cutFrom.isOpen) continue
    found.add(number)
    found.add(part.cutFrom.giver)
  }
  return found
}
