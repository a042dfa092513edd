import assert from 'node:assert/strict'
import type { JobQueue, ListJobsOptions, PushOptions } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { inEveryDispatchMode, numbers, queueOf, watched } from '../workers.testkit.ts'
import { jobsIn } from '../listing.testkit.ts'

async function listed(queue: JobQueue<string>, options?: ListJobsOptions): Promise<readonly (string | undefined)[]> {
  const values = []
  for await (const job of queue.list(options)) values.push(job.value)
  return values
}

async function drain(queue: JobQueue<string>): Promise<readonly string[]> {
  const values: string[] = []
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    values.push(job.value)
    await job.complete()
  }
  return values
}

/** In run order. Each name says where its job belongs, and the number when it is pushed. */
const PLACES: readonly (readonly [string, number, PushOptions])[] = [
  ['highest', 9, { priority: 2 ** 22 }],
  ['ten, front', 10, { priority: 10, front: true }],
  ['ten', 2, { priority: 10, id: 'z' }],
  ['ten, later', 8, { priority: 10 }],
  ['nine, front', 11, { priority: 9, front: true, id: 'y' }],
  ['nine', 1, { priority: 9 }],
  ['front, later', 7, { front: true }],
  ['front', 6, { front: true }],
  ['plain', 0, {}],
  ['minus nine', 5, { priority: -9 }],
  ['minus ten', 4, { priority: -10 }],
  ['lowest', 3, { priority: -(2 ** 22) }],
]

for (const kind of ['new', 'indexed', 'batched', 'grouped'])
  clusterTest(
    `wide priorities and the front are listed and run in order, in a queue that is ${kind}`,
    async (scene) => {
      const queue = queueOf(scene.clients[0])
      if (kind === 'batched') await queue.configure({ batched: true })
      if (kind !== 'new') await queue.tryTake()
      for (const [value, , options] of PLACES.toSorted((a, b) => a[1] - b[1]))
        await queue.push(value, { ...options, ...(kind === 'grouped' && { group: 'g' }) })
      const expected = PLACES.map(([value]) => value)
      assert.deepEqual(await listed(queue), expected)
      await (await queue.take()).requeue()
      assert.deepEqual(await drain(queue), expected)
    },
  )

clusterTest('a job from the front joins the back after a failure', async ({ clients: [client] }) => {
  const queue = queueOf(client)
  await queue.push('plain')
  const id = await queue.push('urgent', { front: true, backoffMs: 60_000 })
  await (await queue.take()).fail('no')
  await queue.promote(id)
  assert.deepEqual(await drain(queue), ['plain', 'urgent'])
})

clusterTest('an invalid priority, front or state is refused', async ({ clients: [client] }) => {
  const queue = queueOf(client)
  await assert.rejects(queue.push('x', { priority: 2 ** 22 + 1 }), /a priority is/)
  await assert.rejects(queue.push('x', { front: 1 as never }), /front/)
  assert.throws(() => queue.list({ state: 'failed' as never }), /state is one of/)
  assert.equal(await queue.size(), 0)
})

inEveryDispatchMode('a list has each job as get reports it', async ({ clients: [client], simulation }) => {
  const queue = queueOf(client)
  await queue.configure({ keepDone: '1h' })
  await queue.push('done')
  await (await queue.take()).complete()
  await queue.push('dead', { attempts: 1 })
  await (await queue.take()).fail('broken')
  await queue.push('active')
  await queue.take()
  await queue.push('late', { delayMs: 90_000 })
  await queue.push('soon', { delayMs: 60_000, id: 'z' })
  await queue.push('waiting', { id: 'w' })
  await simulation.sleep(2_500)
  assert.deepEqual(await listed(queue), ['active', 'waiting', 'soon', 'late', 'dead', 'done'])
  assert.deepEqual(await listed(queue, { state: 'delayed', limit: 1 }), ['soon'])
  for await (const job of queue.list()) assert.deepEqual({ ...job }, { ...(await queue.get(job.id)) })
})

clusterTest('pages merge packed jobs with the others, and end with the groups', async (scene) => {
  const { queue, callsIn } = watched(scene)
  await queue.configure({ batched: true })
  const values = numbers(150)
  await queue.pushMany(values.slice(110), { each: (value) => ({ group: Number(value) < 130 ? 'a' : 'b' }) })
  await queue.pushMany(values.slice(0, 50))
  await queue.pushMany(values.slice(50, 70), { each: (value) => ({ id: `id-${999 - Number(value)}` }) })
  await queue.pushMany(values.slice(70, 110))
  assert.deepEqual(await listed(queue, { state: 'waiting' }), values)
  assert.equal(await callsIn(async () => listed(queue, { state: 'waiting', limit: 20 })), 2)
  const taken = [(await queue.take()).value, (await queue.take()).value, (await queue.take()).value]
  assert.deepEqual(
    await listed(queue, { state: 'waiting' }),
    values.filter((value) => !taken.includes(value)),
  )
})

clusterTest('finished jobs are listed newest first', async ({ clients: [client], simulation }) => {
  const queue = queueOf(client)
  await queue.configure({ keepDone: '1h' })
  const values = numbers(70)
  await queue.pushMany(values, { attempts: 1, each: (value) => ({ id: value }) })
  for (const value of values) {
    const job = await queue.take()
    await simulation.sleep(5)
    await (Number(value) < 35 ? job.complete() : job.fail('no'))
  }
  assert.deepEqual(await listed(queue), values.toReversed())
})

inEveryDispatchMode('promote runs a delayed job now, and counts no attempt', async ({ clients: [client] }) => {
  const queue = queueOf(client)
  const id = await queue.push('x', { delayMs: 3_600_000, backoffMs: 3_600_000 })
  for (const attempt of [1, 2]) {
    assert.deepEqual([await queue.promote(id), await queue.promote(id)], [true, false])
    assert.deepEqual(await jobsIn(queue, 'delayed'), [])
    const job = await queue.take({ timeoutMs: 5_000 })
    assert.deepEqual([job.value, job.attempt, await queue.promote(id)], ['x', attempt, false])
    await job.fail('again')
  }
  assert.equal(await queue.promote('unknown'), false)
})
