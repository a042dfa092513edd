/** Batched queues through the client: what is stored, and that every feature treats a packed job like any other. */
import assert from 'node:assert/strict'
import { codecs, type Client, type Job, type JobQueue } from '../index.ts'
import { clusterTest, type Scene } from '../simulated.testkit.ts'
import { findJob } from './inspection/find-job.ts'
import { waitingIds } from './workers.testkit.ts'
import { queueOf, watched } from './workers.testkit.ts'
import { jobsIn } from './listing.testkit.ts'

const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `j${i}`)
const pushAll = async (queue: JobQueue<string>, values: readonly string[]): Promise<string[]> =>
  Promise.all(values.map(async (value) => queue.push(value)))

/** The number of keys in each section of the queue, without its settings and workers. */
async function sections(client: Client): Promise<Record<string, number>> {
  const counts: Record<string, number> = {}
  for await (const { key } of client.with({ codec: codecs.bytes }).scan({ prefix: 'q/' })) {
    const [, section = ''] = key.split('/')
    if (section !== 'settings' && section !== 'workers') counts[section] = (counts[section] ?? 0) + 1
  }
  return counts
}

async function drain(queue: JobQueue<string>): Promise<string[]> {
  const values: string[] = []
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    values.push(job.value)
    await job.complete()
  }
  return values
}

function batchedTest(
  name: string,
  run: (scene: Scene & { ann: Client; queue: JobQueue<string> }) => Promise<void>,
): void {
  clusterTest(name, async (scene) => {
    const [ann] = scene.clients
    await queueOf(ann).configure({ batched: true })
    await run({ ...scene, ann, queue: queueOf(ann) })
  })
}

batchedTest('concurrent pushes share a key, and a drained queue has none', async ({ ann, queue, clients }) => {
  // The other client has not configured the queue, and finds out by itself.
  const ids = await pushAll(queueOf(clients[1]), names(300))
  assert.deepEqual(ids, [...new Set(ids)].toSorted())
  assert.deepEqual(await sections(ann), { segments: 2 })
  assert.deepEqual(await ann.queues(), ['q'])
  const job = await queue.take()
  assert.deepEqual([job.id, job.value, job.attempt], [ids[0], 'j0', 1])
  assert.deepEqual(await sections(ann), { segments: 2, cursor: 1, held: 1 })
  await job.complete()
  assert.deepEqual(await drain(queue), names(300).slice(1))
  assert.deepEqual(await sections(ann), {})
})

batchedTest('packed and ordinary jobs are taken by priority, then in order', async ({ queue }) => {
  await queue.push('low', { priority: -1 })
  await pushAll(queue, ['a', 'b'])
  await queue.push('own id', { id: 'x' })
  await Promise.all([queue.push('c'), queue.push('few attempts', { attempts: 2 }), queue.push('d')])
  const large = 'x'.repeat(5_000)
  await queue.push(large)
  await queue.push('e', { timeoutMs: 1_000 })
  await queue.push('high', { priority: 1 })
  assert.deepEqual(await drain(queue), ['high', 'a', 'b', 'own id', 'c', 'few attempts', 'd', large, 'e', 'low'])
})

batchedTest('a push in a transaction takes effect with it, or not at all', async ({ ann, queue }) => {
  const keys = ann.with({ codec: codecs.text })
  const push = async (value: string) =>
    ann.txn().if(keys.when('k').missing()).do(keys.op.put('k', value), queue.op.push(value)).commit()
  const { results } = await push('first')
  assert.equal((await push('second')).succeeded, false)
  assert.deepEqual(await sections(ann), { segments: 1 })
  assert.deepEqual(await waitingIds(queue, 5), [results[1]])
  assert.deepEqual(await drain(queue), ['first'])
})

batchedTest('held is true until its own job is completed, also once unpacked', async ({ ann, queue }) => {
  await pushAll(queue, names(4))
  await (await queue.take()).complete()
  const jobs = await Promise.all([queue.take(), queue.take(), queue.take()])
  const [a, b, c] = jobs
  assert.equal(b.token, c.token, 'they share a batch')
  const held = async (): Promise<boolean[]> =>
    Promise.all(jobs.map(async (job) => (await ann.txn().if(job.held).commit()).succeeded))
  await b.complete()
  assert.deepEqual(await held(), [true, false, true])
  await assert.rejects(b.complete(), { code: 'lease-lost' })
  await c.progress({ percent: 50 })
  assert.deepEqual(await held(), [true, false, true])
  assert.deepEqual(
    (await jobsIn(queue, 'active')).map(({ id, progress }) => [id, progress]),
    [
      [a.id, undefined],
      [c.id, { percent: 50 }],
    ],
  )
  await Promise.all([a.complete(), c.complete()])
  assert.deepEqual(await held(), [false, false, false])
  assert.deepEqual(await sections(ann), {})
})

batchedTest(
  'a requeued job keeps its id and its place, and a retry goes to the back',
  async ({ queue, simulation }) => {
    const ids = await pushAll(queue, names(5))
    await queue.push('ordinary', { attempts: 3 })
    const [a, b, c] = [await queue.take(), await queue.take(), await queue.take()]
    await c.requeue()
    await b.fail(new Error('no'))
    await a.requeue()
    await simulation.sleep(1_500)
    const jobs: Job<string>[] = []
    for (let i = 0; i < 6; i++) jobs.push(await queue.take())
    assert.deepEqual(
      jobs.map(({ value, attempt }) => `${value} ${attempt}`),
      ['j0 1', 'j2 1', 'j3 1', 'j4 1', 'ordinary 1', 'j1 2'],
    )
    assert.deepEqual([jobs[0]?.id, jobs[5]?.id], [ids[0], ids[1]])
  },
)

batchedTest('the jobs of a lost worker return at their place, with one attempt used', async ({ ann, queue }) => {
  await pushAll(queue, names(3))
  const lease = await ann.grantLease(60)
  const lost = await queue.take({ lease })
  assert.equal((await sections(ann))['held'], 1)
  await lease.revoke()
  assert.deepEqual(await queue.counts(), { waiting: 3, active: 0, delayed: 0, dead: 0 })
  const again = await queue.take()
  assert.deepEqual([again.id, again.attempt], [lost.id, 2])
  assert.ok(again.token > lost.token)
  assert.equal((await ann.txn().if(lost.held).commit()).succeeded, false)
})

batchedTest('cancel removes one waiting job of a segment', async ({ ann, queue }) => {
  const ids = await pushAll(queue, names(5))
  const cancel = async (i: number): Promise<boolean> => queue.cancel(ids[i] ?? '')
  const job = await queue.take()
  assert.deepEqual([await cancel(0), await cancel(1), await cancel(1), await cancel(3)], [false, true, false, true])
  await job.complete()
  const next = await queue.take()
  assert.equal(next.id, ids[2])
  await next.complete()
  assert.equal(await cancel(4), true)
  assert.deepEqual(await sections(ann), {})
})

batchedTest('operators see packed jobs', async (scene) => {
  const { ann, queue } = scene
  await queue.configure({ keepDone: '1h' })
  const ids = await pushAll(queue, names(4))
  ids.push(await queue.push('ordinary', { attempts: 2 }), await queue.push('last'))
  await (await queue.take()).complete()
  const eve = watched(scene, { name: 'eve' })
  await eve.queue.configure({ batched: true })
  await eve.queue.take()
  assert.deepEqual(await queue.settings(), { paused: false, keepDone: '1h', batched: true })
  assert.deepEqual([await queue.counts(), await queue.size()], [{ waiting: 4, active: 1, delayed: 0, dead: 0 }, 5])
  assert.deepEqual(
    (await jobsIn(queue, 'active')).map(({ id, worker }) => [id, worker]),
    [[ids[1], 'eve']],
  )
  assert.deepEqual(await waitingIds(queue, 3), ids.slice(2, 5))
  const values = await Promise.all(ids.slice(1).map(async (id) => (await queue.get(id))?.value))
  assert.deepEqual(values, ['j1', 'j2', 'j3', 'ordinary', 'last'])
  assert.equal(typeof (await queue.waitingSince()), 'number')
  const found = await Promise.all(ids.map(async (id) => findJob(ann, 'q', id)))
  assert.deepEqual(
    found.map((job) => (job.state === 'waiting' ? job.before : job.state)),
    ['done', 'active', 0, 1, 2, 3],
  )
  assert.equal((await queue.done.get(ids[0] ?? ''))?.value, 'j0')
  await eve.close()
})

batchedTest(
  'a paused queue keeps its packed jobs, and an idle worker is woken for one',
  async ({ queue, simulation }) => {
    const done: string[] = []
    const worker = queue.work(async ({ value }) => void done.push(value))
    await simulation.sleep(300)
    await queue.push('a')
    await simulation.sleep(40)
    assert.deepEqual(done, ['a'])
    await queue.pause()
    await queue.push('b')
    await simulation.sleep(2_000)
    assert.deepEqual(done, ['a'])
    await queue.resume()
    await simulation.sleep(1_500)
    assert.deepEqual(done, ['a', 'b'])
    await worker.stop()
  },
)

batchedTest('switching off unpacks every job in bounded steps', async ({ ann, queue, clients, callsOf }) => {
  const stale = queueOf(clients[1])
  await pushAll(stale, names(600))
  const job = await queue.take()
  const calls = await callsOf(async () => queue.configure({ batched: false }))
  assert.equal(calls.filter((call) => call.endsWith('Do')).length, 4, 'one batch, two runs of segments, and the end')
  await stale.push('late')
  assert.deepEqual(await sections(ann), { jobs: 601, claims: 1 })
  await job.complete()
  assert.deepEqual(await drain(queue), [...names(600).slice(1), 'late'])
})

clusterTest('a queue is not made batched over a key of the application', async ({ clients: [ann] }) => {
  await ann.put('q/cursor', 'page 7')
  await assert.rejects(queueOf(ann).configure({ batched: true }), { code: 'invalid-request', message: /q\/cursor/ })
  await assert.rejects(queueOf(ann).configure({ batched: 'yes' as never }), { code: 'invalid-request' })
  assert.equal((await queueOf(ann).settings()).batched, undefined)
})

batchedTest('quick workers share a burst in few calls, with retention and a write for each job', async (scene) => {
  const { ann, queue, clients, callsOf, simulation, warnings } = scene
  await queue.configure({ keepDone: '1h' })
  const results = ann.with({ codec: codecs.text, prefix: 'result/' })
  const workers = clients.map((client) => queueOf(client).work(async ({ value }) => results.op.put(value, '')))
  await pushAll(queue, ['warm', 'up'])
  await simulation.sleep(500)
  const calls = await callsOf(async () => {
    await pushAll(queue, names(250))
    await simulation.sleep(500)
  })
  assert.ok(calls.length <= 16, calls.join())
  assert.deepEqual(
    (await results.scan().all()).map(({ version }) => version),
    Array.from({ length: 252 }, () => 1),
  )
  assert.deepEqual([await sections(ann), warnings], [{ done: 252 }, []])
  await Promise.all(workers.map(async (worker) => worker.stop()))
})

batchedTest('concurrent workers of one client prefetch from a backlog', async ({ queue, callsOf, simulation }) => {
  await pushAll(queue, names(600))
  const calls = await callsOf(async () => {
    const worker = queue.work(async () => undefined, { concurrency: 3 })
    await simulation.sleep(2_000)
    await worker.stop()
  })
  assert.equal(await queue.size(), 0)
  assert.ok(calls.length <= 60, `${calls.length} calls`)
})

batchedTest('a slow job among quick ones holds up the prefetched others only briefly', async (scene) => {
  const { queue, clients, simulation } = scene
  const done: string[] = []
  const handle = async ({ value }: Job<string>): Promise<void> => {
    if (value === 'slow') await simulation.sleep(5_000)
    done.push(value)
  }
  const workers = clients.map((client) => queueOf(client).work(handle))
  await pushAll(queue, ['warm', 'up'])
  await simulation.sleep(500)
  await pushAll(queue, ['slow', ...names(20)])
  await simulation.sleep(500)
  assert.deepEqual(done.slice(2).toSorted(), names(20).toSorted())
  await Promise.all(workers.map(async (worker) => worker.stop()))
})

clusterTest('a producer whose role covers only jobs/ still pushes and counts', async (scene) => {
  const { users } = scene.clients[0]
  for (const name of ['root', 'eve']) await users.add(name, 'password')
  await users.grant('root', 'root')
  await users.roles.add('producers')
  await users.roles.allow('producers', 'readwrite', { prefix: 'q/jobs/' })
  await users.grant('eve', 'producers')
  await users.enable()
  const { queue, close } = watched(scene, { auth: { username: 'eve', password: 'password' } })
  await Promise.all([queue.push('a'), assert.rejects(queue.push('b', { attempts: 2 }), { code: 'permission-denied' })])
  assert.equal(await queue.size(), 1)
  await close()
})

batchedTest('the id of a packed job deduplicates while the job waits or is held', async ({ ann, queue }) => {
  const [first = '', second = ''] = await pushAll(queue, ['a', 'b'])
  const job = (await queue.tryTake()) ?? assert.fail()
  const isNew = async (id: string): Promise<boolean> => (await queue.push('again', { id, withOutcome: true })).isNew
  assert.deepEqual([job.id, await isNew(first), await isNew(second)], [first, false, false])
  const { results } = await ann
    .txn()
    .do(queue.op.push('again', { id: second, withOutcome: true }))
    .commit()
  assert.deepEqual(results, [{ id: second, isNew: false }])
  await job.complete()
  assert.equal(await isNew(first), true)
  assert.deepEqual(await drain(queue), ['b', 'again'])
})

batchedTest('a misspelt or malformed configuration changes nothing', async ({ queue }) => {
  await queue.configure({ keepDone: '1d' })
  for (const bad of [{ batch: true }, true, null, undefined])
    await assert.rejects(queue.configure(bad as never), { code: 'invalid-request' })
  assert.deepEqual(await queue.settings(), { paused: false, keepDone: '1d', batched: true })
})
