/** Injects the lab's faults into user processes, from a generated or a given plan. */
import {
  drawPlan,
  FAULT_KINDS,
  type FaultCounts,
  type FaultKind,
  type FaultPlan,
  type FaultThatCame,
  type Nemesis,
  type SimCluster,
  type SimServer,
  type Simulation,
  startNemesis,
} from '../index.ts'

/**
 * The `faults` option. `true` generates faults of all kinds from the seed; a list of kind names restricts the kinds; a
 * list of faults injects exactly those.
 */
export type Faults = boolean | readonly FaultKind[] | FaultPlan

export interface FaultInjection {
  /** Makes these machines fault targets. A plan's indexes refer to the order in which machines were added. */
  readonly expose: (machines: readonly SimServer[], cluster?: SimCluster) => void
  /** The number of injected faults by kind. */
  readonly counts: FaultCounts
  /** The injected faults. Passing this list as `faults` replays them exactly. */
  readonly came: readonly FaultThatCame[]
  /** Resolves when all faults are healed, or at once if there are none. */
  readonly mended: Promise<void>
}

/**
 * The fault plan is generated at this simulated time, for the processes that exist by then. No generated fault starts
 * earlier.
 */
const FIRST_FAULT_MS = 1_000
/** The simulated time at which all faults are healed. */
const HEALED_MS = 10_000

export function startFaultInjection(simulation: Simulation, seed: number, faults: Faults): FaultInjection {
  if (faults === false) return { expose() {}, counts: {}, came: [], mended: Promise.resolve() }
  rejectUnknownKinds(faults)
  const servers: SimServer[] = []
  const clusters: SimCluster[] = []
  const cluster = {
    servers,
    leader: (): SimServer | undefined =>
      servers.find(({ running }) => running?.status().role === 'leader') ?? servers.find(({ up }) => up),
    // The data-loss budget needs the Raft configurations to keep a quorum intact.
    configs: (): ReturnType<SimCluster['configs']> => clusters.flatMap((one) => [...one.configs()]),
  }
  let nemesis: Nemesis | undefined
  const begin = (): void => {
    const plan = isPlan(faults) ? faults : drawn(seed, servers.length, faults)
    nemesis = startNemesis({ seed, simulation, cluster, clients: ['scenario'] }, plan)
  }
  // Start a given plan at the same time as a generated one, so that replayed faults interleave identically.
  const firstMs = isPlan(faults) ? faults.map(({ atMs }) => atMs) : []
  simulation.at(Math.min(FIRST_FAULT_MS, ...firstMs), begin)
  return {
    expose(machines, whose) {
      servers.push(...machines)
      if (whose !== undefined) clusters.push(whose)
    },
    get counts() {
      return nemesis?.injected ?? {}
    },
    get came() {
      return (nemesis?.came ?? []).map(untilHealed)
    },
    mended: simulation.call<void>((done) =>
      simulation.at(HEALED_MS, () => {
        nemesis?.healAll()
        done()
      }),
    ),
  }
}

/** Clamps a fault's end to `HEALED_MS`, when all faults are healed. */
function untilHealed(fault: FaultThatCame): FaultThatCame {
  const { untilMs = 0 } = fault
  return untilMs <= HEALED_MS ? fault : { ...fault, untilMs: HEALED_MS }
}

/** Throws on an unknown fault kind. A mistyped kind would never be injected, and the test would pass vacuously. */
function rejectUnknownKinds(faults: Exclude<Faults, false>): void {
  if (faults === true) return
  const kinds: readonly string[] = faults.map((one) => (typeof one === 'object' ? one.kind : one))
  const unknown = kinds.find((kind) => !FAULT_KINDS.some((one) => one === kind))
  if (unknown !== undefined)
    throw new RangeError(`there is no fault ${JSON.stringify(unknown)}; there are ${FAULT_KINDS.join(', ')}`)
}

function isPlan(faults: Exclude<Faults, false>): faults is FaultPlan {
  return faults !== true && typeof faults[0] === 'object'
}

function drawn(seed: number, servers: number, kinds: true | readonly FaultKind[]): FaultPlan {
  if (servers === 0) return []
  const without = new Set(FAULT_KINDS.filter((kind) => kinds !== true && !kinds.includes(kind)))
  return drawPlan({ seed, servers, fromMs: FIRST_FAULT_MS, untilMs: HEALED_MS, without })
}
