/**
 * An instance of the soak's application: an embedded server, and workers for a queue, its schedules and BullMQ. It is
 * killed and redeployed like a server. Its only argument is `ApplicationOptions` as JSON.
 */
import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { withBackend } from 'bullmq'
import type * as Backend from '../../../src/bullmq.ts'
import type * as Library from '../../../src/index.ts'
import { APPLICATION_USER } from '../../../src/lab/scenarios/mixed/users.ts'
import { CONCURRENCY, completionOf, tasksOf } from '../../../src/lab/scenarios/queue-handlers.ts'
import { MAILS, tickRunsOf, ticksOf } from './application-queues.ts'

export type ApplicationOptions = {
  /** The directory with the entry points of Skein, which may be those of the previous release. */
  readonly sourceDirectory: string
  readonly clusterKeyFile: string
  readonly server: Omit<Library.StartOptions, 'clusterKey'>
  readonly endpoints: readonly string[]
  readonly ca: string
}

const TTL_SECONDS = 5
const SHUTDOWN_MS = 10_000

const options = JSON.parse(process.argv[2] ?? '') as ApplicationOptions
const load = async (name: string): Promise<unknown> => import(pathToFileURL(join(options.sourceDirectory, name)).href)
const { Skein } = (await load('index.js')) as typeof Library
const { createSkeinBackend } = (await load('bullmq.js')) as typeof Backend

const clusterKey = readFileSync(options.clusterKeyFile)
const server = await Skein.start({ ...options.server, clusterKey }, (event) => {
  if (event.type === 'failed' || event.type === 'removed') throw new Error(JSON.stringify(event))
  if (event.type === 'warning') log(event.message)
})

function log(what: unknown): void {
  appendFileSync(join(options.server.dataDirectory, 'server.log'), `${new Date().toISOString()} ${String(what)}\n`)
}

// Before 0.8.0, `server.client` cannot log in.
const client = Skein.connect({ endpoints: options.endpoints, tls: { ca: options.ca }, auth: APPLICATION_USER })
const workerOptions = { concurrency: CONCURRENCY, ttlSeconds: TTL_SECONDS, onError: log }
const workers = [
  tasksOf(client).work(
    async (job) => completionOf(client, job, { jobs: new Map(), excusedAttempts: 0, hang: async () => undefined }),
    workerOptions,
  ),
  ticksOf(client).work(async ({ id, value }) => tickRunsOf(client).op.put(`${value}/${id}`, ''), workerOptions),
]
const { Worker } = withBackend(createSkeinBackend)
const mailer = new Worker(MAILS, async (job) => Object.keys(await job.getChildrenValues()).length, {
  connection: { client },
  concurrency: CONCURRENCY,
  lockDuration: 1_000 * TTL_SECONDS,
  stalledInterval: 1_000 * TTL_SECONDS,
  maxStalledCount: 1_000,
}).on('error', log)

async function shutDown(): Promise<void> {
  await Promise.all([...workers.map(async (worker) => worker.stop({ withinMs: SHUTDOWN_MS })), mailer.close()])
  client.close()
  await server.stop({ keepQuorum: true, timeoutMs: SHUTDOWN_MS }).catch(async (error: unknown) => {
    log(error)
    await server.stop()
  })
  process.exit(0)
}
process.once('SIGTERM', () => void shutDown())
