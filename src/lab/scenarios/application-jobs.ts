/**
 * Queue check under lost responses: a worker may hold a job without knowing it, or complete one that it believes
 * failed. Each job must still complete soon (`job-stuck`) and only once (`job-twice`). Leases far outlast the test, so
 * lease expiry rescues no job.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { codecs, connectClient, type Job, type Operation } from '../../client/index.ts'
import type { Stage } from '../run-case.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { isBatchedSeed } from './queue.ts'

const WORKERS = 2
const JOBS = 60
/**
 * Maximum job duration. All jobs are pushed up front, so workers are always busy and there is always a response to
 * drop.
 */
const MAX_JOB_MS = 60
/** Length of each window in which responses to a worker are blocked; `HEARD_MS` is the gap after it. */
const SILENT_MS = 700
const DELIVERY_MS = 300
/** Timeout of a worker's calls. */
const TIMEOUT_MS = 400
const TTL_SECONDS = 600
/** How long the check keeps dropping the servers' responses to queue workers. */
const TROUBLE_MS = 3_000
/**
 * Time limit for all jobs to complete once responses flow again. A failed job is retried after one second, then after
 * two.
 */
const DONE_MS = 10_000
const POLL_MS = 100

export async function checkJobs({ seed, simulation, cluster }: Stage): Promise<readonly string[]> {
  const draws = drawsOf(seed, 'application', 'jobs')
  const { endpoints } = cluster
  const connect = (name: string, timeoutMs: number): ReturnType<typeof connectClient> =>
    connectClient(simulation.process(name).world, { endpoints, timeoutMs })
  const names = Array.from({ length: WORKERS }, (_, i) => `worker${i}`)
  const clients = names.map((name) => connect(name, TIMEOUT_MS))
  const workers = clients.map((client) => {
    const { op } = client.with({ codec: codecs.text, prefix: 'done/' })
    const queue = client.queue('work', codecs.text)
    const work = async (job: Job<string>): Promise<Operation<unknown>> => {
      await simulation.sleep(draws.fraction(WORKERS + (job.token % JOBS)) * MAX_JOB_MS)
      return op.put(job.value, 'yes')
    }
    return queue.work(work, { ttlSeconds: TTL_SECONDS })
  })
  const owner = connect('owner', DONE_MS)
  const queue = owner.queue('work', codecs.text)
  if (isBatchedSeed(seed)) await queue.configure({ batched: true })
  const until = { isOver: false }
  const silence = async (name: string): Promise<void> => {
    while (!until.isOver) {
      await simulation.sleep(draws.fraction(names.indexOf(name)) * DELIVERY_MS)
      const undos = cluster.servers.map((server) => simulation.link(server.name, name).impair({ blocked: true }))
      await simulation.sleep(SILENT_MS)
      for (const undo of undos) undo()
      await simulation.sleep(DELIVERY_MS)
    }
  }
  const pushed = Array.from({ length: JOBS }, (_, i) => `job-${i}`)
  for (const job of pushed) await queue.push(job)
  const silences = names.map(silence)
  await simulation.sleep(TROUBLE_MS)
  until.isOver = true
  await Promise.all(silences)

  const done = owner.with({ codec: codecs.text, prefix: 'done/' })
  const endMs = simulation.nowMs + DONE_MS
  const times = new Map<string, number>()
  while (times.size < JOBS && simulation.nowMs < endMs) {
    // Keep the workers busy: an idle one revokes its lease, which would release its jobs.
    await queue.push(`more-${Math.round(simulation.nowMs)}`)
    await simulation.sleep(POLL_MS)
    times.clear()
    for await (const { key, version } of done.scan()) if (pushed.includes(key)) times.set(key, version)
  }
  for (const client of [...clients, owner]) client.close()
  await Promise.all(workers.map(async ({ stopped }) => stopped.catch(ignore)))
  return [
    ...pushed
      .filter((job) => !times.has(job))
      .map((job) => `job-stuck: ${job} is not done ${DONE_MS} ms after answers to workers were lost`),
    ...[...times]
      .filter(([, count]) => count > 1)
      .map(([job, count]) => `job-twice: ${job} was completed ${count} times`),
  ]
}

function ignore(error: unknown): void {
  if (!(error instanceof SkeinError)) throw error
}
