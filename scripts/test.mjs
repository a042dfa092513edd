// Runs the compiled tests with node's test runner, as an explicit list, because Node 20 takes no globs. `--long` runs
// only the `*.long.test.ts` files. `npm test -- raft log` runs the files whose path contains one of the words,
// including long ones.
//
// `groups.mjs` groups files into shared processes, and `watch-tests.mjs` kills a process that hangs.
// SKEIN_TEST_CONCURRENCY sets how many run at once. The default exceeds the core count, because tests of real
// servers often wait for a timeout or a disk, and long ones most of all.
import { spawn } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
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
const spare = files.some((file) => file.endsWith('.long.test.js')) ? 2 : 1
const concurrency = process.env.SKEIN_TEST_CONCURRENCY ?? String(availableParallelism() + spare)
// The CLI names itself by how it was invoked. Pin that name, however the tests are started.
const { npm_lifecycle_event: _, ...environment } = { ...process.env, SKEIN_COMMAND: 'skein' }
// Most tests are simulations. GC threads only get in the way when every core is busy.
const { V8_FLAGS } = await import(new URL('../dist/src/cli/lab/v8-tuning.js', import.meta.url).href)
const tuning = V8_FLAGS.length === 0 ? [] : [...V8_FLAGS, '--max-semi-space-size=64', '--single-threaded-gc']
const child = spawn(
  process.execPath,
  [
    ...tuning,
    '--import',
    new URL('shift-seeds.mjs', import.meta.url).href,
    '--import',
    new URL('watch-tests.mjs', import.meta.url).href,
    '--import',
    new URL('test-times.mjs', import.meta.url).href,
    '--enable-source-maps',
    '--test',
    `--test-concurrency=${concurrency}`,
    `--test-timeout=${longestMs}`,
    '--test-reporter=spec',
    '--test-reporter-destination=stdout',
    `--test-reporter=${new URL('failures.mjs', import.meta.url)}`,
    '--test-reporter-destination=stdout',
    ...group(files, root),
  ],
  { stdio: 'inherit', env: environment },
)
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => child.kill(signal))
child.on('exit', (code, signal) => process.exit(signal ? 1 : (code ?? 1)))
