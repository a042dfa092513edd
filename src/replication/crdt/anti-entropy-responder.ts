/**
 * Answers peers' anti-entropy requests: with deltas in log order, which preserves causal order, or with the full state
 * if the log lacks some. A request is held until there is something to send (long polling), so each peer has at most
 * one response in flight and a slow peer is not overrun.
 */
import { invariant, logIndex, type LogIndex, type MemberId } from '../../platform/base/index.ts'
import type { LogEntry } from '../../storage/wal/index.ts'
import { decodeChanges, type Change, type VersionVector } from '../../protocol/wire/index.ts'
import type { FullSyncSender } from './full-sync-sender.ts'
import type { RoundTrips } from './round-trips.ts'
import { scheduleOnce, type CrdtState } from './state.ts'
import { covers, includes } from './version-vector.ts'

const RESPONSE_BYTES = 262_144
/**
 * Delay before relaying other replicas' changes (at least twice the longest RTT). By then the origin has sent them to
 * every peer it reaches; without the delay, most replicas would receive duplicates.
 */
const RELAY_MS = 250
/**
 * Relay delay after a full-state merge (at least six RTTs). The merged changes are not in the log, so relaying them
 * early would force distant peers into a cascade of full-state transfers.
 */
const RELAY_AFTER_FULL_SYNC_MS = 3_000
/** Retry delay for a full-state transfer when the engine cannot open another snapshot. */
const RETRY_MS = 1_000

export interface SyncResponder {
  /** Handles a sync request: responds as soon as there are changes that the peer's version vector lacks. */
  onSyncRequest(from: MemberId, vector: VersionVector): void
  /** Advances the version vector of a peer's pending sync request. */
  onPeerVector(from: MemberId, vector: VersionVector): void
  /** Replicates new changes: local writes at once, other replicas' after the relay delay. */
  onStored(hasOwn: boolean): void
  /** Relays the changes gained in a full-state merge to other peers, after `RELAY_AFTER_FULL_SYNC_MS`. */
  onFullSyncMerged(): void
  onDown(peer: MemberId): void
  onDrain(peer: MemberId): void
  /**
   * Withholds the full state from a peer that the catalogue has dropped, until it asks or is listed again. A deleted
   * replica never acknowledges a transfer, which would keep one of the few snapshots from the other peers.
   */
  suspend(peer: MemberId, vector: VersionVector): void
  resume(peer: MemberId): void
  /** Drops a deleted replica, so that it no longer holds back log compaction. */
  forget(peer: MemberId): void
}

export function createSyncResponder(
  state: CrdtState,
  fullSyncSender: FullSyncSender,
  roundTrips: RoundTrips,
): SyncResponder {
  const { options, environment } = state
  const { log, engine, send } = environment
  /** Pending sync requests: each peer's version vector. */
  const waiting = new Map<MemberId, VersionVector>()
  /** Peers for which deltas are being read from the local log. */
  const reading = new Set<MemberId>()
  const suspended = new Set<MemberId>()
  /** Version vector of the changes whose relay delay has elapsed. */
  let relayable = state.vector

  /** Schedules the relay of the changes received so far from other replicas. */
  const relay = (delayMs = Math.max(RELAY_MS, 2 * roundTrips.longestMs)): void => {
    const reached = state.vector
    scheduleOnce(state, 'relay', delayMs, () => {
      relayable = reached
      respondToAll()
      if (!covers(relayable, state.vector)) relay()
    })
  }

  const respondToAll = (): void => {
    for (const peer of Array.from(waiting.keys())) respond(peer)
  }

  const respond = (peer: MemberId): void => {
    const peerVector = waiting.get(peer)
    if (peerVector === undefined || reading.has(peer)) return
    const lacksOwn = (state.vector.get(state.run) ?? 0) > (peerVector.get(state.run) ?? 0)
    if (!lacksOwn && covers(peerVector, relayable)) return
    const isCompacted = !covers(peerVector, state.floor.vector)
    // A replica sends its own new writes directly. Send the full state only if the peer still lacks them after the
    // relay delay.
    if (isCompacted && covers(peerVector, relayable)) return
    if (isCompacted) return startFullSync(peer)
    const start = state.marks.findLast(({ vector }) => covers(peerVector, vector)) ?? state.floor
    reading.add(peer)
    return readFrom(peer, logIndex(start.index + 1), peerVector)
  }

  const startFullSync = (peer: MemberId): void => {
    if (suspended.has(peer)) return
    if (fullSyncSender.start(peer)) waiting.delete(peer)
    else scheduleOnce(state, 'answer again', RETRY_MS, respondToAll)
  }

  /** `asked` is the version vector for which the start in the log was chosen. */
  const readFrom = (peer: MemberId, from: LogIndex, requestedVector: VersionVector): void => {
    const last = engine.appliedIndex(options.group)
    if (from > last) return void reading.delete(peer)
    return log.read(options.group, from, last, RESPONSE_BYTES, (entries) => {
      const peerVector = waiting.get(peer)
      if (state.isClosed || peerVector === undefined) return void reading.delete(peer)
      if (!entries.ok) {
        reading.delete(peer)
        return startFullSync(peer)
      }
      // During the read, the peer may have asked for less, or a full-state merge may have added changes that are not in
      // the log. These entries could then arrive before the changes that they follow.
      if (!covers(peerVector, requestedVector) || !covers(peerVector, state.floor.vector)) {
        reading.delete(peer)
        return respond(peer)
      }
      const changes = entries.value.flatMap(changesOf).filter(({ dot }) => !includes(peerVector, dot))
      if (changes.length === 0) return readFrom(peer, logIndex(from + entries.value.length), requestedVector)
      reading.delete(peer)
      // If the send buffer is full, the peer's sync request stays pending and is answered on drain.
      if (send(peer, { type: 'changes', changes }) !== 'full') waiting.delete(peer)
      return undefined
    })
  }

  return {
    onSyncRequest(from, vector) {
      suspended.delete(from)
      waiting.set(from, vector)
      const wasSending = fullSyncSender.end(from)
      // The sync request may have been sent before the cancelled full-state transfer arrived, so restart that transfer.
      if (wasSending && !covers(vector, relayable)) startFullSync(from)
      else respond(from)
    },
    onPeerVector(from, vector) {
      if (waiting.has(from)) waiting.set(from, vector)
    },
    onStored(hasOwn) {
      if (hasOwn) respondToAll()
      relay()
    },
    onFullSyncMerged() {
      state.timers.get('relay')?.cancel()
      state.timers.delete('relay')
      relay(Math.max(RELAY_AFTER_FULL_SYNC_MS, 6 * roundTrips.longestMs))
    },
    onDown(peer) {
      waiting.delete(peer)
      fullSyncSender.onDown(peer)
      // The disconnected peer's last writes may not have reached every replica, and its clients are failing over: relay
      // them now.
      relayable = state.vector
      respondToAll()
    },
    onDrain: respond,
    suspend(peer, vector) {
      suspended.add(peer)
      // The transfer may be to a new replica on that server, which the local catalogue lists only later.
      if (fullSyncSender.end(peer)) waiting.set(peer, vector)
    },
    resume(peer) {
      if (suspended.delete(peer)) respond(peer)
    },
    forget(peer) {
      suspended.delete(peer)
      waiting.delete(peer)
      fullSyncSender.end(peer)
    },
  }
}

export function changesOf({ data }: LogEntry): readonly Change[] {
  const changes = decodeChanges(data)
  invariant(changes.ok, 'changes-decode', () => (changes.ok ? '' : changes.error.message))
  return changes.value
}
