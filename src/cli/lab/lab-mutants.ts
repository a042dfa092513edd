/** `skein lab mutants` plants each known bug in a copy of the checkout, and runs the check that must detect it. */
import { existsSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { EXIT, refuse, usage } from '../exit.ts'
import { createTestHunt, type Hunted, huntInThread } from './mutant-hunt.ts'
import { type MutableBuild, type Mutant, openMutantBuilder, WORKER } from './mutants.ts'
import { mutantsTable } from './mutants-table.ts'
import { commandName } from '../command-name.ts'
import { duration, flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import { type Output, paint } from '../output.ts'
import { textOf } from './reproducer-file.ts'

export const LAB_MUTANTS_OPTIONS: OptionSpecs = {
  only: option('NAMES', 'only mutants whose name contains one of these comma-separated words (default: all)'),
  list: option('FILE', 'only the mutants that FILE names, one on each line, in that order (default: all)'),
  in: option('FOLDERS', 'only mutants that edit a file below one of these comma-separated folders (default: all)'),
  seeds: option('N', 'maximum number of seeds per mutant (default: each mutant’s own budget)'),
  duration: duration('start no mutant or seed after this time, and count the rest as unchecked (default: no limit)'),
  workers: option('N', 'number of mutants that run at once (default: one per CPU)'),
  'skip-baseline': flag('do not check that each test passes without its mutant, because the tests have just run'),
  table: option('FILE', 'print a table from the --json results in FILE, and run nothing (default: none)'),
}

const MAX_WORKERS = 64
const UNSTARTED: Hunted = { seeds: 0, check: undefined, problem: '', isUnchecked: true }
const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))
const LIST = `${ROOT}dist/test/mutation/mutants.js`

/** Exits with 1 if a mutant (an injected bug) survives its test, or all of its seeds. */
export async function labMutants(parsed: Parsed, output: Output): Promise<number> {
  if (parsed.positionals.length > 1)
    usage(`usage: ${commandName()} lab mutants [--only NAMES] [--seeds N] [--duration DURATION] [--table FILE]`)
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
  const endMs = performance.now() + (parsed.durationMs('duration', 0, Number.MAX_SAFE_INTEGER) ?? Infinity)
  const options: HuntOptions = {
    maxSeed: parsed.number('seeds', 1, 1_000_000),
    hasTime: () => performance.now() < endMs,
    checksBaseline: !parsed.flag('skip-baseline'),
  }
  const workers = parsed.number('workers', 1, MAX_WORKERS) ?? availableParallelism()
  const mutants = selected(MUTANTS, parsed)
  if (mutants.length === 0) {
    if (!output.json) output.print('no mutant edits these folders')
    return EXIT.ok
  }
  const builder = openMutantBuilder(ROOT, mutants, true)
  const stop = (): never => {
    builder.remove()
    return process.exit(130)
  }
  process.once('SIGINT', stop)
  process.once('SIGTERM', stop)
  try {
    for (const line of builder.complaints) output.progress(line)
    if (builder.complaints.length > 0) return EXIT.refused
    return await huntAll(builder.builds(Math.min(workers, mutants.length)), mutants, options, output)
  } finally {
    process.off('SIGINT', stop)
    process.off('SIGTERM', stop)
    builder.remove()
  }
}

function listedIn(file: string, all: readonly Mutant[]): readonly Mutant[] {
  const lines = textOf(file)
    .split('\n')
    .map((line) => line.trim())
  const names = new Set(lines.filter((line) => line !== '' && !line.startsWith('#')))
  if (names.size === 0) usage(`--list: ${file} names no mutant`)
  return Array.from(
    names,
    (name) => all.find((mutant) => mutant.name === name) ?? usage(`--list: there is no mutant ${JSON.stringify(name)}`),
  )
}

function selected(all: readonly Mutant[], parsed: Parsed): readonly Mutant[] {
  const list = parsed.text('list')
  const listed = list === undefined ? all : listedIn(list, all)
  const only = parsed.text('only') ?? ''
  const named = listed.filter(({ name }) => only.split(',').some((word) => name.includes(word)))
  if (named.length === 0) usage(`no mutant has ${JSON.stringify(only)} in its name`)
  const folders = parsed.text('in')?.split(',')
  if (folders === undefined) return named
  const prefixes = folders.map((folder) => folder.replace(/^\.\//, '').replace(/\/*$/, '/'))
  for (const prefix of prefixes)
    if (!existsSync(`${ROOT}${prefix}`)) usage(`--in: the checkout has no folder ${JSON.stringify(prefix)}`)
  return named.filter(({ edits }) => edits.some(({ file }) => prefixes.some((prefix) => file.startsWith(prefix))))
}

type HuntOptions = {
  readonly maxSeed: number | undefined
  readonly hasTime: () => boolean
  readonly checksBaseline: boolean
}

async function huntAll(
  builds: readonly MutableBuild[],
  mutants: readonly Mutant[],
  { maxSeed, hasTime, checksBaseline }: HuntOptions,
  output: Output,
): Promise<number> {
  const huntByTest = createTestHunt(checksBaseline)
  const counts = { found: 0, unchecked: 0, survived: 0 }
  const huntWith = async (build: MutableBuild, mutant: Mutant): Promise<Hunted> => {
    if (mutant.test !== undefined) return huntByTest(build, mutant, mutant.test)
    const worker = new URL(WORKER, build.install(mutant)).href
    return huntInThread(worker, mutant, { maxSeed: maxSeed ?? mutant.seeds, hasTime })
  }
  const huntOne = async (build: MutableBuild, mutant: Mutant): Promise<void> => {
    const beganMs = performance.now()
    const isStarted = hasTime()
    const hunted = isStarted ? await huntWith(build, mutant) : UNSTARTED
    if (hunted.check === expectedCheck(mutant)) counts.found++
    else if (hunted.isUnchecked === true) counts.unchecked++
    else counts.survived++
    // Hundreds of such lines would hide the results.
    if (isStarted || output.json) report(mutant, hunted, performance.now() - beganMs, output)
  }
  // The workers share one iterator, so each mutant runs once.
  const pending = mutants.values()
  await Promise.all(
    builds.map(async (build) => {
      for (const mutant of pending) await huntOne(build, mutant)
    }),
  )
  const unchecked = counts.unchecked === 0 ? '' : `, ${counts.unchecked} unchecked`
  if (!output.json) output.print(`${counts.found} of ${mutants.length} found${unchecked}`)
  return counts.survived === 0 ? EXIT.ok : EXIT.refused
}

/** The name of the invariant or test that must catch the mutant. */
const expectedCheck = (mutant: Mutant): string => (mutant.test === undefined ? mutant.check : mutant.test.name)

function report(mutant: Mutant, hunted: Hunted, tookMs: number, output: Output): void {
  const { seeds, seed, check, problem, isUnchecked } = hunted
  const { name, bug } = mutant
  const expected = expectedCheck(mutant)
  const found = check === expected
  const where = mutant.test === undefined ? mutant.scenario : mutant.test.file
  if (output.json)
    return output.object({
      name,
      mistake: bug,
      where,
      found,
      unchecked: isUnchecked,
      ms: Math.round(tookMs),
      seeds,
      seed,
      check,
      expected,
      problem,
    })
  const head = `${name.padEnd(30)} ${where.padEnd(8)} ${String(seeds).padStart(3)}`
  if (found) return output.print(paint(output, 'green', `${head}  ${check}`))
  if (isUnchecked === true) return output.print(paint(output, 'yellow', `${head}  unchecked`))
  output.print(paint(output, 'red', `${head}  ${check === undefined ? 'not found' : `${check}, not by ${expected}`}`))
  return output.print(`  ${problem === '' ? bug : problem.slice(0, 300)}`)
}
