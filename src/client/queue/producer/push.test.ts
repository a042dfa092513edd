/** Tests concurrent pushes, push options and cancellation. */
import assert from 'node:assert/strict'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { codecs, connectClient, type PushOptions } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { queueView } from '../key-layout.ts'

const numbers = (length: number): readonly number[] => Array.from({ length }, (_, i) => i)

clusterTest('during an outage, pushes do not time out one after another', async (scene) => {
  const { simulation, cluster, clients } = scene
  const queue = clients[0].queue('q', codecs.json<number>())
  await queue.push(0)
  for (const { name } of cluster.servers) simulation.partition('ann', name)
  const push = async (i: number): Promise<number> => {
    await simulation.sleep(i * 10)
    const beganMs = simulation.nowMs
    assert.notEqual(await codeOf(queue.push(i)), 'ok')
    return simulation.nowMs - beganMs
  }
  const waitedMs = await Promise.all(numbers(1_000).map(push))
  // Each call times out after 5 s. A push waits for the in-flight batch, then goes in the next.
  assert.ok(Math.max(...waitedMs) < 11_000, `${Math.max(...waitedMs)} ms`)
  for (const { name } of cluster.servers) simulation.heal('ann', name)
})

clusterTest('thousands of pushes at once cost a few calls', async ({ simulation, cluster }) => {
  let calls = 0
  const client = connectClient(simulation.process('busy').world, {
    endpoints: cluster.endpoints,
    onCall: () => void calls++,
  })
  const queue = client.queue('q', codecs.json<number>())
  const ids = await Promise.all(numbers(3_000).map(async (i) => queue.push(i)))
  assert.ok(calls <= 10, `${calls} calls`)
  assert.deepEqual([new Set(ids).size, await queue.size()], [3_000, 3_000])
  client.close()
})

clusterTest('a push says whether the job is new, also in a transaction', async ({ clients: [client] }) => {
  const queue = client.queue('q', codecs.text)
  const push = async (options: object) => queue.push('a', { ...options, withOutcome: true })
  assert.deepEqual(await push({ id: 'own' }), { id: 'own', isNew: true })
  assert.deepEqual(await push({ id: 'own' }), { id: 'own', isNew: false })
  assert.deepEqual(await push({ id: 'later', delayMs: 60_000 }), { id: 'later', isNew: true })
  assert.deepEqual(await push({ id: 'later', attempts: 1 }), { id: 'later', isNew: false })
  for (const options of [{}, { priority: 3 }, { delayMs: 60_000 }]) assert.equal((await push(options)).isNew, true)
  const { results } = await client
    .txn()
    .do(queue.op.push('b', { id: 'own', withOutcome: true }), queue.op.push('b', { id: 'other' }))
    .commit()
  assert.deepEqual(results, [{ id: 'own', isNew: false }, 'other'])
  assert.equal(await queue.push('c', { id: 'own' }), 'own')
})

clusterTest(
  'a push retried after a lost response reports its first outcome, even if the job is complete',
  async (scene) => {
    const { simulation, cluster, clients } = scene
    const [ann, bob] = clients
    const done: string[] = []
    const worker = bob.queue('q', codecs.text).work(async ({ value }) => void done.push(value))
    const queue = ann.queue('q', codecs.text)
    await queue.push('first', { id: 'first' })
    for (const { name } of cluster.servers) simulation.partition(name, 'ann', { oneWay: true })
    const pushing = queue.push('second', { id: 'second', withOutcome: true, timeoutMs: 30_000 })
    await simulation.sleep(3_000)
    assert.deepEqual(done, ['first', 'second'])
    for (const { name } of cluster.servers) simulation.heal(name, 'ann')
    assert.deepEqual(await pushing, { id: 'second', isNew: true })
    await simulation.sleep(3_000)
    assert.deepEqual(done, ['first', 'second'])
    await worker.stop()
  },
)

clusterTest('a job can be cancelled until it is claimed', async ({ simulation, clients: [ann, bob] }) => {
  const queue = ann.queue('q', codecs.text)
  const others = bob.queue('q', codecs.text)
  const options = [{}, { id: 'own' }, { priority: 1 }, { attempts: 3 }, { delayMs: 60_000 }, { at: new Date(9e12) }]
  for (const option of options) {
    const id = await queue.push('a', option)
    assert.equal(await others.cancel(id), true, JSON.stringify(option))
    assert.equal(await others.cancel(id), false)
  }
  assert.deepEqual(await queueView(ann, { codec: codecs.bytes, prefix: 'q/' }).scan({ keysOnly: true }).all(), [])

  // A job that has failed waits for its next attempt.
  await queue.push('b', { id: 'failing', backoffMs: 60_000 })
  await (await queue.take()).fail(new Error('busy'))
  assert.equal(await others.cancel('failing'), true)

  await queue.push('c', { id: 'taken' })
  const job = await queue.take()
  assert.deepEqual([await others.cancel('taken'), await others.cancel('never')], [false, false])
  await job.requeue()
  assert.equal(await others.cancel('taken'), true)
  await simulation.sleep(2_000)
  const left = await queueView(ann, { codec: codecs.bytes, prefix: 'q/' }).scan({ keysOnly: true }).all()
  assert.deepEqual(
    left.map(({ key }) => key),
    ['settings'],
  )
})

clusterTest('push options are accepted up to their limits and rejected beyond', async ({ clients: [client] }) => {
  const queue = client.queue('q', codecs.text)
  const week = 604_800_000
  const century = 3_155_760_000_000
  const taken: readonly PushOptions[] = [
    { attempts: 1 },
    { priority: 9 },
    { priority: -9 },
    { backoffMs: 0 },
    { backoffFactor: 1 },
    { delayMs: 0 },
    { delayMs: century },
    { timeLimitMs: week },
    { at: new Date(0) },
    { id: 'a' },
  ]
  const refused: readonly PushOptions[] = [
    { attempts: 0 },
    { attempts: 1.5 },
    { priority: 4_194_305 },
    { priority: -4_194_305 },
    { priority: 0.5 },
    { delayMs: -1 },
    { delayMs: century + 1 },
    { timeLimitMs: 0 },
    { timeLimitMs: week + 1 },
    { backoffMs: -1 },
    { backoffFactor: 0.9 },
    { id: '' },
    { at: new Date(Number.NaN) },
    { at: new Date(0), delayMs: 1 },
  ]
  for (const options of taken) assert.equal(await codeOf(queue.push('a', options)), 'ok', JSON.stringify(options))
  for (const options of refused) {
    assert.equal(await codeOf(queue.push('a', options)), 'invalid-request', JSON.stringify(options))
    assert.throws(() => queue.op.push('a', options), { code: 'invalid-request' })
  }
  for (const keepDone of ['1s', '3650d'] as const) assert.equal(await codeOf(queue.configure({ keepDone })), 'ok')
  for (const keepDone of ['0s', '3651d', '1.5s', '1w', '', 's'])
    assert.equal(await codeOf(queue.configure({ keepDone: keepDone as '1s' })), 'invalid-request', keepDone)
  assert.throws(() => queue.work(async () => undefined, { concurrency: 10_001 }), { code: 'invalid-request' })
  assert.equal(await queue.size(), taken.length - 1)
})
