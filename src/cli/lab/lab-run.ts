/** `skein lab run` runs a campaign of seeded simulations, with progress on stderr and a summary at the end. */
import { availableParallelism, constants } from 'node:os'
import { SCENARIOS } from '../../lab/index.ts'
import { buildOf } from './build-id.ts'
import { EXIT, usage } from '../exit.ts'
import { startCampaign, type Campaign, type FailedSeed } from './lab-campaign.ts'
import { createReportWriter } from './campaign-report.ts'
import { createReproducerWriter } from './save-reproducers.ts'
import { limitOf } from './time-limit.ts'
import { appendResults, resultsSoFar } from './lab-results.ts'
import { printSummary, progressOf, summaryOf } from './lab-summary.ts'
import { RUN_LIMIT_MS } from './lab-thread.ts'
import { commandName } from '../command-name.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { makeDirectoryFor } from '../../ops/node/index.ts'

const DEFAULT_SEED = 1

export const LAB_RUN_OPTIONS: OptionSpecs = {
  scenario: option('NAME', `comma-separated scenarios: ${SCENARIOS.map(({ name }) => name).join(', ')} (default all)`),
  seeds: option(
    'N',
    'number of runs, divided evenly among the scenarios (default: about 20, or no limit with --duration)',
  ),
  seed: option('SEED', `first seed; each further scenario starts a million higher (default ${DEFAULT_SEED})`),
  workers: option('N', 'number of worker threads (default: one per CPU)'),
  shard: option('I/N', 'run only shard I of N, counted from 0, to spread a campaign over machines (default: all runs)'),
  results: option(
    'FILE',
    'append each run’s result to FILE for skein lab merge, and skip runs that it already has (default: none)',
  ),
  keep: flag('save every run, not only failures, for skein lab show'),
  verify: flag('check determinism by running every seed twice, instead of every tenth'),
}

const MIN_DEFAULT_RUNS = 20
const MAX_NUMBER = Number.MAX_SAFE_INTEGER
/** The largest `--seed`. The seeds derived from it must stay within the safe integer range. */
const MAX_FIRST_SEED = 2 ** 52
const MAX_WORKERS = 256
/** Progress intervals when stderr is a file, and when it is a terminal. */
const PROGRESS_INTERVAL_S = 30
const TTY_PROGRESS_INTERVAL_S = 0.2
const SHOWN_PROBLEMS = 5
/** Shells report death by a signal as 128 plus the signal number. */
const SIGNALLED = 128

/**
 * Exits with 1 if a simulation failed. Ctrl-C prints the results so far and exits with 130 if none failed; a second
 * Ctrl-C exits at once. If the `--results` file can no longer be written, prints the results so far and throws
 * `disk-full`. Invalid files are rejected before any simulation starts.
 */
export async function labRun(parsed: Parsed, output: Output): Promise<number> {
  if (parsed.positionals.length > 1)
    usage(`usage: ${commandName()} lab run [--scenario NAME] [--seeds N | --duration DURATION]`)
  const scenarios = selectScenarios(parsed.text('scenario') ?? 'all')
  const limitMs = limitOf(parsed) ?? Number.POSITIVE_INFINITY
  const runs =
    parsed.number('seeds', 1, MAX_NUMBER) ??
    (limitMs === Number.POSITIVE_INFINITY ? defaultRuns(scenarios.length) : Number.POSITIVE_INFINITY)
  const shard = shardOf(parsed.text('shard'), runs)
  const results = parsed.text('results')
  const build = results === undefined ? '' : buildOf()
  const before = results === undefined ? [] : resultsSoFar(results, build)
  if (before.length > 0) output.progress(`${before.length} runs are already in ${results}, and are not repeated`)
  const note = results === undefined ? () => {} : appendResults(results, build)
  const reportProgress = createProgressReporter(output)
  const out = parsed.text('out')
  if (out !== undefined) makeDirectoryFor(out)
  const saveReproducer = createReproducerWriter(output, out)
  const reportWriter = createReportWriter(output, out)
  const { stop, campaign, done } = startCampaign({
    scenarios,
    firstSeed: parsed.number('seed', 0, MAX_FIRST_SEED) ?? DEFAULT_SEED,
    ...shard,
    runLimitMs: RUN_LIMIT_MS,
    limitMs,
    workers: parsed.number('workers', 1, MAX_WORKERS) ?? availableParallelism(),
    verifyAll: parsed.flag('verify'),
    before,
    onOutcome(outcome) {
      note(outcome)
      if (parsed.flag('keep')) saveReproducer(outcome)
      reportProgress(campaign, false)
    },
    onFailure(failed) {
      // Save only runs that hung or crashed: `onOutcome` has already appended the finished ones to the results file.
      if (failed.traceHash === undefined) note(failed)
      for (const line of failureLines(failed, saveReproducer(failed))) output.progress(line)
    },
    wantsTrace: reportWriter.wants,
    onTraced: reportWriter.add,
  })
  let signal: NodeJS.Signals | undefined
  let isInterrupted = false
  const interrupt = (received: NodeJS.Signals): void => {
    signal = received
    stop()
    output.progress('stopping after the runs in progress; press Ctrl-C again to exit at once')
  }
  process.once('SIGINT', interrupt)
  process.once('SIGTERM', interrupt)
  try {
    await done
  } finally {
    process.off('SIGINT', interrupt)
    process.off('SIGTERM', interrupt)
    reportProgress(campaign, true)
    // Print the results so far even if the campaign failed.
    const summary = summaryOf(campaign, saveReproducer)
    const plannedRuns = shard.to - shard.from
    // Without a planned number of runs (only a time limit), any stop signal counts as an interruption.
    isInterrupted = signal !== undefined && summary.runs < plannedRuns
    if (output.json) output.object({ ...summary, ...(isInterrupted && { interrupted: true }) })
    else printSummary(summary, output, isInterrupted ? plannedRuns : undefined)
    reportWriter.finish(campaign, saveReproducer)
  }
  if (campaign.failures.length > 0 || campaign.outcomes.length === 0) return EXIT.refused
  return isInterrupted && signal !== undefined ? SIGNALLED + constants.signals[signal] : EXIT.ok
}

/** Parses `--scenario` into names, in the order of `SCENARIOS`. */
function selectScenarios(list: string): readonly string[] {
  const all = SCENARIOS.map(({ name }) => name)
  if (list === 'all') return all
  const requested = list.split(',')
  const selected = all.filter((name) => requested.includes(name))
  if (selected.length < requested.length)
    usage(`--scenario must be all or some of ${all.join(', ')}, each once, not ${JSON.stringify(list)}`)
  return selected
}

/** Returns a number of runs that gives each scenario the same number of seeds. */
function defaultRuns(scenarios: number): number {
  return Math.ceil(MIN_DEFAULT_RUNS / scenarios) * scenarios
}

/** Parses `--shard I/N` into this machine's range of runs. */
function shardOf(text: string | undefined, runs: number): { readonly from: number; readonly to: number } {
  if (text === undefined) return { from: 0, to: runs }
  const [, shardNumber, shardCount] = (/^(\d+)\/(\d+)$/.exec(text) ?? []).map(Number)
  if (shardNumber === undefined || shardCount === undefined || shardNumber >= shardCount)
    return usage(
      `--shard must be an index, counted from 0, and the number of shards, like 0/10, not ${JSON.stringify(text)}`,
    )
  if (runs === Number.POSITIVE_INFINITY)
    return usage('--shard needs --seeds, the number of runs in all shards together')
  return {
    from: Math.floor((runs * shardNumber) / shardCount),
    to: Math.floor((runs * (shardNumber + 1)) / shardCount),
  }
}

function failureLines(failed: FailedSeed, replayCommand: string): string[] {
  const shown = failed.problems.slice(0, SHOWN_PROBLEMS).map((problem) => `  ${problem}`)
  const omitted = failed.problems.length - shown.length
  return [
    `${failed.scenario} failed with seed ${failed.seed}; repeat it with: ${replayCommand}`,
    ...shown,
    ...(omitted > 0 ? [`  and ${omitted} more`] : []),
  ]
}

/** Returns a progress reporter: one updating line on a terminal, otherwise a periodic log line. */
function createProgressReporter(output: Output): (campaign: Campaign, isEnd: boolean) => void {
  const isTerminal = process.stderr.isTTY as boolean | undefined
  let reportedAt = 0
  return (campaign, isEnd) => {
    const { wallSeconds } = campaign
    const isDue = wallSeconds - reportedAt >= (isTerminal === true ? TTY_PROGRESS_INTERVAL_S : PROGRESS_INTERVAL_S)
    if (!isEnd && !isDue) return
    reportedAt = wallSeconds
    const line = isEnd ? '' : inOneLine(progressOf(campaign))
    if (isTerminal === true) process.stderr.write(`\r\u001B[K${line.slice(0, process.stderr.columns - 1)}`)
    else if (!isEnd) output.progress(`${line}; ${wallSeconds.toFixed(0)} s`)
  }
}
