/** Tests the coalescing of concurrent calls. */
import assert from 'node:assert/strict'
import { codeOf } from '../../platform/base/error-code.testkit.ts'
import { codecs, connectClient } from '../index.ts'
import { clusterTest, type Scene } from '../simulated.testkit.ts'
import { merged } from './coalescing.ts'

/** A client, and how many calls it has made. */
function counting({ simulation, cluster }: Scene) {
  let calls = 0
  const client = connectClient(simulation.process('busy').world, {
    endpoints: cluster.endpoints,
    onCall: () => void calls++,
  })
  return { client, calls: () => calls }
}

const fifty = Array.from({ length: 50 }, (_, i) => i)

clusterTest(
  'fifty concurrent pushes, rate limit checks and counter updates take a few calls, and all apply',
  async (scene) => {
    const { client, calls } = counting(scene)
    const queue = client.queue('q', codecs.json<number>())
    const limiter = client.rateLimiter('limit', { limit: 3, windowMs: 60_000 })
    await limiter.take('first')
    const before = calls()
    const ids = await Promise.all(fifty.map(async (i) => queue.push(i)))
    const allowed = await Promise.all(fifty.map(async (i) => limiter.take(`user-${i % 10}`)))
    const counted = await Promise.all(fifty.map(async (i) => client.counter(`c${i % 10}`).add()))
    assert.ok(calls() - before <= 20, `${calls() - before} calls`)
    assert.equal(new Set(ids).size, 50)
    assert.equal(allowed.filter((one) => one.allowed).length, 30)
    assert.deepEqual(
      counted.toSorted((a, b) => a - b),
      fifty.map((i) => Math.floor(i / 10) + 1),
    )
    const values: number[] = []
    for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
      values.push(job.value)
      await job.complete()
    }
    assert.deepEqual(
      values.toSorted((a, b) => a - b),
      fifty,
    )
    client.close()
  },
)

clusterTest('a rejected call does not fail the others in its batch', async ({ clients: [client] }) => {
  const view = client.with({ codec: codecs.text })
  const { write } = merged(client)
  const put = async (key: string) => codeOf(write(view.op.put(key, 'x', { lease: key === 'bad' ? 99n : 0n })))
  const codes = await Promise.all(['a', 'bad', 'b', 'c'].map(put))
  assert.deepEqual(codes, ['ok', 'lease-not-found', 'ok', 'ok'])
  assert.deepEqual(
    (await view.scan().all()).map(({ key }) => key),
    ['a', 'b', 'c'],
  )
})

clusterTest('writes to one key are serialized, and reads share a transaction', async (scene) => {
  const { client, calls } = counting(scene)
  const view = client.with({ codec: codecs.text })
  const { write, read } = merged(client)
  const written = await Promise.all(['1', '2', '3'].map(async (value) => write(view.op.put('k', value))))
  assert.deepEqual(new Set(written.map(({ revision }) => revision)).size, 3)
  const before = calls()
  const found = await Promise.all(fifty.map(async () => (await read(view.op.get('k'))).result?.version))
  assert.deepEqual(new Set(found), new Set([3]))
  assert.ok(calls() - before <= 2, `${calls() - before} calls`)
  client.close()
})

clusterTest('a call is not blocked by earlier unanswered ones', async ({ simulation, cluster, clients: [client] }) => {
  const view = client.with({ codec: codecs.text })
  const { write } = merged(client)
  await write(view.op.put('first', 'x'))
  for (const server of cluster.servers) server.crash()
  const endedMs: number[] = []
  const beganMs = simulation.nowMs
  const ask = async (i: number): Promise<void> => {
    await codeOf(write(view.op.put(`k${i}`, 'x')))
    endedMs.push(simulation.nowMs - beganMs)
  }
  await Promise.all(fifty.map(async (i) => simulation.sleep(i * 10).then(async () => ask(i))))
  // Each call times out after 5 s.
  assert.ok(Math.max(...endedMs) < 6_000, `${Math.max(...endedMs)} ms`)
  for (const server of cluster.servers) server.start()
})
