/** `skein lab shrink`: minimises a failing simulation run while it still violates the same invariant. */
import { existsSync } from 'node:fs'
import {
  type Case,
  checkOf,
  formatReproducer,
  hashOf,
  parseReproducer,
  type Reproducer,
  scenarioOf,
  shrink,
  type ShrinkStep,
} from '../../lab/index.ts'
import { quote } from '../../platform/base/index.ts'
import { buildOf } from './build-id.ts'
import { EXIT, usage } from '../exit.ts'
import { limitOf } from './time-limit.ts'
import { type LabThread, openLabThread } from './lab-thread.ts'
import { createTrial } from './shrink-trial.ts'
import { commandName } from '../command-name.ts'
import { pagePath, writeTrace } from './lab-show.ts'
import { option, type OptionSpecs, type Parsed } from '../options.ts'
import { paint, type Output } from '../output.ts'
import { readRun, textOf, writeRun } from './reproducer-file.ts'

export const LAB_SHRINK_OPTIONS: OptionSpecs = {
  check: option('NAME', 'check that must still fail (default: the one that failed in the recorded run)'),
}

export const SHRINK_LIMIT_MS = 300_000
/** A reduced test case that runs this many times as long as the original failing run is treated as hanging. */
const SLOWER = 5
const MIN_LIMIT_MS = 10_000
/**
 * If the failure being minimised is a hang, each reduced test case may run for this fraction of the total time limit.
 */
const SHARE_TO_HANG = 1 / 10
const BAR_WIDTH = 24

/**
 * Exits with 1 if the recorded run no longer fails. Ctrl-C stops shrinking and saves the smallest failing run so far; a
 * second Ctrl-C exits at once.
 */
export async function labShrink(parsed: Parsed, output: Output): Promise<number> {
  const [, path, ...rest] = parsed.positionals
  if (path === undefined || rest.length > 0)
    usage(`usage: ${commandName()} lab shrink FILE [--duration DURATION] [--out FILE]`)
  const build = buildOf()
  const recorded = readRun(path, build, parsed.flag('anyway'))
  const checkOption = parsed.text('check')
  if (checkOption === undefined && recorded.problem === '') {
    const reason =
      'the run was recorded as passing; if it fails since you edited it, name the check that fails with --check'
    return reportNothingToShrink(output, { file: path }, reason)
  }
  const check = checkOption ?? checkOf(recorded.problem)
  const totalMs = limitOf(parsed) ?? SHRINK_LIMIT_MS
  const out = parsed.text('out') ?? path.replace(/(?:\.json)?$/, '.min.json')
  const from = hashOf(build, check, recorded.given)
  const earlier = searchedBefore(out, from)
  const larger = earlier?.given ?? recorded.given
  const thread = openLabThread()
  let isStopped = false
  const stop = (): void => {
    isStopped = true
    thread.close()
  }
  process.once('SIGINT', stop)
  process.once('SIGTERM', stop)
  try {
    const trial = createTrial(thread, recorded, check, totalMs)
    const hangMs = check === 'hangs' ? Math.max(MIN_LIMIT_MS, totalMs * SHARE_TO_HANG) : undefined
    trial.runs = earlier?.search?.runs ?? 0
    const first = await trial.run(larger, hangMs ?? totalMs)
    if (first === undefined) {
      const reason = isStopped
        ? 'the command was stopped during the first run'
        : trial.isOver()
          ? `the first run takes longer than ${totalMs / 1_000} s: allow more with --duration`
          : `the run does not fail by ${check}`
      return reportNothingToShrink(output, { file: path, check }, reason)
    }
    const limitMs = hangMs ?? Math.max(MIN_LIMIT_MS, SLOWER * trial.lastMs)
    const reportProgress = createProgressReporter()
    const tried = new Set(earlier?.search?.tried)
    const smallestCase = await shrink(larger, first, {
      tried,
      leastServers: scenarioOf(recorded.scenario)?.leastServers ?? 1,
      attempt: async (smaller) => trial.run(smaller, limitMs),
      isOver: () => isStopped || trial.isOver(),
      onProgress: (step, share, best) => reportProgress(barOf(step, share, best, trial.runs)),
    })
    reportProgress('')
    const isWhole = !isStopped && !trial.isOver()
    const { problem, traceHash, operations } = trial.best
    const originalOperations = earlier?.search?.operations ?? first.length
    const search = { from, operations: originalOperations, runs: trial.runs, tried: [...tried] }
    const smallest = { ...recorded, build, given: smallestCase, problem, traceHash, search }
    try {
      writeRun(smallest, out)
    } catch (error) {
      // If the minimised reproducer cannot be saved, print it, so that a long search is not lost.
      output.print(formatReproducer(smallest))
      throw error
    }
    output.progress(`${out} is saved; one more run draws its timeline`)
    const page = traceHash === undefined ? undefined : await pageOf(thread, smallest, limitMs)
    if (page !== undefined) writeTrace(page, pagePath(out))
    const sizes = { before: sizeOf(recorded.given, originalOperations), after: sizeOf(smallestCase, operations.length) }
    report({ file: out, page: page && pagePath(out), check, problem, runs: trial.runs, isWhole, ...sizes }, output)
    return EXIT.ok
  } finally {
    process.off('SIGINT', stop)
    process.off('SIGTERM', stop)
    thread.close()
  }
}

/** Reports why there is nothing to shrink, and returns the exit code. */
function reportNothingToShrink(
  output: Output,
  subject: { readonly file: string; readonly check?: string },
  reason: string,
): number {
  if (output.json) output.object({ ...subject, failed: false, why: reason })
  else output.print(`nothing to shrink: ${reason}`)
  return EXIT.refused
}

type ShrinkResult = {
  readonly file: string
  /** The path of the minimised run's HTML trace. Undefined if that run hangs or crashes. */
  readonly page: string | undefined
  readonly check: string
  readonly problem: string
  readonly runs: number
  /** False if shrinking was stopped by Ctrl-C or the time limit, so that a smaller failing run may exist. */
  readonly isWhole: boolean
  readonly before: Size
  readonly after: Size
}

function report(shrunk: ShrinkResult, output: Output): void {
  if (output.json) return output.object(shrunk)
  const { file, page, problem, runs, isWhole, before, after } = shrunk
  output.print(paint(output, 'red', problem))
  output.print(`  ${describeSize(before)}`)
  const conclusion = isWhole ? 'nothing more can be left out' : 'the same command resumes from there'
  output.print(`  ${describeSize(after)}, after ${runs} runs; ${conclusion}`)
  output.print(`  ${commandName()} lab replay ${quote(file)}`)
  output.print(`  ${page ?? 'no page, because the run does not finish'}`)
}

/** Loads the result of an earlier shrink of the same run, to resume it, unless the file was edited. */
function searchedBefore(path: string, from: string): Reproducer | undefined {
  if (!existsSync(path)) return undefined
  const before = parseReproducer(textOf(path))
  return before.ok && before.value.search?.from === from && before.value.isEdited !== true ? before.value : undefined
}

/** Reruns a simulation and renders its trace as HTML. Undefined if the run hangs or crashes. */
async function pageOf(
  thread: LabThread,
  { scenario, given: smallestCase, problem }: Pick<Reproducer, 'scenario' | 'given' | 'problem'>,
  limitMs: number,
): Promise<string | undefined> {
  const job = {
    id: 0,
    scenario,
    seed: smallestCase.seed,
    verify: false,
    given: smallestCase,
    traceFormat: 'page',
    about: problem,
  } as const
  return (await thread.run(job, limitMs)).trace
}

type Size = {
  readonly servers: number
  readonly simulatedMs: number
  readonly faults: number
  readonly operations: number
  /** The workloads and operators of a run of `mixed`. */
  readonly parts?: readonly string[]
}

function sizeOf({ plan, workload }: Case, operations: number): Size {
  const { servers, durationMs, mix } = workload
  const size = { servers, simulatedMs: durationMs, faults: plan.length, operations }
  return mix === undefined ? size : { ...size, parts: [...mix.workloads, ...mix.operators] }
}

function describeSize({ servers, simulatedMs, faults, operations, parts = [] }: Size): string {
  const mix = parts.length === 0 ? '' : ` (${parts.join(', ')})`
  return `${servers} servers, ${simulatedMs} ms, ${faults} faults, ${operations} operations${mix}`
}

function barOf(step: ShrinkStep, share: number, { plan, workload }: Case, runs: number): string {
  const full = Math.round(Math.min(1, Math.max(0, share)) * BAR_WIDTH)
  const bar = `${'█'.repeat(full)}${'░'.repeat(BAR_WIDTH - full)}`
  const { servers, durationMs, only } = workload
  const operations = only === undefined ? '' : `, ${only.length} operations`
  return `${step.padEnd(10)} ${bar} ${servers} servers, ${durationMs} ms, ${plan.length} faults${operations}; ${runs} runs`
}

/** Returns a progress reporter that updates one line on a terminal, and is silent otherwise. */
function createProgressReporter(): (line: string) => void {
  if ((process.stderr.isTTY as boolean | undefined) !== true) return () => {}
  return (line) => process.stderr.write(`\r\u001B[K${line.slice(0, process.stderr.columns - 1)}`)
}
