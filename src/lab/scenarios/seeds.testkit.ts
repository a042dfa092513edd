/** Runs several seeds of a scenario. All must pass, and some are rerun to check determinism. */
import assert from 'node:assert/strict'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { type Case, runScenario, type ScenarioRun, scenarioOf, verifyRun, type Workload } from '../index.ts'

/** Override the first seed and the count to search further: `SKEIN_SEED=17 SKEIN_SEEDS=100`. */
export const FIRST_SEED: number = setNumber('SKEIN_SEED', 0) ?? 1
export const SEEDS: number | undefined = setNumber('SKEIN_SEEDS', 1)

/**
 * Reads an integer environment variable. A typo throws, since the test would otherwise pass on the wrong seeds or none.
 */
export function setNumber(name: string, least: number): number | undefined {
  const text = process.env[name]
  if (text === undefined) return undefined
  const number = /^\d+$/.test(text) ? Number(text) : -1
  assert.ok(
    number >= least && Number.isSafeInteger(number),
    `${name} is a whole number from ${least} on, not "${text}"`,
  )
  return number
}

export type Seeds = {
  readonly scenario: string
  /** Number of seeds, unless `SKEIN_SEEDS` is set. */
  readonly count: number
  /** Runs just this seed. */
  readonly onlySeed?: number
  readonly repeatEvery: number
  readonly changes?: Partial<Workload>
  /** Asserts that the run was not vacuous. */
  readonly shows: (run: ScenarioRun, seed: number) => void
}

/** Runs the seeds and returns their count and summed tallies. */
export async function passSeeds(
  options: Seeds,
): Promise<{ readonly seeds: number; readonly tally: Readonly<Record<string, number>> }> {
  const { scenario: name, count, repeatEvery, changes, shows, onlySeed } = options
  const [first, seeds] = onlySeed === undefined ? [FIRST_SEED, SEEDS ?? count] : [onlySeed, 1]
  const scenario = scenarioOf(name)
  assert.ok(scenario !== undefined)
  const sum: Record<string, number> = {}
  for (let seed = first; seed < first + seeds; seed++) {
    const given: Case = scenario.draw(seed, changes)
    const run = await runScenario(scenario, given, { yieldMacrotask })
    const other = changes === undefined ? '' : ` and ${JSON.stringify(changes)}`
    assert.deepEqual(
      run.problems,
      [],
      `${name} with seed ${seed}${other}: skein lab run --scenario ${name} --seed ${seed}`,
    )
    shows(run, seed)
    if (seed % repeatEvery === 0)
      assert.equal(await verifyRun(scenario, given, run.traceHash, { yieldMacrotask }), undefined, `seed ${seed}`)
    const { answered, elections, events } = run
    for (const [what, more] of Object.entries({ answered, elections, events, ...run.tally }))
      sum[what] = (sum[what] ?? 0) + more
  }
  console.log(JSON.stringify({ scenario: name, seeds, ...sum }))
  return { seeds, tally: sum }
}
