/** Tests what an application controls about a job after its push: retries, its value, and its replacement. */
import assert from 'node:assert/strict'
import { text, type SkeinError } from '../../platform/base/index.ts'
import type { JobQueue, WorkerEvent } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { inEveryDispatchMode, numbers, queueOf, workOff } from './workers.testkit.ts'
import { jobsIn } from './listing.testkit.ts'

const HOUR_MS = 3_600_000

/** The time between a delayed job's last failure and its retry. */
async function delayOf(queue: JobQueue<string>, id: string): Promise<number> {
  const job = await queue.get(id)
  assert.ok(job?.state === 'delayed' && job.atMs !== undefined && job.failure !== undefined)
  return Math.round(job.atMs - job.failure.failedMs)
}

inEveryDispatchMode('fail chooses the delay, or is final', async ({ clients: [client] }) => {
  const queue = queueOf(client)
  const id = await queue.push('x')
  const first = await queue.take()
  await assert.rejects(first.fail('no', { delayMs: -1 }), /delayMs/)
  await assert.rejects(first.fail('no', { final: 'yes' as never }), /final/)
  await first.fail('busy', { delayMs: HOUR_MS })
  assert.equal(await delayOf(queue, id), HOUR_MS)
  await queue.promote(id)
  const second = await queue.take()
  assert.deepEqual([second.attempt, second.maxAttempts], [2, 10])
  await second.fail('invalid', { final: true })
  const dead = await queue.get(id)
  assert.deepEqual([dead?.state, dead?.attempts], ['dead', 2])
})

clusterTest('backoff has a cap and jitter, also after a retry of the dead job', async ({ clients: [client] }) => {
  const queue = queueOf(client)
  await queue.configure({ batched: true })
  for (const bad of [{ jitter: 1.5 }, { jitter: 'a' as never }, { maxBackoffMs: -1 }])
    await assert.rejects(queue.push('x', bad), new RegExp(Object.keys(bad).join()))
  const id = await queue.push('x', { backoffMs: 100 * HOUR_MS, maxBackoffMs: HOUR_MS, jitter: 0.25 })
  await (await queue.take()).fail('no', { final: true })
  await queue.dead.retry(id)
  const delays = new Set<number>()
  for (let failures = 0; failures < 6; failures++) {
    await (await queue.take()).fail('no')
    delays.add(await delayOf(queue, id))
    await queue.promote(id)
  }
  assert.ok(delays.size > 3 && [...delays].every((ms) => ms >= 0.75 * HOUR_MS && ms <= HOUR_MS), [...delays].join())
})

inEveryDispatchMode('a new value survives a requeue, a lost worker, a retry and a promotion', async (scene) => {
  const [client] = scene.clients
  const queue = queueOf(client)
  await queue.configure({ keepDone: '1h' })
  const id = await queue.push('0')
  const lease = await client.grantLease(60)
  let job = await queue.take()
  const endings = [
    async () => job.requeue(),
    async () => lease.revoke(),
    async () => job.fail('no', { delayMs: 0 }),
    async () => job.requeue({ delayMs: HOUR_MS }).then(async () => queue.promote(id)),
  ]
  for (const [i, end] of endings.entries()) {
    await job.setValue(String(i + 1))
    assert.equal(job.value, String(i + 1))
    await end()
    await assert.rejects(job.setValue('late'), { code: 'lease-lost' })
    job = await queue.take(i === 0 ? { lease } : {})
    assert.equal(job.value, String(i + 1))
  }
  await Promise.all([job.setValue('last'), job.complete()])
  assert.equal((await queue.get(id))?.value, 'last')
})

inEveryDispatchMode('replace debounces, and rejects an active job', async ({ clients: [client] }) => {
  const queue = queueOf(client)
  const replace = async (value: string, delayMs?: number): Promise<boolean> =>
    (await queue.push(value, { id: 'a', replace: true, withOutcome: true, ...(delayMs && { delayMs }) })).isNew
  assert.deepEqual([await replace('1'), await replace('2', HOUR_MS)], [true, false])
  await Promise.all(numbers(5).map(async (value) => replace(value, 2 * HOUR_MS)))
  assert.equal((await jobsIn(queue, 'delayed')).length, 1)
  await replace('3')
  await queue.push('other', { id: 'b' })
  await replace('4')
  assert.deepEqual(await queue.counts(), { waiting: 2, active: 0, delayed: 0, dead: 0 })
  await (await queue.take()).complete()
  const job = await queue.take()
  assert.deepEqual([job.value, job.attempt], ['4', 1])
  await assert.rejects(replace('5'), { code: 'already-exists' })
  await job.fail('no')
  await replace('6')
  const fresh = await queue.take()
  assert.deepEqual([fresh.value, fresh.attempt], ['6', 1])
  await fresh.complete()
  assert.deepEqual(await client.scan({ prefix: 'q/due/' }).all(), [])
  await assert.rejects(queue.push('x', { replace: true }), /replace needs an id/)
  await assert.rejects(queue.pushMany(['x'], { each: () => ({ id: 'a', replace: true }) }), /has no option "replace"/)
})

for (const [title, keepsTime] of [
  ['a promotion does not undo a replacement with the same time', true],
  ['a promotion does not undo a replacement with a later time', false],
] as const)
  clusterTest(title, async ({ clients, simulation }) => {
    const [producer, worker] = [queueOf(clients[0]), queueOf(clients[1])]
    const outcomes = new Set<boolean>()
    const replace = async (at: Date): Promise<boolean> =>
      producer
        .push('new', { id: 'a', replace: true, ...(keepsTime ? { at } : { delayMs: HOUR_MS }) })
        .then(Boolean, (error: unknown) => {
          assert.equal((error as SkeinError).code, 'already-exists')
          return false
        })
    // The replacement moves through the worker's reads and its write.
    for (let offsetMs = -8; offsetMs <= 8; offsetMs += 0.5) {
      const at = new Date(simulation.process('ann').world.clock.wallMs() + 100)
      await producer.push('old', { id: 'a', at })
      await simulation.sleep(200)
      const [first, isReplaced] = await Promise.all([
        simulation.sleep(Math.max(0, -offsetMs)).then(async () => worker.tryTake()),
        simulation.sleep(Math.max(0, offsetMs)).then(async () => replace(at)),
      ])
      await simulation.sleep(1_500)
      const job = first ?? (await worker.tryTake())
      const expected = !isReplaced ? 'old' : keepsTime ? 'new' : undefined
      assert.equal(job?.value, expected, `at ${offsetMs} ms`)
      const { count } = await clients[0].range({ prefix: 'q/due/', countOnly: true })
      assert.equal(count, job === undefined ? 1 : 0, `due entries at ${offsetMs} ms`)
      outcomes.add(isReplaced)
      await (job?.complete() ?? producer.cancel('a'))
    }
    assert.equal(outcomes.size, 2)
  })

inEveryDispatchMode(
  'a stale entry in the index of delayed jobs blocks no promotion',
  async ({ clients, simulation }) => {
    const queue = queueOf(clients[0])
    await queue.push('x', { id: 'a', delayMs: 100 })
    await clients[0].put('q/due/000000000000001-a', '')
    await simulation.sleep(200)
    await (await queue.take()).complete()
    assert.equal(await queue.tryTake(), undefined)
    assert.equal((await clients[0].range({ prefix: 'q/due/', countOnly: true })).count, 0)
  },
)

clusterTest('a replaced job frees its slot, and joins the back of its group', async ({ clients: [client] }) => {
  const queue = queueOf(client)
  await queue.configure({ groups: { concurrency: 1 } })
  await queue.pushMany(['a', 'b'], { group: 'g', backoffMs: HOUR_MS, each: (id) => ({ id }) })
  await (await queue.take()).fail('no')
  await queue.push('new a', { id: 'a', group: 'g', replace: true })
  for (const value of ['b', 'new a']) {
    const job = await queue.tryTake()
    assert.deepEqual([job?.value, await queue.tryTake()], [value, undefined])
    await job?.complete()
  }
})

inEveryDispatchMode('a worker reports each attempt', async (scene) => {
  const [client] = scene.clients
  const queue = queueOf(client)
  await queue.push('poison', { attempts: 1 })
  const lease = await client.grantLease(60)
  await queue.take({ lease })
  await lease.revoke()
  await queue.pushMany(['fine', 'final', 'evicted'])
  // With its own keys, it is not prefetched together with the evicted job.
  await queue.push('flaky', { id: 'flaky', attempts: 2, backoffMs: 0 })
  const events: Record<string, string[]> = {}
  const onEvent = ({ type, job }: WorkerEvent<unknown>): void => void (events[job.value as string] ??= []).push(type)
  await workOff(
    scene,
    async (job) => {
      if (job.value === 'flaky') throw new Error('no')
      if (job.value === 'final') await job.fail('no', { final: true })
      if (job.value !== 'evicted' || job.attempt > 1) return
      await job.progress(1)
      const status = await queue.get(job.id)
      if (status?.state === 'active') await client.revokeLease(status.lease)
    },
    { onEvent },
  )
  assert.deepEqual(events, {
    poison: ['dead'],
    fine: ['started', 'completed'],
    final: ['started', 'dead'],
    evicted: ['started', 'lost', 'started', 'completed'],
    flaky: ['started', 'failed', 'started', 'dead'],
  })
})

clusterTest('every kind of job keeps its push time', async ({ clients: [client], simulation }) => {
  const queue = queueOf(client)
  await queue.configure({ keepDone: '1h' })
  await simulation.sleep(3_000)
  const kinds = [{}, { id: 'a' }, { priority: 1 }, { priority: 100 }, { id: 'b', attempts: 5 }]
  const ids = await Promise.all(kinds.map(async (options) => queue.push('x', options)))
  await simulation.sleep(10_000)
  const times = await Promise.all(ids.map(async (id) => (await queue.get(id))?.pushedMs ?? NaN))
  assert.ok(Math.max(...times) - Math.min(...times) < 2_000, times.join())
  for (let ended = 0; ended < 2 * ids.length; ended++) {
    const job = await queue.take()
    assert.equal(job.pushedMs, times[ids.indexOf(job.id)])
    await (job.attempt === 1 ? job.fail('no') : job.complete())
  }
  for (const [i, id] of ids.entries()) assert.equal((await queue.get(id))?.pushedMs, times[i])
})

clusterTest('keepDead expires dead jobs beside an idle worker, and an undo revives them', async (scene) => {
  const { clients, simulation } = scene
  const queue = queueOf(clients[0])
  await queue.pushMany(numbers(70), { attempts: 1 })
  await workOff(scene, async () => Promise.reject(new Error('no')), { concurrency: 10 })
  await clients[0].put('q/why/own', '{"failedMs":1}')
  await simulation.sleep(20_000)
  await queue.push('young', { attempts: 1 })
  await (await queue.take()).fail('no')
  const worker = queue.work(async () => undefined)
  const { newestRevision: revision } = await clients[0].historyBounds()
  await assert.rejects(queue.configure({ keepDead: 'soon' as never }), /keepDead is a time/)
  await queue.configure({ keepDead: '15s' })
  await simulation.sleep(3_000)
  assert.deepEqual([(await queue.counts()).dead, (await queue.settings()).keepDead], [1, '15s'])
  assert.notEqual(await clients[0].get('q/why/own'), undefined)
  await clients[0].undo({ prefix: 'q/', revision })
  // A take may come at any moment of the undo, so the setting must be gone when the first dead job is back.
  const { createRevision } = (await clients[0].range({ prefix: 'q/dead/' })).kvs[0] ?? assert.fail()
  const [settings] = (await clients[0].range({ key: 'q/settings', revision: createRevision })).kvs
  assert.doesNotMatch(text(settings?.value ?? assert.fail()), /keepDead/)
  await simulation.sleep(3_000)
  assert.deepEqual([(await queue.counts()).dead, (await queue.settings()).keepDead], [71, undefined])
  await worker.stop()
})

clusterTest('an undo reverts a new value, a replacement and a promotion', async ({ clients: [client] }) => {
  const queue = queueOf(client)
  await queue.push('changed', { id: 'a', priority: 300 })
  await queue.push('replaced', { id: 'b', priority: 200, front: true })
  await queue.push('promoted', { id: 'c', delayMs: HOUR_MS })
  const jobs = async (): Promise<unknown> => {
    const all = []
    for await (const job of queue.list()) all.push({ ...job })
    return all
  }
  const before = await jobs()
  const { newestRevision: revision } = await client.historyBounds()
  const job = await queue.take()
  await job.setValue('new')
  await queue.push('new', { id: 'b', replace: true, delayMs: HOUR_MS })
  await queue.promote('c')
  assert.deepEqual((await client.undo({ prefix: 'q/', revision })).failed, [])
  await job.requeue()
  await client.undo({ prefix: 'q/', revision })
  assert.deepEqual(await jobs(), before)
})

inEveryDispatchMode('a requeued job with a new value stays before those of the same push', async (scene) => {
  const queue = queueOf(scene.clients[0])
  await queue.pushMany(numbers(4))
  await (await queue.take()).complete()
  const job = await queue.take()
  await job.setValue('new')
  await job.requeue()
  for (const value of ['new', '2', '3']) assert.equal((await queue.take()).value, value)
})

for (const batched of [false, true])
  clusterTest(`an undo leaves a new value to its worker without a failure, batched: ${batched}`, async (scene) => {
    const [client] = scene.clients
    const queue = queueOf(client)
    await queue.configure({ batched })
    await queue.pushMany(['held at the target', 'waiting'])
    await queue.push('delayed', { id: 'a', delayMs: HOUR_MS })
    await queue.push('replaced', { id: 'b', delayMs: HOUR_MS })
    const jobs = [await queue.take()]
    const { newestRevision: revision } = await client.historyBounds()
    await scene.simulation.sleep(10)
    await queue.promote('a')
    await queue.push('another job', { id: 'b', replace: true })
    while (jobs.length < 4) jobs.push(await queue.take())
    for (const job of jobs) await job.setValue('new')
    const { failed } = await client.undo({ prefix: 'q/', revision })
    assert.deepEqual(
      failed.map(({ key }) => text(key)),
      ['q/jobs/b'],
    )
    for (const job of jobs) await job.complete()
  })
