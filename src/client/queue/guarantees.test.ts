/** Tests the documented guarantees of queues on pausing, clock skew and errors. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SkeinError } from '../../platform/base/index.ts'
import { codeOf } from '../../platform/base/error-code.testkit.ts'
import { codecs, connectClient, type Job } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { parseCron } from './schedules/cron.ts'
import { recordsOf } from './key-layout.ts'
import { inEveryDispatchMode, queueOf, watched } from './workers.testkit.ts'
import { jobsIn } from './listing.testkit.ts'

const HOUR_MS = 3_600_000

inEveryDispatchMode(
  'waiting workers go on within a second after a pause, and after a job was given back or lost',
  async (scene) => {
    const { simulation, clients } = scene
    const other = queueOf(clients[1])
    const eve = watched(scene)
    const takenAfter = async (step: () => Promise<unknown>): Promise<void> => {
      const waiting = eve.queue.take({ timeoutMs: 10_000 })
      await simulation.sleep(2_000)
      await step()
      const beganMs = simulation.nowMs
      await (await waiting).complete()
      assert.ok(simulation.nowMs - beganMs < 1_000, `${simulation.nowMs - beganMs} ms`)
    }
    for (const value of ['a', 'b', 'c', 'd']) await other.push(value)
    const lease = await clients[1].grantLease(60)
    const [given, done] = [await other.take(), await other.take(), await other.take({ lease })]
    await other.pause()
    await takenAfter(async () => other.resume())
    await takenAfter(async () => given.requeue())
    await takenAfter(async () => lease.revoke())
    // Other workers' progress and completions must not trigger a `take`.
    const waiting = codeOf(eve.queue.take({ timeoutMs: 4_000 }))
    await simulation.sleep(1_000)
    const calls = await eve.callsIn(async () => [
      await done.progress(1),
      await done.complete(),
      await simulation.sleep(1_000),
    ])
    assert.deepEqual([calls, await waiting], [0, 'timed-out'])
    await eve.close()
  },
)

clusterTest('a delay uses cluster time, even in the first call of a client with a skewed clock', async (scene) => {
  const { world } = scene.simulation.process('eve')
  const clock: typeof world.clock = {
    monotonicMs: () => world.clock.monotonicMs(),
    wallMs: () => world.clock.wallMs() - HOUR_MS,
    setTimer: (ms, run) => world.clock.setTimer(ms, run),
  }
  const eve = connectClient({ ...world, clock }, { endpoints: scene.cluster.endpoints })
  await queueOf(eve).push('a', { delayMs: 60_000 })
  const atMs = (await jobsIn(queueOf(eve), 'delayed'))[0]?.atMs ?? 0
  assert.ok(Math.abs(atMs - world.clock.wallMs() - 60_000) < 2_000, `${atMs - world.clock.wallMs()} ms`)
  eve.close()
})

inEveryDispatchMode(
  'a job whose writes are refused for good fails, and its worker goes on',
  async ({ simulation, clients: [client], warnings }) => {
    const notes = client.with({ codec: codecs.text, prefix: 'notes/' })
    const queue = queueOf(client)
    for (const id of ['twice', 'once']) await queue.push(id, { id, attempts: 1 })
    const worker = queue.work(async ({ id }) =>
      Array.from({ length: id === 'twice' ? 2 : 1 }, () => notes.op.put(id, '')),
    )
    await simulation.sleep(3_000)
    assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 0, dead: 1 })
    assert.match(warnings.join('\n'), /^[^\n]*dead-lettered job[^\n]*twice[^\n]*$/)
    await worker.stop()
  },
)

inEveryDispatchMode(
  'the signal of a job that is given back is aborted at once, also while no server answers',
  async (scene) => {
    const { simulation, cluster, clients } = scene
    await queueOf(clients[1]).push('a')
    const job = await queueOf(clients[0]).take()
    for (const delayMs of [-1, 'soon' as never]) assert.equal(await codeOf(job.requeue({ delayMs })), 'invalid-request')
    assert.equal(job.signal.aborted, false)
    for (const { name } of cluster.servers) simulation.partition('ann', name)
    const giving = codeOf(job.requeue())
    await simulation.sleep(1)
    assert.ok(job.signal.reason instanceof SkeinError)
    for (const { name } of cluster.servers) simulation.heal('ann', name)
    assert.deepEqual([await giving, (await queueOf(clients[1]).take({ timeoutMs: 2_000 })).attempt], ['ok', 1])
  },
)

clusterTest(
  'invalid options reject a worker, and others can start it stopped',
  async ({ simulation, clients: [client] }) => {
    const queue = queueOf(client)
    await queue.push('a')
    const work = async (_job: Job<string>): Promise<void> => assert.fail('nothing begins')
    assert.throws(() => queue.work(work, { concurrency: 10_001 }), /at most 10000/)
    await queue.work(work, { signal: AbortSignal.abort() }).stopped
    await queue.work(work, { concurrency: 0 }).stopped
    const stopping = new AbortController()
    const idle = client.queue('idle', codecs.text).work(work, { signal: stopping.signal })
    await simulation.sleep(500)
    stopping.abort()
    await idle.stopped
    assert.notEqual(await codeOf(queue.take({ signal: stopping.signal })), 'ok')
    assert.deepEqual(await queue.counts(), { waiting: 1, active: 0, delayed: 0, dead: 0 })
  },
)

clusterTest('queues are found with few calls among many other keys', async (scene) => {
  const eve = watched(scene)
  const others = eve.client.with({ codec: codecs.text, prefix: 'p/' })
  for (let i = 0; i < 5; i++)
    await eve.client
      .txn()
      .do(...Array.from({ length: 100 }, (_, at) => others.op.put(`${i}/${at}`, '')))
      .commit()
  await eve.queue.push('a')
  const calls = await eve.callsIn(async () => assert.deepEqual(await eve.client.queues(), ['q']))
  assert.ok(calls <= 6, `${calls} calls`)
  await eve.close()
})

inEveryDispatchMode('a job with a date is not begun before it', async ({ simulation, clients: [client] }) => {
  const { clock } = simulation.process('ann').world
  const at = new Date(clock.wallMs() + 5_000)
  await queueOf(client).push('a', { at })
  await queueOf(client).take()
  assert.ok(Math.abs(clock.wallMs() - at.getTime()) < 1_000, `${clock.wallMs() - at.getTime()} ms`)
})

inEveryDispatchMode(
  'a worker whose claim was removed is told once when it ends the job, and goes on',
  async ({ simulation, clients: [ann, bob] }) => {
    const told: unknown[] = []
    const work = async ({ id }: Job<string>): Promise<void> => {
      if (told.push(id) === 1) await recordsOf(bob, 'q').claims.delete(id)
    }
    await queueOf(bob).push('a', { id: 'a' })
    const worker = queueOf(ann).work(work, { onError: (error) => told.push((error as SkeinError).code) })
    await simulation.sleep(3_000)
    assert.deepEqual([told, await queueOf(bob).size()], [['a', 'lease-lost', 'a'], 0])
    await worker.stop()
  },
)

test('each cron field accepts its minimum and maximum, and nothing beyond', () => {
  const bounds = [
    [0, 59],
    [0, 59],
    [0, 23],
    [1, 31],
    [1, 12],
    [0, 7],
  ] as const
  for (const [at, [first, last]] of bounds.entries()) {
    const parse = (number: number): unknown => parseCron(bounds.map((_, i) => (i === at ? number : '*')).join(' '))
    for (const number of [first, last]) parse(number)
    for (const number of [first - 1, last + 1]) assert.throws(() => parse(number), /can be read/)
  }
})
