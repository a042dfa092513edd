/** Available spaces under faults: full disks, deletion during a partition, clock skew, lost responses. */
import assert from 'node:assert/strict'
import type { AvailableSpace } from '../../client/index.ts'
import { cartsAt, clientOf, isolate, untilEqual } from './available-replicas.testkit.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'
import { codeOf } from '../../platform/base/error-code.testkit.ts'

const NAMES = ['S1', 'S2', 'S3']
const YEAR_MS = 31_557_600_000

const views = async (space: AvailableSpace): Promise<number> => space.counter('views').get()
const items = async (space: AvailableSpace): Promise<readonly string[]> => space.set('ann').values()

async function begin(it: ClusterTest): Promise<void> {
  await it.leader()
  await clientOf(it).spaces.create('carts', { kind: 'available' })
  await it.until('three copies', () => it.count('copy-serves') === 3)
}

clusterTest(
  'only the server with a full disk rejects writes, and it catches up once space is freed',
  {},
  async (it) => {
    await begin(it)
    const [full] = it.cluster.servers
    assert.ok(full)
    const { disk } = full.process
    disk.capacityBytes = disk.usedBytes
    const text = 'x'.repeat(500)
    let code = 'ok'
    // The write that fills the disk blocks, so its outcome is unknown.
    for (let i = 0; i < 200 && code !== 'disk-full'; i++)
      code = await codeOf(cartsAt(it, 'S1').register(`r${i}`).put(text, { timeoutMs: 1_000 }))
    assert.equal(code, 'disk-full')
    await cartsAt(it, 'S2').counter('views').add(3)
    await cartsAt(it, 'S3').set('ann').add('book')
    assert.equal(await untilEqual(it, views, ['S2', 'S3']), 3)
    assert.equal(await cartsAt(it, 'S1').counter('views').get(), 0)
    disk.capacityBytes = Number.POSITIVE_INFINITY
    assert.deepEqual(await untilEqual(it, items, NAMES), ['book'])
    await cartsAt(it, 'S1').counter('views').add(1)
    assert.equal(await untilEqual(it, views, NAMES), 4)
  },
)

clusterTest('a space deleted during a partition leaks nothing into its next generation', {}, async (it) => {
  await begin(it)
  await cartsAt(it, 'S1').set('ann').add('old')
  const heal = isolate(it, 'S1')
  await it.simulation.sleep(5_000)
  const others = clientOf(it, ['S2', 'S3'])
  await others.spaces.delete('carts')
  await others.spaces.create('carts', { kind: 'available' })
  await cartsAt(it, 'S2', 'S3').set('ann').add('new')
  // The partitioned server does not know that the space is deleted.
  await cartsAt(it, 'S1').set('ann').add('late')
  heal()
  await it.until('the old copy is deleted', () => it.count('copy-leaves') === 3)
  assert.deepEqual(await untilEqual(it, items, NAMES), ['new'])
  await it.simulation.sleep(5_000)
  assert.deepEqual(await untilEqual(it, items, NAMES), ['new'])
})

clusterTest(
  'neither a year of downtime nor a clock a year ahead resurrects data',
  { server: { replaceAfterMs: 1e12 } },
  async (it) => {
    await begin(it)
    for (let i = 0; i < 100; i++) await cartsAt(it, 'S1').set('ann').add(`book ${i}`)
    await cartsAt(it, 'S1').register('theme').put('light')
    await untilEqual(it, items, NAMES)
    const [away, ahead, third] = it.cluster.servers
    away?.crash()
    for (const server of [ahead, third]) server?.process.clock.leap(YEAR_MS)
    ahead?.process.clock.jumpWall(YEAR_MS)
    await it.leader()
    for (let i = 0; i < 100; i++) await cartsAt(it, 'S2').set('ann').delete(`book ${i}`)
    await cartsAt(it, 'S2').register('theme').put('dark')
    // S3's clock is a year behind, but its write wins because it causally follows the other.
    assert.equal(await untilEqual(it, async (space) => space.register('theme').get(), ['S2', 'S3']), 'dark')
    await cartsAt(it, 'S3').register('theme').put('blue')
    away?.start()
    await it.leader()
    assert.deepEqual(await untilEqual(it, items, NAMES), [])
    assert.deepEqual(await untilEqual(it, async (space) => space.register('theme').all(), NAMES), ['blue'])
  },
)

clusterTest('two starts from one disk image never reuse a dot', {}, async (it) => {
  await begin(it)
  await it.simulation.sleep(3_000)
  const [server] = await it.followers()
  assert.ok(server)
  const restore = server.process.disk.image()
  for (const item of ['book', 'pen']) {
    server.crash({ silent: false })
    // The peers would refuse an older lineage. CRDTs must also survive a rollback that no peer notices.
    const keepLineage = server.process.disk.image('data/lineage')
    restore()
    keepLineage()
    // The server writes before it can learn of its previous incarnation's writes.
    const heal = isolate(it, server.name)
    server.start()
    await it.simulation.sleep(1_000)
    await cartsAt(it, server.name).set('ann').add(item)
    heal()
    await untilEqual(it, items, NAMES)
  }
  assert.deepEqual(await untilEqual(it, items, NAMES), ['book', 'pen'])
})

clusterTest('an increment with a lost response is applied at most once', {}, async (it) => {
  await begin(it)
  let [least, most] = [0, 0]
  for (let i = 0; i < 40; i++) {
    const added = codeOf(cartsAt(it, 'S1').counter('views').add(1))
    await it.simulation.sleep(i / 20)
    it.simulation.resetConnections('operator', 'S1')
    const code = await added
    if (code === 'ok') least++
    // A connection that was never established delivered nothing.
    if (code !== 'unreachable') most++
    assert.ok(['ok', 'outcome-unknown', 'unreachable'].includes(code), code)
  }
  assert.ok(least > 0 && least < most, 'some answers are lost')
  const sum = await untilEqual(it, views, NAMES)
  assert.ok(sum >= least && sum <= most, `${sum} of ${least} to ${most}`)
})

clusterTest('a replica catches up after a long partition while writes continue', {}, async (it) => {
  await begin(it)
  await untilEqual(it, views, NAMES)
  const heal = isolate(it, 'S1')
  // More than the log retains, and more than a replica sends unacknowledged.
  const large = 'x'.repeat(40_000)
  for (let i = 0; i < 40; i++) await cartsAt(it, 'S1').register(`large ${i}`).put(large)
  for (let i = 0; i < 100; i++) await cartsAt(it, 'S1').counter('alone').add(1)
  for (const name of ['S2', 'S3']) it.simulation.link('S1', name).impair({ addedMs: 100 })
  for (const name of ['S2', 'S3']) it.simulation.link(name, 'S1').impair({ addedMs: 100 })
  heal()
  const [second, third] = [cartsAt(it, 'S2'), cartsAt(it, 'S3')]
  const end = it.simulation.nowMs + 20_000
  while ((await second.counter('alone').get()) < 100) {
    assert.ok(it.simulation.nowMs < end, 'the comparison does not end')
    await Promise.all([second.counter('views').add(1), third.counter('views').add(1)])
    await it.simulation.sleep(10)
  }
})

clusterTest('a counter merged past 2^63 never goes negative and rejects further increments', {}, async (it) => {
  await begin(it)
  const heal = isolate(it, 'S1')
  const most = Number.MAX_SAFE_INTEGER
  const sides = [cartsAt(it, 'S1'), cartsAt(it, 'S2')]
  await Promise.all(sides.flatMap((side) => Array.from({ length: 600 }, () => side.counter('bytes').add(most))))
  heal()
  // Wait for the merge: both sides added the same amount, so they look equal already.
  await it.simulation.sleep(5_000)
  const shown = async (space: AvailableSpace): Promise<string> =>
    space
      .counter('bytes')
      .get()
      .then(String, (error: Error) => error.message)
  const texts = await untilEqual(it, async (space) => /is at (-?\d+)/.exec(await shown(space))?.[1], ['S1', 'S2'])
  assert.equal(texts, String(2n ** 63n - 1n))
  for (const side of sides) assert.equal(await codeOf(side.counter('bytes').add(1)), 'invalid-request')
  assert.equal(await codeOf(cartsAt(it, 'S1').counter('bytes').add(-1)), 'ok')
})
