/** Large flows, and what a call costs in a large or an idle queue. */
import assert from 'node:assert/strict'
import type { JobJson } from 'bullmq'
import { refuse, text } from '../../platform/base/index.ts'
import type { TxnRequest } from '../../protocol/etcd/index.ts'
import { backendTest, flowOf, idsUpTo, named, start, type Machine } from './backend.testkit.ts'
import type { SkeinBackend } from './index.ts'

backendTest(
  'a flow with ids is added beside a busy producer, is whole before it runs, and can be repeated',
  async ({ machine }) => {
    const [on, other] = [machine(), machine()]
    const [flows, busy, wholes] = [on.open({}, ''), other.open(), other.open({}, 'wholes')]
    const children = idsUpTo(130)
    const state = { isAdding: true, added: 0 }
    const produce = async (): Promise<void> => {
      while (state.isAdding) await busy.addJob(other.job({ delay: 3_600_000 }), `child-5-other-${state.added++}`)
    }
    const firstRun = async (): Promise<number[]> => {
      while (!(await start(busy)));
      return wholes.getDependencyCounts('parent', ['unprocessed'])
    }
    const adding = flows.addFlow(flowOf(on, 'parent', children)).finally(() => (state.isAdding = false))
    const [results, pending] = await Promise.all([adding, firstRun(), produce()])
    assert.deepEqual([results.map(([, id]) => id), pending], [['parent', ...children], [130]])
    assert.deepEqual(await flows.addFlow(flowOf(on, 'parent', children)), results)
    assert.deepEqual(await busy.getRanges(['waiting'], 0, -1, false), [children.slice(1).toReversed()])
    assert.equal(await wholes.getState('parent'), 'waiting-children')
  },
)

backendTest('a stall check completes a flow whose producer failed halfway', async ({ machine, simulation }) => {
  const [on, other] = [machine({ timeoutMs: 5_000 }), machine()]
  const { txn } = on.client
  let largeLeft = 2
  const failing = async (request: TxnRequest): Promise<unknown> =>
    request.compare.length > 0 && largeLeft-- <= 0 ? refuse('cancelled', 'by the test') : txn(request)
  const flows = on.open({ connection: { client: { ...on.client, txn: Object.assign(failing, txn) } } }, '')
  await assert.rejects(flows.addFlow(flowOf(on, 'parent', idsUpTo(601))), { message: /flow is committed/ })
  const [worker, wholes] = [other.open(), other.open({}, 'wholes')]
  assert.equal(await worker.getState('child-0'), 'waiting-children')
  assert.equal(await start(worker), 0)
  await simulation.sleep(31_000)
  await wholes.moveStalledJobsToWait()
  assert.deepEqual(await worker.getCounts(['waiting', 'waiting-children']), [601, 0])
})

for (const more of [0, 110])
  backendTest(
    `a parent of ${more + 2} completed or refused children waits only for a refused one`,
    async ({ machine }) => {
      const on = machine()
      const [queue, wholes] = [on.open(), on.open({}, 'wholes')]
      const done = idsUpTo(more + 1)
      await queue.addJobs(done.map((jobId) => ({ job: on.job(), jobId })))
      await Promise.all(
        done.map(async () => queue.moveToCompleted(named(await start(queue)), 1, false, 'token', false)),
      )
      await queue.addFlow(flowOf(on, 'first', ['shared']))
      await queue.addFlow(flowOf(on, 'second', [...done, 'shared']))
      assert.equal(await wholes.getState('second'), 'waiting-children')
      await wholes.remove('second', false)
      await queue.addFlow(flowOf(on, 'third', done))
      assert.equal(await wholes.getState('third'), 'waiting')
    },
  )

backendTest(
  'failures and reads at either end of a list take as many requests in a large queue',
  async ({ machine }) => {
    let requests = 0
    const [on, filler] = [machine({ onCall: () => requests++ }), machine()]
    const costWith = async (size: number): Promise<number> => {
      const [queue, filling] = [on.open({}, `q${size}`), filler.open({}, `q${size}`)]
      await filling.addJobs(Array.from({ length: 2 * size }, () => ({ job: on.job(), jobId: '' })))
      const fail = async (
        by: SkeinBackend,
        id: string,
        keep: false | { count: number; age: number },
      ): Promise<unknown> => by.moveToFailed(named(id), 'broken', keep, 'token', false)
      await fail(queue, await start(queue), false)
      await Promise.all(Array.from({ length: size - 1 }, async () => fail(filling, await start(filling), false)))
      const id = await start(queue)
      const before = requests
      assert.deepEqual(await queue.getRanges(['failed'], -1, -1, false), [['1']])
      await fail(queue, id, { count: size, age: 3_600 })
      assert.deepEqual(await queue.getRanges(['waiting'], 0, 0, false), [[String(2 * size)]])
      assert.deepEqual(await queue.getCounts(['waiting', 'failed']), [size - 1, size])
      const cost = requests - before
      assert.equal(await queue.getState('1'), 'unknown')
      return cost
    }
    assert.equal(await costWith(8), await costWith(300))
  },
)

for (const count of [3, 500])
  backendTest(`an addBulk that is refused a job stores and reports the other ${count}`, async ({ machine }) => {
    const on = machine()
    const queue = on.open()
    for (const parent of ['first', 'second']) await queue.addFlow(flowOf(on, parent, [`of-${parent}`]))
    const job = { ...on.job(), parent: { queueKey: 'bull:wholes', id: 'second' } }
    const ids = ['of-first', ...idsUpTo(count)]
    const reported: string[] = []
    const adding = queue.addJobs(
      ids.map((jobId) => ({ job, jobId })),
      (index, id) => (reported[index - 1] = id),
    )
    await assert.rejects(adding, { code: -7 })
    assert.deepEqual(reported, ids.slice(1))
  })

backendTest('a plain job is one key until it starts', async ({ machine }) => {
  const on = machine()
  await on.open().addJob(on.job({ attempts: 3 }), 'a')
  const keys = await on.client.scan({ prefix: 'bull:q/', keysOnly: true }).all()
  assert.deepEqual(
    keys.map(({ key }) => text(key)).filter((key) => !key.includes('/bullmq/')),
    ['bull:q/jobs/a'],
  )
})

backendTest('an idle worker takes nothing and writes nothing, and still gets the next job', async ({ machine }) => {
  const [on, other] = [machine({ timeoutMs: 5_000 }), machine()]
  const { txn } = on.client
  let takes = 0
  const counting = async (request: TxnRequest): Promise<unknown> => {
    if (request.success[0]?.type === 'take') takes++
    return txn(request)
  }
  const worker = on.open({ connection: { client: { ...on.client, txn: Object.assign(counting, txn) } } })
  await other.open().addJob(other.job({ delay: 3_600_000 }), 'later')
  await start(worker)
  const [{ revision }, before] = [await other.client.put('other', ''), takes]
  for (let round = 0; round < 3; round++) {
    assert.equal(await worker.waitForJob(2), null)
    assert.equal(await start(worker), 0)
    await worker.moveStalledJobsToWait()
  }
  assert.deepEqual([(await other.client.put('other', '')).revision, takes], [revision + 1, before])
  await worker.waitForJob(2)
  await other.open().addJob(other.job(), 'next')
  assert.equal(await start(worker), 'next')
})

backendTest('a flow needs only its own queues, and a listing only to read', async ({ machine }) => {
  const { users } = machine().client
  for (const name of ['root', 'writer', 'reader']) {
    await users.add(name, 'password')
    await users.roles.add(name)
    await users.grant(name, name)
  }
  for (const prefix of ['bull:q/', 'bull:wholes/']) await users.roles.allow('writer', 'readwrite', { prefix })
  await users.roles.allow('reader', 'read', { prefix: 'bull:q/' })
  await users.enable()
  const as = (username: string): Machine => machine({ auth: { username, password: 'password' } })
  const [writer, reader] = [as('writer'), as('reader').open()]
  const flows = writer.open({}, '')
  await flows.waitUntilReady()
  await flows.addFlow(flowOf(writer, 'parent', ['a']))
  for (const [id, opts] of Object.entries({ b: {}, c: { lifo: true }, d: { priority: 2 } }))
    await writer.open().addJob(writer.job(opts), id)
  assert.deepEqual(await reader.getRanges(['waiting', 'prioritized'], 0, -1, false), [['b', 'a', 'c'], ['d']])
  assert.deepEqual(await reader.getCounts(['waiting', 'prioritized']), [3, 1])
  const stray = flowOf(writer, 'other', idsUpTo(601))
  Object.assign(stray.at(-1) ?? {}, { queueName: 'forbidden' })
  await assert.rejects(flows.addFlow(stray), { code: 'permission-denied' })
  assert.equal(await reader.getState('child-0'), 'unknown')
})

backendTest('the rate limit of a queue overrides its worker’s, window included', async ({ machine, simulation }) => {
  const on = machine()
  const worker = on.open({ limiter: { max: 100, duration: 200 } })
  await worker.setQueueMeta({ max: 1, duration: 3_600_000 })
  await worker.addJobs(['a', 'b'].map((jobId) => ({ job: on.job(), jobId })))
  assert.equal(await start(worker), 'a')
  await simulation.sleep(1_000)
  const [job] = (await worker.moveToActive('token')) as [JobJson | null]
  assert.equal(job, null)
})
