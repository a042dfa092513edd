/** `npm run bench -- backlog [JOBS]`: how a backlog changes a batched queue's throughput and the servers' memory. */
import { flow } from './applications/rows.ts'
import { skeinSide } from './applications/skein-side.ts'
import { startSkein } from './cluster.ts'
import { inTurns, ROUNDS, shown } from './figures/section.ts'
import { inParallel, medianOf, memoryMib } from './operations/row.ts'

const WORKERS = 10
const JOBS_PER_ROUND = 10_000
const FILL_IN_FLIGHT = 2_000
const FILL_STEPS = 4

export async function benchBacklog(backlog: number): Promise<void> {
  const cluster = await startSkein(3)
  const side = skeinSide(cluster, { batched: true })
  const jobs = Math.min(JOBS_PER_ROUND, backlog)
  const push = (queue: string) => async (value: number) => side.push(queue, value)
  // The page cache of the database file is not the server's to free, so only anonymous memory counts.
  const printMemory = (waiting: number): void => {
    const mib = Math.max(...cluster.pids.map((pid) => memoryMib(pid, 'RssAnon')))
    console.log(`${shown(waiting)} waiting jobs: the largest server has ${shown(mib)} MiB of anonymous memory`)
  }
  try {
    // Starting workers makes a queue batched, and these rounds warm up the JIT.
    for (const queue of ['short', 'long']) await flow(side, { queue, workers: WORKERS, jobs, call: push(queue) })
    printMemory(0)
    for (let step = 1; step <= FILL_STEPS; step++) {
      await inParallel(backlog / FILL_STEPS, FILL_IN_FLIGHT, push('long'))
      printMemory((backlog * step) / FILL_STEPS)
    }
    const rates = await inTurns(['short', 'long'], ROUNDS.full, async (queue) => {
      const { perSecond, begun, pushed } = await flow(side, { queue, workers: WORKERS, jobs, call: push(queue) })
      await inParallel(Math.max(0, begun - pushed), FILL_IN_FLIGHT, push(queue))
      return perSecond
    })
    const [short = Number.NaN, long = Number.NaN] = rates.map(medianOf)
    console.log(
      `jobs per second: ${shown(short)} without a backlog, ${shown(long)} with it; ratio ${(long / short).toFixed(2)}`,
    )
    printMemory(backlog)
  } finally {
    side.close()
    await cluster.stop()
  }
}
