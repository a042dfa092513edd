/** Tests queues in a simulated cluster: ordering, delays, attempts, and compatibility with 0.1.0 workers. */
import assert from 'node:assert/strict'
import { codecs, type Client } from '../index.ts'
import { clusterTest, type Scene } from '../simulated.testkit.ts'
import { jobsIn } from './listing.testkit.ts'

/** Takes all free jobs with one worker, and returns their values in order. */
async function drain(client: Client, name: string): Promise<string[]> {
  const queue = client.queue(name, codecs.text)
  const values: string[] = []
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    values.push(job.value)
    await job.complete()
  }
  return values
}

clusterTest('concurrent workers on one lease get different jobs', async ({ clients: [client] }) => {
  const queue = client.queue('queue', codecs.text)
  for (const value of ['a', 'b', 'c']) await queue.push(value)
  const lease = await client.grantLease(60)
  const jobs = await Promise.all([queue.take({ lease }), queue.take({ lease }), queue.take({ lease })])
  assert.deepEqual(jobs.map(({ value }) => value).sort(), ['a', 'b', 'c'])
  for (const job of jobs) await job.complete()
  assert.equal(await queue.size(), 0)
})

async function isGivenToOne({ simulation, clients: [ann, bob] }: Scene): Promise<void> {
  const others = bob.queue('q', codecs.text)
  await others.push('a')
  const job = await ann.queue('q', codecs.text).take()
  assert.equal(await others.tryTake(), undefined)
  const waiting = assert.rejects(others.take({ timeoutMs: 5_000 }), { code: 'timed-out' })
  await simulation.sleep(10_000)
  await waiting
  await job.complete()
}
clusterTest('a claimed job goes to no other worker', isGivenToOne)

clusterTest('jobs run in FIFO order, also with custom ids', async ({ clients: [ann, bob] }) => {
  const pushed: string[] = []
  for (let i = 0; i < 30; i++) {
    const value = `${i}`
    const client = i % 3 === 0 ? bob : ann
    await client.queue('q', codecs.text).push(value, i % 2 === 0 ? { id: `own-${(i * 7) % 30}` } : {})
    pushed.push(value)
  }
  assert.deepEqual(await drain(ann, 'q'), pushed)
})

clusterTest('jobs of a higher priority come first', async ({ clients: [client] }) => {
  const queue = client.queue('q', codecs.text)
  for (const priority of [0, -9, 3, 9, -1, 3, 0]) await queue.push(`${priority}`, { priority })
  await queue.push('own', { id: 'own' })
  assert.deepEqual(await drain(client, 'q'), ['9', '3', '3', '0', '0', 'own', '-1', '-9'])
})

async function isUrgentFound({ simulation, clients: [ann, bob] }: Scene): Promise<void> {
  const queue = ann.queue('q', codecs.text)
  await Promise.all(Array.from({ length: 300 }, async (_, i) => queue.push(`${i}`)))
  const done: string[] = []
  const worker = bob.queue('q', codecs.text).work(async ({ value }) => {
    done.push(value)
    await simulation.sleep(50)
  })
  while (done.length < 100) await simulation.sleep(10)
  await queue.push('urgent', { priority: 9 })
  while (!done.includes('urgent')) await simulation.sleep(10)
  await worker.stop()
  assert.ok(done.length < 150, `after ${done.length - 100} others`)
}
clusterTest('a busy worker finds a new higher-priority job', isUrgentFound)

clusterTest(
  'a delayed job does not start early, and wakes a waiting worker when due',
  async ({ simulation, clients }) => {
    const [ann, bob] = clients
    const queue = ann.queue('q', codecs.text)
    await queue.push('late', { delayMs: 60_000 })
    await queue.push('same', { id: 'x', delayMs: 30_000 })
    await queue.push('ignored', { id: 'x' })
    assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 2, dead: 0 })
    assert.equal(await queue.tryTake(), undefined)
    const beganMs = simulation.nowMs
    const jobs = bob.queue('q', codecs.text)
    const first = await jobs.take()
    const firstMs = simulation.nowMs - beganMs
    await first.complete()
    const second = await jobs.take()
    const secondMs = simulation.nowMs - beganMs
    await second.complete()
    assert.deepEqual([first.value, second.value], ['same', 'late'])
    assert.ok(firstMs > 29_000 && firstMs < 31_000 && secondMs > 59_000 && secondMs < 61_000, `${firstMs} ${secondMs}`)
  },
)

clusterTest('a failing job is retried with backoff, then dead-lettered, and can be requeued', async (scene) => {
  const { simulation, clients } = scene
  const [client] = clients
  const queue = client.queue('q', codecs.text)
  await queue.push('bad', { attempts: 3, backoffMs: 1_000 })
  await queue.push('good')
  const seen: [string, number, number][] = []
  const beganMs = simulation.nowMs
  const worker = queue.work(async (job) => {
    seen.push([job.value, job.attempt, Math.round((simulation.nowMs - beganMs) / 1_000)])
    if (job.value === 'bad') throw new Error('no such address')
  })
  await simulation.sleep(10_000)
  assert.deepEqual(seen, [
    ['bad', 1, 0],
    ['good', 1, 0],
    ['bad', 2, 1],
    ['bad', 3, 3],
  ])
  const [dead] = await jobsIn(queue, 'dead')
  assert.ok(dead)
  assert.deepEqual([dead.value, dead.error, dead.attempts], ['bad', 'no such address', 3])
  await queue.dead.retry(dead.id)
  await simulation.sleep(10_000)
  assert.equal(seen.length, 7)
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 0, dead: 1 })
  assert.equal(await queue.dead.delete(dead.id), true)
  await worker.stop()
})

clusterTest('a dead job can be retried with a new value', async ({ clients: [client] }) => {
  const queue = client.queue('q', codecs.text)
  const id = await queue.push('bad', { attempts: 1 })
  await (await queue.take()).fail(new Error('no such address'))
  await queue.dead.retry(id, { value: 'better' })
  const job = await queue.take()
  assert.deepEqual([job.id, job.value, job.attempt], [id, 'better', 1])
  await job.complete()
  await assert.rejects(queue.dead.retry(id, { value: 'more' }), { code: 'not-found' })
})

clusterTest('an attempt counts even if its worker crashes', async ({ clients: [ann, bob] }) => {
  const queue = ann.queue('q', codecs.text)
  const id = await queue.push('poison', { attempts: 2 })
  for (const attempt of [1, 2]) {
    const lease = await bob.grantLease(60)
    const job = await bob.queue('q', codecs.text).take({ lease })
    assert.equal(job.attempt, attempt)
    await ann.revokeLease(lease.id)
  }
  assert.equal(await queue.tryTake(), undefined)
  assert.deepEqual(
    (await jobsIn(queue, 'dead')).map((job) => job.id),
    [id],
  )
})

clusterTest(
  'a worker that lost its claim is notified, and cannot complete the job',
  async ({ clients: [ann, bob] }) => {
    const queue = ann.queue('q', codecs.text)
    const results = ann.with({ codec: codecs.text, prefix: 'results/' })
    await queue.push('one')
    const lease = await ann.grantLease(60)
    const slow = await queue.take({ lease })
    await bob.revokeLease(lease.id)
    const quick = await bob.queue('q', codecs.text).take()
    assert.ok(quick.token > slow.token)
    await assert.rejects(slow.complete(results.op.put('by', 'slow')), { code: 'lease-lost' })
    assert.equal(slow.signal.aborted, true)
    await quick.complete(results.op.put('by', 'quick'))
    assert.equal((await results.get('by'))?.version, 1)
  },
)

clusterTest('stopped workers finish their active jobs', async ({ simulation, clients }) => {
  const [client] = clients
  const queue = client.queue('q', codecs.text)
  for (let i = 0; i < 50; i++) await queue.push(`${i}`)
  let [running, most, done] = [0, 0, 0]
  const results = client.with({ codec: codecs.text, prefix: 'results/' })
  const work = async (job: { readonly value: string }) => {
    most = Math.max(most, ++running)
    await simulation.sleep(1_000)
    running--
    done++
    return results.op.put(job.value, 'done')
  }
  const worker = queue.work(work, { concurrency: 10 })
  await simulation.sleep(2_500)
  await worker.stop()
  assert.deepEqual([running, most], [0, 10])
  assert.ok(done >= 20 && done <= 30, `${done}`)
  const { waiting, active } = await queue.counts()
  assert.deepEqual([waiting + done, active, (await results.scan().all()).length], [50, 0, done])
})

clusterTest('a job pushed in a transaction exists only if the transaction succeeds', async ({ clients: [client] }) => {
  const queue = client.queue('q', codecs.text)
  const users = client.with({ codec: codecs.text, prefix: 'user/' })
  const signUp = (name: string) =>
    client
      .txn()
      .if(users.when(name).missing())
      .do(users.op.put(name, 'new'), queue.op.push(`welcome ${name}`, { attempts: 5 }))
      .commit()
  await signUp('ann')
  await signUp('ann')
  assert.deepEqual(await drain(client, 'q'), ['welcome ann'])
})

clusterTest('job listings show progress and workers', async ({ clients: [ann, bob] }) => {
  const queue = ann.queue('q', codecs.text)
  const id = await queue.push('long')
  const job = await queue.take()
  await job.progress({ percent: 40 })
  // Progress that is not valid JSON would break the listing for everyone.
  for (const odd of [() => 40, Symbol('40'), 40n, Promise.resolve(40), { percent: Promise.resolve(40) }])
    await assert.rejects(job.progress(odd), { code: 'codec-failed' })
  const [active] = await jobsIn(bob.queue('q', codecs.text), 'active')
  assert.deepEqual([active?.id, active?.progress], [id, { percent: 40 }])
  await job.complete()
})

clusterTest('a poison job is dead-lettered after ten attempts', async ({ clients: [ann, bob] }) => {
  const queue = ann.queue('q', codecs.text)
  const id = await queue.push('poison')
  const attempts: number[] = []
  for (;;) {
    const lease = await bob.grantLease(60)
    const job = await bob.queue('q', codecs.text).tryTake({ lease })
    if (job === undefined) break
    attempts.push(job.attempt)
    await ann.revokeLease(lease.id)
  }
  assert.deepEqual(attempts, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
  const dead = (await jobsIn(queue, 'dead')).map((job) => [job.id, job.attempts])
  assert.deepEqual(dead, [[id, 10]])
})

clusterTest(
  'a job can be requeued any number of times, and leaves none of its keys behind',
  async ({ clients: [ann, bob] }) => {
    const queue = ann.queue('q', codecs.text)
    await queue.push('later', { attempts: 2 })
    await queue.push('usual')
    for (let i = 0; i < 30; i++) await (await (i % 2 === 0 ? ann : bob).queue('q', codecs.text).take()).requeue()
    for (const value of ['later', 'usual']) {
      const job = await queue.take()
      assert.deepEqual([job.value, job.attempt], [value, 1])
      await job.complete()
    }
    assert.equal((await ann.range({ key: 'q/', rangeEnd: 'q/settings', countOnly: true })).count, 0)
  },
)
