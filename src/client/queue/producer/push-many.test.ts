/** Tests `pushMany`, `get`, the default codec and the typed result. */
import assert from 'node:assert/strict'
import { SkeinError } from '../../../platform/base/index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { inEveryDispatchMode, queueOf } from '../workers.testkit.ts'

inEveryDispatchMode('pushMany keeps the order of more jobs than fit a transaction', async ({ clients: [ann] }) => {
  const queue = queueOf(ann)
  const values = Array.from({ length: 70 }, (_, i) => `job ${i}`)
  const ids = await queue.pushMany(values)
  assert.deepEqual(await queue.pushMany([]), [])
  const taken: string[][] = []
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    taken.push([job.id, job.value])
    await job.complete()
  }
  assert.deepEqual(
    taken,
    values.map((value, i) => [ids[i], value]),
  )
})

clusterTest('pushMany deduplicates, checks all jobs first, and says how far it came', async ({ clients: [ann] }) => {
  const queue = queueOf(ann)
  await queue.push('earlier', { id: 'b' })
  assert.deepEqual(await queue.pushMany(['a', 'b', 'a'], { priority: 1, each: (id) => ({ id }) }), ['a', 'b', 'a'])
  assert.equal((await queue.get('b'))?.value, 'earlier')
  await assert.rejects(queue.pushMany(['x', 'y'], { each: (_, i) => ({ attempts: 1 - i }) }), /at least one attempt/)
  await assert.rejects(queue.pushMany(['x'], { id: 'x' } as never), /has no option "id"/)
  await assert.rejects(queue.pushMany('xy' as never), /takes an array/)
  assert.equal(await queue.size(), 2)
  await assert.rejects(
    queue.pushMany(['small', 'x'.repeat(1_700_000), 'never sent']),
    (error) => error instanceof SkeinError && error.details['pushed'] === 1 && !error.retryable,
  )
  assert.equal(await queue.size(), 3)
})

inEveryDispatchMode('get follows a job through its states', async ({ clients: [ann], simulation }) => {
  const queue = ann.queue<{ n: number }>('q')
  await queue.configure({ keepDone: '1h' })
  const id = await queue.push({ n: 1 })
  const details = { id, value: { n: 1 }, priority: 0, maxAttempts: 10 }
  const check = async (expected: object): Promise<void> => {
    const job = { ...(await queue.get(id)) }
    assert.deepEqual(job, { ...job, ...expected })
  }
  await check({ ...details, state: 'waiting', attempts: 0 })
  await (await queue.take()).requeue()
  const job = await queue.take()
  await check({ ...details, state: 'active', attempts: 1 })
  await job.progress(0.5)
  await check({ state: 'active', progress: 0.5 })
  await job.fail(new Error('busy'))
  await check({ ...details, state: 'delayed', attempts: 1, error: 'busy' })
  await simulation.sleep(1_000)
  await (await queue.take()).complete()
  await check({ state: 'done', value: { n: 1 }, attempts: 2 })

  await queue.push({ n: 2 }, { id: 'once', attempts: 1 })
  await (await queue.take()).fail(new Error('bad address'))
  const dead = await queue.get('once')
  assert.deepEqual(dead?.state === 'dead' && [dead.value, dead.error], [{ n: 2 }, 'bad address'])
  assert.equal(await queue.get('never'), undefined)
})

clusterTest('a queue has JSON values by default, and a type for its results', async ({ clients: [ann] }) => {
  const queue = ann.queue<number, { square: number }>('q')
  const id = await queue.push(3, { keepResult: '1min' })
  assert.equal(
    await queueOf(ann)
      .get(id)
      .then((job) => job?.value),
    '3',
  )
  const worker = queue.work(async ({ value }) => ({ square: value * value }))
  assert.equal((await queue.result(id)).square, 9)
  await worker.stop()
  // @ts-expect-error The handler's result has the wrong type.
  await queue.work(async () => 'nine', { concurrency: 0 }).stop()
})
