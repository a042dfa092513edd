/** With BullMQ on Redis as the oracle: the call that `skein import bullmq --backend` prints has the remaining ticks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as bullmq from 'bullmq'
import type { Queue, Worker } from 'bullmq'
import fc from 'fast-check'
import { startRedis } from '../../../bench/redis.ts'
import { createSkeinBackend } from '../../../src/bullmq.ts'
import { runHere } from '../../../src/cli/cli.testkit.ts'
import { startCluster } from '../../support/cluster.testkit.ts'
import { missing } from '../etcd/etcd.testkit.ts'

const RUNS = { seed: Number(process.env['SKEIN_SEED'] ?? 1), numRuns: Number(process.env['SKEIN_SEEDS'] ?? 25) }
const HOUR_MS = 3_600_000
const START_MS = Date.UTC(2021, 2, 26)
const TICKS = 3

const hours = (min: number, max: number): fc.Arbitrary<number> =>
  fc.integer({ min: 2 * min, max: 2 * max }).map((halves) => (halves * HOUR_MS) / 2)
const date = (min: number, max: number): fc.Arbitrary<number> => hours(min, max).map((ms) => START_MS + ms)
const BOUNDS = { startDate: date(-30, 60), endDate: date(200, 230), limit: fc.integer({ min: 3, max: 5 }) }
const pattern = fc.constantFrom('0 3 * * *', '15 */7 * * *', '0 30 2 */2 * 1')
const schedulers = fc.record({
  repeat: fc.oneof(
    {
      weight: 3,
      arbitrary: fc.record(
        { every: fc.constantFrom(1, 7, 24).map((n) => n * HOUR_MS), offset: hours(0, 30), ...BOUNDS },
        { requiredKeys: ['every'] },
      ),
    },
    {
      weight: 1,
      arbitrary: fc.record({ pattern, tz: fc.constant('Europe/Berlin'), ...BOUNDS }, { requiredKeys: ['pattern'] }),
    },
  ),
  opts: fc.record(
    { attempts: fc.constant(3), keepLogs: fc.constant(5), priority: fc.constant(2) },
    { requiredKeys: [] },
  ),
  createdMs: date(0, 24),
  ticksBefore: fc.nat(2),
})

type Side = { readonly queue: Queue; readonly worker: Worker }

function open(classes: Pick<typeof bullmq, 'Queue' | 'Worker'>, name: string, connection: object): Side {
  return { queue: new classes.Queue(name, { connection }), worker: new classes.Worker(name, null, { connection }) }
}

test('an advised upsert has the ticks and jobs that Redis still had', { skip: missing('redis-server') }, async (t) => {
  const [cluster, redis] = await Promise.all([startCluster(1), startRedis()])
  t.after(() => Promise.all([cluster.close(), redis.stop()]))
  t.mock.timers.enable({ apis: ['Date'] })
  /** Runs the scheduler's next jobs, each at its time. */
  const follow = async ({ queue, worker }: Side, count: number): Promise<readonly unknown[]> => {
    const ticks: unknown[] = []
    while (ticks.length < count) {
      const tickMs = (await queue.getJobScheduler('billing'))?.next ?? 0
      await queue.promoteJobs()
      t.mock.timers.setTime(tickMs)
      const job = await worker.getNextJob('token', { block: false })
      if (job === undefined) break
      ticks.push([tickMs, job.name, job.data, job.opts.attempts, job.opts.keepLogs, job.priority])
    }
    return ticks
  }
  let runs = 0
  const property = fc.asyncProperty(schedulers, async ({ repeat, opts, createdMs, ticksBefore }) => {
    const name = `queue-${runs++}`
    const from = open(bullmq, name, { host: '127.0.0.1', port: redis.port })
    const to = open(bullmq.withBackend(createSkeinBackend) as never, name, { endpoints: cluster.endpoints })
    try {
      t.mock.timers.setTime(createdMs)
      await from.queue.upsertJobScheduler('billing', repeat, { name: 'bill', data: { to: 'ann' }, opts })
      await follow(from, ticksBefore)
      t.mock.timers.tick(1_234)
      const stores = ['--url', `redis://127.0.0.1:${redis.port}`, '--endpoints', cluster.endpoints.join()]
      const { stdout } = await runHere(['import', 'bullmq', name, '--backend', '--dry-run', ...stores])
      const call = JSON.parse(`[${/upsertJobScheduler\((.*)\)$/m.exec(stdout)?.[1]}]`) as Parameters<
        Queue['upsertJobScheduler']
      >
      await to.queue.upsertJobScheduler(...call)
      if (stdout.includes('its latest tick is past')) await follow(from, 1)
      assert.deepEqual(await follow(to, TICKS), await follow(from, TICKS), stdout)
    } finally {
      await Promise.all([from, to].flatMap(({ queue, worker }) => [queue.close(), worker.close(true)]))
    }
  })
  await fc.assert(property, { ...RUNS, endOnFailure: true })
})
