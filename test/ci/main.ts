/** `npm run test:all` and `npm run test:slice`, and what `.ci/run` runs after its gate. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { repository } from '../architecture/sources.ts'
import { MUTANTS } from '../mutation/mutants.ts'
import { divide, listed, longTests, parseSlice, type Slice } from './slices.ts'
import { type Journal, runSteps, type Step } from './steps.ts'

const USAGE = `usage: npm run test:all -- [--restart] [--record]
       npm run test:slice -- [NUMBER] [--list] [--record]

  --restart  forget which steps an unfinished run has passed
  --record   store the seed that kills each mutant
  --list     print the slice's tests and mutants, and run nothing`
const FLAGS: Readonly<Record<string, readonly string[]>> = {
  all: ['--restart', '--record'],
  slice: ['--list', '--record'],
  ci: [],
}

function usage(): never {
  console.error(USAGE)
  process.exit(2)
}

const [mode = '', ...words] = process.argv.slice(2)
const known = FLAGS[mode] ?? usage()
const positionals = words.filter((word) => !known.includes(word))
if (positionals.length > (mode === 'slice' ? 1 : 0)) usage()
process.chdir(repository())

const node = (args: readonly string[], defaults: NodeJS.ProcessEnv = {}): boolean =>
  spawnSync(process.execPath, args, { stdio: 'inherit', env: { ...defaults, ...process.env } }).status === 0

function runTests(files: readonly string[]): boolean {
  // Long tests often wait for timeouts, so more of them than cores run at once.
  const defaults = { SKEIN_TEST_CONCURRENCY: String(availableParallelism() + 2) }
  return node(['scripts/test.mjs', ...files.map((file) => file.replace(/ts$/, 'js'))], defaults)
}

function runMutants(number: number, { mutants }: Slice): boolean {
  const list = `.cache/mutants-${number}.txt`
  mkdirSync('.cache', { recursive: true })
  writeFileSync(list, mutants.join('\n'))
  // Only a lone slice leaves out the short tests and the core, which kill some of its mutants.
  const flags = [...(mode === 'slice' ? [] : ['--skip-baseline']), ...words.filter((word) => word === '--record')]
  return node(['--single-threaded-gc', 'dist/src/cli/main.js', 'lab', 'mutants', '--list', list, ...flags])
}

/** The core joins a slice's tests, so that no CPU idles while the core's longest test finishes. */
function sliceSteps(number: number, slice: Slice, core: readonly string[] = []): readonly Step[] {
  const tests = `${core.length === 0 ? '' : 'core and '}tests of slice ${number}`
  return [
    { name: tests, run: () => runTests([...core, ...slice.tests]) },
    { name: `mutants of slice ${number}`, run: () => runMutants(number, slice) },
  ]
}

function openJournal(): Journal {
  // A step that passed without the slowest cases, or on another Node.js, is no evidence for this run.
  const checks = process.env['SKEIN_CHECKS'] === undefined ? '' : '-checks'
  const file = `.cache/test-all-${process.version}${checks}.json`
  if (words.includes('--restart')) rmSync(file, { force: true })
  const { status, stdout } = spawnSync('git', ['describe', '--always', '--dirty'], { encoding: 'utf8' })
  return { file, revision: status === 0 ? stdout.trim() : 'an unknown commit' }
}

const core = listed('core.txt')
const slices = divide(longTests(), core, MUTANTS)
const number = parseSlice(positionals[0] ?? listed('slice').join()) ?? usage()
const slice = slices[number] ?? usage()

function plan(): readonly Step[] {
  const releases = { name: 'previous release', run: () => node(['dist/test/compatibility/releases/build-older.js']) }
  if (mode === 'slice') return [releases, ...sliceSteps(number, slice)]
  const seeds = { name: 'seeds', run: () => node(['--single-threaded-gc', 'dist/test/simulation/fixed-seeds.js']) }
  if (mode === 'ci') return [seeds, releases, ...sliceSteps(number, slice, core)]
  const short = { name: 'short tests', run: () => node(['scripts/test.mjs']) }
  return [short, seeds, releases, ...slices.flatMap((one, i) => sliceSteps(i, one, i === 0 ? core : []))]
}

if (words.includes('--list')) console.log([...slice.tests, ...slice.mutants].join('\n'))
else process.exitCode = runSteps(plan(), console.log, mode === 'all' ? openJournal() : undefined).length === 0 ? 0 : 1
