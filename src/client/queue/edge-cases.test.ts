/** Queue edge cases: foreign keys, and jobs, times and settings at their limits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { messageOf, SkeinError, utf8 } from '../../platform/base/index.ts'
import { codeOf } from '../../platform/base/error-code.testkit.ts'
import { codecs, findJob } from '../index.ts'
import { waitingIds } from './workers.testkit.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { DEFAULT_METADATA } from './job-metadata.ts'
import { recordsOf, queueView } from './key-layout.ts'
import { secondsOf, settingsOf } from './settings.ts'
import { inEveryDispatchMode, queueOf, watched } from './workers.testkit.ts'
import { jobsIn } from './listing.testkit.ts'

async function all<T>(each: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const one of each) found.push(one)
  return found
}

test('parses retention times within their limits, and ignores malformed settings', () => {
  assert.deepEqual(['1s', '2m', '3h', '3650d'].map(secondsOf), [1, 120, 10_800, 315_360_000])
  for (const time of ['0s', '3651d', '1w', '1.5h', '-1s', 's', 60]) assert.equal(secondsOf(time), undefined)
  for (const written of ['', 'null', '[1]', '"a"', '{', '{"paused":1,"keepDone":"soon"}'])
    assert.deepEqual(settingsOf(utf8(written)), { paused: false, keepDone: undefined })
})

clusterTest(
  'updating settings keeps unknown fields, and never overwrites application data',
  async ({ clients: [client] }) => {
    const queue = queueOf(client)
    const keys = queueView(client, { codec: codecs.text, prefix: 'q/' })
    await keys.put('settings', 'blue')
    assert.deepEqual([await codeOf(queue.pause()), (await keys.get('settings'))?.value], ['invalid-request', 'blue'])
    await keys.put('settings', '{"later":1}')
    assert.equal(await codeOf(queue.configure({ keepDone: '0s' })), 'invalid-request')
    for (let i = 0; i < 2; i++) await queue.configure({ keepDone: '1min' })
    const { value, version } = (await keys.get('settings')) ?? {}
    assert.deepEqual(
      [value, version, await queue.settings()],
      ['{"later":1,"keepDone":"1m"}', 3, { paused: false, keepDone: '1min' }],
    )
  },
)

inEveryDispatchMode(
  'finished jobs are kept for their time, large ones without their value',
  async ({ simulation, clients: [client] }) => {
    const queue = queueOf(client)
    await queue.configure({ keepDone: '20s' })
    const foreign = queueView(client, { codec: codecs.text, prefix: 'q/done/' })
    for (const [key, value] of ['plain', 'null\n', '{\n', '{"doneMs":1}\n', '{"attempts":1}\n'].entries())
      await foreign.put(`${key}`, value)
    for (const length of [262_144, 262_145]) {
      await queue.push('x'.repeat(length), { id: `of ${length}` })
      await (await queue.take()).complete()
    }
    const kept = async (): Promise<unknown> =>
      (await all(queue.list({ state: 'done' }))).map(({ id, value, attempts }) => [id, value?.length, attempts])
    await simulation.sleep(19_000)
    assert.deepEqual(await kept(), [
      ['of 262145', undefined, 1],
      ['of 262144', 262_144, 1],
    ])
    await simulation.sleep(10_000)
    assert.deepEqual(await kept(), [])
  },
)

clusterTest(
  'a job promoted early by a skewed clock is re-delayed without losing an attempt',
  async ({ simulation, clients: [ann, bob] }) => {
    const { jobs, about } = recordsOf(bob, 'q')
    const atMs = Math.round(simulation.process('ann').world.clock.wallMs()) + 10_000
    await bob
      .txn()
      .do(jobs.op.put('early', utf8('a')), about.op.put('early', { ...DEFAULT_METADATA, writes: 1, atMs }))
      .commit()
    assert.equal(await queueOf(ann).tryTake(), undefined)
    assert.deepEqual(
      (await jobsIn(queueOf(ann), 'delayed')).map((job) => [job.id, job.atMs]),
      [['early', atMs]],
    )
    assert.deepEqual(await ann.leases(), [])
    const job = await queueOf(ann).take()
    assert.ok(job.attempt === 1 && simulation.process('ann').world.clock.wallMs() >= atMs - 100)
  },
)

inEveryDispatchMode(
  'a delayed job waits while an older client uses its id, and a time without a job goes',
  async ({ simulation, clients: [ann, bob] }) => {
    const { jobs, due } = recordsOf(bob, 'q')
    const queue = queueOf(ann)
    await queue.push('delayed', { id: 'a', delayMs: 1_000 })
    await bob
      .txn()
      .do(jobs.op.put('a', utf8('old')), due.op.put('000000000000001-gone', ''))
      .commit()
    await simulation.sleep(2_000)
    const values: string[] = []
    for (let i = 0; i < 2; i++) {
      const job = await queue.take({ timeoutMs: 3_000 })
      values.push(job.value)
      await job.complete()
    }
    assert.deepEqual([values, await jobsIn(queue, 'delayed')], [['old', 'delayed'], []])
  },
)

inEveryDispatchMode(
  'a job of a queue within another one is never begun by the wrong worker',
  async ({ clients: [ann, bob] }) => {
    await queueOf(ann).tryTake()
    await bob.queue('q/jobs/inner', codecs.text).push('a')
    await assert.rejects(queueOf(ann).tryTake(), /the queue q\b.*the queue q\/jobs\/inner\b/)
  },
)

inEveryDispatchMode(
  'a worker in a long queue finds an urgent job within about a second',
  async ({ simulation, clients: [ann, bob] }) => {
    await Promise.all(Array.from({ length: 60 }, async () => queueOf(bob).push('a')))
    const begun: string[] = []
    const worker = queueOf(ann).work(async ({ value }) => (begun.push(value), simulation.sleep(200)))
    await simulation.sleep(1_000)
    await queueOf(bob).push('urgent', { priority: 1 })
    await simulation.sleep(2_500)
    await worker.stop()
    assert.ok(begun.includes('urgent'))
  },
)

inEveryDispatchMode('a job that takes too long fails once, whatever its function does afterwards', async (scene) => {
  const { simulation } = scene
  const eve = watched(scene)
  const errors: string[] = []
  const reasons: unknown[] = []
  const ends = ['returns', 'throws', 'fails', 'gives back']
  for (const id of [...ends, 'quick']) await eve.queue.push(id, { id, attempts: 1, timeLimitMs: 1_000 })
  const worker = eve.queue.work(
    async (job) => {
      await simulation.sleep(job.id === 'quick' ? 900 : 1_100)
      reasons.push((job.signal.reason as SkeinError | undefined)?.code)
      if (job.id === 'throws') throw new Error('late')
      if (job.id === 'fails') await job.fail(new Error('late'))
      if (job.id === 'gives back') await job.requeue()
    },
    { onError: (error) => errors.push(messageOf(error)) },
  )
  await simulation.sleep(8_000)
  await worker.stop()
  const late = (id: string): string => `the job ${id} took longer than its limit of 1000 ms`
  assert.deepEqual([errors, reasons], [ends.map(late), [...ends.map(() => 'timed-out'), undefined]])
  assert.deepEqual(
    (await all(eve.queue.list({ state: 'dead' }))).map(({ error = '' }) => error).toSorted(),
    ends.toSorted().map(late),
  )
  await eve.close()
})

inEveryDispatchMode(
  'a failure and a completion that no server could take are written once one answers again',
  async (scene) => {
    const { simulation, cluster } = scene
    const eve = watched(scene, { timeoutMs: 1_000 })
    for (const id of ['fails', 'succeeds']) await eve.queue.push(id, { id, attempts: 1 })
    const errors: unknown[] = []
    const work = async ({ id }: { readonly id: string }): Promise<void> => {
      await simulation.sleep(2_000)
      if (id === 'fails') throw new Error('no such address')
    }
    const worker = eve.queue.work(work, { concurrency: 2, ttlSeconds: 60, onError: (_, id) => errors.push(id) })
    await simulation.sleep(1_000)
    cluster.servers[0]?.stop()
    const calls = await eve.callsIn(async () => simulation.sleep(8_000))
    cluster.servers[0]?.start()
    await simulation.sleep(10_000)
    assert.deepEqual(await eve.queue.counts(), { waiting: 0, active: 0, delayed: 0, dead: 1 })
    assert.ok(
      calls < 130 && errors.filter((id) => id === 'fails').length === 2 && errors.includes(undefined),
      `${calls} calls, ${errors.join()}`,
    )
    await worker.stop()
    await eve.close()
  },
)

inEveryDispatchMode(
  'a job on a lease of the caller ends with it, and the lease outlives its jobs',
  async ({ simulation, clients: [ann, bob] }) => {
    const lease = await ann.grantLease(30)
    for (const value of ['a', 'b']) await queueOf(bob).push(value)
    await (await queueOf(ann).take({ lease })).complete()
    await simulation.sleep(2_000)
    const job = await queueOf(ann).take({ lease })
    const waiting = codeOf(queueOf(ann).take({ lease }))
    await simulation.sleep(500)
    assert.equal((await jobsIn(queueOf(bob), 'active'))[0]?.lease, lease.id)
    // Only a batch of packed jobs puts a worker's key on the caller's lease.
    const { batched } = await queueOf(bob).settings()
    assert.equal((await recordsOf(bob, 'q').workers.scan().all()).length, batched === true ? 1 : 0)
    await lease.revoke()
    assert.deepEqual([job.signal.aborted, await codeOf(job.progress(1))], [true, 'lease-lost'])
    assert.notEqual(await waiting, 'ok')
  },
)

clusterTest('backoff is capped at a day, and long errors are truncated', async ({ simulation, clients: [client] }) => {
  const queue = queueOf(client)
  await queue.push('a', { id: 'a', backoffMs: 1e12 })
  await (await queue.take()).fail(new Error('x'.repeat(5_000)))
  const found = await findJob(client, 'q', 'a')
  assert.ok(found.state === 'delayed' && found.error?.length === 1_000)
  assert.ok(Math.abs((found.atMs ?? 0) - simulation.process('ann').world.clock.wallMs() - 86_400_000) < 1_000)
})

clusterTest(
  'listings of dead jobs, waiting jobs and queues are complete despite unrelated keys',
  async ({ clients: [client] }) => {
    const { dead, why } = recordsOf(client, 'q')
    const others = client.with({ codec: codecs.text, prefix: 'p/' })
    const numbers = Array.from({ length: 130 }, (_, i) => 100 + i)
    await Promise.all(
      numbers.map(async (i) =>
        client
          .txn()
          .do(
            dead.op.put(`${i}`, utf8('a')),
            why.op.put(`${i}`, { ...DEFAULT_METADATA, tries: i, error: 'broken', failedMs: i }),
            others.op.put(`${i}`, ''),
          )
          .commit(),
      ),
    )
    const listed = await all(queueOf(client).list({ state: 'dead' }))
    assert.deepEqual(
      listed.toSorted((a, b) => a.attempts - b.attempts).map(({ attempts, failure }) => [attempts, failure?.failedMs]),
      numbers.map((i) => [i, i]),
    )
    await client.queue('a', codecs.text).push('a', { delayMs: 60_000 })
    const other = client.queue('r/s', codecs.text)
    const ids = [await other.push('a'), await other.push('b'), await other.push('c')]
    await other.take()
    assert.deepEqual(await waitingIds(other, 1), [ids[1]])
    const found = await Promise.all(['', 'r/', 'r/s', 'r/s/', 'p'].map(async (prefix) => client.queues({ prefix })))
    assert.deepEqual(found, [['a', 'q', 'r/s'], ['r/s'], ['r/s'], [], []])
  },
)
