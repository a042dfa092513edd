/** The soak's producers for the workers of `job-workers.ts`. The queues last, and each window has its own jobs. */
import { withBackend } from 'bullmq'
import { createSkeinBackend } from '../../../src/bullmq.ts'
import { type Client, codecs, type JobQueue } from '../../../src/client/index.ts'
import { DONE_PREFIX, type Task, tasksOf, WINNER_PREFIX } from '../../../src/lab/scenarios/queue-handlers.ts'
import { checkQueueWork, type ExpectedJob } from '../../../src/lab/scenarios/queue-work-checker.ts'
import { isUnknownOutcome } from '../../../src/lab/scenarios/scenario-template.ts'
import { DEFAULT_ATTEMPTS, refuse } from '../../../src/platform/base/index.ts'
import { type Mail, MAILS, tickRunsOf, ticksOf } from './application-queues.ts'
import { dump } from './strong-workloads.ts'
import type { SoakWorkload, WindowContext } from './windows.ts'

const BEHAVIOURS = ['return', 'compete', 'fan-out', 'recur', 'progress', 'hang', 'throw-once', 'throw'] as const
const CHILDREN: Partial<Record<Task['behaviour'], readonly string[]>> = {
  'fan-out': ['left', 'right'],
  recur: ['next'],
}
const JOBS_PER_PUSH = 3
const RETRIES = { attempts: 3, backoffMs: 50 } as const
const SCHEDULES = 3
const CRON_SUFFIX = '.cron'

/** A window's check is repeated after this error, so it fails only if the workers stay stuck for minutes. */
const notYet = (what: string): never => refuse('timed-out', what)

async function expectDrained<T>(queue: JobQueue<T>): Promise<void> {
  const { waiting, active, delayed } = await queue.counts()
  if (waiting + active + delayed > 0) notYet(`${waiting} jobs wait, ${active} are active and ${delayed} delayed`)
}

async function clearUnder({ client, firstScope, scope }: WindowContext, prefix: string): Promise<void> {
  await client.deleteRange({ key: prefix + firstScope, rangeEnd: `${prefix}${scope}~` })
}

async function deleteDeadJobs<T>(queue: JobQueue<T>): Promise<void> {
  for await (const { id } of queue.list({ state: 'dead' })) await queue.dead.delete(id)
}

/** `queue.work`, with the handlers and the checker of the scenario `queue`. */
export const WORKERS: SoakWorkload = {
  name: 'workers',
  clients: 1,
  pauseMs: 1_500,
  open(context) {
    const { client, scope } = context
    const jobs = new Map<string, ExpectedJob>()
    const keysOf = async (prefix: string) => client.with({ codec: codecs.text, prefix }).scan({ prefix: scope }).all()
    return {
      async act({ client: own, id, integer }) {
        const behaviour = BEHAVIOURS[integer(0, BEHAVIOURS.length)] ?? 'return'
        const names = Array.from({ length: JOBS_PER_PUSH }, (_, i) => `${scope}${id}.${i}`)
        // Only the workers see a job start.
        const unseen = { attempts: DEFAULT_ATTEMPTS, isAcknowledged: false, starts: 0 }
        for (const name of names) {
          jobs.set(name, { ...unseen, contest: behaviour === 'compete' ? `the contest of ${id}` : undefined })
          for (const child of CHILDREN[behaviour] ?? []) jobs.set(`${name}/${child}`, { ...unseen, parent: name })
        }
        const tasks = names.map((name): Task => ({ name, behaviour, rivals: names.filter((other) => other !== name) }))
        const each = ({ name }: Task) => (behaviour === 'recur' ? { id: name } : {})
        await tasksOf(own).pushMany(tasks, { ...(behaviour.startsWith('throw') && RETRIES), each })
        for (const name of names) (jobs.get(name) as ExpectedJob).isAcknowledged = true
      },
      async check() {
        await expectDrained(tasksOf(client))
        const done = new Map((await keysOf(DONE_PREFIX)).map((entry) => [entry.key, entry]))
        const winners = new Set((await keysOf(WINNER_PREFIX)).map(({ key }) => key))
        const dead = new Set<string>()
        const problems: string[] = []
        for await (const { value, attempts, error } of tasksOf(client).list({ state: 'dead' })) {
          dead.add(value.name)
          // A job that never throws has more attempts than a window has faults.
          if (!value.behaviour.startsWith('throw') || attempts !== RETRIES.attempts)
            problems.push(`worker-attempts: ${value.name} (${value.behaviour}) is dead after ${attempts}: ${error}`)
        }
        for (const [name, job] of jobs) job.starts = Number(done.has(name))
        return [...problems, ...checkQueueWork({ jobs, done, winners, dead, excusedAttempts: Infinity, isCalm: false })]
      },
      history: () => dump(jobs),
      async clear() {
        await deleteDeadJobs(tasksOf(client))
        for (const prefix of [DONE_PREFIX, WINNER_PREFIX]) await clearUnder(context, prefix)
      },
    }
  },
}

/** Stored schedules are as their owner last set them, go on ticking, and complete no tick twice. */
export const SCHEDULED: SoakWorkload = {
  name: 'schedules',
  clients: 1,
  pauseMs: 4_000,
  async open(context) {
    const { soak, client, scope } = context
    const { schedules } = ticksOf(client)
    const probe = `${scope}probe`
    await schedules.set(probe, { everyMs: 2_000 }, probe)
    const values = new Map<string, string | undefined>()
    const inDoubt = new Set<string>()
    let problems: readonly string[] | undefined
    let endMs: number | undefined
    const checkSchedules = async (): Promise<readonly string[]> => {
      endMs ??= Date.now()
      const lastMs = (await schedules.get(probe))?.lastMs ?? 0
      if (lastMs < endMs) notYet(`the schedule ${probe} has not ticked for ${Date.now() - lastMs} ms`)
      for await (const { name, nextMs } of schedules.list())
        if (nextMs < endMs) notYet(`the schedule ${name} is overdue by ${Date.now() - nextMs} ms`)
      const lost: string[] = []
      for (const [name, wanted] of values) {
        const found = (await schedules.get(name))?.value
        if (found !== wanted && !inDoubt.has(name)) lost.push(`schedule-lost: ${name} is ${found}, not ${wanted}`)
      }
      return lost
    }
    return {
      async act({ client: own, id, fraction, integer }) {
        const name = `${scope}${integer(0, SCHEDULES)}`
        const isCron = fraction(2) < 0.5
        const value = fraction(1) < 0.25 ? undefined : scope + id + (isCron ? CRON_SUFFIX : '')
        const schedule = isCron ? '*/2 * * * * *' : { everyMs: 3_000 }
        const stored = ticksOf(own).schedules
        await (value === undefined ? stored.delete(name) : stored.set(name, schedule, value)).catch(
          (error: unknown) => {
            if (isUnknownOutcome(error)) inDoubt.add(name)
            throw error
          },
        )
        values.set(name, value)
      },
      async check() {
        problems ??= await checkSchedules()
        // Here and not in `clear`, because the last backup needs an idle cluster.
        for await (const { name } of schedules.list()) await schedules.delete(name)
        await expectDrained(ticksOf(client))
        const runs = await tickRunsOf(client).scan({ prefix: scope }).all()
        soak.reached('cron ticks', runs.filter(({ key }) => key.includes(CRON_SUFFIX)).length)
        return [
          ...problems,
          ...runs.flatMap(({ key, version }) =>
            version > 1 ? [`schedule-twice: ${key} completed ${version} times`] : [],
          ),
          ...(runs.length === 0 ? ['schedule-stalled: no tick has completed'] : []),
        ]
      },
      history: () => dump({ values, inDoubt }),
      async clear() {
        await deleteDeadJobs(ticksOf(client))
        await clearUnder(context, 'tick-runs/')
      },
    }
  },
}

const { FlowProducer, Queue, QueueEvents } = withBackend(createSkeinBackend)
const FLOW_CHILDREN = 3

/** Faults cause errors, which also reach the calls that they fail. */
const ignore = (): void => undefined
const mailsOf = (client: Client) => new Queue(MAILS, { connection: { client } }).on('error', ignore)

/** BullMQ's own classes: every acknowledged job completes once, and a parent only after its children. */
export const BULLMQ: SoakWorkload = {
  name: 'bullmq',
  clients: 1,
  pauseMs: 1_500,
  async open({ soak, client, scope }) {
    const connection = { client }
    const [queue, flows] = [mailsOf(client), new FlowProducer({ connection }).on('error', ignore)]
    const events = new QueueEvents(MAILS, { connection }).on('error', ignore)
    /** The number of children of each acknowledged job. */
    const added = new Map<string, number>()
    const completions = new Map<string, number>()
    events.on('completed', ({ jobId }) => void completions.set(jobId, (completions.get(jobId) ?? 0) + 1))
    await events.waitUntilReady()
    return {
      async act({ id, fraction }) {
        const jobId = scope + id
        const children = Array.from({ length: fraction(0) < 0.3 ? FLOW_CHILDREN : 0 }, (_, i) => `${jobId}.${i}`)
        const options = fraction(1) < 0.2 ? { delay: 500 } : fraction(1) < 0.4 ? { priority: 5 } : {}
        const data: Mail = { isSlow: fraction(2) < 0.2 }
        const node = (own: string) => ({ name: 'mail', queueName: MAILS, data, opts: { jobId: own } })
        if (children.length === 0) await queue.add('mail', data, { jobId, ...options })
        else await flows.add({ ...node(jobId), children: children.map(node) })
        if (children.length > 0) soak.reached('BullMQ flows')
        for (const child of children) added.set(child, 0)
        added.set(jobId, children.length)
      },
      async check() {
        const unfinished = await queue.getJobCountByTypes(
          'waiting',
          'prioritized',
          'delayed',
          'active',
          'waiting-children',
        )
        if (unfinished > 0) notYet(`${unfinished} jobs of BullMQ are unfinished`)
        const problems: string[] = []
        for (const [id, children] of added) {
          const job = await queue.getJob(id)
          if (job === undefined) problems.push(`queue-lost: ${id} was acknowledged, and does not exist`)
          else if (job.returnvalue !== children)
            problems.push(
              `parent-early: ${id} has ${children} children, and saw ${job.returnvalue}: ${job.failedReason}`,
            )
          else if (!completions.has(id)) notYet(`QueueEvents has not reported the completion of ${id}`)
        }
        for (const [id, times] of completions)
          if (times > 1) problems.push(`queue-twice: ${id} completed ${times} times`)
        await Promise.all([queue.close(), flows.close(), events.close()])
        return problems
      },
      history: () => dump({ added, completions }),
      async clear() {
        const cleaner = mailsOf(client)
        try {
          for (const state of ['completed', 'failed'] as const) await cleaner.clean(0, 0, state)
        } finally {
          await cleaner.close()
        }
      },
    }
  },
}
