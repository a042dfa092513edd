/**
 * The cluster's metadata: members, catalogue and users, replicated by the home group. Code that needs only these depends
 * on this interface, and so does not require a local replica of that group.
 */
import type { Done, MemberId } from '../../../platform/base/index.ts'
import type { Replica, ReplicaStatus } from '../../../replication/replica/index.ts'
import type { FeedFrame } from './feed-requests.ts'

export type MetadataStatus = Pick<
  ReplicaStatus,
  'role' | 'leader' | 'term' | 'config' | 'membership' | 'appliedIndex' | 'revision'
>

export interface Metadata extends Pick<
  Replica,
  | 'spaces'
  | 'drained'
  | 'marks'
  | 'scaling'
  | 'clusterIdentity'
  | 'rootPasswordHashOf'
  | 'tombstoneOf'
  | 'isReserved'
  | 'permissionsIn'
  | 'userNumbers'
  | 'auth'
  | 'linearizable'
  | 'propose'
  | 'refusalOfClients'
  | 'following'
  | 'clusterRestore'
> {
  status(): MetadataStatus
}

/** The feed's use of peer connections. */
export interface FeedConnections {
  /** The connected home servers in order of preference, the feed's source first. */
  sources(): readonly MemberId[]
  /** The home server that feeds this server, while it names a leader. */
  source(): MemberId | undefined
  /** Starts polling, or polls now if the last attempt failed. */
  wake(): void
  onFrame(from: MemberId, frame: FeedFrame): void
  onDown(peer: MemberId): void
}

/** A member's source of metadata if it started without a replica of the home group: see `data-server.ts`. */
export interface DataServer extends FeedConnections {
  /** The metadata, from the feed or from `home`. Undefined until `open` has succeeded. */
  readonly metadata: Metadata | undefined
  /** The local replica of the home group, once it has replaced the feed. */
  readonly home: Replica | undefined
  /** Loads the stored metadata, or else waits for the feed: without users, a server would admit every client. */
  open(done: Done<Metadata>): void
  /** Registers the callback for the moment at which `home` is set. */
  onHome(callback: (home: Replica) => void): void
  /** Calls back once nothing more is written to the data directory. */
  close(done?: () => void): void
}
