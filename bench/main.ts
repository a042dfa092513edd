/** `npm run bench`: runs the benchmark that the arguments select. `HELP` lists them. */
import { benchApi } from './api/index.ts'
import { benchApplications } from './applications/index.ts'
import { benchDeploys } from './archive/deploys.ts'
import { benchArchive } from './archive/index.ts'
import { benchBacklog } from './backlog.ts'
import { benchCapacity } from './capacity/index.ts'
import { benchCost } from './cost/index.ts'
import { benchFlow } from './flow.ts'
import { benchGrowth } from './growth/index.ts'
import { benchLargeCluster } from './large-cluster/index.ts'
import { benchOtherBuild, benchPerformance } from './performance/index.ts'
import { benchHistogram } from './histogram.ts'
import { benchIndexBuild } from './index-build.ts'
import { benchIndexes } from './indexes.ts'
import { benchLab, benchScenarios } from './lab.ts'
import { benchNetwork } from './network.ts'
import { benchOperations } from './operations/index.ts'
import { benchReads } from './reads.ts'
import { benchSites } from './sites.ts'
import { benchSearch } from './search/index.ts'
import { benchShardedIndexes } from './sharded-indexes.ts'
import { benchRecords } from './records.ts'
import { benchReports } from './reports/index.ts'
import { benchTables } from './tables.ts'
import { benchSizing } from './sizing/index.ts'
import { benchSleepers } from './steps/sleepers.ts'
import { benchSteps } from './steps/throughput.ts'
import { benchTransactions } from './transactions.ts'

const HELP = `usage: npm run bench -- [BENCHMARK] [--quick | --smoke]

Without a benchmark, compares Skein's puts and gets with etcd's, and with --quick does so in about a minute.
--smoke runs a benchmark with a tiny load, only to prove that it works.

performance [SECTION...] [--write]
    The tables of docs/performance.md.
api [TOUR...] [embedded | guest | network | command]... [--scale=F]
    CPU time of every guide's features through each interface, its growth with a tenfold input, and its ratio to a peer's.
    The peers need Node.js 24, Redis and PostgreSQL. --scale multiplies the inputs.
kubernetes
    CPU time and memory under a real kube-apiserver, against etcd. Also a section of performance.
network
    Latency, throughput and failover with delayed and dropped packets, against etcd.
operations [ROW...]
    Restart, failover, memory, watchers, leases and more.
lab
    Simulator speed.
lab scenarios [ROUNDS [NAME...]]
    Simulation seeds per CPU hour.
histogram
    The cost of an observation for /metrics.
applications [JOBS [DIRECTORY]]
    Queues, locks, sessions, rate limits and counters, against Redis and BullMQ, optionally with the servers built in DIRECTORY.
flow
    Queues with default options and with ordered groups, against BullMQ on Redis and on PostgreSQL.
cost [OPERATION...] [DIRECTORY...] [--instances=N] [--count=N] [--detail]
    JavaScript calls of one awaited get, put, transact, job, job-id, job-group or job-delay, embedded. --detail lists them.
    With the builds in DIRECTORY, its CPU time as a ratio to the first one's.
transactions
    Transaction functions on spread keys and on a hot key, against PostgreSQL's SERIALIZABLE.
indexes [RECORDS]
    CPU time of builds, writes, pages and counts with secondary indexes, against PostgreSQL's jsonb.
search [RECORDS]
    CPU time, bytes and relevance of text search, against SQLite's FTS5. Needs Node.js 24 and Debian's dict-gcide.
reads [RECORDS]
    Gets, pages, counts, searches and transaction functions of an opened store, against SQLite. Needs Node.js 24.
tables [RECORDS]
    CPU time of a table's loading, reports, lists and deletion, against SQLite. Needs Node.js 24.
records [RECORDS]
    CPU time and bytes of loads, builds of indexes and a tenant's deletion, embedded, against SQLite. Needs Node.js 24.
reports [large | wide | medium | small | million]... [--cache=MIB]
    CPU time of an opened table's reports, pages and counts, against SQLite and DuckDB. Needs Node.js 24.
sharded-indexes [RECORDS]
    CPU time of a page within one partition key, and of one across all, at 1 and 100 shards.
index-build [RECORDS]
    An index of a million records on three servers: elections, the slowest put, and a restart halfway.
growth [RECORDS]
    One instance with 150,000 indexed and migrated records grows to three: a newcomer's CPU time, against installing a snapshot.
steps
    Durable steps against DBOS on PostgreSQL. It installs DBOS from npm into a temporary directory.
sleepers [RUNS]
    Worker memory, and the speed of other jobs, with 100,000 sleeping runs.
archive [loss | throughput | replay | image]
    Continuous backup against Litestream with SQLite: the window of loss, requests, bytes, CPU time and restores.
deploys [COUNT]
    Deploys without a volume: lost writes, the time without writes, and the cost of waiting for the bucket.
backlog [JOBS]
    Job throughput and server memory with a million waiting jobs.
capacity [LOAD...] [--fraction=F[,F...]] [--scale-quotas] [--older=DIRECTORY]
    Maintenance of millions of objects, keys or jobs, and thousands of clients, against its aims.
    The load packs compares small objects with MinIO, and with the version built in DIRECTORY.
large-cluster [SERVERS... | planner | real | load | growth] [--write]
    Large simulated clusters, their planner, 40 real processes, a hot shard, autoscaling.
sites [latency | blackout | loss | load | snapshot]
    A link between two clusters, against its targets.
sizing [resources [WORD] | embedded | regions]
    Memory, disk and descriptors of a server; elections on a slow network.
compare-build DIRECTORY [keys | queues | objects | shards]
    This version against the one built in DIRECTORY.`

const isSmoke = process.argv.includes('--smoke')
const effort = isSmoke ? 'smoke' : process.argv.includes('--quick') ? 'quick' : 'full'
const [what, count, ...more] = process.argv.slice(2).filter((argument) => !argument.startsWith('--'))
const options = process.argv.slice(2).filter((argument) => argument.startsWith('--'))
// A misspelt option must not start a long benchmark.
const unknown = options.find((option) => !HELP.split(/[\s[\]=]/).includes(option.replace(/=.*/, '')))
if (options.includes('--help') || what === 'help' || process.argv.includes('-h')) console.log(HELP)
else if (unknown !== undefined) throw new Error(`unknown option ${unknown}: --help lists them`)
else if (what === undefined) await benchPerformance(['keys'], effort, false)
else if (what === 'performance')
  await benchPerformance(count === undefined ? [] : [count, ...more], effort, process.argv.includes('--write'))
else if (what === 'kubernetes') await benchPerformance([what], effort, false)
else if (what === 'compare-build' && count !== undefined) await benchOtherBuild(count, more, effort)
else if (effort === 'quick') throw new Error(`${what} has no --quick; --smoke runs it with a tiny load`)
else if (what === 'api') await benchApi(count === undefined ? [] : [count, ...more], options)
else if (what === 'operations') await benchOperations(count === undefined ? [] : [count, ...more], isSmoke)
else if (what === 'network') await benchNetwork(isSmoke)
else if (what === 'histogram') benchHistogram()
else if (what === 'applications') await benchApplications(Number(count ?? 4_000), isSmoke, more[0])
else if (what === 'flow') await benchFlow(isSmoke)
else if (what === 'cost') await benchCost(count === undefined ? [] : [count, ...more], options, isSmoke)
else if (what === 'transactions') await benchTransactions(isSmoke)
else if (what === 'indexes') await benchIndexes(Number(count ?? (isSmoke ? 1_000 : 100_000)), isSmoke)
else if (what === 'search') await benchSearch(Number(count ?? (isSmoke ? 500 : 22_000)), isSmoke)
else if (what === 'reads') await benchReads(Number(count ?? (isSmoke ? 1_000 : 20_000)), isSmoke)
else if (what === 'tables') await benchTables(Number(count ?? (isSmoke ? 1_000 : 100_000)))
else if (what === 'records') await benchRecords(Number(count ?? (isSmoke ? 500 : 20_000)))
else if (what === 'reports') await benchReports(count === undefined ? [] : [count, ...more], options, isSmoke)
else if (what === 'sharded-indexes') await benchShardedIndexes(Number(count ?? (isSmoke ? 1_000 : 50_000)), isSmoke)
else if (what === 'index-build') await benchIndexBuild(Number(count ?? (isSmoke ? 10_000 : 1_000_000)))
else if (what === 'growth') await benchGrowth(Number(count ?? (isSmoke ? 2_000 : 150_000)))
else if (what === 'steps') await benchSteps(isSmoke)
else if (what === 'sleepers') await benchSleepers(Number(count ?? (isSmoke ? 1_000 : 100_000)), isSmoke)
else if (what === 'archive') await benchArchive(count === undefined ? [] : [count, ...more], isSmoke)
else if (what === 'deploys') await benchDeploys(Number(count ?? (isSmoke ? 3 : 100)), isSmoke)
else if (what === 'backlog') await benchBacklog(Number(count ?? (isSmoke ? 5_000 : 1_000_000)))
else if (what === 'capacity') await benchCapacity(count === undefined ? [] : [count, ...more], options)
else if (what === 'sites') await benchSites(count === undefined ? [] : [count, ...more], isSmoke)
else if (what === 'sizing') await benchSizing(count, more[0] ?? '', isSmoke)
else if (what === 'large-cluster')
  await benchLargeCluster(count === undefined ? [] : [count, ...more], isSmoke, process.argv.includes('--write'))
else if (what === 'lab' && count === 'scenarios') await benchScenarios(Number(more[0] ?? 1), more.slice(1))
else if (what === 'lab') await benchLab(isSmoke)
else throw new Error(`unknown benchmark ${what}: --help lists them`)
