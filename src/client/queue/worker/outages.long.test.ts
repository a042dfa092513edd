/** Tests workers during server outages. */
import assert from 'node:assert/strict'
import { messageOf } from '../../../platform/base/index.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { connectClient } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { inEveryDispatchMode, queueOf } from '../workers.testkit.ts'
import { jobsIn } from '../listing.testkit.ts'

inEveryDispatchMode('a job is begun although the answer was lost by which a worker got it', async (scene) => {
  const { simulation, cluster, clients } = scene
  const [ann, bob] = clients
  const queue = queueOf(ann)
  // The first `take` builds the index for server-side dispatch.
  await queue.tryTake()
  for (const value of ['first', 'a']) await queueOf(bob).push(value)
  // Warm up the lease and the free-job list, so that the next request is the claim itself.
  await queue.take()
  for (const { name } of cluster.servers) simulation.partition(name, 'ann', { oneWay: true })
  assert.notEqual(await codeOf(queue.take({ timeoutMs: 8_000 })), 'ok')
  assert.equal((await queueOf(bob).counts()).active, 2)
  for (const { name } of cluster.servers) simulation.heal(name, 'ann')
  const job = await queue.take({ timeoutMs: 10_000 })
  assert.deepEqual([job.value, job.attempt], ['a', 1])
  await job.complete()
  assert.equal(await queueOf(bob).size(), 1)
})

inEveryDispatchMode(
  'who waits for a job keeps waiting while no server answers, and who comes then is told',
  async (scene) => {
    const { simulation, cluster, clients } = scene
    let calls = 0
    const world = simulation.process('eve').world
    const eve = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 5_000, onCall: () => void calls++ })
    const queue = queueOf(eve)
    const waiting = queue.take()
    await simulation.sleep(2_000)
    cluster.servers[0]?.stop()
    await simulation.sleep(1_000)
    assert.equal(await codeOf(queue.take({ timeoutMs: 30_000 })), 'unreachable')
    calls = 0
    await simulation.sleep(60_000)
    assert.ok(calls < 400, `${calls} calls in a minute`)
    cluster.servers[0]?.start()
    await simulation.sleep(10_000)
    await queueOf(clients[1]).push('a')
    const beganMs = simulation.nowMs
    const job = await waiting
    assert.ok(simulation.nowMs - beganMs < 2_000, `${simulation.nowMs - beganMs} ms`)
    await job.complete()
    eve.close()
  },
)

inEveryDispatchMode(
  'a worker that has lost its job is told once, and goes on',
  async ({ simulation, clients: [ann, bob] }) => {
    const errors: (readonly [string, string | undefined])[] = []
    const work = async ({ value }: { readonly value: string }): Promise<void> => {
      if (value !== 'short') await simulation.sleep(20_000)
      if (value === 'fails') throw new Error('no such address')
    }
    const onError = (error: unknown, id: string | undefined): void => void errors.push([messageOf(error), id])
    const worker = queueOf(ann).work(work, { onError })
    for (const [value, message] of [
      ['works', /is not this worker's any more/],
      ['fails', /no such address/],
    ] as const) {
      const id = await queueOf(bob).push(value)
      await simulation.sleep(2_000)
      const [active] = await jobsIn(queueOf(bob), 'active')
      await bob.revokeLease(active?.lease ?? 0n)
      const job = await queueOf(bob).take()
      assert.equal(job.attempt, 2)
      await job.complete()
      await queueOf(bob).push('short')
      await simulation.sleep(25_000)
      const [told, ...others] = errors.splice(0)
      assert.match(told?.[0] ?? '', message)
      assert.deepEqual([told?.[1], others, await queueOf(bob).size()], [id, [], 0])
    }
    await worker.stop()
  },
)

clusterTest(
  'a claim whose response was lost is released, at no attempt',
  async ({ simulation, cluster, clients: [ann, bob] }) => {
    await queueOf(bob).pushMany(['running', 'orphan'], { attempts: 1 })
    const running = await queueOf(ann).take({ ttlSeconds: 60 })
    for (const { name } of cluster.servers) simulation.partition(name, 'ann', { oneWay: true })
    assert.notEqual(await codeOf(queueOf(ann).take({ ttlSeconds: 60, timeoutMs: 8_000 })), 'ok')
    assert.equal((await queueOf(bob).counts()).active, 2)
    for (const { name } of cluster.servers) simulation.heal(name, 'ann')
    const job = await queueOf(bob).take({ timeoutMs: 20_000 })
    assert.deepEqual([job.value, job.attempt], ['orphan', 1])
    await running.complete()
  },
)
