/** What the queue's calls do with a job that has begun its steps, and how an operator repairs one. */
import assert from 'node:assert/strict'
import { numbers } from '../workers.testkit.ts'
import { stepsTest, type Handler } from './steps.testkit.ts'
import { codecs } from '../../base/codec.ts'
import { queueView } from '../key-layout.ts'

stepsTest('listings say what a run waits for', async ({ queue, work, push, reaches, waitForEvent }) => {
  work(waitForEvent)
  await push()
  await reaches('delayed')
  await queue.push(1, { delay: '9d' })
  const listed = []
  for await (const job of queue.list({ state: 'delayed' })) listed.push(job.run)
  assert.deepEqual(listed, [{ waitsFor: [{ name: 'event', kind: 'waitFor' }] }, undefined])
})

stepsTest('operations on one run combine while it waits', async (scene) => {
  const { client, queue, data, ran, work, until, reaches } = scene
  const { op } = queue
  work(async (job) => {
    for (let n = 0; ; n++) ran.push(await job.waitFor(`${n}`, async (tx) => tx.get(data, `${n}`), { timeout: '1d' }))
  })
  const combinations = [
    () => [op.push(1, { id: 'a' }), op.wake('a')],
    () => [op.wake('a'), op.push(1, { id: 'a', delay: '1h' })],
    () => [op.wake('a'), op.wake('a')],
    () => [op.wake('a'), op.promote('a'), op.promote('a')],
    () => [
      client
        .txn()
        .if(data.when('0').exists())
        .do(op.push(1, { id: 'a' }), op.wake('a'))
        .nested(),
      op.wake('a'),
    ],
  ]
  for (const operationsOf of combinations)
    for (const isFunction of [false, true]) {
      const n = ran.length
      const operations = [data.op.put(`${n}`, n), ...operationsOf()]
      await (isFunction
        ? client.transact((tx) => tx.do(...operations))
        : client
            .txn()
            .do(...operations)
            .commit())
      await until(() => ran.includes(n))
      await reaches('delayed')
      ran.splice(0, ran.length, ...new Set(ran))
    }
  await assert.rejects(client.txn().do(op.wake('a'), op.cancel('a')).commit(), { code: 'already-exists' })
})

stepsTest('a run that an undo returns checks its waits again', async (scene) => {
  const { client, queue, work, push, reaches, send, waitForEvent, result } = scene
  work(waitForEvent)
  await push()
  await reaches('delayed')
  const { revision } = await client.put('mark', '')
  await queue.purge({ force: true })
  await send(7)
  await client.undo({ prefix: 'q/', revision })
  assert.equal(await result(), 7)
})

stepsTest('a retry from a step repeats its successors with new keys, and no other step', async (scene) => {
  const { queue, simulation, warnings, ran, note, work, push, reaches, result } = scene
  const keys = new Set<string>()
  work(async (job) => {
    await note(job, 'before')
    const beside = job.step('beside', async () => simulation.sleep(100 * ran.push('beside')))
    const price = await job.step('price', (step) => keys.add(step.idempotencyKey) && 5 * Number(job.value))
    await beside
    for (const name of numbers(150)) await note(job, name)
    return job.step('order', (step) => price || step.fail('free', { final: true }))
  })
  await push()
  await reaches('dead')
  await assert.rejects(queue.dead.retry('a', { from: 'prize' }), { code: 'not-found', message: /no step prize/ })
  await queue.dead.retry('a', { value: 1 })
  await reaches('dead')
  await queue.dead.retry('a', { value: 2, from: 'price' })
  assert.deepEqual([await result(), keys.size, ran], [10, 2, ['before', 'beside', ...numbers(150), ...numbers(150)]])
  assert.match(warnings.join('\n'), /^replay-diverged: .*keeps the steps of its old one.*$/)
})

stepsTest('a retry from a handled failure runs its race again, with a new deadline', async (scene) => {
  const { queue, simulation, ran, note, work, push, reaches, result } = scene
  work(async (job) => {
    const call = async (): Promise<unknown> =>
      job.step('call', async (step) =>
        simulation.sleep(100).then(() => ran.length || step.fail('down', { final: true })),
      )
    try {
      return await job.race('race', { call, late: async () => job.sleep('deadline', '5s') })
    } catch (error) {
      await note(job, 'alert')
      throw error
    }
  })
  await push()
  await reaches('dead')
  await simulation.sleep(10_000)
  for (const from of ['race', 'deadline'])
    await assert.rejects(queue.dead.retry('a', { from }), { code: 'invalid-request' })
  await queue.dead.retry('a', { from: 'call' })
  assert.deepEqual(await result(), { winner: 'call', value: 1 })
})

for (const isHandled of [false, true])
  stepsTest(
    `a retry looks at repaired children${isHandled ? ' after a later step only if asked' : ''}`,
    async (scene) => {
      const { client, queue, ran, work, push, reaches, result } = scene
      const children = client.queue<number>('children')
      children.work(async ({ value }) => (ran.push(value) === 2 ? assert.fail('down') : value), {
        onError: () => undefined,
      })
      work(async (job) => {
        const outcomes = await job.map('all', children, [1, 2], { attempts: 1 })
        if (isHandled) await job.step('report', () => undefined)
        return outcomes.map((outcome) => outcome.result ?? assert.fail(outcome.error))
      })
      await push({ attempts: 1 })
      await reaches('dead')
      await children.dead.retryAll()
      await queue.dead.retry('a')
      if (isHandled) await reaches('dead').then(async () => queue.dead.retry('a', { from: 'all' }))
      assert.deepEqual(
        [await result(), ran],
        [
          [1, 2],
          [1, 2, 2],
        ],
      )
    },
  )

stepsTest('a child’s result lasts while its parent waits', async (scene) => {
  const { client, queue, simulation, work, push, reaches, result } = scene
  const children = client.queue('children')
  work(async (job) => job.map('all', children, [1, 2], { keepResult: '2s' }))
  await push()
  await (await children.take()).completeWith('early')
  await simulation.sleep(10_000)
  // The map is made a day old, and the result is deleted as after thirty.
  const steps = queueView<{ startedMs: number }>(client, { codec: codecs.json(), prefix: 'q/steps/' })
  for await (const { key, value } of steps.scan())
    await steps.put(key, { ...value, startedMs: value.startedMs - 86_400_000 })
  await queue.promote('a')
  await reaches('delayed')
  assert.equal((await client.deleteRange({ prefix: 'children/results/' })).deleted, 1)
  await (await children.take()).completeWith('late')
  assert.deepEqual(await result(), [{ result: 'early' }, { result: 'late' }])
})

for (const [title, isSwept] of [
  ['a second call finishes an interrupted cancellation', false],
  ['the sweep finishes one too', true],
] as const)
  stepsTest(title, async (scene) => {
    const { client, queue, simulation, work, push, until } = scene
    const [children, leaves] = [client.queue('children'), client.queue('leaves')]
    const fanOut =
      (to: typeof queue): Handler =>
      async (job) =>
        job.map('all', to, numbers(4))
    work(fanOut(children))
    const middle = children.work(fanOut(leaves))
    await push()
    await until(async () => (await children.counts()).delayed === 4)
    await middle.stop()
    const interruption = new AbortController()
    const watch = client.watch({ prefix: 'children/about/' })
    await watch.started
    void watch[Symbol.asyncIterator]()
      .next()
      .then(() => interruption.abort())
    await assert.rejects(queue.cancel('a', { force: true, signal: interruption.signal }), /not all of its descendants/)
    assert.ok((await leaves.size()) > 0)
    if (isSwept) await simulation.sleep(70_000)
    else assert.equal(await queue.cancel('a', { force: true }), true)
    for (const prefix of ['q/workflows/', 'children/workflows/', 'children/about/', 'leaves/about/'])
      assert.equal((await client.range({ prefix })).count, 0, prefix)
    assert.equal(await queue.cancel('a', { force: true }), false)
  })

stepsTest('a cancelled job without steps gets its abort', async ({ queue, simulation, ran, work, push, until }) => {
  work(async ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', () => resolve(ran.push(1)))), {
    concurrency: 5,
  })
  await simulation.sleep(1_000)
  const ids = [...(await queue.pushMany(numbers(4))), String(await push())]
  await simulation.sleep(3_000)
  for (const [i, id] of ids.entries()) {
    assert.equal(ran.length, i)
    await queue.cancel(id, { force: true })
    await until(() => ran.length > i)
  }
})
