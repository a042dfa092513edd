/** Watches of available spaces in a cluster of whole servers. */
import assert from 'node:assert/strict'
import { cartsAt, clientOf, isolate, untilEqual } from './available-replicas.testkit.ts'
import { clusterTest } from '../member/scenario.testkit.ts'

clusterTest('reading a set and then applying its watch events yields the set’s contents', {}, async (it) => {
  await it.leader()
  const made = await clientOf(it).spaces.create('carts', { kind: 'available', replicas: 2 })
  const names = made.replicas.map(({ name }) => name)
  const [here, there] = [cartsAt(it, names[0] as string), cartsAt(it, names[1] as string)]
  await here.set('ann').add('book')
  await here.set('ann').add('pen')
  await untilEqual(it, async (space) => space.set('ann').values(), names)

  const watch = here.watch({ prefix: 'ann' })
  await watch.started
  const known = new Set(await here.set('ann').values())
  const reading = (async () => {
    for await (const change of watch) {
      if (change.type === 'reset') known.clear()
      else if (change.type === 'set' && change.has) known.add(change.element)
      else if (change.type === 'set') known.delete(change.element)
    }
  })()
  const heal = isolate(it, names[0] as string)
  await it.simulation.sleep(5_000)
  await there.set('ann').delete('book')
  // More than the log retains, which forces full anti-entropy.
  for (let i = 0; i < 300; i++) await there.counter('others').add(1)
  heal()
  await untilEqual(it, async (space) => space.counter('others').get(), names)
  await it.simulation.sleep(1_000)
  assert.deepEqual(Array.from(known), ['pen'])
  watch.close()
  await reading
})

clusterTest('a client reads and watches on the same replica, even during a partition', {}, async (it) => {
  const names = ['S1', 'S2', 'S3']
  await it.leader()
  await clientOf(it).spaces.create('carts', { kind: 'available' })
  await it.until('three copies', () => it.count('copy-serves') === 3)
  await cartsAt(it, 'S1').set('ann').add('book')
  await untilEqual(it, async (space) => space.set('ann').values(), names)
  const heal = isolate(it, 'S1')
  await it.simulation.sleep(5_000)
  await cartsAt(it, 'S2').set('ann').delete('book')
  await untilEqual(it, async (space) => space.set('ann').values(), ['S2', 'S3'])

  const readers = Array.from({ length: 12 }, async () => {
    const space = cartsAt(it, ...names)
    const watch = space.watch({ name: 'ann' })
    await watch.started
    const found = await space.set('ann').values()
    const known = new Set(found)
    void (async () => {
      for await (const change of watch) {
        if (change.type === 'reset') known.clear()
        else if (change.type === 'set' && change.has) known.add(change.element)
        else if (change.type === 'set') known.delete(change.element)
      }
    })()
    return { found, known, watch }
  })
  const all = await Promise.all(readers)
  assert.equal(new Set(all.map(({ found }) => found.join())).size, 2, 'clients are at both sides of the cut')
  heal()
  await untilEqual(it, async (space) => space.set('ann').values(), names)
  await it.simulation.sleep(5_000)
  for (const { known } of all) assert.deepEqual(Array.from(known), [])
  for (const { watch } of all) watch.close()
})
