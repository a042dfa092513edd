// Mutates, with Stryker, the pure code that decides whether data is kept, deleted or run twice, and prints the share of
// each file's mutants that its own quick tests kill. `npm run test:stryker -- intents` runs the files whose path contains
// one of the words, and `--survivors` lists what they miss. After adding tests, `--again` runs only the last run's
// survivors. SKEIN_TEST_CONCURRENCY sets how many mutants run at once.
//
// Stryker needs Node.js 22, and has over a hundred packages that CI never uses, so the first run installs it into .cache.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

process.chdir(fileURLToPath(new URL('..', import.meta.url)))

const VERSION = '10.1.1'
const HOME = `.cache/stryker/${VERSION}`
const PROGRAM = `${HOME}/node_modules/@stryker-mutator/core/bin/stryker.js`
/** A module that exits at the first failed test. */
const FAIL_FAST = `data:text/javascript,${encodeURIComponent(
  'import { afterEach } from "node:test"; afterEach((t) => t.error && process.exit(1))',
)}`

const RAFT = [
  'transcripts',
  'paper',
  'dissertation',
  'rejections',
  'heartbeats',
  'leader-lost',
  'lazy-replication',
  'snapshot-sending',
]

/** For each folder, its files and their tests there. The bundler decides the order in which they run. */
const TARGETS = {
  'src/raft': { election: ['election'], replication: ['replication', 'heartbeats'], commit: ['commit', ...RAFT] },
  'src/replication/replica/spaces': { intents: ['intents'] },
  'src/cluster/member/members': {
    lineage: ['lineage'],
    'lost-disk': ['lost-disk-decisions'],
    readiness: ['readiness'],
  },
  'src/cluster/member/users': { tokens: ['tokens'] },
  'src/cluster/placement': { risk: ['risk'] },
  'src/server': { 'backfill-state': ['backfill-state'] },
  'src/client/rpc': { 'cluster-choice': ['cluster-choice'] },
  'src/client/keys': { coalescing: ['coalescing-batches'] },
  'src/client/bullmq': { 'call-order': ['call-order'], 'group-commit': ['group-commit'] },
  'src/client/offline': { batches: ['outbox'], 'retained-writes': ['outbox'], 'commit-queue': ['commit-queue'] },
  'src/cluster/spaces/sharding': { resolver: ['resolver'] },
  'src/replication/replica/proposals': { 'dedup-window': ['dedup-window'], sessions: ['sessions', 'session-bodies'] },
  'src/storage/mvcc/queue': {
    dequeue: ['dequeue', 'dequeue-limits', 'dequeue-effects'],
    segments: ['segments'],
    'held-batches': ['held-batches'],
    'take-plan': ['take-plan'],
    'start-rate': ['take-plan'],
    'group-index': ['group-index'],
  },
  'src/client/queue': { 'job-metadata': ['job-metadata'] },
  'src/client/queue/commit': { 'group-commit': ['group-commit'] },
  'src/client/queue/worker': { attempt: ['attempt'] },
  'src/client/queue/steps': { run: ['run'] },
  'src/client/queue/producer': { 'push-plan': ['push-plan'] },
  'src/objects/s3/packs': { packer: ['packer'], sweep: ['sweep'] },
  'src/ops/backup': { retention: ['retention', 'prune'] },
  'src/ops/restore': { plan: ['plan'] },
}

function fail(message) {
  console.error(message)
  process.exit(1)
}

function run(program, words) {
  const { status, error, stdout, stderr } = spawnSync(program, words, { encoding: 'utf8', maxBuffer: 2 ** 28 })
  if (status !== 0) fail(`${program} ${words.join(' ')} has failed: ${error?.message ?? stdout + stderr}`)
}

function install() {
  mkdirSync(HOME, { recursive: true })
  writeFileSync(`${HOME}/package.json`, '{ "private": true }\n')
  run('npm', ['install', '--prefix', HOME, '--ignore-scripts', '--no-audit', `@stryker-mutator/core@${VERSION}`])
}

const isKilled = ({ status }) => status === 'Killed' || status === 'Timeout'
const reportOf = (file) => `${HOME}/${file.replaceAll('/', '-')}.mutants.json`
// Stryker counts columns from 1 in its report, but from 0 in a range.
const rangeOf = ({ location: { start, end } }) => `${start.line}:${start.column - 1}-${end.line}:${end.column - 1}`
const idOf = (mutant) => `${rangeOf(mutant)} ${mutant.replacement}`

/** Returns the mutants within these ranges of the file, as in Stryker's JSON report. */
function mutate({ file, tests }, ranges) {
  const name = `${HOME}/${file.replaceAll('/', '-')}`
  // Loading modules takes longer than most tests, so they run as one bundle. It lies where compiled tests find their data.
  const bundle = `dist/${dirname(file)}/tests.mjs`
  const entries = [...tests.slice(0, -1).map((test) => `--inject:./${test}`), tests.at(-1)].join(' ')
  const options = {
    testRunner: 'command',
    buildCommand: `esbuild ${entries} --bundle --format=esm --platform=node --packages=external --ignore-annotations --outfile=${bundle}`,
    commandRunner: { command: `"${process.execPath}" "--import=${FAIL_FAST}" ${bundle}` },
    mutate: ranges,
    ignorePatterns: ['/*', '!/src', '!/test', '!/package.json'],
    tsconfigFile: 'none',
    disableTypeChecks: false,
    // Stryker would look for plugins in the project's node_modules.
    plugins: [],
    concurrency: Number(process.env.SKEIN_TEST_CONCURRENCY ?? availableParallelism()),
    // A timeout counts as a kill, so a busy machine must not cause one.
    timeoutFactor: 3,
    timeoutMS: 10_000,
    tempDirName: `${name}.sandbox`,
    reporters: ['json'],
    jsonReporter: { fileName: `${name}.json` },
  }
  writeFileSync(`${name}.config.json`, JSON.stringify(options))
  rmSync(`${name}.json`, { force: true })
  run(process.execPath, [PROGRAM, 'run', `${name}.config.json`])
  return JSON.parse(readFileSync(`${name}.json`, 'utf8')).files[file].mutants
}

/** Runs all mutants, or with `again` the survivors of the last run, unless the file has changed since. */
function score(target, again) {
  const { file } = target
  const source = readFileSync(file, 'utf8')
  const last = again && existsSync(reportOf(file)) ? JSON.parse(readFileSync(reportOf(file), 'utf8')) : undefined
  const known = last?.source === source ? last.mutants : undefined
  const ranges = known?.filter((mutant) => !isKilled(mutant)).map((mutant) => `${file}:${rangeOf(mutant)}`) ?? [file]
  const tried = ranges.length === 0 ? [] : mutate(target, ranges)
  const byId = new Map(tried.map((mutant) => [idOf(mutant), mutant]))
  const mutants = known?.map((mutant) => byId.get(idOf(mutant)) ?? mutant) ?? tried
  writeFileSync(reportOf(file), JSON.stringify({ source, mutants }))
  return mutants
}

const options = { survivors: { type: 'boolean' }, again: { type: 'boolean' } }
const { values, positionals } = parseArgs({ options, strict: false })
if (Object.entries(values).some(([name, value]) => !Object.hasOwn(options, name) || value !== true))
  fail('usage: npm run test:stryker -- [PART OF A PATH]... [--survivors] [--again]')
const all = Object.entries(TARGETS).flatMap(([folder, files]) =>
  Object.entries(files).map(([name, tests]) => ({
    file: `${folder}/${name}.ts`,
    tests: tests.map((test) => `${folder}/${test}.test.ts`),
  })),
)
const moved = all.flatMap(({ file, tests }) => [file].concat(tests)).find((path) => !existsSync(path))
if (moved !== undefined) fail(`${moved} does not exist: update scripts/stryker.mjs`)
const chosen = all.filter(({ file }) => positionals.length === 0 || positionals.some((word) => file.includes(word)))
if (chosen.length === 0) fail(`no file matches ${positionals.join(' ')}:\n${all.map(({ file }) => file).join('\n')}`)
if (Number.parseInt(process.versions.node, 10) < 22)
  fail(`Stryker does not run on Node.js ${process.versions.node}: use 22 or later`)
if (!existsSync(PROGRAM)) install()
process.env.NODE_COMPILE_CACHE ??= `${process.cwd()}/${HOME}/compiled`

for (const target of chosen) {
  const mutants = score(target, values.again === true)
  const survivors = mutants.filter((mutant) => !isKilled(mutant))
  const killed = mutants.length - survivors.length
  console.log(
    `${String(Math.floor((100 * killed) / mutants.length)).padStart(3)} %  ${killed} of ${mutants.length}  ${target.file}`,
  )
  if (values.survivors !== true) continue
  for (const { location, replacement } of survivors.toSorted((a, b) => a.location.start.line - b.location.start.line))
    console.log(
      `       ${location.start.line}:${location.start.column} → ${replacement.replaceAll(/\s+/g, ' ').slice(0, 100)}`,
    )
}
