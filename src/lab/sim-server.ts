/** One simulated server: its restarts, disk and membership. Cluster-wide state is in `cluster.ts`. */
import type { Failure, FailureCode, MemberId, Result } from '../platform/base/index.ts'
import { startServer } from '../server/index.ts'
import type { RunningServer, ServerEvent, ServerOptions } from '../cluster/member/index.ts'
import type { World } from '../platform/world/index.ts'
import { createSimMessages, type SimMessages } from './message-faults.ts'
import { isOwed } from './problems.ts'
import type { SimBucket } from './scenarios/archive/bucket.ts'
import type { CrashOptions, SimProcess, Simulation } from './sim/simulation.ts'

export const PORT = 2379
export const SIM_CLUSTER_KEY: Uint8Array = new Uint8Array(32).fill(9)
/** Retryable errors with which a joining server may fail to start. */
const REFUSED_JOINS: ReadonlySet<string> = new Set([
  'unreachable',
  'connection-lost',
  'no-leader',
  'timed-out',
  'outcome-unknown',
  'stopping',
  'disk-full',
  'too-many-requests',
  'transfer-in-progress',
  'config-change-refused',
  'too-many-learners',
  'not-enough-started',
  'unhealthy-cluster',
  'no-slot',
])

/** Startup errors allowed after a disk failure, since bad reads can look like corruption. */
const REFUSED_BY_DISK: ReadonlySet<FailureCode> = new Set([
  'disk-failed',
  'log-damaged',
  'engine-damaged',
  'identity-damaged',
  'data-newer',
])
/** The port a server listens on after an address change. */
export const MOVED_PORT = 2380

/** Delay before restarting a server that exited on a disk failure, as a service manager would. */
const RESTART_MS = 100

/** Maps a server's options to the overrides to apply. */
type Reconfigured = (options: ServerOptions) => Partial<ServerOptions>

/** A server's membership, for faults that destroy its disk or replace it. */
export interface SimMember {
  /** The server's member id as of its last successful start; undefined before the first. */
  readonly id: MemberId | undefined
  /** Addresses of all servers in this server's cluster. */
  readonly endpoints: readonly string[]
  /**
   * The error that keeps the server from voting: it detected its data loss and stays down, or its peers rejected it.
   * Otherwise undefined.
   */
  readonly refused: FailureCode | undefined
  /** True if the server has no vote or is being replaced. */
  readonly isOut: boolean
  /** Cuts the power, wipes the disk, and restarts the server as an operator would. */
  loseDisk(): void
  /** Stops the server permanently, ahead of its replacement. */
  retire(): void
  /** Stops the server as a scaling hook does: it keeps its disk, and only `unpark` starts it. */
  park(): void
  /** Starts a parked server, or one that could not join. A removed one joins anew on an empty disk, as with `--rejoin`. */
  unpark(): void
  /** Starts the replacement member on an empty disk. The replacement must already be announced to the cluster. */
  renew(): void
  /**
   * Restarts a server that is still trying to join, with the current members' addresses, since those it was given may
   * all be stale.
   */
  askOthers(): void
  /**
   * Switches the server to its alternate address. From its next start it listens there and gets an up-to-date peer
   * list.
   */
  move(): void
}

/** One server of a simulated cluster. */
export interface SimServer {
  readonly name: string
  readonly address: string
  readonly process: SimProcess
  /** Injects faults into inbound peer messages. Undefined if the process is not a Skein server. */
  readonly messages: SimMessages | undefined
  /** The running Skein server; undefined while it is down or still starting. */
  readonly running: RunningServer | undefined
  readonly up: boolean
  /** True if the server was removed from the cluster, and has stopped for good. */
  readonly removed: boolean
  crash(options?: CrashOptions): void
  /** Stops the server gracefully, then exits its process. */
  stop(): void
  /** Starts the server unless it is up. If it is stopping, starts it once it has stopped. */
  start(): void
  /** Controls for the server's cluster membership. Undefined if the process is not a cluster member. */
  readonly member?: SimMember
  /**
   * Overrides the server's options from its next start, until the returned function is called. Undefined if the process
   * has no options.
   */
  readonly configure?: (change: Reconfigured) => () => void
}

/** The options of all servers of a simulated cluster. */
export type SimClusterOptions = Partial<ServerOptions> & {
  /** Servers take these zones in turn, by the number in their name. */
  readonly zones?: readonly string[]
}

export const zoneOf = (name: string, zones: readonly string[]): string | undefined =>
  zones[Number(/\d*$/.exec(name)?.[0]) % zones.length]

/** State shared by all servers of a simulated cluster. */
export type SharedCluster = {
  readonly simulation: Simulation
  readonly options: SimClusterOptions
  readonly servers: readonly SimServer[]
  readonly endpoints: readonly string[]
  readonly bucket: SimBucket
  /** The founding servers with their current addresses. */
  readonly listNow: () => NonNullable<ServerOptions['cluster']>
  /** Reports an invariant violation, which fails the run. */
  readonly report: (problem: string) => void
  /** Receives a server's events. `self` is its member id, once known. */
  readonly onServerEvent: (name: string, event: ServerEvent, self: bigint | undefined) => void
  /** Records that a server lost its disk or is being replaced. */
  readonly hasChanged: (name: string) => void
  /**
   * Returns server options that attach the invariant observers. `lost` is the server's former member id after a disk
   * loss.
   */
  readonly watched: (messages: SimMessages, name: string, lost: MemberId | undefined) => Partial<ServerOptions>
  readonly listen: (name: string, world: World) => World
}

type ServerState = {
  readonly name: string
  readonly shared: SharedCluster
  readonly process: SimProcess
  readonly messages: SimMessages
  address: string
  hasMoved: boolean
  /** Incarnation counter. Callbacks from earlier incarnations are ignored. */
  life: number
  running: RunningServer | undefined
  isStopping: boolean
  /** A start was requested while the server was stopping. */
  startsAgain: boolean
  readonly changes: Set<Reconfigured>
  /** Bootstrap options: found a cluster, or join one. */
  beginning: Partial<ServerOptions>
  id: MemberId | undefined
  hasLostDisk: boolean
  refused: FailureCode | undefined
  wasRemoved: boolean
  isRetired: boolean
}

export function createSimServer(shared: SharedCluster, name: string, beginning: Partial<ServerOptions>): SimServer {
  const { simulation } = shared
  const process = simulation.process(name, {
    origin: 'other-machine',
    // Continuous backup awaits its target.
    callbacksOnly: shared.options.backup === undefined,
    onFail: (finding) => {
      if (isOwed(finding)) startLater(server, server.life)
    },
  })
  const server: ServerState = {
    name,
    shared,
    process,
    messages: createSimMessages(simulation.draws('messages', name)),
    address: `${name}:${PORT}`,
    hasMoved: false,
    life: 0,
    running: undefined,
    isStopping: false,
    startsAgain: false,
    changes: new Set(),
    beginning,
    id: undefined,
    hasLostDisk: false,
    refused: undefined,
    wasRemoved: false,
    isRetired: false,
  }
  begin(server)
  return toSimServer(server)
}

function startLater(server: ServerState, incarnation: number): void {
  const { simulation } = server.shared
  simulation.at(simulation.nowMs + RESTART_MS, () => {
    if (incarnation !== server.life || server.process.running) return
    server.process.restart()
    begin(server)
  })
}

/** Starts a new incarnation of the server in its already running process. */
function begin(server: ServerState): void {
  const { name, shared, process } = server
  const incarnation = ++server.life
  server.isStopping = false
  server.startsAgain = false
  // `running` may still refer to an earlier incarnation that crashed by itself.
  server.running = undefined
  const wasFull = isFull(server)
  let self: bigint | undefined
  const settings = settingsOf(server)
  const costFactor = settings.tuning?.load?.costFactor
  const world = costFactor === undefined ? process.world : { ...process.world, cpu: process.cpu.model(costFactor) }
  startServer(
    shared.listen(name, world),
    { ...settings, openArchiveTarget: async () => shared.bucket.open(world, name, false) },
    (event) => {
      if (event.type === 'removed') {
        // A server that has lost its disk can find that out from the log, if a peer has accepted it at first contact.
        if (server.hasLostDisk && event.reason.details?.['isOutdated'] === true)
          return failed(server, event.reason, false)
        if (event.reason.code !== 'member-removed') shared.report(`peers: ${name} stops: ${event.reason.message}`)
        return end(server)
      }
      if (event.type === 'peer-refused' && server.hasLostDisk) server.refused = event.reason.code
      shared.onServerEvent(name, event, self ?? server.running?.memberId)
    },
    (result: Result<RunningServer>) => {
      if (incarnation !== server.life) return
      if (!result.ok) return failed(server, result.error, wasFull)
      server.running = result.value
      self = result.value.memberId
      // A new member id means that the server rejoined as a replacement.
      if (server.id !== self) {
        server.hasLostDisk = false
        server.refused = undefined
      }
      server.id = result.value.memberId
    },
  )
}

function isFull({ process }: ServerState): boolean {
  return process.disk.capacityBytes !== Number.POSITIVE_INFINITY
}

function settingsOf(server: ServerState): ServerOptions {
  const { name, shared, beginning } = server
  const { zones, ...options } = shared.options
  const zone = zones && zoneOf(name, zones)
  const settings: ServerOptions = {
    name,
    dataDirectory: 'data',
    listen: server.address,
    clusterKey: SIM_CLUSTER_KEY,
    // Without TLS a server otherwise accepts only loopback addresses, which simulated machines lack.
    insecure: true,
    ...shared.watched(server.messages, name, server.hasLostDisk ? server.id : undefined),
    ...options,
    ...(zone !== undefined && { zone }),
    ...beginning,
    ...(server.hasMoved && shared.listNow().some((one) => one.name === name) && { cluster: shared.listNow() }),
  }
  for (const change of server.changes) Object.assign(settings, change(settings))
  return settings
}

/**
 * Handles a server's failure to start: reports it as a problem, unless an injected fault or a rejection by the cluster
 * explains it.
 */
function failed(server: ServerState, error: Failure, wasFull: boolean): void {
  const { name, shared, process } = server
  if (error.code === 'member-removed') return end(server)
  // The cluster may be busy or leaderless; the next start retries the join.
  if (server.beginning.join !== undefined && REFUSED_JOINS.has(error.code)) return endProcess(server)
  const isLost = server.hasLostDisk && error.code === 'wrong-instance'
  if (isLost || (process.disk.isDamaged && REFUSED_BY_DISK.has(error.code))) {
    server.refused = error.code
    return endProcess(server)
  }
  // A server must fail to start on a full disk, because it cannot persist its new incarnation.
  const isExcused =
    (error.code === 'disk-full' && (wasFull || isFull(server))) ||
    (process.disk.hasFailed && REFUSED_BY_DISK.has(error.code))
  if (!isExcused) shared.report(`starts: ${name} does not start: ${error.code}: ${error.message}`)
  endProcess(server)
  if (isExcused) startLater(server, server.life)
  return undefined
}

/** Exits the process without a power loss, so unsynced writes survive. */
function endProcess({ process }: ServerState): void {
  process.crash({ keepWrites: true, silent: false })
}

function endIncarnation(server: ServerState): void {
  server.life++
  server.running = undefined
}

/** Permanently stops a server that was removed from the cluster. */
function end(server: ServerState): void {
  server.wasRemoved = true
  endIncarnation(server)
  endProcess(server)
}

function joinOthers(server: ServerState): void {
  const others = server.shared.servers.filter((other) => other.name !== server.name && !other.removed)
  if (others.length > 0) server.beginning = { join: others.map((other) => other.address) }
}

function wipeAndRestart(server: ServerState): void {
  const { process } = server
  endIncarnation(server)
  process.crash({ keepWrites: false, silent: false })
  process.disk.lose('data')
  server.shared.hasChanged(server.name)
  server.refused = undefined
  process.restart()
}

function memberOf(server: ServerState): SimMember {
  return {
    get id() {
      return server.id
    },
    endpoints: server.shared.endpoints,
    get refused() {
      return server.refused
    },
    get isOut() {
      return server.refused !== undefined || server.isRetired
    },
    loseDisk() {
      wipeAndRestart(server)
      server.hasLostDisk = true
      // After a single founding server loses its disk, an operator restarts it with `join` if others have joined since:
      // see docs/operations/membership.md.
      if (server.beginning.cluster?.length === 1) joinOthers(server)
      begin(server)
    },
    retire() {
      endIncarnation(server)
      server.isRetired = true
      server.shared.hasChanged(server.name)
      endProcess(server)
    },
    park() {
      if (server.isRetired) return
      endIncarnation(server)
      server.isRetired = true
      endProcess(server)
    },
    unpark() {
      const isJoining = server.id === undefined && server.beginning.join !== undefined
      if (server.process.running || !(server.isRetired || server.wasRemoved || isJoining)) return
      if (server.wasRemoved) {
        wipeAndRestart(server)
        joinOthers(server)
        server.id = undefined
      } else server.process.restart()
      server.isRetired = false
      server.wasRemoved = false
      begin(server)
    },
    renew() {
      wipeAndRestart(server)
      server.hasLostDisk = false
      server.isRetired = false
      joinOthers(server)
      begin(server)
    },
    askOthers() {
      if (server.id !== undefined || server.wasRemoved || server.isRetired) return
      joinOthers(server)
      endProcess(server)
      server.process.restart()
      begin(server)
    },
    move() {
      server.hasMoved = true
      server.address = `${server.name}:${server.address.endsWith(`:${PORT}`) ? MOVED_PORT : PORT}`
    },
  }
}

function toSimServer(server: ServerState): SimServer {
  const { name, process, messages } = server
  return {
    name,
    get address() {
      return server.address
    },
    process,
    messages,
    member: memberOf(server),
    get running() {
      return process.running ? server.running : undefined
    },
    get up() {
      return process.running
    },
    get removed() {
      return server.wasRemoved
    },
    configure(change) {
      server.changes.add(change)
      return () => void server.changes.delete(change)
    },
    crash(how) {
      endIncarnation(server)
      process.crash(how)
    },
    stop: () => stop(server),
    start() {
      if (server.isStopping && process.running) server.startsAgain = true
      // A server that was removed or found its disk corrupt would only fail again.
      const isOut = server.isRetired || (server.refused !== undefined && !server.hasLostDisk)
      if (process.running || server.wasRemoved || isOut) return
      process.restart()
      begin(server)
    },
  }
}

function stop(server: ServerState): void {
  const { life: incarnation, running, process } = server
  if (running === undefined || server.isStopping) return
  server.isStopping = true
  const ended = (): void => {
    if (incarnation !== server.life) return
    endIncarnation(server)
    endProcess(server)
    if (!server.startsAgain) return
    process.restart()
    begin(server)
  }
  // Defer the graceful stop to the end of a turn, because a paused process handles a signal only once it resumes.
  process.world.endOfTurn(() => running.stop(ended))
}
