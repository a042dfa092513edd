/**
 * Removes the versions that compaction has hidden, in slices between clients' requests.
 *
 * Promises: (1) a slice takes some milliseconds; (2) while clients write, removal pauses after each slice, so that
 * writes wait only briefly; (3) removal comes to its end, however busy the server is.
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
 * For this long after a write, removal pauses after each slice. The pause is a multiple of the time that the slice
 * took, which is longer on a busy machine.
 */
const CLIENTS_WRITE_MS = 100
const RESTS_PER_SLICE = 6
/**
 * The limit of the pause. On a machine that is so busy that a slice takes ten times as long, removal must still come to
 * its end.
 */
const LONGEST_REST_MS = 25
/** After this many slices of entries one slice of removal runs, even if more entries wait. */
const SLICES_OF_ENTRIES = 8

export type OldVersionsContext = {
  readonly world: World
  readonly group: ReplicaOptions['group']
  readonly engine: Engine
  readonly store: () => MvccStore
  readonly appliedIndex: () => LogIndex
  /** Whether watchers still read old versions, for a short time. */
  readonly isNeeded: () => boolean
  /** Whether a cut needs old versions. The end of a cut is applied, which causes another turn. */
  readonly isHeld: () => boolean
  /** Asks for another turn. */
  readonly wake: () => void
}

export interface OldVersions {
  /** Lets removal pause for a while in favour of clients. Call it when entries are being applied. */
  onWrite(): void
  /** Tells whether removal has waited long enough while entries were applied. */
  isDue(): boolean
  /** Removes some versions, unless removal is pausing. Asks for another turn if more are left. */
  slice(): void
  /**
   * Calls back once all versions that compaction at `revision` hides have been removed here and their removal is on
   * disk. It also calls back when the replica closes.
   */
  whenRemoved(revision: number, callback: () => void): void
  /** Calls the callbacks that are due. Call it after a snapshot, which may have replaced the store. */
  tell(): void
  close(): void
}

export function createOldVersions(context: OldVersionsContext): OldVersions {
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
    tell,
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
      const restMs = Math.min(LONGEST_REST_MS, Math.max(1, (endMs - startMs) * RESTS_PER_SLICE))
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
