/** The data of a simulation campaign's report page. Runs are stored as columns, since there may be many thousands. */
import type { WholeRun } from './run-summary.ts'

export type ShownFailure = {
  readonly scenario: string
  readonly seed: number
  /** The check that found the first problem. */
  readonly check: string
  readonly problems: readonly string[]
  /** The command that replays the run. */
  readonly replay: string
  /** The path of the run's full diagram, relative to this page. */
  readonly page?: string
  /** Present only for some failures of each kind, because it requires a rerun. */
  readonly whole?: WholeRun
}

export type ShownScenario = {
  readonly name: string
  readonly summary: string
  /** The columns have one value for each run, in the order of seeds. */
  readonly seeds: readonly number[]
  readonly answered: readonly number[]
  readonly elections: readonly number[]
  readonly seconds: readonly number[]
  /** Pairs of an index into `kinds` and the number of faults of that kind. */
  readonly faults: readonly (readonly number[])[]
  /** The positions of the runs that have failed. */
  readonly failed: readonly number[]
}

export type CampaignPicture = {
  readonly runs: number
  readonly failed: number
  readonly wallSeconds: number
  readonly build: string
  /** A command template that reruns and saves any seed, with the placeholders `SCENARIO` and `SEED`. */
  readonly again: string
  readonly kinds: readonly string[]
  readonly scenarios: readonly ShownScenario[]
  /** How many runs failed each check. */
  readonly checks: readonly (readonly [check: string, failed: number])[]
  /** The failures shown, grouped by check. May be fewer than `failed`. */
  readonly failures: readonly ShownFailure[]
}
