/** Runs the scenario or the test that must kill a mutant. */
import { type Case, checkOf, drawMixedWith, scenarioOf } from '../../lab/index.ts'
import { openLabThread } from './lab-thread.ts'
import { type NamedTest, runNamedTest, type Verdict } from './mutant-tests.ts'
import type { CaughtBySeeds, Mutant, MutableBuild } from './mutants.ts'

/** A simulation run that takes longer than this counts as a hang, and so as a failure. */
const MAX_RUN_MS = 180_000

export type Hunted = {
  /** How many seeds were run. */
  readonly seeds: number
  /** The seed that killed the mutant. */
  readonly seed?: number
  /** The invariant or test that failed, if one did. */
  readonly check: string | undefined
  readonly problem: string
  /** Set if the time ran out before the last seed. */
  readonly isUnchecked?: true
}

export type SeedSearch = {
  /** The search tries the seeds from 1 to this one. */
  readonly maxSeed: number
  /** Asked before each seed. */
  readonly hasTime: () => boolean
}

/** Runs seeds until the mutant violates its expected invariant. If it never does, returns the first other violation. */
export async function hunt(
  run: (seed: number, given: Case | undefined) => Promise<readonly string[]>,
  { scenario, mix, check, needs, firstSeed }: Omit<CaughtBySeeds, 'seeds'>,
  { maxSeed, hasTime }: SeedSearch,
): Promise<Hunted> {
  const searched = Array.from({ length: maxSeed }, (_, i) => i + 1)
  const namedCase = (seed: number): Case | undefined => mix && drawMixedWith(seed, mix)
  const mayReach = (seed: number): boolean => {
    const drawn = needs && (namedCase(seed) ?? scenarioOf(scenario)?.draw(seed))
    return drawn === undefined || needs?.(drawn) === true
  }
  let other: Hunted | undefined
  let seeds = 0
  for (const seed of new Set([firstSeed ?? 1, ...searched])) {
    if (!mayReach(seed)) continue
    if (!hasTime()) return { seeds, check: undefined, problem: '', isUnchecked: true }
    const problems = await run(seed, namedCase(seed))
    seeds++
    const found = problems.find((problem) => checkOf(problem) === check)
    if (found !== undefined) return { seeds, seed, check, problem: found }
    const [problem] = problems
    if (problem !== undefined) other ??= { seeds, check: checkOf(problem), problem }
  }
  return other ?? { seeds, check: undefined, problem: '' }
}

/** `worker` is the lab worker's entry point in the mutated build. */
export async function huntInThread(worker: string, mutant: CaughtBySeeds, search: SeedSearch): Promise<Hunted> {
  // Each mutant gets a new thread, because a thread caches its loaded modules.
  const thread = openLabThread(worker)
  // A lab check could stop the servers before the checker that the mutant is to test sees the bug.
  const labChecks = mutant.check.startsWith('invariant ')
  const job = { scenario: mutant.scenario, verify: false, stopAt: mutant.check, labChecks }
  const run = async (seed: number, given: Case | undefined): Promise<readonly string[]> =>
    (await thread.run({ ...job, id: seed, seed, ...(given && { given }) }, MAX_RUN_MS)).problems
  try {
    return await hunt(run, mutant, search)
  } finally {
    thread.close()
  }
}

/** Messages for a test that does not pass on the unmutated code. */
const UNSOUND: Readonly<Record<Exclude<Verdict, 'passed'>, string>> = {
  failed: 'the test fails without the mutant as well',
  late: 'the test times out, even without the mutant',
  missing: 'its file has no such test',
}

/** Messages for a test that neither passes nor fails on the mutated code. */
const UNDECIDED: Readonly<Partial<Record<Verdict, string>>> = {
  late: 'the test times out with the mutant',
  missing: 'the test does not run with the mutant',
}

/**
 * Returns a function that checks that a test fails with its mutant and, if `checksBaseline`, that it passes without.
 * Mutants may share a test.
 */
export function createTestHunt(
  checksBaseline: boolean,
): (build: MutableBuild, mutant: Mutant, test: NamedTest) => Promise<Hunted> {
  const baselines = new Map<string, Promise<Verdict>>()
  const baselineOf = (build: MutableBuild, test: NamedTest): Promise<Verdict> => {
    const key = `${test.file} ${test.name}`
    const baseline = baselines.get(key) ?? runNamedTest(build.install(undefined), test)
    baselines.set(key, baseline)
    return baseline
  }
  return async (build, mutant, test) => {
    const baseline = checksBaseline ? await baselineOf(build, test) : 'passed'
    if (baseline !== 'passed') return { seeds: 0, check: undefined, problem: UNSOUND[baseline] }
    const verdict = await runNamedTest(build.install(mutant), test)
    return { seeds: 0, check: verdict === 'failed' ? test.name : undefined, problem: UNDECIDED[verdict] ?? '' }
  }
}
