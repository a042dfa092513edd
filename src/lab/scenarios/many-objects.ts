/**
 * Object storage scale scenario over one simulated day, with restarts, a drain, overwrites, deletes, lifecycle
 * expiration and silent chunk loss. No object may ever be on too few disks (`durability`). In the end each is fully
 * replicated (`replicas`) and intact (`bytes`), no orphans remain (`orphaned-blobs`), and listings and counts are complete
 * (`listing`).
 *
 * 100,000 objects are too slow for a campaign, so object count and page size are scaled down together. Clocks leap
 * between events, so the scenario runs its own simulation.
 */
import { DEFAULT_REPLICAS, SkeinError } from '../../platform/base/index.ts'
import { type Client, connectClient } from '../../client/index.ts'
import { createSimCluster, type SimCluster, type SimServer } from '../cluster.ts'
import { unexpectedCrashes, describeAbortedRun } from '../problems.ts'
import type { Scenario } from '../scenario.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { type Simulation, simulationOf } from '../sim/simulation.ts'
import { BUCKET } from './s3-retries.ts'
import { openBucket } from './s3-client.ts'
import { type DiskChecks, watchDisks } from './many-objects-disks.ts'
import { APPLICATION, createBucketModel, FILE_BYTES, type BucketModel } from './many-objects-model.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
/** Rounds of activity per simulated day. */
const ROUNDS = 4
const SERVERS = 4
const ELECTION_TIMEOUT_MS = 2_000
const TIMEOUT_MS = 30_000
const POLL_MS = 250
/**
 * From this object count on, servers scan object metadata with the production page size instead of a scaled-down one.
 */
const REAL_FILES = 40_000
/**
 * The metadata scan's page size is the object count divided by this, so that a few hundred objects span about as many
 * pages as 100,000 do.
 */
const FILES_FOR_RECORD = 400
const MIN_PAGE_RECORDS = 2
/** Fraction of objects changed per round, and fraction of one disk's chunks that are silently deleted. */
const CHANGED_SHARE = 0.08
const LOST_SHARE = 0.05
/** Time limit for cleanup: lifecycle rules wait an hour after a start, and garbage collection takes two more passes. */
const TIDY_MS = 12 * HOUR_MS
const TIDY_LEAP_MS = HOUR_MS / 2
const SHOWN_PROBLEMS = 5

type State = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly count: number
  readonly draw: (purpose: string) => number
  readonly problems: string[]
  readonly tally: { files: number; restarts: number; moved: number; lost: number; hours: number }
}
type Day = State & { readonly client: Client; readonly stock: BucketModel; readonly disks: DiskChecks }

/** Simulated time allowed for the servers' background work between two clock jumps. */
const pauseOf = ({ count }: Pick<State, 'count'>): number => 3 * ELECTION_TIMEOUT_MS + count

async function untilAllRun({ simulation, cluster }: State): Promise<void> {
  while (cluster.leader() === undefined || cluster.servers.some(({ up }) => !up)) await simulation.sleep(POLL_MS)
}

function leap({ simulation, cluster, tally }: State, byMs: number): void {
  for (const { clock } of [simulation.process(APPLICATION), ...cluster.servers.map(({ process }) => process)])
    clock.leap(byMs)
  tally.hours += byMs / HOUR_MS
}

/** Lets the servers run for a while, checking replica counts on disk. */
async function watch(day: Day): Promise<void> {
  const looks = 6
  for (let i = 0; i < looks; i++) {
    await day.simulation.sleep(pauseOf(day) / looks)
    if (day.problems.length === 0) day.problems.push(...day.disks.unsafe())
  }
}

/** Restarts a server, usually early in a round, while replicas move and objects change. */
async function restart({ simulation, draw, tally }: State, server: SimServer): Promise<void> {
  await simulation.sleep(draw('restart') ** 2 * 2 * ELECTION_TIMEOUT_MS)
  tally.restarts++
  if (draw('restart') < 0.5) server.crash()
  else server.stop()
  await simulation.sleep(draw('restart') * ELECTION_TIMEOUT_MS)
  server.start()
}

async function drain(day: Day, server: SimServer, undo: boolean): Promise<void> {
  if (!undo) day.tally.moved = day.disks.wholeOn(server).length
  for (;;) {
    try {
      return void (await day.client.spaces.drain(server.member?.id, { undo }))
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      await day.simulation.sleep(POLL_MS)
    }
  }
}

/**
 * Silently deletes chunks. They are not read and the server is not restarted, so only daily anti-entropy can notice.
 */
async function loseSome({ simulation, disks, draw, tally }: Day, server: SimServer): Promise<void> {
  const lost = disks.wholeOn(server).filter(() => draw('loss') < LOST_SHARE)
  tally.lost = lost.length
  for (const path of lost) await simulation.call((done) => server.process.world.disk.remove(path, done))
}

async function passDay(day: Day): Promise<void> {
  const { cluster, stock, draw, count } = day
  const pick = (servers: readonly SimServer[]): SimServer =>
    servers[Math.floor(draw('server') * servers.length)] as SimServer
  const steady = pick(cluster.servers)
  const others = cluster.servers.filter((server) => server !== steady)
  const emptied = pick(others)
  const emptiedAt = Math.floor(draw('drain') * 2)
  // The round in which the drain is undone; in some runs it never is. No replica moves in the last round.
  const filledAt = emptiedAt + 1 + Math.floor(draw('drain') * 3)
  for (let round = 0; round < ROUNDS; round++) {
    const isMoving = round === emptiedAt || (round === filledAt && round < ROUNDS - 1)
    await Promise.all([
      stock.change(Math.ceil(count * CHANGED_SHARE)),
      isMoving && drain(day, emptied, round === filledAt),
      (isMoving || draw('restart') < 0.5) && restart(day, pick(others)),
      watch(day),
    ])
    await untilAllRun(day)
    if (round === ROUNDS - 1) {
      await loseSome(day, steady)
      stock.passMidnight()
    }
    leap(day, DAY_MS / ROUNDS)
  }
}

/** Reports wrong chunk and byte counts in the servers' statistics. */
async function miscounted({ client, stock }: Day): Promise<readonly string[]> {
  const { servers } = await client.buckets.check()
  const parts = servers.reduce((sum, server) => sum + server.parts, 0)
  const bytes = servers.reduce((sum, server) => sum + server.bytes, 0)
  const wanted = stock.files.size * DEFAULT_REPLICAS
  if (parts === wanted && bytes === wanted * FILE_BYTES) return []
  return [`listing: the servers have ${wanted} replicas of ${FILE_BYTES} bytes, and count ${parts} with ${bytes} bytes`]
}

async function checkFinalState(day: Day): Promise<void> {
  const { cluster, client, stock, disks, problems } = day
  for (let passedMs = 0; ; passedMs += TIDY_LEAP_MS) {
    await watch(day)
    if (passedMs >= TIDY_MS || problems.length > 0 || disks.untidy().length === 0) break
    leap(day, TIDY_LEAP_MS)
  }
  problems.push(...disks.untidy(), ...(await miscounted(day)))
  await stock.compare(
    client,
    cluster.servers.flatMap(({ member }) => member?.id ?? []),
  )
}

async function play(state: State): Promise<number> {
  const { simulation, cluster, count, draw, problems, tally } = state
  await untilAllRun(state)
  const client = connectClient(simulation.process('operator').world, {
    endpoints: cluster.endpoints,
    timeoutMs: TIMEOUT_MS,
  })
  const signer = await openBucket(client, BUCKET, async (ms) => simulation.sleep(ms))
  const stock = createBucketModel({ asking: { stage: state, signer }, draw: () => draw('application'), problems })
  const day = { ...state, client, stock, disks: watchDisks(cluster.servers, stock) }
  await stock.fill(count)
  tally.files = stock.files.size
  await passDay(day)
  await checkFinalState(day)
  client.close()
  return stock.answered
}

/** Builds the scenario with `count` objects. */
export const manyFiles = (count: number): Scenario => ({
  name: 'many-objects',
  summary: 'many large objects survive a day in which servers restart and replicas move',
  leastServers: SERVERS,
  draw: (seed, changes) => ({
    seed,
    plan: [],
    workload: { servers: SERVERS, clients: 1, durationMs: DAY_MS, ...changes },
  }),
  async run({ seed, workload }, runOptions) {
    const simulation = simulationOf({ seed, ...runOptions })
    const pageRecords = Math.max(MIN_PAGE_RECORDS, Math.round(count / FILES_FOR_RECORD))
    const cluster = createSimCluster(simulation, workload.servers, {
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      tuning: { files: { inlineBytes: FILE_BYTES - 1, ...(count < REAL_FILES && { pageRecords }) } },
    })
    const drawn = new Map<string, number>()
    const draw = (purpose: string): number => {
      const item = drawn.get(purpose) ?? 0
      drawn.set(purpose, item + 1)
      return drawsOf(seed, 'many-files', purpose).fraction(item)
    }
    const tally = { files: 0, restarts: 0, moved: 0, lost: 0, hours: 0 }
    const problems: string[] = []
    let answered = 0
    try {
      const limits = { untilMs: 200 * pauseOf({ count }), maxEvents: 5_000_000 + 2_000 * count }
      answered = await simulation.runAsync(
        async () => play({ simulation, cluster, count, draw, problems, tally }),
        limits,
      )
    } catch (error) {
      problems.push(describeAbortedRun(error))
    }
    return {
      traceHash: simulation.traceHash(),
      problems: [
        ...new Set([...cluster.problems, ...problems.slice(0, SHOWN_PROBLEMS), ...unexpectedCrashes(simulation)]),
      ],
      operations: ['application:1'],
      faults: {},
      answered,
      tally,
      engine: cluster.engine,
      elections: cluster.elections,
      events: simulation.events,
      simulatedMs: simulation.nowMs,
    }
  },
})

export const MANY_FILES: Scenario = manyFiles(200)
