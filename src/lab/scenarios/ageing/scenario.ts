/**
 * An application without an operator: rounds of every feature with weeks between them, on one or three servers with
 * default options. The last server's disk is smaller than what is written, and every server is redeployed once.
 *
 * Writes must succeed, a late round must read no more records than an early one, and after a teardown and a compaction
 * only declared records may remain (`record-census.ts`).
 */
import { connectClient, type Client } from '../../../client/index.ts'
import { HOME_SPACE } from '../../../cluster/member/index.ts'
import { SkeinError, spaceId } from '../../../platform/base/index.ts'
import { ALARM_TYPE } from '../../../protocol/etcd/index.ts'
import type { ReplicaObserver } from '../../../replication/replica/index.ts'
import type { Engine, EngineReader } from '../../../storage/engine/index.ts'
import { LAB_CHECK_SCAN } from '../../../storage/mvcc/index.ts'
import type { SimServer } from '../../cluster.ts'
import { undeclaredRecords } from '../../invariants/record-census.ts'
import { runCase, type ScenarioHooks, type Stage } from '../../run-case.ts'
import type { Scenario } from '../../scenario.ts'
import { allObservers } from '../../sim/run-observer.ts'
import { Skipper } from '../../sim/time-skips.ts'
import { KEPT, LOADS, prepareLoads } from './loads.ts'

const ROUNDS = 4
const CYCLES = 5
const WEEK_MS = 7 * 86_400_000
/** A single server gets the smallest disk that has a reserve. Three would take too long to fill one. */
const diskBytesOf = ({ cluster }: Stage): number => (cluster.servers.length === 1 ? 64 : 16) * 2 ** 20
/** A record's share of the disk. All rounds together write half as much again as it holds. */
const RECORD_FRACTION = 1 / 84
const UPDATES = 30
const UPDATE_PAUSE_MS = 300
/** For each server: a few tombstones are read and not skipped, and a worker may poll once more. */
const SLACK_READS = 40
/** Longer than the servers wait between a compaction and its sweeps. */
const SWEEPS_MS = 12 * 60_000
const SETTLE_MS = 12_000
const POLL_MS = 100

type AgeingRun = {
  readonly stage: Stage
  readonly skipper: Skipper
  readonly engines: Map<string, EngineReader>
  readonly tally: { cycles: number; reads: number }
}

function connect({ stage, skipper }: AgeingRun): Client {
  const world = skipper.applicationWorld(stage.simulation.process('application').world)
  return connectClient(world, { ...stage.access, endpoints: stage.cluster.endpoints, timeoutMs: 30_000 })
}

/** Counts the server's reads from its next start on, without those of the invariants that share its engine. */
function observe({ engines, tally }: AgeingRun, server: SimServer): void {
  const uncounted = (observer: ReplicaObserver | undefined): ReplicaObserver => ({
    ...allObservers([observer]),
    applied(index, engine, store) {
      const { reads } = tally
      observer?.applied(index, engine, store)
      tally.reads = reads
    },
  })
  const applied = (_index: number, engine: EngineReader): void => {
    if (engines.get(server.name) === engine) return
    engines.set(server.name, engine)
    server.process.disk.countStoreAs(() => (engine as Engine).stats().diskBytes)
    const scan = engine.scan.bind(engine)
    engine.scan = (start, end, options) => {
      const cursor = scan(start, end, options)
      if (options === LAB_CHECK_SCAN) return cursor
      const [next, seek] = [cursor.next.bind(cursor), cursor.seek.bind(cursor)]
      cursor.next = () => (tally.reads++, next())
      cursor.seek = (key) => (tally.reads++, seek(key))
      return cursor
    }
  }
  const counter = { started() {}, ready() {}, persisted() {}, applied }
  server.configure?.(({ witness, witnessOf }) => ({
    witness: allObservers([uncounted(witness), counter]),
    witnessOf: (space, self) => uncounted(witnessOf?.(space, self)),
  }))
}

async function deploy({ stage: { cluster, simulation } }: AgeingRun): Promise<void> {
  for (const server of cluster.servers) {
    server.stop()
    server.start()
    await simulation.sleep(SETTLE_MS / 2)
    while (server.running?.status().leader === undefined) await simulation.sleep(POLL_MS)
  }
}

async function updateRecord(stage: Stage, client: Client, round: number): Promise<void> {
  const record = new Uint8Array(Math.floor(diskBytesOf(stage) * RECORD_FRACTION))
  const put = async (): Promise<unknown> => client.space('records').put('record', record)
  // The last updates come as a burst that does not fit at once. Only a disk with a reserve has admission control.
  if (round === ROUNDS - 1 && stage.cluster.servers.length === 1)
    return void (await Promise.all(Array.from({ length: UPDATES }, put)))
  for (let update = 0; update < UPDATES; update++) {
    await put()
    await stage.simulation.sleep(UPDATE_PAUSE_MS)
  }
}

/** Returns the reads of each load's cheapest cycle. The others may include a background task's, or fill a cache. */
async function playRound(run: AgeingRun, round: number): Promise<ReadonlyMap<string, number>> {
  const { stage, tally } = run
  const client = connect(run)
  const wallMs = (): number => Math.floor(stage.simulation.process('application').world.clock.wallMs())
  const reads = new Map<string, number>()
  for (const [name, load] of Object.entries(LOADS))
    for (let cycle = 0; cycle < CYCLES; cycle++) {
      const before = tally.reads
      await load({ client, id: 1_000 + round * CYCLES + cycle, wallMs, connect: () => connect(run) })
      await stage.simulation.sleep(POLL_MS)
      reads.set(name, Math.min(reads.get(name) ?? Infinity, tally.reads - before))
      tally.cycles++
    }
  await updateRecord(stage, client, round)
  // What a backlog at the quota leaves behind. A real one of 2 GiB would take too long.
  const memberId = stage.cluster.servers[round % stage.cluster.servers.length]?.running?.memberId ?? 0n
  await client.maintenance.raise({ alarm: ALARM_TYPE.nospace, memberId })
  client.close()
  await stage.simulation.sleep(SETTLE_MS)
  return reads
}

function checkReads({ problems, cluster }: Stage, [, early, ...later]: readonly ReadonlyMap<string, number>[]): void {
  for (const [name, reads] of later.at(-1) ?? []) {
    const before = early?.get(name) ?? 0
    if (reads > before + SLACK_READS * cluster.servers.length)
      problems.push(`ageing-reads: a cycle of ${name} read ${before} records early on, and ${reads} in the last round`)
  }
}

async function checkHistory({ problems, cluster }: Stage, client: Client): Promise<void> {
  for (const { name, process } of cluster.servers)
    if (process.disk.fullAtMs >= 0) problems.push(`ageing-writes: the disk of ${name} has been full`)
  const [only, ...others] = cluster.servers
  if (others.length === 0 && only?.process.disk.files().every(({ path }) => !path.endsWith('/reserve')))
    problems.push(`ageing-writes: ${only.name} has no reserve`)
  if ((await client.space('records').historyBounds()).oldestRevision <= 2)
    problems.push('ageing-history: the large history was never compacted')
  if ((await client.historyBounds()).oldestRevision > 2) problems.push('ageing-history: a small history was compacted')
}

async function tearDown(
  { stage: { simulation, cluster, problems }, engines }: AgeingRun,
  client: Client,
): Promise<void> {
  const compact = async (): Promise<unknown> =>
    client.compact((await client.put('last', '')).revision, { physical: true })
  const spaces = cluster.catalogue()
  await client.deleteRange({ prefix: KEPT })
  for (const name of ['records', 'users']) await client.spaces.delete(name)
  await compact()
  await simulation.sleep(SWEEPS_MS)
  // The sweep's own deletions are history too.
  await compact()
  await simulation.sleep(SETTLE_MS)
  const existing = { server: cluster.servers.length, space: cluster.catalogue().length }
  const deleted = spaces.filter(({ number }) => !cluster.catalogue().some((space) => space.number === number))
  const carts = spaces.filter(({ name }) => name === 'carts')
  // Only those before and after the deploy between the rounds write.
  const incarnation = 2 * cluster.servers.length
  for (const [name, engine] of engines) {
    const found = [
      // Each round's client has one lease for its computed TTLs.
      ...undeclaredRecords(engine, HOME_SPACE, { ...existing, change: 1, lease: ROUNDS }),
      ...deleted.flatMap(({ number }) => undeclaredRecords(engine, spaceId(number), {})),
      ...carts.flatMap(({ number }) => undeclaredRecords(engine, spaceId(number), { incarnation, crdt: 1 })),
    ]
    problems.push(...found.map((what) => `ageing-records: ${name} has ${what}`))
  }
}

async function live(run: AgeingRun): Promise<void> {
  const { stage, skipper } = run
  const { simulation, cluster } = stage
  const sleep = async (ms: number): Promise<void> => simulation.sleep(ms)
  const withClient = async (use: (client: Client) => Promise<unknown>): Promise<unknown> => {
    const client = connect(run)
    return use(client).finally(() => client.close())
  }
  for (const server of cluster.servers) observe(run, server)
  await withClient(async (client) => prepareLoads(client).then(async () => client.spaces.create('records')))
  await deploy(run)
  for (const { process } of cluster.servers.slice(-1)) process.disk.capacityBytes = diskBytesOf(stage)
  const reads: ReadonlyMap<string, number>[] = []
  for (let round = 0; round < ROUNDS; round++) {
    reads.push(await playRound(run, round))
    await skipper.skip((1 + (stage.seed % 5)) * WEEK_MS, () => simulation.nowMs, sleep)
    if (round === stage.seed % ROUNDS) await deploy(run)
  }
  checkReads(stage, reads)
  await withClient(async (client) => checkHistory(stage, client).then(async () => tearDown(run, client)))
}

function direct(stage: Stage, skipper: Skipper): ScenarioHooks {
  const run: AgeingRun = { stage, skipper, engines: new Map(), tally: { cycles: 0, reads: 0 } }
  const application = async (): Promise<void> => {
    await stage.simulation.sleep(stage.workloadEndMs + POLL_MS)
    await live(run).catch((error: unknown) => {
      if (!(error instanceof SkeinError)) throw error
      stage.problems.push(`ageing-writes: ${error.code}: ${error.message}`)
    })
  }
  return {
    clients: {},
    observers: { application },
    afterHealMs: 0,
    skipsLiveness: true,
    maxSettleMs: 3 * SWEEPS_MS,
    check: () => ({ answered: run.tally.cycles, tally: { cycles: run.tally.cycles } }),
  }
}

export const AGEING: Scenario = {
  name: 'ageing',
  summary: 'months of every feature on a small disk, after which nothing has grown or slowed down',
  draw: (seed, changes) => ({
    seed,
    plan: [],
    workload: { servers: seed % 2 === 1 ? 1 : 3, clients: 1, durationMs: 5_000, planet: 'lan', ...changes },
  }),
  async run(given, runOptions) {
    const skipper = new Skipper()
    const wrapClock: Skipper['wrapClock'] = (clock, incarnation) => skipper.wrapClock(clock, incarnation)
    return runCase(given, { ...runOptions, wrapClock }, { isEmbedded: true, engine: 'lmdb' }, (stage) =>
      direct(stage, skipper),
    )
  },
}
