/**
 * How large spaces are, and how much is written to them, for `skein space list`. The server that leads a space measures
 * it and tells the others. Every copy of an available space does, because none leads.
 *
 * A space is counted once, and then grows by what is written. Compaction removes an unknown part of it, so it is
 * counted again afterwards. One space is counted at a time, in slices that leave the server nearly all of its time.
 */
import type { GroupId } from '../../platform/base/index.ts'
import { ok, spaceId } from '../../platform/base/index.ts'
import type { SpaceFigures } from '../../protocol/wire/index.ts'
import type { EndStep } from '../../platform/tasks/index.ts'
import { countStored, HOME_GROUP } from '../member/index.ts'
import type { SpaceKeeping } from './keeping.ts'

/** How often spaces are looked at. */
const LOOK_MS = 5_000
/** The number of writes per minute is measured over this time. */
const WINDOW_MS = 60_000
/**
 * After a space was counted, it is left alone for this many times the time that the counting took, and at least until
 * the next look.
 */
const REST = 50
/** Smaller changes are not told, because each one costs a frame to every member. */
const NOTABLE = 0.05
/** A peer's version vector can make the count of writes jump by more than can be encoded. */
const MAX_WRITES_PER_MINUTE = 2 ** 48

/** What a copy says of its space at one moment. */
type Reading = {
  /** Writes so far. */
  readonly writes: number
  /** What they have added since the copy was opened, less what they have removed in an available space. */
  readonly addedBytes: number
  /** Changes whenever data was removed by an unknown amount, so that the space has to be counted again. */
  readonly era: number
}

type Measurement = {
  readonly samples: { readonly atMs: number; readonly writes: number }[]
  counted: (Reading & { readonly sizeBytes: number; readonly againMs: number }) | undefined
  figures: SpaceFigures | undefined
}

export interface KeptFigures {
  /** Undefined if another server measures the space, or this one has not counted it yet. */
  of(space: GroupId): SpaceFigures | undefined
  /**
   * Returns the size at this moment: the last count, and what was written since. Undefined if another server measures
   * the space, or this one has not counted it yet.
   */
  sizeOf(space: GroupId): number | undefined
  close(): void
}

export function createSpaceFigures({ member, home, available, served }: SpaceKeeping): KeptFigures {
  const { world, groups, storage, tasks } = member
  const measured = new Map<GroupId, Measurement>()
  let stopCounting: (() => void) | undefined

  const read = (space: GroupId): Reading | undefined => {
    const copy = available.figuresOf(space)
    if (copy !== undefined) return { writes: copy.writes, addedBytes: copy.grownBytes, era: copy.writes }
    const replica = groups.get(space)
    // While a part gets its keys from another one, its revisions are not writes of clients.
    if (replica?.status().role !== 'leader' || replica.cuts.receiving !== undefined) return undefined
    const { revision, addedBytes, handover } = replica.store
    // What a part has given away is removed after the versions that a compaction hides.
    const isRemoving = handover.hasDiscarded() ? 1 / 2 : 0
    return { writes: revision, addedBytes, era: replica.store.oldVersionsRemovedTo() + isRemoving }
  }

  /**
   * Adds a reading to the last minute's, and computes the space's figures from them. Returns whether they have changed
   * so much that the other servers are told.
   */
  const measure = (one: Measurement, { writes, addedBytes }: Reading, nowMs: number): boolean => {
    const { samples, counted, figures: before } = one
    // The number of writes never falls, so this is another copy, which has begun in place of the earlier one.
    if (writes < (samples.at(-1)?.writes ?? 0)) samples.length = 0
    samples.push({ atMs: nowMs, writes })
    while (samples.length > 2 && nowMs - (samples[1]?.atMs ?? nowMs) >= WINDOW_MS) samples.shift()
    const [first = { atMs: nowMs, writes }] = samples
    const forMs = nowMs - first.atMs
    if (counted === undefined) return false
    const sizeBytes = sizeNow(counted, addedBytes)
    const rate = forMs === 0 ? 0 : Math.round(((writes - first.writes) * 60_000) / forMs)
    const writesPerMinute = Math.min(rate, MAX_WRITES_PER_MINUTE)
    const isNotable =
      before === undefined || differ(before.sizeBytes, sizeBytes) || differ(before.writesPerMinute, writesPerMinute)
    if (isNotable) one.figures = { sizeBytes, writesPerMinute }
    return isNotable
  }

  /** Counts the next space that needs it. */
  const countNext = (ended: EndStep): void => {
    const nowMs = world.clock.monotonicMs()
    for (const [space, one] of measured) {
      const reading = read(space)
      const { counted } = one
      if (reading === undefined || (counted !== undefined && (counted.era === reading.era || nowMs < counted.againMs)))
        continue
      stopCounting = countStored(world, storage.engine, spaceId(space), (sizeBytes) => {
        stopCounting = undefined
        const endMs = world.clock.monotonicMs()
        // What was written meanwhile is counted in part. The next count corrects it.
        const { addedBytes } = read(space) ?? reading
        one.counted = { ...reading, addedBytes, sizeBytes, againMs: endMs + Math.max(LOOK_MS, (endMs - nowMs) * REST) }
        if (measure(one, { ...reading, addedBytes }, endMs)) served.changed()
        ended(ok(), 0)
      })
      return
    }
    ended()
  }

  const look = (ended: EndStep): void => {
    // A cluster without spaces shows the size of its database, which needs no counting.
    if (home.spaces().length === 0) return ended()
    const nowMs = world.clock.monotonicMs()
    let isNotable = false
    const spaces = [HOME_GROUP, ...home.spaces().map(({ number }) => number)]
    for (const space of measured.keys()) if (!spaces.includes(space)) measured.delete(space)
    for (const space of spaces) {
      const reading = read(space)
      if (reading === undefined) {
        measured.delete(space)
        continue
      }
      const one = measured.get(space) ?? { samples: [], counted: undefined, figures: undefined }
      measured.set(space, one)
      isNotable = measure(one, reading, nowMs) || isNotable
    }
    if (isNotable) served.changed()
    return ended()
  }
  tasks.begin({ name: 'measure-spaces', everyMs: LOOK_MS, step: look })
  tasks.begin({ name: 'count-spaces', everyMs: LOOK_MS, step: countNext })

  return {
    of: (space) => measured.get(space)?.figures,
    sizeOf(space) {
      const counted = measured.get(space)?.counted
      const reading = counted && read(space)
      return counted && reading && sizeNow(counted, reading.addedBytes)
    },
    close: () => stopCounting?.(),
  }
}

/**
 * Returns the size of a space with what was written since it was counted. What was removed meanwhile may be counted as
 * well.
 */
const sizeNow = (counted: { readonly sizeBytes: number; readonly addedBytes: number }, addedBytes: number): number =>
  Math.max(0, counted.sizeBytes + addedBytes - counted.addedBytes)

const differ = (before: number, now: number): boolean =>
  Math.abs(now - before) > NOTABLE * before || (now === 0) !== (before === 0)
