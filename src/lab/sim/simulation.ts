/**
 * A whole simulated world: processes with networks, disks and clocks in one thread and one virtual time. Two
 * simulations of one seed and one scenario have equal trace hashes.
 */
import { createSlab, invariant, InvariantViolation } from '../../platform/base/index.ts'
import type { Address } from '../../platform/world/index.ts'
import { type Draws, drawsOf, type Seed } from './keyed-random.ts'
import { type DiskProfile, NVME } from './disk.ts'
import type { SimCore } from './host.ts'
import type { RunObserver } from './run-observer.ts'
import { LAN, type LinkProfile, type SimLink } from './link.ts'
import { createSimNetwork } from './network.ts'
import {
  createSimProcess,
  type Finding,
  type ProcessListeners,
  type ProcessOptions,
  type ProcessEnvironment,
  type SimProcess,
  type WrapClock,
} from './process.ts'
import { createScheduler } from './scheduler.ts'
import { createTrace, type TraceEvent, type TraceKind } from './trace.ts'

export type { CrashOptions, Finding, ProcessOptions, SimProcess } from './process.ts'

/** The options of `createSimulation`. */
export type SimulationOptions = ProcessListeners & {
  readonly seed: Seed
  readonly link?: LinkProfile
  readonly disk?: DiskProfile
  /** TCP timeout: how long a connection waits for an unresponsive peer before it counts as lost. Default: 60 s. */
  readonly giveUpMs?: number
  /**
   * Yields to the real event loop so that promise continuations run; `runAsync` needs it. The caller supplies it
   * because it uses Node.js (`yieldMacrotask` of `platform/world/node`).
   */
  readonly yieldMacrotask?: () => Promise<void>
  /** Records the run for the viewer, without affecting its trace. */
  readonly onlooker?: RunObserver
  /** Lets the sandbox skip time. */
  readonly wrapClock?: WrapClock
  /** Whether the expensive assertions run, which do not affect the trace. Default: true. */
  readonly labChecks?: boolean
  /** Called with each event of the trace. */
  readonly onEvent?: (event: TraceEvent) => void
  /** Called as soon as a check finds a problem during the run. */
  readonly onProblem?: (problem: string) => void
}

/** The simulation options that a scenario gets from its caller: `yieldMacrotask` and the listeners. */
export type ScenarioRunOptions = Pick<
  SimulationOptions,
  | 'yieldMacrotask'
  | 'onlooker'
  | 'onEvent'
  | 'onLog'
  | 'onProbe'
  | 'onProblem'
  | 'onFinding'
  | 'labChecks'
  | 'wrapClock'
>

export type RunLimits = {
  /** Stops the run before the first event after this simulated time, and advances the clock to it. */
  readonly untilMs?: number
  /** Checked after every event; the run stops as soon as it returns true. */
  readonly until?: () => boolean
  /** Stops the run after this many events. Default: 100 million. */
  readonly maxEvents?: number
}
export type RunEnd = 'until' | 'time' | 'idle' | 'events'

/** How a simulated network partition treats traffic. */
export type PartitionOptions = {
  /** `hold` buffers traffic and delivers it when the partition heals; `reset` also resets every open connection. */
  readonly mode?: 'hold' | 'reset'
  /** If true, only traffic from the first process to the second is blocked. */
  readonly oneWay?: boolean
}

/** A deterministic simulation of processes, a network and time. */
export interface Simulation {
  readonly nowMs: number
  readonly events: number
  readonly findings: readonly Finding[]
  readonly onlooker: RunObserver | undefined
  /** Passes a check's problem to the listeners. */
  announce(problem: string): void
  /** Returns the process of this name. The first call starts it. */
  process(name: string, options?: ProcessOptions): SimProcess
  /** Schedules a scenario callback, such as a fault injection, at the simulated time `atMs`. */
  at(atMs: number, step: () => void): void
  partition(one: string, other: string, options?: PartitionOptions): void
  heal(one: string, other: string): void
  /** Resets every connection between the two processes. */
  resetConnections(one: string, other: string): void
  /**
   * Stops the process from reading its sockets, which causes backpressure. The returned function resumes reading at
   * once, so do not call it within that process's turn.
   */
  stopReading(process: string): () => void
  /** Returns a random stream. `purpose` must be unique in the run. */
  draws(purpose: string, subject: string): Draws
  /** Returns the one-way network link between two processes, whose latency profile can be changed. */
  link(from: string, to: string): SimLink
  /**
   * Whether a fault corrupted a handshake between this process and `address`, which explains one peer rejection at each
   * end.
   */
  excusesRefusal(process: string, address: Address): boolean
  run(limits?: RunLimits): RunEnd
  /**
   * Runs an async scenario; simulated time passes only while it awaits. Rejects with the scenario's own error, or with
   * `scenario-stuck` if it is still waiting when no events remain or a limit is reached.
   */
  runAsync<T>(scenario: () => Promise<T>, limits?: Pick<RunLimits, 'untilMs' | 'maxEvents'>): Promise<T>
  /** For scenarios: resolves after this much simulated time. */
  sleep(ms: number): Promise<void>
  /**
   * For scenarios: adapts a callback API to a promise. Resolves with the value that `start` passes to `done`, from any
   * process.
   */
  call<T>(start: (done: (value: T) => void) => void): Promise<T>
  traceHash(): string
}

const DEFAULT_MAX_EVENTS = 100_000_000
const DEFAULT_GIVE_UP_MS = 60_000

/** Creates the simulation for one run of a built-in scenario, from its seed and the caller's listeners. */
export function simulationOf(run: ScenarioRunOptions & { readonly seed: Seed }): Simulation {
  const { seed, yieldMacrotask, onlooker, onEvent, onLog, onProbe, onProblem, onFinding, labChecks = true } = run
  return createSimulation({
    seed,
    labChecks,
    ...(yieldMacrotask && { yieldMacrotask }),
    ...(onlooker && { onlooker }),
    ...(run.wrapClock && { wrapClock: run.wrapClock }),
    ...(onEvent && { onEvent }),
    ...(onLog && { onLog }),
    ...(onProbe && { onProbe }),
    ...(onProblem && { onProblem }),
    ...(onFinding && { onFinding }),
  })
}

/** Creates a deterministic simulation from a seed. */
export function createSimulation(options: SimulationOptions): Simulation {
  const { seed, onlooker } = options
  const scheduler = createScheduler()
  const trace = createTrace(scheduler, options.onEvent)
  const findings: Finding[] = []
  const processes = new Map<string, SimProcess>()
  const scenario = { name: 'scenario', id: 0 }
  let awaits = false

  const core: SimCore = {
    scheduler,
    trace,
    labChecks: options.labChecks ?? true,
    makeBytes: createSlab(),
    mayAwait() {
      awaits = true
    },
    isReachable: (process) => network.isReachable(process.name),
  }
  const network = createSimNetwork(core, {
    seed,
    profile: options.link ?? LAN,
    giveUpMs: options.giveUpMs ?? DEFAULT_GIVE_UP_MS,
  })

  function note(kind: TraceKind, subject: number, amount: number): void {
    trace.add(kind, scenario, subject, amount, 0)
  }

  const around: ProcessEnvironment = {
    ...options,
    core,
    disk: options.disk ?? NVME,
    network,
    findings,
    onlooker,
    note,
  }

  /** Returns the limit that the run has reached, if any. */
  function limit(limits: RunLimits, firstEvent: number): RunEnd | undefined {
    if (trace.events - firstEvent >= (limits.maxEvents ?? DEFAULT_MAX_EVENTS)) return 'events'
    const { untilMs } = limits
    if (untilMs !== undefined && scheduler.nextMs() > untilMs) {
      scheduler.advance(untilMs)
      return 'time'
    }
    return undefined
  }

  function run(limits: RunLimits = {}): RunEnd {
    const firstEvent = trace.events
    for (;;) {
      const reached = limit(limits, firstEvent)
      if (reached !== undefined) return reached
      if (!scheduler.step()) return 'idle'
      if (limits.until?.() === true) return 'until'
    }
  }

  async function runAsync<T>(body: () => Promise<T>, limits: RunLimits = {}): Promise<T> {
    const { yieldMacrotask } = options
    invariant(yieldMacrotask !== undefined, 'macrotask-given', 'runAsync needs the option yieldMacrotask')
    const firstEvent = trace.events
    const state = { settled: false }
    const result = body().finally(() => {
      state.settled = true
    })
    // The scenario's promise is awaited only after the loop below, so keep an earlier rejection from counting as
    // unhandled.
    result.catch(() => {})
    await yieldMacrotask()
    while (!state.settled) {
      awaits = false
      const isIdle = scheduler.nextMs() === Number.POSITIVE_INFINITY
      const reached = isIdle ? 'idle' : limit(limits, firstEvent)
      if (reached !== undefined)
        throw new InvariantViolation('scenario-stuck', stuck(reached, scheduler.nowMs, trace.events - firstEvent))
      scheduler.step()
      if (awaits) await yieldMacrotask()
    }
    return result
  }

  function call<T>(start: (done: (value: T) => void) => void): Promise<T> {
    return new Promise((resolve) => {
      start((value) => {
        awaits = true
        resolve(value)
      })
    })
  }

  function at(atMs: number, step: () => void): void {
    scheduler.at(atMs, () => {
      note('scenario', 0, 0)
      awaits = true
      step()
    })
  }

  const cuts: { readonly one: string; readonly other: string; readonly end: () => void }[] = []
  onlooker?.begins(() => scheduler.nowMs)
  return {
    onlooker,
    get nowMs() {
      return scheduler.nowMs
    },
    get events() {
      return trace.events
    },
    findings,
    announce(problem) {
      onlooker?.problem(problem)
      options.onProblem?.(problem)
    },
    process(name, processOptions = {}) {
      const known = processes.get(name)
      if (known !== undefined) return known
      const made = createSimProcess(around, { name, id: processes.size + 1 }, processOptions)
      processes.set(name, made)
      return made
    },
    at,
    partition(one, other, { mode = 'hold', oneWay = false } = {}) {
      const cut = onlooker?.fault({ kind: oneWay ? 'deaf' : 'cut', params: { from: one, to: other } }, [one, other])
      if (cut !== undefined) cuts.push({ one, other, end: cut })
      note('fault', network.link(one, other).id, oneWay ? 1 : 2)
      network.link(one, other).block()
      if (!oneWay) network.link(other, one).block()
      if (mode === 'reset') network.resetBetween(one, other)
    },
    heal(one, other) {
      for (const cut of cuts) if (cut.one === one && cut.other === other) cut.end()
      note('fault', network.link(one, other).id, 0)
      network.link(one, other).heal()
      network.link(other, one).heal()
    },
    resetConnections(one, other) {
      note('fault', network.link(one, other).id, 3)
      network.resetBetween(one, other)
    },
    stopReading: (process) => network.stopReading(process),
    draws: (purpose, subject) => drawsOf(seed, purpose, subject),
    link: (from, to) => network.link(from, to),
    excusesRefusal: (process, address) => network.excusesRefusal(process, address),
    run,
    runAsync,
    sleep: (ms) => call<void>((done) => at(scheduler.nowMs + ms, done)),
    call,
    traceHash: () => trace.hash(),
  }
}

/** Returns the error message for a scenario that deadlocked or exceeded its time or event limit. */
function stuck(reached: RunEnd, nowMs: number, events: number): string {
  const at = `at ${Math.round(nowMs)} ms`
  return reached === 'idle'
    ? `a deadlock: ${at} it waits, and nothing is left that could happen`
    : `it does not end: ${at}, after ${events} events, it still waits`
}
