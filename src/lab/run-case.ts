/**
 * The harness shared by scenarios: runs clients against a simulated cluster under the fault plan, heals all faults,
 * waits for the clients, then checks the run. A scenario supplies only its clients and checkers.
 */
import type { ClientOptions } from '../client/index.ts'
import type { MemberId } from '../platform/base/index.ts'
import { MAX_MEMBERS } from '../replication/replica/index.ts'
import { type LossBudget, createLossBudget, NO_BUDGET } from './faults/loss-budget.ts'
import { awaitJoined, awaitStableMembership } from './membership-convergence.ts'
import { startNemesis } from './faults/nemesis.ts'
import type { Evidence, Operation } from './checkers/index.ts'
import { JOINED_ADDRESSES } from './faults/operator.ts'
import type { FaultPlan } from './faults/fault.ts'
import { changesMembers } from './faults/plan.ts'
import { checkLiveness } from './liveness.ts'
import { TOPOLOGIES, settleOn } from './topologies.ts'
import { unexpectedCrashes, describeAbortedRun } from './problems.ts'
import { eventHistoryOf } from './event-history.ts'
import { createHealthChecker } from './health-reports.ts'
import type { Case, ScenarioRun, Workload } from './scenario.ts'
import { createSimCluster, movedAddresses, type SimCluster, type SimServer } from './cluster.ts'
import type { SimClusterOptions } from './sim-server.ts'
import { drawsOf } from './sim/keyed-random.ts'
import { type ScenarioRunOptions, type Simulation, simulationOf } from './sim/simulation.ts'

/** The simulation context that a scenario's clients use. */
export interface Stage {
  readonly seed: number
  readonly simulation: Simulation
  readonly cluster: SimCluster
  /** The user and the space of the scenario's clients. In `mixed` each workload has its own. */
  readonly access: Pick<ClientOptions, 'tls' | 'auth' | 'metadata'>
  /** Limits how many servers may be faulty at once. Members being removed count against it. */
  readonly budget: LossBudget
  /**
   * Simulated time at which the workload and fault plan end. The liveness check then fails other servers, perhaps the
   * leader, so later latencies say nothing about the plan.
   */
  readonly workloadEndMs: number
  /** Turns false when the scenario's clients should finish. */
  readonly running: boolean
  /**
   * Whether the client performs this operation; a shrunk case may skip it. Call before each operation, and keep the
   * preceding pause either way.
   */
  does(client: string, operation: number): boolean
  /** Problems found in the run, each prefixed with its check's name, as in `alive: …`. */
  readonly problems: Pick<string[], 'push'>
}

export type ScenarioHooks = {
  /** Each client's main function, by name. It must resolve soon after `stage.running` turns false. */
  readonly clients: Readonly<Record<string, () => Promise<void>>>
  /** Clients that only observe. They perform no operations, so shrinking never removes them. */
  readonly observers?: Readonly<Record<string, () => Promise<void>>>
  /** Returns the client that holds the contended resource, so that a fault can target it. */
  readonly holder?: () => string | undefined
  /** How long clients keep running after all faults have healed, in simulated ms. */
  readonly afterHealMs: number
  /** Overrides `MAX_SETTLE_MS`, for clients that continue until the cluster has reached some state. */
  readonly maxSettleMs?: number
  /** Omits the liveness check, whose faults would disturb what the clients observe after the plan's. */
  readonly skipsLiveness?: boolean
  /** Called once all clients have finished, with the cluster's final members. */
  settle?(members: readonly SimServer[]): Promise<void>
  /** Checks the run, even an aborted one. `problems` lists the anomalies that clients observed. */
  check(): {
    readonly answered: number
    readonly tally?: Readonly<Record<string, number>>
    readonly problems?: readonly string[]
    readonly history?: readonly Operation[]
    readonly evidence?: readonly Evidence<Operation>[]
    readonly lines?: readonly string[]
    readonly overlaps?: readonly string[]
  }
}

/** Simulated time allowed after the workload before a run counts as hung. */
const MAX_SETTLE_MS = 300_000
const MAX_EVENTS = 20_000_000
/** Time limit for a new shard's group to start, with no fault active. */
const CHILD_SHARD_START_MS = 10_000
const CHILD_SHARD_POLL_MS = 50
/**
 * Candidate delays for replication to followers outside the quorum, one drawn per seed. The longest makes faults likely
 * to hit while entries are held back.
 */
const LAZY_REPLICATION_DELAYS_MS = [0, 5, 0, 40] as const

/** Runs a workload on a simulated cluster under a fault plan. */
export async function runCase(
  { seed, plan, workload }: Case,
  runOptions: ScenarioRunOptions,
  server: SimClusterOptions,
  direct: (stage: Stage) => ScenarioHooks,
): Promise<ScenarioRun> {
  const simulation = simulationOf({ seed, ...runOptions })
  const mayJoin = workload.mayJoin === true || changesMembers(plan)
  const { dataServers = 0 } = workload
  const options = optionsOf(seed, workload, server)
  const cluster = createSimCluster(simulation, workload.servers, options, laterAddresses(plan, workload, mayJoin))
  const only = workload.only && new Set(workload.only)
  const active = workload.only && new Set(workload.only.map((name) => name.slice(0, name.lastIndexOf(':'))))
  const operations: string[] = []
  const met: string[] = []
  const problems: Stage['problems'] = {
    push(...more) {
      for (const problem of more) simulation.announce(problem)
      return met.push(...more)
    },
  }
  const away = workload.planet === undefined ? undefined : TOPOLOGIES[workload.planet].away
  const isAway = (id: MemberId): boolean => away !== undefined && cluster.servers[away]?.member?.id === id
  // A new cluster needs all its founders until it has committed its first leader's entry.
  const isFounded = (): boolean => cluster.facts.highestCommitted() > 1
  const budget = workload.isHopeless === true ? NO_BUDGET : createLossBudget(() => cluster.configs(), isAway, isFounded)
  const stage = {
    seed,
    simulation,
    cluster,
    access: cluster.access,
    budget,
    running: true,
    problems,
    workloadEndMs: workload.durationMs,
    does(client: string, operation: number): boolean {
      const name = `${client}:${operation}`
      if (only?.has(name) === false) return false
      operations.push(name)
      return true
    },
  }
  const play = direct(stage)
  const { clients } = play
  const observers = Object.entries(play.observers ?? {})
  const nemesis = startFaults(stage, play, { plan, workload })

  // Skip checking the servers' health reports if the faults include ones that servers cannot detect, such as a lying
  // fsync.
  const reporter = isHonest(plan, workload)
    ? createHealthChecker(simulation, cluster, server.electionTimeoutMs ?? 1_000, (problem) => problems.push(problem))
    : undefined

  const scenario = async (): Promise<void> => {
    const working = Object.entries(clients).filter(([name]) => active?.has(name) !== false)
    const all = [...working, ...observers].map(async ([, act]) => act())
    await simulation.sleep(workload.durationMs)
    if (workload.isHopeless !== true) {
      nemesis.healAll()
      if (play.skipsLiveness !== true) stage.problems.push(...(await checkLiveness(stage, nemesis, server)))
      stage.problems.push(...(await nemesis.repaired()))
      await simulation.sleep(play.afterHealMs)
    }
    stage.running = false
    reporter?.stop()
    await Promise.all(all)
    if (workload.isHopeless === true) return
    if (!mayJoin && dataServers > 0) await awaitJoined(simulation, cluster)
    const settled = mayJoin ? await awaitStableMembership(simulation, cluster) : undefined
    stage.problems.push(...(settled?.problems ?? []))
    stage.problems.push(...cluster.strandedSpaces())
    const staying = settled?.servers ?? cluster.servers
    await play.settle?.(staying)
    await awaitChildShards(stage)
    stage.problems.push(...cluster.misplacedCopies())
    stage.problems.push(...((await reporter?.awaitHealthy(staying, settled?.withSuccessor ?? [])) ?? []))
  }
  try {
    await simulation.runAsync(scenario, {
      untilMs: workload.durationMs + (play.maxSettleMs ?? MAX_SETTLE_MS),
      maxEvents: MAX_EVENTS,
    })
  } catch (error) {
    stage.problems.push(describeAbortedRun(error))
  }
  simulation.onlooker?.told(eventHistoryOf(cluster.servers, simulation.nowMs))
  const { answered, tally: counted = {}, problems: found = [], ...seen } = play.check()
  const tally = { ...counted, ...(mayJoin && nemesis.changes) }
  return {
    traceHash: simulation.traceHash(),
    // Problems are listed so that likely causes precede their effects.
    problems: [...new Set([...cluster.problems, ...found, ...unexpectedCrashes(simulation), ...met])],
    operations,
    faults: nemesis.injected,
    answered,
    tally,
    ...seen,
    engine: cluster.engine,
    elections: cluster.elections,
    events: simulation.events,
    simulatedMs: simulation.nowMs,
  }
}

/** Places servers and clients on the case's topology, and schedules its faults. */
function startFaults(
  { seed, simulation, cluster, budget }: Stage,
  { clients, observers = {}, holder }: ScenarioHooks,
  { plan, workload }: Pick<Case, 'plan' | 'workload'>,
): ReturnType<typeof startNemesis> {
  const names = [...Object.keys(clients), ...Object.keys(observers)]
  const machines = cluster.servers.map(({ name }) => name)
  const onJoin = workload.planet === undefined ? undefined : settleOn(workload.planet, simulation, machines, names)
  return startNemesis(
    { seed, simulation, cluster, clients: names, ...(holder && { holder }), ...(onJoin && { onJoin }) },
    plan,
    budget,
  )
}

function optionsOf(seed: number, workload: Workload, server: SimClusterOptions): SimClusterOptions {
  const { servers, dataServers = 0 } = workload
  const voterCount = dataServers === 0 ? MAX_MEMBERS : Math.max(1, servers - dataServers)
  // By default the founders would wait for the one that is light-minutes away (MEMBER-55), which takes longer than a run.
  const founding = TOPOLOGIES[workload.planet ?? 'lan'].away !== undefined && { foundsByMajority: true }
  const options = { spareCopyDelayMs: lazyReplicationDelayOf(seed), voterCount, ...founding, ...server }
  // With data servers, half of the seeds have the sparse links of a large cluster.
  return dataServers > 0 && seed % 2 === 0 ? { ...options, tuning: { fullMeshServers: 0, ...server.tuning } } : options
}

function lazyReplicationDelayOf(seed: number): number {
  return (
    LAZY_REPLICATION_DELAYS_MS[drawsOf(seed, 'spares', 'cluster').integer(0, LAZY_REPLICATION_DELAYS_MS.length)] ?? 0
  )
}

/** Addresses that servers may use later, after joins or address changes. */
function laterAddresses(plan: FaultPlan, { servers }: Workload, mayJoin: boolean): readonly string[] {
  const hasMoves = plan.some(({ kind }) => kind === 'move')
  return [...(mayJoin ? JOINED_ADDRESSES : []), ...(hasMoves ? movedAddresses(servers) : [])]
}

/** Whether servers can know their true state: not with a lying disk or a Byzantine member. */
function isHonest(plan: FaultPlan, { isHopeless, planet }: Workload): boolean {
  const isDeceived = plan.some(({ kind }) => kind === 'lying-syncs' || kind === 'old-image' || kind === 'liar')
  return !isDeceived && isHopeless !== true && (planet === undefined || TOPOLOGIES[planet].away === undefined)
}

/** Builds `count` clients named `<kind>0`, `<kind>1` and so on. */
export function several(
  count: number,
  kind: string,
  act: (name: string, number: number) => Promise<void>,
): Record<string, () => Promise<void>> {
  return Object.fromEntries(
    Array.from({ length: count }, (_, i) => [`${kind}${i}`, async () => act(`${kind}${i}`, i)] as const),
  )
}

/** A shard can split at any time, and the catalogue lists the child before its replicas start. */
async function awaitChildShards({ simulation, cluster }: Stage): Promise<void> {
  const endMs = simulation.nowMs + CHILD_SHARD_START_MS
  while (cluster.isFoundingShard() && simulation.nowMs < endMs) await simulation.sleep(CHILD_SHARD_POLL_MS)
}
