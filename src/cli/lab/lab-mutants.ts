/** `skein lab mutants` plants each known bug in a copy of the checkout, and runs the check that must detect it. */
import { existsSync } from 'node:fs'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { checkOf } from '../../lab/index.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { openLabThread } from './lab-thread.ts'
import type { Mutant, CaughtBySeeds, MutantBuilder } from './mutants.ts'
import { openMutantBuilder, WORKER } from './mutants.ts'
import { type NamedTest, runNamedTest, type Verdict } from './mutant-tests.ts'
import { mutantsTable } from './mutants-table.ts'
import { commandName } from '../command-name.ts'
import type { OptionSpecs, Parsed } from '../options.ts'
import { option } from '../options.ts'
import type { Output } from '../output.ts'
import { paint } from '../output.ts'
import { textOf } from './reproducer-file.ts'

export const LAB_MUTANTS_OPTIONS: OptionSpecs = {
  only: option('NAMES', 'only mutants whose name contains one of these comma-separated words (default: all)'),
  seeds: option('N', 'maximum number of seeds per mutant (default: each mutant’s own budget)'),
  table: option('FILE', 'print a table from the --json results in FILE, and run nothing (default: none)'),
}

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))
const LIST = `${ROOT}dist/test/mutation/mutants.js`
/** A simulation run that takes longer than this counts as a hang, and so as a failure. */
const MAX_RUN_MS = 180_000

/**
 * The result for one mutant: how many seeds were run, and the invariant or test that failed (undefined if none did).
 */
export type Hunted = { readonly seeds: number; readonly check: string | undefined; readonly problem: string }

/**
 * Exits with 1 if a mutant (an injected bug) is not caught by its designated invariant or test within its seed budget.
 */
export async function labMutants(parsed: Parsed, output: Output): Promise<number> {
  if (parsed.positionals.length > 1)
    usage(`usage: ${commandName()} lab mutants [--only NAMES] [--seeds N] [--table FILE]`)
  if (!existsSync(LIST) || !existsSync(`${ROOT}src/lab/index.ts`))
    refuse(
      'unimplemented',
      'mutants are made from the source code, and this is not a checkout',
      'Run it in a clone of the repository.',
    )
  const { MUTANTS } = (await import(pathToFileURL(LIST).href)) as { readonly MUTANTS: readonly Mutant[] }
  const table = parsed.text('table')
  if (table !== undefined) {
    output.print(mutantsTable(MUTANTS, textOf(table).split('\n')))
    return EXIT.ok
  }
  const only = parsed.text('only') ?? ''
  const parts = only.split(',')
  const mutants = MUTANTS.filter(({ name }) => parts.some((part) => name.includes(part)))
  if (mutants.length === 0) usage(`no mutant has ${JSON.stringify(only)} in its name`)
  const most = parsed.number('seeds', 1, 1_000_000)
  const workshop = openMutantBuilder(ROOT, mutants, true)
  const stop = (): never => {
    workshop.remove()
    return process.exit(130)
  }
  process.once('SIGINT', stop)
  process.once('SIGTERM', stop)
  try {
    for (const line of workshop.complaints) output.progress(line)
    if (workshop.complaints.length > 0) return EXIT.refused
    let missed = 0
    for (const mutant of mutants) {
      const hunted =
        mutant.test === undefined
          ? await hunt(new URL(WORKER, workshop.install(mutant)).href, mutant, most ?? mutant.seeds)
          : tested(workshop, mutant, mutant.test)
      const isFound = hunted.check === wantedOf(mutant)
      if (!isFound) missed++
      report(mutant, hunted, output)
    }
    if (!output.json) output.print(`${mutants.length - missed} of ${mutants.length} found`)
    return missed === 0 ? EXIT.ok : EXIT.refused
  } finally {
    process.off('SIGINT', stop)
    process.off('SIGTERM', stop)
    workshop.remove()
  }
}

/** The name of the invariant or test that must catch the mutant. */
const wantedOf = (mutant: Mutant): string => (mutant.test === undefined ? mutant.check : mutant.test.name)

/** Messages for a test that does not pass on the unmutated code. */
const UNSOUND: Readonly<Record<Exclude<Verdict, 'passed'>, string>> = {
  failed: 'the test fails without the mutant as well',
  late: 'the test times out, even without the mutant',
  missing: 'its file has no such test',
}

/** Runs a test twice: it must pass without the mutant and fail with it. */
function tested(workshop: MutantBuilder, mutant: Mutant, test: NamedTest): Hunted {
  const sound = runNamedTest(workshop.install(undefined), test)
  const verdict = sound === 'passed' ? runNamedTest(workshop.install(mutant), test) : undefined
  const isFound = verdict === 'failed'
  const problem = sound !== 'passed' ? UNSOUND[sound] : verdict === 'late' ? 'the test times out with the mutant' : ''
  return { seeds: 0, check: isFound ? test.name : undefined, problem }
}

function report(mutant: Mutant, { seeds, check, problem }: Hunted, output: Output): void {
  const { name, bug } = mutant
  const expected = wantedOf(mutant)
  const isFound = check === expected
  const where = mutant.test === undefined ? mutant.scenario : mutant.test.file
  if (output.json) return output.object({ name, mistake: bug, where, found: isFound, seeds, check, expected, problem })
  const by = check === undefined ? 'not found' : isFound ? check : `${check}, not by ${expected}`
  const line = `${name.padEnd(30)} ${where.padEnd(8)} ${String(seeds).padStart(3)}  ${by}`
  output.print(paint(output, isFound ? 'green' : 'red', line))
  if (!isFound) output.print(`  ${problem === '' ? bug : problem.slice(0, 300)}`)
}

/** Runs seeds until the mutant violates its expected invariant. If it never does, returns the first other violation. */
export async function hunt(build: string, mutant: CaughtBySeeds, most: number): Promise<Hunted> {
  const { scenario, check } = mutant
  // Each mutant gets a new thread, because a thread caches its loaded modules.
  const thread = openLabThread(build)
  let other: Hunted | undefined
  try {
    for (let seed = 1; seed <= most; seed++) {
      const { problems } = await thread.run({ id: seed, scenario, seed, verify: false }, MAX_RUN_MS)
      const found = problems.find((problem) => checkOf(problem) === check)
      if (found !== undefined) return { seeds: seed, check, problem: found }
      const [problem] = problems
      if (problem !== undefined) other ??= { seeds: seed, check: checkOf(problem), problem }
    }
    return other ?? { seeds: most, check: undefined, problem: '' }
  } finally {
    thread.close()
  }
}
