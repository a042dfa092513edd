/**
 * `npm run bench` compares Skein's puts and gets with etcd's, and with `--quick` does so in about a minute. `--smoke`
 * runs a benchmark with a tiny load, only to prove that it works. An argument selects another benchmark:
 * - `performance [SECTION...] [--write]`: the tables of docs/performance.md.
 * - `kubernetes`: CPU time and memory under a real kube-apiserver, against etcd. Also a section of `performance`.
 * - `mvcc [KEYS]`: the MVCC store alone.
 * - `operations [ROW...]`: restart, failover, memory, watchers, leases and more.
 * - `lab`: simulator speed.
 * - `lab scenarios [ROUNDS [NAME...]]`: simulation seeds per CPU hour.
 * - `lab-check [OPERATIONS]`: checker speed on long histories.
 * - `histogram`: the cost of an observation for /metrics.
 * - `counting [KEYS]`: counting keys, against etcd.
 * - `applications [JOBS [DIRECTORY]]`: queues, locks, sessions, rate limits and counters, against Redis and BullMQ,
 *   optionally with the servers built in DIRECTORY.
 * - `flow`: queues with default options and with ordered groups, against BullMQ on Redis and on PostgreSQL.
 * - `backlog [JOBS]`: job throughput and server memory with a million waiting jobs.
 * - `offline-sync`: offline sync, against tinybase and yjs.
 * - `objects [listing | others | loss] [NAMES]`: listings, the effect of S3 traffic on other writes, and repair time.
 * - `listings [NAMES]`: listings in a bucket of a million objects.
 * - `versions [COUNT]`: listings of a million versions or delete markers.
 * - `scaling [WRITES]`: throughput by server count.
 * - `large-cluster [SERVERS... | planner | real | load | growth] [--write]`: large simulated clusters, their planner, 40 real
 *   processes, a hot shard, autoscaling.
 * - `sharding [servers [COUNT...] | skein | redis | large [MIB] | scans]`: a sharded space, against Redis Cluster.
 * - `available [COUNTERS]`: an available space, against a strong one and Redis.
 * - `sites [latency | blackout | loss | load | snapshot]`: a link between two clusters, against its targets.
 * - `sizing [resources [WORD] | regions]`: memory, disk and descriptors of a server; elections on a slow network.
 * - `compare-build DIRECTORY [keys | queues]`: this version against the one built in DIRECTORY.
 */
import { benchApplications } from './applications/index.ts'
import { benchAvailable } from './available.ts'
import { benchBacklog } from './backlog.ts'
import { benchFlow } from './flow.ts'
import { benchCounting } from './counting.ts'
import { benchLargeCluster } from './large-cluster/index.ts'
import { benchOfflineSync } from './offline-sync/index.ts'
import { benchOtherBuild, benchPerformance } from './performance/index.ts'
import { benchObjects } from './objects/index.ts'
import { benchListings } from './objects/listings.ts'
import { benchVersions } from './objects/versions.ts'
import { benchHistogram } from './histogram.ts'
import { benchLab, benchScenarios } from './lab.ts'
import { benchLabCheck } from './lab-check.ts'
import { benchMvcc } from './mvcc.ts'
import { benchOperations } from './operations/index.ts'
import { SPACES } from './layouts.ts'
import { benchScaling, SIZES } from './scaling.ts'
import { benchSites } from './sites.ts'
import { benchSizing } from './sizing/index.ts'
import { benchSharding } from './sharding/index.ts'

/** Names that the manuals of earlier releases give. */
const FORMER_NAMES: ReadonlyMap<string, string> = new Map([
  ['figures', 'performance'],
  ['crowd', 'large-cluster'],
  ['devices', 'offline-sync'],
  ['files', 'objects'],
  ['wide', 'sharding'],
  ['beside', 'compare-build'],
])

const isSmoke = process.argv.includes('--smoke')
const effort = isSmoke ? 'smoke' : process.argv.includes('--quick') ? 'quick' : 'full'
const [name, count, ...more] = process.argv.slice(2).filter((argument) => !argument.startsWith('--'))
const what = FORMER_NAMES.get(name ?? '') ?? name
if (what === undefined) await benchPerformance(['keys'], effort, false)
else if (what === 'performance')
  await benchPerformance(count === undefined ? [] : [count, ...more], effort, process.argv.includes('--write'))
else if (what === 'kubernetes') await benchPerformance([what], effort, false)
else if (what === 'compare-build' && count !== undefined) await benchOtherBuild(count, more, effort)
else if (effort === 'quick') throw new Error(`${what} has no --quick; --smoke runs it with a tiny load`)
else if (what === 'mvcc') await benchMvcc(Number(count ?? 10_000_000))
else if (what === 'operations') await benchOperations(count === undefined ? [] : [count, ...more], isSmoke)
else if (what === 'histogram') benchHistogram()
else if (what === 'counting') await benchCounting(Number(count ?? 180_000))
else if (what === 'applications') await benchApplications(Number(count ?? 4_000), isSmoke, more[0])
else if (what === 'flow') await benchFlow(isSmoke)
else if (what === 'backlog') await benchBacklog(Number(count ?? (isSmoke ? 5_000 : 1_000_000)))
else if (what === 'available') await benchAvailable(Number(count ?? 1_000_000), isSmoke)
else if (what === 'sites') await benchSites(count === undefined ? [] : [count, ...more], isSmoke)
else if (what === 'sizing') await benchSizing(count, more[0] ?? '', isSmoke)
else if (what === 'offline-sync') await benchOfflineSync(isSmoke)
else if (what === 'objects') await benchObjects(count === undefined ? [] : [count, ...more], isSmoke)
else if (what === 'listings') await benchListings(Number(count ?? (isSmoke ? 20_000 : 1_000_000)))
else if (what === 'versions') await benchVersions(Number(count ?? (isSmoke ? 20_000 : 1_000_000)))
else if (what === 'scaling')
  await benchScaling(SPACES, isSmoke ? 1_200 : Number(count ?? 12_000), isSmoke ? SIZES.slice(0, 2) : SIZES)
else if (what === 'large-cluster')
  await benchLargeCluster(count === undefined ? [] : [count, ...more], isSmoke, process.argv.includes('--write'))
else if (what === 'sharding') await benchSharding(isSmoke, count, more.map(Number))
else if (what === 'lab' && count === 'scenarios') await benchScenarios(Number(more[0] ?? 1), more.slice(1))
else if (what === 'lab') await benchLab(isSmoke)
else if (what === 'lab-check') await benchLabCheck(Number(count ?? 1_000_000))
else throw new Error(`unknown benchmark ${what}: bench/main.ts lists them`)
