/**
 * Schedules the removal of compacted versions in time slices between client requests.
 *
 * Guarantees: (1) a slice takes a few milliseconds; (2) while clients write, removal pauses after each slice to keep
 * write latency low; (3) removal finishes however busy the server is.
 */
import type { LogIndex } from '../../../platform/base/index.ts'
import { workSlice } from '../../../platform/base/index.ts'
import type { Engine } from '../../../storage/engine/index.ts'
import type { MvccStore } from '../../../storage/mvcc/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import type { ReplicaOptions } from '../types.ts'

/** How many records are examined between two readings of the clock. */
const RECORDS_PER_STEP = 250
/** Slices are short, because writes wait while one runs. */
const SLICE = { maxMs: 2, maxSteps: 4 } as const
/**
 * For this long after a write, removal is throttled: each slice is followed by a pause proportional to its duration.
 */
const CLIENTS_WRITE_MS = 100
const PAUSE_FACTOR = 6
/** Maximum pause between removal slices, so that removal finishes even on an overloaded machine. */
const MAX_PAUSE_MS = 25
/** Prevents starvation: one removal slice runs after this many apply slices, even if more entries wait. */
const SLICES_OF_ENTRIES = 8

export type VersionGcContext = {
  readonly world: World
  readonly group: ReplicaOptions['group']
  readonly engine: Engine
  readonly store: () => MvccStore
  readonly appliedIndex: () => LogIndex
  /** Whether lagging watchers still need old versions; true only briefly. */
  readonly isNeeded: () => boolean
  /** Whether a shard split needs old versions kept. Applying the end of the split triggers another turn. */
  readonly isHeld: () => boolean
  /** Schedules another turn. */
  readonly wake: () => void
}

export interface VersionGcScheduler {
  /** Throttles removal in favour of clients. Call when entries are applied. */
  onWrite(): void
  /** Whether removal is due a time slice even though entries are waiting. */
  isDue(): boolean
  /** Removes some versions, unless removal is pausing. Asks for another turn if more are left. */
  slice(): void
  /** Calls back once the versions compacted at `revision` are durably removed, or when the replica closes. */
  whenRemoved(revision: number, callback: () => void): void
  /** Runs the `whenRemoved` callbacks that are due. Call after a snapshot install. */
  notifyWaiters(): void
  close(): void
}

export function createVersionGcScheduler(context: VersionGcContext): VersionGcScheduler {
  const { world, group, engine, store, appliedIndex, isHeld, isNeeded, wake } = context
  const nowMs = (): number => world.clock.monotonicMs()
  let waiting: readonly { readonly revision: number; readonly callback: () => void }[] = []
  let slicesOfEntries = 0
  let writtenMs = Number.NEGATIVE_INFINITY
  let rest: Timer | undefined
  let isClosed = false

  const tell = (): void => {
    if (waiting.length === 0) return
    const removed = store().oldVersionsRemovedTo()
    const done = waiting.filter(({ revision }) => revision <= removed)
    if (done.length === 0) return
    waiting = waiting.filter(({ revision }) => revision > removed)
    engine.checkpoint(() => {
      for (const { callback } of done) callback()
    })
  }

  return {
    notifyWaiters: tell,
    onWrite() {
      slicesOfEntries++
      writtenMs = nowMs()
    },
    isDue: () =>
      slicesOfEntries >= SLICES_OF_ENTRIES &&
      rest === undefined &&
      store().isWhole() &&
      store().hasOldVersions() &&
      !isHeld() &&
      !isNeeded(),
    slice() {
      if (!store().hasOldVersions() || rest !== undefined || isHeld()) return
      if (isNeeded()) return wake()
      slicesOfEntries = 0
      const startMs = nowMs()
      engine.applyBatch(group, appliedIndex, (writer) => {
        workSlice(nowMs, SLICE, () => store().removeOldVersions(RECORDS_PER_STEP, writer))
      })
      tell()
      if (!store().hasOldVersions()) return
      const endMs = nowMs()
      if (endMs - writtenMs > CLIENTS_WRITE_MS) return wake()
      const restMs = Math.min(MAX_PAUSE_MS, Math.max(1, (endMs - startMs) * PAUSE_FACTOR))
      rest = world.clock.setTimer(restMs, () => {
        rest = undefined
        wake()
      })
    },
    whenRemoved(revision, callback) {
      if (isClosed) return callback()
      waiting = [...waiting, { revision, callback }]
      tell()
    },
    close() {
      isClosed = true
      rest?.cancel()
      const left = waiting
      waiting = []
      for (const { callback } of left) callback()
    },
  }
}
