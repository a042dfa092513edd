/** The entry point of a lab worker thread: runs simulation jobs one at a time. */
import { parentPort } from 'node:worker_threads'
import {
  type Case,
  checkOf,
  createFilm,
  runScenario,
  type ScenarioRun,
  type ScenarioRunOptions,
  scenarioOf,
  unexpectedCrashes,
  verifyRun,
} from '../../lab/index.ts'
import { guarded } from '../../lab/sandbox/index.ts'
import type { ProbeName } from '../../platform/world/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { type RenderedTrace, type TraceFormat, renderTrace } from './render-trace.ts'
import { ownSchedule, type Started } from './cpu-starvation.ts'

export type SimulationJob = {
  readonly id: number
  readonly scenario: string
  readonly seed: number
  readonly verify: boolean
  /** Default: true. */
  readonly labChecks?: boolean
  /**
   * A test case (faults and workload) to run instead of generating one from the seed. The outcome then includes `run`.
   */
  readonly given?: Case
  /** If set, the outcome includes the run's trace in this format. */
  readonly traceFormat?: TraceFormat
  readonly about?: string
  /** A check whose first problem is posted at once, for a caller that needs no more and terminates the thread. */
  readonly stopAt?: string
}

export type Outcome = SimulationJob & {
  readonly traceHash: string
  readonly problems: readonly string[]
  /** Fault counts by kind. */
  readonly faults: Readonly<Record<string, number>>
  /** Absent in result files of versions before 0.6.0, which simulated only `memory`. */
  readonly engine?: ScenarioRun['engine']
  readonly answered: number
  readonly elections: number
  readonly events: number
  readonly simulatedMs: number
  /** Wall-clock duration, including the determinism rerun. */
  readonly wallMs: number
  /** The coverage probes that the run reached. */
  readonly probes: readonly ProbeName[]
  readonly overlaps?: readonly string[]
  readonly run?: ScenarioRun
} & Partial<RenderedTrace>

function reportingEarly(check: string): ScenarioRunOptions {
  const onProblem = (problem: string): void => {
    if (checkOf(problem) === check) parentPort?.postMessage({ problems: [problem] }, [])
  }
  return { onProblem, onFinding: (finding) => unexpectedCrashes({ findings: [finding] }).forEach(onProblem) }
}

/**
 * Runs one simulation, and checks that it does I/O only through its simulated World. The optional second run, which
 * must produce the same trace, skips that check.
 */
async function run(job: SimulationJob): Promise<Outcome> {
  const { scenario: name, seed, labChecks = true } = job
  const startedMs = performance.now()
  const reached = new Set<ProbeName>()
  const scenario = scenarioOf(name)
  if (scenario === undefined) throw new Error(`there is no scenario ${JSON.stringify(name)}`)
  const given = job.given ?? scenario.draw(seed)
  const film = job.traceFormat && createFilm()
  const onProbe = (name: ProbeName): void => void reached.add(name)
  // A scenario that expects problems decides only at its end which of them count.
  const earlyReport = job.stopAt === undefined || scenario.expects !== undefined ? {} : reportingEarly(job.stopAt)
  const simulate = async (): Promise<ScenarioRun> =>
    runScenario(scenario, given, {
      yieldMacrotask,
      onProbe,
      labChecks,
      ...earlyReport,
      ...(film && { onlooker: film.onlooker }),
    })
  // This thread runs nothing else meanwhile, so any use of real I/O or timers that is detected comes from this
  // simulation.
  const { result: simulated, problems: worldViolations } = await guarded(simulate, true)
  const problems = [...worldViolations, ...simulated.problems]
  if (job.verify) {
    const difference = await verifyRun(scenario, given, simulated.traceHash, { yieldMacrotask })
    if (difference !== undefined) problems.push(difference)
  }
  if (job.about !== undefined) {
    const check = checkOf(job.about)
    problems.sort((a, b) => Number(checkOf(b) === check) - Number(checkOf(a) === check))
  }
  const { traceHash, faults, engine, answered, elections, events, simulatedMs } = simulated
  const wallMs = Math.round(performance.now() - startedMs)
  const outcome = {
    ...job,
    traceHash,
    problems,
    faults,
    engine,
    answered,
    elections,
    events,
    simulatedMs,
    wallMs,
    probes: [...reached],
    ...(simulated.overlaps && { overlaps: simulated.overlaps }),
  }
  return {
    ...outcome,
    ...(job.given && { run: simulated }),
    ...(film &&
      job.traceFormat &&
      renderTrace(job.traceFormat, film, { scenario: name, given }, { ...simulated, problems })),
  }
}

parentPort?.postMessage({ schedule: ownSchedule() } satisfies Started, [])
parentPort?.on('message', (job: SimulationJob) => {
  void run(job).then((outcome) => parentPort?.postMessage(outcome, []))
})
