/**
 * External peers: clients that take part in anti-entropy, to replicate the space to another cluster. They are not in
 * the catalogue, so they count for no quorum, lag or staleness bound, and the replica never asks them for changes.
 *
 * A peer exports with `ask` and reads the version vector with `what`. It imports by sending `changes` or `cells`, which
 * the replica applies whole or not at all, and acknowledges with `have` once they are durable.
 */
import { compareBytes, err, failure, ok, type Failure, type MemberId, type Result } from '../../platform/base/index.ts'
import { EXCHANGE_WINDOW, type Change, type CrdtMessage, type VersionVector } from '../../protocol/wire/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import { newestOf, sizeOfChanges } from './anti-entropy.ts'
import type { SyncResponder } from './anti-entropy-responder.ts'
import { isCausallyReady } from './draft.ts'
import type { CellsMessage } from './full-sync-merge.ts'
import type { FullSyncReceiver } from './full-sync-receiver.ts'
import type { FullSyncSender } from './full-sync-sender.ts'
import type { CrdtState } from './state.ts'
import { toLocalExpiryTimes } from './ttl.ts'
import type { ExternalPeer, ExternalSink } from './types.ts'
import { whyInvalid, whyNotImportable } from './validation.ts'
import { covers, union } from './version-vector.ts'
import type { Writes } from './writes.ts'

const MAX_PEERS = 32
/** Limit on the version vector that imports may build up. Every write stores the whole vector. */
const MAX_ACTORS = 65_536
/** A full-state transfer holds an engine snapshot and the log, so a peer may stall it only this long. */
const STALL_MS = 60_000

/** External peers have negative ids, which no member has. */
export const isExternal = (peer: MemberId): boolean => peer < 0n

export interface ExternalPeers {
  /** Failures: too-many-requests, stopping. */
  attach(sink: ExternalSink): Result<ExternalPeer>
  /** Delivers a message of the anti-entropy responder, or of either side of a full-state transfer. */
  send(to: MemberId, message: CrdtMessage): 'sent' | 'down'
  onFullSyncEnd(isMerged: boolean): void
  /** Whether a peer is catching up from a full state. It needs the log since then, or it would start over. */
  readonly needsLog: boolean
  close(): void
}

export type ExternalPeersContext = {
  readonly state: CrdtState
  readonly writes: Pick<Writes, 'add'>
  readonly responder: Pick<SyncResponder, 'onSyncRequest' | 'forget'>
  readonly sender: Pick<FullSyncSender, 'onMore' | 'onDown'>
  readonly receiver: Pick<FullSyncReceiver, 'onCells' | 'onDown' | 'isFrom' | 'whenWhole'>
  /** The sequence number of this replica's last own write. */
  readonly ownWrites: () => number
}

/** A full state that a peer is importing. `last` is its latest message, without the entries. */
type Import = { last: CellsMessage; lastKey: Uint8Array | undefined; taken: number }

type AttachedPeer = {
  readonly id: MemberId
  readonly sink: ExternalSink
  /** Unanswered `changes` and `what` messages. */
  pending: number
  importing: Import | undefined
  /** Runs while the peer receives a full state, and for `STALL_MS` afterwards. */
  exportTimer: Timer | undefined
  importTimer: Timer | undefined
}

type Link = ExternalPeersContext & {
  readonly peer: AttachedPeer
  readonly reply: (message: CrdtMessage) => void
  readonly end: (why: Failure) => void
}

export function createExternalPeers(context: ExternalPeersContext): ExternalPeers {
  const { state, responder, sender, receiver } = context
  const links = new Map<MemberId, Link>()
  let lastId = 0n

  const detach = ({ id, exportTimer, importTimer }: AttachedPeer): boolean => {
    if (!links.delete(id)) return false
    exportTimer?.cancel()
    importTimer?.cancel()
    responder.forget(id)
    sender.onDown(id)
    receiver.onDown(id)
    return true
  }

  return {
    attach(sink) {
      if (state.isClosed) return err(CLOSING)
      if (links.size >= MAX_PEERS)
        return err(
          failure('too-many-requests', `this replica has ${MAX_PEERS} exchange streams already, which is the limit`),
        )
      const id = --lastId as MemberId
      const peer: AttachedPeer = {
        id,
        sink,
        pending: 0,
        importing: undefined,
        exportTimer: undefined,
        importTimer: undefined,
      }
      const link: Link = {
        ...context,
        peer,
        reply: (message) => (links.has(id) ? sink.send(message) : undefined),
        end: (why) => (detach(peer) ? sink.end(why) : undefined),
      }
      links.set(id, link)
      return ok({
        onMessage: (message) => (links.has(id) ? onMessage(link, message) : undefined),
        close: () => void detach(peer),
      })
    },
    send(to, message) {
      const link = links.get(to)
      if (link === undefined) return 'down'
      if (message.type === 'cells') watchExport(link, message)
      if (message.type === 'more' && link.peer.importing !== undefined) {
        link.peer.importing.taken = message.taken
        watchImport(link, link.peer.importing)
      }
      link.reply(message)
      return 'sent'
    },
    onFullSyncEnd(isMerged) {
      // The replica merges one full state at a time, so at most one peer is importing.
      const link = Array.from(links.values()).find(({ peer }) => peer.importing !== undefined)
      if (link === undefined) return
      link.peer.importing = undefined
      if (isMerged) link.reply({ type: 'have', number: 0, vector: state.vector })
      else link.end(failure('too-many-requests', 'this replica could not merge the snapshot now'))
    },
    get needsLog() {
      return Array.from(links.values()).some(({ peer }) => peer.exportTimer !== undefined)
    },
    close() {
      for (const { end } of Array.from(links.values())) end(CLOSING)
    },
  }
}

const CLOSING = failure('stopping', 'cannot serve the exchange stream: this replica is closing')
const STALLED = failure(
  'connection-lost',
  `the exchange stream was closed: a snapshot has stalled for ${STALL_MS / 1_000} s`,
)
const TOO_MANY_ACTORS = `the version vector would have more than ${MAX_ACTORS} actors`
const TOO_MANY_IN_FLIGHT = `more than ${EXCHANGE_WINDOW} messages are in flight`
const invalid = (why: string): Failure => failure('invalid-request', why)

function onMessage(link: Link, received: CrdtMessage): void {
  const { state, peer, end } = link
  const why = whyInvalid(received, { run: state.run, number: link.ownWrites() }) ?? whyNotImportable(received)
  if (why !== undefined) return end(invalid(why))
  const message = toLocalExpiryTimes(received, state.nowMs())
  if ((message.type === 'changes' || message.type === 'what') && ++peer.pending > EXCHANGE_WINDOW)
    return end(invalid(TOO_MANY_IN_FLIGHT))
  switch (message.type) {
    case 'ask':
      return link.responder.onSyncRequest(peer.id, message.vector)
    case 'more':
      return link.sender.onMore(peer.id, message.stream, message.taken)
    case 'what':
      // While a merged state is installed, the version vector lacks the writes that are being replayed.
      return link.receiver.whenWhole(() => {
        peer.pending--
        link.reply({ type: 'have', number: message.number, vector: state.vector })
      })
    case 'changes':
      return importChanges(link, message.changes)
    case 'cells':
      return importEntries(link, message)
    case 'have':
      return end(invalid('the peer sent a version vector that the replica did not request'))
    default:
      return message satisfies never
  }
}

function hasTooManyActors(own: VersionVector, peerVector: VersionVector): boolean {
  return own.size + peerVector.size > MAX_ACTORS && union(own, peerVector).size > Math.max(own.size, MAX_ACTORS)
}

function importChanges({ state, writes, peer, reply, end }: Link, changes: readonly Change[]): void {
  let why: string | undefined
  writes.add({
    sizeBytes: sizeOfChanges(changes),
    make(draft) {
      if (!isCausallyReady(draft.vector, changes)) why = 'the changes depend on writes that this replica lacks'
      else if (hasTooManyActors(draft.vector, newestOf(changes))) why = TOO_MANY_ACTORS
      return why === undefined ? changes.filter((change) => draft.take(change) === 'new') : []
    },
    done(result) {
      peer.pending--
      if (!result.ok) return end(result.error)
      return why === undefined ? reply({ type: 'have', number: 0, vector: state.vector }) : end(invalid(why))
    },
  })
}

function importEntries(link: Link, message: CellsMessage): void {
  const { state, peer, receiver, end } = link
  const why = whyOutOfOrder(peer.importing, message)
  if (why !== undefined) return end(invalid(why))
  if (message.sequence === 0 && hasTooManyActors(state.vector, message.vector)) return end(invalid(TOO_MANY_ACTORS))
  const { lastKey, taken = 0 } = peer.importing ?? {}
  const importing = { last: { ...message, cells: [] }, lastKey: message.cells.at(-1)?.key ?? lastKey, taken }
  peer.importing = importing
  watchImport(link, importing)
  receiver.onCells(peer.id, message)
  if (peer.importing !== undefined && !receiver.isFrom(peer.id))
    end(failure('too-many-requests', 'cannot accept the snapshot: this replica is merging another snapshot'))
}

/** The merge drops such a transfer silently, but the peer must learn that sending it again is futile. */
function whyOutOfOrder(importing: Import | undefined, message: CellsMessage): string | undefined {
  const { last = { ...message, sequence: -1, isLast: false }, taken = 0 } = importing ?? {}
  if (last.isLast || message.stream !== last.stream || message.sequence !== last.sequence + 1)
    return 'the messages of a snapshot are out of order'
  if (message.sequence >= taken + EXCHANGE_WINDOW) return TOO_MANY_IN_FLIGHT
  if (!covers(last.vector, message.vector) || !covers(message.vector, last.vector))
    return 'the version vector changes within a snapshot'
  let before = importing?.lastKey
  for (const { key } of message.cells) {
    if (before !== undefined && compareBytes(before, key) >= 0) return 'the entries of a snapshot are out of order'
    before = key
  }
  return undefined
}

/** Runs the stall timer while the merge waits for the peer. */
function watchImport({ state, peer, end }: Link, { last, taken }: Import): void {
  peer.importTimer?.cancel()
  const isWaiting = !last.isLast && taken > last.sequence
  peer.importTimer = isWaiting ? state.environment.world.clock.setTimer(STALL_MS, () => end(STALLED)) : undefined
}

function watchExport({ state, peer, sender, end }: Link, { isLast }: CellsMessage): void {
  peer.exportTimer?.cancel()
  peer.exportTimer = state.environment.world.clock.setTimer(STALL_MS, () => {
    peer.exportTimer = undefined
    if (isLast) sender.onDown(peer.id)
    else end(STALLED)
  })
}
