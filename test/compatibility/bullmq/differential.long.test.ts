/** Makes the same random BullMQ calls on Redis and on Skein, and compares results, jobs, order and events. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import * as bullmq from 'bullmq'
import type { FlowProducer, Job, JobsOptions, JobState, Queue, QueueEvents, Worker } from 'bullmq'
import fc from 'fast-check'
import { startRedis, type RedisServer } from '../../../bench/redis.ts'
import { createSkeinBackend } from '../../../src/bullmq.ts'
import { startCluster, until, type TestCluster } from '../../support/cluster.testkit.ts'
import { missing } from '../etcd/etcd.testkit.ts'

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
const TOKEN = 'token'
const ORDERED_STATES: readonly JobState[] = ['waiting', 'prioritized', 'active', 'delayed']
/** These are sorted by a time, which differs between the sides. */
const TIMED_STATES: readonly JobState[] = ['completed', 'failed', 'waiting-children']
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
  changePriority: onJob(async (job, number) => job.changePriority({ priority: (number % 3) * 50 })),
  progress: onJob(async (job, number) => job.updateProgress(number)),
  log: onJob(async (job, number) => job.log(`row ${number}`)),
  pause: async ({ queue }: Side, { number }: Step) => (number % 4 === 0 ? queue.pause() : queue.resume()),
} as const

const FREQUENT = ['add', 'add', 'add', 'start', 'start', 'start', 'complete', 'fail'] as const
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

  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
    test(`agree with SKEIN_SEED=${seed} SKEIN_SEEDS=1`, async (context) => {
      const skeinClasses = bullmq.withBackend(createSkeinBackend) as unknown as typeof bullmq
      const theirs = await open(bullmq, `seed-${seed}`, { host: '127.0.0.1', port: redis.port })
      const ours = await open(skeinClasses, `seed-${seed}`, { endpoints: cluster.endpoints })
      const parts = [theirs, ours].flatMap(({ queue, worker, flows, listener }) => [queue, worker, flows, listener])
      context.after(async () => Promise.all(parts.map(async (one) => one.close())))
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
