// Runs the compiled tests with node's test runner, as an explicit list, because Node 20 takes no globs. `--long` runs
// only the `*.long.test.ts` files. `npm test -- raft log` runs the files whose path contains one of the words,
// including long ones.
//
// `groups.mjs` groups files into shared processes, and `watch-tests.mjs` kills a process that hangs.
// SKEIN_TEST_CONCURRENCY sets how many run at once. The default exceeds the core count, because tests of real
// servers often wait for a timeout or a disk. Long simulations fill those waits, in a runner of their own.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { availableParallelism, getPriority, setPriority } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { group } from './groups.mjs'

const root = new URL('../dist', import.meta.url).pathname
const LONG = '--long'
const onlyLong = process.argv.includes(LONG)
const words = process.argv.slice(2).filter((word) => word !== LONG)
const files = readdirSync(root, { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.test.js'))
  .filter((file) =>
    words.length === 0 ? file.endsWith('.long.test.js') === onlyLong : words.some((word) => file.includes(word)),
  )
  .sort()
  .map((file) => join(root, file))
if (files.length === 0) {
  console.error(`no test file matches ${JSON.stringify(words)}`)
  process.exit(1)
}
// A process with many files may take long on a busy machine. `watch-tests.mjs` limits each single test.
const longestMs = 60 * 60_000
const concurrency = process.env.SKEIN_TEST_CONCURRENCY ?? String(availableParallelism() + 1)
// The CLI names itself by how it was invoked. Pin that name, however the tests are started.
const { npm_lifecycle_event: _, ...environment } = { ...process.env, SKEIN_COMMAND: 'skein' }
// Most tests are simulations. GC threads only get in the way when every core is busy.
const { V8_FLAGS } = await import(new URL('../dist/src/cli/lab/v8-tuning.js', import.meta.url).href)
const tuning = V8_FLAGS.length === 0 ? [] : [...V8_FLAGS, '--max-semi-space-size=64', '--single-threaded-gc']
const flags = [
  ...tuning,
  '--import',
  new URL('shift-seeds.mjs', import.meta.url).href,
  '--import',
  new URL('watch-tests.mjs', import.meta.url).href,
  '--import',
  new URL('test-times.mjs', import.meta.url).href,
  '--enable-source-maps',
  '--test',
  `--test-timeout=${longestMs}`,
  '--test-reporter=spec',
  '--test-reporter-destination=stdout',
  `--test-reporter=${new URL('failures.mjs', import.meta.url)}`,
  '--test-reporter-destination=stdout',
]

function startRunner(paths, atOnce, stdout) {
  const words = [...flags, `--test-concurrency=${atOnce}`, ...paths]
  const runner = spawn(process.execPath, words, { stdio: ['inherit', stdout, 'inherit'], env: environment })
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => runner.kill(signal))
  return runner
}

const hasPassed = async (runner) => (await once(runner, 'exit'))[0] === 0

/** Prints a runner's output by whole lines, and returns the closing ones of `failures.mjs`. */
async function relay(runner) {
  const summary = []
  for await (const line of createInterface({ input: runner.stdout })) {
    console.log(line)
    if (/^(?:failed|stderr|left behind): |^\d+ passed, /.test(line)) summary.push(line)
  }
  return summary
}

async function runBeside(simulations, others) {
  const runners = [startRunner(others, concurrency, 'pipe'), startRunner(simulations, availableParallelism(), 'pipe')]
  // A real server that is starved misses its timeouts. A simulation only takes longer.
  setPriority(runners[1].pid, Math.min(19, getPriority() + 5))
  const [verdicts, summaries] = await Promise.all([
    Promise.all(runners.map(hasPassed)),
    Promise.all(runners.map(relay)),
  ])
  console.log(['\nboth runners:', ...summaries.flat()].join('\n'))
  return verdicts.every(Boolean)
}

const { simulations, others } = group(files, root)
const usesTwoRunners = simulations.length > 0 && others.length > 0 && process.env.SKEIN_TEST_CONCURRENCY === undefined
const passed = usesTwoRunners
  ? await runBeside(simulations, others)
  : await hasPassed(startRunner([...simulations, ...others], concurrency, 'inherit'))
process.exitCode = passed ? 0 : 1
