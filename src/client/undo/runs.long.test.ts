/** Undo on jobs with durable steps: a job resumes where it was at the target, or stays as it is. */
import assert from 'node:assert/strict'
import { text } from '../../platform/base/index.ts'
import type { Client } from '../index.ts'
import { Shop } from '../queue/steps/orders.testkit.ts'
import { numbers } from '../queue/workers.testkit.ts'
import { clusterTest } from '../simulated.testkit.ts'

const prefix = 'shop/'
const now = async (client: Client): Promise<number> => (await client.historyBounds()).newestRevision

for (const steps of [1, 70]) {
  const after = numbers(steps).map((i) => `after${i}`)

  for (const mistake of ['continued', 'completed', 'cancelled', 'replaced', 'shop/', 'shop/orders/steps/'])
    clusterTest(`a run of ${steps} resumes at the target: ${mistake}`, async ({ clients: [ann], simulation }) => {
      const shop = new Shop(ann, simulation)
      await shop.begin('a', { pause: 'sleep', steps, ...(mistake === 'continued' && { last: 'sleep' }) })
      const revision = await now(ann)
      if (mistake === 'cancelled' || mistake === 'replaced') await shop.orders.cancel('a', { force: true })
      if (mistake === 'replaced') await shop.orders.push({ pause: 'sleep', last: 'sleep' }, { id: 'a', replace: true })
      if (mistake.startsWith(prefix)) await ann.deleteRange({ prefix: mistake })
      else await shop.resume()
      const options = { prefix, revision, untilRevision: await now(ann) }
      const predicted = await ann.undo({ ...options, dryRun: true })
      for (const expected of [predicted.reverted, 0]) {
        const { reverted, conflicts, failed } = await ann.undo(options)
        assert.deepEqual([reverted, conflicts, failed], [expected, [], []])
      }
      assert.deepEqual([await shop.resume(), await shop.resume(), await shop.stored()], [after, [], []])
    })

  clusterTest(`a run of ${steps} that was pushed since leaves no key`, async ({ clients: [ann], simulation }) => {
    const shop = new Shop(ann, simulation)
    const revision = await now(ann)
    await shop.begin('a', { pause: 'map', steps })
    await ann.undo({ prefix, revision })
    assert.deepEqual(await shop.stored(), [])
  })
}

for (const [title, steps, since] of [
  ['an active run keeps its steps', 1, 'before'],
  ['a run that a worker has taken since keeps its steps', 1, 'after'],
  ['a large run that a worker has taken since keeps its steps', 70, 'after'],
] as const)
  clusterTest(title, async (scene) => {
    const {
      clients: [ann],
      simulation,
    } = scene
    const shop = new Shop(ann, simulation)
    const revision = await now(ann)
    await shop.begin('a', { pause: 'sleep', last: 'hold', steps })
    const asleep = await now(ann)
    await shop.orders.promote('a')
    shop.start()
    await simulation.sleep(4_000)
    const count = async (): Promise<number> => (await ann.range({ prefix: 'shop/orders/steps/' })).count
    const before = await count()
    const { held, conflicts } = await ann.undo({
      prefix,
      revision,
      ...(since === 'after' && { untilRevision: asleep }),
    })
    assert.ok((since === 'before' ? held : conflicts.length) > steps)
    assert.equal(await count(), before)
    shop.isOpen = true
    await shop.stop()
    assert.deepEqual([await shop.resume(), await shop.stored()], [[], []])
  })

for (const [title, mistake] of [
  ['a cancelled parent returns only after its children', 'cancelled'],
  ['a parent is rewound only after its children', 'continued'],
] as const)
  clusterTest(title, async ({ clients: [ann], simulation }) => {
    const shop = new Shop(ann, simulation)
    await shop.begin('a', { pause: 'map', last: 'sleep' })
    const revision = await now(ann)
    await (mistake === 'cancelled' ? shop.orders.cancel('a', { force: true }) : shop.resume())
    const { failed, reverted } = await ann.undo({ prefix: 'shop/orders/', revision })
    assert.equal(reverted, 0)
    assert.match(failed[0]?.reason ?? '', /together with shop\/parts\/.* undo the queue of its children first/)
    const keys: string[] = []
    await ann.undo({
      prefix,
      revision,
      onKey: ({ key, outcome }) => void (outcome === 'reverted' && keys.push(text(key))),
    })
    assert.match(keys.at(-1) ?? '', /^shop\/orders\//)
    assert.deepEqual(await shop.resume(), ['made,made', 'after0'])
  })

clusterTest('a header does not return without its steps', async ({ clients: [ann], simulation }) => {
  const shop = new Shop(ann, simulation)
  await shop.begin('a', { pause: 'sleep' })
  const { revision } = await ann.put(`shop/orders/workflows/${'a'.repeat(32)}`, 'of the application')
  await ann.deleteRange({ prefix })
  const { failed, reverted } = await ann.undo({ prefix: 'shop/orders/workflows/', revision })
  assert.equal(reverted, 1)
  assert.match(failed[0]?.reason ?? '', /undo the prefix shop\/orders\/$/)
})

clusterTest('a job does not return if its steps were swept after the last revision', async (scene) => {
  const [ann] = scene.clients
  const shop = new Shop(ann, scene.simulation)
  await shop.begin('a', { pause: 'die' })
  const revision = await now(ann)
  for (const section of ['dead', 'why']) await ann.delete(`shop/orders/${section}/a`)
  const untilRevision = await now(ann)
  await shop.work(65_000)
  assert.equal((await ann.undo({ prefix, revision, untilRevision })).conflicts.length, 2)
  await ann.undo({ prefix, revision })
  await shop.orders.dead.retry('a')
  shop.isOpen = true
  assert.deepEqual(await shop.resume(), ['after0'])
})
