/**
 * `npm run bench -- flow`: jobs a second with retry options, ids, delays and ordered groups, from push to start. The peers are
 * BullMQ on one Redis with `appendfsync always`, and on one PostgreSQL with fsync. Neither is replicated.
 */
import { inspect } from 'node:util'
import { createPostgresBackend, Queue, withBackend, Worker } from 'bullmq'
import { createSkeinBackend } from '../src/bullmq.ts'
import type { FlowSettings, PushOptions } from '../src/client/index.ts'
import { Skein } from '../src/index.ts'
import { startPostgres } from '../test/support/postgres.testkit.ts'
import { startSkein, type Cluster } from './cluster.ts'
import { tableOf } from './performance/page.ts'
import { CHECKPOINT_WAIT_MS, ratioCell, shown, WRITE_ROUND_MS } from './performance/section.ts'
import { medianOf, pause } from './operations/row.ts'
import { startRedis } from './redis.ts'

const WORKERS = 10
const CONCURRENCY = 5
const GROUPS = 1_000
const PUSHES_IN_FLIGHT = 50
/** Producers pause at this backlog, which the round must drain. */
const MAX_BACKLOG = 2_000
const ROUNDS = 3
/** The JIT needs about 40,000 batched jobs. */
const WARM_UP_MS = 7_500
/** Lets the worker complete a lone job, and wait again. */
const LONE_PAUSE_MS = 20
const RETRIES = { attempts: 3, backoffMs: 500 } as const

type Settings = FlowSettings & { readonly batched?: boolean }
type Broker = {
  readonly push: (n: number) => Promise<unknown>
  /** Starts the workers, and resolves with the function that stops them. */
  readonly work: (onJob: () => Promise<void> | undefined) => Promise<() => Promise<void>>
}
type Backend = { readonly Queue: typeof Queue; readonly Worker: typeof Worker }

function skeinBroker(
  cluster: Cluster,
  kind: string,
  settings: Settings,
  optionsOf?: (n: number) => PushOptions,
): Broker {
  const connect = () => Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  const producer = connect()
  const jobs = producer.queue<number>(kind)
  return {
    push: async (n) => jobs.push(n, optionsOf?.(n)),
    async work(onJob) {
      await jobs.configure(settings)
      const clients = Array.from({ length: WORKERS }, connect)
      const all = clients.map((one) => one.queue<number>(kind).work(async () => onJob(), { concurrency: CONCURRENCY }))
      return async () => {
        await Promise.all(all.map(async (worker) => worker.stop()))
        for (const one of [...clients, producer]) one.close()
      }
    },
  }
}

function bullmqBroker(backend: Backend, connection: object): Broker {
  const defaultJobOptions = { attempts: RETRIES.attempts, backoff: RETRIES.backoffMs, removeOnComplete: true }
  const jobs = new backend.Queue('jobs', { connection, defaultJobOptions })
  return {
    push: async (n) => jobs.add('job', { n }),
    async work(onJob) {
      await jobs.waitUntilReady()
      const options = { connection, concurrency: CONCURRENCY }
      const all = Array.from({ length: WORKERS }, () => new backend.Worker('jobs', async () => onJob(), options))
      return async () => void (await Promise.all([...all, jobs].map(async (one) => one.close())))
    },
  }
}

/** How producers and handlers behave. A `lone` job is pushed only once the one before it has started. */
type Pace = { readonly inFlight: number; readonly handlerMs?: number; readonly isLone?: boolean }
const BUSY: Pace = { inFlight: PUSHES_IN_FLIGHT }

type Load = { readonly round: (forMs: number, pace?: Pace) => Promise<number>; readonly stop: () => Promise<void> }

/**
 * A round pushes for a time, and lasts until all its jobs have started. It
 * resolves with the jobs a second, or for lone jobs with their median time from push to start.
 */
async function startLoad({ push, work }: Broker): Promise<Load> {
  const count = { pushed: 0, started: 0 }
  let current = BUSY
  let onStart = (): void => undefined
  const stop = await work(() => {
    count.started++
    onStart()
    return current.handlerMs === undefined ? undefined : pause(current.handlerMs)
  })
  const produce = async (untilMs: number): Promise<void> => {
    while (performance.now() < untilMs)
      await (count.pushed - count.started < MAX_BACKLOG ? push(count.pushed++) : pause(5))
  }
  const pushLone = async (untilMs: number): Promise<number> => {
    const delaysMs: number[] = []
    do {
      const pushedMs = performance.now()
      const started = new Promise<number>((resolve) => (onStart = () => resolve(performance.now())))
      await push(count.pushed++)
      delaysMs.push((await started) - pushedMs)
      await pause(LONE_PAUSE_MS)
    } while (performance.now() < untilMs)
    return medianOf(delaysMs)
  }
  const round = async (forMs: number, pace = BUSY): Promise<number> => {
    const [pushedBefore, startMs] = [count.pushed, performance.now()]
    current = pace
    if (pace.isLone === true) return pushLone(startMs + forMs)
    await Promise.all(Array.from({ length: pace.inFlight }, async () => produce(startMs + forMs)))
    while (count.started < count.pushed) await pause(5)
    return ((count.pushed - pushedBefore) * 1_000) / (performance.now() - startMs)
  }
  return { round, stop }
}

/** Resolves with each load's rates. They take turns, and their first round only warms up. */
async function measureRates(own: readonly Load[], peers: readonly Load[], isSmoke: boolean): Promise<number[][]> {
  const scale = isSmoke ? 1 / 50 : 1
  const rates = new Map([...own, ...peers].map((load) => [load, [] as number[]]))
  for (const load of own.slice(0, 2)) await load.round(WARM_UP_MS * scale)
  for (let round = 0; round <= ROUNDS; round++)
    for (const [load, measured] of rates) {
      if (load === peers[0]) await pause(CHECKPOINT_WAIT_MS * scale)
      measured.push(await load.round(WRITE_ROUND_MS * scale))
    }
  return Array.from(rates.values(), (measured) => measured.slice(1))
}

/** The loads that most applications have, with `attempts: 3` on each push. */
async function printEverydayLoads(
  sides: readonly [oneServer: Load, threeServers: Load, redis: Load],
  isSmoke: boolean,
): Promise<void> {
  const paces: Readonly<Record<string, Pace>> = {
    'handlers that wait 5 ms, jobs a second': { ...BUSY, handlerMs: 5 },
    'a producer that awaits each push, jobs a second': { inFlight: 1 },
    'a lone job, median ms from push to start': { inFlight: 1, isLone: true },
  }
  console.log('\n| load | one server | three servers | BullMQ on Redis |\n| --- | --- | --- | --- |')
  for (const [name, pace] of Object.entries(paces)) {
    const results = sides.map((): number[] => [])
    for (let round = 0; round < ROUNDS; round++)
      for (const [i, side] of sides.entries())
        results[i]?.push(await side.round(isSmoke ? WRITE_ROUND_MS / 50 : WRITE_ROUND_MS, pace))
    console.log(`| ${name} | ${results.map((one) => shown(medianOf(one))).join(' | ')} |`)
  }
}

/** A row of the table. Its label is computed, so that it cannot leave out a setting. */
type Case = { readonly servers: 1 | 3; readonly settings: Settings; readonly options?: (n: number) => PushOptions }

/** The first two also run the everyday loads. */
const CASES: readonly Case[] = [
  { servers: 3, settings: {}, options: () => RETRIES },
  { servers: 1, settings: {}, options: () => RETRIES },
  { servers: 1, settings: {}, options: (n) => ({ id: `job-${n}` }) },
  { servers: 1, settings: {}, options: () => ({ delayMs: 1 }) },
  { servers: 1, settings: { groups: { concurrency: 1 } }, options: (n) => ({ group: `g${n % GROUPS}` }) },
  { servers: 3, settings: { groups: { concurrency: 1 } }, options: (n) => ({ group: `g${n % GROUPS}` }) },
  { servers: 3, settings: { batched: true }, options: () => RETRIES },
]

function labelOf({ servers, settings, options }: Case): readonly string[] {
  const given = Object.entries(settings).map(([name, value]) => `\`${name}: ${inspect(value)}\``)
  const pushed = Object.keys(options?.(0) ?? {}).map((name) => `\`${name}\``)
  return ['Skein', `${servers}`, given.join(', '), pushed.join(', ')]
}

export async function benchFlow(isSmoke: boolean): Promise<void> {
  const [skein, redis, postgres] = [await startSkein(3), await startRedis(), await startPostgres({ isDurable: true })]
  const single = await startSkein(1)
  try {
    const ownBrokers = [
      ...CASES.map(({ servers, settings, options }, i) =>
        skeinBroker(servers === 1 ? single : skein, `case-${i}`, settings, options),
      ),
      bullmqBroker(withBackend(createSkeinBackend) as unknown as Backend, { endpoints: skein.endpoints }),
    ]
    const peerBrokers = [
      bullmqBroker({ Queue, Worker }, { host: '127.0.0.1', port: redis.port, maxRetriesPerRequest: null }),
      bullmqBroker(withBackend(createPostgresBackend) as unknown as Backend, {
        connectionString: postgres.url,
        migrate: true,
      }),
    ]
    const labels = [
      ...CASES.map(labelOf),
      ...Object.entries({ Skein: 3, Redis: 1, PostgreSQL: 1 }).map(([store, servers]) => [
        `BullMQ on ${store}`,
        `${servers}`,
        '',
        '`attempts`, `backoff`',
      ]),
    ]
    const [own, peers] = [await Promise.all(ownBrokers.map(startLoad)), await Promise.all(peerBrokers.map(startLoad))]
    const rates = await measureRates(own, peers, isSmoke)
    const onRedis = rates[own.length] ?? []
    const rows = rates.map((ours, i) =>
      (labels[i] ?? []).concat(shown(medianOf(ours)), ours === onRedis ? '' : ratioCell([ours, onRedis])),
    )
    console.log(
      tableOf([['system', 'servers', 'queue settings', 'job options', 'jobs a second', 'ratio to Redis'], ...rows]),
    )
    await printEverydayLoads([own[1], own[0], peers[0]] as [Load, Load, Load], isSmoke)
    for (const { stop } of [...own, ...peers]) await stop()
  } finally {
    await Promise.all([skein.stop(), single.stop(), redis.stop(), postgres.close()])
  }
}
