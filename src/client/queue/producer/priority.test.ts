import assert from 'node:assert/strict'
import { codecs, type JobQueue } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'

async function drain(queue: JobQueue<string>): Promise<readonly string[]> {
  const values: string[] = []
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    values.push(job.value)
    await job.complete()
  }
  return values
}

for (const state of ['new', 'indexed', 'batched'])
  clusterTest(
    `custom ids take their place among the priorities of a queue that is ${state}`,
    async ({ clients: [client] }) => {
      const queue = client.queue('q', codecs.text)
      if (state === 'batched') await queue.configure({ batched: true })
      if (state !== 'new') await queue.tryTake()
      await queue.push('low', { id: 'a', priority: -3 })
      await queue.push('plain')
      await queue.push('zero', { id: 'b', priority: 0 })
      await queue.push('five', { priority: 5 })
      await client
        .txn()
        .do(queue.op.push('five too', { id: 'c', priority: 5 }))
        .commit()
      await queue.push('nine', { id: 'd', priority: 9 })
      await queue.push('cancelled', { id: 'e', priority: 8 })
      assert.equal(await queue.cancel('e'), true)
      for (const priority of [undefined, 1])
        assert.equal(
          (await queue.push('again', { id: 'a', ...(priority && { priority }), withOutcome: true })).isNew,
          false,
        )
      assert.deepEqual(await drain(queue), ['nine', 'five', 'five too', 'plain', 'zero', 'low'])
      // Neither the priority nor an index entry outlives its job.
      await queue.push('first')
      await queue.push('second', { id: 'd' })
      assert.deepEqual(await drain(queue), ['first', 'second'])
    },
  )

clusterTest('a custom id keeps its priority through a requeue, a retry and the dead-letter queue', async (scene) => {
  const queue = scene.clients[0].queue('q', codecs.text)
  await queue.tryTake()
  await queue.push('plain')
  await queue.push('urgent', { id: 'u', priority: 1, attempts: 2, backoffMs: 10 })
  const urgent = async (): ReturnType<typeof queue.take> => {
    await scene.simulation.sleep(100)
    const job = await queue.take()
    assert.equal(job.id, 'u')
    return job
  }
  await (await urgent()).requeue()
  await (await urgent()).fail(new Error('once'))
  await (await urgent()).fail(new Error('twice'))
  await queue.dead.retry('u')
  await (await urgent()).complete()
  assert.deepEqual(await drain(queue), ['plain'])
})

clusterTest(
  'metadata with a bad priority, or without a job, does not disturb the queue',
  async ({ clients: [client] }) => {
    const queue = client.queue('q', codecs.text)
    await queue.tryTake()
    const bad = ['4194305', '-4194305', '1.5', '"9"', 'null']
    for (const [i, priority] of bad.entries()) {
      await queue.push(priority, { id: `j${i}` })
      await client.put(
        `q/about/j${i}`,
        `{"attempts":10,"backoffMs":1,"backoffFactor":1,"writes":1,"priority":${priority}}`,
      )
    }
    await client.put('q/about/none', 'null')
    assert.deepEqual(await drain(queue), bad)
    const generated = await queue.push('x')
    await assert.rejects(queue.push('x', { id: generated, priority: 1 }), { code: 'invalid-request' })
  },
)
