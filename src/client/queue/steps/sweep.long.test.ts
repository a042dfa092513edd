/** Tests that workers delete the steps of jobs that were removed without them, and no other keys. */
import assert from 'node:assert/strict'
import { codecs, type Client } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { numbers } from '../workers.testkit.ts'
import { queueView } from '../key-layout.ts'
import { Shop } from './orders.testkit.ts'

const SWEPT_MS = 65_000

/** As a client does that knows no steps. */
async function removeSleepers(client: Client): Promise<void> {
  for (const section of ['due', 'later', 'about']) await client.deleteRange({ prefix: `shop/orders/${section}/` })
}

clusterTest('the sweep frees what keepDead and other clients leave, on all pages', async (scene) => {
  const [ann] = scene.clients
  const shop = new Shop(ann, scene.simulation)
  await shop.orders.pushMany(numbers(140).map(() => ({ pause: 'sleep', steps: 0 })))
  await shop.work(10_000)
  await shop.begin('parent', { pause: 'map' })
  await shop.begin('dead', { pause: 'die' })
  assert.equal((await ann.range({ prefix: 'shop/orders/workflows/' })).count, 142)
  await removeSleepers(ann)
  await shop.orders.push({}, { id: 'parent', delay: '1d' })
  await shop.orders.configure({ keepDead: '1s' })
  await shop.work(SWEPT_MS + 20_000)
  assert.deepEqual(await shop.stored(), ['parts/steps', 'parts/workflows'])
})

clusterTest('the sweep spares every run that has a job, and an application’s keys', async (scene) => {
  const [ann] = scene.clients
  const shop = new Shop(ann, scene.simulation)
  for (const id of ['renamed', 'renamed', 'unnamed', 'damaged']) await shop.begin(id, { pause: 'die' })
  await shop.begin('asleep', { pause: 'sleep' })
  const keys = queueView(ann, { prefix: 'shop/orders/', codec: codecs.json<object>() })
  await keys.update('why/unnamed', (metadata) => ({ ...metadata, run: undefined }))
  await ann.put('shop/orders/why/damaged', '{')
  const own = 'a'.repeat(32)
  for (const key of [`workflows/${own}`, `steps/${own}/1`, 'workflows/billing'])
    await keys.put(key, { id: 'x', pushedMs: 0.5 })
  const count = async (): Promise<readonly number[]> =>
    Promise.all(['steps/', 'workflows/'].map(async (prefix) => (await keys.scan({ prefix }).all()).length))
  const before = await count()
  await shop.work(SWEPT_MS)
  assert.deepEqual(await count(), before)
})

clusterTest('the sweep spares a run whose job returns after the first sighting', async (scene) => {
  const {
    clients: [ann],
    simulation,
  } = scene
  const shop = new Shop(ann, simulation)
  await shop.begin('a', { pause: 'sleep' })
  const { revision } = await ann.put('mark', '')
  await removeSleepers(ann)
  const untilRevision = (await ann.put('mark', '')).revision
  shop.start()
  await simulation.sleep(45_000)
  await ann.undo({ prefix: 'shop/', revision, untilRevision })
  await simulation.sleep(20_000)
  await shop.stop()
  assert.deepEqual(await shop.resume(), ['after0'])
})

clusterTest('a queue without steps is read ever more rarely, and only while it has a worker', async (scene) => {
  const {
    clients: [ann],
    simulation,
    callsOf,
  } = scene
  const readsIn = async (ms: number): Promise<number> =>
    (await callsOf(async () => simulation.sleep(ms))).filter((method) => method === 'KV/Range').length
  const workers = numbers(3).map(() => ann.queue('plain').work(async () => undefined))
  await simulation.sleep(10_000)
  assert.equal(await readsIn(190_000), 2)
  for (const worker of workers) await worker.stop()
  assert.equal(await readsIn(30_000), 0)
})
