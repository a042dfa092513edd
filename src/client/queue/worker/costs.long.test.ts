/** Tests the resources that workers use: calls, leases, timers and listeners. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { codecs, type Job, type Operation } from '../../index.ts'
import { type Scene, clusterTest } from '../../simulated.testkit.ts'
import { inEveryDispatchMode, numbers, queueOf, watched } from '../workers.testkit.ts'
import { jobsIn } from '../listing.testkit.ts'

const pushMany = async ({ clients }: Scene, count: number, value = 'a'): Promise<unknown> =>
  Promise.all(Array.from({ length: count }, async () => queueOf(clients[1]).push(value)))

async function untilEmpty({ simulation, clients }: Scene): Promise<void> {
  while ((await queueOf(clients[1]).size()) > 0) await simulation.sleep(250)
}

inEveryDispatchMode('idle workers make no calls, and stopped ones leave no lease, listener or timer', async (scene) => {
  const { simulation, clients } = scene
  const eve = watched(scene)
  const { signal } = new AbortController()
  const begun: number[] = []
  const worker = eve.queue.work(async () => begun.push(simulation.nowMs), { concurrency: 3, signal })
  await queueOf(clients[1]).push('later', { delayMs: 20_000, timeLimitMs: 60_000 })
  const dueMs = simulation.nowMs + 20_000
  await simulation.sleep(2_000)
  assert.equal(await eve.callsIn(async () => simulation.sleep(15_000)), 0)
  const calls = await eve.callsIn(async () => simulation.sleep(10_000))
  assert.ok(calls <= 12 && Math.abs((begun[0] ?? 0) - dueMs) < 1_000, `${calls} calls, ${begun[0]} for ${dueMs}`)
  await worker.stop({ withinMs: 60_000 })
  await pushMany(scene, 2)
  const leases = new Set<bigint | undefined>()
  for (let i = 0; i < 2; i++) {
    const job = await eve.queue.take({ signal })
    leases.add((await jobsIn(eve.queue, 'active'))[0]?.lease)
    await job.complete()
    assert.equal(job.signal.aborted, true)
  }
  assert.equal(leases.size, 1, 'the next job that comes soon has the same lease')
  assert.equal(await codeOf(eve.queue.take({ signal, timeoutMs: 3_000 })), 'timed-out')
  await simulation.sleep(1_500)
  assert.deepEqual([await clients[1].leases(), getEventListeners(signal, 'abort')], [[], []])
  await eve.close()
})

inEveryDispatchMode(
  'a client that is closed at work leaves no timer, and its workers stop without an error',
  async (scene) => {
    const eve = watched(scene)
    await eve.queue.push('a', { timeLimitMs: 60_000 })
    await eve.queue.push('later', { delayMs: 600_000 })
    await eve.queue.schedules.set('daily', '@daily', 'a')
    const work = async ({ signal }: Job<string>): Promise<unknown> =>
      new Promise((resolve) => signal.addEventListener('abort', resolve))
    const errors: unknown[] = []
    const worker = eve.queue.work(work, { concurrency: 2, onError: (error) => errors.push(error) })
    await scene.simulation.sleep(2_000)
    await eve.close()
    await worker.stopped
    assert.deepEqual(errors, [])
  },
)

inEveryDispatchMode(
  'a busy worker needs about one call for each job, and many that wait get theirs together',
  async (scene) => {
    const eve = watched(scene)
    await pushMany(scene, 90)
    await (await eve.queue.take()).complete()
    let jobs: readonly Job<string>[] = []
    const taking = await eve.callsIn(async () => {
      jobs = await Promise.all(Array.from({ length: 30 }, async () => eve.queue.take()))
    })
    assert.ok(taking <= 6, `${taking} calls for 30 jobs`)
    await Promise.all(jobs.map(async (job) => job.complete()))
    const worker = eve.queue.work(async () => scene.simulation.sleep(70))
    const working = await eve.callsIn(async () => untilEmpty(scene))
    assert.ok(working <= 75, `${working} calls for 59 jobs`)
    await worker.stop()
    await eve.close()
  },
)

clusterTest(
  'completions are batched as far as they fit, and a failed batch is not retried repeatedly',
  async (scene) => {
    const eve = watched(scene)
    await eve.queue.tryTake()
    const notes = eve.client.with({ codec: codecs.text, prefix: 'notes/' })
    const errors: unknown[] = []
    const callsFor = async (count: number, writes: (id: string) => readonly Operation<unknown>[]): Promise<number> => {
      await pushMany(scene, count)
      const worker = eve.queue.work(async ({ id }) => writes(id), { onError: (error) => errors.push(error) })
      const calls = await eve.callsIn(async () => untilEmpty(scene))
      await worker.stop()
      return calls
    }
    const many = (count: number) => (id: string) =>
      Array.from({ length: count }, (_, i) => notes.op.delete(`${id}${i}`))
    const [much, most] = [await callsFor(80, many(12)), await callsFor(2, many(120))]
    // A transaction cannot write one key twice.
    const same = await callsFor(80, () => [notes.op.put('last', '')])
    assert.ok(much <= 45 && most <= 8 && same <= 86 && errors.length === 0, `${much}, ${most} and ${same} calls`)
    await eve.close()
  },
)

inEveryDispatchMode(
  'large jobs that do not fit into one answer are all found by those who ask at once',
  async (scene) => {
    const queue = queueOf(scene.clients[0])
    await queue.tryTake()
    await scene.simulation.sleep(1_000)
    for (let i = 0; i < 6; i++) await pushMany(scene, 1, 'x'.repeat(400_000))
    const jobs = await Promise.all(Array.from({ length: 7 }, async () => queue.tryTake()))
    assert.equal(jobs.filter((job) => job !== undefined).length, 6)
  },
)

inEveryDispatchMode('a rejected worker backs off, and resumes within seconds once it is permitted', async (scene) => {
  const { simulation, clients } = scene
  const { users } = clients[0]
  for (const name of ['root', 'eve']) await users.add(name, 'password')
  await users.grant('root', 'root')
  await users.roles.add('workers')
  await users.grant('eve', 'workers')
  await queueOf(clients[0]).push('a')
  await users.enable()
  const [root, eve] = ['root', 'eve'].map((username) => watched(scene, { auth: { username, password: 'password' } }))
  assert.ok(root !== undefined && eve !== undefined)
  const told: string[] = []
  const worker = eve.queue.work(async () => told.push('begun'), { onError: () => told.push('refused') })
  const calls = await eve.callsIn(async () => simulation.sleep(40_000))
  assert.ok(calls <= 60 && told.length >= 8 && !told.includes('begun'), `${calls} calls, ${told.length} errors`)
  await root.client.users.roles.allow('workers', 'readwrite', { prefix: 'q/' })
  await simulation.sleep(6_000)
  assert.equal(told.at(-1), 'begun')
  await worker.stop()
  for (const one of [root, eve]) await one.close()
})

clusterTest('a push takes one call, and keeps its order among another client’s pushes', async (scene) => {
  const eve = watched(scene)
  const ids = [await eve.queue.push('a')]
  const push = async (between: () => Promise<unknown>): Promise<number> =>
    eve.callsIn(async () => {
      for (let i = 0; i < 10; i++) {
        await between()
        ids.push(await eve.queue.push('a'))
      }
    })
  const alone = await push(async () => undefined)
  const among = await push(async () => ids.push(await queueOf(scene.clients[1]).push('b')))
  assert.deepEqual([alone, among], [10, 10])
  assert.deepEqual(ids, ids.toSorted())
  await eve.close()
})

clusterTest('a worker eventually stops looking for claims from a lost response', async (scene) => {
  const { simulation, cluster } = scene
  const eve = watched(scene)
  await eve.queue.tryTake()
  await pushMany(scene, 2)
  await eve.queue.take()
  for (const { name } of cluster.servers) simulation.partition(name, 'eve', { oneWay: true })
  await codeOf(eve.queue.take({ timeoutMs: 6_000 }))
  for (const { name } of cluster.servers) simulation.heal(name, 'eve')
  await (await eve.queue.take()).complete()
  await simulation.sleep(65_000)
  await eve.queue.tryTake()
  const calls = await eve.callsIn(async () => eve.queue.tryTake())
  assert.equal(calls, 1)
  await eve.close()
})

clusterTest(
  'a lone job costs one take and one completion, among any number of idle workers and slots',
  async (scene) => {
    const { simulation, clients } = scene
    const eve = watched(scene)
    const others = watched(scene)
    let done = 0
    const workers = [eve, others].map(({ queue }) => queue.work(async () => void done++, { concurrency: 5 }))
    const pushLoneJobs = async (count: number): Promise<void> => {
      for (let i = 0; i < count; i++) {
        await queueOf(clients[1]).push('a')
        await simulation.sleep(300)
      }
    }
    await simulation.sleep(2_000)
    await pushLoneJobs(4)
    await simulation.sleep(5_000)
    let otherCalls = 0
    const calls = await eve.callsIn(async () => (otherCalls = await others.callsIn(async () => pushLoneJobs(10))))
    assert.deepEqual([done, calls + otherCalls], [14, 20])
    for (const worker of workers) await worker.stop()
    for (const one of [eve, others]) await one.close()
  },
)

for (const [batched, jobsPerCall] of [
  [undefined, 9],
  [true, 30],
] as const)
  clusterTest(`slots that prefetch share transactions, with batched: ${batched}`, async (scene) => {
    const eve = watched(scene)
    if (batched) await eve.queue.configure({ batched })
    await eve.queue.tryTake()
    await scene.simulation.sleep(2_000)
    await eve.queue.tryTake()
    const values = numbers(1_000)
    await queueOf(scene.clients[1]).pushMany(values)
    const started: string[] = []
    const worker = eve.queue.work(async ({ value }) => void started.push(value), { concurrency: 6 })
    const calls = await eve.callsIn(async () => untilEmpty(scene))
    assert.deepEqual(started.toSorted(), values.toSorted())
    assert.ok(calls * jobsPerCall <= values.length, `${calls} calls`)
    await worker.stop()
    await eve.close()
  })
