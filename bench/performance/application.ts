/**
 * One instance of the application that `embedded.ts` measures. It loads only its own queue library, as an application
 * would, so that its start and memory count nothing else.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { StartOptions } from 'skein'

export type Setup = { readonly concurrency: number } & (
  | { readonly type: 'skein'; readonly options: StartOptions; readonly clusterKey: string }
  | { readonly type: 'bullmq'; readonly port: number }
)

/** How producers and handlers behave. Each producer awaits its push, then `pauseMs`. */
export type Pace = {
  readonly producers: number
  readonly pauseMs: number
  readonly handlerMs: number
  /** Of each producer, in one round. */
  readonly maxPushes?: number
}
export type Command =
  | { readonly type: 'push'; readonly pace: Pace; readonly forMs: number }
  | { readonly type: 'report' }
/** What has happened since the last report. There is one latency for each job that has started. */
export type Report = { readonly pushed: number; readonly latenciesMs: readonly number[] }

type Job = { readonly pushedMs: number; readonly handlerMs: number }
type Push = (job: Job) => Promise<unknown>

/** All processes share this clock. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6
let report = { pushed: 0, latenciesMs: [] as number[] }

async function handle({ pushedMs, handlerMs }: Job): Promise<void> {
  report.latenciesMs.push(nowMs() - pushedMs)
  if (handlerMs > 0) await pause(handlerMs)
}

async function startSkein(options: StartOptions, concurrency: number): Promise<Push> {
  const { Skein } = await import('skein')
  const server = await Skein.start(options)
  await server.ready({ featureLevel: true })
  const jobs = server.client.queue<Job>('jobs')
  jobs.work(async ({ value }) => handle(value), { concurrency })
  return async (job) => jobs.push(job, { attempts: 3, backoffMs: 500 })
}

async function startBullmq(port: number, concurrency: number): Promise<Push> {
  const { Queue, Worker } = await import('bullmq')
  const connection = { host: '127.0.0.1', port }
  const jobs = new Queue<Job>('jobs', { connection })
  await new Worker<Job>('jobs', async ({ data }) => handle(data), { connection, concurrency }).waitUntilReady()
  return async (job) => jobs.add('job', job, { attempts: 3, backoff: 500, removeOnComplete: true })
}

async function produce({ pauseMs, handlerMs, maxPushes = Infinity }: Pace, untilMs: number): Promise<void> {
  for (let pushes = 0; pushes < maxPushes && nowMs() < untilMs; pushes++) {
    await push({ pushedMs: nowMs(), handlerMs })
    report.pushed++
    if (pauseMs > 0) await pause(pauseMs)
  }
}

async function execute(command: Command): Promise<void> {
  if (command.type === 'push') {
    const { pace, forMs } = command
    await Promise.all(Array.from({ length: pace.producers }, async () => produce(pace, nowMs() + forMs)))
  }
  process.send?.(report)
  report = { pushed: 0, latenciesMs: [] }
}

process.once('disconnect', () => process.exit(1))
const setup = JSON.parse(process.argv[2] ?? '') as Setup
const push = await (setup.type === 'skein'
  ? startSkein({ ...setup.options, clusterKey: Buffer.from(setup.clusterKey, 'hex') }, setup.concurrency)
  : startBullmq(setup.port, setup.concurrency))
process.on('message', (command: Command) => void execute(command))
await execute({ type: 'report' })
