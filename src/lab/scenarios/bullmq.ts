/**
 * Jobs and flows through the BullMQ back end. BullMQ's own classes use real timers, so the clients make their calls:
 * they add, start, extend and finish jobs, abandon some, and check for stalls.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { openBackend, type SkeinBackend } from '../../client/bullmq/index.ts'
import type { Client } from '../../client/index.ts'
import type { Stage } from '../run-case.ts'
import type { OperationContext, ScenarioTemplate } from './scenario-template.ts'

type JobJson = Parameters<SkeinBackend['addJob']>[0]
type JobsOptions = JobJson['opts']
type MinimalJob = Parameters<SkeinBackend['moveToCompleted']>[0]
type HeldJob = { readonly id: string; readonly token: string }
type Worker = { readonly backend: SkeinBackend; readonly attempts: HeldJob[]; readonly nextToken: () => string }
type State = {
  readonly stage: Stage
  readonly workers: Map<Client, Worker>
  /** The jobs whose addition was acknowledged. */
  readonly added: Set<string>
  /** The children of each parent, acknowledged or not. */
  readonly children: Map<string, readonly string[]>
  /** The token of each job's acknowledged completion, which is also its result. */
  readonly completedBy: Map<string, string>
  /** How often each job has reached a worker. */
  readonly starts: Map<string, number>
  readonly counts: { stalls: number; parents: number; staleCompletions: number }
  readonly problems: string[]
}

const PREFIX = 'bull'
const QUEUE = 'jobs'
const QUEUE_KEY = `${PREFIX}:${QUEUE}`
const LOCKS_MS = [400, 800, 2_000] as const
const OPTIONS: readonly JobsOptions[] = [{}, {}, { lifo: true }, { priority: 5 }, { delay: 300 }]
const UNFINISHED = ['waiting', 'prioritized', 'delayed', 'active', 'waiting-children'] as const
const CONCURRENCY = 3
const UUID_LENGTH = 36
/** Each job takes several transactions, which makes a run at the template's pace expensive. */
const MAX_PAUSE_MS = 200
const SETTLE_LOCK_MS = 10_000
const SETTLE_POLL_MS = 1_000
const SETTLE_POLLS = 90

/** Most workers have the tokens of one with a processor, and so defer their starts. */
function openWorker(client: Client, wallMs: () => number, lockDuration: number, number: number): Worker {
  const host = {
    applicationMs: () => Math.floor(wallMs()),
    loadBullmq: () => undefined,
    borrow: () => ({ client, release() {} }),
  }
  const options = { connection: { client }, lockDuration, stalledInterval: 200, maxStalledCount: Infinity }
  const id = number % 4 === 3 ? `manual${number}` : String(number).padStart(UUID_LENGTH, '0')
  let tokens = 0
  return { backend: openBackend(host, QUEUE, options, {}), attempts: [], nextToken: () => `${id}:${tokens++}` }
}

const lockMsOf = ({ stage }: State): number => LOCKS_MS[stage.seed % LOCKS_MS.length] as number

const jobOf = (opts: JobsOptions, timestamp: number): JobJson =>
  ({ name: 'job', data: '{}', opts, timestamp }) as JobJson

async function addFlow({ backend }: Worker, state: State, id: string, size: number): Promise<void> {
  const children = Array.from({ length: size }, (_, i) => `${id}-child${i}`)
  const entryOf = (jobId: string) => ({
    prefix: PREFIX,
    queueName: QUEUE,
    jobId,
    jobData: { ...jobOf({ jobId }, 0), ...(jobId !== id && { parent: { queueKey: QUEUE_KEY, id } }) },
    parentKeyOpts: { addToWaitingChildren: jobId === id },
  })
  state.children.set(id, children)
  await backend.addFlow([id, ...children].map(entryOf))
  for (const one of [id, ...children]) state.added.add(one)
}

/** Resolves with whether the response had a job. */
async function receive({ backend, attempts }: Worker, state: State, fetched: unknown, token: string): Promise<boolean> {
  const [job, id] = fetched as [JobJson | null | undefined, string]
  if (!job) return false
  attempts.push({ id, token })
  state.starts.set(id, (state.starts.get(id) ?? 0) + 1)
  const children = state.children.get(id)
  if (children === undefined) return true
  const results = await backend.getProcessedChildrenValues(id)
  const pending = children.find((child) => results[`${QUEUE_KEY}:${child}`] === undefined)
  if (pending !== undefined) state.problems.push(`parent-early: ${id} started before ${pending} had completed`)
  state.counts.parents++
  return true
}

/** Starts up to `CONCURRENCY` jobs, and resolves with whether there was any. */
async function start(worker: Worker, state: State): Promise<boolean> {
  const startOne = async (token: string): Promise<boolean> =>
    receive(worker, state, await worker.backend.moveToActive(token), token)
  return (await Promise.all(Array.from({ length: CONCURRENCY }, worker.nextToken).map(startOne))).includes(true)
}

/** Resolves with false if the back end rejects the call with one of BullMQ's errors, such as for a lost lock. */
async function isAccepted(call: Promise<unknown>): Promise<boolean> {
  try {
    await call
    return true
  } catch (error) {
    if (error instanceof SkeinError || typeof (error as { code?: unknown }).code !== 'number') throw error
    return false
  }
}

/** At once, so that siblings race to release their parent. */
async function completeAll(worker: Worker, state: State, fetchNext: boolean = false): Promise<void> {
  const { backend, attempts } = worker
  const complete = async ({ id, token }: HeldJob): Promise<void> => {
    const completing = backend.moveToCompleted({ id } as MinimalJob, token, false, token, fetchNext)
    if (!(await isAccepted(completing))) return void state.counts.staleCompletions++
    const earlier = state.completedBy.get(id)
    if (earlier !== undefined) state.problems.push(`queue-twice: ${earlier} and ${token} both completed ${id}`)
    state.completedBy.set(id, token)
    await receive(worker, state, (await completing).result, token)
  }
  await Promise.all(attempts.splice(0).map(complete))
}

async function checkStalls({ backend }: Worker, { counts }: State): Promise<void> {
  const stalled = await backend.moveStalledJobsToWait()
  counts.stalls += stalled.length
}

async function act({ client, id, fraction, integer, sleep, wallMs }: OperationContext, state: State): Promise<void> {
  await sleep(fraction(4) * MAX_PAUSE_MS)
  const worker = state.workers.get(client) ?? openWorker(client, wallMs, lockMsOf(state), state.workers.size)
  state.workers.set(client, worker)
  const { backend, attempts } = worker
  const draw = fraction(0)
  if (draw < 0.15) {
    // A generated id, or one that other clients add too.
    const jobId = fraction(1) < 0.5 ? '' : `shared${integer(2, 8)}`
    const options = OPTIONS[integer(3, OPTIONS.length)] as JobsOptions
    state.added.add(await backend.addJob(jobOf(options, Math.floor(wallMs())), jobId))
  } else if (draw < 0.22) await addFlow(worker, state, id, 2 + integer(1, 2))
  else if (draw < 0.37) await checkStalls(worker, state)
  else if (attempts.length === 0) {
    await start(worker, state)
    // Quick jobs, whose starts are still deferred.
    if (fraction(1) < 0.4) await completeAll(worker, state, true)
  } else if (draw < 0.7) await completeAll(worker, state, fraction(1) < 0.5)
  else {
    const attempt = attempts[0] as HeldJob
    if (draw < 0.85) return void (await backend.extendLock(attempt.id, attempt.token, lockMsOf(state)))
    attempts.shift()
    // Otherwise the job is abandoned, as in a crash.
    if (draw < 0.93) await isAccepted(backend.retryJob(attempt.id, false, attempt.token))
  }
}

async function drain(worker: Worker, state: State, sleep: (ms: number) => Promise<void>): Promise<void> {
  for (let polls = 0; polls < SETTLE_POLLS;) {
    const hasStarted = await start(worker, state)
    await completeAll(worker, state)
    if (hasStarted) continue
    if ((await worker.backend.getCounts([...UNFINISHED])).every((count) => count === 0)) return
    await checkStalls(worker, state)
    await sleep(SETTLE_POLL_MS)
    // A job that was delayed while the clocks were ahead may not be due for hours.
    if (++polls === SETTLE_POLLS / 2) await worker.backend.promoteJobs(1_000)
  }
}

async function checkJobs({ backend }: Worker, state: State): Promise<void> {
  const { added, children, completedBy, starts, problems } = state
  const ids = [...new Set([...added, ...children.keys(), ...[...children.values()].flat()])]
  const jobs = new Map(await Promise.all(ids.map(async (id) => [id, await backend.getJobData(id)] as const)))
  for (const id of added) {
    const job = jobs.get(id)
    const token = completedBy.get(id)
    if (job === undefined) problems.push(`queue-lost: ${id} was acknowledged, and does not exist`)
    else if (job.finishedOn === undefined) problems.push(`job-stuck: ${id} is still ${await backend.getState(id)}`)
    else if (token !== undefined && job.returnvalue !== JSON.stringify(token))
      problems.push(`queue-twice: ${token} completed ${id}, but its result is ${job.returnvalue}`)
    else if (job.attemptsStarted < (starts.get(id) ?? 0))
      problems.push(`start-uncounted: ${id} has started ${starts.get(id)} times, but counts ${job.attemptsStarted}`)
  }
  const exists = (id: string): boolean => jobs.get(id) !== undefined
  for (const [parent, own] of children)
    if (own.some((child) => exists(child) !== exists(parent)))
      problems.push(`flow-partial: only some jobs of the flow ${parent} exist`)
}

export const BULLMQ: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'bullmq',
  summary: 'BullMQ’s back end: no job is lost or completes twice, and parents run after their children',
  begin: (stage) => ({
    stage,
    workers: new Map(),
    added: new Set(),
    children: new Map(),
    completedBy: new Map(),
    starts: new Map(),
    counts: { stalls: 0, parents: 0, staleCompletions: 0 },
    problems: [],
  }),
  act,
  async settle(client, state, sleep) {
    const { clock } = state.stage.simulation.process('settle').world
    const open = (lockMs: number, nth: number): Worker =>
      openWorker(client, () => clock.wallMs(), lockMs, state.workers.size + nth)
    const [slow, worker] = [open(1, 0), open(SETTLE_LOCK_MS, 1)]
    // Faults can leave the clients little time, so each run ends with a flow, and a worker that outlasts its locks.
    await addFlow(worker, state, 'last', 2)
    await start(slow, state)
    await drain(worker, state, sleep)
    await completeAll(slow, state)
    await checkJobs(worker, state)
  },
  check: ({ problems, counts }) => [
    ...problems,
    ...Object.entries(counts).flatMap(([name, count]) => (count > 0 ? [] : `queue-unreached: the run had no ${name}`)),
  ],
  tally: ({ counts, added }) => ({ ...counts, jobs: added.size }),
}
