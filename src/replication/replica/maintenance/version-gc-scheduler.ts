/**
 * Schedules the removal of compacted versions, and the merges of indexes, in time slices between client requests.
 *
 * Guarantees: (1) a slice takes a few milliseconds; (2) while clients write, removal pauses after each slice to keep
 * write latency low; (3) removal finishes however busy the server is.
 */
import { workSlice, type LogIndex } from '../../../platform/base/index.ts'
import type { Engine } from '../../../storage/engine/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import type { Replica, ReplicaOptions, StoreView } from '../types.ts'

/** Records that version garbage collection examines between two clock readings. */
const RECORDS_PER_STEP = 250
/** Garbage collection runs in short time slices, because writes wait while one runs. */
const SLICE = { maxMs: 2, maxSteps: 4 } as const
/**
 * For this long after a write, garbage collection is throttled: it pauses in proportion to each time slice's duration.
 */
const CLIENTS_WRITE_MS = 100
const PAUSE_FACTOR = 6
/** Maximum pause between garbage collection slices, so that collection finishes even on an overloaded machine. */
const MAX_PAUSE_MS = 25
/**
 * Prevents starvation: garbage collection gets one time slice after this many spent applying entries, even if more
 * wait.
 */
const SLICES_OF_ENTRIES = 8
/** How long garbage collection waits for ranges that began before a compaction. A slow client must not fill the disk. */
const MAX_PIN_MS = 60_000
const PIN_POLL_MS = 100

export type VersionGcContext = {
  readonly world: World
  readonly group: ReplicaOptions['group']
  readonly engine: Engine
  readonly store: () => StoreView
  readonly ifWhole: Replica['ifWhole']
  readonly appliedIndex: () => LogIndex
  /** Whether lagging watchers still need old versions; true only briefly. */
  readonly isNeeded: () => boolean
  /**
   * Whether a shard split needs old key versions kept. Garbage collection resumes once the end of the split is applied.
   */
  readonly isHeld: () => boolean
  /** Schedules another iteration of the replica's loop. */
  readonly wake: () => void
}

export interface VersionGcScheduler {
  /** Throttles garbage collection in favour of client writes. Call when log entries are applied. */
  onWrite(): void
  hasWork(): boolean
  /** Whether garbage collection is due a time slice even though committed entries are waiting. */
  isDue(): boolean
  /** Removes compacted key versions for one time slice, unless throttled. Schedules another turn if more are left. */
  slice(): void
  /** Calls back once the versions compacted at `revision` are durably removed, and no purge of indexes runs, or when the replica closes. */
  whenRemoved(revision: number, callback: () => void): void
  /** Runs the `whenRemoved` callbacks that are due. Call after a snapshot install. */
  notifyWaiters(): void
  close(): void
}

export function createVersionGcScheduler(context: VersionGcContext): VersionGcScheduler {
  const { world, group, engine, store, ifWhole, appliedIndex, isHeld, isNeeded, wake } = context
  const nowMs = (): number => world.clock.monotonicMs()
  let waiting: readonly { readonly revision: number; readonly callback: () => void }[] = []
  let slicesOfEntries = 0
  let writtenMs = Number.NEGATIVE_INFINITY
  let pauseTimer: Timer | undefined
  let pinnedSinceMs: number | undefined
  let isClosed = false

  const pauseFor = (delayMs: number): void => {
    pauseTimer = world.clock.setTimer(delayMs, () => {
      pauseTimer = undefined
      wake()
    })
  }

  const waitsForRanges = (): boolean => {
    pinnedSinceMs = store().hasPinnedVersions() ? (pinnedSinceMs ?? nowMs()) : undefined
    if (pinnedSinceMs !== undefined && nowMs() - pinnedSinceMs < MAX_PIN_MS) return true
    pinnedSinceMs = undefined
    return false
  }

  const notify = (): void => {
    if (waiting.length === 0 || store().indexMaintenance.isPurging()) return
    const removed = store().oldVersionsRemovedTo()
    const done = waiting.filter(({ revision }) => revision <= removed)
    if (done.length === 0) return
    waiting = waiting.filter(({ revision }) => revision > removed)
    engine.checkpoint(() => {
      for (const { callback } of done) callback()
    })
  }

  const hasWork = (): boolean => store().hasOldVersions() || store().indexMaintenance.hasWork()

  return {
    hasWork,
    notifyWaiters: notify,
    onWrite() {
      slicesOfEntries++
      writtenMs = nowMs()
    },
    isDue: () =>
      slicesOfEntries >= SLICES_OF_ENTRIES &&
      pauseTimer === undefined &&
      ifWhole() !== undefined &&
      hasWork() &&
      !isHeld() &&
      !isNeeded(),
    slice() {
      if (!hasWork() || pauseTimer !== undefined || isHeld()) return
      const whole = ifWhole()
      if (whole === undefined) return
      if (isNeeded()) return wake()
      if (waitsForRanges()) return pauseFor(PIN_POLL_MS)
      slicesOfEntries = 0
      const startMs = nowMs()
      engine.applyBatch(group, appliedIndex, (writer) => {
        if (whole.store.hasOldVersions())
          workSlice(nowMs, SLICE, () => whole.store.removeOldVersions(RECORDS_PER_STEP, writer))
        const { indexMaintenance } = whole.store
        if (indexMaintenance.hasWork()) workSlice(nowMs, SLICE, () => indexMaintenance.step(writer))
      })
      notify()
      if (!hasWork()) return
      const endMs = nowMs()
      if (endMs - writtenMs > CLIENTS_WRITE_MS) return wake()
      pauseFor(Math.min(MAX_PAUSE_MS, Math.max(1, (endMs - startMs) * PAUSE_FACTOR)))
    },
    whenRemoved(revision, callback) {
      if (isClosed) return callback()
      waiting = [...waiting, { revision, callback }]
      if (store().indexMaintenance.isPurging()) wake()
      notify()
    },
    close() {
      isClosed = true
      pauseTimer?.cancel()
      const unfinished = waiting
      waiting = []
      for (const { callback } of unfinished) callback()
    },
  }
}
