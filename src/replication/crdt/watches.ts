/**
 * Watches on a CRDT replica. Events carry each changed entry's current values, so a slow watcher may skip intermediate
 * values but always gets the latest.
 *
 * Guarantees: (1) a watcher caught up to a version vector has the same state as a replica with that vector; (2) it can
 * resume from that vector on any replica, and is reset if the replica lacks some of those writes or its log lacks later
 * ones; (3) for a blocked watcher at most `MAX_DIRTY` keys are buffered, and beyond that only its log position.
 * Never: calls a watcher before `open` has returned.
 */
import { err, failure, ok, type LogIndex, type Result } from '../../platform/base/index.ts'
import type { CrdtEntry, VersionVector } from '../../protocol/wire/index.ts'
import type { Draft } from './draft.ts'
import type { CrdtState, LogPosition } from './state.ts'
import { covers } from './version-vector.ts'
import { createWatchedPrefixes } from './watched-prefixes.ts'
import { createWatchCatchUp, isIdle, type Watcher } from './watch-catch-up.ts'
import type { Watching, WatchSink, WatchSpec } from './watch-types.ts'

const MAX_WATCHERS = 10_000
/** Limit on watchers notified synchronously per log entry. The rest catch up from the log in later turns. */
const MAX_NOTIFIED_PER_ENTRY = 1_000
const MAX_DIRTY = 256
/** How long a resumed watch waits for writes that it saw on another replica, before it is reset. */
const RESUME_TIMEOUT_MS = 1_000
/** Idle watchers get a progress notification each time the log grows by this fraction of `keepEntries`. */
const PROGRESS_FRACTION = 1 / 8

export interface Watches {
  /** Opens a watch. Failure: too-many-requests. */
  open(spec: WatchSpec, sink: WatchSink): Result<Watching>
  /** Notifies watchers of a stored log entry. */
  onStored(draft: Pick<Draft, 'cells' | 'vector'>, index: LogIndex): void
  /**
   * Resumes watches after a full-state merge. `isOther`: the merge replaced the replica's state, so all watches are
   * reset.
   */
  onStateReplaced(wasReplaced: boolean): void
  close(): void
}

/**
 * Watches must not read the replica's state while a full-state merge replaces it (`isReplacing`); call `replaced`
 * afterwards.
 */
export function createWatches(state: CrdtState, isReplacing: () => boolean): Watches {
  const { options, environment } = state
  const { world, engine } = environment
  const watchers = new Set<Watcher>()
  const waiting = new Set<Watcher>()
  const prefixes = createWatchedPrefixes<Watcher>()
  const progressEvery = Math.max(1, Math.floor(options.keepEntries * PROGRESS_FRACTION))
  /** The last log entry dispatched to watchers. */
  let position: LogPosition = { index: engine.appliedIndex(options.group), vector: state.vector }
  const catchUp = createWatchCatchUp({ state, isReplacing, position: () => position })

  const resumeFrom = (watcher: Watcher, after: VersionVector): void => {
    if (!covers(position.vector, after)) {
      watcher.isWaiting = true
      waiting.add(watcher)
      watcher.timer ??= world.clock.setTimer(RESUME_TIMEOUT_MS, () => restart(watcher))
      return
    }
    stopWaiting(watcher)
    if (!covers(after, state.floor.vector)) return catchUp.restart(watcher)
    const start = state.marks.findLast(({ vector }) => covers(after, vector)) ?? state.floor
    watcher.gap = { index: start.index, vector: after }
    return catchUp.wake(watcher)
  }
  const stopWaiting = (watcher: Watcher): void => {
    waiting.delete(watcher)
    watcher.isWaiting = false
    watcher.timer?.cancel()
  }
  const restart = (watcher: Watcher): void => {
    stopWaiting(watcher)
    if (!state.isClosed) catchUp.restart(watcher)
  }

  /** Sends or buffers changes for a watcher. Returns false if it must catch up from the log instead. */
  const notify = (watcher: Watcher, entries: readonly CrdtEntry[], isOverLimit: boolean): boolean => {
    if (watcher.isWaiting || watcher.gap !== undefined) return true
    if (isIdle(watcher)) {
      if (!isOverLimit) catchUp.deliver(watcher, entries)
      return !isOverLimit
    }
    catchUp.markDirty(watcher, entries)
    return watcher.dirty.size <= MAX_DIRTY
  }

  return {
    open(spec, sink) {
      if (watchers.size >= MAX_WATCHERS)
        return err(failure('too-many-requests', `this replica has ${MAX_WATCHERS} watches, and takes no more`))
      const watcher: Watcher = {
        spec,
        sink,
        dirty: new Map(),
        scan: undefined,
        gap: undefined,
        timer: undefined,
        isWaiting: false,
        isReading: false,
        isBlocked: false,
        isClosed: false,
        pendingNotice: 'vector',
      }
      watchers.add(watcher)
      prefixes.add(watcher, spec.prefixes)
      if (spec.after !== undefined) resumeFrom(watcher, spec.after)
      else if (spec.withExisting) catchUp.restart(watcher)
      else catchUp.wake(watcher)
      return ok({
        resume() {
          watcher.isBlocked = false
          catchUp.wake(watcher)
        },
        close() {
          watcher.isClosed = true
          stopWaiting(watcher)
          if (watchers.delete(watcher)) prefixes.remove(watcher, spec.prefixes)
        },
      })
    },
    onStored(draft, index) {
      const before = position
      position = { index, vector: draft.vector }
      if (watchers.size === 0) return
      for (const watcher of waiting) if (watcher.spec.after !== undefined) resumeFrom(watcher, watcher.spec.after)
      const changed = prefixes.match(draft.cells)
      let notified = 0
      for (const [watcher, entries] of changed) {
        if (notify(watcher, entries, ++notified > MAX_NOTIFIED_PER_ENTRY)) continue
        watcher.gap = before
        catchUp.wake(watcher)
      }
      if (index % progressEvery !== 0) return
      for (const watcher of watchers) if (isIdle(watcher) && !changed.has(watcher)) catchUp.deliver(watcher, [])
    },
    onStateReplaced(wasReplaced) {
      if (wasReplaced) position = { index: engine.appliedIndex(options.group), vector: state.vector }
      for (const watcher of watchers) if (wasReplaced) restart(watcher)
      catchUp.resume()
    },
    close() {
      const why = failure('stopping', 'the watch was closed: this replica is closing')
      for (const watcher of watchers) {
        watcher.timer?.cancel()
        watcher.isClosed = true
        watcher.sink.end(why)
      }
      watchers.clear()
    },
  }
}
