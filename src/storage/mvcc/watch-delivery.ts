/** Delivers a turn's watch events: new ones to synced watchers, a slice of history to unsynced ones. */
import { MAX_CHANGES_PER_SLICE, MAX_COMPACTED_IDS, MAX_DELIVERIES_PER_TURN } from './limits.ts'
import { MAX_SLICE_BYTES, MAX_WATCHERS_PER_SLICE } from './limits.ts'
import { WatchEvent } from './watch-event.ts'
import { WatchGroup } from './watch-group.ts'
import { removeWatcher, markUnsynced, hold, type Hub, type Watcher } from './watchers.ts'

/** A key's previous KeyValue (`prev_kv`) for a change at `main`. Undefined if the prior revision is compacted. */
export function earlierValue({ store }: Hub, key: Uint8Array, main: number): Uint8Array | undefined {
  return main - 1 < store.compactedRevision ? undefined : store.valueAt(key, main - 1)
}

/** The watch events to deliver in this turn, by watcher. */
type Batches = Map<Watcher, WatchEvent[]>

/** Adds the event to the batch of each watcher in the group that wants it, and returns how many do. */
function addEvent(batches: Batches, group: WatchGroup<Watcher>, event: WatchEvent): number {
  let added = 0
  group.match(event.key, (watcher) => {
    const isWanted = event.main >= watcher.next && !(event.kv === undefined ? watcher.noDelete : watcher.noPut)
    if (!isWanted) return
    added++
    const batch = batches.get(watcher)
    if (batch === undefined) batches.set(watcher, [event])
    else batch.push(event)
  })
  return added
}

function deliver(hub: Hub, { stream, id }: Watcher, events: readonly WatchEvent[], revision: number): void {
  hub.sent += events.length
  if (!stream.sink.onEvents(id, events, revision)) stream.isBlocked = true
}

/** Delivers new events to synced watchers, in whole revisions, up to the per-turn limit. */
export function deliverToSynced(hub: Hub): void {
  const { fresh, synced } = hub
  const batches: Batches = new Map()
  let deliveries = 0
  let count = 0
  for (const event of fresh) {
    if (deliveries >= MAX_DELIVERIES_PER_TURN && event.main !== fresh[count - 1]?.main) break
    count++
    deliveries += addEvent(batches, synced, event)
  }
  const last = fresh[count - 1]
  for (let i = 0; i < count; i++) hub.freshBytes -= (fresh[i] as WatchEvent).sizeBytes
  hub.fresh = count === fresh.length ? [] : fresh.slice(count)
  for (const [watcher, events] of batches) {
    // Skip a watcher that was cancelled meanwhile: an event handler may cancel any watcher.
    if (watcher.state !== 'synced') continue
    const [oldest] = events
    if (watcher.stream.isBlocked) markUnsynced(hub, watcher, (oldest as WatchEvent).main)
    else deliver(hub, watcher, events, (events.at(-1) as WatchEvent).main)
  }
  hub.deliveredRevision = hub.fresh.length === 0 || last === undefined ? hub.store.revision : last.main
}

/**
 * Selects the unsynced watchers for one slice of history: the longest-waiting one, and all at or after its revision.
 * Cancels watchers whose revision is compacted.
 */
function selectUnsynced(hub: Hub): Watcher[] {
  const { store, behind } = hub
  const chosen: Watcher[] = []
  let from: number | undefined
  for (const watcher of behind) {
    if (watcher.stream.isBlocked) {
      behind.delete(watcher)
      hold(watcher)
    } else if (watcher.next < (watcher.isLate ? store.compactedRevision : store.historyStart())) {
      cancelCompacted(hub, watcher)
    } else {
      from ??= watcher.next
      if (watcher.next >= from) chosen.push(watcher)
      if (chosen.length === MAX_WATCHERS_PER_SLICE) break
    }
  }
  return chosen
}

function cancelCompacted(hub: Hub, watcher: Watcher): void {
  const { stream, id } = watcher
  removeWatcher(hub, watcher)
  stream.watchers.delete(id)
  const [oldest] = stream.compacted
  if (oldest !== undefined && stream.compacted.size >= MAX_COMPACTED_IDS) stream.compacted.delete(oldest)
  stream.compacted.add(id)
  stream.sink.onCompacted(id, hub.store.compactedRevision)
}

/** Delivers one slice of history to unsynced watchers. Those that catch up become synced. */
export function deliverHistory(hub: Hub): void {
  const chosen = selectUnsynced(hub)
  const [first] = chosen
  if (first === undefined) return
  const { revision } = hub.store
  const { batches, through } = readHistory(hub, chosen, first.next)
  for (const watcher of chosen) {
    if (watcher.state !== 'behind' || watcher.next > through) continue
    const events = batches.get(watcher)
    if (events !== undefined) {
      // Under backpressure the watcher keeps its position and gets these events in a later time slice.
      if (watcher.stream.isBlocked) continue
      deliver(hub, watcher, events, through === revision ? revision : (events.at(-1) as WatchEvent).main)
      // The event handler may have cancelled this watcher.
      if ((watcher.state as Watcher['state']) !== 'behind') continue
    }
    hub.behind.delete(watcher)
    watcher.next = through + 1
    if (through < revision) hub.behind.add(watcher)
    else {
      watcher.state = 'synced'
      hub.synced.add(watcher)
    }
  }
}

/**
 * Reads the history from revision `from` and batches its events for these watchers. `through` is the last revision
 * read.
 */
function readHistory(
  hub: Hub,
  watchers: readonly Watcher[],
  from: number,
): { readonly batches: Batches; readonly through: number } {
  const { store } = hub
  const group = new WatchGroup<Watcher>()
  for (const watcher of watchers) group.add(watcher)
  const batches: Batches = new Map()
  let through = store.revision
  let sizeBytes = 0
  let deliveries = 0
  let count = 0
  let main = 0
  store.visitChanges(Math.max(0, from), store.revision, (change) => {
    const isEnough =
      count >= MAX_CHANGES_PER_SLICE || sizeBytes >= MAX_SLICE_BYTES || deliveries >= MAX_DELIVERIES_PER_TURN
    if (isEnough && change.main !== main) {
      through = main
      return false
    }
    main = change.main
    count++
    const event = new WatchEvent(main, change.key, change.kv, () => earlierValue(hub, change.key, change.main))
    sizeBytes += event.sizeBytes
    deliveries += addEvent(batches, group, event)
    return true
  })
  return { batches, through }
}
