/** `npm run bench -- backlog [JOBS]`: how a backlog changes a batched queue's throughput and the servers' memory. */
import type { Side } from './applications/side.ts'
import { skeinSide } from './applications/skein-side.ts'
import { startSkein, type Cluster } from './cluster.ts'
import { inTurns, ROUNDS, shown } from './performance/section.ts'
import { inParallel, medianOf, memoryMib } from './operations/row.ts'

const QUEUE = 'jobs'
const WORKERS = 10
/** The backlog to compare with: enough for every worker to prefetch. */
const SHORT_BACKLOG = 5_000
const JOBS_PER_ROUND = 50_000
const FILL_IN_FLIGHT = 2_000

/**
 * Measures jobs per second at a constant backlog: each job pushes its replacement. With independent producers, workers
 * would drain a long queue at full speed, and so do more work than on a short one.
 */
async function steadyRate(side: Side, jobs: number): Promise<number> {
  let started = 0
  let reached: (atMs: number) => void
  const ended = new Promise<number>((resolve) => (reached = resolve))
  const pushes: Promise<unknown>[] = []
  let beganMs = 0
  let inFlight = 0
  let mostInFlight = 0
  const stop = await side.work(QUEUE, WORKERS, (value) => {
    if (started++ === 0) beganMs = performance.now()
    mostInFlight = Math.max(mostInFlight, ++inFlight)
    const push = side.push(QUEUE, value).finally(() => inFlight--)
    pushes.push(push)
    if (started === jobs) void push.finally(() => reached(performance.now()))
  })
  const tookMs = (await ended) - beganMs
  await stop()
  await Promise.all(pushes)
  if (mostInFlight > SHORT_BACKLOG / 2)
    throw new Error(`${mostInFlight} pushes lagged, so the backlog was not constant`)
  return (jobs * 1_000) / tookMs
}

type Subject = { readonly cluster: Cluster; readonly side: Side; readonly backlog: number }

async function fill({ side, backlog }: Subject): Promise<void> {
  // Starting a worker makes the queue batched.
  const stop = await side.work(QUEUE, 1, () => undefined)
  await stop()
  await inParallel(backlog, FILL_IN_FLIGHT, async (value) => side.push(QUEUE, value))
}

/** Each backlog has a cluster of its own, so that neither pays for the other's database. */
export async function benchBacklog(long: number): Promise<void> {
  if (!(long >= SHORT_BACKLOG)) throw new Error(`the backlog must be at least ${SHORT_BACKLOG} jobs, not ${long}`)
  const jobs = Math.min(JOBS_PER_ROUND, long)
  const subjects: Subject[] = []
  try {
    for (const backlog of [SHORT_BACKLOG, long]) {
      const cluster = await startSkein(3)
      const subject = { cluster, side: skeinSide(cluster, { batched: true }), backlog }
      subjects.push(subject)
      await fill(subject)
      // Warms up the JIT.
      await steadyRate(subject.side, jobs)
    }
    const rounds = await inTurns(subjects, ROUNDS.full, async ({ side }) => steadyRate(side, jobs))
    const rates = rounds.map(medianOf)
    for (const [i, { cluster, backlog }] of subjects.entries()) {
      const rate = rates[i] ?? Number.NaN
      // The page cache of the database file is not the server's to free, so only anonymous memory counts.
      const mib = Math.max(...cluster.pids.map((pid) => memoryMib(pid, 'RssAnon')))
      const ratio = (rate / (rates[0] ?? Number.NaN)).toFixed(2)
      console.log(
        `${shown(backlog)} waiting: ${shown(rate)} jobs a second (ratio ${ratio}), ${shown(mib)} MiB of anonymous memory`,
      )
    }
  } finally {
    for (const { side, cluster } of subjects) {
      side.close()
      await cluster.stop()
    }
  }
}
