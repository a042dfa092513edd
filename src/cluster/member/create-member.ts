/** Constructs and closes the components of a member. */
import { addressOfUrl } from '../../platform/world/index.ts'
import { FLOOR_LEVEL, toHex, type MemberId } from '../../platform/base/index.ts'
import { createLinks } from '../../replication/transport/index.ts'
import { createTasks } from '../../platform/tasks/index.ts'
import { memoryBudgetOf } from './memory-budget.ts'
import { TableCacheTimer } from './table-cache-timer.ts'
import { createReadMemory } from './requests/read-scheduler.ts'
import { Traffic } from './requests/traffic.ts'
import { createMemberClocks } from './members/clocks.ts'
import { createGroups } from './groups/groups.ts'
import { HOME_GROUP } from './groups/home-group.ts'
import type { Identity } from './members/identity.ts'
import { createIdentityStore } from './members/identity-store.ts'
import { createLeaderless } from './groups/leaderless.ts'
import { startAutomaticRaise } from './members/automatic-raise.ts'
import { UpgradeNotices } from './members/upgrade-notices.ts'
import { createLevels, protocols } from './members/feature-levels.ts'
import { createLevelAnnouncements } from './members/level-announcements.ts'
import { LIMITS } from './limits.ts'
import type { MemberContext, MemberState } from './member.ts'
import { createDataServer } from './metadata/data-server.ts'
import { createFeedSource } from './metadata/feed-source.ts'
import type { Metadata } from './metadata/metadata.ts'
import { createDirectory } from './members/directory.ts'
import { PeerDiscovery } from './members/discovery.ts'
import { LineageTracker } from './members/lineage-tracker.ts'
import type { StoredLineage } from '../../protocol/wire/index.ts'
import { linksHandlers } from './members/peer-events.ts'
import { createEventExchange } from './history/event-exchange.ts'
import { createDailyDowntime } from './history/daily-downtime.ts'
import { createMetricsHistory } from './history/metrics-history.ts'
import { createJobCounts } from './history/job-counts.ts'
import { createEventHistory } from './history/event-history.ts'
import { publishAttributes, type MemberAttributes } from './members/publish-addresses.ts'
import { createGracefulShutdown } from './groups/graceful-shutdown.ts'
import { createTransport } from './groups/transport.ts'
import type { ServerOptions } from './types.ts'
import { StorageGuard } from './storage/storage-guard.ts'
import type { OnSaved } from './history/rows-file.ts'

export type StoredMember = { readonly identity: Identity; readonly lineage: StoredLineage }

/**
 * Constructs a member's components in dependency order. Their callbacks may use the variable `member`, as they run only
 * in later turns.
 */
export function createMember(context: MemberContext, stored: StoredMember): MemberState {
  const { identity: initialIdentity, lineage } = stored
  const { world, options, settings, storage } = context
  const self = initialIdentity.member
  const { requestTimeoutMs, electionTimeoutMs } = settings
  const tasks = createTasks(world)
  storage.reportTo(tasks.record)
  const identity = createIdentityStore(world, tasks, options.dataDirectory, initialIdentity)
  const { links, accept } = openLinks(context, initialIdentity, () => member)
  const directory = createDirectory({ world, self, links, identity: () => identity.current, ...dialOptions(context) })
  const transport = createTransport(world, links, () => directory.peers)
  const home = (): Metadata | undefined => metadataOf(member)
  const levels = createLevels({ self, links, identity, directory, home, ...levelOptions(context) })
  const clocks = createMemberClocks({ world, tasks, self, home, directory, transport })
  const histories = openHistory(context, initialIdentity, { tasks, links, transport, clocks, directory })
  const groups = createGroups(world, storage, transport, levels.ofGroup, {
    tasks,
    clocks: () => clocks.votersClocks(),
    distanceTo: (server) => distanceTo(context, server),
    floorRefusal: levels.floorRefusal,
    ownerLease: context.options.archiveHooks?.ownerLease,
    ...historyCallbacks(histories),
    onOutdated: (evidence) => member.lineage.stopOutdated(evidence),
  })
  const member: MemberState = {
    ...context,
    self,
    contact: contactOf(context),
    identity,
    lineage: new LineageTracker(() => member, { tasks, directory }, lineage),
    discovery: new PeerDiscovery(() => member),
    links,
    acceptPeer: accept,
    directory,
    transport,
    levels,
    levelAnnouncements: createLevelAnnouncements({ links, identity, levels, tasks }),
    clocks,
    tasks,
    ...histories,
    groups,
    metadata: home,
    homeReplica: () => (member.dataServer === undefined ? groups.get(HOME_GROUP) : member.dataServer.home),
    dataServer: undefined,
    feedSource: createFeedSource({ world, settings, transport, home: () => groups.get(HOME_GROUP) }),
    publishing: publishAttributes({
      world,
      tasks,
      attributes: memberAttributesOf(context, initialIdentity),
      own: () => directory.own,
      home,
      requestTimeoutMs,
      onAddressPublished: () => identity.change({ hasMoved: false }, () => undefined),
    }),
    automaticRaise: startAutomaticRaise({ ...context, levels, tasks, metadata: home }),
    upgradeNotices: new UpgradeNotices({ transport, directory, identity }),
    gracefulShutdown: createGracefulShutdown(
      world,
      transport,
      () => groups.all(),
      electionTimeoutMs,
      directory.perMember,
    ),
    leaderless: createLeaderless(world, electionTimeoutMs),
    ...initialState(context, directory, tasks),
  }
  if (initialIdentity.isData === true) member.dataServer = createDataServer(member)
  return member
}

function openLinks(
  { world, options, settings }: MemberContext,
  { cluster, member: self, instance, level }: Identity,
  member: () => MemberState,
): ReturnType<typeof createLinks> {
  const { clusterKey, acceptClusterKey } = options
  const credentials = { cluster, self, instance, clusterKey, acceptClusterKey, tls: settings.peerTls }
  const open = options.createLinks ?? createLinks
  return open(world, { ...credentials, ...LIMITS.links, ...protocols(level) }, linksHandlers(member))
}

type InitialState = Pick<
  MemberState,
  | 'startedMs'
  | 'traffic'
  | 'readMemory'
  | 'tableCache'
  | 'storageGuard'
  | 'logAllowances'
  | 'rejectedHandshakes'
  | 'rejectedPeers'
  | 'disconnectedPeers'
  | 'isLeaving'
  | 'isGuest'
  | 'onOlderCaller'
  | 'permissionListeners'
  | 'isClosed'
>

const initialState = (
  { world, options, storage, onEvent }: MemberContext,
  { perMember }: MemberState['directory'],
  tasks: MemberState['tasks'],
): InitialState => ({
  startedMs: world.clock.monotonicMs(),
  traffic: { groups: new Map(), relayed: new Traffic(world.cpu) },
  readMemory: createReadMemory(memoryBudgetOf(options, world)),
  tableCache: new TableCacheTimer(
    world.clock,
    options.tuning?.tableCacheBytes ?? memoryBudgetOf(options, world).tableCacheBytes,
  ),
  storageGuard: new StorageGuard({ world, storage, onEvent }, tasks),
  logAllowances: new Map(),
  rejectedHandshakes: 0,
  rejectedPeers: perMember(new Map()),
  disconnectedPeers: perMember(new Set()),
  isLeaving: false,
  isGuest: options.isGuest === true,
  onOlderCaller: () => () => undefined,
  permissionListeners: new Set(),
  isClosed: false,
})

const metadataOf = ({ dataServer, groups, isClosed }: MemberState): Metadata | undefined =>
  dataServer === undefined || isClosed ? groups.get(HOME_GROUP) : dataServer.metadata

/**
 * Network distance to a server: 0 for the same machine, 1 for the same zone, otherwise 2. Undefined disables lazy
 * replication to it.
 */
function distanceTo(context: MemberContext, server: MemberId): number | undefined {
  const ownSite = context.settings.site
  const peerSite = context.listener().siteOf(server)
  if (peerSite === undefined) return undefined
  if (peerSite.zone !== ownSite.zone) return 2
  // Servers without a machine label count as separate machines.
  return peerSite.machine !== '' && peerSite.machine === ownSite.machine ? 0 : 1
}

function contactOf({ world, options, settings }: MemberContext): MemberState['contact'] {
  const url = options.listeners?.advertisedClientUrls?.[0]
  const processId = BigInt(`0x${toHex(world.random.bytes(8))}`)
  return { address: url === undefined ? settings.address : addressOfUrl(url), processId }
}

/** The configured options for dialling peers. */
const levelOptions = ({ world, options, settings: { electionTimeoutMs, requestTimeoutMs } }: MemberContext) => ({
  floorLevel: options.floorLevel ?? FLOOR_LEVEL,
  electionTimeoutMs,
  requestTimeoutMs,
  nowMs: () => world.clock.monotonicMs(),
})

const dialOptions = ({ options, settings }: MemberContext) => ({
  scheme: schemeOf(settings.peerTls),
  hasPeerPort: options.listeners?.peers !== undefined,
  overrides: options.dialOverrides ?? {},
  configuredMembers: options.cluster ?? [],
  fullMeshServers: options.tuning?.fullMeshServers,
})

/** Callbacks by which the groups that this server leads feed its event and job history. */
const historyCallbacks = ({ eventHistory, jobCounts }: Pick<MemberState, 'eventHistory' | 'jobCounts'>) => ({
  onWrites: eventHistory.recordSpaceEvent,
  onJobOutcomes: jobCounts.add,
})

/** Opens the event and metrics history, and the exchange of events with peers. */
function openHistory(
  { world, options, settings }: MemberContext,
  { member, incarnation }: Identity,
  {
    tasks,
    links,
    transport,
    clocks,
    directory,
  }: Pick<MemberState, 'tasks' | 'links' | 'transport' | 'clocks' | 'directory'>,
): Pick<MemberState, 'eventHistory' | 'eventExchange' | 'metricsHistory' | 'dailyDowntime' | 'jobCounts'> {
  const eventExchange = createEventExchange({
    self: member,
    tasks,
    transport,
    directory,
    eventHistory: () => eventHistory,
  })
  const onSaved: OnSaved = (path, result) => tasks.record('save-history', result, path)
  const eventHistory = createEventHistory({
    world,
    onSaved,
    directory: options.dataDirectory,
    name: settings.name,
    run: `${member.toString(16)}.${incarnation}`,
    agreedMs: clocks.agreedMs,
    isIsolated: () => links.isIsolated(),
    onRecorded: eventExchange.push,
  })
  const fileContext = {
    world,
    onSaved,
    directory: options.dataDirectory,
    owner: member.toString(16),
    wallMs: clocks.agreed.clock.wallMs,
  }
  const metricsHistory = createMetricsHistory({ ...fileContext, run: Number(incarnation) })
  return {
    eventHistory,
    eventExchange,
    metricsHistory,
    dailyDowntime: createDailyDowntime(fileContext),
    jobCounts: createJobCounts(fileContext),
  }
}

/** The URL scheme that this server advertises. */
const schemeOf = (tls: ServerOptions['tls']): string => (tls === undefined ? 'http' : 'https')

function memberAttributesOf(
  { options, settings }: MemberContext,
  { member, instance, incarnation, hasMoved }: Identity,
): MemberAttributes {
  const { name, address } = settings
  return {
    id: member,
    name,
    instance,
    incarnation,
    site: settings.site,
    peerUrl: `${schemeOf(settings.peerTls)}://${address}`,
    clientUrls: options.listeners?.advertisedClientUrls ?? [`${schemeOf(options.tls)}://${address}`],
    hasMoved,
  }
}

/** Stops the member's background work and fails its groups' pending requests. */
export function closeMember(member: MemberState): void {
  const { leaderless, directory, groups, links, listener, tasks } = member
  member.isClosed = true
  // Stop background tasks before the Raft groups, or the tasks would retry the proposals that a closing group rejects.
  tasks.close()
  member.storageGuard.close()
  member.tableCache.close()
  member.dataServer?.close()
  member.feedSource.close()
  leaderless.close()
  directory.close()
  groups.closeAll()
  listener().close()
  links.close()
}

/**
 * Flushes and closes the files of the event, metrics, downtime and job histories, and a data server's metadata. Call it after the last event is
 * recorded.
 */
export function closeFiles(
  { eventHistory, metricsHistory, dailyDowntime, jobCounts, dataServer, lineage }: MemberState,
  done: () => void,
): void {
  const closeLineage = (): void => lineage.close(done)
  const closeDataServer = (): void => (dataServer === undefined ? closeLineage() : dataServer.close(closeLineage))
  eventHistory.close(() => metricsHistory.close(() => dailyDowntime.close(() => jobCounts.close(closeDataServer))))
}
