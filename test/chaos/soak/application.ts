/**
 * An instance of the soak's application: an embedded server, and the workers of the run's features. It is killed and
 * redeployed like a server. Its only argument is `ApplicationOptions` as JSON.
 */
import { once } from 'node:events'
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Library from '../../../src/index.ts'
import { type Case, recordCase, startMarkerOf } from './coverage.ts'

export type WorkerKind = 'queues' | 'transactions' | 'steps'

export type ApplicationOptions = {
  /** The directory with the entry points of Skein, which may be those of the previous release. */
  readonly sourceDirectory: string
  readonly clusterDirectory: string
  readonly logFile: string
  /** Uses `Skein.open` instead of `Skein.start`. */
  readonly isShared: boolean
  readonly server: Omit<Library.StartOptions, 'clusterKey'>
  readonly workers: readonly WorkerKind[]
}

export type Application = {
  readonly client: Library.Client
  readonly workerOptions: { readonly ttlSeconds: number; readonly onError: (error: unknown) => void }
  /** Imports an entry point of the application's release. */
  readonly load: (name: string) => Promise<unknown>
  readonly reached: (name: Case) => void
}

export type Stoppable = { stop(options: { readonly withinMs: number }): Promise<unknown> }
type WorkerModule = { startWorkers(application: Application): readonly Stoppable[] | Promise<readonly Stoppable[]> }

const TTL_SECONDS = 5
const SHUTDOWN_MS = 10_000
/** Loaded on demand, because every restart pays for it. */
const WORKERS: Readonly<Record<WorkerKind, () => Promise<WorkerModule>>> = {
  queues: async () => import('./job-workers.ts'),
  transactions: async () => import('./features/transaction-workers.ts'),
  steps: async () => import('./features/step-workers.ts'),
}

// The server can be healthy, and be redeployed, before `Skein.start` resolves.
const terminated = once(process, 'SIGTERM')
const options = JSON.parse(process.argv[2] ?? '') as ApplicationOptions
const log = (what: unknown): void => appendFileSync(options.logFile, `${new Date().toISOString()} ${String(what)}\n`)
const reached = (name: Case): void => recordCase(options.clusterDirectory, name)
const load = async (name: string): Promise<unknown> => import(pathToFileURL(join(options.sourceDirectory, name)).href)
const { Skein } = (await load('index.js')) as typeof Library

const clusterKey = readFileSync(join(options.clusterDirectory, 'cluster-key'))
const onEvent = (event: Library.ServerEvent): void => {
  if (event.type === 'failed' || event.type === 'removed') throw new Error(JSON.stringify(event))
  if (event.type === 'warning') log(event.message)
}

async function startWorkers(client: Library.Client): Promise<readonly Stoppable[]> {
  const application = { client, workerOptions: { ttlSeconds: TTL_SECONDS, onError: log }, load, reached }
  const workers: Stoppable[] = []
  for (const kind of options.workers) workers.push(...(await (await WORKERS[kind]()).startWorkers(application)))
  return workers
}

/** Skein stops the workers and the server, and delays the exit until then. */
async function runShared(): Promise<void> {
  const skein = Skein.open({ ...options.server, clusterKey, gracePeriodMs: 2 * SHUTDOWN_MS }, onEvent)
  await skein.start()
  process.on('SIGTERM', () => process.exit(0))
  await startWorkers(skein.client)
  writeFileSync(startMarkerOf(options.clusterDirectory, process.pid), '')
}

async function runAlone(): Promise<void> {
  const server = await Skein.start({ ...options.server, clusterKey }, onEvent)
  const workers = await startWorkers(server.client)
  await terminated
  await Promise.all(workers.map(async (worker) => worker.stop({ withinMs: SHUTDOWN_MS })))
  try {
    await server.stop({ keepQuorum: true, timeoutMs: SHUTDOWN_MS })
    reached('stops that kept the quorum')
  } catch (error) {
    log(error)
    await server.stop()
  }
  process.exit(0)
}

await (options.isShared ? runShared() : runAlone())
