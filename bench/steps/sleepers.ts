/**
 * `npm run bench -- sleepers [RUNS]`: what sleeping runs cost their worker's heap, and the other jobs of their queue. A
 * second server, without sleepers, is measured in turns with the first.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Skein, type Client, type JobQueue } from '../../src/client.ts'
import { startSkein, type Cluster } from '../cluster.ts'
import { medianOf, memoryMib, pause } from '../operations/row.ts'
import { tableOf } from '../performance/page.ts'
import { inTurns, ratioCell, shown, CHECKPOINT_WAIT_MS, WRITE_ROUND_MS } from '../performance/section.ts'

const CONCURRENCY = 200
const IN_FLIGHT = 50
const PUSHED_AT_ONCE = 1_000
const ROUNDS = 3
const SMOKE_SCALE = 1 / 10
/** The heap is first measured after this share of the runs, so that compiled code does not count. */
const WARM_UP_SHARE = 1 / 10

type Subject = {
  readonly cluster: Cluster
  readonly client: Client
  readonly queue: JobQueue<number | 'sleep'>
  /** Pushes a job without steps, and resolves once it has completed. */
  readonly runJob: () => Promise<void>
}

export async function benchSleepers(runs: number, isSmoke: boolean): Promise<void> {
  if (!Number.isInteger(runs) || runs < 10) throw new Error(`the number of runs must be at least 10, not ${runs}`)
  const [crowded, empty] = [await startSubject(), await startSubject()]
  const subjects = [crowded, empty]
  try {
    const first = Math.floor(runs * WARM_UP_SHARE)
    const [before, after] = [await heapWith(crowded, first), await heapWith(crowded, runs)]
    console.log(
      `the worker's heap: ${shown(before / 2 ** 20)} MiB with ${shown(first)} sleeping runs, and ${shown(after / 2 ** 20)} MiB with ${shown(runs)} (${shown((after - before) / (runs - first))} bytes a run)\n`,
    )
    const measure = async (subject: Subject) => round(subject, isSmoke ? SMOKE_SCALE : 1)
    await inTurns(subjects, 1, measure)
    const samples = await inTurns(subjects, isSmoke ? 1 : ROUNDS, measure)
    const table = [['', `${shown(runs)} sleeping runs`, 'none', 'ratio']]
    for (const figure of ['other jobs a second', 'one job in ms', 'server memory in MiB'] as const) {
      const sides = samples.map((side) => side.map((one) => one[figure]))
      table.push([figure, ...sides.map((side) => shown(medianOf(side))), ratioCell(sides)])
    }
    if ((await crowded.queue.counts()).delayed !== runs) throw new Error('some runs did not stay asleep')
    console.log(tableOf(table))
  } finally {
    for (const { client, cluster } of subjects) {
      client.close()
      await cluster.stop()
    }
  }
}

async function startSubject(): Promise<Subject> {
  const cluster = await startSkein(1)
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  const queue = client.queue<number | 'sleep'>('jobs')
  const callers = new Map<unknown, () => void>()
  queue.work(async (job) => (job.value === 'sleep' ? job.sleep('a day', '1d') : undefined), {
    concurrency: CONCURRENCY,
    onEvent: ({ type, job }) => (type === 'completed' ? callers.get(job.value)?.() : undefined),
  })
  let jobs = 0
  const runJob = async (): Promise<void> => {
    const number = jobs++
    await Promise.all([new Promise<void>((resolve) => callers.set(number, resolve)), queue.push(number)])
    callers.delete(number)
  }
  return { cluster, client, queue, runJob }
}

/** Adds runs until `total` sleep, and resolves with the bytes of this process's live heap and buffers. */
async function heapWith({ queue }: Subject, total: number): Promise<number> {
  for (let pushed = (await queue.counts()).delayed; pushed < total; pushed += PUSHED_AT_ONCE) {
    const values = Array.from({ length: Math.min(PUSHED_AT_ONCE, total - pushed) }, () => 'sleep' as const)
    await queue.pushMany(values, { each: (_, i) => ({ id: `run-${pushed + i}` }) })
  }
  while ((await queue.counts()).delayed < total) await pause(100)
  setFlagsFromString('--expose-gc')
  const collectGarbage = runInNewContext('gc') as () => void
  collectGarbage()
  // Buffers are freed in the background.
  await pause(500)
  collectGarbage()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

async function round({ cluster, runJob }: Subject, scale: number) {
  const rateWith = async (inFlight: number, durationMs: number): Promise<number> => {
    let jobs = 0
    const startMs = performance.now()
    const keepRunning = async (): Promise<void> => {
      for (; performance.now() - startMs < durationMs * scale; jobs++) await runJob()
    }
    await Promise.all(Array.from({ length: inFlight }, keepRunning))
    return (1_000 * jobs) / (performance.now() - startMs)
  }
  const figures = {
    'one job in ms': 1_000 / (await rateWith(1, 1_000)),
    'other jobs a second': await rateWith(IN_FLIGHT, WRITE_ROUND_MS),
    'server memory in MiB': memoryMib(cluster.pids[0] ?? 0, 'RssAnon'),
  }
  await pause(CHECKPOINT_WAIT_MS * scale)
  return figures
}
