/** Jobs that use the id of an earlier one, and jobs at the limits of a store. */
import assert from 'node:assert/strict'
import { exhaustStore, freeStore, SMALL_QUOTA } from '../full-store.testkit.ts'
import { MAX_KEY_BYTES } from '../../storage/mvcc/index.ts'
import { codecs, type JobQueue } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { findJob } from './inspection/find-job.ts'
import { admitBareJobs } from './races.testkit.ts'

async function kill(queue: JobQueue<string>, value: string, id = 'a'): Promise<void> {
  await queue.push(value, { id, attempts: 1, keepResult: '1h' })
  await (await queue.take()).fail(new Error(`${value} failed`))
}

clusterTest('dead jobs with one id are all kept, and the id names the latest', async ({ clients: [client] }) => {
  const queue = client.queue('q', codecs.text)
  for (const value of ['first', 'second', 'third']) await kill(queue, value)
  await assert.rejects(queue.result('a'), { code: 'job-failed', message: /third failed/ })
  const dead: string[] = []
  for await (const { id, value, error } of queue.list({ state: 'dead' })) {
    dead.push(`${id.replace(/\d+$/, 'N')} ${value}: ${error}`)
    await queue.dead.retry(id)
  }
  assert.deepEqual(dead.toSorted(), ['a third: third failed', 'a~N first: first failed', 'a~N second: second failed'])
  assert.deepEqual(await queue.counts(), { waiting: 3, active: 0, delayed: 0, dead: 0 })
})

const ENDINGS: Readonly<Record<string, (queue: JobQueue<string>) => Promise<unknown>>> = {
  completes: async (queue) => (await queue.take()).complete(),
  'is cancelled': async (queue) => queue.cancel('a'),
  async 'is purged with a full page of others'(queue) {
    await queue.pushMany(Array(70).fill(''), { each: (_, i) => ({ id: `b${i}` }) })
    assert.equal(await queue.purge(), 71)
  },
}

for (const [ends, end] of Object.entries(ENDINGS)) {
  clusterTest(`a job that ${ends} does not inherit an earlier job’s result`, async ({ clients: [client] }) => {
    const queue = client.queue('q', codecs.text)
    await queue.configure({ keepDone: '1h' })
    await queue.push('first', { id: 'a', keepResult: '1h' })
    await (await queue.take()).completeWith('of the first')
    await queue.push('second', { id: 'a' })
    await assert.rejects(queue.result('a'), { code: 'no-result' })
    assert.equal(await queue.done.get('a'), undefined)
    await end(queue)
    await assert.rejects(queue.result('a'), { code: 'no-result' })
    assert.notEqual((await queue.done.get('a'))?.value, 'first')
  })

  clusterTest(`a job that ${ends} does not inherit an earlier job’s death`, async ({ clients: [client] }) => {
    const queue = client.queue('q', codecs.text)
    await kill(queue, 'first')
    await queue.push('second', { id: 'a' })
    await assert.rejects(queue.dead.retry('a'), { code: 'already-exists', message: /that id is waiting or active/ })
    await end(queue)
    await assert.rejects(queue.result('a'), { code: 'no-result' })
    assert.equal((await findJob(client, 'q', 'a')).state, 'unknown')
    await queue.dead.retry('a')
    assert.equal((await queue.take()).value, 'first')
  })
}

clusterTest('the largest job can be delayed, retried and dead-lettered', async ({ clients: [client], simulation }) => {
  const queue = client.queue('q', codecs.text)
  await queue.push('x'.repeat(1_572_863), { id: 'large', attempts: 2, backoffMs: 100 })
  const job = await queue.take()
  await queue.push('s'.repeat(200_000), { delayMs: 50 })
  await job.requeue({ delayMs: 100 })
  await simulation.sleep(1_000)
  await (await queue.take()).complete()
  for (let i = 0; i < 2; i++) await (await queue.take()).fail(new Error('e'.repeat(5_000)))
  await queue.dead.retry('large')
  assert.equal((await queue.take()).value.length, 1_572_863)
})

for (const isFreed of [false, true])
  clusterTest(
    `a full store keeps the delay of a requeued job${isFreed ? ', and records it later' : ''}`,
    async (scene) => {
      const [client, other] = scene.clients
      const [queue, rival] = [client.queue('q', codecs.text), other.queue('q', codecs.text)]
      await queue.push('job')
      const job = await queue.take()
      await exhaustStore(client)
      await job.requeue({ delayMs: 60_000 })
      if (isFreed) await freeStore(client)
      await scene.simulation.sleep(55_000)
      assert.equal(await rival.tryTake(), undefined)
      assert.equal((await queue.counts()).delayed, Number(isFreed))
      await scene.simulation.sleep(6_000)
      assert.equal((await rival.tryTake())?.value, 'job')
    },
    SMALL_QUOTA,
  )

clusterTest('a job whose id leaves no room for a due time is retried and completed', async ({ clients: [client] }) => {
  const queue = client.queue('q', codecs.text)
  await queue.push('job', { id: 'x'.repeat(1_900 - 'q/claims/'.length), keepResult: '1h' })
  await (await queue.take()).fail(new Error('not yet'))
  const job = await queue.take()
  assert.equal(job.attempt, 2)
  await job.requeue({ delayMs: 1_000 })
  await (await queue.take()).completeWith('result')
  assert.equal(await queue.size(), 0)
})

clusterTest('an id that leaves no room for a claim is refused, and blocks no job', async ({ clients: [client] }) => {
  const queue = client.queue('q', codecs.text)
  const longest = 'x'.repeat(MAX_KEY_BYTES - 'q/claims/'.length)
  for (const id of [`${longest}x`, `${longest}\0`])
    await assert.rejects(queue.push('job', { id }), {
      code: 'invalid-request',
      message: /id of the job is too long/,
    })
  await admitBareJobs({ client, name: 'q' })
  await client.put(`q/jobs/${longest}x`, 'from an older producer')
  await queue.push('next', { id: longest })
  assert.equal((await queue.take()).value, 'next')
  assert.equal(await queue.tryTake(), undefined)
  assert.equal(await queue.cancel(`${longest}x`), true)
})
