/** The per-member state shared by all groups: identity, peer connections and the local view of the membership. */
import type { Failure, GroupId, MemberId } from '../../platform/base/index.ts'
import type { Replica } from '../../replication/replica/index.ts'
import type { Links } from '../../replication/transport/index.ts'
import type { Task, Tasks } from '../../platform/tasks/index.ts'
import type { Connection, ConnectionHandlers, World } from '../../platform/world/index.ts'
import type { MemberClocks } from './members/clocks.ts'
import type { Groups } from './groups/groups.ts'
import type { IdentityStore } from './members/identity-store.ts'
import type { JwtSigner } from './users/jwt.ts'
import type { Leaderless } from './groups/leaderless.ts'
import type { UpgradeNotices } from './members/upgrade-notices.ts'
import type { Levels } from './members/feature-levels.ts'
import type { LevelAnnouncements } from './members/level-announcements.ts'
import type { MemberListener } from './member-listener.ts'
import type { Directory } from './members/directory.ts'
import type { Discovery, MemberLineage } from './members/identity-checks.ts'
import type { FeedSource } from './metadata/feed-source.ts'
import type { DataServer, Metadata } from './metadata/metadata.ts'
import type { Settings } from './options.ts'
import type { Passwords } from './users/passwords.ts'
import type { DailyDowntime } from './history/daily-downtime.ts'
import type { MetricsHistory } from './history/metrics-history.ts'
import type { JobCounts } from './history/job-counts.ts'
import type { EventHistory } from './history/event-history.ts'
import type { EventExchange } from './history/event-exchange.ts'
import type { GracefulShutdown } from './groups/graceful-shutdown.ts'
import type { StorageGuard } from './storage/storage-guard.ts'
import type { Storage } from './storage/storage.ts'
import type { ServerTransport } from './groups/transport.ts'
import type { TableCacheTimer } from './table-cache-timer.ts'
import type { ReadMemory } from './requests/read-scheduler.ts'
import type { ServerTraffic } from './requests/traffic.ts'
import type { MemberOptions, ServerEvent } from './types.ts'
import type { Keyring } from './users/keyring.ts'

export type MemberContext = {
  readonly world: World
  readonly options: MemberOptions
  readonly keys: Keyring
  readonly settings: Settings
  readonly storage: Storage
  readonly onEvent: (event: ServerEvent) => void
  /** The password hasher, shared by all spaces. */
  readonly passwords: Passwords
  /** Signs auth tokens, if the server is configured to issue JWTs. */
  readonly jwt: JwtSigner | undefined
  /** Returns the receiver of the member's events. Valid from the turn after `createMember`. */
  readonly listener: () => MemberListener
}

export type MemberState = MemberContext & {
  readonly self: MemberId
  /** The address for clients, and a random id of this process: two clusters may have the same member ids. */
  readonly contact: { readonly address: string; readonly processId: bigint }
  readonly identity: IdentityStore
  readonly lineage: MemberLineage
  readonly discovery: Discovery
  /** The other members: addresses, names and instance ids. */
  readonly directory: Directory
  readonly links: Links
  readonly acceptPeer: (connection: Connection, firstBytes: Uint8Array) => ConnectionHandlers
  readonly transport: ServerTransport
  /** The feature levels of the cluster and its members. */
  readonly levels: Levels
  readonly levelAnnouncements: LevelAnnouncements
  readonly clocks: MemberClocks
  readonly tasks: Tasks
  readonly storageGuard: StorageGuard
  readonly traffic: ServerTraffic
  readonly readMemory: ReadMemory
  readonly tableCache: TableCacheTimer
  /** See `ReplicaOptions`. */
  readonly logAllowances: Map<GroupId, number>
  readonly eventHistory: EventHistory
  readonly eventExchange: EventExchange
  readonly metricsHistory: MetricsHistory
  /** Daily write downtime per space. */
  readonly dailyDowntime: DailyDowntime
  /** Hourly job counts of the queues in spaces that this server has led. */
  readonly jobCounts: JobCounts
  readonly groups: Groups
  /** The cluster's metadata. Undefined until it is recovered, and once the member has closed. */
  readonly metadata: () => Metadata | undefined
  /** The local replica of the home group, unless the metadata comes from the feed. */
  readonly homeReplica: () => Replica | undefined
  /** Set if this incarnation started as a data server. */
  dataServer: DataServer | undefined
  /** Feeds data servers, if this server has a replica of the home group. */
  readonly feedSource: FeedSource
  /** The task that publishes this server's name and addresses to the membership. */
  readonly publishing: Task
  /** The task that raises a new cluster's feature level. */
  readonly automaticRaise: Task
  readonly upgradeNotices: UpgradeNotices
  readonly gracefulShutdown: GracefulShutdown
  readonly leaderless: Leaderless
  /** Number of peer handshakes that this server or the peer rejected. */
  rejectedHandshakes: number
  /** On the monotonic clock. */
  readonly startedMs: number
  /** Peers that are disconnected after a rejected handshake, with the reason. */
  readonly rejectedPeers: Map<MemberId, Failure>
  /** Peers whose disconnect is the last event about them. */
  readonly disconnectedPeers: Set<MemberId>
  /** Set once this server is removed from the cluster and must stop. */
  isLeaving: boolean
  /** Under `Skein.open`: whether this server's process has yet to call `start`. */
  isGuest: boolean
  /** Call when a process of the previous release connects to share the directory, and call the result when it leaves. */
  onOlderCaller: () => () => void
  /** Called after the catalogue or the users of `default` may have changed. */
  readonly permissionListeners: Set<() => void>
  /** Set once the data directory must no longer be written. */
  isClosed: boolean
}

/** Whether a member is known to be running: by a link or, with sparse links, by reports or marks. */
export function isConnected({ self, links, directory, listener }: MemberState, server: MemberId): boolean {
  return server === self || links.isUp(server, 'control') || (directory.isSparse() && listener().isReportedUp(server))
}

/** Whether this is a data server of a large cluster, which hears only from its partners and one home server. */
export const hasPartialView = ({ directory, self }: Pick<MemberState, 'directory' | 'self'>): boolean =>
  directory.isSparse() && directory.roleOf(self) === 'data'
