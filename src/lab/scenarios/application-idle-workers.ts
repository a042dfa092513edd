/**
 * Queue wake-up check: most idle workers are silently partitioned away, then a single job is pushed. It must start
 * within a second (`job-late`), with no later job to wake another worker.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { codecs, connectClient, type Worker } from '../../client/index.ts'
import type { SimServer } from '../cluster.ts'
import type { Stage } from '../run-case.ts'
import { isBatchedSeed } from './queue.ts'

const WORKERS = 5
const VANISHED = 4
/** Time allowed for all queue workers to become idle and wait for a job. */
const IDLE_MS = 1_500
const BEGUN_MS = 1_000
const TIMEOUT_MS = 10_000

export async function checkIdleWorkers(
  { seed, simulation }: Stage,
  servers: readonly SimServer[],
): Promise<readonly string[]> {
  // All workers wait for jobs on the same server, which wakes them in FIFO order.
  const endpoints = servers.slice(0, 1).map(({ address }) => address)
  const connect = (name: string): ReturnType<typeof connectClient> =>
    connectClient(simulation.process(name).world, { endpoints, timeoutMs: TIMEOUT_MS })
  const begun: string[] = []
  const names = Array.from({ length: WORKERS }, (_, i) => `idle${i}`)
  const clients = names.map(connect)
  const workers: Worker[] = []
  for (const client of clients) {
    workers.push(client.queue('rare', codecs.text).work(async ({ value }) => void begun.push(value)))
    await simulation.sleep(IDLE_MS / WORKERS)
  }
  await simulation.sleep(IDLE_MS)
  const vanished = names.slice(0, VANISHED)
  const pairs = vanished.flatMap((name) => servers.map((server) => [name, server.name] as const))
  for (const [name, server] of pairs) simulation.partition(name, server)
  const owner = connect('rare-owner')
  if (isBatchedSeed(seed)) await owner.queue('rare', codecs.text).configure({ batched: true })
  await owner.queue('rare', codecs.text).push('alone')
  const pushedMs = simulation.nowMs
  await simulation.sleep(BEGUN_MS)
  const isLate = begun.length === 0
  for (const [name, server] of pairs) simulation.heal(name, server)
  for (const client of [...clients, owner]) client.close()
  await Promise.all(workers.map(async ({ stopped }) => stopped.catch(ignore)))
  return isLate
    ? [
        `job-late: a single job of ${Math.round(pushedMs)} ms has not started after ${BEGUN_MS} ms, although a worker is idle`,
      ]
    : []
}

function ignore(error: unknown): void {
  if (!(error instanceof SkeinError)) throw error
}
