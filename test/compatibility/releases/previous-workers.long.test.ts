/** Workers of the previous release share a queue with current ones, and their records must be compatible. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Client, codecs, Skein } from '../../../src/index.ts'
import { startCluster } from '../../support/cluster.testkit.ts'
import { missing, olderModule, PREVIOUS } from './older.testkit.ts'

async function until(isSo: () => Promise<boolean>): Promise<void> {
  while (!(await isSo())) await new Promise((resolve) => setTimeout(resolve, 20))
}

/** Takes and completes jobs until the queue is empty. */
async function drain(client: Client, name: string, done: string[]): Promise<void> {
  const queue = client.queue(name, codecs.text)
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    done.push(job.id)
    await job.complete()
  }
}

async function sharesJobs(today: Client, older: Client): Promise<void> {
  const [ours, theirs] = [today, older].map((client) => client.queue('mails', codecs.text))
  assert.ok(ours && theirs)
  const idle = today.queue('mails', codecs.text).work(async () => assert.fail('it is stopped before any job comes'))
  await until(async () => (await today.queue('mails', codecs.text).idle()).length === 1)
  await idle.stop()
  const ids: string[] = []
  for (let i = 0; i < 10; i++) ids.push(await ours.push(`${i}`), await theirs.push(`${i}`))
  const cancelled = await theirs.push('not wanted')
  assert.equal(await ours.cancel(cancelled), true)

  // A job that a current worker has started and requeued.
  let begun = ''
  const worker = ours.work(async (job) => {
    begun = job.id
    await new Promise((resolve) => job.signal.addEventListener('abort', resolve))
  })
  await until(async () => begun !== '')
  await worker.stop({ withinMs: 0 })
  assert.equal(begun, ids[0])
  const done: string[] = []
  await Promise.all([today, older, older, today].map(async (client) => drain(client, 'mails', done)))
  assert.deepEqual(done.toSorted(), ids.toSorted())

  // An older worker completes a job with options, and its producer stops waiting.
  await ours.push('last', { id: 'custom', priority: -1, keepResult: '1min' })
  const result = ours.result('custom')
  const ended = assert.doesNotReject(result)
  await drain(older, 'mails', done)
  assert.equal(done.at(-1), 'custom')
  await ended
}

async function sharesBatchedQueue(today: Client, older: Client): Promise<void> {
  const [ours, theirs] = [today, older].map((client) => client.queue('batched', codecs.text))
  assert.ok(ours && theirs)
  await ours.configure({ batched: true })
  const ids = await Promise.all(Array.from({ length: 20 }, async (_, i) => ours.push(`${i}`)))
  ids.push(await theirs.push('ordinary'))
  await theirs.configure({ keepDone: '1h' })
  assert.equal((await ours.settings()).batched, true)
  await (await theirs.take()).requeue()
  const done: string[] = []
  for (let i = 0; i < ids.length; i++) {
    const job = await (i % 2 === 0 ? ours : theirs).take()
    done.push(job.id)
    await job.complete()
  }
  assert.deepEqual([done, await ours.size()], [ids, 0])
}

/** Both declare the same schedule, and each tick is still one job. */
async function sharesSchedule(today: Client, older: Client): Promise<void> {
  const done: string[] = []
  for (const client of [today, older, today]) {
    await client.queue('reports', codecs.text).schedules.set('report', { cron: '* * * * * *' }, '')
    const enough = done.length + 2
    // Workers fire the ticks.
    const workers = [today, older].map((one) =>
      one.queue('reports', codecs.text).work(async ({ id }) => void done.push(id)),
    )
    await until(async () => done.length >= enough)
    await Promise.all(workers.map(async (worker) => worker.stop()))
  }
  assert.equal(new Set(done).size, done.length, `a tick came twice: ${done.join(' ')}`)
}

/** The older client finds, cancels and runs the jobs of delayed and grouped segments. */
async function sharesSegmentKinds(today: Client, older: Client): Promise<void> {
  const [ours, theirs] = [today.queue('orders', codecs.text), older.queue('orders', codecs.text)]
  await ours.configure({ groups: { concurrency: 1 } })
  await ours.tryTake()
  const far = await ours.pushMany(['far', 'far', 'far', 'far'], { delay: '1h' })
  const grouped = [
    ...(await ours.pushMany(['1', '2', 'x', 'y'], { group: 'g' })),
    await theirs.push('3', { group: 'g' }),
  ]
  await ours.push('4', { group: 'g' })
  assert.equal((await today.range({ prefix: 'orders/segments/', countOnly: true })).count, 4)
  const first = await theirs.get(grouped[0] ?? '')
  assert.equal(first?.state === 'waiting' && first.group, 'g')
  assert.equal(await theirs.cancel(far[0] ?? ''), true)
  const cancellations = [far[1], far[2], grouped[2], grouped[3]].map((id = '') => theirs.op.cancel(id))
  assert.deepEqual(
    (
      await older
        .txn()
        .do(...cancellations)
        .commit()
    ).results,
    [true, true, true, true],
  )
  assert.deepEqual(await theirs.counts(), { waiting: 4, active: 0, delayed: 1, dead: 0 })
  await ours.push('soon', { delayMs: 300 })
  const started: string[] = []
  const worker = theirs.work(async ({ value, attempt }) => void started.push(`${value}/${attempt}`), { concurrency: 4 })
  await until(async () => started.length >= 5)
  await worker.stop()
  assert.deepEqual(
    started.filter((one) => one !== 'soon/1'),
    ['1/1', '2/1', '3/1', '4/1'],
  )
  assert.equal(await theirs.purge(), 1)
}

const { version, commit } = PREVIOUS

test(`workers of ${version} share queues with those of today`, { skip: missing(commit) }, async (t) => {
  const library = (await import(olderModule(commit))) as { readonly Skein: typeof Skein }
  const cluster = await startCluster(1)
  t.after(() => cluster.close())
  const endpoints = cluster.servers.map(({ address }) => address)
  const clients = [Skein.connect({ endpoints }), library.Skein.connect({ endpoints })] as const
  t.after(() => {
    for (const client of clients) client.close()
  })
  await sharesJobs(...clients)
  await sharesBatchedQueue(...clients)
  await sharesSegmentKinds(...clients)
  await sharesSchedule(...clients)
})
