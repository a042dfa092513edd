/** The data of a simulation campaign's report page. Runs are stored as columns, since there may be many thousands. */
import type { WholeRun } from './run-summary.ts'

/** A failed run on a campaign's summary page. */
export type ShownFailure = {
  readonly scenario: string
  readonly seed: number
  /** Name of the check that found the failed run's first problem. */
  readonly check: string
  readonly problems: readonly string[]
  /** The command that replays the run. */
  readonly replay: string
  /** The path of the run's full diagram, relative to this page. */
  readonly page?: string
  /** The failed run's timeline summary. Present only for a few failures per check, because it requires a rerun. */
  readonly whole?: WholeRun
}

export type ShownScenario = {
  readonly name: string
  readonly summary: string
  /** This array and the following ones have one value per run of the scenario, in seed order. */
  readonly seeds: readonly number[]
  readonly answered: readonly number[]
  readonly elections: readonly number[]
  readonly seconds: readonly number[]
  /** Per run, pairs of an index into the campaign's `kinds` and the number of injected faults of that kind. */
  readonly faults: readonly (readonly number[])[]
  /** Indexes into `seeds` of the runs that failed. */
  readonly failed: readonly number[]
}

/** A workload and an operator of the scenario `mixed`. */
export type PairCoverage = {
  readonly workload: string
  readonly operator: string
  /** The number of runs in which the two overlapped in time. */
  readonly runs: number
  /** Set if they never can, with the reason. */
  readonly impossible?: string
}

/** The data of a campaign's summary page. */
export type CampaignPicture = {
  readonly runs: number
  readonly failed: number
  /** How many of them failed in safety, liveness and reporting. */
  readonly failureClasses?: Readonly<Record<string, number>>
  readonly wallSeconds: number
  readonly build: string
  /** A command template that reruns and saves any seed, with the placeholders `SCENARIO` and `SEED`. */
  readonly again: string
  readonly kinds: readonly string[]
  readonly scenarios: readonly ShownScenario[]
  /** Ordered by workload. Absent if no run was of `mixed`. */
  readonly pairs?: readonly PairCoverage[]
  /** How many runs failed each check. */
  readonly checks: readonly (readonly [check: string, failed: number])[]
  /** The failed runs shown on the report page, grouped by check. May be fewer than `failed`. */
  readonly failures: readonly ShownFailure[]
}
