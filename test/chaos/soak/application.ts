/**
 * An instance of the soak's application: an embedded server, and workers for a queue, its schedules and BullMQ. It is
 * killed and redeployed like a server. Its only argument is `ApplicationOptions` as JSON.
 */
import { once } from 'node:events'
import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { type Job, withBackend } from 'bullmq'
import type * as Backend from '../../../src/bullmq.ts'
import type * as Library from '../../../src/index.ts'
import { APPLICATION_USER } from '../../../src/lab/scenarios/mixed/users.ts'
import { CONCURRENCY, completionOf, type Task, tasksOf } from '../../../src/lab/scenarios/queue-handlers.ts'
import { type Mail, MAILS, tickRunsOf, ticksOf } from './application-queues.ts'
import { recordCase } from './coverage.ts'

export type ApplicationOptions = {
  /** The directory with the entry points of Skein, which may be those of the previous release. */
  readonly sourceDirectory: string
  readonly isPreviousRelease: boolean
  readonly clusterDirectory: string
  readonly server: Omit<Library.StartOptions, 'clusterKey'>
  readonly endpoints: readonly string[]
  readonly ca: string
}

const TTL_SECONDS = 5
const SHUTDOWN_MS = 10_000
/** Long enough for kills and redeploys to interrupt handlers. */
const SLOW_JOB_MS = 5_000

// The server can be healthy, and be redeployed, before `Skein.start` resolves.
const terminated = once(process, 'SIGTERM')
const options = JSON.parse(process.argv[2] ?? '') as ApplicationOptions
const { clusterDirectory, isPreviousRelease } = options
const load = async (name: string): Promise<unknown> => import(pathToFileURL(join(options.sourceDirectory, name)).href)
const { Skein } = (await load('index.js')) as typeof Library
const { createSkeinBackend } = (await load('bullmq.js')) as typeof Backend

const clusterKey = readFileSync(join(clusterDirectory, 'cluster-key'))
// Before 0.8.0, `server.client` cannot log in.
const login = isPreviousRelease ? {} : { client: { auth: APPLICATION_USER } }
const server = await Skein.start({ ...options.server, ...login, clusterKey }, (event) => {
  if (event.type === 'failed' || event.type === 'removed') throw new Error(JSON.stringify(event))
  if (event.type === 'warning') log(event.message)
})
const client = isPreviousRelease
  ? Skein.connect({ endpoints: options.endpoints, tls: { ca: options.ca }, auth: APPLICATION_USER })
  : server.client

function log(what: unknown): void {
  appendFileSync(join(options.server.dataDirectory, 'server.log'), `${new Date().toISOString()} ${String(what)}\n`)
}

let slowHandlers = 0
async function workSlowly(): Promise<void> {
  slowHandlers++
  await pause(SLOW_JOB_MS)
  slowHandlers--
}

async function runTask(job: Library.Job<Task>): Promise<unknown> {
  const { behaviour } = job.value
  if (job.attempt > 1 && behaviour === 'hang') recordCase(clusterDirectory, 'jobs redelivered')
  if (job.attempt > 1 && behaviour === 'throw-once') recordCase(clusterDirectory, 'jobs retried after an error')
  return completionOf(client, job, { jobs: new Map(), excusedAttempts: 0, hang: workSlowly })
}

async function runMail(job: Job<Mail>): Promise<number> {
  if (job.stalledCounter > 0) recordCase(clusterDirectory, 'stalled BullMQ jobs')
  const children = Object.keys(await job.getChildrenValues()).length
  if (job.data.isSlow) await workSlowly()
  return children
}

const workerOptions = { concurrency: CONCURRENCY, ttlSeconds: TTL_SECONDS, onError: log }
const workers = [
  tasksOf(client).work(runTask, workerOptions),
  ticksOf(client).work(async ({ id, value }) => tickRunsOf(client).op.put(`${value}/${id}`, ''), workerOptions),
]
const { Worker } = withBackend(createSkeinBackend)
const mailer = new Worker(MAILS, runMail, {
  connection: { client },
  concurrency: CONCURRENCY,
  lockDuration: 1_000 * TTL_SECONDS,
  stalledInterval: 1_000 * TTL_SECONDS,
  maxStalledCount: 1_000,
}).on('error', log)

await terminated
if (slowHandlers > 0) recordCase(clusterDirectory, 'stops with a running handler')
await Promise.all([...workers.map(async (worker) => worker.stop({ withinMs: SHUTDOWN_MS })), mailer.close()])
try {
  await server.stop({ keepQuorum: true, timeoutMs: SHUTDOWN_MS })
  recordCase(clusterDirectory, 'stops that kept the quorum')
} catch (error) {
  log(error)
  await server.stop()
}
process.exit(0)
