/** Available spaces in a simulated cluster: writes during partitions, and convergence afterwards. */
import assert from 'node:assert/strict'
import type { SkeinError } from '../../platform/base/index.ts'
import type { AvailableSpace, Client } from '../../client/index.ts'
import { cartsAt, clientOf, isolate, untilEqual } from './available-replicas.testkit.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

/** Declares the server's disk lost, once its peers have detected that it is down. */
async function sayLost({ simulation }: ClusterTest, client: Client, id: bigint): Promise<void> {
  const isTaken = async (): Promise<boolean> =>
    client.spaces.drain(id, { diskLost: true }).then(
      () => true,
      () => false,
    )
  while (!(await isTaken())) await simulation.sleep(1_000)
}

clusterTest('replicas move with all their data, also off a permanently removed server', { servers: 4 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const made = await client.spaces.create('carts', { kind: 'available', replicas: 2 })
  for (let i = 0; i < 50; i++) await client.space('carts', { kind: 'available' }).set('ann').add(`book ${i}`)
  const holders = made.replicas.map(({ name }) => name)
  const free = it.cluster.servers.find(({ name }) => !holders.includes(name))
  const idOf = (name: string | undefined): bigint =>
    it.cluster.servers.find((one) => one.name === name)?.running?.memberId ?? 0n
  const listed = async (): Promise<readonly string[]> => {
    const space = (await client.spaces.list()).find(({ name }) => name === 'carts')
    return space?.replicas.map(({ name, state }) => `${name}${state === undefined ? '' : ` ${state}`}`).toSorted() ?? []
  }
  const untilListed = async (names: readonly (string | undefined)[]): Promise<void> => {
    const end = it.simulation.nowMs + 60_000
    while ((await listed()).join() !== names.map(String).toSorted().join()) {
      assert.ok(it.simulation.nowMs < end, `${(await listed()).join()} instead of ${names.join()}`)
      await it.simulation.sleep(50)
    }
  }
  await client.spaces.move('carts', idOf(holders[0]), idOf(free?.name))
  await untilListed([free?.name, holders[1]])
  assert.equal(
    (
      await cartsAt(it, free?.name ?? '')
        .set('ann')
        .values()
    ).length,
    50,
  )

  // The other replica's server dies and is removed.
  const dead = it.cluster.servers.find(({ name }) => name === holders[1])
  const id = idOf(dead?.name)
  dead?.crash()
  it.lose(dead as never)
  await sayLost(it, client, id)
  const remove = async (): Promise<string> =>
    client.memberRemove(id).then(
      () => 'ok',
      (error: SkeinError) => error.code,
    )
  // The first attempt may have gone to the dead server.
  while (['config-change-refused', 'outcome-unknown'].includes(await remove())) await it.simulation.sleep(1_000)
  const space = (await client.spaces.list()).find(({ name }) => name === 'carts')
  assert.ok(space?.replicas.every(({ name }) => name !== dead?.name))
  const last = it.cluster.servers.filter((server) => server !== dead)
  for (const { name } of last) assert.equal((await cartsAt(it, name).set('ann').values()).length, 50)
})

clusterTest('spaces whose only replica is declared lost serve again, empty', {}, async (it) => {
  await it.leader()
  const client = clientOf(it)
  // More than the rebalancer moves at a time.
  const names = Array.from({ length: 18 }, (_, i) => `carts${i}`)
  const views = (name: string) => client.space(name, { kind: 'available' }).counter('views')
  const dead = it.cluster.servers.find((server) => server !== it.cluster.leader())
  assert.ok(dead?.running)
  const id = dead.running.memberId
  const lost: string[] = []
  for (const name of names) {
    const { replicas } = await client.spaces.create(name, { kind: 'available', replicas: 1 })
    if (replicas[0]?.memberId === id) lost.push(name)
    await views(name).add(1)
  }
  assert.equal(lost.length, 6)
  dead.crash()
  it.lose(dead)
  await sayLost(it, client, id)
  for (const { name, replicas } of (await client.spaces.list()).slice(1))
    assert.ok(
      replicas.every(({ memberId }) => memberId !== id),
      `${name} still waits for the lost disk`,
    )
  for (const name of names) assert.equal(await views(name).get(), lost.includes(name) ? 0 : 1)
})

const NAMES = ['S1', 'S2', 'S3']

clusterTest('a partitioned server accepts writes, and all replicas converge afterwards', {}, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const made = await client.spaces.create('carts', { kind: 'available' })
  assert.deepEqual([made.kind, made.replicas.length], ['available', 3])
  await cartsAt(it, 'S1').set('ann').add('book')
  await cartsAt(it, 'S1').counter('views').add(2)
  await cartsAt(it, 'S1').register('theme').put('light')
  assert.deepEqual(await untilEqual(it, async (space) => space.set('ann').values(), NAMES), ['book'])

  const heal = isolate(it, 'S1')
  const [alone, others] = [cartsAt(it, 'S1'), cartsAt(it, 'S2', 'S3')]
  await it.simulation.sleep(5_000)
  await alone.set('ann').add('pen')
  await others.set('ann').delete('book')
  await alone.counter('views').add(3)
  await others.counter('views').add(4)
  await alone.register('theme').put('dark')
  await others.register('theme').put('blue')
  await alone.map('ann/profile').register('city').put('Oslo')
  assert.equal((await it.put(it.cluster.servers[0] as never, 'strong', '1', 3_000)) === 'ok', false)
  assert.deepEqual(await alone.set('ann').values(), ['book', 'pen'])
  assert.equal(await alone.counter('views').get(), 5)
  heal()

  assert.deepEqual(await untilEqual(it, async (space) => space.set('ann').values(), NAMES), ['pen'])
  assert.equal(await untilEqual(it, async (space) => space.counter('views').get(), NAMES), 9)
  const themes = await untilEqual(it, async (space) => space.register('theme').all(), NAMES)
  assert.deepEqual(themes.toSorted(), ['blue', 'dark'])
  const city = async (space: AvailableSpace): Promise<unknown> => space.map('ann/profile').register('city').get()
  assert.equal(await untilEqual(it, city, NAMES), 'Oslo')
})

clusterTest('a bounded-staleness read is served by a replica that reaches all others, or rejected', {}, async (it) => {
  await it.leader()
  await clientOf(it).spaces.create('carts', { kind: 'available' })
  const [first, second] = [cartsAt(it, 'S1'), cartsAt(it, 'S2')]
  await untilEqual(it, async (space) => space.counter('views').get(), NAMES)
  it.simulation.partition('S1', 'S2')
  await it.simulation.sleep(5_000)
  await second.counter('views').add(1)
  // Server S3 still reaches both other replicas.
  assert.equal(await first.counter('views').get({ atMostStaleMs: 0 }), 1)
  const heal = isolate(it, 'S1')
  await it.simulation.sleep(5_000)
  await second.counter('views').add(1)
  await assert.rejects(first.counter('views').get({ atMostStaleMs: 500 }), { code: 'stale' })
  await assert.rejects(second.counter('views').get({ atMostStaleMs: 500 }), { code: 'stale' })
  assert.equal(await second.counter('views').get({ atMostStaleMs: 3_600_000 }), 2)
  assert.ok([0, 1].includes(await first.counter('views').get()))
  heal()
  it.simulation.heal('S1', 'S2')
  await it.simulation.sleep(5_000)
  assert.equal(await first.counter('views').get({ atMostStaleMs: 0 }), 2)
})

clusterTest('a forwarded bounded-staleness read also names the unreachable servers', { servers: 4 }, async (it) => {
  await it.leader()
  const { replicas } = await clientOf(it).spaces.create('carts', { kind: 'available', replicas: 2 })
  const holders = replicas.map(({ name }) => name)
  const other = NAMES.concat('S4').find((name) => !holders.includes(name)) ?? ''
  await untilEqual(it, async (space) => space.counter('views').get(), holders)
  it.cluster.servers.find(({ name }) => name === holders[1])?.crash()
  await it.simulation.sleep(5_000)
  const askedMs = it.simulation.nowMs
  await assert.rejects(cartsAt(it, other).counter('views').get({ atMostStaleMs: 500 }), { code: 'stale' })
  assert.ok(it.simulation.nowMs - askedMs < 2_000, `after ${it.simulation.nowMs - askedMs} ms`)
})
