/** Automatic replica moves: off lost and full servers, and ahead of member removals. */
import assert from 'node:assert/strict'
import { SkeinError, text } from '../../platform/base/index.ts'
import { connectClient, type Client, type SpaceInfo } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

function clientOf({ simulation, cluster }: ClusterTest): Client {
  const endpoints = cluster.servers.map(({ address }) => address)
  return connectClient(simulation.process('operator').world, { endpoints })
}

async function infoOf(client: Client, name: string): Promise<SpaceInfo> {
  const found = (await client.spaces.list()).find((one) => one.name === name)
  assert.ok(found, `there is no space ${name}`)
  return found
}

const serversOf = ({ replicas }: SpaceInfo): readonly string[] => replicas.map(({ name }) => name)

/** Polls until the condition holds. */
async function until(it: ClusterTest, what: string, isTrue: () => Promise<boolean>, limitMs = 60_000): Promise<void> {
  const end = it.simulation.nowMs + limitMs
  while (!(await isTrue())) {
    assert.ok(it.simulation.nowMs < end, `not within ${limitMs} ms: ${what}`)
    await it.simulation.sleep(200)
  }
}

function serverNamed({ cluster }: ClusterTest, name: string | undefined): SimServer {
  const server = cluster.servers.find((one) => one.name === name)
  assert.ok(server)
  return server
}

const SOON = { servers: 5, server: { replaceAfterMs: 5_000 } } as const

clusterTest(
  'a long-unreachable server’s replicas are rebuilt elsewhere, and deleted when it returns',
  SOON,
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    const made = await client.spaces.create('orders')
    const orders = client.space('orders')
    for (let i = 0; i < 50; i++) await orders.put(`key-${i}`, `${i}`)
    const lost = serverNamed(it, serversOf(made)[1])
    lost.crash()
    await until(it, 'three copies without the lost one', async () => {
      const now = serversOf(await infoOf(client, 'orders'))
      return now.length === 3 && !now.includes(lost.name)
    })
    assert.equal(it.count('copy-moves', { space: 'orders', from: lost.name, why: 'away' }), 1)
    // Stop both remaining original replicas in turn, so that the new one must have all data.
    for (const name of serversOf(made).filter((one) => one !== lost.name)) {
      const server = serverNamed(it, name)
      server.crash()
      assert.equal(text((await orders.get('key-49'))?.value ?? new Uint8Array()), '49')
      server.start()
      await it.leader()
    }
    lost.start()
    await it.until('its copy is deleted', () =>
      it.logged.some((one) => one.process === lost.name && one.event === 'copy-leaves'),
    )
  },
)

clusterTest('replicas are rebalanced onto a new server without losing writes', { servers: 3 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const names = ['a', 'b', 'c', 'd', 'e']
  for (const name of names) {
    await client.spaces.create(name)
    await client.space(name).put('owner', name)
  }
  it.cluster.join('S4')
  const copiesOn = async (server: string): Promise<number> =>
    (await client.spaces.list()).slice(1).filter((one) => serversOf(one).includes(server)).length
  // 15 replicas on four servers: 4, 4, 4 and 3.
  await until(it, 'copies on S4', async () => (await copiesOn('S4')) >= 3)
  await it.simulation.sleep(30_000)
  assert.equal(await copiesOn('S4'), 3, 'nothing moves once the copies are spread')
  for (const name of names) {
    assert.equal((await infoOf(client, name)).replicas.length, 3)
    assert.equal(text((await client.space(name).get('owner'))?.value ?? new Uint8Array()), name)
  }
})

clusterTest('six servers become three, and nothing is lost', { servers: 6 }, async (it) => {
  const leader = await it.leader()
  const client = clientOf(it)
  const names = ['a', 'b', 'c', 'd', 'e', 'f']
  for (const name of names) {
    await client.spaces.create(name, { replicas: name === 'a' ? 1 : 3 })
    for (let i = 0; i < 20; i++) await client.space(name).put(`key-${i}`, name)
  }
  const going = it.cluster.servers.filter((server) => server !== leader).slice(0, 3)
  for (const server of going) {
    const id = server.running?.memberId ?? 0n
    const remove = async (): Promise<boolean> =>
      client.memberRemove(id).then(
        () => true,
        (error: unknown) => {
          // The drain is still running, and a retry waits for it.
          assert.ok(error instanceof SkeinError && error.code === 'config-change-refused', String(error))
          return false
        },
      )
    await until(it, `${server.name} is removed`, remove)
    await it.until(`${server.name} stops`, () => !server.up)
    it.lose(server)
  }
  for (const name of names) {
    const { replicas, wanted } = await infoOf(client, name)
    assert.equal(replicas.length, wanted, `space ${name}`)
    assert.equal(text((await client.space(name).get('key-19'))?.value ?? new Uint8Array()), name)
  }
  // Removing one of three servers leaves two replicas of each space.
  const last = it.cluster.servers.find((server) => server !== leader && !going.includes(server))
  assert.ok(last)
  await client.memberRemove(last.running?.memberId ?? 0n)
  it.lose(last)
  assert.equal((await infoOf(client, 'b')).replicas.length, 2)
  assert.equal(text((await client.space('b').get('key-19'))?.value ?? new Uint8Array()), 'b')
})

clusterTest(
  'an operator moves a replica, drains a server and changes the replication factor',
  { servers: 4 },
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    const made = await client.spaces.create('orders')
    await client.space('orders').put('a', '1')
    const ids = new Map(it.cluster.servers.map(({ name, running }) => [name, running?.memberId ?? 0n]))
    const free = [...ids.keys()].find((name) => !serversOf(made).includes(name)) ?? ''
    const [first = ''] = serversOf(made)
    const idOf = (name: string): bigint => ids.get(name) ?? 0n
    const moving = await client.spaces.move('orders', idOf(first), idOf(free))
    assert.deepEqual(moving.replicas.find(({ name }) => name === free)?.reason, 'asked')
    const isOn = async (expected: readonly string[]): Promise<boolean> => {
      const { replicas } = await infoOf(client, 'orders')
      const rests = replicas.every(({ state }) => state === undefined)
      return (
        rests &&
        replicas
          .map(({ name }) => name)
          .toSorted()
          .join() === expected.toSorted().join()
      )
    }
    const rest = serversOf(made).slice(1)
    await until(it, 'the copy has moved', async () => isOn([...rest, free]))
    const { drained } = await client.spaces.drain(idOf(free))
    assert.deepEqual(drained, [{ memberId: idOf(free), name: free }])
    await until(it, 'the drained server has no copy', async () => isOn([...rest, first]))
    await assert.rejects(client.spaces.move('orders', idOf(first), idOf(free)), { message: /drained/ })
    await client.spaces.resize('orders', 4)
    await it.simulation.sleep(5_000)
    assert.ok(await isOn([...rest, first]), 'a drained server gets no copy')
    await client.spaces.drain(idOf(free), { undo: true })
    await until(it, 'a fourth copy', async () => isOn([...rest, first, free]))
    await client.spaces.resize('orders', 1)
    await until(it, 'one copy', async () => (await infoOf(client, 'orders')).replicas.length === 1)
    assert.equal(text((await client.space('orders').get('a'))?.value ?? new Uint8Array()), '1')
  },
)

clusterTest('all spaces of a dead server fail over within a second', { servers: 3 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  for (let i = 0; i < 12; i++) await client.spaces.create(`s${i}`)
  const leadersOf = async (): Promise<readonly (bigint | undefined)[]> =>
    (await client.spaces.list()).slice(1).map(({ leader }) => leader)
  await until(it, 'all lead', async () => !(await leadersOf()).includes(undefined))
  const [dead] = await it.followers()
  assert.ok(dead)
  const id = dead.running?.memberId
  assert.ok((await leadersOf()).includes(id), 'it leads some of them')
  dead.crash({ keepWrites: true, silent: false })
  await it.simulation.sleep(1_000)
  const now = await leadersOf()
  assert.ok(!now.includes(undefined) && !now.includes(id), now.join())
})

clusterTest('a graceful shutdown transfers leadership of every space', { servers: 3 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  for (let i = 0; i < 6; i++) await client.spaces.create(`s${i}`)
  const ledBy = async (id: bigint | undefined): Promise<number> =>
    (await client.spaces.list()).slice(1).filter(({ leader }) => leader === id).length
  await until(it, 'all lead', async () => (await ledBy(undefined)) === 0)
  const [stopping] = await it.followers()
  assert.ok(stopping)
  const count = await ledBy(stopping.running?.memberId)
  assert.ok(count > 0)
  stopping.stop()
  await it.until('it has stopped', () => !stopping.up)
  const handedOver = it.logged.filter(
    ({ process, event, fields }) =>
      process === stopping.name && event === 'leadership-handed-over' && fields?.['success'],
  )
  assert.equal(handedOver.length, count)
})

clusterTest('leaders are rebalanced onto new servers, and stay there', { servers: 3 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  for (let i = 0; i < 12; i++) await client.spaces.create(`s${i}`)
  for (const name of ['S4', 'S5', 'S6']) it.cluster.join(name)
  const counts = async (): Promise<readonly number[]> => {
    const leaders = (await client.spaces.list()).slice(1).map(({ leader }) => leader)
    return it.cluster.servers.map(({ running }) => leaders.filter((leader) => leader === running?.memberId).length)
  }
  await until(it, 'each of six servers leads two of twelve spaces', async () => (await counts()).every((n) => n === 2))
  const moves = it.count('leader-moves')
  assert.ok(moves > 0 && moves <= 24, `${moves} leaders have moved`)
  assert.equal(it.count('leader-moves', { success: true }), moves)
  await it.simulation.sleep(120_000)
  assert.equal(it.count('leader-moves'), moves, 'nothing moves once the leaders are spread')
})

clusterTest('a server that returns leads spaces again, each time', { servers: 3 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  for (let i = 0; i < 6; i++) await client.spaces.create(`s${i}`)
  const [one] = await it.followers()
  assert.ok(one)
  const ledByIt = async (): Promise<number> =>
    (await client.spaces.list()).slice(1).filter(({ leader }) => leader === one.member?.id).length
  // In three rounds, one of the other two servers must hand over the same space again.
  for (let round = 1; round <= 4; round++) {
    one.crash({ keepWrites: true, silent: false })
    await until(it, 'it leads nothing', async () => (await ledByIt()) === 0)
    one.start()
    await until(it, `it leads two of six in round ${round}`, async () => (await ledByIt()) === 2, 25_000)
  }
})

clusterTest('replicas in one zone spread to other zones', { servers: 3, server: { zone: 'a' } }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.create('orders')
  it.cluster.join('S4', { zone: 'b' })
  it.cluster.join('S5', { zone: 'c' })
  await until(it, 'a copy in each zone', async () => {
    const { replicas } = await infoOf(client, 'orders')
    const zones = replicas.map(({ zone = '' }) => zone).toSorted()
    return replicas.every(({ state }) => state === undefined) && zones.join() === 'a,b,c'
  })
  assert.ok(it.count('copy-moves', { space: 'orders', why: 'apart' }) >= 1)
})

clusterTest('a new replica on a full disk is placed elsewhere', { servers: 5 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const made = await client.spaces.create('orders')
  const orders = client.space('orders')
  for (let i = 0; i < 20; i++) await orders.put(`key-${i}`, new Uint8Array(20_000))
  const [full, other] = it.cluster.servers.filter(({ name }) => !serversOf(made).includes(name))
  assert.ok(full && other)
  const { disk } = full.process
  disk.capacityBytes = disk.usedBytes + 100_000
  const idOf = (server: SimServer): bigint => server.running?.memberId ?? 0n
  await client.spaces.move('orders', idOf(serverNamed(it, serversOf(made)[1])), idOf(full))
  await until(it, `a copy on ${other.name}`, async () => {
    const { replicas } = await infoOf(client, 'orders')
    return replicas.length === 3 && replicas.some(({ name, state }) => name === other.name && state === undefined)
  })
  assert.equal(it.count('copy-moves', { space: 'orders', to: other.name, why: 'full' }), 1)
  await client.spaces.create('carts', { replicas: 4 })
  assert.ok(!serversOf(await infoOf(client, 'carts')).includes(full.name), 'new copies go elsewhere too')
})

clusterTest('replicas stay where an operator has moved them, although the servers are unbalanced', {}, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const spaces = [await client.spaces.create('a', { replicas: 1 }), await client.spaces.create('b', { replicas: 1 })]
  const free = it.cluster.servers.find(({ name }) => !spaces.flatMap(serversOf).includes(name))
  assert.ok(free?.running)
  for (const { name, replicas } of spaces)
    await client.spaces.move(name, replicas[0]?.memberId ?? 0n, free.running.memberId)
  await it.simulation.sleep(60_000)
  for (const { name } of spaces) assert.deepEqual(serversOf(await infoOf(client, name)), [free.name])
  client.close()
})
