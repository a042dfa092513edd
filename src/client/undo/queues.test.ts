/** Undo on queues: it reverts jobs, not keys. */
import assert from 'node:assert/strict'
import { text } from '../../platform/base/index.ts'
import { codecs, type Client, type Job, type JobQueue } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

const now = async (client: Client): Promise<number> => (await client.historyBounds()).newestRevision
const named = (prefix: string, count: number): readonly string[] => Array.from({ length: count }, (_, i) => prefix + i)

async function open(client: Client, batched: boolean, name = 'q'): Promise<JobQueue<string>> {
  const queue = client.queue(name, codecs.text)
  if (batched) await queue.configure({ batched })
  return queue
}

/** Pushes at once, so that a batched queue packs the jobs into few segments. */
const pushAll = async (queue: JobQueue<string>, values: readonly string[]): Promise<readonly string[]> =>
  Promise.all(values.map(async (value) => queue.push(value)))

/** Completes every job that can be taken, and resolves with their values. */
async function drain(queue: JobQueue<string>): Promise<readonly string[]> {
  const values: string[] = []
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    values.push(job.value)
    await job.complete()
  }
  return values
}

for (const batched of [false, true]) {
  const kind = batched ? 'a batched' : 'an ordinary'

  clusterTest(`undo of ${kind} queue loses no job while workers take more`, async ({ clients: [client, other] }) => {
    const [queue, consumer] = [await open(client, batched), other.queue('q', codecs.text)]
    await pushAll(queue, named('a', 8))
    const activeAtTarget = await consumer.take()
    const revision = await now(client)
    await activeAtTarget.complete()
    await (await consumer.take()).complete()
    const active = [await consumer.take()]
    await pushAll(queue, named('mistake', 3))
    const untilRevision = await now(client)
    active.push(await consumer.take())

    const options = { prefix: 'q/', revision, untilRevision, includeLeased: true }
    const { failed, conflicts } = await client.undo(options)
    assert.deepEqual([failed, conflicts], [[], []])
    const again = await client.undo(options)
    assert.deepEqual([again.reverted, again.conflicts], [0, []], 'a second run finds everything done')
    assert.equal((await client.undo({ prefix: 'q/', revision })).reverted, 0)
    assert.deepEqual(await queue.counts(), { waiting: 6, active: 2, delayed: 0, dead: 0 })
    for (const job of active) await job.complete()
    assert.deepEqual([...active.map(({ value }) => value), ...(await drain(queue))].toSorted(), named('a', 8))
  })

  clusterTest(`a repeated undo of ${kind} queue does not revive a job that has run since`, async ({ clients }) => {
    const [client] = clients
    const queue = await open(client, batched)
    await pushAll(queue, named('a', 3))
    const revision = await now(client)
    await drain(queue)
    const options = { prefix: 'q/', revision, untilRevision: await now(client) }
    await client.undo(options)
    assert.deepEqual((await drain(queue)).toSorted(), named('a', 3))
    await client.undo(options)
    assert.deepEqual(await drain(queue), [])
  })

  for (const deleted of ['q/', 'q/held/', 'q/cursor', 'q/segments/', 'q/jobs/', 'q/due/', 'q/later/', 'q/about/'])
    clusterTest(`undo brings back each job of ${kind} queue once, after ${deleted} was deleted`, async (scene) => {
      const [client] = scene.clients
      const queue = await open(client, batched)
      await pushAll(queue, named('a', 6))
      await (await queue.take()).complete()
      const active = await queue.take()
      await queue.push('delayed', { delayMs: 2_000, attempts: 1 })
      const revision = await now(client)
      await client.deleteRange({ prefix: deleted })
      assert.deepEqual((await client.undo({ prefix: 'q/', revision })).failed, [])
      await active.requeue()
      await scene.simulation.sleep(2_500)
      assert.deepEqual((await drain(queue)).toSorted(), [...named('a', 6).slice(1), 'delayed'])
      assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 0, dead: 0 })
    })
}

clusterTest('a cancelled job of a later segment leaves the cursor alone, and an undo brings it back', async (scene) => {
  const [client] = scene.clients
  const queue = await open(client, true)
  await pushAll(queue, named('a', 5))
  const [first = '', second = ''] = await pushAll(queue, named('b', 2))
  const lone = await queue.push('c')
  for (let i = 0; i < 3; i++) await (await queue.take()).complete()
  const cursor = await client.get('q/cursor')
  assert.ok(cursor !== undefined, 'a segment is partly taken')
  const revision = await now(client)
  for (const id of [second, lone, first]) assert.equal(await queue.cancel(id), true)
  assert.deepEqual(await client.get('q/cursor'), cursor)
  assert.deepEqual(await drain(queue), ['a3', 'a4'])
  await client.undo({ prefix: 'q/', revision })
  assert.deepEqual((await drain(queue)).toSorted(), ['a3', 'a4', 'b0', 'b1', 'c'])
})

clusterTest('a job that was in a batch at the target comes back', async ({ clients: [client] }) => {
  const queue = await open(client, true)
  await pushAll(queue, named('a', 3))
  const job = await queue.take()
  const revision = await now(client)
  await job.complete()
  await client.undo({ prefix: 'q/', revision })
  assert.deepEqual((await drain(queue)).toSorted(), named('a', 3))
})

clusterTest('undo takes jobs out of the dead-letter queue with the attempts that they had', async ({ clients }) => {
  const [client] = clients
  const queue = await open(client, false, 'app/jobs/mail')
  const failNext = async (): Promise<void> => (await queue.take()).fail(new Error('bad release'))
  await queue.push('last attempt', { id: 'a', attempts: 1 })
  const running = await queue.take()
  await queue.push('second attempt', { id: 'b/dead/x', attempts: 2, backoffMs: 0 })
  await failNext()
  const revision = await now(client)
  await running.fail(new Error('bad release'))
  await failNext()
  assert.equal((await queue.counts()).dead, 2)

  const partial = await client.undo({ prefix: 'app/jobs/mail/dead/', revision })
  assert.equal(partial.reverted, 0)
  assert.match(partial.failed[0]?.reason ?? '', /undo the prefix app\/jobs\/mail\/$/)

  await client.undo({ prefix: 'app/', revision })
  const jobs: readonly Job<string>[] = [await queue.take(), await queue.take()]
  assert.deepEqual(jobs.map(({ value, attempt }) => `${value}: ${attempt}`).toSorted(), [
    'last attempt: 1',
    'second attempt: 2',
  ])
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 2, delayed: 0, dead: 0 })
})

clusterTest('a job that changes after the last revision of an undo keeps all its keys', async ({ clients }) => {
  const [client] = clients
  const queue = await open(client, false)
  const revision = await now(client)
  await queue.push('new', { id: 'a', attempts: 3 })
  await queue.push('plain')
  const untilRevision = await now(client)
  const jobs = [await queue.take(), await queue.take()]
  const { reverted, conflicts } = await client.undo({ prefix: 'q/', revision, untilRevision })
  assert.deepEqual([reverted, conflicts.length], [0, 3])
  for (const job of jobs) await job.requeue()
  assert.deepEqual(await drain(queue), ['new', 'plain'])
})

clusterTest('undo names a job whose id another active job has taken', async ({ clients: [client] }) => {
  const queue = await open(client, false)
  await queue.push('first', { id: 'a' })
  const revision = await now(client)
  await queue.cancel('a')
  await queue.push('second', { id: 'a' })
  const job = await queue.take()
  const { failed } = await client.undo({ prefix: 'q/', revision })
  assert.deepEqual(
    failed.map(({ key }) => text(key)),
    ['q/jobs/a'],
  )
  await job.complete()
  await client.undo({ prefix: 'q/', revision })
  assert.deepEqual(await drain(queue), ['first'])
})

clusterTest('packed jobs are still counted after the setting that batched them is undone', async ({ clients }) => {
  const [client] = clients
  const revision = await now(client)
  const queue = await open(client, true)
  const untilRevision = await now(client)
  await pushAll(queue, named('a', 3))
  await client.undo({ prefix: 'q/', revision, untilRevision })
  assert.deepEqual([(await queue.settings()).batched, await queue.size()], [false, 3])
})

clusterTest('an application’s keys that look like a queue’s are reverted byte for byte', async ({ clients }) => {
  const [client] = clients
  const keys = ['about/1', 'jobs/1', 'claims/1', 'later/1', 'dead/2', 'cursor', 'settings', 'held/x', 'ready']
  for (const key of keys) await client.put(`site/${key}`, `{ "old": "${key}" }`)
  const revision = await now(client)
  const contents = async (at?: number): Promise<readonly string[]> =>
    (await client.scan({ prefix: '', revision: at ?? 0 }).all()).map(({ key, value }) => text(key) + text(value))
  for (const [i, key] of [...keys, 'why/1'].entries())
    await (i % 2 === 0 ? client.delete(`site/${key}`) : client.put(`site/${key}`, 'new'))
  assert.equal((await client.undo({ prefix: '', revision })).reverted, keys.length + 1)
  assert.deepEqual(await contents(), await contents(revision))
})

clusterTest('under busy workers, an undo that is interrupted and repeated loses no job', async (scene) => {
  const [client, other] = scene.clients
  const queue = await open(client, true)
  const values = named('a', 400)
  await Promise.all(values.map(async (value, i) => queue.push(value, i % 10 === 0 ? { attempts: 1 } : {})))
  const revision = await now(client)
  let ran = new Set<string>()
  const worker = other.queue('q', codecs.text).work(
    async ({ value }) => {
      await scene.simulation.sleep(2)
      ran.add(value)
    },
    { concurrency: 3 },
  )
  while (ran.size < 200) await scene.simulation.sleep(1)
  // Jobs that have run, but whose completion is not yet committed, count as running during the undo.
  const { active } = await queue.counts()
  const before = ran
  ran = new Set()
  const interrupted = new AbortController()
  const onKey = (): void => interrupted.abort()
  await assert.rejects(client.undo({ prefix: 'q/', revision, signal: interrupted.signal, onKey }))
  assert.deepEqual((await client.undo({ prefix: 'q/', revision })).failed, [])
  while ((await queue.size()) > 0) await scene.simulation.sleep(50)
  await worker.stop()
  const missing = values.filter((value) => !ran.has(value))
  assert.ok(missing.length <= active && missing.every((value) => before.has(value)), missing.join())
  assert.equal((await queue.counts()).dead, 0)
})

clusterTest('undo returns packed and keyed jobs in the order of their ids', async ({ clients: [client] }) => {
  const queue = await open(client, false)
  await queue.tryTake()
  const pushKeyed = async (value: string): Promise<unknown> => client.txn().do(queue.op.push(value)).commit()
  await pushKeyed('a')
  await queue.pushMany(['b', 'c', 'd'])
  await pushKeyed('e')
  await queue.push('f')
  await pushKeyed('g')
  await queue.push('h')
  const active = [await queue.take(), await queue.take(), await queue.take()]
  await active[2]?.progress(1)
  const revision = await now(client)
  for (const job of active) await job.complete()
  await queue.purge()
  const { failed, conflicts } = await client.undo({ prefix: 'q/', revision })
  assert.deepEqual([failed, conflicts, (await drain(queue)).join('')], [[], [], 'abcdefgh'])
})
