/**
 * `npm run chaos:soak -- --minutes 90` runs five servers, each on a host of its own, with TLS and users. Three are
 * embedded in applications. They start as the previous release and are upgraded under a load of every feature, with a
 * fault every half minute, redeploys, undos and backups. At the end a backup is restored into a new cluster and compared.
 *
 * It writes report.html, samples.json and the servers' logs to `--out`, and exits with 1 if a history fails its checker,
 * a server crashes or does not recover, a resource grows after the warm-up, a case of `coverage.ts` is never reached, or
 * the restore differs. Ctrl-C ends the load early and continues with the restore; a second one exits at once.
 */
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { withWorld } from '../../../src/cli/client-session.ts'
import { serverName } from '../../../src/lab/real/command-lines.ts'
import { openHosts } from '../../../src/lab/real/hosts.ts'
import { isIsolated, runIsolated, whyNoHosts } from '../../../src/lab/real/isolation.ts'
import { createTimeline } from '../../../src/lab/real/recorder.ts'
import type { InjectedFault } from '../../../src/lab/real/report.ts'
import { buildOlder, missing, type Release, RELEASES } from '../../compatibility/releases/older.testkit.ts'
import { createTestCa } from '../../support/certificates.testkit.ts'
import { CLIENT_CHURN, fillSessions } from './client-churn.ts'
import { createCluster, type Site, type SoakCluster } from './cluster.ts'
import { readCoverage } from './coverage.ts'
import { populate, restoreAndCompare } from './data.ts'
import { BULLMQ, SCHEDULED, WORKERS } from './job-workloads.ts'
import { injectFaults, takeBackups } from './operations.ts'
import { BUCKET_CLIENT } from './packed-objects.ts'
import { renderSoak, type SoakReport } from './report.ts'
import { checkGrowth, sample, type Sample, SPARED_SERVER, WARM_UP_MS } from './resources.ts'
import { CRDTS, CROSS_SHARD, OBJECTS, SHARDS, VERSIONS } from './space-workloads.ts'
import { COUNTERS, ELECTIONS, KEYS, LOCKS, QUEUES, RATE_LIMITS, UNDOS } from './strong-workloads.ts'
import { runWindows, type Soak } from './windows.ts'

const SERVERS = 5
/** With the spared server, so that a leak in its application's workers shows too. */
const EMBEDDED = [SPARED_SERVER, 2, 3]
const WORKLOADS = [
  KEYS,
  LOCKS,
  ELECTIONS,
  QUEUES,
  WORKERS,
  SCHEDULED,
  BULLMQ,
  RATE_LIMITS,
  COUNTERS,
  UNDOS,
  SHARDS,
  CROSS_SHARD,
  CRDTS,
  OBJECTS,
  VERSIONS,
  BUCKET_CLIENT,
  CLIENT_CHURN,
]
const PREVIOUS = RELEASES.at(-1) as Release
const SAMPLE_INTERVAL_MS = 10_000
const REPORT_INTERVAL_MS = 60_000
/** How long the last checks and the restore may take, after which the run fails as hung. */
const END_LIMIT_MS = 900_000
const MAX_MINUTES = 10_080

type Options = { readonly durationMs: number; readonly seed: number; readonly out: string }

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
  const { values } = parseArgs({ options: { minutes: option('90'), seed: option('1'), out: option('skein-soak') } })
  const [minutes, seed] = [Number(values.minutes), Number(values.seed)]
  if (!(minutes >= 1 && minutes <= MAX_MINUTES))
    exitWith(`--minutes must be from 1 to ${MAX_MINUTES}, not "${values.minutes}"`)
  if (!Number.isSafeInteger(seed) || seed < 0) exitWith(`--seed must be a whole number, not "${values.seed}"`)
  return { durationMs: minutes * 60_000, seed, out: resolve(values.out) }
}

/** Returns whether the run has passed. */
async function runSoak(site: Site, directory: string, { durationMs, seed, out }: Options): Promise<boolean> {
  const cluster = createCluster(site, join(directory, 'original'), 'original', EMBEDDED)
  const fresh = createCluster(site, join(directory, 'restored'), 'restored')
  const previous = buildOlder(PREVIOUS.commit)
  for (const [i, server] of cluster.processes.entries()) server.start(cluster.commandOf(i, previous))
  await cluster.awaitHealthy()
  // A run that ends within the warm-up checks no growth.
  if (durationMs > WARM_UP_MS) await fillSessions(cluster)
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
    ...signers,
    seed,
    out,
    timeline,
    tallies: new Map(),
    ending: ending.signal,
    isUpgraded: false,
    log,
    fail,
  }
  const finish = (): boolean => {
    for (const one of [cluster, fresh]) collect(soak, one)
    for (const problem of checkGrowth(findings.samples) ?? []) fail(problem)
    // A short run has too few faults, and ends before a blob is reclaimed.
    if ((findings.samples.at(-1)?.atMs ?? 0) > WARM_UP_MS)
      for (const [name, count] of readCoverage(cluster.directory)) if (count === 0) fail(`unreached: no ${name}`)
    const hasPassed = findings.problems.length === 0
    for (const line of writeReport(soak, findings, hasPassed ? 'passed' : 'failed')) console.log(line)
    console.log([...findings.problems, `${hasPassed ? 'passed' : 'failed'}: ${join(out, 'report.html')}`].join('\n'))
    return hasPassed
  }
  const hang = (): void => {
    fail(`the run has not ended ${END_LIMIT_MS / 60_000} minutes after its load`)
    finish()
    process.exit(1)
  }
  ending.signal.addEventListener('abort', () => setTimeout(hang, END_LIMIT_MS))
  setTimeout(() => ending.abort(), durationMs)
  onSignal = () => (ending.signal.aborted ? process.exit(1) : ending.abort())
  const target = join(directory, 'backups')
  const attempt = async (step: Promise<void>): Promise<void> => step.catch((error: Error) => fail(error.message))
  const stopObserving = observe(soak, findings)
  await Promise.all([
    attempt(injectFaults(soak, site.hosts, durationMs, findings.events)),
    attempt(takeBackups(soak, target, durationMs)),
    ...WORKLOADS.map(async (workload) => runWindows(soak, workload)),
  ])
  stopObserving()
  await attempt(restoreAndCompare(soak, target, fresh))
  await Promise.all([cluster.stop(), fresh.stop()])
  return finish()
}

/** Samples the servers and keeps the report current. Returns a function that stops both. */
function observe(soak: Soak, findings: Findings): () => void {
  const { cluster, timeline, ending } = soak
  const takeSamples = (): void => {
    if (ending.aborted) return
    const atMs = timeline.nowMs()
    findings.samples.push(...cluster.processes.flatMap(({ pid }, i) => sample(cluster.directory, i, pid, atMs) ?? []))
  }
  takeSamples()
  const timers = [
    setInterval(takeSamples, SAMPLE_INTERVAL_MS),
    setInterval(() => writeReport(soak, findings, 'running'), REPORT_INTERVAL_MS),
  ]
  return () => timers.forEach(clearInterval)
}

/** Saves the servers' logs, and fails the run for each crash. */
function collect(soak: Soak, { directory, processes }: SoakCluster): void {
  for (const [i, { crashes, stderrTail }] of processes.entries()) {
    const name = `${directory === soak.cluster.directory ? '' : 'restored-'}${serverName(i)}`
    const log = join(directory, serverName(i), 'server.log')
    if (existsSync(log)) copyFileSync(log, join(soak.out, `${name}.log`))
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
  const faults = findings.events.filter(({ kind }) => kind !== 'upgrade').length
  const windows = [...tallies.values()].reduce((sum, tally) => sum + tally.windows, 0)
  const growth = checkGrowth(findings.samples)
  const summary = [
    `${(endMs / 60_000).toFixed(1)} minutes, seed ${seed}, ${SERVERS} hosts, upgraded from ${PREVIOUS.version}, Node.js ${process.versions.node}: ${faults} faults, ${windows} histories checked.`,
    `${ok} operations succeeded (${((100 * ok) / Math.max(1, ok + fail + info)).toFixed(2)}%), ${fail} were refused, and ${info} had an unknown outcome.`,
    `Reached: ${Array.from(readCoverage(cluster.directory), ([name, count]) => `${count} ${name}`).join(', ')}.`,
    growth === undefined
      ? 'Growth was not checked: the run is too short.'
      : `${growth.length === 0 ? 'No' : 'A'} resource grew after the warm-up.`,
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
const hosts = await openHosts(SERVERS)
const authority = createTestCa({ after: (cleanUp) => void process.once('exit', cleanUp as () => void) })
const certificate = authority.issue('server', {
  names: hosts.addresses.map((address) => `IP:${address}`).join(),
  days: 8,
})
const hasPassed = await withWorld(async (_, world) =>
  runSoak({ world, hosts, ca: authority.ca, certificate }, directory, options),
)
process.exit(hasPassed ? 0 : 1)
