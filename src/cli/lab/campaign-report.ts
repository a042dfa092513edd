/** Writes the HTML report of a campaign (a batch of simulation runs), and HTML traces of some of its failed runs. */
import { basename, join } from 'node:path'
import { SkeinError } from '../../platform/base/index.ts'
import {
  checkOf,
  pairCoverageOf,
  scenarioOf,
  type CampaignPicture,
  type ShownFailure,
  type WholeRun,
} from '../../lab/index.ts'
import { commandName } from '../command-name.ts'
import type { Output } from '../output.ts'
import { makeDirectoryFor } from '../../ops/node/index.ts'
import { buildOf } from './build-id.ts'
import { isOutcome, type Campaign, type FailedSeed } from './lab-campaign.ts'
import { DEFAULT_OUT } from './save-reproducers.ts'
import { campaignPageOf } from './render-trace.ts'
import { writeTrace } from './lab-show.ts'
import { countByClass } from './lab-summary.ts'
import type { Result } from './lab-thread.ts'
import type { Outcome } from './lab-worker.ts'

/** An HTML trace needs a rerun and takes megabytes, so only the first failures per invariant and scenario get one. */
const MAX_TRACE_PAGES = 12
const MAX_TRACES_PER_KIND = 2
/** The most failed runs that the report shows in detail. The rest are only marked in its overview. */
const MAX_SHOWN_FAILURES = 300
const MAX_SHOWN_PER_CHECK = 50
const SHOWN_PROBLEMS = 3
const PROBLEM_CHARS = 300

const PAGE = 'campaign.html'

type TracedFailure = Pick<ShownFailure, 'page'> & { readonly whole: WholeRun }

export type ReportWriter = {
  /** Whether to rerun a failed simulation to record an HTML trace of it. */
  readonly wants: (failed: FailedSeed) => boolean
  /** Writes the HTML trace that the rerun of a failed simulation recorded. */
  readonly add: (failed: FailedSeed, rerun: Result) => void
  /** Writes the report of all runs. A write error is printed instead of thrown, so that the results are not lost. */
  readonly finish: (campaign: Campaign, replayOf: (failed: FailedSeed) => string) => void
}

/** `ran` is the build id (version and code hash) that the report names. Defaults to that of the running code. */
export function createReportWriter(
  output: Pick<Output, 'progress'>,
  directory: string = DEFAULT_OUT,
  buildId?: string,
): ReportWriter {
  const traced = new Map<FailedSeed, TracedFailure | undefined>()
  const write = (text: string, file: string): string | undefined => {
    const path = join(directory, file)
    try {
      makeDirectoryFor(directory)
      writeTrace(text, path)
      return path
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      output.progress(error.message)
      return undefined
    }
  }
  return {
    wants(failed) {
      const similar = [...traced.keys()].filter(
        (other) => other.scenario === failed.scenario && failedCheckOf(other) === failedCheckOf(failed),
      ).length
      // Do not rerun a simulation that never finished (it has no trace hash): it would hang again.
      const isWanted = failed.traceHash !== undefined && traced.size < MAX_TRACE_PAGES && similar < MAX_TRACES_PER_KIND
      if (isWanted) traced.set(failed, undefined)
      return isWanted
    },
    add(failed, { trace, whole }) {
      if (trace === undefined || whole === undefined) return
      const path = write(trace, `${failed.scenario}-${failed.seed}.html`)
      traced.set(failed, { whole, ...(path !== undefined && { page: basename(path) }) })
    },
    finish(campaign, replayOf) {
      // A single simulation run needs no overview report: its own HTML trace is enough.
      if (campaign.outcomes.length < 2) return
      const failures = selectShown(campaign.failures, traced).map((failed): ShownFailure => {
        const { scenario, seed, problems } = failed
        const short = problems.slice(0, SHOWN_PROBLEMS).map((text) => text.slice(0, PROBLEM_CHARS))
        const shown = { scenario, seed, check: failedCheckOf(failed), problems: short, replay: replayOf(failed) }
        return Object.assign(shown, traced.get(failed))
      })
      const path = write(campaignPageOf(reportDataOf(campaign, failures, buildId ?? buildOf())), PAGE)
      if (path !== undefined) output.progress(`${path} shows all runs on one page`)
    },
  }
}

const failedCheckOf = ({ problems: [first = ''] }: FailedSeed): string => checkOf(first)

/**
 * Picks the failed runs for the report: round-robin over the violated invariants, preferring runs with an HTML trace.
 */
function selectShown(
  failures: readonly FailedSeed[],
  traced: ReadonlyMap<FailedSeed, TracedFailure | undefined>,
): readonly FailedSeed[] {
  const isTraced = (failed: FailedSeed): number => (traced.get(failed) === undefined ? 0 : 1)
  const byCheck = [...new Set(failures.map(failedCheckOf))].map((check) =>
    failures
      .filter((failed) => failedCheckOf(failed) === check)
      .sort((a, b) => isTraced(b) - isTraced(a))
      .slice(0, MAX_SHOWN_PER_CHECK),
  )
  const interleaved = Array.from({ length: MAX_SHOWN_PER_CHECK }, (_, i) => byCheck.flatMap((found) => found[i] ?? []))
  const shown = new Set(interleaved.flat().slice(0, MAX_SHOWN_FAILURES))
  return byCheck.flat().filter((failed) => shown.has(failed))
}

function reportDataOf(
  { scenarios = [], outcomes, failures, wallSeconds }: Campaign,
  shown: readonly ShownFailure[],
  build: string,
): CampaignPicture {
  const faultKinds = new Map<string, number>()
  const faultKindIndex = (name: string): number => {
    const index = faultKinds.get(name) ?? faultKinds.size
    faultKinds.set(name, index)
    return index
  }
  const names = new Set([
    ...scenarios,
    ...outcomes.map(({ scenario }) => scenario),
    ...failures.map(({ scenario }) => scenario),
  ])
  const failed = new Set(failures.map(({ scenario, seed }) => `${scenario} ${seed}`))
  const checks = new Map<string, number>()
  for (const check of failures.map(failedCheckOf)) checks.set(check, (checks.get(check) ?? 0) + 1)
  const runs = [...outcomes, ...failures.filter((failure) => !isOutcome(failure) && failure.traceHash === undefined)]
  const pairs = pairCoverageOf(outcomes)
  return {
    runs: runs.length,
    failed: failures.length,
    failureClasses: countByClass(failures),
    wallSeconds,
    build,
    again: `${commandName()} lab run --scenario SCENARIO --seed SEED --seeds 1 --keep`,
    scenarios: [...names].map((name) => {
      const scenarioRuns = runs.filter(({ scenario }) => scenario === name).sort((a, b) => a.seed - b.seed)
      const column = <T>(read: (outcome: Outcome) => T, missing: T): T[] =>
        scenarioRuns.map((run) => (isOutcome(run) ? read(run) : missing))
      return {
        name,
        summary: scenarioOf(name)?.summary ?? '',
        seeds: scenarioRuns.map(({ seed }) => seed),
        answered: column(({ answered }) => answered, 0),
        elections: column(({ elections }) => elections, 0),
        seconds: column(({ simulatedMs }) => Math.round(simulatedMs / 1_000), 0),
        faults: column(
          ({ faults }) => Object.entries(faults).flatMap(([kind, count]) => [faultKindIndex(kind), count]),
          [],
        ),
        failed: scenarioRuns.flatMap(({ seed }, i) => (failed.has(`${name} ${seed}`) ? [i] : [])),
      }
    }),
    // Keep this property after `scenarios`: computing that one collects the fault kinds listed here.
    kinds: [...faultKinds.keys()],
    ...(pairs.length > 0 && { pairs }),
    checks: [...checks],
    failures: shown,
  }
}
