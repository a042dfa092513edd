/** Job throughput against a RabbitMQ quorum queue, or another build of Skein. `../flow.ts` compares with BullMQ. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { untilBegunMs } from '../applications/rows.ts'
import type { Side } from '../applications/side.ts'
import { skeinSide, type Library } from '../applications/skein-side.ts'
import { spentMs } from '../cpu-usage.ts'
import { inParallel, medianOf } from '../operations/row.ts'
import { buildName, startSkein } from '../cluster.ts'
import { PREFETCH, startRabbitMq } from '../rabbitmq.ts'
import type { Effort, Result, Sample, Section } from './section.ts'
import {
  CHECKPOINT_WAIT_MS,
  inTurns,
  RATE_LEGEND,
  rateCells,
  ROUNDS,
  sample,
  shown,
  WRITE_ROUND_MS,
} from './section.ts'

/** A round repeats bursts of this many jobs until its time is over. */
const JOBS = 3_000
/** The JIT needs about 40,000 batched jobs. */
const WARM_UP_MS = 15_000
const IDLE_JOBS = 40
const PUSHES_IN_FLIGHT = 50
const WORKERS: readonly number[] = [10, 50]

export type Broker = Pick<Side, 'push' | 'work'> & {
  readonly kind?: string
  readonly pids: readonly number[]
  readonly waitMs?: number
}

export const queues: Section = {
  name: 'queues',
  title: 'Queues',
  async measure(effort) {
    const [rabbit, skein] = [await startRabbitMq(), await startSkein(3)]
    const brokers: readonly Broker[] = [
      { ...skeinSide(skein), pids: skein.pids, waitMs: CHECKPOINT_WAIT_MS },
      { ...skeinSide(skein, { batched: true }), kind: 'batched', pids: skein.pids, waitMs: CHECKPOINT_WAIT_MS },
      rabbit,
    ]
    const table = [[RATE_LEGEND, 'Skein', 'RabbitMQ', 'ratio']]
    for (const workers of WORKERS) {
      const [ordinary = [], batched = [], ...peers] = await measureRates(brokers, workers, effort)
      table.push([`default queue, ${workers} workers`, ...rateCells([ordinary, ...peers])])
      table.push([`batched queue, ${workers} workers`, ...rateCells([batched, ...peers])])
    }
    return {
      peers: [`RabbitMQ ${rabbit.version}`],
      about: `Empty jobs, from push to start, with ${PUSHES_IN_FLIGHT} pushes in flight and one connection per worker. \
RabbitMQ has equal guarantees: a quorum queue on three nodes, publisher confirms, manual acks (prefetch ${PREFETCH}). \
Skein's workers run one job at a time. They prefetch up to 15, or 64 from a batched queue.`,
      table,
    }
  },
  beside: compareBuilds,
}

/** The other build may lack batched queues. */
async function compareBuilds(directory: string, effort: Effort): Promise<Result> {
  const name = await buildName(directory)
  const library = (await import(pathToFileURL(join(directory, 'dist/src/index.js')).href)) as Library
  const [ours, theirs] = [await startSkein(3), await startSkein(3, join(directory, 'dist/src/cli/main.js'))]
  const brokers = [
    { ...skeinSide(ours), pids: ours.pids, waitMs: CHECKPOINT_WAIT_MS },
    { ...skeinSide(theirs, { library }), pids: theirs.pids, waitMs: CHECKPOINT_WAIT_MS },
  ]
  const table = [[RATE_LEGEND, 'Skein', name, 'ratio']]
  for (const workers of WORKERS)
    table.push([`default queue, ${workers} workers`, ...rateCells(await measureRates(brokers, workers, effort))])
  const idle = [...brokers, skeinSide(ours, { batched: true })].map((side, i) => ({ side, queue: `idle-${i}` }))
  const jobs = effort === 'smoke' ? 2 : IDLE_JOBS
  const delays = await inTurns(idle, ROUNDS[effort], async ({ side, queue }) => untilBegunMs(side, 50, jobs, queue))
  const [ordinaryMs = Number.NaN, theirMs = Number.NaN, batchedMs = Number.NaN] = delays.map(medianOf)
  for (const [kind, ms] of Object.entries({ ordinary: ordinaryMs, batched: batchedMs }))
    table.push([`ms until an idle worker starts a job, ${kind}`, shown(ms), shown(theirMs), (theirMs / ms).toFixed(2)])
  return {
    peers: [`Skein ${name}`],
    about: 'Each version uses its own client. A ratio above 1 favours this one.',
    table,
  }
}

export async function measureRates(
  brokers: readonly Broker[],
  workers: number,
  effort: Effort,
): Promise<readonly (readonly Sample[])[]> {
  const scale = effort === 'smoke' ? 1 / 50 : 1
  const pools = await Promise.all(brokers.map(async (broker) => startWorkers(broker, workers)))
  const warmUpMs = workers === WORKERS[0] ? WARM_UP_MS : WRITE_ROUND_MS
  await inTurns(pools, 1, async ({ round }) => round(JOBS * scale, warmUpMs * scale))
  const samples = await inTurns(pools, ROUNDS[effort], async ({ round }) => round(JOBS * scale, WRITE_ROUND_MS * scale))
  for (const { stop } of pools) await stop()
  return samples
}

type Pool = { readonly round: (jobs: number, forMs: number) => Promise<Sample>; readonly stop: () => Promise<void> }

/** A burst lasts until all its pushes are acknowledged and all its jobs have started. */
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
  const bursts = async (jobs: number, forMs: number): Promise<number> => {
    const endMs = performance.now() + forMs
    let count = 0
    while (performance.now() < endMs) count += await flow(jobs)
    return count
  }
  return { round: async (jobs, forMs) => sample(cpuMs, waitMs, async () => bursts(jobs, forMs)), stop }
}
