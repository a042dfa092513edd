/**
 * Stored schedules beside the queue workload. Clients set and delete them, purge their jobs, and run workers that come
 * and go. The queues lie under the workload's prefix, so that its undo reverts them too.
 *
 * - `schedule-lost`: a schedule is as its owner last set or deleted it, whatever workers write back.
 * - `schedule-twice`: no tick completes twice, unless an undo has revived its job.
 * - `schedule-piles-up`: a paused queue has one waiting job for its schedule at most.
 * - `schedule-stalled`: in the end every schedule ticks, even after an undo.
 */
import { type Client, codecs, type Job, type JobQueue, type Worker } from '../../../client/index.ts'
import { text } from '../../../platform/base/index.ts'
import type { ScenarioHooks, Stage } from '../../run-case.ts'
import { drawsOf } from '../../sim/keyed-random.ts'
import { isUnknownOutcome, type OperationContext, type ScenarioTemplate, startTemplate } from '../scenario-template.ts'
import { eventually, hasCode } from './retry.ts'
import type { WorkloadHooks } from './workload.ts'

export type ScheduledQueue = {
  readonly kind: 'ordinary' | 'batched' | 'switched' | 'limited'
  /** Whether an undo may have reverted schedules and revived jobs. */
  readonly isUndone: () => boolean
  /** The ids of the jobs that were unfinished at the target of an undo. */
  readonly revivedTicks: ReadonlySet<string>
}

type State = ScheduledQueue & {
  readonly stage: Stage
  /** The acknowledged value of each schedule, undefined after its deletion. */
  readonly values: Map<string, string | undefined>
  /** The schedules that a write with an unknown outcome may still change. */
  readonly inDoubt: Set<string>
  ticks: number
}

const SEED_CHANCE = 0.4
const CLIENTS = 2
const NAMES_PER_CLIENT = 3
const SECOND = { everyMs: 1_000 } as const
const MAX_WORK_MS = 1_500
const RUN_PREFIX = 'tick-runs/'
const PROBE = 'probe'

const runningQueue = (client: Client): JobQueue<string> => client.queue('jobs/scheduled', codecs.text)
const pausedQueue = (client: Client): JobQueue<string> => client.queue('jobs/paused', codecs.text)
const runsOf = (client: Client) => client.with({ codec: codecs.text, prefix: RUN_PREFIX })

const lastSegmentOf = (key: string): string => key.slice(key.lastIndexOf('/') + 1)

/** The ids of the jobs that an undo to this revision revives. If it is compacted, there is no such undo. */
export async function unfinishedTicksAt(space: Client, revision: number): Promise<readonly string[]> {
  const read = async (section: string) =>
    space.range({ prefix: `jobs/scheduled/${section}/`, revision, keysOnly: true })
  try {
    const pages = await Promise.all([read('jobs'), read('later')])
    return pages.flatMap(({ kvs }) => kvs.map(({ key }) => lastSegmentOf(text(key))))
  } catch (error) {
    if (!hasCode(error, 'compacted')) throw error
    return []
  }
}

/** Starts workers on both queues, and returns the function that stops them. */
function startWorkers(client: Client): () => Promise<unknown> {
  const handle = async ({ id, value }: Job<string>): Promise<unknown> => {
    if (value.endsWith('fails')) throw new Error('this job always fails')
    return runsOf(client).op.put(`${value}/${id}`, '')
  }
  const options = { ttlSeconds: 2, onError: () => undefined }
  const workers: readonly Worker[] = [runningQueue, pausedQueue].map((of) => of(client).work(handle, options))
  return async () => Promise.all(workers.map(async (worker) => worker.stop()))
}

async function change({ client, id, fraction }: OperationContext, name: string, state: State): Promise<void> {
  const { schedules } = runningQueue(client)
  const value = fraction(2) < 0.25 ? undefined : `${id}${fraction(3) < 0.2 ? ' fails' : ''}`
  const schedule = fraction(4) < 0.7 ? SECOND : '*/2 * * * * *'
  const options = { attempts: 2, backoffMs: 100, ...(state.kind === 'limited' && { group: name }) }
  try {
    await (value === undefined ? schedules.delete(name) : schedules.set(name, schedule, value, options))
    state.values.set(name, value)
  } catch (error) {
    if (isUnknownOutcome(error)) state.inDoubt.add(name)
    throw error
  }
}

async function checkValue(client: Client, name: string, state: State): Promise<void> {
  const found = (await runningQueue(client).schedules.get(name))?.value
  const wanted = state.values.get(name)
  if (found === wanted || state.inDoubt.has(name) || state.isUndone()) return
  state.stage.problems.push(`schedule-lost: ${name} is ${found ?? 'deleted'}, and should be ${wanted ?? 'deleted'}`)
}

async function checkBacklog(client: Client, state: State): Promise<void> {
  const { waiting, delayed } = await pausedQueue(client).counts()
  if (waiting + delayed > 1 && !state.isUndone())
    state.stage.problems.push(`schedule-piles-up: one schedule has ${waiting + delayed} waiting jobs`)
}

/** A new schedule serves as the clock: every tick that was due before its first must be fired too. */
async function checkTicking(client: Client, { stage }: State): Promise<void> {
  const { schedules } = runningQueue(client)
  const stop = startWorkers(client)
  // Lets the workers fall asleep first, so that only their watch can tell them of the probe.
  await stage.simulation.sleep(MAX_WORK_MS)
  await schedules.set(PROBE, SECOND, PROBE)
  const untilMs = ((await schedules.get(PROBE))?.nextMs ?? 0) + SECOND.everyMs
  let overdue: string[] = []
  const haveTicked = async (): Promise<boolean> => {
    overdue = []
    for (const queue of [runningQueue(client), pausedQueue(client)])
      for await (const { name, nextMs } of queue.schedules.list()) if (nextMs <= untilMs) overdue.push(name)
    return overdue.length === 0
  }
  if (!(await eventually(stage, haveTicked))) stage.problems.push(`schedule-stalled: ${overdue.join()} no longer tick`)
  await stop()
}

function templateOf(queue: ScheduledQueue): ScenarioTemplate<State, readonly [stage: Stage]> {
  return {
    name: 'schedules',
    summary: 'sets and deletes schedules, and runs workers for a while',
    begin: (stage) => ({ ...queue, stage, values: new Map(), inDoubt: new Set(), ticks: 0 }),
    async prepare(client, { kind }) {
      if (kind === 'batched') await runningQueue(client).configure({ batched: true })
      if (kind === 'limited') await runningQueue(client).configure({ groups: { concurrency: 1 } })
      await pausedQueue(client).pause()
      await pausedQueue(client).schedules.set('paused', SECOND, 'paused')
    },
    async act(turn, state) {
      const { client, id, fraction, integer, sleep } = turn
      const name = `${id.slice(0, id.lastIndexOf('-'))}.${integer(0, NAMES_PER_CLIENT)}`
      const stop = startWorkers(client)
      try {
        await sleep(fraction(1) * MAX_WORK_MS)
        await checkValue(client, name, state)
        await checkBacklog(client, state)
        await change(turn, name, state)
        if (fraction(5) < 0.2) await Promise.all([runningQueue(client).purge(), pausedQueue(client).purge()])
      } finally {
        await stop()
      }
    },
    async settle(client, state) {
      await checkTicking(client, state)
      await checkBacklog(client, state)
      for (const name of state.values.keys()) await checkValue(client, name, state)
      const runs = await runsOf(client).scan().all()
      const twice = runs.find(({ key, version }) => version > 1 && !state.revivedTicks.has(lastSegmentOf(key)))
      if (twice !== undefined)
        state.stage.problems.push(`schedule-twice: ${twice.key} completed ${twice.version} times`)
      state.ticks = runs.length
    },
    check: ({ ticks }) => (ticks === 0 ? ['coverage: no schedule has completed a job'] : []),
    tally: ({ ticks }) => ({ ticks }),
  }
}

/** They add more than half to the events of the queue workload, so only some seeds have them. */
export const hasSchedules = (seed: number): boolean => drawsOf(seed, 'mix', 'schedules').fraction(0) < SEED_CHANCE

/** Adds the schedules' clients and checks to the hooks of the queue workload. */
export function withSchedules(stage: Stage, hooks: ScenarioHooks, queue: ScheduledQueue): WorkloadHooks {
  if (!hasSchedules(stage.seed)) return hooks
  const own = startTemplate(templateOf(queue), stage, CLIENTS, 'planner')
  return {
    ...hooks,
    clients: { ...hooks.clients, ...own.clients },
    prepare: own.prepare,
    async settle(members) {
      await own.settle?.(members)
      await hooks.settle?.(members)
    },
    check() {
      const [checked, { problems = [], tally }] = [hooks.check(), own.check()]
      return { ...checked, problems: [...(checked.problems ?? []), ...problems], tally: { ...checked.tally, ...tally } }
    },
  }
}
