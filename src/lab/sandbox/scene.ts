/** The API that a scenario receives: it starts simulated processes and Skein clusters, and injects partitions. */
import { asViolation, type OptionNames } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import {
  type CrashOptions,
  createSimCluster,
  type PartitionOptions,
  type SimCluster,
  type SimServer,
  type Simulation,
} from '../index.ts'
import type { CheckResult } from './check-results.ts'
import { rejectUnknownOptions } from './options.ts'
import type { Skipper } from '../index.ts'

/** A simulated process's `World`, for code that takes its clock, network and disk as arguments. */
export interface ProcessWorld extends World {
  readonly name: string
  /** Resolves after this much of the process's own time. It never resolves if the process is gone by then. */
  sleep(ms: number): Promise<void>
}

/** One process of a scenario. */
export interface Process {
  readonly name: string
  readonly running: boolean
  /**
   * Kills the process between two turns. Unless `keepWrites` is true, it is a power loss, and unsynced writes may be
   * lost.
   */
  crash(options?: CrashOptions): void
  /** Runs the program again, on the same disk. Does nothing while the process runs. */
  restart(): void
}

/** The simulation in which `lab.simulate` runs an application. */
export interface Scene extends ProcessWorld {
  readonly seed: number
  /** Simulated milliseconds since the start of the simulation, skipped ones included, unaffected by clock faults. */
  readonly nowMs: number
  /** Resolves when all faults are healed, after 10 simulated seconds, or at once without the `faults` option. */
  readonly mended: Promise<void>
  /**
   * Starts a process, which others reach by its name. `main` is its program: it runs now, and from its beginning after
   * each restart. If it throws or rejects, the simulation fails.
   */
  process(name: string, main?: (world: ProcessWorld) => unknown): Process
  /**
   * Starts a Skein cluster (default 3 servers: S1, S2, …) and resolves once it has a leader. Connect at its
   * `endpoints`. Further calls continue the numbering.
   */
  cluster(servers?: number): Promise<SimCluster>
  /**
   * Like `sleep`, but jumps over the time in which nothing is due, so that days pass in about a second. Timers, delayed
   * jobs, schedules and TTLs come due in order, and a running client keeps its leases.
   */
  skip(ms: number): Promise<void>
  /** Blocks all traffic between two processes until `heal`. */
  partition(one: string, other: string, options?: PartitionOptions): void
  heal(one: string, other: string): void
  /**
   * Registers an invariant, checked between all simulation steps. It returns the same as `checks`, but synchronously.
   */
  always(name: string, holds: () => CheckResult): void
}

export type SceneOptions = {
  readonly simulation: Simulation
  readonly seed: number
  readonly within: (process: string, world: World, turn: () => void) => void
  readonly skipper: Skipper
  readonly always: Scene['always']
  readonly mended: Promise<void>
  /** Registers machines as fault targets, with their cluster if they have one. */
  readonly onMachines: (machines: readonly SimServer[], cluster?: SimCluster) => void
}

const ASK_EVERY_MS = 10
const CRASH_OPTIONS: OptionNames<CrashOptions> = { silent: true, keepWrites: true }
const PARTITION_OPTIONS: OptionNames<PartitionOptions> = { mode: true, oneWay: true }

/** The name of the process in which the scenario itself runs. */
export const SCENARIO = 'scenario'

export function createScene(options: SceneOptions): Scene {
  const { simulation, seed, within, skipper, always, mended, onMachines } = options
  const own = simulation.process(SCENARIO, { within: (world, turn) => within(SCENARIO, world, turn) })
  let first = 1
  return {
    ...worldOf(SCENARIO, skipper.applicationWorld(own.world)),
    seed,
    always,
    mended,
    get nowMs() {
      return simulation.nowMs + skipper.skippedMs
    },
    skip: (ms) =>
      skipper.skip(
        ms,
        () => simulation.nowMs,
        (sleepMs) => simulation.sleep(sleepMs),
      ),
    process(name, main = () => {}) {
      const machine = machineOf(options, name, main)
      onMachines([machine])
      return {
        name,
        get running() {
          return machine.up
        },
        crash(how) {
          rejectUnknownOptions('crash', how, CRASH_OPTIONS)
          machine.crash(how)
        },
        restart: () => machine.start(),
      }
    },
    async cluster(servers = 3) {
      if (!Number.isInteger(servers) || servers < 1)
        throw new RangeError(`a cluster has one server or more, not ${String(servers)}`)
      const cluster = createSimCluster(simulation, servers, {}, [], first)
      first += servers
      onMachines(cluster.servers, cluster)
      while (cluster.leader() === undefined) await simulation.sleep(ASK_EVERY_MS)
      return cluster
    },
    partition(one, other, how) {
      rejectUnknownOptions('world.partition', how, PARTITION_OPTIONS)
      simulation.partition(one, other, how)
    },
    heal: (one, other) => simulation.heal(one, other),
  }
}

/** Adapts a user process to `SimServer`, so that faults can target it. */
function machineOf(
  { simulation, within, skipper }: SceneOptions,
  name: string,
  main: (world: ProcessWorld) => unknown,
): SimServer {
  const process = simulation.process(name, { within: (world, turn) => within(name, world, turn) })
  const begin = (world: World): void =>
    within(name, world, () => void run(main, worldOf(name, skipper.applicationWorld(world))))
  begin(process.world)
  return {
    name,
    address: name,
    process,
    messages: undefined,
    running: undefined,
    removed: false,
    get up() {
      return process.running
    },
    crash: (how) => process.crash(how),
    stop: () => process.crash({ keepWrites: true, silent: false }),
    start() {
      if (!process.running) begin(process.restart())
    },
  }
}

function worldOf(name: string, world: World): ProcessWorld {
  return {
    ...world,
    name,
    sleep: (ms) => new Promise((resolve) => void world.clock.setTimer(ms, resolve)),
  }
}

async function run(main: (world: ProcessWorld) => unknown, world: ProcessWorld): Promise<void> {
  try {
    await main(world)
  } catch (thrown) {
    world.fail(asViolation(thrown))
  }
}
