/** Wherever a parent's worker dies within a map of several chunks, each child commits once. */
import assert from 'node:assert/strict'
import { connectClient } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'

const VALUES = Array.from({ length: 130 }, (_, i) => i)

clusterTest('each child of a map commits once, after whichever call its parent’s worker dies', async (scene) => {
  const { simulation, cluster, clients } = scene
  const [ann] = clients
  const childCountsAtDeath = new Set<number>()
  for (let calls = 1; !childCountsAtDeath.has(VALUES.length); calls++) {
    const [parents, children] = [`parents${calls}`, `children${calls}`]
    const effects = ann.with<number>({ prefix: `effects${calls}/` })
    const childWorker = ann
      .queue<number>(children)
      .work(async ({ value }) => effects.op.put(`${value}`, 1), { concurrency: 16 })
    let left = Infinity
    const doomed = connectClient(simulation.process(`worker ${calls}`).world, {
      endpoints: cluster.endpoints,
      onCall: () => void (--left === 0 && doomed.close()),
    })
    const work = (client: typeof ann, onRun: () => void) =>
      client.queue(parents).work(
        async (job) => {
          onRun()
          await job.map('all', client.queue<number>(children), VALUES)
        },
        { onError: () => undefined, ttlSeconds: 3 },
      )
    work(doomed, () => void (left = Math.min(left, calls)))
    await ann.queue(parents).push('', { id: 'parent', keepResult: '1h' })
    // The children that were pushed complete meanwhile, so their ids no longer deduplicate.
    await simulation.sleep(8_000)
    doomed.close()
    childCountsAtDeath.add((await effects.scan().all()).length)
    const successor = work(ann, () => undefined)
    await ann.queue(parents).result('parent', { timeoutMs: 120_000 })
    const versions = (await effects.scan().all()).map(({ version }) => version)
    assert.deepEqual(
      versions,
      VALUES.map(() => 1),
      `after ${calls} calls`,
    )
    await Promise.all([successor.stop(), childWorker.stop()])
  }
  assert.ok(
    [...childCountsAtDeath].some((count) => count > 0 && count < VALUES.length),
    'a worker dies between chunks',
  )
})
