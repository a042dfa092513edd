/**
 * Mutation testing: `npm run mutate -- src/chunks` applies random small mutations to a module, runs its tests, and
 * lists the survivors, worst first.
 *
 * It works in a copy of the checkout with all mutations behind runtime switches. One process loads the tests once, and
 * tries each mutation with the tests that cover it, fastest first. Only survivors are type-checked.
 */
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { basename, join, relative, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { openCopy, openMutantBuilder } from '../../src/cli/lab/mutants.ts'
import { changesIn, KINDS, shuffled } from './mutate-changes.ts'
import { openRuns, type Runs } from './mutate-runs.ts'
import { scriptOf } from './mutate-script.ts'
import { constantsWith, nested, type Numbered, withSwitches } from './mutate-switches.ts'
import type { Measured } from './mutate-worker.ts'
import { moduleOf } from '../architecture/layers.ts'
import { isTest } from '../architecture/sources.ts'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))

const USAGE = `usage: npm run mutate -- PLACE… [--count 60] [--seed 1] [--seconds 10] [--tests WORD…] [--without WORD…]
  PLACE      a folder or file of the source, such as src/storage/blobs
  --count    the number of changes in each place
  --seed     draws other changes
  --seconds  the CPU time for one change; the slowest tests are left out if all take longer
  --tests    the word that the paths of test files contain, instead of those of the module; may be given again
  --without  leaves out test files, for example slow ones`

/** A mutation that survived all these tests. */
type Unnoticed = Numbered & { readonly tests: readonly Measured[] }
type Survivor = Unnoticed & { readonly place: string }
type Options = {
  readonly places: readonly string[]
  readonly count: number
  readonly seed: string
  readonly seconds: number
  readonly tests: readonly string[]
  readonly without: readonly string[]
}

/** Slower tests are listed, because they dominate the run time. */
const SLOW_MS = 2_000

const say = (line: string): void => void process.stderr.write(`${line}\n`)
const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`
const compiled = (path: string): string => path.replace(/\.ts$/, '.js')

function optionsOf(): Options | undefined {
  const list = { type: 'string', multiple: true, default: [] as string[] } as const
  const one = (value: string) => ({ type: 'string', default: value }) as const
  try {
    const { values, positionals } = parseArgs({
      allowPositionals: true,
      options: { count: one('60'), seed: one('1'), seconds: one('Infinity'), tests: list, without: list },
    })
    const [count, limit] = [Number(values.count), Number(values.seconds)]
    if (positionals.length === 0 || !Number.isSafeInteger(count) || count < 1 || !(limit > 0)) return undefined
    const places = positionals.map((place) => relative(ROOT, resolve(place)).replaceAll('\\', '/'))
    return { ...values, places, count, seconds: limit }
  } catch {
    return undefined
  }
}

/** The non-test sources under `place`, keyed by path. */
function sourcesOf(root: string, place: string): ReadonlyMap<string, string> {
  const whole = join(root, place)
  if (!place.startsWith('src/') || !existsSync(whole)) return new Map()
  const paths = statSync(whole).isDirectory()
    ? readdirSync(whole, { recursive: true, encoding: 'utf8' }).map((name) => `${place}/${name}`)
    : [place]
  return new Map(
    paths
      .filter((path) => path.endsWith('.ts') && !isTest(path))
      .sort()
      .map((path) => [path, readFileSync(join(root, path), 'utf8')]),
  )
}

/** The test files of the module that contains `place`, or those selected by the options. */
function testsOf(build: string, place: string, { tests, without }: Options): readonly string[] {
  const moduleFolder = `src/${moduleOf(place.endsWith('.ts') ? place : `${place}/`)}/`
  const isNear = (path: string): boolean =>
    tests.length > 0
      ? tests.some((word) => path.includes(word))
      : !path.endsWith('.long.test.js') && path.startsWith(moduleFolder)
  return readdirSync(build, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.test.js') && isNear(path) && !without.some((word) => path.includes(word)))
    .sort()
    .map((path) => join(build, path))
}

/** Redirects the build's `node:test` imports to the collector, so that tests can be run one by one. */
function collectTests(build: string): void {
  const address = addressIn(build, 'mutate-node-test.js')
  for (const name of readdirSync(join(build, 'src'), { recursive: true, encoding: 'utf8' })) {
    if (!/\.(?:test|testkit)\.js$/.test(name)) continue
    const path = join(build, 'src', name)
    writeFileSync(path, readFileSync(path, 'utf8').replace(/'node:test'/, `'${address}'`))
  }
}

const addressIn = (build: string, name: string): string => pathToFileURL(join(build, 'test', 'mutation', name)).href

/** Picks mutations under `place` and compiles them into the build, numbered from `first`. */
async function prepare(
  build: string,
  place: string,
  first: number,
  { seed, count }: Options,
): Promise<readonly Numbered[]> {
  const sources = sourcesOf(join(build, '..'), place)
  const all = [...sources].flatMap(([path, text]) => changesIn(path, text))
  const changes = nested(shuffled(all, seed), count).map((change, i) => ({ change, number: first + i }))
  const constants = constantsWith(sources, changes)
  const isTouched = (path: string, text: string): boolean =>
    changes.some(({ change }) => change.file === path) || [...constants.keys()].some((name) => text.includes(name))
  for (const [path, text] of sources) {
    if (!isTouched(path, text)) continue
    const own = changes.filter(({ change }) => change.file === path)
    const changed = withSwitches(path, text, own, constants, addressIn(build, 'mutate-switch.js'))
    writeFileSync(join(build, compiled(path)), await scriptOf(path, changed))
  }
  return changes
}

/** Times the tests on unmutated code, and reports those that fail. */
async function measure(runs: Runs, build: string): Promise<readonly Measured[]> {
  const measured: Measured[] = []
  await runs.measure((test) => {
    if (test.trouble === undefined) measured.push(test)
    else
      say(
        `“${test.name}” in ${relative(build, test.file)} is left out, because it fails without any change: ${test.trouble}`,
      )
  })
  const busyMs = measured.reduce((sum, test) => sum + test.busyMs, 0)
  say(`${measured.length} tests take ${seconds(busyMs)} of CPU time`)
  for (const { file, name, busyMs: took } of measured.filter((test) => test.busyMs > SLOW_MS))
    say(`  ${seconds(took)}: ${relative(build, file)}: ${name}`)
  return measured.sort((one, other) => one.busyMs - other.busyMs)
}

function show({ change, tests }: Unnoticed): string {
  const { kind, file, line, text, instead } = change
  const files = new Set(tests.map((test) => basename(test.file, '.test.js')))
  const by = tests.length === 0 ? 'no test runs this line' : `passes ${tests.length} tests in ${[...files].join(', ')}`
  const lines = (sign: string, code: string): string => code.replace(/^/gm, `  ${sign} `)
  return `${file}:${line} ${kind}; ${by}\n${lines('-', text)}\n${lines('+', instead)}\n`
}

/** Tries the mutations and yields the survivors. `most` is the time budget for each, in seconds. */
async function* attempt(
  runs: Runs,
  build: string,
  changes: readonly Numbered[],
  most: number,
): AsyncGenerator<Unnoticed> {
  const tests = await measure(runs, build)
  for (const [i, drawn] of changes.entries()) {
    const { change, number } = drawn
    const reaching = tests.filter(({ reached }) => reached.includes(number))
    const isStatic = reaching.length === 0 && runs.reachedByLoading().includes(number)
    let leftMs = most * 1_000
    const near = (isStatic ? tests : reaching).filter(({ busyMs }) => (leftMs -= busyMs) > 0)
    const by = near.length === 0 ? undefined : await runs.attempt(number, near, isStatic)
    if (by === undefined) yield { ...drawn, tests: near }
    say(
      by === undefined
        ? `${i + 1} survived: ${show({ ...drawn, tests: near })}`
        : `${i + 1} ${change.file}:${change.line} ${change.kind}: ${basename(by.file, '.js')}: ${by.name}`,
    )
  }
}

async function mutate(options: Options): Promise<void> {
  const empty = options.places.find((place) => sourcesOf(ROOT, place).size === 0)
  if (empty !== undefined) return fail(`there is nothing to change in ${empty}`)
  const { folder, remove } = openCopy(ROOT, true)
  process.on('exit', remove)
  const build = join(folder, 'dist')
  collectTests(build)
  const worker = new URL(addressIn(build, 'mutate-worker.js'))
  const survivors: Survivor[] = []
  const counts = new Map<string, number>()
  // Ctrl-C prints the survivors found so far.
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    process.on(signal, () => {
      list(survivors, counts)
      process.exit(130)
    })
  let first = 0
  for (const place of options.places) {
    say(`${place}:`)
    // Mutation numbers are never reused, because one module's tests also run other modules' mutated code.
    const changes = await prepare(build, place, first, options)
    first += changes.length
    const runs = openRuns(worker, testsOf(build, place, options), join(folder, 'scratch'))
    for await (const survivor of attempt(runs, build, changes, options.seconds)) survivors.push({ ...survivor, place })
    runs.end()
    counts.set(place, changes.length)
  }
  list(compilable(survivors), counts)
}

/** Drops survivors that the type checker would reject. */
function compilable(survivors: readonly Survivor[]): readonly Survivor[] {
  if (survivors.length === 0) return []
  const named = survivors.map((survivor, i) => ({ survivor, name: `m${i}`, edits: [survivor.change.edit] }))
  const workshop = openMutantBuilder(ROOT, named, false)
  workshop.remove()
  return named
    .filter(({ name }) => !workshop.complaints.some((line) => line.includes(`.mutant-${name}.ts`)))
    .map(({ survivor }) => survivor)
}

/** Prints the survivors: coarsest kind first, then those covered by the most tests. */
function list(survivors: readonly Survivor[], counts: ReadonlyMap<string, number>): void {
  const sorted = [...survivors].sort(
    (one, other) =>
      KINDS.indexOf(one.change.kind) - KINDS.indexOf(other.change.kind) || other.tests.length - one.tests.length,
  )
  console.log(`\n${sorted.map(show).join('\n')}`)
  for (const [place, count] of counts)
    console.log(
      `${place}: ${sorted.filter((survivor) => survivor.place === place).length} of ${count} mutations survived.`,
    )
}

function fail(why: string): void {
  say(why)
  process.exitCode = 2
}

const options = optionsOf()
if (options === undefined) fail(USAGE)
else await mutate(options)
