/** A replica with an eight-second round trip to its peers. */
import assert from 'node:assert/strict'
import { clusterTest } from '../member/scenario.testkit.ts'
import { cartsAt, clientOf } from './available-replicas.testkit.ts'

const ONE_WAY_MS = 4_000

clusterTest('a replica with an eight-second round trip catches up without slowing the others', {}, async (it) => {
  await it.leader()
  await clientOf(it).spaces.create('carts', { kind: 'available' })
  const [near, beside, far] = [cartsAt(it, 'S1'), cartsAt(it, 'S2'), cartsAt(it, 'S3')]
  await near.register('warm').put('up')
  const ends = ['S1', 'S2'].flatMap((name) => {
    it.simulation.resetConnections(name, 'S3')
    const ways = [it.simulation.link(name, 'S3'), it.simulation.link('S3', name)]
    return ways.map((way) => way.impair({ addedMs: ONE_WAY_MS }))
  })
  const until = async (isTrue: () => Promise<boolean>, withinMs: number): Promise<void> => {
    const end = it.simulation.nowMs + withinMs
    while (!(await isTrue())) {
      assert.ok(it.simulation.nowMs < end, `not within ${withinMs} ms`)
      await it.simulation.sleep(50)
    }
  }
  await near.counter('sold').add(1)
  await far.counter('sold').add(2)
  await until(async () => (await near.counter('sold').get()) === 3, 240_000)
  await until(async () => (await far.counter('sold').get()) === 3, 240_000)
  for (let i = 0; i < 10; i++) {
    await near.register('price').put(String(i))
    await until(async () => (await beside.register('price').get()) === String(i), 1_000)
    await it.simulation.sleep(1_000)
  }
  await until(async () => (await far.register('price').get()) === '9', 30_000)
  // Remove the latency: the harness's final linearizable reads would time out.
  for (const end of ends) end()
  await it.simulation.sleep(20_000)
})
