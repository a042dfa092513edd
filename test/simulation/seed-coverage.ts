/**
 * Chooses CI's seeds. They follow from the code alone, so a new operator or workload gets a seed by itself, and a rare
 * failure of a fresh seed cannot keep an unrelated change from landing.
 */
import { type Case, SCENARIOS } from '../../src/lab/index.ts'
import { OPERATORS } from '../../src/lab/scenarios/mixed/operators.ts'
import { WORKLOADS } from '../../src/lab/scenarios/mixed/workloads.ts'

export type Seed = { readonly scenario: string; readonly drawn: Case }

/** Lower seeds never draw some variants, such as data servers. */
const FIRST_SEED = 100_000
/** A prime, because scenarios choose their variants by the seed's remainders. */
const SEEDS_APART = 1_009
const CANDIDATES_PER_SCENARIO = 64

/** What the seeds must reach together. */
export const GOALS: readonly string[] = [
  ...SCENARIOS.map(({ name }) => `scenario ${name}`),
  ...OPERATORS.map(({ name }) => `operator ${name}`),
  ...WORKLOADS.map(({ name }) => `workload ${name}`),
  ...['mixed', 'kv', 'spaces', 'objects'].map((name) => `data servers in ${name}`),
  'an older feature level',
  'users',
]

export function candidateSeeds(): readonly Seed[] {
  return SCENARIOS.flatMap((scenario, position) =>
    Array.from({ length: CANDIDATES_PER_SCENARIO }, (_, i) => ({
      scenario: scenario.name,
      drawn: scenario.draw(FIRST_SEED + position * SEEDS_APART + i),
    })),
  )
}

function goalsOf({ scenario, drawn }: Seed, workloads: readonly string[], operators: readonly string[]): string[] {
  const { dataServers = 0, mix } = drawn.workload
  return [
    `scenario ${scenario}`,
    ...operators.map((name) => `operator ${name}`),
    ...workloads.map((name) => `workload ${name}`),
    ...(dataServers > 0 ? [`data servers in ${scenario}`] : []),
    ...(mix?.release === undefined ? [] : ['an older feature level']),
    ...(mix?.hasUsers === true ? ['users'] : []),
  ]
}

export function drawnGoals(seed: Seed): readonly string[] {
  const { workloads = [], operators = [] } = seed.drawn.workload.mix ?? {}
  return goalsOf(seed, workloads, operators)
}

/** An operator and a workload count only if a command took effect while the workload ran: the run's `overlaps`. */
export function reachedGoals(seed: Seed, overlaps: readonly string[]): readonly string[] {
  const namesAt = (side: number): string[] => overlaps.flatMap((pair) => pair.split('+')[side] ?? [])
  return goalsOf(seed, namesAt(0), namesAt(1))
}

/** Greedy set cover: few seeds that draw all of `goals` that any candidate draws. */
export function coveringSeeds(candidates: readonly Seed[], goals: Iterable<string>): readonly Seed[] {
  const missing = new Set(goals)
  const chosen: Seed[] = []
  for (;;) {
    const gains = candidates.map((seed) => drawnGoals(seed).filter((goal) => missing.has(goal)).length)
    const best = candidates[gains.indexOf(Math.max(1, ...gains))]
    if (best === undefined) return chosen
    chosen.push(best)
    for (const goal of drawnGoals(best)) missing.delete(goal)
  }
}
