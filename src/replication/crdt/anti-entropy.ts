/**
 * Pull-based anti-entropy: sends each peer a sync request with the local version vector, and the next one once the
 * response is durable. `anti-entropy-responder.ts` is the responding side.
 */
import type { MemberId } from '../../platform/base/index.ts'
import type { Change, VersionVector } from '../../protocol/wire/index.ts'
import type { SyncResponder } from './anti-entropy-responder.ts'
import type { FullSyncSender } from './full-sync-sender.ts'
import type { Draft } from './draft.ts'
import type { RoundTrips } from './round-trips.ts'
import { scheduleOnce, type CrdtState } from './state.ts'
import { covers, union } from './version-vector.ts'
import type { Writes } from './writes.ts'

/** After applying changes, send all peers the new version vector within this time, to avoid duplicates. */
const REFRESH_MS = 100
/** Delay before resending a sync request after a full send buffer or an unusable response. */
const RETRY_MS = 1_000
/**
 * Grace period before dropping a deleted peer. A new replica on the same server may send a sync request before the
 * local catalogue lists it, and must not be mistaken for the deleted one.
 */
const FORGET_MS = 15_000

const EMPTY_VECTOR: ReadonlyMap<bigint, number> = new Map()

export interface AntiEntropy {
  /** Reconciles with the peer list: sends sync requests to new peers and drops removed ones. */
  updatePeers(): void
  /** Sends new sync requests after a full-state merge: at once on success, otherwise after a delay. */
  onFullSyncEnd(isMerged: boolean): void
  onSyncRequest(from: MemberId, vector: VersionVector): void
  /** Records that the peer acknowledged our full-state transfer, so it will send a new sync request itself. */
  onMore(from: MemberId): void
  onChanges(from: MemberId, changes: readonly Change[]): void
  onUp(peer: MemberId): void
  onDown(peer: MemberId): void
  /** Whether every peer has reported a version vector that covers `vector`. */
  isKnownToAll(vector: VersionVector): boolean
  /**
   * Sends a sync request to every peer, including those that contacted this replica but are not in the catalogue yet.
   */
  requestFromAll(): void
  /** The same after a delay, for a response that was discarded. */
  requestLater(): void
  hasAllOf(peer: MemberId): boolean
  /** Whether the given peers together have every write that is durable on this replica. */
  isHeldBy(peers: readonly MemberId[]): boolean
}

export type AntiEntropyContext = {
  readonly state: CrdtState
  readonly writes: Pick<Writes, 'add'>
  readonly responder: SyncResponder
  readonly fullSyncSender: Pick<FullSyncSender, 'predatesTransfer'>
  readonly roundTrips: RoundTrips
  /** Whether a full-state transfer from this peer is being merged. */
  readonly isMerging: (from: MemberId) => boolean
}

export function createAntiEntropy(context: AntiEntropyContext): AntiEntropy {
  const { state, writes, responder, fullSyncSender, roundTrips, isMerging } = context
  const { world, peers, send } = state.environment
  /** Last reported version vector of each connected peer. */
  const peerVectors = new Map<MemberId, VersionVector>()
  const requested = new Set<MemberId>()
  /** Peers whose sync request is deferred because they sent it before our full-state transfer reached them. */
  const deferred = new Set<MemberId>()
  /** Peers whose deltas are being written to the local log. */
  const storing = new Set<MemberId>()
  const removedPeers = new Set<MemberId>()
  /** The peers at the last `updatePeers`. */
  let listedPeers = new Set<MemberId>()

  const requestFrom = (peer: MemberId): void => {
    // A new sync request would restart the peer's response, so a long full-state transfer would never complete.
    if (storing.has(peer) || isMerging(peer)) return
    const outcome = send(peer, { type: 'ask', vector: state.vector })
    if (outcome === 'sent') {
      requested.add(peer)
      roundTrips.measure(peer)
    }
    if (outcome === 'full') scheduleOnce(state, 'ask again', RETRY_MS, requestFromAll)
  }
  const requestFromAll = (): void => {
    // A peer that sent a sync request may not be in the local catalogue yet.
    for (const peer of new Set([...peers(), ...peerVectors.keys()])) requestFrom(peer)
  }
  /** Drops replicas that were deleted before catching up, so that they do not hold back log compaction. */
  const forgetRemovedPeers = (): void => {
    const currentPeers = new Set(peers())
    for (const peer of removedPeers) if (!currentPeers.has(peer)) responder.forget(peer)
    removedPeers.clear()
  }
  /** Retries the deferred sync requests of peers that still have not acknowledged our full-state transfer. */
  const retryDeferred = (): void => {
    for (const peer of Array.from(deferred)) antiEntropy.onSyncRequest(peer, peerVectors.get(peer) ?? EMPTY_VECTOR)
  }

  const antiEntropy: AntiEntropy = {
    updatePeers() {
      const currentPeers = new Set(peers())
      for (const peer of listedPeers) {
        if (currentPeers.has(peer)) continue
        responder.suspend(peer, peerVectors.get(peer) ?? EMPTY_VECTOR)
        removedPeers.add(peer)
      }
      listedPeers = currentPeers
      for (const peer of currentPeers) responder.resume(peer)
      for (const peer of requested) {
        if (currentPeers.has(peer)) continue
        requested.delete(peer)
        peerVectors.delete(peer)
        removedPeers.add(peer)
      }
      if (removedPeers.size > 0) scheduleOnce(state, 'forget', FORGET_MS, forgetRemovedPeers)
      for (const peer of currentPeers) {
        if (requested.has(peer)) continue
        // The recorded version vector may belong to an earlier replica on the same server.
        peerVectors.delete(peer)
        requestFrom(peer)
      }
    },
    onFullSyncEnd(isMerged) {
      if (!isMerged) return scheduleOnce(state, 'ask again', RETRY_MS, requestFromAll)
      requestFromAll()
      return responder.onFullSyncMerged()
    },
    onSyncRequest(from, vector) {
      const before = peerVectors.get(from)
      peerVectors.set(from, vector)
      // A first or regressed version vector means that the peer is a fresh replica, unaware of earlier sync messages.
      const isNew = before === undefined || !covers(vector, before)
      if (!isNew && fullSyncSender.predatesTransfer(from, vector)) {
        deferred.add(from)
        return scheduleOnce(state, 'look again', RETRY_MS, retryDeferred)
      }
      deferred.delete(from)
      if (isNew) requestFrom(from)
      responder.onSyncRequest(from, vector)
    },
    onMore: (from) => void deferred.delete(from),
    onChanges(from, changes) {
      const peerVector = union(peerVectors.get(from) ?? EMPTY_VECTOR, newestOf(changes))
      peerVectors.set(from, peerVector)
      responder.onPeerVector(from, peerVector)
      storing.add(from)
      let hasGap = false
      const sizeBytes = sizeOfChanges(changes)
      const make = (draft: Draft): readonly Change[] => {
        const accepted: Change[] = []
        for (const change of changes) {
          const outcome = draft.take(change)
          hasGap = outcome === 'gap'
          if (hasGap) break
          if (outcome === 'new') accepted.push(change)
        }
        return accepted
      }
      writes.add({
        sizeBytes,
        make,
        done({ ok }) {
          storing.delete(from)
          if (state.isClosed) return
          if (hasGap) world.diagnostics.log('error', 'copy-not-understood', { from, message: 'changes are missing' })
          if (!ok || hasGap) return scheduleOnce(state, 'ask again', RETRY_MS, requestFromAll)
          requestFrom(from)
          return scheduleOnce(state, 'refresh', REFRESH_MS, requestFromAll)
        },
      })
    },
    onUp: (peer) => (peers().includes(peer) ? requestFrom(peer) : undefined),
    onDown(peer) {
      peerVectors.delete(peer)
      requested.delete(peer)
      deferred.delete(peer)
      responder.onDown(peer)
    },
    requestFromAll,
    requestLater: () => scheduleOnce(state, 'ask again', RETRY_MS, requestFromAll),
    hasAllOf(peer) {
      const peerVector = peerVectors.get(peer)
      return peerVector !== undefined && covers(state.vector, peerVector)
    },
    isKnownToAll: (vector) => peers().every((peer) => covers(peerVectors.get(peer) ?? EMPTY_VECTOR, vector)),
    isHeldBy(holders) {
      const peerVector = holders.reduce(
        (merged, peer) => union(merged, peerVectors.get(peer) ?? EMPTY_VECTOR),
        EMPTY_VECTOR,
      )
      return covers(peerVector, state.vector)
    },
  }
  return antiEntropy
}

/** Returns the highest sequence number per actor. The sender of a change also has that actor's earlier writes. */
export function newestOf(changes: readonly Change[]): VersionVector {
  const newest = new Map<bigint, number>()
  for (const { dot } of changes) newest.set(dot.run, Math.max(dot.number, newest.get(dot.run) ?? 0))
  return newest
}

export const sizeOfChanges = (changes: readonly Change[]): number =>
  changes.reduce((sum, change) => sum + sizeOf(change), 0)

function sizeOf({ cell, replaces, effect }: Change): number {
  return 64 + cell.length + 16 * replaces.length + (effect.type === 'put' ? effect.bytes.length : 0)
}
