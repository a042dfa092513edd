/** Runs a user's scenario once with one seed. Returns the run's statistics and its first problem, if any. */
import { InvariantViolation } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import {
  createSimulation,
  type FaultCounts,
  type FaultThatCame,
  type Finding,
  isOwed,
  type TraceEvent,
} from '../index.ts'
import { type Faults, startFaultInjection } from './fault-injection.ts'
import { type Problem, messageWithCause } from './failure.ts'
import { type Guest, guestOf, type RealWorldTouched } from './guest.ts'
import { runCheck, runCheckSync, type CheckResult } from './check-results.ts'
import type { Redirect } from './redirect.ts'
import { createScene, SCENARIO, type Scene } from './scene.ts'
import { Skipper } from '../index.ts'

const LIMIT_MS = 3_600_000
const LIMIT_EVENTS = 1_000_000
/**
 * Reading the real clock costs more than a short simulation step, so the real-time deadline is polled only once in this
 * many steps.
 */
const TURNS_PER_CLOCK_READ = 100

/** The options of `lab.simulate` that each run needs. */
export type RunOptions<Result> = {
  /** Faults to inject between simulated seconds 1 and 10. Default: none. */
  readonly faults?: Faults
  /** The simulated time after which a scenario that has not ended fails; an hour if left out. Skipped time is free. */
  readonly limitMs?: number
  /** The number of events after which a scenario that has not ended fails; a million if left out. */
  readonly limitEvents?: number
  /**
   * Named checks of the scenario's result. A check passes if it returns or resolves with nothing, true, '', an empty
   * list or the verdict `yes`. Anything else, or a throw, fails.
   */
  readonly checks?: Readonly<Record<string, (result: Awaited<Result>) => unknown>>
}

export type Run = {
  readonly simulatedMs: number
  readonly events: number
  /** The number of injected faults by kind. */
  readonly faults: FaultCounts
  /** Equal trace hashes mean identical runs. */
  readonly traceHash: string
  readonly problem: Problem | undefined
  readonly came: readonly FaultThatCame[]
  /** A summary of the fault shrinking, if any. */
  readonly search?: string
}

/** Internal options for observing a simulation run, in addition to the user's options. */
export type Watching = {
  /** Called with each event of the trace. */
  readonly onEvent?: (event: TraceEvent) => void
  /** Polled for a real-time deadline. A run that exceeds it counts as hung. */
  readonly isLate?: () => boolean
}

export async function runSeed<Result>(
  redirect: Redirect,
  scenario: (world: Scene) => Result,
  seed: number,
  options: RunOptions<Result>,
  { onEvent, isLate }: Watching = {},
): Promise<Run> {
  const { limitMs = LIMIT_MS, limitEvents = LIMIT_EVENTS, checks = {} } = options
  const refused: RealWorldTouched[] = []
  const conditions = new Map<string, () => CheckResult>()
  let broken: Problem | undefined
  let giveUp = (): void => {}
  const breaks = (problem: Problem): void => {
    broken ??= problem
    giveUp()
  }
  const skipper = new Skipper()
  const simulation = createSimulation({
    seed,
    wrapClock: (clock, incarnation) => skipper.wrapClock(clock, incarnation),
    yieldMacrotask,
    ...(onEvent && { onEvent }),
    onFinding(finding) {
      // Skein's servers are expected to exit on a disk failure, and are restarted.
      if (!isOwed(finding)) breaks(problemOf(finding))
    },
  })
  const guests = new WeakMap<World, Guest>()
  let pids = 0
  let turns = 0
  const checkConditions = (): void => {
    if (++turns % TURNS_PER_CLOCK_READ === 0 && isLate?.() === true) breaks({ check: 'ends', why: 'it takes too long' })
    for (const [check, holds] of conditions) {
      const problem = runCheckSync(check, holds, simulation.nowMs)
      if (problem !== undefined) breaks(problem)
    }
  }
  const within = (name: string, world: World, turn: () => void): void => {
    checkConditions()
    let guest = guests.get(world)
    if (guest === undefined) {
      guest = guestOf(
        world,
        { name, pid: ++pids },
        () => simulation.events,
        (touched) => void refused.push(touched),
        skipper,
      )
      guests.set(world, guest)
    }
    redirect.enter(guest, turn)
  }
  const adversity = startFaultInjection(simulation, seed, options.faults ?? false)
  const scene = createScene({
    simulation,
    seed,
    within,
    skipper,
    mended: adversity.mended,
    always: (name, holds) => void conditions.set(name, holds),
    onMachines: adversity.expose,
  })
  const { world } = simulation.process(SCENARIO)

  const body = async (): Promise<void> => {
    const givenUp = simulation.call<void>((done) => (giveUp = done))
    let result: Result | undefined
    within(SCENARIO, world, () => (result = scenario(scene)))
    const ended = await Promise.race([result, givenUp])
    // The `always` invariants are checked before each simulation step, so check them once more after the last step.
    checkConditions()
    for (const [check, checker] of Object.entries(checks)) {
      if (broken !== undefined) return
      broken = await runCheck(check, () => checker(ended as Awaited<Result>))
    }
  }
  try {
    await simulation.runAsync(body, { untilMs: limitMs, maxEvents: limitEvents })
  } catch (thrown) {
    broken ??= thrownBy(thrown)
  }
  const [touched] = refused
  if (touched !== undefined)
    broken = { check: 'real-world', why: [touched.message, ...placeOf(touched)].join('\n    '), cause: touched }
  return {
    problem: broken,
    faults: adversity.counts,
    came: adversity.came,
    simulatedMs: simulation.nowMs,
    events: simulation.events,
    traceHash: simulation.traceHash(),
  }
}

function thrownBy(thrown: unknown): Problem {
  if (thrown instanceof InvariantViolation && thrown.invariant === 'scenario-stuck')
    return { check: 'ends', why: thrown.detail }
  return { check: 'throws', why: messageWithCause(thrown), cause: thrown }
}

function problemOf({ process, atMs, violation }: Finding): Problem {
  const { cause = violation } = violation
  return { check: 'throws', why: `${process} failed at ${Math.round(atMs)} ms: ${messageWithCause(cause)}`, cause }
}

/** The first stack frame outside Node.js, skipping wrappers such as `promisify`. */
function placeOf({ stack = '' }: Error): readonly string[] {
  const place = stack.split('\n').find((line) => /^ *at .*:\d+:\d+\)?$/.test(line) && !/\bnode:/.test(line))
  return place === undefined ? [] : [place.trim()]
}
