/**
 * Template for simple scenarios, which supply one client operation and a checker. It provides the cluster and topology,
 * clients that keep going through faults, and a final availability check after healing.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { type Client, connectClient } from '../../client/index.ts'
import type { ServerOptions } from '../../cluster/member/index.ts'
import { type Draws, drawsOf } from '../sim/keyed-random.ts'
import type { SimServer } from '../cluster.ts'
import { drawTopology, TOPOLOGIES } from '../topologies.ts'
import { runCase, type ScenarioHooks, several, type Stage } from '../run-case.ts'
import { drawCase, type Scenario } from '../scenario.ts'

/** Context of one client operation. */
export type OperationContext = {
  readonly client: Client
  /** Operation id, unique in a run, such as `client2-17`. */
  readonly id: string
  /** Sequence number of the client's operation, from 1. */
  readonly number: number
  /** A random number in [0, 1), determined by the seed, the operation and the draw's index `item` (at most 30). */
  readonly fraction: (item: number) => number
  /** A random integer in [0, below). */
  readonly integer: (item: number, below: number) => number
  /** Sleeps in simulated time. */
  readonly sleep: (ms: number) => Promise<void>
  /** The client machine's wall clock. */
  readonly wallMs: () => number
  /** True elapsed simulated time, which no machine can observe. */
  readonly passedMs: () => number
  /**
   * How far cluster time may be ahead of simulated time: by the median wall clock, and by the leap of any monotonic clock,
   * against which a leader keeps the others' wall clocks.
   */
  readonly aheadMs: () => number
}

export type SeededServerOptions = Partial<ServerOptions> | ((seed: number) => Partial<ServerOptions>)

export const serverOptionsFor = (options: SeededServerOptions | undefined, seed: number): Partial<ServerOptions> =>
  typeof options === 'function' ? options(seed) : (options ?? {})

/** A simple scenario's definition: its state, client operation and checker. `Given` is the argument list of `begin`. */
export type ScenarioTemplate<State, Given extends readonly unknown[] = readonly []> = {
  readonly name: string
  readonly summary: string
  /** Options for all servers, optionally per seed. */
  readonly server?: SeededServerOptions
  /** Creates the run's state, shared by operations and the checker. */
  begin(...given: Given): State
  /**
   * Sets up the scenario's data, before any client's first operation. Faults may be active, so it is repeated after a
   * retryable error, and must be idempotent.
   */
  prepare?(client: Client, state: State, sleep: (ms: number) => Promise<void>): Promise<void>
  /** Performs one client operation. On failure it must record the possible outcomes and rethrow the client's error. */
  act(turn: OperationContext, state: State): Promise<void>
  /**
   * The scenario's final step, after all faults have healed, so its calls must succeed. All `servers` are up, and must
   * be left up.
   */
  settle(
    client: Client,
    state: State,
    sleep: (ms: number) => Promise<void>,
    servers: readonly SimServer[],
  ): Promise<void>
  /** Returns the problems found, each prefixed with a check name, as in `sum: …`. */
  check(state: State): readonly string[]
  /** Counters with which tests verify that a run exercised something. */
  tally?(state: State): Readonly<Record<string, number>>
  /** Returns the client history in the `skein` line format, if recorded. */
  lines?(state: State): readonly string[]
}

const SIZES = [3, 3, 5, 3] as const
const CLIENTS = 4
const DURATION_MS = 8_000
const MAX_PAUSE_MS = 150
const AFTER_HEAL_MS = 2_000
const TIMEOUT_MS = 3_000
const SETTLE_MS = 30_000
const ITEMS = 32
const POLL_INTERVAL_MS = 20
/** Maximum problems to report, since one bug often shows many times. */
const SHOWN_PROBLEMS = 5

/** `extend` adds other processes and their checks to those of the template. */
export function scenarioFrom<State>(
  template: ScenarioTemplate<State, readonly [stage: Stage]>,
  extend: (stage: Stage, hooks: ScenarioHooks & { readonly state: State }) => ScenarioHooks = (_stage, hooks) => hooks,
): Scenario {
  const { name, summary } = template
  return {
    name,
    summary,
    draw(seed, changes) {
      const servers = SIZES[seed % SIZES.length] as number
      const planet = drawTopology(seed)
      return drawCase(seed, { servers, clients: CLIENTS, durationMs: DURATION_MS, planet, ...changes })
    },
    run: async (given, runOptions) => {
      const { electionTimeoutMs } = TOPOLOGIES[given.workload.planet ?? 'lan']
      const own = serverOptionsFor(template.server, given.seed)
      return runCase(given, runOptions, { electionTimeoutMs, ...own }, (stage) =>
        extend(stage, startTemplate(template, stage, given.workload.clients, 'client')),
      )
    },
  }
}

/** Gives a template `count` clients on a stage, named `<kind>0`, `<kind>1` and so on. */
export function startTemplate<State>(
  template: ScenarioTemplate<State, readonly [stage: Stage]>,
  stage: Stage,
  count: number,
  kind: string,
): ScenarioHooks & { readonly state: State; readonly prepare: () => Promise<void> } {
  const state = template.begin(stage)
  let answered = 0
  const sleep = async (ms: number): Promise<void> => stage.simulation.sleep(ms)
  const prepare = once(stage, (client) => template.prepare?.(client, state, sleep) ?? Promise.resolve())
  return {
    state,
    prepare,
    clients: several(count, kind, async (own, i) => {
      await prepare()
      const draws = drawsOf(stage.seed, template.name, String(i))
      const done = await work(stage, own, draws, (turn) => template.act(turn, state))
      answered += done
    }),
    afterHealMs: AFTER_HEAL_MS,
    settle: async (servers) => settle(stage, (client) => template.settle(client, state, sleep, servers)),
    check() {
      const lines = template.lines?.(state)
      const problems = template.check(state).slice(0, SHOWN_PROBLEMS)
      return { answered, problems, tally: template.tally?.(state) ?? {}, ...(lines && { lines }) }
    },
  }
}

/** The first client starts the scenario's `prepare`, and all clients await it. */
function once(stage: Stage, prepare: (client: Client) => Promise<void>): () => Promise<void> {
  const { simulation, cluster, problems } = stage
  let prepared: Promise<void> | undefined
  const begin = async (): Promise<void> => {
    while (cluster.leader() === undefined && stage.running) await simulation.sleep(POLL_INTERVAL_MS)
    for (;;) {
      const mayMeetFaults = stage.running
      const error = await attempt(stage, prepare)
      if (error === undefined) return
      const isTransient = error.retryable || isUnknownOutcome(error)
      if (!mayMeetFaults || !isTransient) return void problems.push(`set-up: ${error.code}: ${error.message}`)
      await simulation.sleep(POLL_INTERVAL_MS)
    }
  }
  return () => (prepared ??= begin())
}

function aheadOf(servers: readonly SimServer[], nowMs: number): number {
  const clocks = servers.map(({ process }) => process.world.clock.wallMs()).toSorted((a, b) => a - b)
  const leapsMs = servers.map(({ process }) => process.clock.localMs(nowMs) - nowMs)
  return (clocks[Math.floor(clocks.length / 2)] ?? 0) - nowMs + Math.max(...leapsMs)
}

/** Runs one client until the run stops, and returns its number of successful operations. */
async function work(
  stage: Stage,
  name: string,
  draws: Draws,
  act: (turn: OperationContext) => Promise<void>,
): Promise<number> {
  const { simulation, cluster } = stage
  const { world } = simulation.process(name)
  const client = connectClient(world, { ...stage.access, endpoints: cluster.endpoints, timeoutMs: TIMEOUT_MS })
  let answered = 0
  for (let number = 1; stage.running; number++) {
    const fraction = (item: number): number => draws.fraction(number * ITEMS + item)
    await simulation.sleep(fraction(ITEMS - 1) * MAX_PAUSE_MS)
    if (!stage.does(name, number)) continue
    try {
      await act({
        client,
        id: `${name}-${number}`,
        number,
        fraction,
        integer: (item, below) => Math.floor(fraction(item) * below),
        sleep: (ms) => simulation.sleep(ms),
        wallMs: () => world.clock.wallMs(),
        passedMs: () => simulation.nowMs,
        aheadMs: () => aheadOf(cluster.servers, simulation.nowMs),
      })
      answered++
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
    }
  }
  client.close()
  return answered
}

async function settle(stage: Stage, act: (client: Client) => Promise<void>): Promise<void> {
  const error = await attempt(stage, act)
  if (error === undefined) return
  stage.problems.push(`alive: no answer although no fault is active: ${error.code}: ${error.message}`)
}

/** Runs `act` with a new client that has a long timeout. Returns its error, if any. */
async function attempt(
  { simulation, cluster, access }: Stage,
  act: (client: Client) => Promise<void>,
): Promise<SkeinError | undefined> {
  const { world } = simulation.process('settle')
  const client = connectClient(world, { ...access, endpoints: cluster.endpoints, timeoutMs: SETTLE_MS })
  try {
    await act(client)
    return undefined
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return error
  } finally {
    client.close()
  }
}

/** Whether the error leaves the outcome unknown: the operation may have taken effect, or may yet. */
export function isUnknownOutcome(error: unknown): boolean {
  return error instanceof SkeinError && (error.code === 'outcome-unknown' || error.code === 'timed-out')
}
