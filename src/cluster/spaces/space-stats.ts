/**
 * Size and write rate of each space, for `skein space list`. The leader measures and broadcasts them; in an available
 * space every replica does.
 *
 * A space is scanned once, then tracked by bytes written, and rescanned after compaction. Scans are throttled and run
 * one at a time.
 */
import { spacesOn } from '../../replication/replica/index.ts'
import { ok, spaceId, type GroupId } from '../../platform/base/index.ts'
import type { SpaceStats } from '../../protocol/wire/index.ts'
import type { StepDone } from '../../platform/tasks/index.ts'
import { countStored, HOME_GROUP } from '../member/index.ts'
import type { SpacesContext } from './context.ts'

/** Interval for sampling each space's size and write count. */
const POLL_MS = 5_000
/** Window for the write rate. */
const WINDOW_MS = 60_000
/**
 * Pause before a space's size is scanned again, as a multiple of the last scan's duration (at least one sampling
 * interval).
 */
const RESCAN_PAUSE_FACTOR = 50
/**
 * A smaller relative change in a space's size or write rate is not broadcast, as each broadcast costs a frame to every
 * member.
 */
const MIN_CHANGE_FRACTION = 0.05
/**
 * Cap on the reported write rate: merging a peer's version vector can make the write count jump by more than can be
 * encoded.
 */
const MAX_WRITES_PER_MINUTE = 2 ** 48

/** One sample of a replica's write count and growth. */
type Reading = {
  /** Total number of writes that the replica has applied. */
  readonly writes: number
  /** Bytes added since the replica opened, net of removals in an available space. */
  readonly addedBytes: number
  /**
   * A value that changes whenever an unknown amount of data is removed from the space, so that its size is scanned
   * again.
   */
  readonly removalEpoch: number
}

type Measurement = {
  readonly samples: { readonly atMs: number; readonly writes: number }[]
  lastScan: (Reading & { readonly sizeBytes: number; readonly rescanAtMs: number }) | undefined
  stats: SpaceStats | undefined
}

export interface SpaceStatsTracker {
  /** The space's size and write rate. Undefined if another server measures the space, or it is not scanned yet. */
  of(space: GroupId): SpaceStats | undefined
  /**
   * The space's last scanned size plus bytes written since. Undefined if another server measures the space, or it is
   * not scanned yet.
   */
  sizeOf(space: GroupId): number | undefined
  close(): void
}

export function createSpaceStatsTracker({ member, home, available, served }: SpacesContext): SpaceStatsTracker {
  const { world, groups, storage, tasks } = member
  const measured = new Map<GroupId, Measurement>()
  let cancelScan: (() => void) | undefined

  const read = (space: GroupId): Reading | undefined => {
    const counters = available.countersOf(space)
    if (counters !== undefined)
      return { writes: counters.writes, addedBytes: counters.grownBytes, removalEpoch: counters.writes }
    const replica = groups.get(space)
    // Only the leader measures a strong space. Skip a child shard that is still receiving its keys: those revisions are
    // not client writes.
    if (replica?.status().role !== 'leader' || replica.splits.receiving !== undefined) return undefined
    const { revision, addedBytes, handover } = replica.store
    // Split-off keys are deleted after the compacted versions, so their deletion must trigger a size scan of its own.
    const isRemoving = handover.hasDiscarded() ? 1 / 2 : 0
    return { writes: revision, addedBytes, removalEpoch: replica.store.oldVersionsRemovedTo() + isRemoving }
  }

  /** Adds a sample and recomputes size and write rate. Returns whether the change is worth broadcasting. */
  const measure = (measurement: Measurement, { writes, addedBytes }: Reading, nowMs: number): boolean => {
    const { samples, lastScan, stats: before } = measurement
    // Discard old samples if the write count dropped: a new replica has replaced the old one.
    if (writes < (samples.at(-1)?.writes ?? 0)) samples.length = 0
    samples.push({ atMs: nowMs, writes })
    while (samples.length > 2 && nowMs - (samples[1]?.atMs ?? nowMs) >= WINDOW_MS) samples.shift()
    const [first = { atMs: nowMs, writes }] = samples
    const elapsedMs = nowMs - first.atMs
    if (lastScan === undefined) return false
    const sizeBytes = sizeNow(lastScan, addedBytes)
    const rate = elapsedMs === 0 ? 0 : Math.round(((writes - first.writes) * 60_000) / elapsedMs)
    const writesPerMinute = Math.min(rate, MAX_WRITES_PER_MINUTE)
    const isNotable =
      before === undefined ||
      differsNotably(before.sizeBytes, sizeBytes) ||
      differsNotably(before.writesPerMinute, writesPerMinute)
    if (isNotable) measurement.stats = { sizeBytes, writesPerMinute }
    return isNotable
  }

  /** Scans the size of the next space that is due for it. */
  const scanNext = (ended: StepDone): void => {
    const nowMs = world.clock.monotonicMs()
    for (const [space, measurement] of measured) {
      const reading = read(space)
      const { lastScan } = measurement
      if (
        reading === undefined ||
        (lastScan !== undefined && (lastScan.removalEpoch === reading.removalEpoch || nowMs < lastScan.rescanAtMs))
      )
        continue
      cancelScan = countStored(world, storage.engine, spaceId(space), (sizeBytes) => {
        cancelScan = undefined
        const endMs = world.clock.monotonicMs()
        // Writes made during the size scan are only partly counted. The next scan corrects that.
        const { addedBytes } = read(space) ?? reading
        measurement.lastScan = {
          ...reading,
          addedBytes,
          sizeBytes,
          rescanAtMs: endMs + Math.max(POLL_MS, (endMs - nowMs) * RESCAN_PAUSE_FACTOR),
        }
        if (measure(measurement, { ...reading, addedBytes }, endMs)) served.changed()
        ended(ok(), 0)
      })
      return
    }
    ended()
  }

  const sampleAll = (ended: StepDone): void => {
    // If `default` is the only space, the database size is reported for it and nothing needs measuring.
    if (home.spaces().length === 0) return ended()
    const nowMs = world.clock.monotonicMs()
    let isNotable = false
    const spaces = [HOME_GROUP, ...spacesOn(home.spaces(), member.self).map(({ number }) => number)]
    for (const space of measured.keys()) if (!spaces.includes(space)) measured.delete(space)
    for (const space of spaces) {
      const reading = read(space)
      if (reading === undefined) {
        measured.delete(space)
        continue
      }
      const measurement = measured.get(space) ?? { samples: [], lastScan: undefined, stats: undefined }
      measured.set(space, measurement)
      isNotable = measure(measurement, reading, nowMs) || isNotable
    }
    if (isNotable) served.changed()
    return ended()
  }
  tasks.begin({ name: 'measure-spaces', everyMs: POLL_MS, step: sampleAll })
  tasks.begin({ name: 'count-spaces', everyMs: POLL_MS, step: scanNext })

  return {
    of: (space) => measured.get(space)?.stats,
    sizeOf(space) {
      const lastScan = measured.get(space)?.lastScan
      const reading = lastScan && read(space)
      return lastScan && reading && sizeNow(lastScan, reading.addedBytes)
    },
    close: () => cancelScan?.(),
  }
}

/** A space's last scanned size plus bytes written since. May overestimate if data was removed. */
const sizeNow = (lastScan: { readonly sizeBytes: number; readonly addedBytes: number }, addedBytes: number): number =>
  Math.max(0, lastScan.sizeBytes + addedBytes - lastScan.addedBytes)

const differsNotably = (before: number, now: number): boolean =>
  Math.abs(now - before) > MIN_CHANGE_FRACTION * before || (now === 0) !== (before === 0)
