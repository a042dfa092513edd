/**
 * The peer transport's interface. The server supplies the member list; the transport dials, accepts, authenticates,
 * keeps two connections per peer, and delivers whole frames.
 */
import type { ClusterId, Failure, MemberId } from '../../platform/base/index.ts'
import type { Address, Connection, ConnectionHandlers, TlsOptions, World } from '../../platform/world/index.ts'

/**
 * One of the two connections to a peer: `control` for Raft messages and forwarded requests, `bulk` for snapshots. A
 * bulk frame never delays a control frame.
 */
export type Lane = 'control' | 'bulk'

export type Peer = {
  readonly id: MemberId
  /** The peer's address. If undefined, this server cannot dial the peer and waits for it to connect. */
  readonly address: Address | undefined
  /** Fallback addresses of the peer, dialled in turn if it does not answer. */
  readonly alternatives?: readonly Address[]
  /** The instance id that this server has stored for the peer. Undefined before the first handshake. */
  readonly instance: Uint8Array | undefined
}

export type LinksOptions = {
  readonly cluster: ClusterId
  readonly self: MemberId
  /** This server's instance id: 16 random bytes, persisted at first start. */
  readonly instance: Uint8Array
  /** The shared secret of the cluster, 32 bytes. */
  readonly clusterKey: Uint8Array
  readonly acceptClusterKey?: Uint8Array | undefined
  readonly tls: TlsOptions | undefined
  readonly lowestProtocol: number
  readonly highestProtocol: number
  readonly maxFrameBytes: number
  /**
   * Send queue limit per peer and lane. Excess control frames are dropped, which Raft tolerates; senders of bulk frames
   * retry after `onDrain`.
   */
  readonly maxQueuedBytes: number
  /** Minimum and maximum redial backoff. */
  readonly redialMinMs: number
  readonly redialMaxMs: number
  /** Timeout per handshake message. Some dials wait longer, in case the peer is distant. */
  readonly handshakeTimeoutMs: number
  /** Upper bound of the handshake timeout. The acceptor always uses it, not knowing the peer's latency. */
  readonly longestHandshakeMs: number
}

/** Tells a restart from a copied or rolled-back data directory. The transport does not interpret marks. */
export interface LineageCheck {
  /** The last mark that the peer has announced, or no bytes. */
  lastMarkOf(peer: MemberId): Uint8Array
  /** Whether this server's directory lacks a mark that a peer has seen. Such peers do not connect. */
  lacks(mark: Uint8Array): boolean
  /** This server lacks the mark that the peer has presented, and not the other way round. */
  onDispute(peer: MemberId, dialledBy: 'us' | 'them'): void
  /** A dialler lacks the mark that this server has presented. */
  onOutdatedPeer(peer: MemberId, address: string): void
  /** Another process than the connected one claims to be the peer. It is rejected while that connection lasts. */
  onSecondProcess(peer: MemberId): void
}

export interface LinksHandlers {
  readonly lineage?: () => LineageCheck
  /** Called with each whole authenticated frame. The receiver may keep the bytes. */
  onFrame(from: MemberId, lane: Lane, frame: Uint8Array): void
  onUp(peer: MemberId, lane: Lane, protocol: number): void
  /** A connection to a peer closed. `heardMs` is the monotonic time at which the peer last sent anything. */
  onDown(peer: MemberId, lane: Lane, reason: Failure | undefined, lastSeenMs: number): void
  /** The connection's send queue has room again after `send` returned 'full'. */
  onDrain(peer: MemberId, lane: Lane): void
  /**
   * Asks to persist a peer's instance id at its first handshake. No frame is delivered before `done(true)`; after a
   * failure this is called again. A peer whose id differs from the stored one is rejected (wrong-instance).
   */
  onInstance(peer: MemberId, instance: Uint8Array, done: (isPersisted: boolean) => void): void
  /**
   * Called when an authenticated member connects that is not in the peer list. Return true if it has now been added.
   */
  onUnknownPeer(id: MemberId): boolean
  /** An authenticated peer reports that this server was permanently removed from the cluster. */
  onRemoved(by: MemberId): void
  /** An authenticated peer has a different instance id stored for this server. `onRefused` is called as well. */
  onInstanceChanged(by: MemberId): void
  /**
   * A peer handshake was rejected by either side, and retrying will not help: wrong cluster, instance, version or key.
   */
  onRefused(peer: MemberId | undefined, reason: Failure): void
}

/** Metrics of one connection (control or bulk) to one peer. */
export type LinkStats = {
  readonly peer: MemberId
  readonly lane: Lane
  readonly up: boolean
  readonly sentBytes: number
  readonly receivedBytes: number
  readonly queuedBytes: number
  readonly dials: number
}

export type SendOptions = {
  /** The frame overtakes others that wait for a congested connection. It must be small. */
  readonly isUrgent?: boolean | undefined
  /** Identifies a retransmission, which is dropped while the earlier frame with this id still waits. */
  readonly id?: string | undefined
}

export interface Links {
  /** Sets the peer list and closes all other connections. Members in `removed` are notified when they connect. */
  setPeers(peers: readonly Peer[], removed?: ReadonlySet<MemberId>): void
  /**
   * Queues one frame, whose parts must not be modified afterwards. The frame is dropped if the queue is 'full' or the
   * link is 'down'. The frames of one turn are sent in one write, unless the connection is congested.
   */
  send(to: MemberId, lane: Lane, parts: readonly Uint8Array[], options?: SendOptions): 'sent' | 'full' | 'down'
  /** Whether frames that are not urgent have to wait for the connection. */
  isCongested(peer: MemberId, lane: Lane): boolean
  /** Raises the minimum protocol version. Older peers are rejected, and their connections closed without flushing. */
  requireProtocol(lowest: number): void
  isUp(peer: MemberId, lane: Lane): boolean
  /** Whether there are peers, and all have missed their heartbeats. That shows before their connections time out. */
  isIsolated(): boolean
  stats(): readonly LinkStats[]
  /**
   * Stops reading from one of a peer's connections until `resume` is called. Snapshot transfers use it for
   * backpressure.
   */
  pause(peer: MemberId, lane: Lane): void
  resume(peer: MemberId, lane: Lane): void
  close(): void
}

/**
 * Creates the peer transport. `accept` takes over a connection recognised by `detectPeer`, with the bytes already read
 * from it.
 */
export type CreateLinks = (
  world: World,
  options: LinksOptions,
  handlers: LinksHandlers,
) => { readonly links: Links; readonly accept: (connection: Connection, firstBytes: Uint8Array) => ConnectionHandlers }
