/**
 * `npm run chaos:soak -- --features cluster --minutes 60` runs servers and applications that embed one, each on a host
 * of its own, with TLS and users. They start as the previous release and are upgraded under the load of the features
 * (`feature-sets.ts`), with a fault every half minute, redeploys and backups. At the end a backup is restored into a new
 * cluster and compared.
 *
 * It writes report.html, samples.json and the servers' logs to `--out`, and exits with 1 if a history fails its checker,
 * a server crashes or does not recover, a resource grows after the warm-up, a feature never reaches its cases, or
 * the restore differs. Ctrl-C ends the load early and continues with the restore; a second one exits at once.
 */
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { withWorld } from '../../../src/cli/client-session.ts'
import { serverName } from '../../../src/lab/real/command-lines.ts'
import { openHosts } from '../../../src/lab/real/hosts.ts'
import { isIsolated, runIsolated, whyNoHosts } from '../../../src/lab/real/isolation.ts'
import { createTimeline } from '../../../src/lab/real/recorder.ts'
import type { InjectedFault } from '../../../src/lab/real/report.ts'
import { ROOT } from '../../../src/lab/scenarios/mixed/users.ts'
import { buildOlder, missing, PREVIOUS } from '../../compatibility/releases/older.testkit.ts'
import { createTestCa } from '../../support/certificates.testkit.ts'
import { fillSessions } from './client-churn.ts'
import { applicationLogOf, type ClusterPlan, createCluster, type Site, type SoakCluster } from './cluster.ts'
import { type Case, readCoverage, recordCase } from './coverage.ts'
import { populate, restoreAndCompare } from './data.ts'
import { type Selection, selectFeatures } from './feature-sets.ts'
import type { FeatureRun } from './feature.ts'
import { shortDayMs } from './features/lifecycle.ts'
import { injectFaults, takeBackups } from './operations.ts'
import { renderSoak, type SoakReport } from './report.ts'
import { checkGrowth, describeWal, sample, type Sample, WARM_UP_MS, withoutFreePages } from './resources.ts'
import { runWindows, type Soak } from './windows.ts'

const SAMPLE_INTERVAL_MS = 10_000
const REPORT_INTERVAL_MS = 60_000
/** How long the last procedures, the last checks and the restore may take, after which the run fails as hung. */
const END_LIMIT_MS = 1_200_000
const MAX_MINUTES = 10_080

type Options = Selection & { readonly durationMs: number; readonly seed: number; readonly out: string }

/** What a run has observed so far. */
type Findings = {
  readonly problems: string[]
  readonly events: InjectedFault[]
  readonly samples: Sample[]
}

function exitWith(message: string): never {
  console.error(message)
  process.exit(3)
}

function parseOptions(): Options {
  const option = (value: string): { type: 'string'; default: string } => ({ type: 'string', default: value })
  const { values } = parseArgs({
    options: { features: option('core'), minutes: option('90'), seed: option('1'), out: option('skein-soak') },
  })
  const [minutes, seed] = [Number(values.minutes), Number(values.seed)]
  if (!(minutes >= 1 && minutes <= MAX_MINUTES))
    exitWith(`--minutes must be from 1 to ${MAX_MINUTES}, not "${values.minutes}"`)
  if (!Number.isSafeInteger(seed) || seed < 0) exitWith(`--seed must be a whole number, not "${values.seed}"`)
  const selection = selectFeatures(values.features)
  if (typeof selection === 'string') exitWith(`--features: ${selection}`)
  return { ...selection, durationMs: minutes * 60_000, seed, out: resolve(values.out) }
}

const planOf = ({ features, layout, durationMs }: Options): ClusterPlan => ({
  layout,
  hasZones: features.some(({ needsZones }) => needsZones),
  hasArchive: features.some(({ needsArchive }) => needsArchive),
  dayMs: features.some(({ needsShortDays }) => needsShortDays) ? shortDayMs(durationMs) : undefined,
  workers: features.flatMap(({ workers }) => workers ?? []),
})

function casesOf({ features }: Options, withRare: boolean): readonly Case[] {
  const common = features.flatMap(({ cases = [] }) => cases)
  const rare = features.flatMap(({ rareCases = [] }) => rareCases)
  return withRare ? [...common, ...rare, 'stops that kept the quorum'] : common
}

/** Returns whether the run has passed. */
async function runSoak(site: Site, directory: string): Promise<boolean> {
  const { durationMs, seed, out, layout } = options
  const plan = planOf(options)
  const cluster = createCluster(site, join(directory, 'original'), 'original', plan)
  const createEmpty = (name: string): SoakCluster =>
    createCluster(site, join(directory, name), name, { ...plan, layout: { ...layout, embedded: [] } })
  const [fresh, third] = [createEmpty('restored'), createEmpty('third')]
  await cluster.start({ cli: buildOlder(PREVIOUS.commit) })
  // A run that ends within the warm-up checks no growth.
  if (durationMs > WARM_UP_MS && options.names.includes('churn')) await fillSessions(cluster)
  const signers = await populate(cluster)
  const ending = new AbortController()
  const timeline = createTimeline(durationMs)
  const findings: Findings = { problems: [], events: [], samples: [] }
  const log = (line: string): void =>
    console.error(`${(timeline.nowMs() / 60_000).toFixed(2).padStart(6)} min  ${line}`)
  const fail = (problem: string): void => {
    findings.problems.push(problem)
    log(`FAILED: ${problem}`)
  }
  const soak: Soak = {
    cluster,
    root: cluster.connect(ROOT),
    ...signers,
    seed,
    out,
    timeline,
    tallies: new Map(),
    ending: ending.signal,
    isUpgraded: false,
    reached: (name, times) => recordCase(cluster.directory, name, times),
    log,
    fail,
  }
  const abandon = (reason: string): void => {
    fail(reason)
    conclude(soak, [fresh, third], findings)
    process.exit(1)
  }
  setTimeout(
    abandon,
    durationMs + END_LIMIT_MS,
    `the run has not ended ${END_LIMIT_MS / 60_000} minutes after its time`,
  )
  onSignal = () => (ending.signal.aborted ? abandon('the run was interrupted') : ending.abort())
  const target = join(directory, 'backups')
  const attempt = async (step?: Promise<void>): Promise<void> => step?.catch((error: Error) => fail(error.message))
  const runs = await Promise.all(options.features.map(async (feature) => feature.start(soak)))
  const forEachRun = async (hook: (run: FeatureRun) => Promise<void> | undefined): Promise<void> =>
    void (await Promise.all(runs.map(async (run) => attempt(hook(run)))))
  const procedures = runs.flatMap((run) => run.procedures ?? [])
  const stopObserving = observe(soak, findings)
  await Promise.all([
    attempt(injectFaults(soak, procedures, durationMs, findings.events)).then(() => ending.abort()),
    attempt(takeBackups(soak, target, durationMs)),
    ...runs.flatMap(({ workloads = [] }) => workloads).map(async (workload) => runWindows(soak, workload)),
  ])
  stopObserving()
  log('the load has ended')
  await forEachRun((run) => run.afterLoad?.())
  soak.root.close()
  const restored = restoreAndCompare(soak, target, fresh, async () => {
    await forEachRun((run) => run.afterBackup?.())
    await forEachRun((run) => run.beforeLoss?.())
  })
  await attempt(restored.then(async () => forEachRun((run) => run.afterRestore?.(fresh))))
  await Promise.all([cluster.stop(), fresh.stop()])
  await forEachRun((run) => run.withEmptyCluster?.(third))
  await third.stop()
  return conclude(soak, [fresh, third], findings)
}

/** Makes the checks of the whole run, and prints the verdict. Returns whether the run has passed. */
function conclude(soak: Soak, restored: readonly SoakCluster[], findings: Findings): boolean {
  const { cluster, out } = soak
  for (const one of [cluster, ...restored]) collect(soak, one)
  for (const problem of checkGrowth(findings.samples, cluster.layout) ?? []) soak.fail(problem)
  const isLong = (findings.samples.at(-1)?.atMs ?? 0) > WARM_UP_MS
  for (const [name, count] of readCoverage(cluster.directory, casesOf(options, isLong)))
    if (count === 0) soak.fail(`unreached: no ${name}`)
  const verdict = findings.problems.length === 0 ? 'passed' : 'failed'
  const summary = writeReport(soak, findings, verdict)
  console.log([...summary, ...findings.problems, `${verdict}: ${join(out, 'report.html')}`].join('\n'))
  return verdict === 'passed'
}

/** Samples the servers and keeps the report current. Returns a function that stops both. */
function observe(soak: Soak, findings: Findings): () => void {
  const { cluster, timeline, ending } = soak
  const sampleServer = async (endpoint: string, server: number): Promise<void> => {
    const status = await soak.root.status(endpoint).catch(() => undefined)
    if (status === undefined || ending.aborted) return
    const found = sample(cluster.directory, server, cluster.processes[server]?.pid, timeline.nowMs())
    if (found !== undefined) findings.samples.push(withoutFreePages(found, status))
  }
  const takeSamples = (): void => {
    if (!ending.aborted) for (const [server, address] of cluster.addresses.entries()) void sampleServer(address, server)
  }
  takeSamples()
  const timers = [
    setInterval(takeSamples, SAMPLE_INTERVAL_MS),
    setInterval(() => writeReport(soak, findings, 'running'), REPORT_INTERVAL_MS),
  ]
  return () => timers.forEach(clearInterval)
}

/** Saves the servers' logs, and fails the run for each crash. */
function collect(soak: Soak, { directory, hosts, processes }: SoakCluster): void {
  for (const i of hosts.addresses.keys()) {
    const { crashes = [], stderrTail = '' } = processes[i] ?? {}
    const name = `${directory === soak.cluster.directory ? '' : `${basename(directory)}-`}${serverName(i)}`
    const log = [applicationLogOf(directory, i), join(directory, serverName(i), 'server.log')].find(existsSync)
    if (log !== undefined) copyFileSync(log, join(soak.out, `${name}.log`))
    if (crashes.length > 0) soak.fail(`${name} exited unexpectedly with ${crashes.join(', ')}: ${stderrTail.trim()}`)
  }
}

/** Returns the report's summary. */
function writeReport(
  { cluster, seed, out, timeline, tallies }: Soak,
  findings: Findings,
  verdict: SoakReport['verdict'],
): readonly string[] {
  const { ok, fail, info } = timeline.counts
  const endMs = timeline.buckets.length * timeline.bucketMs
  const faults = findings.events.filter(({ kind }) => kind !== 'upgrade' && kind !== 'procedure').length
  const windows = [...tallies.values()].reduce((sum, tally) => sum + tally.windows, 0)
  const growth = checkGrowth(findings.samples, cluster.layout)
  const summary = [
    `Features: ${options.names.join(', ')}.`,
    `${(endMs / 60_000).toFixed(1)} minutes, seed ${seed}, ${cluster.layout.title}, upgraded from ${PREVIOUS.version}, Node.js ${process.versions.node}: ${faults} faults, ${windows} histories checked.`,
    `${ok} operations succeeded (${((100 * ok) / Math.max(1, ok + fail + info)).toFixed(2)}%), ${fail} were refused, and ${info} had an unknown outcome.`,
    `Reached: ${Array.from(readCoverage(cluster.directory, casesOf(options, true)), ([name, count]) => `${count} ${name}`).join(', ')}.`,
    growth === undefined
      ? 'Growth was not checked: the run is too short.'
      : `${growth.length === 0 ? 'No' : 'A'} resource grew after the warm-up.`,
    ...describeWal(findings.samples, cluster.layout),
  ]
  writeFileSync(join(out, 'report.html'), renderSoak({ ...findings, verdict, summary, endMs, timeline, tallies }))
  writeFileSync(join(out, 'samples.json'), JSON.stringify(findings.samples))
  return summary
}

let onSignal = (): void => process.exit(1)
const options = parseOptions()
if (!isIsolated()) {
  const refusal = whyNoHosts()
  if (refusal !== undefined) exitWith(`${refusal.message}\n${refusal.hint}`)
  const noHistory = missing(PREVIOUS.commit)
  if (noHistory !== false) exitWith(noHistory)
  process.exit(await runIsolated([...process.execArgv, ...process.argv.slice(1)], process))
}
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => onSignal())
mkdirSync(options.out, { recursive: true })
const directory = mkdtempSync(join(tmpdir(), 'skein-soak-'))
process.once('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 10 }))
// The last host is for the server that autoscaling adds.
const hosts = await openHosts(options.layout.servers + 1)
const authority = createTestCa({ after: (cleanUp) => void process.once('exit', cleanUp as () => void) })
const certificate = authority.issue('server', {
  names: hosts.addresses.map((address) => `IP:${address}`).join(),
  days: 8,
})
const hasPassed = await withWorld(async (_, world) =>
  runSoak({ world, hosts, ca: authority.ca, certificate }, directory),
)
process.exit(hasPassed ? 0 : 1)
