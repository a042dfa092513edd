/**
 * `npm run bench -- flow`: jobs a second with default options and with ordered groups, from push to start. The peers are
 * BullMQ on one Redis with `appendfsync always`, and on one PostgreSQL with fsync. Neither is replicated.
 */
import { createPostgresBackend, Queue, withBackend, Worker } from 'bullmq'
import type { FlowSettings, PushOptions } from '../src/client/index.ts'
import { Skein } from '../src/index.ts'
import { startPostgres } from '../test/support/postgres.testkit.ts'
import { startSkein, type Cluster } from './cluster.ts'
import { measureRates, type Broker } from './performance/queues.ts'
import { CHECKPOINT_WAIT_MS, shown } from './performance/section.ts'
import { medianOf } from './operations/row.ts'
import { startRedis } from './redis.ts'

const WORKERS = 10
const CONCURRENCY = 5
const GROUPS = 1_000
const RETRIES = { attempts: 3, backoffMs: 500 } as const

type Settings = FlowSettings & { readonly batched?: boolean }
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
    pids: cluster.pids,
    waitMs: CHECKPOINT_WAIT_MS,
    push: async (_name, n) => jobs.push(n, optionsOf?.(n)),
    async work(_name, workers, onJob) {
      await jobs.configure(settings)
      const clients = Array.from({ length: workers }, connect)
      const all = clients.map((one) =>
        one.queue<number>(kind).work(async ({ value }) => onJob(value), { concurrency: CONCURRENCY }),
      )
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
    pids: [],
    push: async (_name, n) => jobs.add('job', { n }),
    async work(_name, workers, onJob) {
      await jobs.waitUntilReady()
      const options = { connection, concurrency: CONCURRENCY }
      const all = Array.from(
        { length: workers },
        () => new backend.Worker<{ n: number }>('jobs', async ({ data }) => onJob(data.n), options),
      )
      return async () => void (await Promise.all([...all, jobs].map(async (one) => one.close())))
    },
  }
}

export async function benchFlow(isSmoke: boolean): Promise<void> {
  const [skein, redis, postgres] = [await startSkein(3), await startRedis(), await startPostgres({ isDurable: true })]
  try {
    const brokers = [
      skeinBroker(skein, 'plain', { batched: true }),
      skeinBroker(skein, 'defaults', { batched: true, defaults: RETRIES }),
      skeinBroker(skein, 'groups', { groups: { concurrency: 1 } }, (n) => ({ group: `g${n % GROUPS}` })),
      bullmqBroker({ Queue, Worker }, { host: '127.0.0.1', port: redis.port, maxRetriesPerRequest: null }),
      bullmqBroker(withBackend(createPostgresBackend) as unknown as Backend, {
        connectionString: postgres.url,
        migrate: true,
      }),
    ]
    const samples = await measureRates(brokers, WORKERS, isSmoke ? 'smoke' : 'full')
    const [plain = 0, defaults = 0, groups = 0, onRedis = 0, onPostgres = 0] = samples.map((rounds) =>
      medianOf(rounds.map(({ perSecond }) => perSecond)),
    )
    const rows = [
      ['`attempts: 3` as a default', defaults, 'a batched queue without options', plain],
      ['`attempts: 3` as a default', defaults, 'BullMQ on Redis', onRedis],
      ['1,000 ordered groups', groups, 'BullMQ on PostgreSQL, without groups', onPostgres],
    ] as const
    console.log('| work | jobs a second | beside | jobs a second | ratio |\n| --- | --- | --- | --- | --- |')
    for (const [work, ours, peer, theirs] of rows)
      console.log(`| ${work} | ${shown(ours)} | ${peer} | ${shown(theirs)} | ${(ours / theirs).toFixed(2)} |`)
  } finally {
    await Promise.all([skein.stop(), redis.stop(), postgres.close()])
  }
}
