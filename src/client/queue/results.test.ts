import assert from 'node:assert/strict'
import { codecs } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

clusterTest(
  'a producer waits for a result through a retry, until it expires',
  async ({ clients: [producer, consumer], simulation }) => {
    const sums = producer.queue('sums', codecs.json<number[]>())
    const log = consumer.with({ codec: codecs.text })
    const id = await sums.push([1, 2], { keepResult: '1min', backoffMs: 100 })
    const waiting = sums.result(id)
    await using _ = consumer.queue('sums', codecs.json<number[]>()).work(
      async ({ value, attempt }) => {
        if (attempt === 1) throw new Error('not yet')
        return [log.op.put('ran', 'yes'), { sum: value.reduce((a, b) => a + b) }]
      },
      { onError: () => undefined },
    )
    assert.deepEqual(await waiting, { sum: 3 })
    assert.equal((await log.get('ran'))?.value, 'yes')
    await simulation.sleep(55_000)
    assert.deepEqual(await sums.result(id), { sum: 3 })
    await simulation.sleep(20_000)
    await assert.rejects(sums.result(id), { code: 'no-result' })
  },
)

clusterTest(
  'any JSON value is a result, and any other result still completes the job',
  async ({ clients: [client] }) => {
    const queue = client.queue('q', codecs.json<number>())
    await queue.configure({ keepDone: '1h' })
    const outcomes = [undefined, null, [], [1, 2], 'x'.repeat(262_142), 'x'.repeat(2_621_440), 1n]
    await using _ = queue.work(async ({ value }) => outcomes[value])
    for (const [i, outcome] of outcomes.entries()) {
      const id = await queue.push(i, { keepResult: '1h' })
      if (i < 5) assert.deepEqual(await queue.result(id), outcome)
      else await assert.rejects(queue.result(id), { code: 'no-result', message: /completed, but it (has \d+|is not)/ })
      assert.equal((await queue.done.get(id))?.attempts, 1)
    }
  },
)

clusterTest(
  'the wait ends if the job is dead-lettered or cancelled, or at its timeout',
  async ({ clients: [client] }) => {
    const queue = client.queue('q', codecs.text)
    const id = await queue.push('a', { id: 'report', keepResult: '1h', attempts: 1 })
    await assert.rejects(queue.result(id, { timeoutMs: 500 }), { code: 'timed-out' })
    const failed = assert.rejects(queue.result(id), { code: 'job-failed', message: /disk on fire/ })
    await (await queue.take()).fail(new Error('disk on fire'))
    await failed
    await queue.dead.retry(id)
    await (await queue.take()).completeWith('first')
    assert.equal(await queue.result(id), 'first')

    // A new job with the same id must not get the earlier job's result.
    await queue.push('b', { id, keepResult: '1h' })
    const cancelled = assert.rejects(queue.result(id), { code: 'no-result' })
    await queue.cancel(id)
    await cancelled
  },
)

clusterTest('without keepResult nothing is kept', async ({ clients: [client] }) => {
  const queue = client.queue('q', codecs.text)
  const id = await queue.push('a', { attempts: 2 })
  await assert.rejects(queue.result(id), { code: 'no-result', message: /without keepResult/ })
  await (await queue.take()).completeWith('ignored')
  assert.equal((await client.range({ prefix: 'q/results/' })).count, 0)
  for (const keepResult of ['0s', '1y', 60, ''])
    await assert.rejects(queue.push('a', { keepResult: keepResult as '1s' }), { code: 'invalid-request' })
})

clusterTest('a timeout of zero tries once', async ({ clients: [client] }) => {
  const [queue, once] = [client.queue('q', codecs.text), { timeoutMs: 0 }]
  await assert.rejects(queue.take(once), { code: 'timed-out' })
  assert.equal(await queue.tryTake(once), undefined)
  const id = await queue.push('a', { keepResult: '1h' })
  await assert.rejects(queue.result(id, once), { code: 'timed-out' })
  await (await queue.take(once)).completeWith('done')
  assert.equal(await queue.result(id, once), 'done')
})

clusterTest('a wait ends with the result of its job, although that has a successor', async ({ clients: [client] }) => {
  const [queue, options] = [client.queue('q', codecs.text), { id: 'feed', keepResult: '1h' } as const]
  const waiting = queue.result(await queue.push('1', options), { timeoutMs: 5_000 })
  await (await queue.take()).completeWith('first', queue.op.push('2', options))
  assert.equal(await waiting, 'first')
})

clusterTest('the wait for a follow-up’s result survives a compaction', async ({ clients: [ann, bob], simulation }) => {
  const queue = bob.queue('q')
  const options = { id: 'a', keepResult: '1h', replace: true, afterActive: true } as const
  await queue.push('old', options)
  const old = await queue.take()
  await queue.push('new', options)
  const { range } = ann
  let compaction: Promise<unknown> | undefined
  ann.range = async (request, limits) => {
    if (request.revision) await (compaction ??= bob.put('k', 'v').then(async ({ revision }) => bob.compact(revision)))
    return range(request, limits)
  }
  const result = ann.queue('q').result('a', { timeoutMs: 10_000 })
  await simulation.sleep(200)
  await old.transact(async () => 'old')
  await (await queue.take()).transact(async () => 'new')
  assert.equal(await result, 'new')
  assert.ok(compaction)
})
