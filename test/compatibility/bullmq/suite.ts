/**
 * Runs BullMQ's own tests, unchanged, on one Skein server. Exits with 1 after a failure that `known-failures.ts` does not explain.
 *
 *   node dist/test/compatibility/bullmq/suite.js CLONE [FILTER...]
 *
 * CLONE is a clone of taskforcesh/bullmq. Its tests are unpacked into $BULLMQ_SUITE, by default a temporary directory,
 * where `result.json` stays. Needs Node.js 22 or later.
 */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { serverProcesses } from '../../support/processes.testkit.ts'
import { reasonFor } from './known-failures.ts'

type Report = {
  readonly testResults: readonly {
    readonly name: string
    readonly assertionResults: readonly { readonly status: string; readonly location?: { readonly line: number } }[]
  }[]
  readonly numPassedTests: number
  readonly numFailedTests: number
}

/** BullMQ 6.2.0. */
const COMMIT = '352d3c72bf'
/** The files that are meant for every back end. */
const FILES =
  'bulk,clean,concurrency,deduplication,delay,events,flow,getters,job,job_cancellation,job_cancellation_advanced,job_scheduler,' +
  'job_scheduler_stress,lock_manager,metrics,obliterate,pause,queue,rate_limiter,stalled_jobs,telemetry_interface,worker'
const NEEDED =
  /^(?:vitest|sinon|ioredis|pg|redis|moment|rrule|progress|test-console|fast-glob|minimatch|ts-node|typescript|@types\/node)$/

const [clone, ...filters] = process.argv.slice(2)
const directory = process.env['BULLMQ_SUITE'] ?? join(tmpdir(), 'bullmq-suite')
const inSuite = (name: string): string => join(directory, name)

function unpack(from: string): void {
  mkdirSync(directory, { recursive: true })
  const paths = ['src', 'tests', 'scripts', 'package.json', 'tsconfig.json', 'tsconfig-cjs.json']
  execFileSync('git', ['-C', from, 'archive', '-o', inSuite('suite.tar'), COMMIT, ...paths])
  const options = { cwd: directory, env: { ...process.env, TS_NODE_TRANSPILE_ONLY: '1' } }
  execFileSync('tar', ['xf', 'suite.tar'], options)
  const manifest = JSON.parse(readFileSync(inSuite('package.json'), 'utf8')) as { devDependencies: object }
  const devDependencies = Object.fromEntries(
    Object.entries(manifest.devDependencies).filter(([name]) => NEEDED.test(name)),
  )
  writeFileSync(inSuite('package.json'), JSON.stringify({ ...manifest, devDependencies }))
  execFileSync('npm', ['install', '--silent', '--ignore-scripts', '--legacy-peer-deps'], options)
  for (const script of ['generate:raw:scripts', 'transform:commands'])
    execFileSync('npm', ['run', '--silent', script], options)
  writeFileSync(inSuite('.ready'), '')
}

/** The tests pass Redis connections, so they get inert ones, and the factory substitutes a Skein client. */
function configure(endpoints: readonly string[]): void {
  const entry = (name: string): string =>
    JSON.stringify(fileURLToPath(new URL(`../../../src/${name}.js`, import.meta.url)))
  const setup = `
    import { EventEmitter } from 'node:events'
    import { createRequire } from 'node:module'
    import { setDefaultBackendFactory } from './src'
    import { setConnectionFactory } from './tests/utils/connection-factory'
    const load = createRequire(${entry('bullmq')})
    const { createSkeinBackend } = load(${entry('bullmq')})
    const client = load(${entry('client')}).Skein.connect({ endpoints: ${JSON.stringify(endpoints)} })
    const nothing = async () => {}
    const inert = () => Object.assign(new EventEmitter(), { status: 'ready', options: {}, connect: nothing, disconnect: nothing, quit: nothing, duplicate: inert })
    setConnectionFactory(inert)
    // The suite's word for a back end other than Redis.
    process.env.BULLMQ_TEST_BACKEND = 'postgres'
    setDefaultBackendFactory((name, options, role) => createSkeinBackend(name, { ...options, connection: { client } }, role))`
  const test = {
    include: [`tests/{${FILES}}.test.ts`],
    setupFiles: ['./skein.setup.ts'],
    testTimeout: 10_000,
    hookTimeout: 10_000,
    includeTaskLocation: true,
    maxWorkers: 2,
  }
  writeFileSync(inSuite('skein.setup.ts'), setup)
  writeFileSync(inSuite('skein.config.mjs'), `export default ${JSON.stringify({ test })}`)
}

if (clone === undefined) throw new Error('usage: suite.js CLONE [FILTER...]')
if (!existsSync(inSuite('.ready'))) unpack(clone)
const servers = await serverProcesses(1)
try {
  await servers.startAll()
  configure(servers.endpoints)
  rmSync(inSuite('result.json'), { force: true })
  const reporters = ['--reporter', 'verbose', '--reporter', 'json', '--outputFile', 'result.json']
  const command = ['vitest', 'run', '--config', 'skein.config.mjs', ...reporters, ...filters]
  await once(spawn('npx', command, { cwd: directory, stdio: 'inherit' }), 'exit')
} finally {
  await servers.close()
}
const report = JSON.parse(readFileSync(inSuite('result.json'), 'utf8')) as Report
for (const { name, assertionResults: tests } of report.testResults) {
  console.log(basename(name), tests.filter(({ status }) => status === 'passed').length, 'of', tests.length)
  // A file that fails to load has no tests.
  if (tests.length === 0) process.exitCode = 1
  for (const { location } of tests.filter(({ status }) => status === 'failed')) {
    const reason = reasonFor(basename(name, '.test.ts'), location?.line ?? 0)
    console.log(`  line ${location?.line}: ${reason ?? 'UNEXPLAINED'}`)
    if (reason === undefined) process.exitCode = 1
  }
}
console.log(report.numPassedTests, 'passed,', report.numFailedTests, 'failed')
