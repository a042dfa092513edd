/**
 * Types of scenarios, cases and run results. A case is a seed, a fault plan and a workload: plain data that can be
 * shrunk, where removing one part changes only its consequences.
 */
import type { EngineKind } from '../storage/engine/index.ts'
import { drawsOf } from './sim/keyed-random.ts'
import { changesMembers, drawPlan } from './faults/plan.ts'
import type { FaultCounts, FaultKind, FaultPlan } from './faults/fault.ts'
import type { Evidence, Operation } from './checkers/index.ts'
import { type TopologyName, TOPOLOGIES } from './topologies.ts'
import type { ScenarioRunOptions } from './sim/simulation.ts'

/** The workloads and operators of a run of `mixed`, by name, and the cluster's settings. */
export type Mix = {
  readonly workloads: readonly string[]
  readonly operators: readonly string[]
  /** The cluster starts at the feature level of this earlier release. Default: the newest level. */
  readonly release?: string
  /** Whether authentication is enabled from the start. */
  readonly hasUsers?: boolean
  /** Whether the space that workloads share is `default`. */
  readonly sharesDefault?: boolean
  /** The retention of automatic compaction. Default: only the quota limits the history. */
  readonly retentionMs?: number
  readonly replaceAfterMs?: number
}

export type MixParts = Pick<Mix, 'workloads' | 'operators'>

/** Cluster size, clients and duration of a run. */
export type Workload = {
  readonly servers: number
  /** How many of the servers join as data servers. The others are the voters. Default: all are home servers. */
  readonly dataServers?: number
  /** Number of the scenario's main clients; the counts of other clients derive from it. */
  readonly clients: number
  /** How long clients run under faults, in simulated ms. */
  readonly durationMs: number
  /** If true, faults may destroy the quorum and never heal. Safety is still checked, liveness is not. */
  readonly isHopeless?: boolean
  /** Network topology. Default: `lan`. */
  readonly planet?: TopologyName
  /** If true, servers may join during the run, and clients know their addresses from the start. */
  readonly mayJoin?: boolean
  /** If true, clients use lease reads (`ReadOptions.trustClocks`). */
  readonly trustsClocks?: boolean
  /** What runs in the scenario `mixed`. */
  readonly mix?: Mix
  /** What the platform does in a scenario with steps, in order. */
  readonly steps?: readonly string[]
  /** Restricts the run to these operations, each as `client:number`. Default: all. */
  readonly only?: readonly string[]
}

/** A run's JSON-serializable input. Equal cases of a scenario produce equal traces. */
export type Case = { readonly seed: number; readonly plan: FaultPlan; readonly workload: Workload }

/** The result of one run of a scenario. */
export type ScenarioRun = {
  readonly traceHash: string
  /** Descriptions of the problems found; empty if the run passed. */
  readonly problems: readonly string[]
  /** The operations that clients started, in order, as `client:number`. */
  readonly operations: readonly string[]
  /** How often each kind of fault occurred. */
  readonly faults: FaultCounts
  /** Number of client operations that got a response. */
  readonly answered: number
  /** Scenario-specific statistics of the run, by name. */
  readonly tally: Readonly<Record<string, number>>
  /** The client history, and the operations that prove each problem, if the scenario records them. */
  readonly history?: readonly Operation[]
  readonly evidence?: readonly Evidence<Operation>[]
  /** The client history in the `skein` line format, if the scenario records it. */
  readonly lines?: readonly string[]
  /** In `mixed`, the workloads and operators that overlapped in time, each as `workload+operator`. */
  readonly overlaps?: readonly string[]
  readonly engine: EngineKind
  readonly elections: number
  readonly events: number
  readonly simulatedMs: number
}

/**
 * Undetected data loss in a run. `none`: all guarantees must hold. `possible`: a disk may have lost data, so they may
 * be violated. `acknowledged`: every server lost an acknowledged write.
 */
export type Loss = 'none' | 'possible' | 'acknowledged'

/** A workload with its faults and checkers. */
export interface Scenario {
  readonly name: string
  readonly summary: string
  /** For scenarios that violate guarantees on purpose: one of these checks must fail. Otherwise none may. */
  readonly expects?: readonly string[]
  /**
   * Classifies a run's undetected data loss, which editing or shrinking the fault plan may reduce. Default: an
   * acknowledged write was lost.
   */
  lossOf?(given: Case, run: ScenarioRun): Loss
  /** Minimum cluster size for which the scenario's checks hold. Default: 1. */
  readonly leastServers?: number
  /** The names that `Workload.steps` may have. */
  readonly steps?: readonly string[]
  /** Generates the case for a seed. `changes` override the workload before faults are drawn. */
  draw(seed: number, changes?: Partial<Workload>): Case
  run(given: Case, runOptions: ScenarioRunOptions): Promise<ScenarioRun>
}

/** No faults are injected before this time, so that the first leader election is undisturbed. */
const FIRST_FAULT_MS = 1_500
/** Fraction of seeds with membership changes. `CHANGES_MS` is the range of intervals between them. */
const MEMBERSHIP_CHANGE_FRACTION = 0.3
const CHANGES_MS = [400, 2_500] as const

/**
 * Generates a case with all fault kinds except `never`, from the first election until the workload ends. `changesMs` is
 * the range of intervals between membership changes; by default the seed decides, with none if a server is too distant
 * to participate.
 */
export function drawCase(
  seed: number,
  workload: Workload,
  never: ReadonlySet<FaultKind> = new Set(),
  changesMs: readonly [number, number] | undefined = changesOf(seed, workload),
): Case {
  const { servers, durationMs } = workload
  // Fraction of faults that wait for a trigger point (`fault-triggers.ts`): zero in a third of seeds, nearly all in a few.
  const aimed = Math.max(0, drawsOf(seed, 'swarm', 'aimed').fraction(0) * 1.5 - 0.5)
  const times = { fromMs: FIRST_FAULT_MS, untilMs: durationMs, ...(changesMs && { changesMs }) }
  return withMembers({ seed, plan: drawPlan({ seed, servers, ...times, without: never, aimed }), workload })
}

function changesOf(seed: number, { planet = 'lan' }: Workload): readonly [number, number] | undefined {
  if (TOPOLOGIES[planet].away !== undefined) return undefined
  return drawsOf(seed, 'swarm', 'members').fraction(0) < MEMBERSHIP_CHANGE_FRACTION ? CHANGES_MS : undefined
}

/**
 * Sets `mayJoin` if the fault plan changes membership, so that clients keep the same endpoints if shrinking removes
 * those changes.
 */
export function withMembers(drawn: Case): Case {
  return changesMembers(drawn.plan) ? { ...drawn, workload: { ...drawn.workload, mayJoin: true } } : drawn
}
