/**
 * A cluster of real servers, started with the production `startServer` on a simulated World. A server that fails to
 * start or exits unexpectedly is reported as a problem.
 */
import { HOME_GROUP, type ServerEvent, type ServerOptions } from '../cluster/member/index.ts'
import type { ClientOptions } from '../client/index.ts'
import { FLOOR_LEVEL, type Failure, type GroupId, type MemberId } from '../platform/base/index.ts'
import { OBJECT_METADATA_SPACE, type SpaceRecord } from '../protocol/wire/index.ts'
import type { Config } from '../raft/index.ts'
import type { EngineKind } from '../storage/engine/index.ts'
import { checkElections } from './checkers/index.ts'
import { withAlarms } from './invariants/false-corruption-alarms.ts'
import { createRaftInvariants, type RaftInvariants } from './invariants/raft-safety.ts'
import { createAppliedStates, type AppliedStates } from './invariants/applied-states.ts'
import { createServingReplicas } from './invariants/serving-replicas.ts'
import { createSpaceInvariants, type SpaceInvariants } from './invariants/space-groups.ts'
import { createMetadataFeedInvariants, type MetadataFeedInvariants } from './invariants/metadata-feed.ts'
import { createMarginInvariant } from './invariants/failure-margin.ts'
import { trackBlobReferences, type BlobReferences } from './invariants/blob-references.ts'
import { createQueuePrefixInvariant } from './invariants/queue-prefixes.ts'
import { createUniqueInvariant } from './invariants/unique-values.ts'
import { createPackInvariant, type PackCounts } from './invariants/packs.ts'
import { createIdentityDurability } from './invariants/identity-durability.ts'
import { trackDeletedSpaces, type DeletedSpaces } from './invariants/deleted-spaces.ts'
import { countTargets, trackHomeState } from './invariants/home-state.ts'
import { allObservers } from './sim/run-observer.ts'
import {
  createSimServer,
  MOVED_PORT,
  PORT,
  type SharedCluster,
  type SimClusterOptions,
  type SimServer,
} from './sim-server.ts'
import { createFaultTriggers, type FaultTriggers } from './fault-triggers.ts'
import { SimBucket } from './scenarios/archive/bucket.ts'
import type { Simulation } from './sim/simulation.ts'

/** Name of the simulated process, not a cluster member, that sends random bytes to servers in the `nonsense` fault. */
export const STRANGER = 'stranger'

/** One seed in this many runs the in-memory engine. The others run the default one. */
const MEMORY_ENGINE_ODDS = 8
const LEVEL_POLL_MS = 20

/** The servers' addresses after a `move` fault. Clients are configured with them from the start of the run. */
export const movedAddresses = (count: number): readonly string[] =>
  Array.from({ length: count }, (_, i) => `S${i + 1}:${MOVED_PORT}`)

export type { SimServer } from './sim-server.ts'

export const isDataServer = ({ running }: SimServer): boolean => running?.status().role === 'data'

/** A cluster of simulated servers. */
export interface SimCluster {
  /** All servers, including those that joined later or were removed. */
  readonly servers: readonly SimServer[]
  /** Addresses of the founding servers and of servers that may join later. */
  readonly endpoints: readonly string[]
  /** `lmdb` is the layered engine over the simulated store. */
  readonly engine: EngineKind
  /**
   * The root user's credentials, for the lab's own clients: under mTLS its certificate. A scenario that gives root a
   * password sets it here before the run starts.
   */
  access: Pick<ClientOptions, 'tls' | 'auth'>
  /** Starts a new server that requests to join. The named machine must be new or have an empty disk. */
  join(name: string, options?: Partial<ServerOptions>): SimServer
  /** The server with the highest term among those that consider themselves leader. */
  leader(): SimServer | undefined
  /** Invariant violations found so far, such as two leaders in one term or a failed restart. */
  readonly problems: readonly string[]
  readonly elections: number
  /** The Raft configurations currently in use. */
  configs(): Iterable<Config>
  /** A fingerprint of the Raft state that a server has persisted, in all its groups. */
  persistedRaftState(server: MemberId): string
  /** Ground truth about the servers' Raft state, independent of what they report. */
  readonly facts: Pick<RaftInvariants, 'highestCommitted' | 'durableOf' | 'isBetween'>
  /** Ground truth about the metadata of data servers. Undefined if the cluster starts without any. */
  readonly feed: Pick<MetadataFeedInvariants, 'updates' | 'promoted' | 'isCurrent'> | undefined
  /** The space records of the server with the highest applied index. */
  catalogue(): readonly SpaceRecord[]
  /** @internal Ground truth about the deletions of spaces. */
  readonly deletedSpaces: DeletedSpaces
  /** @internal Ground truth about whether a placement group has a replica on the server. */
  hasBlobReplicas(server: MemberId): boolean
  /** @internal What the packer and the sweep have committed so far. */
  readonly packCounts: Readonly<PackCounts>
  /** @internal The ids of the blobs and packs that hold the content of an object. */
  readonly referencedBlobs: BlobReferences['ids']
  /** Reports spaces whose Raft voters differ from the catalogue although no replica is moving. */
  misplacedCopies(): readonly string[]
  /** @internal Whether the catalogue lists a child shard whose group has not started yet. */
  isFoundingShard(): boolean
  /** Reports spaces that lost their quorum through member removal. */
  strandedSpaces(): readonly string[]
  /** Number of servers eligible to host replicas: neither drained nor being replaced. */
  ableServers(): number
  /** Id of the replica that serves the space on this server, if it is running. */
  copyAt(name: string, space: string): MemberId | undefined
  /** Version vector of the server's replica of an available space, as of its latest incarnation. */
  readonly writesAt: (name: string, space: string) => ReadonlyMap<bigint, number> | undefined
  /** @internal The target of the option `backup`. */
  readonly bucket: SimBucket
  /** @internal Ground truth about the state of each Raft group at an index. */
  readonly states: AppliedStates
  /** Fault trigger points in any Raft group. */
  readonly moments: Pick<FaultTriggers, 'await'>
  /**
   * Fault trigger points in the home Raft group only. When one fires, the observed Raft state (`facts`) is as recent as
   * the server's status.
   */
  readonly homeMoments: Pick<FaultTriggers, 'await'>
}

/**
 * Starts a simulated cluster of `count` servers. `first` is the number in the first server's name, above 1 if the
 * simulation has other clusters. If `options.voterCount` is below `count`, the other servers join, as data servers.
 */
export function createSimCluster(
  simulation: Simulation,
  count: number,
  options: SimClusterOptions = {},
  joining: readonly string[] = [],
  first = 1,
): SimCluster {
  const members = Array.from({ length: count }, (_, i) => memberNamed(`S${first + i}`))
  const founders = members.slice(0, options.voterCount)
  const servers: SimServer[] = []
  const problems: string[] = []
  const leaders = new Map<number, string>()
  const report = (problem: string): void => {
    problems.push(problem)
    simulation.announce(problem)
  }
  const raftInvariants = createRaftInvariants(report)
  const { engine = engineOf(simulation) } = options
  const { home, margins, deleted, homeFacts } = observeHome(report, servers)
  const objects = observeObjects(report, (space) => isObjectMetadata(home.current().spaces, space))
  const constraints = [createUniqueInvariant(report), createQueuePrefixInvariant(report)]
  const spaceInvariants = createSpaceInvariants(report, () => home.current().spaces)
  const [moments, homeMoments] = [createFaultTriggers(), createFaultTriggers()]
  const [holders, states, bucket] = [createServingReplicas(), createAppliedStates(), new SimBucket(simulation)]
  const memory = createIdentityDurability(report, (name) => simulation.process(name))
  const feed = founders.length < count ? createMetadataFeedInvariants(report, simulation) : undefined
  /** Servers that lost their disks. Peers reject them, and for a while mistake a replacement for the old member. */
  const changed = new Set<string>()
  /** Former member ids of the servers that lost their disks. */
  const lost = new Set<MemberId>()

  const onServerEvent = (name: string, event: ServerEvent, self: bigint | undefined): void => {
    if (event.type === 'peer-refused' && !isExcused(name, event.reason))
      report(`peers: ${name} refused a peer: ${event.reason.code}: ${event.reason.message}`)
    if (event.type !== 'leader' || event.leader === undefined || event.leader !== self) return
    const { term } = event
    const both = [leaders.get(term) ?? name, name].map((leader) => ({ term, leader }))
    for (const { problem } of checkElections(both)) report(problem)
    leaders.set(term, name)
  }

  const isExcused = (name: string, { details }: Failure): boolean => {
    const { reason, address } = { ...details }
    const isOther = changed.has(name) || changed.has(String(address).replace(/:\d+$/, ''))
    if (isOther && reason === 'instance') return true
    // Random bytes sent by the `nonsense` fault can look like a handshake from another protocol version.
    return String(address).startsWith(`${STRANGER}:`) || simulation.excusesRefusal(name, String(address))
  }

  const endpoints = [...members.map((member) => member.address), ...joining]
  const shared: SharedCluster = {
    simulation,
    options: { ...options, engine },
    servers,
    endpoints,
    bucket,
    listNow: () =>
      founders.map(({ name }) => ({ name, address: servers.find((one) => one.name === name)?.address ?? '' })),
    report,
    onServerEvent,
    hasChanged(name) {
      changed.add(name)
      feed?.forget(name)
      const id = servers.find((one) => one.name === name)?.member?.id
      if (id !== undefined) lost.add(id)
    },
    watched(messages, name, lost) {
      const holder = holders.observer(name)
      const witness = feed?.witness(name)
      return {
        witness: allObservers([
          memory.observer(name),
          raftInvariants.observer(name, lost),
          moments.observer(name),
          homeMoments.observer(name),
          home.observer(),
          holder,
          states.observer(HOME_GROUP),
          ...constraints.map((observer) => observer(HOME_GROUP)),
          feed?.observer,
          simulation.onlooker?.observer(name),
        ]),
        witnessOf: (space, self) =>
          allObservers([
            spaceInvariants.observer(name, space, self),
            margins.observer(space),
            states.observer(space),
            ...objects.observers(space),
            ...constraints.map((observer) => observer(space)),
            moments.observer(name),
          ]),
        ...(witness && {
          metadataWitness(index, records, engine) {
            witness(index, records)
            holder.fed(records, engine)
          },
        }),
        createLinks: memory.watch(name, messages.createLinks),
      }
    },
    listen(name, world) {
      const observedWorld = spaceInvariants.listen(name, holders.listen(name, deleted.listen(name, world)))
      return withAlarms(name, observedWorld, simulation.process(name).disk, report)
    },
  }
  for (const { name } of members) servers.push(createSimServer(shared, name, beginningOf(name, founders)))
  holdUntilLevel(simulation, servers, founders.length)
  return {
    servers,
    join(name, more = {}) {
      const others = servers.filter((server) => !server.removed).map((server) => server.address)
      const server = createSimServer(shared, name, { join: others, ...more })
      servers.push(server)
      return server
    },
    endpoints,
    engine,
    access: options.tls?.requestClientCert === true ? { tls: { cert: 'sim-cert:root' } } : {},
    leader: () => leaderOf(servers),
    problems,
    get elections() {
      return leaders.size
    },
    ...raftFacts(raftInvariants, spaceInvariants),
    feed,
    strandedSpaces: () => spaceInvariants.stranded(home.current().removed, lost),
    catalogue: () => home.current().spaces,
    ...homeFacts,
    ...objects.facts,
    ableServers: () => countTargets(home.current()),
    copyAt: (name, space) => holders.replicaAt(name, space),
    writesAt: (name, space) => holders.versionVectorAt(name, space),
    bucket,
    states,
    moments,
    homeMoments,
  }
}

function raftFacts(
  home: RaftInvariants,
  spaces: SpaceInvariants,
): Pick<SimCluster, 'configs' | 'persistedRaftState' | 'facts' | 'misplacedCopies' | 'isFoundingShard'> {
  return {
    configs: () => [...home.configs(), ...spaces.configs()],
    persistedRaftState: (id) => fingerprintOf([home.persistedBy(id), ...spaces.persistedBy(id)]),
    facts: home,
    misplacedCopies: () => spaces.differences(),
    isFoundingShard: () => spaces.isFoundingShard(),
  }
}

const engineOf = (simulation: Simulation): EngineKind =>
  simulation.draws('swarm', 'engine').integer(0, MEMORY_ENGINE_ODDS) === 0 ? 'memory' : 'lmdb'

/** Returns whether a member has lost files since it was first asked about. Its machine's earlier losses do not count. */
function trackLostFiles(servers: readonly SimServer[]): (id: MemberId) => boolean {
  const earlierLosses = new Map<MemberId, number>()
  return (id) => {
    const losses = servers.find(({ member }) => member?.id === id)?.process.disk.losses
    if (losses === undefined) return false
    if (!earlierLosses.has(id)) earlierLosses.set(id, losses)
    return losses !== earlierLosses.get(id)
  }
}

const fingerprintOf = (states: readonly ReturnType<RaftInvariants['persistedBy']>[]): string =>
  states.map((disk) => disk && [disk.last, disk.lastTerm, disk.term, disk.vote].join()).join(';')

const memberNamed = (name: string) => ({ name, address: `${name}:${PORT}` })

const beginningOf = (name: string, founders: NonNullable<ServerOptions['cluster']>): Partial<ServerOptions> =>
  founders.some((one) => one.name === name) ? { cluster: founders } : { join: founders.map(({ address }) => address) }

/** Keeps the later data servers down until the cluster has reached the floor, for which a join waits. */
function holdUntilLevel(simulation: Simulation, servers: readonly SimServer[], founders: number): void {
  const held = servers.slice(founders)
  const look = (): void => {
    const levels = servers.slice(0, founders).map(({ running }) => running?.status().level ?? 0)
    if (Math.min(...levels) < FLOOR_LEVEL) simulation.at(simulation.nowMs + LEVEL_POLL_MS, look)
    else for (const server of held) server.start()
  }
  for (const server of held) server.crash({ keepWrites: true, silent: false })
  if (held.length > 0) look()
}

/** Returns the leader with the highest term, because a deposed leader may not have stepped down yet. */
function leaderOf(servers: readonly SimServer[]): SimServer | undefined {
  let best: { readonly server: SimServer; readonly term: number } | undefined
  for (const server of servers) {
    const status = server.running?.status()
    if (status?.role !== 'leader' || (best !== undefined && best.term >= status.term)) continue
    best = { server, term: status.term }
  }
  return best?.server
}

const isObjectMetadata = (spaces: readonly SpaceRecord[], space: number): boolean =>
  spaces.some(({ number, name }) => number === space && name === OBJECT_METADATA_SPACE)

function observeHome(report: (problem: string) => void, servers: readonly SimServer[]) {
  const margins = createMarginInvariant(report, trackLostFiles(servers))
  const deleted = trackDeletedSpaces(servers)
  const home = trackHomeState(report, [margins.onHomeState, deleted.onHomeState])
  const homeFacts = { deletedSpaces: deleted.facts, hasBlobReplicas: margins.hasBlobReplicas }
  return { home, margins, deleted, homeFacts }
}

function observeObjects(report: (problem: string) => void, holdsObjects: (space: GroupId) => boolean) {
  const packs = createPackInvariant(report, holdsObjects)
  const blobs = trackBlobReferences(holdsObjects)
  return {
    observers: (space: GroupId) => [packs.observer(space), blobs.observer(space)],
    facts: { packCounts: packs.counts, referencedBlobs: blobs.ids },
  }
}
