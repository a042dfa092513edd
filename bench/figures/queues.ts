/** Job throughput against a RabbitMQ quorum queue and BullMQ. */
import { redisSide } from '../applications/redis-side.ts'
import type { Side } from '../applications/side.ts'
import { skeinSide } from '../applications/skein-side.ts'
import { run } from '../cleanup.ts'
import { spentMs } from '../cpu-usage.ts'
import { inParallel } from '../operations/row.ts'
import { startSkein } from '../cluster.ts'
import { PREFETCH, startRabbitMq } from '../rabbitmq.ts'
import { startRedis } from '../redis.ts'
import type { Sample, Section } from './section.ts'
import { CHECKPOINT_WAIT_MS, inTurns, RATE_LEGEND, rateCells, ROUNDS, sample } from './section.ts'

const JOBS = 3_000
const WARM_UP_JOBS = 6_000
const PUSHES_IN_FLIGHT = 50
const WORKERS: readonly number[] = [10, 50]

type Broker = Pick<Side, 'push' | 'work'> & {
  readonly kind?: string
  readonly pids: readonly number[]
  readonly waitMs?: number
}

export const queues: Section = {
  name: 'queues',
  title: 'Queues',
  async measure(effort) {
    const scale = effort === 'smoke' ? 1 / 50 : 1
    const [, redisVersion] = /v=(\S+)/.exec(await run('redis-server', ['--version'])) ?? []
    const [rabbit, redis, skein] = [await startRabbitMq(), await startRedis(), await startSkein(3)]
    const brokers: readonly Broker[] = [
      { ...skeinSide(skein), pids: skein.pids, waitMs: CHECKPOINT_WAIT_MS },
      { ...skeinSide(skein, { batched: true }), kind: 'batched', pids: skein.pids, waitMs: CHECKPOINT_WAIT_MS },
      rabbit,
      { ...redisSide(redis.port), pids: [redis.pid] },
    ]
    const table = [[RATE_LEGEND, 'Skein', 'RabbitMQ', 'BullMQ', 'ratio']]
    for (const workers of WORKERS) {
      const pools = await Promise.all(brokers.map(async (broker) => startWorkers(broker, workers)))
      const warmUpJobs = workers === WORKERS[0] ? WARM_UP_JOBS : JOBS / 3
      await inTurns(pools, 1, async ({ round }) => round(warmUpJobs * scale))
      const samples = await inTurns(pools, ROUNDS[effort], async ({ round }) => round(JOBS * scale))
      for (const { stop } of pools) await stop()
      const [ordinary = [], batched = [], ...peers] = samples
      table.push([`batched queue, ${workers} workers`, ...rateCells([batched, ...peers])])
      table.push([`ordinary queue, ${workers} workers`, ...rateCells([ordinary, ...peers])])
    }
    return {
      peers: [`RabbitMQ ${rabbit.version}`, `Redis ${redisVersion}`],
      about: `Empty jobs, from push to start, with ${PUSHES_IN_FLIGHT} pushes in flight and one connection per worker. \
RabbitMQ has equal guarantees: a quorum queue on three nodes, publisher confirms, manual acks (prefetch ${PREFETCH}). \
BullMQ uses one Redis with \`appendfsync always\`: durable, but not replicated.`,
      table,
    }
  },
}

type Pool = { readonly round: (jobs: number) => Promise<Sample>; readonly stop: () => Promise<void> }

/** A round lasts until all its pushes are acknowledged and all its jobs have started. */
async function startWorkers({ push, work, kind = 'jobs', pids, waitMs = 0 }: Broker, workers: number): Promise<Pool> {
  const queue = `${kind}-${workers}`
  let onJob: (value: number) => void = () => undefined
  let pushed = 0
  const stop = await work(queue, workers, (value) => onJob(value))
  const flow = async (jobs: number): Promise<number> => {
    // Jobs are numbered, so that a redelivery does not count twice.
    const first = pushed
    pushed += jobs
    const pending = new Set(Array.from({ length: jobs }, (_, i) => first + i))
    const started = new Promise<void>((resolve) => {
      onJob = (value) => {
        if (pending.delete(value) && pending.size === 0) resolve()
      }
    })
    await Promise.all([started, inParallel(jobs, PUSHES_IN_FLIGHT, async (i) => push(queue, first + i))])
    return jobs
  }
  const cpuMs = (): number => pids.reduce((sum, pid) => sum + spentMs(pid), 0)
  return { round: async (jobs) => sample(cpuMs, waitMs, async () => flow(jobs)), stop }
}
