/** Tests that whatever removes a job frees its steps and its children's results, and nothing else. */
import assert from 'node:assert/strict'
import { ALARM_TYPE } from '../../../protocol/etcd/index.ts'
import { connectClient } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { queueOf } from '../workers.testkit.ts'
import { Shop } from './orders.testkit.ts'
import { jobsIn } from '../listing.testkit.ts'

const FULL = { memberId: 1n, alarm: ALARM_TYPE.nospace }
const EMPTY = { waiting: 0, active: 0, delayed: 0, dead: 0 }
const OF_CHILD = ['parts/steps', 'parts/workflows']
const REPLACE = { id: 'a', replace: true } as const

clusterTest('a forced purge frees the steps of a parent, and its children’s results', async (scene) => {
  const [ann] = scene.clients
  const shop = new Shop(ann, scene.simulation)
  for (const state of ['delayed', 'waiting']) {
    await shop.begin('a', { pause: 'map' })
    if (state === 'waiting') await shop.orders.promote('a')
    assert.ok((await shop.stored()).includes('parts/results'))
    await ann.maintenance.raise(FULL)
    await shop.orders.purge({ force: true })
    assert.deepEqual(await shop.stored(), OF_CHILD, `a ${state} job`)
    await ann.maintenance.disarm()
  }
})

clusterTest('a dead job keeps its steps until it is deleted, also under another id', async (scene) => {
  const shop = new Shop(scene.clients[0], scene.simulation)
  for (let deaths = 0; deaths < 2; deaths++) await shop.begin('a', { pause: 'die' })
  await shop.begin('a', { pause: 'sleep' })
  assert.equal(await shop.orders.dead.delete('a'), true)
  shop.isOpen = true
  assert.match((await shop.orders.dead.retryAll()).retried.join(), /^a~\d+$/)
  assert.deepEqual(await shop.resume(), ['after0', 'after0'])
  assert.deepEqual(await shop.stored(), [])
})

clusterTest('only the option force removes an active run, also in a full store', async (scene) => {
  const {
    clients: [ann, bob],
    simulation,
  } = scene
  const shop = new Shop(ann, simulation)
  await shop.begin('a', { pause: 'sleep', last: 'hold' })
  await shop.orders.promote('a')
  shop.start()
  await simulation.sleep(2_000)
  const orders = bob.queue('shop/orders')
  assert.deepEqual([await orders.cancel('a'), await orders.purge(), (await shop.stored()).length], [false, 0, 2])
  await assert.rejects(orders.cancel('a', { active: 'yes' as never }), { code: 'invalid-request' })
  // Each take postpones a follow-up that is due, and a cancellation in between leaves that entry for a second.
  await orders.push({}, { ...REPLACE, afterActive: true, delay: '1h' })
  await bob.maintenance.raise(FULL)
  assert.deepEqual(
    [await orders.cancel('a', { force: true }), await orders.cancel('a', { force: true })],
    [true, false],
  )
  await bob.maintenance.disarm()
  shop.isOpen = true
  await shop.stop()
  assert.deepEqual([await shop.stored(), await orders.counts(), await jobsIn(orders, 'delayed')], [[], EMPTY, []])
})

for (const [title, batched] of [
  ['the option active fences a plain job', false],
  ['the option active fences a job of a batch', true],
] as const)
  clusterTest(title, async ({ clients: [ann, bob] }) => {
    await queueOf(ann).configure({ batched })
    const ids = await queueOf(ann).pushMany(['active', 'waiting', 'kept'])
    const job = await queueOf(ann).take()
    for (const id of ids.slice(0, 2)) assert.equal(await queueOf(bob).cancel(id, { force: true }), true)
    await assert.rejects(job.complete(queueOf(ann).op.push('effect')), { code: 'lease-lost' })
    assert.deepEqual(await queueOf(bob).counts(), { ...EMPTY, waiting: 1 })
  })

clusterTest('the option force removes all descendants, and no other job', async ({ clients: [ann], simulation }) => {
  const shop = new Shop(ann, simulation)
  await shop.begin('a', { pause: 'map', child: { pause: 'map', child: { pause: 'map' } } })
  await shop.begin('b', { pause: 'map' })
  assert.equal((await shop.parts.counts()).delayed, 4)
  await shop.orders.cancel('a', { force: true })
  assert.deepEqual(await shop.parts.counts(), { ...EMPTY, delayed: 1 })
  assert.deepEqual(await shop.resume(), ['made,made', 'after0'])
  assert.deepEqual(await shop.stored(), [])
})

for (const options of [{ active: true }, { force: true }])
  clusterTest(
    `cancelling its last child wakes a parent, with ${Object.keys(options).join()}`,
    async ({ clients, simulation }) => {
      const shop = new Shop(clients[0], simulation)
      await shop.begin('a', { pause: 'map' })
      for (const { id } of await jobsIn(shop.parts, 'delayed')) await shop.parts.cancel(id, options)
      await shop.work()
      assert.match(shop.log.join(), /made,the child was cancelled.*after0/)
    },
  )

clusterTest('a child that completes cannot drop its parent', async ({ clients: [ann], simulation }) => {
  const shop = new Shop(ann, simulation)
  await shop.parts.pause()
  await shop.begin('a', { pause: 'map' })
  await shop.parts.resume()
  await assert.rejects((await shop.parts.take()).complete(shop.orders.op.cancel('a')), { code: 'already-exists' })
  assert.notEqual(await shop.orders.get('a'), undefined)
})

clusterTest('a role without the children’s queue purges only the parent', async ({ clients, simulation, cluster }) => {
  await new Shop(clients[0], simulation).begin('a', { pause: 'map' })
  const { users } = clients[0]
  await users.roles.add('clerk')
  await users.roles.allow('clerk', 'readwrite', { prefix: 'shop/orders/' })
  await users.roles.allow('clerk', 'read', { prefix: 'shop/' })
  for (const name of ['root', 'clerk']) {
    await users.add(name, 'password')
    await users.grant(name, name)
  }
  await users.enable()
  const auth = { username: 'clerk', password: 'password' }
  const clerk = connectClient(simulation.process('clerk').world, { endpoints: cluster.endpoints, auth })
  const shop = new Shop(clerk, simulation)
  await assert.rejects(shop.orders.cancel('a', { force: true }), { code: 'permission-denied' })
  assert.equal(await shop.orders.purge({ force: true }), 1)
  assert.deepEqual(await shop.stored(), ['parts/results', ...OF_CHILD])
  clerk.close()
})
