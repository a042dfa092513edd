/** The interface of the watch hub (`watch-hub.ts`). */
import type { Result } from '../../platform/base/index.ts'
import type { MvccStore } from './store.ts'
import type { WrittenChange } from './write.ts'
import type { WatchEvent } from './watch-event.ts'
import type { WatchedRange } from './watch-group.ts'

export type WatchSpec = WatchedRange & {
  /** The first revision to watch. 0 means from the next change on. */
  readonly startRevision: number
  /** The watch id that the client requests; 0 lets the server assign one. */
  readonly watchId: number
  readonly noPut: boolean
  readonly noDelete: boolean
}

/** Receives the events of one watch stream, which serves any number of watchers. */
export interface WatchSink {
  /**
   * Delivers at least one event: all changes up to `revision` that the watcher had not received. If it returns false,
   * it has accepted these events but gets no more until `resume`.
   */
  onEvents(watchId: number, events: readonly WatchEvent[], revision: number): boolean
  /**
   * Sends more of the watch events that the sink accepted before backpressure; returns false if blocked again. Called
   * from `WatchHub.turn`, because events may read the store.
   */
  onRest?(): boolean
  /**
   * Called after a compaction, once all of the stream's watchers have caught up to `revision`. A client that learns
   * this revision can resume from it on any server.
   */
  onCompaction?(revision: number): void
  /**
   * Cancels a watcher whose next revision is compacted. As in etcd, its id stays reserved until the client cancels it;
   * a stream keeps at most `MAX_COMPACTED_IDS` such ids.
   */
  onCompacted(watchId: number, compactedRevision: number): void
  /** Reports, after `whenSynced`, that all of the stream's watchers have caught up to `revision`. */
  onSynced(revision: number): void
}

export interface WatchStream {
  /** Starts a watcher and returns its id. Failures: invalid-request with etcd's own text, too-many-requests. */
  create(spec: WatchSpec): Result<number>
  /** Cancels a watcher. Returns false if there is none with this id. */
  cancel(watchId: number): boolean
  /** Whether the watcher has received everything up to the store's revision. */
  isSynced(watchId: number): boolean
  /**
   * Requests an `onSynced` call for when all watchers of the stream have caught up to the store's revision, and that is
   * at least `minRevision`. Pending requests merge into the one that is due first.
   */
  whenSynced(minRevision?: number): void
  /**
   * Ends backpressure on the watch stream. With `hasRest`, the sink first flushes the events that it has already
   * accepted.
   */
  resume(hasRest?: boolean): void
  close(): void
}

export type WatchStats = {
  readonly watchers: number
  readonly behind: number
  readonly streams: number
  /** Events that wait to be sent to synced watchers. */
  readonly pending: number
  /** Watch events sent since startup. An event for three watchers counts as three. */
  readonly sent: number
  /** Keys put and deleted since startup, watched or not. */
  readonly puts: number
  readonly deletes: number
}

export interface WatchHub {
  open(sink: WatchSink): WatchStream
  /**
   * Buffers a write's changes for watchers. Call it for each write of the store, in order and before the next `turn`.
   */
  record(changes: readonly WrittenChange[]): void
  /** Switches to the store restored from a snapshot. Each watcher then gets its missed changes or a compacted error. */
  replaced(store: MvccStore): void
  /**
   * Whether unblocked watchers still need compacted changes, so removal of old versions should wait: they may be behind
   * only on other keys. True for a bounded number of turns.
   */
  needsHistory(): boolean
  /** Delivers pending watch events; returns true if more remain. Must not be called during a snapshot install. */
  turn(): boolean
  stats(): WatchStats
}
