/** Tests how the workers' requests are paced in a stream of awaited pushes. */
import assert from 'node:assert/strict'
import type { Client, PushOptions } from '../../index.ts'
import { clusterTest, type Scene } from '../../simulated.testkit.ts'
import { numbers, queueOf, watched } from '../workers.testkit.ts'

const PUSHES = 200

/** Starts workers, and returns the time that each job has waited, by the clock of the simulation. */
async function working({ simulation }: Scene, slots: readonly (readonly [Client, number])[]): Promise<number[]> {
  const waitsMs: number[] = []
  for (const [client, concurrency] of slots)
    queueOf(client).work(async ({ value }) => void waitsMs.push(simulation.nowMs - Number(value)), { concurrency })
  await simulation.sleep(2_000)
  return waitsMs
}

async function stream(
  { simulation }: Scene,
  client: Client,
  count: number,
  options: PushOptions = { attempts: 3 },
): Promise<void> {
  for (const _ of numbers(count)) await queueOf(client).push(String(simulation.nowMs), options)
}

/** A round trip takes 2 ms here, so few jobs gather. Without pacing, a push costs at least two calls. */
const CASES = [
  ['a stream costs few calls with the producer’s own worker', { own: 48, other: 0, mostCalls: 1.4 }],
  ['a stream costs few calls with workers in two processes', { own: 16, other: 16, mostCalls: 2.3 }],
  ['a stream costs few calls with few slots', { own: 4, other: 4, mostCalls: 2.3 }],
  ['a stream costs few calls with one slot', { own: 1, other: 0, mostCalls: 2.3 }],
] as const

for (const [name, { own, other, mostCalls }] of CASES)
  clusterTest(name, async (scene) => {
    const [ann, bob] = scene.clients
    const slots = [
      [ann, own],
      [bob, other],
    ] as const
    const waitsMs = await working(
      scene,
      slots.filter(([, count]) => count > 0),
    )
    const calls = await scene.callsOf(async () => {
      await stream(scene, ann, PUSHES)
      await scene.simulation.sleep(100)
    })
    assert.equal(waitsMs.length, PUSHES)
    assert.ok(calls.length <= mostCalls * PUSHES, `${calls.length} calls`)
    assert.ok(Math.max(...waitsMs) < 30, `a job has waited for ${Math.max(...waitsMs)} ms`)
  })

clusterTest('no request waits for a push whose response is lost', async (scene) => {
  const { simulation, cluster } = scene
  const eve = watched(scene)
  const waitsMs = await working(scene, [[eve.client, 48]])
  await stream(scene, eve.client, 40)
  for (const { name } of cluster.servers) simulation.partition(name, 'eve', { oneWay: true })
  const [started, lost] = [waitsMs.length, stream(scene, eve.client, 1).catch(() => undefined)]
  await simulation.sleep(30)
  const { waiting, active } = await queueOf(scene.clients[1]).counts()
  assert.equal(41 - waiting - active, started, 'each job that has run is completed')
  for (const { name } of cluster.servers) simulation.heal(name, 'eve')
  await lost
})

clusterTest('a worker that stops in a stream completes its jobs, and takes no more', async (scene) => {
  const [ann, bob] = scene.clients
  let started = 0
  const worker = queueOf(ann).work(async () => void started++, { concurrency: 48 })
  await scene.simulation.sleep(2_000)
  for (const count of [30, 1, 1, 1, 1, 1]) await stream(scene, ann, count)
  await Promise.all([stream(scene, ann, 30), worker.stop()])
  await scene.simulation.sleep(100)
  const { waiting, active } = await queueOf(bob).counts()
  assert.deepEqual([waiting + started, active], [65, 0])
})

clusterTest('no take follows a push with one attempt, also in a stream', async (scene) => {
  const [ann] = scene.clients
  await working(scene, [[ann, 48]])
  for (const count of [20, 21, 22, 23, 24]) {
    await stream(scene, ann, count)
    const id = await queueOf(ann).push('0', { attempts: 1 })
    assert.equal((await queueOf(ann).get(id))?.state, 'waiting')
    await scene.simulation.sleep(500)
  }
})
