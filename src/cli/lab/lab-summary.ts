/** Statistics of a simulation campaign (`skein lab run`): the progress line, and the final summary as text or JSON. */
import { checkOf, type FailureClass, failureClassOf, type PairCoverage, pairCoverageOf } from '../../lab/index.ts'
import { type Campaign, type FailedSeed, traceHashOf } from './lab-campaign.ts'
import type { Outcome } from './lab-worker.ts'
import { type ProbeName, PROBES } from '../../platform/world/index.ts'
import { paint, type Output } from '../output.ts'

export type Summary = {
  readonly runs: number
  /** The number of runs per scenario. */
  readonly scenarios: Readonly<Record<string, number>>
  /** The number of runs per storage engine. `layered` is the default engine, over a simulated store in place of LMDB. */
  readonly engines: { readonly layered: number; readonly memory: number }
  /** The number of failed runs, each in the class of its gravest problem. */
  readonly failureClasses: Readonly<Record<FailureClass, number>>
  readonly failures: readonly {
    readonly scenario: string
    readonly seed: number
    readonly class: FailureClass
    readonly check: string
    readonly problem: string
    readonly replay: string
  }[]
  readonly simulatedSeconds: number
  readonly wallSeconds: number
  readonly events: number
  readonly traceHash: string
  readonly faults: Readonly<Record<string, number>>
  readonly elections: number
  readonly answered: number
  readonly verified: number
  /** The number of runs that reached each coverage probe. */
  readonly probes: Readonly<Record<ProbeName, number>>
  /** For each workload and operator of `mixed`, the runs in which they overlapped. Absent without such runs. */
  readonly pairs?: readonly PairCoverage[]
}

/** Formats one progress line: throughput and fault counts by kind. */
export function progressOf({ outcomes, failures, wallSeconds }: Campaign): string {
  const [simulatedMs, events] = [totalOf(outcomes, 'simulatedMs'), totalOf(outcomes, 'events')]
  const perSecond = (amount: number): string => (amount / wallSeconds).toFixed(amount < 10 * wallSeconds ? 1 : 0)
  return [
    `${runsOf(outcomes.length)}, ${failures.length} failed`,
    `per second: ${perSecond(outcomes.length)} runs, ${perSecond(simulatedMs / 1_000)} simulated s, ${perSecond(events)} events`,
    formatCounts(faultsOf(outcomes)),
  ].join('; ')
}

function runsOf(count: number): string {
  return count === 1 ? 'one run' : `${count} runs`
}

function totalOf(outcomes: readonly Outcome[], field: 'simulatedMs' | 'events' | 'elections' | 'answered'): number {
  return outcomes.reduce((total, outcome) => total + outcome[field], 0)
}

function faultsOf(outcomes: readonly Outcome[]): Readonly<Record<string, number>> {
  const faults: Record<string, number> = {}
  for (const outcome of outcomes)
    for (const [kind, count] of Object.entries(outcome.faults)) faults[kind] = (faults[kind] ?? 0) + count
  return faults
}

export function countByClass(failures: readonly Pick<FailedSeed, 'problems'>[]): Summary['failureClasses'] {
  const counts = { safety: 0, liveness: 0, reporting: 0 }
  for (const { problems } of failures) counts[failureClassOf(problems)]++
  return counts
}

function probesOf(outcomes: readonly Outcome[]): Readonly<Record<ProbeName, number>> {
  const reached = (name: ProbeName): number => outcomes.filter(({ probes }) => probes.includes(name)).length
  return Object.fromEntries(PROBES.map((name) => [name, reached(name)])) as Record<ProbeName, number>
}

/** Formats named counts as `crash 12, partition 7`, highest first. */
function formatCounts(counts: Readonly<Record<string, number>>): string {
  const sorted = Object.entries(counts).sort(([, a], [, b]) => b - a)
  return sorted.map(([name, count]) => `${name} ${count}`).join(', ')
}

export function summaryOf(
  { scenarios = [], outcomes, failures, wallSeconds }: Campaign,
  replayOf: (failed: FailedSeed) => string,
): Summary {
  const perScenario: Record<string, number> = Object.fromEntries(scenarios.map((name) => [name, 0]))
  for (const { scenario } of outcomes) perScenario[scenario] = (perScenario[scenario] ?? 0) + 1
  const layered = outcomes.filter(({ engine }) => engine === 'lmdb').length
  const pairs = pairCoverageOf(outcomes)
  return {
    runs: outcomes.length,
    scenarios: perScenario,
    engines: { layered, memory: outcomes.length - layered },
    failureClasses: countByClass(failures),
    failures: failures.map((failed) => {
      const { scenario, seed, problems } = failed
      const [problem = ''] = problems
      return {
        scenario,
        seed,
        class: failureClassOf(problems),
        check: checkOf(problem),
        problem,
        replay: replayOf(failed),
      }
    }),
    simulatedSeconds: Math.round(totalOf(outcomes, 'simulatedMs')) / 1_000,
    wallSeconds: Math.round(wallSeconds * 1_000) / 1_000,
    events: totalOf(outcomes, 'events'),
    traceHash: traceHashOf(outcomes),
    faults: faultsOf(outcomes),
    elections: totalOf(outcomes, 'elections'),
    answered: totalOf(outcomes, 'answered'),
    verified: outcomes.filter(({ verify }) => verify).length,
    probes: probesOf(outcomes),
    ...(pairs.length > 0 && { pairs }),
  }
}

/** Formats the number of seeds that were run for each scenario. */
function seedsOf(scenarios: Summary['scenarios']): string {
  const counts = Object.entries(scenarios)
  const [first, ...others] = counts.map(([, count]) => count)
  if (others.length > 0 && others.every((count) => count === first))
    return `${first} for each of ${counts.length} scenarios`
  return counts.map(([name, count]) => `${name} ${count}`).join(', ')
}

/** Formats the pair coverage as a table with a row for each workload, and the reasons of impossible pairs. */
export function describePairs(pairs: readonly PairCoverage[]): readonly string[] {
  if (pairs.length === 0) return []
  const possible = pairs.filter(({ impossible }) => impossible === undefined).map(({ runs }) => runs)
  const minPossible = Math.min(...possible)
  const covered = `${possible.filter((runs) => runs > 0).length} of ${possible.length} possible pairs`
  const workloads = [...new Set(pairs.map(({ workload }) => workload))]
  const operators = [...new Set(pairs.map(({ operator }) => operator))]
  const row = (title: string, cells: readonly string[]): string =>
    `    ${title.padEnd(10)}${cells.map((cell, i) => cell.padStart(Math.max(5, operators[i]?.length ?? 0))).join(' ')}`
  const cellsOf = (name: string): readonly string[] =>
    pairs
      .filter(({ workload }) => workload === name)
      .map(({ runs, impossible }) => (impossible === undefined ? String(runs) : 'never'))
  return [
    `  overlaps    ${covered} of workload and operator${minPossible > 0 ? `, each in at least ${runsOf(minPossible)}` : ''}`,
    row('', operators),
    ...workloads.map((name) => row(name, cellsOf(name))),
    ...pairs.flatMap(({ workload, operator, impossible }) =>
      impossible === undefined ? [] : [`    never ${workload} with ${operator}: ${impossible}`],
    ),
  ]
}

/** `asked` is the planned number of runs, given only if the campaign was interrupted. */
export function printSummary(summary: Summary, output: Output, plannedRuns?: number): void {
  const { runs, scenarios, failures, simulatedSeconds, wallSeconds, events, faults } = summary
  const outcomeText =
    failures.length === 0 ? paint(output, 'green', 'none failed') : paint(output, 'red', `${failures.length} failed`)
  const isBounded = plannedRuns !== undefined && plannedRuns < Number.POSITIVE_INFINITY
  const runsText = `${plannedRuns === undefined ? '' : 'interrupted after '}${isBounded ? `${runs} of ${plannedRuns} runs` : runsOf(runs)}`
  output.print(`${runsText} in ${wallSeconds.toFixed(0)} s, ${outcomeText}`)
  const { safety, liveness, reporting } = summary.failureClasses
  if (failures.length > 0) output.print(`  failures    safety ${safety}, liveness ${liveness}, reporting ${reporting}`)
  output.print(`  seeds       ${seedsOf(scenarios)}`)
  output.print(`  engines     ${formatCounts(summary.engines)}`)
  output.print(
    `  simulated   ${simulatedSeconds.toFixed(0)} s, ${(simulatedSeconds / wallSeconds).toFixed(1)} per second; ${events} events, ${Math.round(events / wallSeconds)} per second`,
  )
  output.print(`  clients     ${summary.answered} answers; ${summary.elections} elections`)
  output.print(`  faults      ${formatCounts(faults)}`)
  const missed = PROBES.filter((name) => summary.probes[name] === 0)
  const missing = missed.length === 0 ? '' : `; not ${missed.join(', ')}`
  output.print(`  probes      ${PROBES.length - missed.length} of ${PROBES.length} reached${missing}`)
  for (const line of describePairs(summary.pairs ?? [])) output.print(line)
  output.print(`  trace       ${summary.traceHash}, ${summary.verified} of the seeds run twice`)
  for (const { scenario, seed, problem, replay } of failures)
    output.print(`${scenario} seed ${seed}: ${problem}\n  ${replay}`)
}
