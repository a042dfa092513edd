/** The application of `queue-workers.ts`: its jobs, and a worker whose handler does what each job says. */
import { type Client, codecs, connectClient, type Job, type JobQueue, type WorkerEvent } from '../../client/index.ts'
import { DEFAULT_ATTEMPTS } from '../../platform/base/index.ts'
import type { ExpectedJob } from './queue-work-checker.ts'
import type { Stage } from '../run-case.ts'

export const BEHAVIOURS = [
  'compete',
  'fan-out',
  'recur',
  'progress',
  'throw-once',
  'throw',
  'block',
  'hang',
  'give-up',
  'resume',
] as const

export type Task = {
  readonly name: string
  readonly behaviour: (typeof BEHAVIOURS)[number] | 'return'
  /** The other jobs of its contest. */
  readonly rivals?: readonly string[]
  readonly padding?: string
  /** Set by the handler of `resume`, with `setValue`. */
  readonly isSaved?: boolean
}

/** The jobs of one phase of a run, and what its workers have observed. */
export type WorkPhase = {
  readonly jobs: Map<string, ExpectedJob>
  excusedAttempts: number
  /** Resolves when a handler that hangs continues. */
  readonly hang: () => Promise<void>
}

export const DONE_PREFIX = 'tasks-done/'
export const WINNER_PREFIX = 'tasks-won/'
export const CONCURRENCY = 3
const TTL_SECONDS = 5
const TIMEOUT_MS = 3_000
const BLOCK_MS = 200
/** Longer than any leap of a clock, so that only `promote` ends it. */
export const FOR_EVER_MS: number = 50 * 365 * 86_400_000

export const TASKS = 'tasks'
export const tasksOf = (client: Client): JobQueue<Task> => client.queue<Task>(TASKS)

/** Starts a worker in a process of its own. Returns the function that stops it and closes its client. */
export function startTaskWorker(stage: Stage, processName: string, phase: WorkPhase): () => Promise<void> {
  const process = stage.simulation.process(processName)
  let grants = 0
  const client = connectClient(process.world, {
    ...stage.access,
    endpoints: stage.cluster.endpoints,
    timeoutMs: TIMEOUT_MS,
    onCall({ method, error }) {
      if (method.endsWith('LeaseGrant') && grants++ > 0) phase.excusedAttempts++
      // A full store cannot record that a claim was no attempt.
      if (error?.code === 'quota-exceeded') phase.excusedAttempts = Number.POSITIVE_INFINITY
    },
  })
  const running: string[] = []
  const handle = async (job: Job<Task>): Promise<unknown> => {
    const { name, behaviour } = job.value
    const expected = phase.jobs.get(name)
    if (expected !== undefined) expected.starts++
    if (expected?.barredBy !== undefined && expected.isPromoted !== true)
      stage.problems.push(
        `worker-${expected.barredBy}: ${name} has started, although the store acknowledged that it will not`,
      )
    if (expected?.isSaved === true && job.value.isSaved !== true)
      stage.problems.push(`worker-value: ${name} has lost the value that an earlier attempt set`)
    if (running.includes(name)) stage.problems.push(`worker-overlap: ${processName} runs ${name} twice at once`)
    if (running.push(name) > CONCURRENCY) stage.problems.push(`worker-slots: ${processName} runs ${running.join(', ')}`)
    try {
      // To its own process, a computation is time that passes without a turn of the event loop.
      if (behaviour === 'block') process.clock.leap(BLOCK_MS)
      return await completionOf(client, job, phase)
    } finally {
      running.splice(running.indexOf(name), 1)
    }
  }
  const onEvent = ({ type, job }: WorkerEvent<Task>): void => {
    const expected = phase.jobs.get(job.value.name)
    if (type === 'failed' && job.attempt >= job.maxAttempts)
      stage.problems.push(
        `worker-attempts: ${job.value.name} is retried after attempt ${job.attempt} of ${job.maxAttempts}`,
      )
    // The answer to a failure may arrive after another worker has finished the job.
    const isFinished = expected?.reported === 'completed' || expected?.reported === 'dead'
    const isOutcome = type === 'completed' || type === 'failed' || type === 'dead'
    if (expected !== undefined && isOutcome && !isFinished) expected.reported = type
  }
  const options = { concurrency: CONCURRENCY, ttlSeconds: TTL_SECONDS, onError: () => undefined, onEvent }
  const worker = tasksOf(client).work(handle, options)
  return async () => {
    await worker.stop()
    client.close()
  }
}

/** Runs a job, and resolves with the operations that complete it. */
export async function completionOf(client: Client, job: Job<Task>, phase: WorkPhase): Promise<readonly unknown[]> {
  const done = client.with({ codec: codecs.text, prefix: DONE_PREFIX })
  return [done.op.put(job.value.name, ''), ...(await perform(client, job, phase))]
}

/** Resolves with the operations that the job's behaviour adds to its completion. */
async function perform(client: Client, job: Job<Task>, { jobs, hang }: WorkPhase): Promise<readonly unknown[]> {
  const { name, behaviour, rivals = [] } = job.value
  const child = (suffix: string): Task => {
    const own = `${name}/${suffix}`
    if (!jobs.has(own)) jobs.set(own, { attempts: DEFAULT_ATTEMPTS, parent: name, isAcknowledged: false, starts: 0 })
    return { name: own, behaviour: 'return' }
  }
  switch (behaviour) {
    case 'compete': {
      const winners = client.with({ codec: codecs.text, prefix: WINNER_PREFIX })
      const isOpen = rivals.map((rival) => winners.when(rival).missing())
      return [
        client
          .txn()
          .if(...isOpen)
          .do(winners.op.put(name, ''))
          .nested(),
      ]
    }
    case 'fan-out':
      return ['left', 'right'].map((suffix) => tasksOf(client).op.push(child(suffix)))
    case 'recur':
      return [tasksOf(client).op.push(child('next'), { id: job.id })]
    case 'progress':
      await Promise.all([job.progress(1), job.progress(2)])
      return []
    case 'throw-once':
    case 'throw':
      if (behaviour === 'throw' || job.attempt === 1) throw new Error('drawn')
      return []
    case 'hang':
      await hang()
      return []
    case 'give-up':
    case 'resume':
      await endEarly(job, jobs.get(name))
      return []
    case 'block':
    case 'return':
      return []
    default:
      return behaviour satisfies never
  }
}

/** Fails the job for good, or saves a step in its value and waits to be promoted. */
async function endEarly(job: Job<Task>, expected: ExpectedJob | undefined): Promise<void> {
  if (expected === undefined || job.value.isSaved === true) return
  const isFinal = job.value.behaviour === 'give-up'
  if (!isFinal) {
    await job.setValue({ ...job.value, isSaved: true })
    expected.isSaved = true
  }
  await job.fail(new Error('drawn'), isFinal ? { final: true } : { delayMs: FOR_EVER_MS })
  expected.barredBy = isFinal ? 'final' : 'delay'
}
