/**
 * The watchers of one space. *Synced* watchers get each turn's changes in one batch. Unsynced (`behind`) watchers catch
 * up from the revision index in shared time slices.
 *
 * Guarantees: (1) a watcher gets every change in its range from its start revision on, once, in revision order, with
 * each revision's changes together; (2) under backpressure only watcher positions are kept, and the stream catches up
 * from history; (3) a watcher overtaken by compaction is notified and cancelled; (4) no event is sent from inside
 * `create` or `record`; (5) a turn sends about `MAX_DELIVERIES_PER_TURN` events and reads about `MAX_CHANGES_PER_SLICE`
 * changes or `MAX_SLICE_BYTES`, finishing the last revision. Never: drops an event for a slow client; reads a clock.
 * Source: etcd 3.4 `mvcc/watchable_store.go`, `mvcc/watcher.go`.
 */
import { compareBytes, err, failure, ok, type Result } from '../../platform/base/index.ts'
import { CompactionNotices } from './compaction-notices.ts'
import { MAX_CHANGES_PER_SLICE, MAX_SLICE_BYTES, MAX_WATCHERS } from './limits.ts'
import type { MvccStore } from './store.ts'
import type { WrittenChange } from './write.ts'
import { encodedKeyValue, isTombstone, storedMain } from './version-encoding.ts'
import { earlierValue, deliverToSynced, deliverHistory } from './watch-delivery.ts'
import { WatchEvent } from './watch-event.ts'
import { isUnbounded, WatchGroup } from './watch-group.ts'
import type { WatchHub, WatchSink, WatchSpec, WatchStats, WatchStream } from './watch-types.ts'
import {
  markAllUnsynced,
  removeWatcher,
  markUnsynced,
  type Hub,
  release,
  type Stream,
  type Watcher,
} from './watchers.ts'

/** Previous values above this size are not retained; they are re-read if a watcher wants `prev_kv`. */
const MAX_KEPT_BYTES = 16_384

/** etcd's messages for a rejected watch, which it sends in the watch response rather than as a gRPC error. */
const EMPTY_RANGE = 'mvcc: watcher range is empty'
const DUPLICATE_ID = 'mvcc: duplicate watch ID provided on the WatchStream'

/** Creates the watch hub of a store. It calls `wake` when events are pending and its `turn` should run. */
export function createWatchHub(store: MvccStore, wake: () => void): WatchHub {
  const hub: Hub = {
    store,
    wake,
    streams: new Set(),
    awaiting: new Map(),
    unfinished: new Set(),
    compactionNotices: new CompactionNotices(store.compactedRevision),
    synced: new WatchGroup(),
    behind: new Set(),
    fresh: [],
    freshBytes: 0,
    deliveredRevision: store.revision,
    watchers: 0,
    sent: 0,
    puts: 0,
    deletes: 0,
  }
  return {
    open: (sink) => open(hub, sink),
    record: (changes) => record(hub, changes),
    replaced(next) {
      hub.store = next
      markAllUnsynced(hub)
    },
    needsHistory: () => needsHistory(hub),
    turn: () => turn(hub),
    stats: () => statsOf(hub),
  }
}

function open(hub: Hub, sink: WatchSink): WatchStream {
  const stream: Stream = {
    sink,
    watchers: new Map(),
    compacted: new Set(),
    held: new Set(),
    isBlocked: false,
    nextId: 0,
  }
  hub.streams.add(stream)
  return {
    create: (spec) => create(hub, stream, spec),
    cancel(watchId) {
      const watcher = stream.watchers.get(watchId)
      if (watcher === undefined) return stream.compacted.delete(watchId)
      removeWatcher(hub, watcher)
      stream.watchers.delete(watchId)
      return true
    },
    isSynced(watchId) {
      const watcher = stream.watchers.get(watchId)
      return watcher !== undefined && isCaughtUp(hub, watcher)
    },
    whenSynced(minRevision = 0) {
      hub.awaiting.set(stream, Math.min(minRevision, hub.awaiting.get(stream) ?? minRevision))
      hub.wake()
    },
    resume(hasRest = false) {
      if (!stream.isBlocked || !hub.streams.has(stream)) return
      if (hasRest) hub.unfinished.add(stream)
      else release(hub, stream)
      if (hasRest || hub.behind.size > 0 || hub.compactionNotices.isWaiting) hub.wake()
    },
    close: () => close(hub, stream),
  }
}

function create(hub: Hub, stream: Stream, spec: WatchSpec): Result<number> {
  const { key, rangeEnd, watchId, startRevision, noPut, noDelete } = spec
  const { revision, compactedRevision } = hub.store
  if (rangeEnd.length > 0 && !isUnbounded(rangeEnd) && compareBytes(key, rangeEnd) >= 0)
    return err(failure('invalid-request', EMPTY_RANGE))
  const isTaken = (id: number): boolean => stream.watchers.has(id) || stream.compacted.has(id)
  if (watchId !== 0 && isTaken(watchId)) return err(failure('invalid-request', DUPLICATE_ID))
  if (hub.watchers >= MAX_WATCHERS)
    return err(failure('too-many-requests', `this server has ${MAX_WATCHERS} watches and takes no more`))
  let id = watchId
  if (id === 0) {
    while (isTaken(stream.nextId)) stream.nextId++
    id = stream.nextId++
  }
  const next = startRevision === 0 ? revision + 1 : startRevision
  const isLate = next < compactedRevision
  const watcher: Watcher = { stream, id, range: { key, rangeEnd }, noPut, noDelete, isLate, next, state: 'synced' }
  stream.watchers.set(id, watcher)
  hub.watchers++
  if (next > revision) hub.synced.add(watcher)
  else {
    markUnsynced(hub, watcher, next)
    hub.wake()
  }
  return ok(id)
}

function close(hub: Hub, stream: Stream): void {
  if (!hub.streams.delete(stream)) return
  hub.awaiting.delete(stream)
  hub.unfinished.delete(stream)
  hub.compactionNotices.forget(stream)
  for (const watcher of stream.watchers.values()) removeWatcher(hub, watcher)
  stream.watchers.clear()
}

function record(hub: Hub, changes: readonly WrittenChange[]): void {
  for (const { stored } of changes) {
    if (isTombstone(stored)) hub.deletes++
    else hub.puts++
  }
  if (hub.synced.size === 0) return
  const { fresh } = hub
  for (const { main, key, stored, before } of changes) {
    // Changes that no watcher wants must not fill the backlog, or a busy server would read them all again.
    if (!hub.synced.covers(key)) continue
    const kv = isTombstone(stored) ? undefined : encodedKeyValue(stored)
    const event = new WatchEvent(
      main,
      key,
      kv,
      pairBefore(main, before, () => earlierValue(hub, key, main)),
    )
    fresh.push(event)
    hub.freshBytes += event.sizeBytes
  }
  // Drop a large backlog of watch events: re-reading them from the store is cheaper than keeping them in memory.
  if (fresh.length > MAX_CHANGES_PER_SLICE || hub.freshBytes > MAX_SLICE_BYTES) markAllUnsynced(hub)
}

/** Returns a lazy reader of a change's previous KeyValue, without retaining large values. */
function pairBefore(
  main: number,
  before: Uint8Array | undefined,
  earlier: () => Uint8Array | undefined,
): () => Uint8Array | undefined {
  if (before === undefined) return () => undefined
  // Read `prev_kv` from the store if it is large, or if the same transaction changed the key before: etcd sends the
  // pre-transaction value.
  if (before.length > MAX_KEPT_BYTES || storedMain(before) === main) return earlier
  return isTombstone(before) ? () => undefined : () => encodedKeyValue(before)
}

function turn(hub: Hub): boolean {
  const { store, compactionNotices } = hub
  compactionNotices.beginTurn(store.compactedRevision, hub.streams)
  flushPending(hub)
  if (hub.fresh.length > 0) deliverToSynced(hub)
  else hub.deliveredRevision = store.revision
  if (hub.behind.size > 0) deliverHistory(hub)
  for (const [stream, minRevision] of hub.awaiting) {
    if (store.revision < minRevision || !isSynced(hub, stream)) continue
    hub.awaiting.delete(stream)
    stream.sink.onSynced(store.revision)
  }
  compactionNotices.notify(
    (stream) => isSynced(hub, stream),
    ({ sink }) => sink.onCompaction?.(store.revision),
  )
  return hub.fresh.length > 0 || hub.behind.size > 0
}

function flushPending(hub: Hub): void {
  for (const stream of Array.from(hub.unfinished)) {
    hub.unfinished.delete(stream)
    if (stream.sink.onRest?.() !== false) release(hub, stream)
  }
}

/** Whether all watchers of a stream have received every event up to the store's revision. */
function isSynced({ fresh }: Hub, stream: Stream): boolean {
  if (stream.isBlocked || fresh.length > 0) return false
  for (const { state } of stream.watchers.values()) if (state !== 'synced') return false
  return true
}

function isCaughtUp({ fresh }: Hub, watcher: Watcher): boolean {
  return watcher.state === 'synced' && fresh.length === 0 && !watcher.stream.isBlocked
}

function needsHistory({ store, compactionNotices, behind }: Hub): boolean {
  if (!compactionNotices.inGracePeriod(store.compactedRevision)) return false
  for (const { next, isLate } of behind) if (!isLate && next < store.compactedRevision) return true
  return false
}

function statsOf({ streams, behind, fresh, watchers, sent, puts, deletes }: Hub): WatchStats {
  let waiting = behind.size
  for (const stream of streams) waiting += stream.held.size
  return { watchers, behind: waiting, streams: streams.size, pending: fresh.length, sent, puts, deletes }
}
