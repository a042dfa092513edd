/** A client's last write to an available space wins, whichever servers it uses. */
import assert from 'node:assert/strict'
import type { AvailableSpace, Client } from '../../client/index.ts'
import { cartsAt, clientOf, isolate } from './available-replicas.testkit.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

async function open(it: ClusterTest): Promise<{ readonly client: Client; readonly carts: AvailableSpace }> {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.create('carts', { kind: 'available' })
  return { client, carts: client.space('carts', { kind: 'available' }) }
}

clusterTest('a client’s last write wins across several servers', {}, async (it) => {
  const { client, carts } = await open(it)
  const wrong: string[] = []
  for (let i = 0; i < 150; i++) {
    const [cart, theme] = [carts.set(`cart ${i}`), carts.register(`theme ${i}`)]
    await cart.add('book')
    if (!(await cart.has('book'))) wrong.push(`${i}: the element that was added is not there`)
    await cart.delete('book')
    if (await cart.has('book')) wrong.push(`${i}: the element that was deleted is there`)
    await theme.put('first')
    await theme.put('second')
  }
  await it.simulation.sleep(2_000)
  for (let i = 0; i < 150; i++) {
    if (await carts.set(`cart ${i}`).has('book')) wrong.push(`${i}: the element came back`)
    const all = await carts.register(`theme ${i}`).all()
    if (all.join() !== 'second') wrong.push(`${i}: the register has ${all.join()} at the end`)
  }
  client.close()
  assert.deepEqual(wrong, [])
})

clusterTest('a client’s last write wins during a rolling restart', {}, async (it) => {
  const { client, carts } = await open(it)
  const wrong: string[] = []
  for (let i = 0; i < 24; i++) {
    const used = (await carts.replicationLag())[0]?.name
    const home = it.cluster.servers.find(({ name }) => name === used)
    const stopped = it.simulation.sleep(i * 2).then(() => home?.stop())
    for (let visit = 0; visit < 30; visit++) {
      const cart = carts.set(`cart ${i} ${visit}`)
      await cart.add('book')
      if (!(await cart.has('book'))) wrong.push(`${i} ${visit}: the element that was added is not there`)
      await cart.delete('book')
      if (await cart.has('book')) wrong.push(`${i} ${visit}: the element that was deleted is there`)
    }
    await stopped
    await it.until('the server has stopped', () => home?.up === false)
    home?.start()
    await it.leader()
  }
  client.close()
  assert.deepEqual(wrong, [])
})

clusterTest('a stopping server waits briefly for peers that lack its last write', {}, async (it) => {
  const { client } = await open(it)
  const [stopping, staying] = await it.followers()
  assert.ok(stopping && staying)
  const carts = cartsAt(it, stopping.name)
  await carts.counter('items').add(1)
  await it.simulation.sleep(1_000)
  const heal = isolate(it, stopping.name)
  await carts.counter('items').add(1)
  stopping.stop()
  await it.simulation.sleep(700)
  assert.ok(stopping.up)
  heal()
  await it.until('the server has stopped', () => !stopping.up)
  assert.equal(await cartsAt(it, staying.name).counter('items').get(), 2)
  stopping.start()
  client.close()
})

clusterTest('a client’s last write wins after failover to a lagging server', {}, async (it) => {
  const { client, carts } = await open(it)
  const wrong: string[] = []
  let isLate = 0
  for (let i = 0; i < 20; i++) {
    const [cart, old, theme] = [carts.set(`cart ${i}`), carts.set(`old ${i}`), carts.register(`theme ${i}`)]
    await old.add('book')
    await it.simulation.sleep(1_000)
    const used = (await carts.replicationLag())[0]?.name
    const home = it.cluster.servers.find(({ name }) => name === used)
    const others = it.cluster.servers.filter((server) => server !== home)
    // One peer receives the next writes only via the third server, which takes 250 ms.
    const far = others[i % 2]
    assert.ok(home && far)
    it.simulation.partition(home.name, far.name)
    await it.simulation.sleep(200)
    await cart.add('book', { replicas: 2 })
    await old.delete('book', { replicas: 2 })
    assert.equal((await theme.put('first', { replicas: 2 })).copies, 2)
    home.crash()
    if (!(await cart.has('book'))) wrong.push(`${i}: the element that was added is not there`)
    await cart.delete('book')
    if (await old.has('book')) wrong.push(`${i}: the element that was deleted is there`)
    await theme.put('second')
    if ((await carts.replicationLag())[0]?.name === far.name) isLate++
    it.simulation.heal(home.name, far.name)
    home.start()
    await it.simulation.sleep(3_000)
    if (await cart.has('book')) wrong.push(`${i}: the element came back`)
    const all = await theme.all()
    if (all.join() !== 'second') wrong.push(`${i}: the register has ${all.join()}`)
  }
  client.close()
  assert.deepEqual(wrong, [])
  assert.ok(isLate > 5, `the next server had everything in all but ${isLate} cases`)
})
