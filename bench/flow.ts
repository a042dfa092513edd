/**
 * `npm run bench -- flow`: jobs a second with job options and with ordered groups, from push to start. The peers are
 * BullMQ on one Redis with `appendfsync always`, and on one PostgreSQL with fsync. Neither is replicated.
 */
import { createPostgresBackend, Queue, withBackend, Worker } from 'bullmq'
import { createSkeinBackend } from '../src/bullmq.ts'
import type { FlowSettings, PushOptions } from '../src/client/index.ts'
import { Skein } from '../src/index.ts'
import { startPostgres } from '../test/support/postgres.testkit.ts'
import { startSkein, type Cluster } from './cluster.ts'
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
const RETRIES = { attempts: 3, backoffMs: 500 } as const

type Settings = FlowSettings & { readonly batched?: boolean }
type Broker = {
  readonly push: (n: number) => Promise<unknown>
  /** Starts the workers, and resolves with the function that stops them. */
  readonly work: (onJob: () => void) => Promise<() => Promise<void>>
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

type Load = { readonly round: (forMs: number) => Promise<number>; readonly stop: () => Promise<void> }

/** A round pushes for a time, and lasts until all its jobs have started. It resolves with the jobs a second. */
async function startLoad({ push, work }: Broker): Promise<Load> {
  const count = { pushed: 0, started: 0 }
  const stop = await work(() => void count.started++)
  const produce = async (untilMs: number): Promise<void> => {
    while (performance.now() < untilMs)
      await (count.pushed - count.started < MAX_BACKLOG ? push(count.pushed++) : pause(5))
  }
  const round = async (forMs: number): Promise<number> => {
    const [pushedBefore, startMs] = [count.pushed, performance.now()]
    await Promise.all(Array.from({ length: PUSHES_IN_FLIGHT }, async () => produce(startMs + forMs)))
    while (count.started < count.pushed) await pause(5)
    return ((count.pushed - pushedBefore) * 1_000) / (performance.now() - startMs)
  }
  return { round, stop }
}

/** Resolves with each load's rates. They take turns, and their first round only warms up. */
async function measureRates(own: readonly Load[], peers: readonly Load[], isSmoke: boolean): Promise<number[][]> {
  const scale = isSmoke ? 1 / 50 : 1
  const rates = new Map([...own, ...peers].map((load) => [load, [] as number[]]))
  await own[0]?.round(WARM_UP_MS * scale)
  for (let round = 0; round <= ROUNDS; round++)
    for (const [load, measured] of rates) {
      if (load === peers[0]) await pause(CHECKPOINT_WAIT_MS * scale)
      measured.push(await load.round(WRITE_ROUND_MS * scale))
    }
  return Array.from(rates.values(), (measured) => measured.slice(1))
}

export async function benchFlow(isSmoke: boolean): Promise<void> {
  const [skein, redis, postgres] = [await startSkein(3), await startRedis(), await startPostgres({ isDurable: true })]
  const single = await startSkein(1)
  try {
    const ownBrokers = [
      skeinBroker(skein, 'plain', { batched: true }),
      skeinBroker(skein, 'defaults', { batched: true, defaults: RETRIES }),
      skeinBroker(skein, 'groups', { groups: { concurrency: 1 } }, (n) => ({ group: `g${n % GROUPS}` })),
      skeinBroker(skein, 'options', {}, () => RETRIES),
      skeinBroker(single, 'options', {}, () => RETRIES),
      bullmqBroker(withBackend(createSkeinBackend) as unknown as Backend, { endpoints: skein.endpoints }),
    ]
    const peerBrokers = [
      bullmqBroker({ Queue, Worker }, { host: '127.0.0.1', port: redis.port, maxRetriesPerRequest: null }),
      bullmqBroker(withBackend(createPostgresBackend) as unknown as Backend, {
        connectionString: postgres.url,
        migrate: true,
      }),
    ]
    const [own, peers] = [await Promise.all(ownBrokers.map(startLoad)), await Promise.all(peerBrokers.map(startLoad))]
    const rates = await measureRates(own, peers, isSmoke)
    for (const { stop } of [...own, ...peers]) await stop()
    const [plain = [], defaults = [], groups = [], options = [], onOneServer = [], adapted = []] = rates
    const [onRedis = [], onPostgres = []] = rates.slice(own.length)
    const rows = [
      ['`attempts: 3` as a default', defaults, 'a batched queue without options', plain],
      ['`attempts: 3` as a default', defaults, 'BullMQ on Redis', onRedis],
      ['`attempts: 3` on each push', options, 'BullMQ on Redis', onRedis],
      ['the same on one server', onOneServer, 'BullMQ on Redis, with equal guarantees', onRedis],
      ['1,000 ordered groups', groups, 'BullMQ on PostgreSQL, without groups', onPostgres],
      ['BullMQ on Skein', adapted, 'BullMQ on PostgreSQL', onPostgres],
      ['BullMQ on Skein', adapted, 'BullMQ on Redis', onRedis],
    ] as const
    console.log('| work | jobs a second | beside | jobs a second | ratio |\n| --- | --- | --- | --- | --- |')
    for (const [work, ours, peer, theirs] of rows)
      console.log(
        `| ${work} | ${shown(medianOf(ours))} | ${peer} | ${shown(medianOf(theirs))} | ${ratioCell([ours, theirs])} |`,
      )
  } finally {
    await Promise.all([skein.stop(), single.stop(), redis.stop(), postgres.close()])
  }
}
