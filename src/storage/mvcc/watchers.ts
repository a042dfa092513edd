/**
 * The watch hub's state, and watcher transitions between `synced`, `behind` and `held`. `watch-hub.ts` has the API;
 * `watch-delivery.ts` sends events.
 */
import type { CompactionNotices } from './compaction-notices.ts'
import type { MvccStore } from './store.ts'
import type { WatchEvent } from './watch-event.ts'
import type { WatchedRange, WatchGroup } from './watch-group.ts'
import type { WatchSink } from './watch-types.ts'

export type Watcher = {
  readonly stream: Stream
  readonly id: number
  readonly range: WatchedRange
  readonly noPut: boolean
  readonly noDelete: boolean
  /** Whether the watcher's start revision was already compacted when it was created. */
  readonly isLate: boolean
  /**
   * The first revision that the watcher has not received. For a synced watcher only a lower bound: it also has
   * everything delivered to synced watchers (`Hub.told`).
   */
  next: number
  /**
   * `behind`: the watcher is catching up from history. `held`: behind, and its stream is under backpressure. `over`:
   * cancelled.
   */
  state: 'synced' | 'behind' | 'held' | 'over'
}

export type Stream = {
  readonly sink: WatchSink
  readonly watchers: Map<number, Watcher>
  /** Ids of watchers cancelled by compaction. */
  readonly compacted: Set<number>
  readonly held: Set<Watcher>
  isBlocked: boolean
  nextId: number
}

export type Hub = {
  /** The watched MVCC store. Replaced when a snapshot is installed. */
  store: MvccStore
  /** Schedules the delivery of pending watch events (`WatchHub.turn`). */
  readonly wake: () => void
  readonly streams: Set<Stream>
  /** Watch streams that asked to be notified (`onSynced`) once they have caught up, and from which revision on. */
  readonly awaiting: Map<Stream, number>
  /** Watch streams that were unblocked and must first flush the events they had already accepted. */
  readonly unfinished: Set<Stream>
  readonly compactionNotices: CompactionNotices<Stream>
  readonly synced: WatchGroup<Watcher>
  /** Unsynced watchers on unblocked streams, longest-waiting first. */
  readonly behind: Set<Watcher>
  /** Events that synced watchers have not received yet. */
  fresh: WatchEvent[]
  freshBytes: number
  /** Synced watchers have received everything up to this revision. */
  deliveredRevision: number
  /** Watch metrics: current watchers, and events sent, puts and deletes since startup. */
  watchers: number
  sent: number
  puts: number
  deletes: number
}

/** Marks a watcher as unsynced, to catch up from history starting at revision `next`. */
export function markUnsynced({ synced, behind }: Hub, watcher: Watcher, next: number): void {
  synced.delete(watcher)
  watcher.next = next
  if (watcher.stream.isBlocked) hold(watcher)
  else {
    watcher.state = 'behind'
    behind.add(watcher)
  }
}

/** Drops the buffered events; synced watchers then read them from history. */
export function markAllUnsynced(hub: Hub): void {
  const { revision } = hub.store
  for (const watcher of Array.from(hub.synced.all())) {
    const next = Math.max(watcher.next, hub.deliveredRevision + 1)
    if (next <= revision) markUnsynced(hub, watcher, next)
  }
  hub.fresh = []
  hub.freshBytes = 0
  hub.deliveredRevision = revision
}

/** Parks an unsynced watcher until its stream accepts events again. */
export function hold(watcher: Watcher): void {
  watcher.state = 'held'
  watcher.stream.held.add(watcher)
}

/** Unblocks a stream and resumes its parked watchers. */
export function release({ behind }: Hub, stream: Stream): void {
  stream.isBlocked = false
  for (const watcher of stream.held) {
    watcher.state = 'behind'
    behind.add(watcher)
  }
  stream.held.clear()
}

/** Removes a watcher from the hub. The caller must also remove it from `stream.watchers`. */
export function removeWatcher(hub: Hub, watcher: Watcher): void {
  hub.synced.delete(watcher)
  hub.behind.delete(watcher)
  watcher.stream.held.delete(watcher)
  watcher.state = 'over'
  hub.watchers--
}
