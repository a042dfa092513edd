/** `npm run test:all`, `test:slice` and `test:changed`, and what `.ci/run` runs after its gate. */
import { execFile, spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { repository } from '../architecture/sources.ts'
import { MUTANT_FILES } from '../mutation/mutants.ts'
import { runWithin } from './budget.ts'
import { changedSince, previousSliceChange } from './changes.ts'
import { type Change, nearestMutants, nearestTests } from './nearest.ts'
import { listed, longTests, parseNumber, sliceOf, SLICES } from './slices.ts'
import { runSteps, type Step } from './steps.ts'

const USAGE = `usage: npm run test:all
       npm run test:slice -- [NUMBER] [--list]
       npm run test:changed -- [BASE] [--list]

  --list  print what would run, in its order`

const MINUTE_MS = 60_000
const NEAREST_TESTS_MS = 4 * MINUTE_MS
const NEAREST_MUTANTS_MS = 3 * MINUTE_MS
/** CI starts no test or mutant of a changed file after this time, so that the last one ends within the hour. */
const LAST_START_MS = 50 * MINUTE_MS

function usage(problem = USAGE): never {
  console.error(problem)
  process.exit(2)
}

const node = (...args: readonly string[]): boolean =>
  spawnSync(process.execPath, args, { stdio: 'inherit' }).status === 0

const testCommand = (files: readonly string[]): readonly string[] => [
  'scripts/test.mjs',
  ...files.map((file) => file.replace(/ts$/, 'js')),
]

const mutate = (...options: readonly string[]): boolean =>
  node('--single-threaded-gc', 'dist/src/cli/main.js', 'lab', 'mutants', ...options)

/** Prints the output in one piece, because several tests run at once. */
function runTest(file: string): Promise<boolean> {
  return new Promise((resolve) => {
    execFile(process.execPath, testCommand([file]), { maxBuffer: 2 ** 28 }, (error, stdout, stderr) => {
      console.log(error === null ? `passed: ${file}` : `${stdout}${stderr}`)
      resolve(error === null)
    })
  })
}

async function runNearestTests(files: readonly string[], budgetMs: number): Promise<boolean> {
  const endMs = performance.now() + budgetMs
  const concurrency = Number(process.env['SKEIN_TEST_CONCURRENCY'] ?? availableParallelism() + 2)
  const { failed, left } = await runWithin({ concurrency, hasTime: () => performance.now() < endMs }, files, runTest)
  for (const file of failed) console.log(`failed: ${file}`)
  console.log(`${files.length - left.length} of ${files.length} files ran, ${failed.length} failed`)
  return failed.length === 0
}

function runNearestMutants(names: readonly string[], budgetMs: number): boolean {
  if (names.length === 0) return true
  const list = '.cache/changed-mutants.txt'
  mkdirSync('.cache', { recursive: true })
  writeFileSync(list, names.join('\n'))
  return mutate('--list', list, '--duration', `${Math.round(budgetMs)}ms`)
}

/** `endMs` is a time of `performance.now()`. */
function changeSteps(change: Change, tests: readonly string[], endMs: number): readonly Step[] {
  const budget = (mostMs: number): number => Math.max(0, Math.min(mostMs, endMs - performance.now()))
  return [
    {
      name: 'long tests beside the changed files',
      run: async () => runNearestTests(nearestTests(tests, change), budget(NEAREST_TESTS_MS)),
    },
    {
      name: 'mutants of the changed files',
      run: () => runNearestMutants(nearestMutants(MUTANT_FILES, change), budget(NEAREST_MUTANTS_MS)),
    },
  ]
}

/** In a checkout without the history, every long test and every mutant counts as changed. */
function readChange(base = previousSliceChange('.')): Change {
  if (base === undefined) {
    console.error('the history has no earlier change of .ci/slice, so everything counts as changed')
    return { files: [...all, ...MUTANT_FILES.keys()], round }
  }
  const files = changedSince('.', base) ?? usage(`Git knows no commit ${base}`)
  console.error(`${files.length} files have changed since ${base}`)
  return { files, round }
}

/** With `--list`, prints the lines and plans nothing. */
function listOr(lines: readonly string[], steps: readonly Step[]): readonly Step[] {
  if (!isListing) return steps
  for (const line of lines) console.log(line)
  return []
}

const testStep = (name: string, files: readonly string[]): Step => ({ name, run: () => node(...testCommand(files)) })
const SEEDS: Step = { name: 'seeds', run: () => node('--single-threaded-gc', 'dist/test/simulation/fixed-seeds.js') }
const RELEASE: Step = { name: 'previous release', run: () => node('dist/test/compatibility/releases/build-older.js') }

function plan(): readonly Step[] {
  const core = listed('core.txt')
  switch (mode) {
    case 'all':
      if (words.length > 0) usage()
      return [
        { name: 'short tests', run: () => node('scripts/test.mjs') },
        SEEDS,
        RELEASE,
        { name: 'long tests', run: () => node('scripts/test.mjs', '--long') },
        { name: 'mutants', run: () => mutate('--skip-baseline') },
      ]
    case 'slice': {
      const number = argument === undefined ? round : (parseNumber(argument) ?? usage())
      const slice = sliceOf(number, all, core)
      return listOr(slice, [RELEASE, testStep(`slice ${number % SLICES}`, slice)])
    }
    case 'changed': {
      const change = readChange(argument)
      const lines = [...nearestTests(all, change), ...nearestMutants(MUTANT_FILES, change)]
      return listOr(lines, changeSteps(change, all, Infinity))
    }
    case 'ci': {
      const gateMs = 1000 * (parseNumber(argument ?? '') ?? usage())
      // The core joins the slice, so that no CPU idles while the core's longest test finishes.
      const certain = [...core, ...sliceOf(round, all, core)]
      const others = all.filter((file) => !certain.includes(file))
      return listOr(certain, [
        SEEDS,
        RELEASE,
        testStep(`core and slice ${round % SLICES}`, certain),
        ...changeSteps(readChange(), others, LAST_START_MS - gateMs),
      ])
    }
    default:
      return usage()
  }
}

process.chdir(repository())
const [mode = '', ...words] = process.argv.slice(2)
const isListing = words.includes('--list')
const [argument, ...surplus] = words.filter((word) => word !== '--list')
if (surplus.length > 0) usage()
const all = longTests()
const round = parseNumber(listed('slice').join()) ?? usage('.ci/slice must hold one number')
process.exitCode = (await runSteps(plan())) ? 0 : 1
