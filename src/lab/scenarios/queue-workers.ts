/**
 * Runs `queue.work` beside the `queue` workload, on a second queue of the same kind. Two workers run under faults. Then
 * one runs without, so that every run reaches every handler, and that no fault excuses a lost attempt or a stall.
 */
import { type Client, codecs, type PushOptions } from '../../client/index.ts'
import { DEFAULT_ATTEMPTS } from '../../platform/base/index.ts'
import { decodeSegment } from '../../protocol/wire/index.ts'
import { checkQueueWork, type ExpectedJob } from './queue-work-checker.ts'
import { type ScenarioHooks, several, type Stage } from '../run-case.ts'
import {
  BEHAVIOURS,
  CONCURRENCY,
  DONE_PREFIX,
  startTaskWorker,
  TASKS,
  tasksOf,
  WINNER_PREFIX,
} from './queue-handlers.ts'
import type { Task, WorkPhase } from './queue-handlers.ts'
import { checkExpiry, checkPlaces, debounce, promoteSaved } from './queue-operations.ts'
import { startTemplate, type OperationContext, type ScenarioTemplate } from './scenario-template.ts'

type WorkedQueue = {
  readonly kind: 'ordinary' | 'batched' | 'switched' | 'limited'
  /** Whether jobs must be small, because the store has a small quota. */
  readonly isSmall?: boolean
}

type WorkRun = WorkedQueue & {
  readonly stage: Stage
  readonly underFaults: WorkPhase
  configurations: number
  completed: number
}

/** Jobs that one call pushes. */
type Burst = {
  readonly id: string
  readonly behaviour: Task['behaviour']
  readonly count: number
  readonly options?: PushOptions
  readonly sizeBytes?: number
}

const WORKERS = 2
const MAX_JOBS_UNDER_FAULTS = 80
/** Enough for workers to prefetch. */
const BACKLOG = 72
const CONTESTANTS = 3
/** The second is too large to be packed, and two of the third to share a completion that retains them. */
const SIZES_BYTES = [0, 5_000, 140_000] as const
const RETRIES = { attempts: CONCURRENCY, backoffMs: 50, maxBackoffMs: 80, jitter: 0.5 } as const
const TIME_LIMIT_MS = 200
const HANG_MS = 1_500
const POLL_MS = 250
/** Longer than a lease, a backoff and a failover together. */
const STALL_MS = 90_000

/** Adds the workers, their producer and their checks to the hooks of the `queue` workload. */
export function withWorkers(stage: Stage, hooks: ScenarioHooks, queue: WorkedQueue): ScenarioHooks {
  const underFaults = phaseOf(async () => stage.simulation.sleep(HANG_MS))
  const template: ScenarioTemplate<WorkRun> = {
    name: 'queue-workers',
    summary: 'pushes jobs for real workers',
    begin: () => ({ ...queue, stage, underFaults, configurations: 0, completed: 0 }),
    act: produce,
    settle,
    check: () => [],
  }
  const producer = startTemplate(template, stage, 1, 'task-producer')
  const workers = several(WORKERS, 'task-worker', async (name) => {
    const stop = startTaskWorker(stage, name, underFaults)
    while (stage.running) await stage.simulation.sleep(POLL_MS)
    await stop()
  })
  return {
    ...hooks,
    clients: { ...hooks.clients, ...producer.clients },
    observers: { ...hooks.observers, ...workers },
    async settle(members) {
      await hooks.settle?.(members)
      await producer.settle?.(members)
    },
    check() {
      const checked = hooks.check()
      return { ...checked, tally: { ...checked.tally, handled: producer.state.completed } }
    },
  }
}

const phaseOf = (hang: WorkPhase['hang']): WorkPhase => ({ jobs: new Map(), excusedAttempts: 0, hang })

async function configure(client: Client, run: WorkRun): Promise<void> {
  const { kind, configurations, stage, isSmall } = run
  await tasksOf(client).configure({
    keepDead: '3650d',
    ...(stage.seed % 5 === 0 && isSmall !== true && { keepDone: '1h' }),
    ...(kind === 'limited' && { concurrency: CONCURRENCY + 1, groups: { concurrency: 1 } }),
    ...(kind === 'batched' && { batched: true }),
    ...(kind === 'switched' && { batched: configurations % 2 === 0 }),
  })
  run.configurations++
}

async function produce({ client, id, fraction, integer }: OperationContext, run: WorkRun): Promise<void> {
  const { kind, underFaults, isSmall } = run
  if (run.configurations === 0 || (kind === 'switched' && fraction(0) < 0.05)) return configure(client, run)
  if (fraction(10) < 0.05) return promoteSaved(client, underFaults)
  if (fraction(1) > 0.2 || underFaults.jobs.size > MAX_JOBS_UNDER_FAULTS) return undefined
  if (fraction(2) < 0.1) return push(client, underFaults, { id, behaviour: 'compete', count: BACKLOG })
  if (fraction(11) < 0.15) return debounce(client, underFaults, id, fraction(12) < 0.5)
  const behaviour = BEHAVIOURS[integer(3, BEHAVIOURS.length)] ?? 'return'
  const isGrouped = kind === 'limited' && fraction(6) < 0.7
  const options: PushOptions = {
    ...(fraction(4) < 0.5 && RETRIES),
    ...(fraction(5) < 0.2 && { keepResult: '1h' }),
    ...(isGrouped && { group: `group-${integer(7, 3)}` }),
    ...(fraction(13) < 0.3 && { priority: integer(14, 2_001) - 1_000 }),
    ...(!isGrouped && fraction(16) < 0.3 && { delayMs: 1 + integer(17, 300) }),
    // Jobs at the front of a group would run in reverse.
    ...(!isGrouped && fraction(15) < 0.2 && { front: true }),
  }
  const sizeBytes = isSmall === true || fraction(8) > 0.2 ? 0 : (SIZES_BYTES[integer(9, SIZES_BYTES.length)] ?? 0)
  const count = behaviour === 'hang' ? 1 : CONTESTANTS
  return push(client, underFaults, { id, behaviour, count, options, sizeBytes })
}

async function push(client: Client, { jobs }: WorkPhase, burst: Burst): Promise<void> {
  const { id, behaviour, count, sizeBytes = 0 } = burst
  const options: PushOptions = {
    ...burst.options,
    ...(behaviour === 'throw' && RETRIES),
    ...(behaviour === 'hang' && { ...RETRIES, timeLimitMs: TIME_LIMIT_MS }),
  }
  const names = Array.from({ length: count }, (_, i) => `${id}.${i}`)
  const tasks = names.map((name, i): Task => {
    const first = i - (i % CONTESTANTS)
    jobs.set(name, {
      attempts: options.attempts ?? DEFAULT_ATTEMPTS,
      contest: behaviour === 'compete' ? `the contest of ${names[first]}` : undefined,
      follows: options.group === undefined ? undefined : names[i - 1],
      givesUp: behaviour === 'give-up',
      isAcknowledged: false,
      starts: 0,
    })
    const rivals = names.slice(first, first + CONTESTANTS).filter((other) => other !== name)
    return { name, behaviour, rivals, padding: 'x'.repeat(sizeBytes) }
  })
  await tasksOf(client).pushMany(tasks, { ...options, each: ({ name }) => (behaviour === 'recur' ? { id: name } : {}) })
  for (const name of names) (jobs.get(name) as ExpectedJob).isAcknowledged = true
}

async function settle(client: Client, run: WorkRun): Promise<void> {
  const { stage, underFaults } = run
  await drain(client, run, underFaults)

  const isPacked = run.kind !== 'switched'
  // After an upgrade, the first take may only tell the client that it may ask for packing.
  if (isPacked) for (let takes = 0; takes < 2; takes++) await (await tasksOf(client).tryTake())?.requeue()
  const calm = phaseOf(async () => undefined)
  stage.problems.push(...(await checkPlaces(client, calm)))
  if (run.kind === 'limited') stage.problems.push(...(await checkPlaces(client, calm, 'ranked')))
  await debounce(client, calm, 'debounced', false)
  await push(client, calm, { id: 'backlog', behaviour: 'compete', count: BACKLOG })
  await push(client, calm, { id: 'with-options', behaviour: 'compete', count: 2 * CONTESTANTS, options: RETRIES })
  if (isPacked) stage.problems.push(...(await checkPacked(client)))
  for (const behaviour of BEHAVIOURS) await push(client, calm, { id: behaviour, behaviour, count: 1, options: RETRIES })
  await drain(client, run, calm)
  await expireDeadJobs(client, run, calm)

  // The hung job has an attempt for each of the worker's slots, and the healthy ones come after all of them.
  const hung = phaseOf(async () => new Promise(() => undefined))
  await push(client, hung, { id: 'hung', behaviour: 'hang', count: 1 })
  hung.jobs.clear()
  await push(client, hung, { id: 'healthy', behaviour: 'return', count: CONCURRENCY, options: { delayMs: HANG_MS } })
  await drain(client, run, hung, 1)
  if (run.completed < BACKLOG) stage.problems.push(`worker-unreached: handlers completed only ${run.completed} jobs`)
}

/** With no worker running, the jobs that were just pushed must be packed, and the index must count what it lists. */
async function checkPacked(client: Client): Promise<readonly string[]> {
  const queue = tasksOf(client)
  const segments = await client.scan({ prefix: `${TASKS}/segments/` }).all()
  const listed: string[] = []
  for await (const { id } of queue.list({ state: 'waiting' })) listed.push(id)
  const { waiting } = await queue.counts()
  return [
    ...(segments.some(({ value }) => decodeSegment(value)?.records !== undefined)
      ? []
      : ['worker-unreached: no job with options was packed']),
    ...(waiting === listed.length
      ? []
      : [`worker-miscounted: ${waiting} jobs are counted as waiting, but ${listed.length} are listed`]),
  ]
}

async function expireDeadJobs(client: Client, { stage }: WorkRun, phase: WorkPhase): Promise<void> {
  const { simulation, problems } = stage
  const untilMs = simulation.nowMs + STALL_MS
  const pause = async (): Promise<boolean> => simulation.sleep(POLL_MS).then(() => simulation.nowMs < untilMs)
  const stop = startTaskWorker(stage, 'task-worker0', phase)
  problems.push(...(await checkExpiry(client, 'give-up.0', pause)))
  await stop()
}

/** Runs a worker until only `hungJobs` are left, and checks the jobs of the phase. */
async function drain(client: Client, run: WorkRun, phase: WorkPhase, hungJobs = 0): Promise<void> {
  const { simulation, problems } = run.stage
  const queue = tasksOf(client)
  const stop = startTaskWorker(run.stage, 'task-worker0', phase)
  for (const untilMs = simulation.nowMs + STALL_MS; ; await simulation.sleep(POLL_MS)) {
    const { waiting, active, delayed } = await queue.counts()
    if (waiting + active + delayed <= hungJobs) break
    if (delayed > 0) await promoteSaved(client, phase)
    if (simulation.nowMs < untilMs) continue
    problems.push(`worker-stalled: ${waiting} jobs still wait, ${active} are active and ${delayed} delayed`)
    return void stop()
  }
  await stop()
  const keysOf = async (prefix: string) => client.with({ codec: codecs.text, prefix }).scan().all()
  const done = new Map((await keysOf(DONE_PREFIX)).map((entry) => [entry.key, entry]))
  const winners = new Set((await keysOf(WINNER_PREFIX)).map(({ key }) => key))
  const dead = new Set<string>()
  for await (const { value } of queue.list({ state: 'dead' })) dead.add(value.name)
  run.completed = done.size
  problems.push(...checkQueueWork({ ...phase, done, winners, dead, isCalm: phase !== run.underFaults }))
}
