/** The interface between a CRDT replica and its server. */
import type { Failure, GroupId, MemberId, Result } from '../../platform/base/index.ts'
import type { Engine } from '../../storage/engine/index.ts'
import type { RecoveredGroup, WriteAheadLog } from '../../storage/wal/index.ts'
import type { CrdtMessage, Dot, DottedValue, VersionVector } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { OfflineClients } from './offline-client-types.ts'
import type { Operation } from './draft.ts'
import type { Watching, WatchSink, WatchSpec } from './watch-types.ts'

export type CrdtReplicaOptions = {
  readonly group: GroupId
  /** The space's key range in the engine. */
  readonly interval: { readonly start: Uint8Array; readonly end: Uint8Array }
  /** Number of log entries retained for lagging peers. */
  readonly keepEntries: number
}

export type CrdtEnvironment = {
  readonly world: Pick<World, 'clock' | 'random' | 'endOfTurn' | 'diagnostics'>
  readonly log: WriteAheadLog
  readonly engine: Engine
  /** This replica's state recovered from the WAL, if any. */
  readonly recovered: RecoveredGroup | undefined
  /** Called once the replica exists in the WAL. The replica stays idle until the hook calls `start`. */
  readonly beforeStart?: (start: () => void) => void
  /** Returns the other servers that have, or may have, a replica of this space. */
  readonly peers: () => readonly MemberId[]
  /** Whether this server's writes may be merged now. Default: those of any server. */
  readonly acceptsDataFrom?: (peer: MemberId) => boolean
  /** Sends a message to a peer, in order. On `full` it was not sent: retry after `onDrain`. */
  readonly send: (to: MemberId, message: CrdtMessage) => 'sent' | 'full' | 'down'
  /**
   * Called with the monotonic start time of a write stall (disk full or unresponsive) once it has lasted a second, and
   * with undefined when it clears.
   */
  readonly onStall?: (sinceMs: number | undefined) => void
  /** Called before a full-state merge, which the log does not record. It waits for `proceed`, and ends with `onMerged`. */
  readonly beforeMerge?: (proceed: (onMerged: () => void) => void) => void
}

/** A replica's replication lag, as known to the reporting replica. */
export type ReplicaLag = {
  /** The server that hosts the replica; undefined for the one reporting the lag. */
  readonly server: MemberId | undefined
  /** Number of changes this replica lacks. Undefined if it has never reported its version vector. */
  readonly lacks: number | undefined
  /** Age of the oldest write that the lagging replica has not received. */
  readonly behindMs: number
  /** How long the replica has been disconnected; 0 if connected. */
  readonly awayMs: number
}

/** Receives the replica's messages to an external peer. `end` is called if the replica detaches the peer. */
export type ExternalSink = { readonly send: (message: CrdtMessage) => void; readonly end: (why: Failure) => void }

export interface ExternalPeer {
  onMessage(message: CrdtMessage): void
  close(): void
}

export interface CrdtReplica {
  readonly vector: VersionVector
  /** Approximate growth of the stored values since the replica opened, excluding full-state merges. */
  readonly grownBytes: number
  /**
   * Applies the operations atomically. Calls back once they are durable locally, with the dot of the last effective
   * one; replication is asynchronous. Failures: too-many-requests, disk-full, stopping; invalid-request if a counter
   * would overflow int64.
   */
  write(operations: readonly Operation[], done: (result: Result<Dot | undefined>) => void): void
  /** Applies write batches from offline clients. */
  readonly devices: OfflineClients
  /** Calls back once this replica has `writes`, or with the missing dots after 500 ms or as `deadlineMs` nears. */
  waitFor(writes: readonly Dot[], deadlineMs: number, done: (missing: readonly Dot[]) => void): void
  /** Reads a CRDT entry's values, synchronously unless a merged state is being installed. Failure: stopping. */
  read(entryKey: Uint8Array, done: (result: Result<readonly DottedValue[]>) => void): void
  /** Lists the keys of CRDT entries in a range, in order, up to `maxBytes`. Strips `prefixBytes` from each key. */
  list(request: ListRequest, done: (result: Result<ListResult>) => void): void
  /** Opens a watch from now, or resumes one from a version vector. Failures: too-many-requests, stopping. */
  watch(spec: WatchSpec, sink: WatchSink): Result<Watching>
  /** Adds a client as a peer: see `external-peers.ts`. Failures: too-many-requests, stopping. */
  attach(sink: ExternalSink): Result<ExternalPeer>
  /**
   * Bounded staleness: calls back once this replica has every write that its peers had `ms` ago, or with the peers for
   * which that cannot be confirmed.
   */
  within(ms: number, done: (laggingPeers: readonly MemberId[]) => void): void
  /**
   * Waits until `copies` replicas, this one included, have all local writes so far, all connected peers have them, or a
   * second has passed. Calls back with the number of replicas that have them.
   */
  confirm(copies: number, done: (copies: number) => void): void
  /** Polls peers and calls back within a second with each replica's lag, this one first. */
  measure(done: (copies: readonly ReplicaLag[]) => void): void
  /** Returns the last known lag of each replica, without polling peers. */
  lastKnownLags(): readonly ReplicaLag[]
  /** Reconciles anti-entropy with the current set of peers. Call whenever that set changes. */
  updatePeers(): void
  /** Whether this replica covers the peer's last reported version vector. */
  hasAllOf(server: MemberId): boolean
  /**
   * Whether this replica can be deleted: the `staying` peers must have reported that together they have all its writes.
   */
  canBeDeleted(staying: readonly MemberId[]): boolean
  /** Sends every peer a new anti-entropy request. A peer that has forgotten this replica responds with its own. */
  requestFromAll(): void
  onMessage(from: MemberId, message: CrdtMessage): void
  onUp(peer: MemberId): void
  onDown(peer: MemberId): void
  onDrain(peer: MemberId): void
  onLogFull(isFull: boolean): void
  onEnginePressure(isUnderPressure: boolean): void
  onEngineDurable(): void
  /** Lets the log be compacted up to what is applied now, whatever the retention, after the next checkpoint. */
  releaseLog(): void
  close(): void
}

export type ListRequest = {
  readonly start: Uint8Array
  readonly end: Uint8Array
  readonly prefixBytes: number
  readonly maxBytes: number
}
export type ListResult = { readonly names: readonly Uint8Array[]; readonly hasMore: boolean }
