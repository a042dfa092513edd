/** Makes the same random BullMQ calls on Redis and on Skein, and compares results, jobs, order and events. */
import assert from 'node:assert/strict'
import { after, before, describe, test, type TestContext } from 'node:test'
import * as bullmq from 'bullmq'
import type { FlowProducer, Job, JobsOptions, JobState, Queue, QueueEvents, Worker } from 'bullmq'
import fc from 'fast-check'
import { startRedis, type RedisServer } from '../../../bench/redis.ts'
import { createSkeinBackend } from '../../../src/bullmq.ts'
import { startCluster, until, type TestCluster } from '../../support/cluster.testkit.ts'
import { pause, serverProcesses } from '../../support/processes.testkit.ts'
import { missing } from '../etcd/etcd.testkit.ts'
import { distantCron } from '../../support/distant-cron.testkit.ts'

type Side = {
  readonly queue: Queue
  readonly worker: Worker
  readonly flows: FlowProducer
  readonly listener: QueueEvents
  readonly events: string[]
  /** In the order in which they started. */
  readonly active: Job[]
}
type Step = { readonly kind: keyof typeof STEPS; readonly id: string; readonly number: number }

const FIRST_SEED = Number(process.env['SKEIN_SEED'] ?? 1)
const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? 2)
const STEPS_PER_SEED = 80
const HOUR_MS = 3_600_000
/** Longer than the client's default timeout. */
const OUTAGE_MS = 11_000
const TOKEN = 'token'
const ORDERED_STATES: readonly JobState[] = ['waiting', 'prioritized', 'active', 'delayed']
/** These are sorted by a time, which differs between the sides. */
const TIMED_STATES: readonly JobState[] = ['completed', 'failed', 'waiting-children']
/** As from an environment variable. */
const asText = (number: number): number => String(number) as unknown as number
const EVENTS = [
  'added',
  'waiting',
  'active',
  'delayed',
  'completed',
  'failed',
  'progress',
  'removed',
  'duplicated',
  'deduplicated',
  'retries-exhausted',
  'paused',
  'resumed',
  'waiting-children',
] as const
const OPTIONS: readonly JobsOptions[] = [
  {},
  { lifo: true },
  { priority: 3 },
  { priority: 2_000 },
  { delay: HOUR_MS },
  { attempts: 2 },
  { attempts: 2, backoff: HOUR_MS },
  { removeOnComplete: true, removeOnFail: true },
  { deduplication: { id: 'once' } },
  { delay: asText(HOUR_MS) },
  { attempts: asText(2), backoff: { type: 'fixed', delay: asText(HOUR_MS) } },
]

const onJob =
  (call: (job: Job, number: number) => Promise<unknown>) =>
  async ({ queue }: Side, { id, number }: Step): Promise<unknown> => {
    const job = await queue.getJob(id)
    return job && call(job, number)
  }
const onActive =
  (call: (job: Job, number: number) => Promise<unknown>) =>
  async ({ active }: Side, { number }: Step): Promise<void> => {
    const [job] = active.splice(number % Math.max(1, active.length), 1)
    if (job !== undefined) await call(job, number)
  }

const STEPS = {
  add: async ({ queue }: Side, { id, number }: Step) =>
    (await queue.add('job', { number }, { ...OPTIONS[number % OPTIONS.length], jobId: id })).id,
  async addFlow({ flows, queue }: Side, { id, number }: Step) {
    const node = (jobId: string) => ({
      name: 'node',
      queueName: queue.name,
      opts: { jobId, ignoreDependencyOnFailure: number % 2 === 0 },
    })
    const parent = `${id}-${number}`
    if ((await queue.getJob(parent)) === undefined)
      await flows.add({ ...node(parent), children: [node(`${parent}-x`), node(`${parent}-y`)] })
  },
  async start({ worker, active }: Side) {
    const job = (await worker.getNextJob(TOKEN, { block: false })) as Job | undefined
    if (job !== undefined) active.push(job)
    return job?.id
  },
  complete: onActive(async (job, number) => job.moveToCompleted({ number }, TOKEN, false)),
  fail: onActive(async (job) => job.moveToFailed(new Error('broken'), TOKEN, false)),
  requeue: onActive(async (job) => job.moveToWait(TOKEN)),
  retry: onJob(async (job, number) => job.retry(number % 2 === 0 ? 'failed' : 'completed')),
  promote: onJob(async (job) => job.promote()),
  remove: async ({ queue }: Side, { id }: Step) => queue.remove(id),
  async withoutAwait({ queue }: Side, { id, number }: Step) {
    const calls = [
      async () => queue.remove(id),
      async () => (await queue.add('job', { number }, { jobId: id })).id,
      async () => queue.getJobState(id),
      async () => queue.updateJobProgress(id, number),
    ]
    const chosen = [0, 2, 4, 6].map((shift) => calls[(number >> shift) % calls.length])
    return Promise.all(chosen.map(async (call) => call?.().catch(String)))
  },
  changePriority: onJob(async (job, number) => job.changePriority({ priority: (number % 3) * 50 })),
  progress: onJob(async (job, number) => job.updateProgress(number)),
  log: onJob(async (job, number) => job.log(`row ${number}`)),
  pause: async ({ queue }: Side, { number }: Step) => (number % 4 === 0 ? queue.pause() : queue.resume()),
} as const

const FREQUENT = ['add', 'add', 'add', 'start', 'start', 'start', 'complete', 'fail', 'withoutAwait'] as const
const step: fc.Arbitrary<Step> = fc.record({
  kind: fc.constantFrom(...(Object.keys(STEPS) as Step['kind'][]), ...FREQUENT),
  id: fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f', 'g/h', 'i%'),
  number: fc.nat(999),
})

async function open(
  classes: Pick<typeof bullmq, 'Queue' | 'Worker' | 'FlowProducer' | 'QueueEvents'>,
  name: string,
  connection: object,
): Promise<Side> {
  const side: Side = {
    queue: new classes.Queue(name, { connection }),
    worker: new classes.Worker(name, null, { connection, lockDuration: HOUR_MS }),
    flows: new classes.FlowProducer({ connection }),
    listener: new classes.QueueEvents(name, { connection, lastEventId: '0' }),
    events: [],
    active: [],
  }
  for (const event of EVENTS)
    side.listener.on(
      event,
      (fields: object) => void side.events.push(`${event} ${JSON.stringify({ ...fields, delay: undefined })}`),
    )
  await Promise.all([side.queue, side.worker, side.flows, side.listener].map(async (one) => one.waitUntilReady()))
  return side
}

async function stateOf({ queue }: Side): Promise<unknown> {
  const describeJob = async (job: Job) => {
    const { id, priority, progress, attemptsMade, attemptsStarted, failedReason } = job
    const { logs } = await queue.getJobLogs(id ?? '')
    return {
      id,
      priority,
      progress,
      attemptsMade,
      attemptsStarted,
      failedReason,
      logs,
      data: job.data as unknown,
      result: job.returnvalue as unknown,
    }
  }
  const jobsIn = async (state: JobState) => {
    const jobs = await Promise.all((await queue.getJobs([state], 0, -1, true)).map(describeJob))
    return [
      state,
      TIMED_STATES.includes(state) ? jobs.toSorted((a, b) => (String(a.id) < String(b.id) ? -1 : 1)) : jobs,
    ]
  }
  return [await queue.getJobCounts(), await Promise.all([...ORDERED_STATES, ...TIMED_STATES].map(jobsIn))]
}

async function apply(side: Side, one: Step): Promise<unknown> {
  const result = await STEPS[one.kind](side, one).catch((error: unknown) => `rejected: ${String(error)}`)
  return { result, state: await stateOf(side) }
}

describe('BullMQ on Redis and on Skein', { skip: missing('redis-server') }, () => {
  let cluster: TestCluster
  let redis: RedisServer
  before(async () => void ([cluster, redis] = await Promise.all([startCluster(1), startRedis()])))
  after(async () => Promise.all([cluster.close(), redis.stop()]))

  const skeinClasses = bullmq.withBackend(createSkeinBackend) as unknown as typeof bullmq

  /** Opens a queue on Redis and on Skein. */
  async function openBoth(context: TestContext, name: string, endpoints = cluster.endpoints): Promise<[Side, Side]> {
    const theirs = await open(bullmq, name, { host: '127.0.0.1', port: redis.port })
    const ours = await open(skeinClasses, name, { endpoints })
    const parts = [theirs, ours].flatMap(({ queue, worker, flows, listener }) => [queue, worker, flows, listener])
    context.after(async () => Promise.all(parts.map(async (one) => one.close())))
    return [theirs, ours]
  }

  test('agree on schedulers after a promotion and with text, and on a refused obliterate', async (context) => {
    const pattern = distantCron()
    const play = async ({ queue, worker }: Side): Promise<unknown> => {
      const upsert = async (): Promise<Job> => queue.upsertJobScheduler('yearly', { pattern })
      await (await upsert()).promote()
      await (await worker.getNextJob(TOKEN)).moveToCompleted(1, TOKEN, false)
      await upsert()
      await upsert()
      const yearly = [await queue.getJobSchedulers(), await queue.getDelayedCount()]
      const firstMs = Number((await queue.upsertJobScheduler('poll', { every: asText(HOUR_MS) })).id?.split(':')[2])
      await worker.getNextJob(TOKEN)
      const intervalMs = ((await queue.getJobScheduler('poll'))?.next ?? 0) - firstMs
      return [yearly, intervalMs, await queue.obliterate().catch(({ message }: Error) => message)]
    }
    const [theirs, ours] = await Promise.all((await openBoth(context, 'schedulers')).map(play))
    assert.deepEqual(ours, theirs)
  })

  test('agree after an outage that is longer than every timeout', async (context) => {
    const servers = await serverProcesses(1)
    await servers.startAll()
    const sides = await openBoth(context, 'outage', servers.endpoints).finally(() =>
      context.after(async () => servers.close()),
    )
    for (const side of sides) {
      await side.queue.add('job', {}, { jobId: 'running' })
      await STEPS.start(side)
    }
    const play = async (side: Side): Promise<unknown> => {
      const {
        queue,
        listener,
        active: [job = assert.fail()],
      } = side
      const results = await Promise.all([
        job.waitUntilFinished(listener),
        job.updateProgress(50),
        job.log('row'),
        job.moveToCompleted('done', TOKEN, false).then(() => undefined),
        queue.add('job', {}, { jobId: 'added' }).then(({ id }) => id),
      ])
      return [results, await stateOf(side)]
    }
    const signal = (name: 'SIGSTOP' | 'SIGCONT'): void => {
      servers.signal(0, name)
      process.kill(redis.pid, name)
    }
    signal('SIGSTOP')
    const [theirs, ours] = await Promise.all([...sides.map(play), pause(OUTAGE_MS).then(() => signal('SIGCONT'))])
    assert.deepEqual(ours, theirs)
  })

  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
    test(`agree with SKEIN_SEED=${seed} SKEIN_SEEDS=1`, async (context) => {
      const [theirs, ours] = await openBoth(context, `seed-${seed}`)
      for (const [i, one] of fc.sample(fc.noBias(step), { seed, numRuns: STEPS_PER_SEED }).entries()) {
        const where = `step ${i}: ${JSON.stringify(one)}`
        assert.deepEqual([where, await apply(ours, one)], [where, await apply(theirs, one)])
      }
      for (const { queue, events } of [theirs, ours]) {
        await queue.add('last', {}, { jobId: 'last' })
        await until(() => events.at(-1)?.startsWith('waiting {"jobId":"last"') === true)
      }
      assert.ok(theirs.events.length > STEPS_PER_SEED / 2, 'the calls changed little')
      // Within one call, the order of the events of different jobs may differ.
      const byJob = ({ events }: Side): string[] => {
        const idOf = (event: string): string => /"jobId":"(.*?)"/.exec(event)?.[1] ?? ''
        return events.toSorted((a, b) => Number(idOf(a) > idOf(b)) - Number(idOf(a) < idOf(b)))
      }
      assert.deepEqual(byJob(ours), byJob(theirs))
    })
})
