/**
 * `lab.simulate`: runs a user's asynchronous TypeScript in the deterministic simulator, once per seed. The seed
 * determines timing, randomness and faults.
 *
 * Source: FoundationDB's simulation (Zhou et al., SIGMOD 2021, section 4).
 */
import { differenceOf, FAULT_KINDS, type FaultCounts } from '../index.ts'
import { type Rerun, diagnoseFailure } from './diagnose.ts'
import { fileOfCaller, SEED_VARIABLE, SimulationFailed } from './failure.ts'
import type { OptionNames } from '../../platform/base/index.ts'
import { rejectUnknownOptions } from './options.ts'
import { redirected } from './redirect.ts'
import { type Run, type RunOptions, runSeed } from './run.ts'
import type { Scene } from './scene.ts'

/** The options of `lab.simulate`. */
export type SimulateOptions<Result> = RunOptions<Result> & {
  /** How many seeds to run, from `seed` on; 10 if left out. */
  readonly seeds?: number
  /** The first seed; 1 if left out. */
  readonly seed?: number
  /**
   * On failure, reruns the seed with fewer faults for up to 30 s, and reports the smallest set that fails the same
   * check. The next call resumes an unfinished search.
   */
  readonly shrink?: boolean
  /** Runs each seed twice and fails if the traces differ, which detects nondeterminism. */
  readonly verify?: boolean
}

/** The sums over all seeds. The hash is that of the last seed's trace. */
export type Simulated = Pick<Run, 'simulatedMs' | 'events' | 'faults' | 'traceHash'> & { readonly seeds: number }

const OPTIONS: OptionNames<SimulateOptions<unknown>> = {
  seeds: true,
  seed: true,
  faults: true,
  limitMs: true,
  limitEvents: true,
  shrink: true,
  verify: true,
  checks: true,
}
const SEEDS = 10
const LONGER = 2

/**
 * Runs the scenario once per seed, and rejects with `SimulationFailed` at the first failure. The scenario gets
 * simulated time, randomness and timers, and no real I/O; other code is unaffected. `Summary` lets it type-check in
 * `test('…', () => lab.simulate(…))`.
 */
export async function simulate<Result, Summary extends Simulated | void = Simulated>(
  scenario: (world: Scene) => Result,
  options: SimulateOptions<Result> = {},
): Promise<Summary> {
  const file = fileOfCaller(simulate)
  rejectUnknownOptions('lab.simulate', options, OPTIONS)
  const seedText = process.env[SEED_VARIABLE]
  if (seedText !== undefined && !/^\d+$/.test(seedText))
    throw new RangeError(`${SEED_VARIABLE} is the whole number of a seed, not ${JSON.stringify(seedText)}`)
  const [first, seeds] = seedText === undefined ? [options.seed ?? 1, options.seeds ?? SEEDS] : [Number(seedText), 1]
  if (!Number.isSafeInteger(first) || !Number.isSafeInteger(seeds) || seeds < 1)
    throw new RangeError(`nothing would be simulated: ${seeds} seeds from ${first} on`)
  const faults: FaultCounts = {}
  const total = { seeds, simulatedMs: 0, events: 0, traceHash: '', faults }
  await redirected(async (redirect) => {
    if (redirect.guest() !== undefined) throw new Error('lab.simulate cannot run inside a simulation')
    for (let seed = first; seed < first + seeds; seed++) {
      const run = await runSeed(redirect, scenario, seed, options)
      if (run.problem !== undefined) {
        // Limit reruns to twice the failed run's simulated time: by then they are past the failure point.
        const { limitMs } = run.problem.check === 'ends' ? options : { limitMs: LONGER * run.simulatedMs }
        const shorter = limitMs === undefined ? options : { ...options, limitMs }
        const again: Rerun = (faults, isLate) => runSeed(redirect, scenario, seed, { ...shorter, faults }, { isLate })
        const faults = options.faults ?? false
        throw await diagnoseFailure(redirect, { seed, file, run, faults, again, shrink: options.shrink === true })
      }
      const why =
        options.verify === true
          ? await differenceOf(run.traceHash, (onEvent) =>
              runSeed(redirect, scenario, seed, options, onEvent && { onEvent }),
            )
          : undefined
      if (why !== undefined) throw new SimulationFailed(seed, { check: 'deterministic', why }, file, run)
      total.simulatedMs += run.simulatedMs
      total.events += run.events
      total.traceHash = run.traceHash
      for (const kind of FAULT_KINDS)
        if (run.faults[kind] !== undefined) faults[kind] = (faults[kind] ?? 0) + run.faults[kind]
    }
  })
  // The cast is safe: `Summary` is `Simulated`, or `void` for a caller that ignores the result.
  return total as Summary
}
