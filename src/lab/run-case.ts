/**
 * Runs any scenario under faults, always in the same steps. Clients work with a cluster of real servers while the
 * faults of the plan occur. Then all faults end, the clients finish, and the run is judged. A scenario supplies only
 * its clients and its judgement.
 */
import type { ServerOptions } from '../server/index.ts'
import type { MemberId } from '../base/index.ts'
import { type Budget, createBudget, NO_BUDGET } from './faults/budget.ts'
import { settledMembers } from './members.ts'
import { startNemesis } from './faults/nemesis.ts'
import type { Evidence, Operation } from '../histories/index.ts'
import { JOINED_ADDRESSES } from './faults/operator.ts'
import type { FaultPlan } from './faults/fault.ts'
import { changesMembers } from './faults/plan.ts'
import { judgeProgress } from './liveness.ts'
import { PLANETS, settleOn } from './planets.ts'
import { broken, unended } from './problems.ts'
import { toldByServers } from './remembered.ts'
import { createReporter } from './reports.ts'
import type { Case, ScenarioRun, Workload } from './scenario.ts'
import { createSimCluster, movedAddresses, type SimCluster, type SimServer } from './cluster.ts'
import { drawsOf } from './sim/draws.ts'
import { type ScenarioDoors, type Simulation, simulationOf } from './sim/simulation.ts'

/** The simulated world of a scenario, as its clients use it. */
export interface Stage {
  readonly seed: number
  readonly simulation: Simulation
  readonly cluster: SimCluster
  /** How many servers faults may take at the same time. Members that are being removed count as taken. */
  readonly budget: Budget
  /**
   * The simulated time at which the workload and the faults of the plan end. Then other servers are broken, perhaps the
   * leader, to see whether the rest makes progress. What clients wait for from then on says nothing about the plan.
   */
  readonly workloadEndMs: number
  /** False as soon as clients should finish. */
  readonly running: boolean
  /**
   * Returns whether the client performs this operation, because a smaller case may leave some out. Clients ask before
   * each operation, and make the pause before it in any case.
   */
  does(client: string, operation: number): boolean
  /**
   * Descriptions of the problems in the run, for people. Each begins with the name of the check that found it, as in
   * `alive: …`.
   */
  readonly problems: Pick<string[], 'push'>
}

export type Play = {
  /**
   * The function that each client runs, by the client's name. The promise resolves soon after `stage.running` has
   * become false.
   */
  readonly clients: Readonly<Record<string, () => Promise<void>>>
  /** Clients that only observe. They run in every case, because they perform no operations that it could leave out. */
  readonly observers?: Readonly<Record<string, () => Promise<void>>>
  /** Returns the client that holds what all clients contend for, so that a fault can strike it. */
  readonly holder?: () => string | undefined
  /** How long clients go on after all faults have ended, in simulated milliseconds. */
  readonly mendedMs: number
  /** Called when every client has finished. `members` are the servers that belong to the cluster by then. */
  settle?(members: readonly SimServer[]): Promise<void>
  /** Judges the run at its end, however it ended. `problems` has what clients saw and never should have seen. */
  judge(): {
    readonly answered: number
    readonly tally?: Readonly<Record<string, number>>
    readonly problems?: readonly string[]
    readonly history?: readonly Operation[]
    readonly evidence?: readonly Evidence<Operation>[]
    readonly lines?: readonly string[]
  }
}

/**
 * How much simulated time a run may take after its workload. A run that takes longer counts as one that does not end.
 */
const LONGEST_END_MS = 300_000
const MOST_EVENTS = 20_000_000
/** Each seed draws one of these. The longest one makes it likely that a fault finds entries that are held back. */
const SPARE_COPY_DELAYS_MS = [0, 5, 0, 40] as const

export async function runCase(
  { seed, plan, workload }: Case,
  doors: ScenarioDoors,
  server: Partial<ServerOptions>,
  direct: (stage: Stage) => Play,
): Promise<ScenarioRun> {
  const simulation = simulationOf({ seed, ...doors })
  const mayJoin = workload.mayJoin === true || changesMembers(plan)
  const options = { spareCopyDelayMs: spareCopyDelayOf(seed), ...server }
  const cluster = createSimCluster(simulation, workload.servers, options, laterAddresses(plan, workload, mayJoin))
  const only = workload.only && new Set(workload.only)
  const active = workload.only && new Set(workload.only.map((name) => name.slice(0, name.lastIndexOf(':'))))
  const operations: string[] = []
  const met: string[] = []
  const problems: Stage['problems'] = {
    push(...more) {
      for (const problem of more) simulation.onlooker?.problem(problem)
      return met.push(...more)
    },
  }
  const away = workload.planet === undefined ? undefined : PLANETS[workload.planet].away
  const isAway = (id: MemberId): boolean => away !== undefined && cluster.servers[away]?.member?.id === id
  const budget = workload.isHopeless === true ? NO_BUDGET : createBudget(() => cluster.configs(), isAway)
  const stage = {
    seed,
    simulation,
    cluster,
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
  const { clients, holder } = play
  const observers = Object.entries(play.observers ?? {})
  const names = [...Object.keys(clients), ...observers.map(([name]) => name)]
  const machines = cluster.servers.map(({ name }) => name)
  const onJoin = workload.planet === undefined ? undefined : settleOn(workload.planet, simulation, machines, names)
  const nemesis = startNemesis(
    { seed, simulation, cluster, clients: names, ...(holder && { holder }), ...(onJoin && { onJoin }) },
    plan,
    budget,
  )

  // If servers cannot notice what they have lost, their reports are not checked.
  const reporter = isHonest(plan, workload)
    ? createReporter(simulation, cluster, server.electionTimeoutMs ?? 1_000, (told) => problems.push(told))
    : undefined

  const scenario = async (): Promise<void> => {
    const working = Object.entries(clients).filter(([name]) => active?.has(name) !== false)
    const all = [...working, ...observers].map(async ([, act]) => act())
    await simulation.sleep(workload.durationMs)
    if (workload.isHopeless !== true) {
      nemesis.mend()
      stage.problems.push(...(await judgeProgress(stage, nemesis, server)))
      stage.problems.push(...(await nemesis.repaired()))
      await simulation.sleep(play.mendedMs)
    }
    stage.running = false
    reporter?.stop()
    await Promise.all(all)
    if (workload.isHopeless === true) return
    const settled = mayJoin ? await settledMembers(simulation, cluster) : undefined
    stage.problems.push(...(settled?.problems ?? []))
    stage.problems.push(...cluster.strandedSpaces())
    const staying = settled?.servers ?? cluster.servers
    await play.settle?.(staying)
    stage.problems.push(...cluster.misplacedCopies())
    stage.problems.push(...((await reporter?.wellness(staying)) ?? []))
  }
  try {
    await simulation.runAsync(scenario, { untilMs: workload.durationMs + LONGEST_END_MS, maxEvents: MOST_EVENTS })
  } catch (error) {
    stage.problems.push(unended(error))
  }
  simulation.onlooker?.told(toldByServers(cluster.servers, simulation.nowMs))
  const { answered, tally: counted = {}, problems: judged = [], ...seen } = play.judge()
  const tally = { ...counted, ...(mayJoin && nemesis.changes) }
  return {
    traceHash: simulation.traceHash(),
    // Consequences come after their causes.
    problems: [...new Set([...cluster.problems, ...judged, ...broken(simulation), ...met])],
    operations,
    faults: nemesis.injected,
    answered,
    tally,
    ...seen,
    elections: cluster.elections,
    events: simulation.events,
    simulatedMs: simulation.nowMs,
  }
}

function spareCopyDelayOf(seed: number): number {
  return SPARE_COPY_DELAYS_MS[drawsOf(seed, 'spares', 'cluster').integer(0, SPARE_COPY_DELAYS_MS.length)] ?? 0
}

/** Returns where servers may be found later, besides the addresses with which the cluster begins. */
function laterAddresses(plan: FaultPlan, { servers }: Workload, mayJoin: boolean): readonly string[] {
  const hasMoves = plan.some(({ kind }) => kind === 'move')
  return [...(mayJoin ? JOINED_ADDRESSES : []), ...(hasMoves ? movedAddresses(servers) : [])]
}

/** Returns whether servers can know their own state. They cannot if a disk or another member deceives them. */
function isHonest(plan: FaultPlan, { isHopeless, planet }: Workload): boolean {
  const isDeceived = plan.some(({ kind }) => kind === 'lying-syncs' || kind === 'old-image' || kind === 'liar')
  return !isDeceived && isHopeless !== true && (planet === undefined || PLANETS[planet].away === undefined)
}

/** Returns what `count` clients of one kind do. Each is named by its kind and a number from 0 on. */
export function several(
  count: number,
  kind: string,
  act: (name: string, number: number) => Promise<void>,
): Record<string, () => Promise<void>> {
  return Object.fromEntries(
    Array.from({ length: count }, (_, i) => [`${kind}${i}`, async () => act(`${kind}${i}`, i)] as const),
  )
}
