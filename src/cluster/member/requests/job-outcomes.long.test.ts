/** Tests the outcomes of jobs in a cluster. */
import assert from 'node:assert/strict'
import { codecs, connectClient, type Client, type JobQueue } from '../../../client/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

type Told = (it: ClusterTest, queue: JobQueue<string>, client: Client) => Promise<void>

function queueTest(name: string, tell: Told): void {
  clusterTest(name, {}, async (it) => {
    await it.leader()
    await it.simulation.sleep(3_000)
    const endpoints = it.cluster.servers.map(({ address }) => address)
    const client = connectClient(it.simulation.process('worker').world, { endpoints })
    await tell(it, client.queue('mails', codecs.text), client)
    client.close()
  })
}

queueTest('a job that is given back with a delay lets the others pass', async (it, queue) => {
  for (const value of ['a', 'b', 'c']) await queue.push(value, value === 'b' ? { attempts: 1 } : {})
  const first = await queue.take()
  await first.requeue()
  assert.equal((await queue.take()).value, 'a', 'it keeps its place without a delay')
  await assert.rejects(first.requeue({ delayMs: -1 }), /delayMs is from 0/)
  await queue.tryTake().then(async (job) => job?.requeue({ delayMs: 0 }))
  const order: string[] = []
  for (let left = 6; left > 0; left--) {
    const job = await queue.take()
    assert.equal(job.attempt, 1)
    order.push(job.value)
    if (left > 2) await job.requeue({ delayMs: 500 })
    else await job.complete()
  }
  assert.deepEqual(order, ['c', 'b', 'c', 'b', 'c', 'b'])
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 1, delayed: 0, dead: 0 })
  assert.ok(it.simulation.nowMs > 0)
})

queueTest('a job that takes longer than its limit is stopped, and has failed', async (it, queue) => {
  await queue.push('slow', { id: 'slow', timeLimitMs: 1_000, attempts: 2, backoffMs: 100 })
  await queue.push('quick', { timeLimitMs: 1_000 })
  const told: unknown[] = []
  const done: string[] = []
  let stopped = 0
  const worker = queue.work(
    async (job) => {
      if (job.value === 'quick') {
        done.push(job.value)
        return
      }
      const beganMs = it.simulation.nowMs
      await new Promise<void>((resolve) => job.signal.addEventListener('abort', () => resolve()))
      assert.equal(Math.round(it.simulation.nowMs - beganMs), 1_000)
      stopped++
      if (stopped === 1) throw new Error('stopped')
    },
    { onError: (error, id) => told.push([id, String(error)]) },
  )
  await it.until('the job is dead', () => stopped === 2 && told.length === 2)
  await worker.stop()
  const late = ['slow', 'SkeinError: the job slow took longer than its limit of 1000 ms']
  assert.deepEqual(told, [late, late])
  assert.deepEqual(done, ['quick'])
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 0, dead: 1 })
  // The same limit applies to single claims, also after a requeue from the dead-letter queue.
  await queue.dead.retry('slow')
  const job = await queue.take()
  await it.simulation.sleep(1_500)
  assert.equal(job.signal.aborted, true)
  await assert.rejects(job.complete(), { code: 'lease-lost' })
  assert.equal((await queue.counts()).delayed, 1)
  await assert.rejects(queue.push('x', { timeLimitMs: 0 }), /timeLimitMs is above 0/)
})

queueTest('finished jobs are kept for as long as the queue says', async (it, queue, client) => {
  await queue.push('not kept', { id: 'a' })
  await (await queue.take()).complete()
  assert.equal(await queue.done.get('a'), undefined)
  const texts = client.with({ codec: codecs.text, prefix: '' })
  await queue.configure({ keepDone: '1min' })
  await queue.pause()
  await queue.resume()
  assert.deepEqual(await queue.settings(), { paused: false, keepDone: '1min' })
  for (const value of ['first', 'second']) {
    assert.equal(await queue.push(value, { id: 'a' }), 'a')
    const job = await queue.take()
    assert.equal(job.value, value)
    await job.complete(texts.op.put('result', value))
  }
  const large = 'x'.repeat(300_000)
  await queue.push(large, { id: 'large' })
  await (await queue.take()).complete()
  const found: unknown[] = []
  for await (const { id, value, attempts } of queue.list({ state: 'done' })) found.push([id, value, attempts])
  assert.deepEqual(found, [
    ['large', undefined, 1],
    ['a', 'second', 1],
  ])
  assert.equal((await texts.get('result'))?.value, 'second')
  await it.simulation.sleep(50_000)
  assert.equal((await queue.done.get('a'))?.value, 'second')
  await it.simulation.sleep(30_000)
  assert.equal(await queue.done.get('a'), undefined)
  await assert.rejects(queue.configure({ keepDone: '1 day' }), /keepDone is a time such as/)
  await queue.configure({ keepDone: undefined })
  assert.deepEqual(await queue.settings(), { paused: false, keepDone: undefined })
})

queueTest('queues are found among other keys, with their oldest job and their ticks', async (_, mails, client) => {
  const names = ['mails', 'mails/urgent', 'reports', 'later', 'dead']
  const [, urgent, reports, later, dead] = names.map((name) => client.queue(name, codecs.text))
  for (let i = 0; i < 40; i++) {
    await client.put(`app/${i}`, '')
    await client.put(`mails/${i}`, '')
    await mails.push(`${i}`)
  }
  await urgent?.push('a')
  await later?.push('a', { delayMs: 1e6 })
  await dead?.push('a', { attempts: 1 })
  await (await dead?.take())?.fail(new Error('no'))
  await client.put('reports/ticks/report', '001700000000000')
  await client.put('reports/next/report', '001700000060000')
  assert.deepEqual(await client.queues(), names.toSorted())
  assert.deepEqual(await client.queues({ prefix: 'mails/' }), ['mails/urgent'])
  const [tick] = (await reports?.repeated()) ?? []
  assert.equal((tick?.nextMs ?? 0) - (tick?.lastMs ?? 0), 60_000)
  const first = await mails.waitingSince()
  const job = await mails.take()
  const second = await mails.waitingSince()
  assert.ok(first !== undefined && second !== undefined && second > first, `${first} ${second}`)
  await job.complete()
  assert.equal(await later?.waitingSince(), undefined)
})
