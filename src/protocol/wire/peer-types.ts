/**
 * The messages that members exchange after the handshake. New kinds or fields, including in Raft messages, need a new
 * protocol number in the handshake.
 */
import type { LineageMark } from './lineage.ts'
import type { FailureCode, GroupId, LogIndex, MemberId, Term } from '../../platform/base/index.ts'
import type { RaftMessage } from '../../raft/index.ts'
import type { CrdtMessage } from './crdt-types.ts'
import type { MetadataFrame } from './metadata-feed.ts'
import type { LoadReport } from './load-report.ts'

export type SnapshotPair = { readonly key: Uint8Array; readonly value: Uint8Array }

/**
 * A lease TTL query to the leader, which owns lease clocks. `renew` makes it a keep-alive; `number` is a request id.
 */
export type LeaseQuery = { readonly number: number; readonly renew: boolean; readonly lease: bigint }

/**
 * `known`: the lease has `remainingMs` left. `unknown`: no such lease. `refused`: the server could not confirm its
 * leadership and did nothing. Unknown times are 0.
 */
export type LeaseReplyStatus = 'known' | 'unknown' | 'refused'

export type LeaseAnswer = {
  readonly number: number
  readonly knowledge: LeaseReplyStatus
  readonly grantedTtl: number
  readonly remainingMs: number
}

/** The maximum number of lease queries per frame. The decoder rejects more. */
export const MAX_LEASE_QUERIES = 4_096

/** Statistics for `skein space list`, if the sender has measured them. */
export type SpaceStats = {
  /** The space's total size, including its history. */
  readonly sizeBytes: number
  readonly writesPerMinute: number
}

/** A replica that the sender serves, and the space's leader if the sender knows it. */
export type ServedReplica = {
  /** The Raft group number, which identifies this generation of the space. */
  readonly space: GroupId
  readonly name: string
  readonly term: Term
  readonly leader: MemberId | undefined
  readonly figures: SpaceStats | undefined
}

/** A port dedicated to one space, for clients that cannot send Skein's gRPC metadata. */
export type SpacePort = { readonly name: string; readonly address: string }

/** A server's failure domains. An empty name counts as distinct from all others. */
export type ServerSite = { readonly zone: string; readonly machine: string }

/** The maximum number of dedicated space ports per server. The decoder rejects more. */
export const MAX_SPACE_PORTS = 500

/** A frame between members. Decoded bytes are views of the frame, so copy small slices that are retained. */
export type PeerFrame =
  /** All Raft messages for one member from one event-loop turn, across groups, in send order. */
  | {
      readonly type: 'raft'
      readonly messages: readonly { readonly group: GroupId; readonly message: RaftMessage }[]
    }
  /** A command (command.ts) forwarded to the leader, with its origin so that the leader can send a rejection. */
  | {
      readonly type: 'proposal'
      readonly group: GroupId
      readonly server: MemberId
      readonly incarnation: bigint
      readonly sequence: number
      readonly command: Uint8Array
    }
  /** The sender's wall clock, from which the cluster time is derived. */
  | { readonly type: 'clock'; readonly wallMs: number }
  /** Rejects a forwarded proposal: this attempt will not take effect. `message` is truncated to MAX_TEXT_CHARS. */
  | {
      readonly type: 'proposalRefused'
      readonly group: GroupId
      readonly incarnation: bigint
      readonly sequence: number
      readonly code: FailureCode
      readonly message: string
    }
  /**
   * Starts a Raft snapshot transfer on the bulk connection, with its last included index and term, and encoded
   * configuration.
   */
  | {
      readonly type: 'snapshotStart'
      readonly group: GroupId
      readonly stream: number
      readonly from: MemberId
      readonly to: MemberId
      readonly term: Term
      readonly index: LogIndex
      readonly indexTerm: Term
      readonly config: Uint8Array
    }
  /** A chunk of a Raft snapshot, sent on the bulk connection. The `links` module guarantees its integrity. */
  | {
      readonly type: 'snapshotChunk'
      readonly group: GroupId
      readonly stream: number
      readonly sequence: number
      readonly pairs: readonly SnapshotPair[]
    }
  /** Completes a Raft snapshot transfer on the bulk connection. `pairs` counts the key-value pairs of all chunks. */
  | {
      readonly type: 'snapshotEnd'
      readonly group: GroupId
      readonly stream: number
      readonly pairs: number
    }
  /**
   * Flow control of a snapshot transfer: the number of chunks accepted in order. The sender limits the chunks in
   * flight.
   */
  | {
      readonly type: 'snapshotProgress'
      readonly group: GroupId
      readonly stream: number
      readonly received: number
    }
  /** If the snapshot was rejected, `failure` gives the reason for the sender to log. */
  | {
      readonly type: 'snapshotAck'
      readonly group: GroupId
      readonly stream: number
      readonly accepted: boolean
      readonly failure?: { readonly code: FailureCode; readonly message: string }
    }
  /** Lease queries for the leader. `incarnation` is that of the requesting server. */
  | {
      readonly type: 'leaseAsks'
      readonly group: GroupId
      readonly incarnation: bigint
      readonly asks: readonly LeaseQuery[]
    }
  /** A batch of lease replies, addressed to the requester's incarnation. */
  | {
      readonly type: 'leaseAnswers'
      readonly group: GroupId
      readonly incarnation: bigint
      readonly answers: readonly LeaseAnswer[]
    }
  /** Requests the hash of the keys at a revision. */
  | { readonly type: 'hashRequest'; readonly group: GroupId; readonly id: number; readonly revision: number }
  /**
   * The reply to `hashRequest`: the key-value hash, or the failure. `compactedRevision` is -1 before the first
   * compaction.
   */
  | {
      readonly type: 'hashReply'
      readonly group: GroupId
      readonly id: number
      readonly result?: { readonly hash: number; readonly revision: number; readonly compactedRevision: number }
      readonly failure?: { readonly code: FailureCode; readonly message: string }
    }
  /** Precedes a `hashReply`: the hash of the secondary indexes' definitions. Requires their feature level. */
  | {
      readonly type: 'indexHash'
      readonly group: GroupId
      readonly id: number
      readonly appliedIndex: LogIndex
      readonly hash: number
    }
  /** All replicas that the sender serves. Supersedes its earlier frame. Requires the feature level for spaces. */
  | ({ readonly type: 'spaces' } & Announcement)
  /** Anti-entropy between CRDT replicas. Requires the feature level for available spaces. */
  | { readonly type: 'causal'; readonly group: GroupId; readonly message: CrdtMessage }
  /** The sender's release, such as `0.11.0`. */
  | { readonly type: 'version'; readonly version: string }
  /** The sender's newest lineage mark. This frame and the next two go to members that support the level `lineage`. */
  | { readonly type: 'mark'; readonly mark: LineageMark }
  /** Asks for a new mark, because a second process claims to be the receiver. */
  | { readonly type: 'markRequest' }
  /** The advertised addresses of the sender, and of the home servers that it is connected to. */
  | { readonly type: 'addresses'; readonly servers: readonly ServerAddress[] }
  /** A cluster feature level that some member has applied. Needs the feature level `dataServers`. */
  | { readonly type: 'level'; readonly level: number }
  /** Whether the sender has joined and is not ready yet. */
  | { readonly type: 'backfill'; readonly isRunning: boolean }
  | (UpgradeNotice & {
      readonly type: 'upgradeNotice'
      /** Unused, as is `anonymousCallers`. The frame's format has both. */
      readonly mayFinishEarly: boolean
      readonly anonymousCallers: readonly string[]
    })
  /**
   * The sender's version vector of the event history: per incarnation, the last event without gaps. It keeps no events
   * older than `sinceMs`. This frame and `pastEvents` require the feature level `events`.
   */
  | {
      readonly type: 'pastKnown'
      readonly sinceMs: number
      readonly runs: readonly { readonly run: string; readonly number: number }[]
    }
  /** Events of the event history as JSON lines: see history-event.ts. */
  | { readonly type: 'pastEvents'; readonly events: readonly string[] }
  | MetadataFrame
  /** The sender's periodic report, to the home servers that it is linked to. */
  | { readonly type: 'report'; readonly report: Report }
  /** What a home server has heard from the data servers linked to it. A snapshot replaces all its earlier frames. */
  | { readonly type: 'reports'; readonly isSnapshot: boolean; readonly reports: readonly RelayedReport[] }
  /** The voters' wall clocks as a home server knows them, for a data server that has no links to them. */
  | { readonly type: 'clocks'; readonly clocks: readonly { readonly server: MemberId; readonly wallMs: number }[] }
  /** The sender is shutting down gracefully. It must not become leader, and its absence is not a failure. */
  | { readonly type: 'stopping' }

/** The maximum length of a failure message, in UTF-16 code units. */
export const MAX_TEXT_CHARS = 1000

/** What a server tells its peers about itself. */
export type Announcement = {
  readonly copies: readonly ServedReplica[]
  readonly ports: readonly SpacePort[]
  readonly site: ServerSite
  /** The sender's disk is full, so a new replica cannot catch up there. */
  readonly isFull: boolean
  /** Size and write rate of the `default` space. */
  readonly figures: SpaceStats | undefined
  /** Shards that the sender leads and cannot split, because one partition key holds nearly all their data. */
  readonly fullFolders: readonly GroupId[]
}

/** What a server tells the home servers about itself every few seconds. Fractions travel as thousandths. */
export type Report = {
  readonly load: LoadReport
  /** Its disk. Both are 0 if unknown. */
  readonly freeBytes: number
  readonly totalBytes: number
  /** The size of its database and its blobs. */
  readonly usedBytes: number
  /** With sparse links, the data servers that a data server is linked to. */
  readonly reached: readonly MemberId[]
  /** Including that of the home group. */
  readonly replicas: readonly ReplicaReport[]
}

export type ReplicaReport = {
  readonly space: GroupId
  readonly term: Term
  /** The leader's server. */
  readonly leader: MemberId | undefined
  /** 0 unless this replica measures it, as a leader does. */
  readonly sizeBytes: number
}

/** News of one server. `announcement` is undefined if it is unchanged. */
export type RelayedReport = {
  readonly server: MemberId
  readonly isLinked: boolean
  readonly announcement: Announcement | undefined
  readonly report: Report | undefined
}

export type ServerAddress = { readonly server: MemberId; readonly address: string }

export type UpgradeNotice = {
  /** The sender may hold writes in replicas of available spaces that an earlier release has dropped from the catalogue. */
  readonly handsOverUnlisted: boolean
  /** The sender consents to finishing the upgrade without an operator. */
  readonly mayFinish: boolean
}
