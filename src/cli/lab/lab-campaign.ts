/** Runs a campaign: many seeded simulations on several worker threads, whose results it collects. */
import { createHash } from 'node:crypto'
import { checkOf, SCENARIOS } from '../../lab/index.ts'
import { type LabThread, openLabThread, type Result } from './lab-thread.ts'
import type { SimulationJob, Outcome } from './lab-worker.ts'

export type CampaignOptions = {
  /** The scenarios, in the order in which seeds are assigned. */
  readonly scenarios: readonly string[]
  readonly firstSeed: number
  /**
   * This machine executes the simulation runs numbered `[from, to)`, counted across all scenarios. `to` may be
   * Infinity.
   */
  readonly from: number
  readonly to: number
  /** Wall-clock limit for one simulation run, after which its worker thread is terminated. */
  readonly runLimitMs: number
  /**
   * Wall-clock limit for all runs together, or Infinity. A round (one seed per scenario) starts only if it is likely to
   * fit.
   */
  readonly limitMs: number
  readonly workers: number
  /** Checks determinism by running every seed twice, instead of every tenth. */
  readonly verifyAll: boolean
  /** Results saved before the campaign was interrupted. Their runs are counted and not repeated. */
  readonly before: readonly (Outcome | FailedSeed)[]
  readonly onOutcome: (outcome: Outcome) => void
  readonly onFailure: (failure: FailedSeed) => void
  /**
   * Called after `onFailure`. If it returns true, the failed simulation is rerun with tracing and passed to `onDrawn`.
   */
  readonly wantsTrace?: (failure: FailedSeed) => boolean
  readonly onTraced?: (failure: FailedSeed, rerun: Result) => void
}

export type FailedSeed = {
  readonly scenario: string
  readonly seed: number
  readonly problems: readonly string[]
  /** The hash of the simulation's event trace. Undefined if the run hung or crashed. */
  readonly traceHash?: string
}

export type Campaign = {
  /** The names of the simulated scenarios. Undefined if the results were merged from several result files. */
  readonly scenarios?: readonly string[]
  readonly outcomes: readonly Outcome[]
  readonly failures: readonly FailedSeed[]
  readonly wallSeconds: number
}

const VERIFY_EVERY = 10
/**
 * No simulation starts after this multiple of the campaign's time limit, even if some scenarios then get one seed less.
 */
const OVERTIME = 1.1
/** The seed offset between scenarios, because one seed gives much the same faults in every scenario. */
const SEEDS_APART = 1_000_000

export type RunningCampaign = {
  /** Lets the simulations in progress finish, and starts no more. */
  readonly stop: () => void
  /** The results of the simulations finished so far, updated in place. */
  readonly campaign: Campaign
  /** Resolves once all worker threads have stopped. Rejects if `onOutcome` or `onFailure` threw. */
  readonly done: Promise<Campaign>
}

export function startCampaign(options: CampaignOptions): RunningCampaign {
  const { scenarios, firstSeed, from, to, runLimitMs, limitMs, workers, verifyAll } = options
  const startedMs = performance.now()
  const outcomes: Outcome[] = []
  const failures: FailedSeed[] = []
  const threads: LabThread[] = []
  const width = Math.min(workers, to - from)
  let next = from
  let stopped = false
  /** Set by `stop`: failed runs are then no longer rerun for HTML traces, because the user is waiting. */
  let isInterrupted = false
  /** Wall time of the runs finished before the campaign was resumed, divided by the current number of threads. */
  let earlierMs = 0
  let startedCount = 0
  const campaign: Campaign = {
    scenarios,
    outcomes,
    failures,
    get wallSeconds() {
      return (performance.now() - startedMs + earlierMs) / 1_000
    },
  }

  const earlierResults = new Map(options.before.map((result) => [runKey(result), result]))
  /**
   * True if no time is left to start run `id`. A round (one seed per scenario) is admitted as a whole at its first run.
   */
  const isLate = (id: number): boolean => {
    const tookMs = performance.now() - startedMs
    if (id % scenarios.length !== 0) return tookMs >= OVERTIME * limitMs
    const roundMs = startedCount === 0 ? 0 : (tookMs / startedCount) * scenarios.length
    return tookMs + roundMs > limitMs
  }
  const isOver = (): boolean => (stopped ||= next >= to || isLate(next))
  const nextJob = (): SimulationJob | undefined => {
    while (!isOver()) {
      const id = next++
      // Rotate the scenario order by the first seed, so that leftover runs do not always go to the same scenarios.
      const position = (id + firstSeed) % scenarios.length
      const round = Math.floor(id / scenarios.length)
      const seed = firstSeed + position * SEEDS_APART + round
      const scenario = scenarios[position] as string
      // Stagger the determinism checks across scenarios, so that short campaigns also rerun only a tenth of their
      // seeds.
      const verify = verifyAll || (round + position) % VERIFY_EVERY === 0
      const result = earlierResults.get(runKey({ scenario, seed }))
      if (result === undefined || (verify && isOutcome(result) && !result.verify)) {
        startedCount++
        return { id, scenario, seed, verify }
      }
      if (isOutcome(result)) {
        outcomes.push({ ...result, scenario })
        earlierMs += result.wallMs / width
      }
      if (result.problems.length > 0) failures.push({ ...result, scenario })
    }
    return undefined
  }
  const fail = (failed: FailedSeed): void => {
    failures.push(failed)
    options.onFailure(failed)
  }
  /** Runs simulations on one worker thread until none is left. A hang or a thread crash fails only that run. */
  const runWorker = async (): Promise<void> => {
    const thread = openLabThread()
    threads.push(thread)
    for (let job = nextJob(); job !== undefined; job = nextJob()) {
      const result = await thread.run(job, runLimitMs)
      if (isOutcome(result)) {
        outcomes.push(result)
        if (result.problems.length > 0) fail(result)
        options.onOutcome(result)
        if (result.problems.length > 0 && !isInterrupted && options.wantsTrace?.(result) === true) {
          const [about = ''] = result.problems
          // A determinism failure shows only if the seed is run twice and the traces are compared.
          const verify = checkOf(about) === 'deterministic'
          options.onTraced?.(result, await thread.run({ ...job, verify, about, traceFormat: 'page' }, runLimitMs))
        }
      } else if (result.problems.length > 0) fail({ scenario: job.scenario, seed: job.seed, problems: result.problems })
    }
  }
  const runWorkers = async (): Promise<Campaign> => {
    try {
      await Promise.all(Array.from({ length: width }, runWorker))
    } finally {
      stopped = true
      for (const thread of threads) thread.close()
      outcomes.sort(inOrder)
    }
    return campaign
  }
  const stop = (): void => {
    stopped = true
    isInterrupted = true
  }
  return { stop, campaign, done: runWorkers() }
}

/** True if the simulation ran to its end, rather than hanging or crashing its thread. */
export function isOutcome(result: Result | FailedSeed): result is Outcome {
  return 'events' in result
}

/** Identifies a run. */
export function runKey({ scenario, seed }: Pick<Outcome, 'scenario' | 'seed'>): string {
  return `${scenario} ${seed}`
}

/** Orders simulation results by the scenario's position in `SCENARIOS`, then by seed. */
export function inOrder(a: Outcome, b: Outcome): number {
  const positionOf = ({ scenario }: Outcome): number => SCENARIOS.findIndex(({ name }) => name === scenario)
  return positionOf(a) - positionOf(b) || a.seed - b.seed
}

/**
 * Returns a hash over the traces of all runs, in the order of scenarios and seeds. For a single run it is the run's own
 * hash.
 */
export function traceHashOf(outcomes: readonly Outcome[]): string {
  const [only, ...extra] = outcomes
  if (only !== undefined && extra.length === 0) return only.traceHash
  const hash = createHash('sha256')
  for (const outcome of outcomes) hash.update(`${runKey(outcome)} ${outcome.traceHash}\n`)
  return hash.digest('hex').slice(0, 16)
}
