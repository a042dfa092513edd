/** Spaces that lose servers or disks, or are recreated, keep working or fail with a clear error. */
import assert from 'node:assert/strict'
import { SkeinError, text } from '../../platform/base/index.ts'
import { connectClient, type Client, type SpaceInfo } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { codeOf } from '../../platform/base/error-code.testkit.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

const SIX = { servers: 6 } as const

function clientOf({ simulation, cluster }: ClusterTest): Client {
  return connectClient(simulation.process('operator').world, {
    endpoints: cluster.servers.map(({ address }) => address),
  })
}

const holdersOf = (it: ClusterTest, { replicas }: SpaceInfo): readonly SimServer[] =>
  it.cluster.servers.filter((server) => replicas.some(({ name }) => name === server.name))

clusterTest('a space without a quorum rejects requests while others work', SIX, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const orders = await client.spaces.create('orders')
  const carts = await client.spaces.create('carts')
  const lost = holdersOf(it, orders).filter((server) => !holdersOf(it, carts).includes(server))
  await client.space('orders').put('a', '1')
  await client.space('carts').put('a', '1')
  assert.equal(lost.length, 3, 'the two spaces have no server in common')
  for (const server of lost.slice(0, 2)) server.crash()
  // A leader detects quorum loss after an election timeout. Until then a write's outcome is unknown.
  await it.simulation.sleep(5_000)
  await assert.rejects(client.space('orders').put('a', '2', { timeoutMs: 15_000 }), { code: 'no-leader' })
  await client.space('carts').put('a', '2')
  await client.put('of default', '1')
  const known = await client.spaces.list()
  assert.deepEqual(
    known.map(({ name, leader }) => [name, leader !== undefined]),
    [
      ['default', true],
      ['orders', false],
      ['carts', true],
    ],
  )
  for (const server of lost.slice(0, 2)) server.start()
  // Calls fail fast while no leader is possible, so wait for the replicas to reconnect.
  await it.simulation.sleep(3_000)
  await client.space('orders').put('a', '3')
})

clusterTest('a replica moving to a full disk waits while its space keeps working', { servers: 4 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const made = await client.spaces.create('orders')
  const orders = client.space('orders')
  const value = 'x'.repeat(2_000)
  for (let n = 0; n < 20; n++) await orders.put(`before/${n}`, value)
  const [from] = holdersOf(it, made)
  const to = it.cluster.servers.find((server) => !holdersOf(it, made).includes(server))
  assert.ok(from && to)
  to.process.disk.capacityBytes = to.process.disk.usedBytes + 8_192
  await client.spaces.move('orders', from.running?.memberId ?? 0n, to.running?.memberId ?? 0n)
  for (let n = 0; n < 20; n++) await orders.put(`meanwhile/${n}`, value)
  await it.until('the disk is full', () => it.count('disk-full') + it.count('copies-not-saved') > 0)
  const copies = async (): Promise<string> => {
    const now = (await client.spaces.list()).find(({ name }) => name === 'orders')?.replicas ?? []
    return now.map(({ name, state }) => `${name} ${state ?? 'stays'}`).join()
  }
  assert.match(await copies(), new RegExp(`${from.name} leaving.*${to.name} joining`))
  to.process.disk.capacityBytes = Number.POSITIVE_INFINITY
  const end = it.simulation.nowMs + 60_000
  while (/leaving|joining/.test(await copies())) {
    assert.ok(it.simulation.nowMs < end, await copies())
    await it.simulation.sleep(200)
  }
  assert.match(await copies(), new RegExp(to.name))
  assert.equal((await orders.range({ prefix: '' })).kvs.length, 40)
})

/** Waits until the space's replicas have settled, none on these servers. */
async function settled(
  it: ClusterTest,
  client: Client,
  count: number,
  without: readonly SimServer[] = [],
): Promise<void> {
  const end = it.simulation.nowMs + 60_000
  for (;;) {
    const copies = (await client.spaces.list()).find(({ name }) => name === 'orders')?.replicas ?? []
    const areLeft = without.every((server) => copies.every((copy) => copy.name !== server.name))
    if (copies.length === count && areLeft && copies.every(({ state }) => state === undefined)) return
    const now = copies.map((copy) => `${copy.name} ${copy.state ?? 'stays'}`).join()
    assert.ok(it.simulation.nowMs < end, `not ${count} copies after a minute, but ${now}`)
    await it.simulation.sleep(200)
  }
}

clusterTest('no space is created while all servers are drained', { servers: 3 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.create('first', { replicas: 1 })
  for (const { running } of it.cluster.servers) await client.spaces.drain(running?.memberId ?? 0n)
  assert.equal(await codeOf(client.spaces.create('orders')), 'config-change-refused')
  for (const { running } of it.cluster.servers) await client.spaces.drain(running?.memberId ?? 0n, { undo: true })
  await client.spaces.create('orders')
  await client.space('orders').put('a', '1')
})

clusterTest(
  'the replication factor is raised although a replica has just died',
  { servers: 5, server: { replaceAfterMs: 5_000 } },
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    const made = await client.spaces.create('orders')
    const [dead] = holdersOf(it, made)
    assert.ok(dead)
    dead.crash()
    await it.simulation.sleep(1_000)
    await client.spaces.resize('orders', 4)
    await settled(it, client, 4, [dead])
  },
)

clusterTest('lowering the replication factor keeps the reachable replicas', { servers: 5 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.create('orders', { replicas: 5 })
  const dead = (await it.followers()).slice(0, 2)
  for (const server of dead) server.crash()
  await it.simulation.sleep(1_000)
  await client.spaces.resize('orders', 3)
  await settled(it, client, 3, dead)
})

clusterTest('a removal that would lose the quorum moves no replica', { servers: 3 }, async (it) => {
  const leader = await it.leader()
  const client = clientOf(it)
  await client.spaces.create('orders')
  const [down, asked] = (await it.followers()) as [SimServer, SimServer]
  down.crash()
  await it.simulation.sleep(3_000)
  assert.equal(await codeOf(client.memberRemove(asked.running?.memberId ?? 0n)), 'unhealthy-cluster')
  down.start()
  await it.until('it is back', () => down.running?.status().leader === leader.running?.memberId, 30_000)
  await it.simulation.sleep(5_000)
  await settled(it, client, 3)
  assert.deepEqual(it.count('copy-leaves'), 0)
})

clusterTest('a drain waits for a restarting server', { servers: 4 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const made = await client.spaces.create('orders')
  const holders = holdersOf(it, made)
  const spare = it.cluster.servers.find((server) => !holders.includes(server))
  assert.ok(spare)
  spare.crash()
  await it.simulation.sleep(500)
  await client.spaces.drain(holders[0]?.running?.memberId ?? 0n)
  await it.simulation.sleep(5_000)
  assert.equal(it.count('copy-leaves'), 0)
  spare.start()
  await settled(it, client, 3, holders.slice(0, 1))
})

clusterTest('a space created during its server’s removal gets a leader or is rejected', { servers: 4 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.create('first', { replicas: 1 })
  const [gone] = (await it.followers()) as [SimServer]
  it.lose(gone)
  const removal = codeOf(client.memberRemove(gone.running?.memberId ?? 0n))
  const names = Array.from({ length: 12 }, (_, i) => `made-${i}`)
  const made = await Promise.all(
    names.map(async (name, i) => {
      await it.simulation.sleep(i)
      return codeOf(client.spaces.create(name, { replicas: 1 }))
    }),
  )
  assert.equal(await removal, 'ok')
  for (const [i, name] of names.entries()) {
    if (made[i] === 'ok') await client.space(name).put('a', '1')
    else assert.equal(made[i], 'config-change-refused')
  }
})

clusterTest('a down server is not replaced if a space would lose its quorum', { servers: 3 }, async (it) => {
  const leader = await it.leader()
  const client = clientOf(it)
  const made = await client.spaces.create('orders', { replicas: 2 })
  await client.space('orders').put('a', '1')
  const down = holdersOf(it, made).find((server) => server !== leader)
  const id = down?.running?.memberId
  assert.ok(down !== undefined && id !== undefined)
  down.crash()
  await client.memberAdd({ peerUrls: ['http://S4:2379'], replaces: id })
  const next = it.cluster.join('S4')
  await it.until('the new one has started', () => next.running !== undefined)
  await it.simulation.sleep(10_000)
  assert.equal(down.removed, false)
  it.lose(down)
  down.start()
  await it.until('the old one gives its copies away, and leaves', () => down.removed, 60_000)
  assert.equal(text((await client.space('orders').get('a'))?.value ?? new Uint8Array()), '1')
})

clusterTest(
  'a server is not replaced while a replica’s removal from its group is in doubt',
  { servers: 4 },
  async (it) => {
    const leader = await it.leader()
    const client = clientOf(it)
    const made = await client.spaces.create('orders')
    await client.space('orders').put('a', '1')
    const free = it.cluster.servers.find((server) => !holdersOf(it, made).includes(server))
    assert.ok(free)
    if (leader !== free) assert.equal(await it.moveLeader(leader, free), 'ok')
    // The group has removed one of three replicas, and its leader dies before updating the catalogue.
    let down: SimServer | undefined
    it.onLog(({ process, event }) => {
      if (event !== 'copy-moves' || down !== undefined) return
      down = it.cluster.servers.find(({ name }) => name === process)
      it.simulation.at(it.simulation.nowMs, () => down?.crash())
    })
    await client.spaces.resize('orders', 2)
    await it.until('the leader has died', () => down !== undefined)
    const id = down?.member?.id
    assert.ok(id !== undefined)
    const listed = (await client.spaces.list()).find(({ name }) => name === 'orders')?.replicas
    assert.equal(listed?.length, 3)
    await client.memberAdd({ peerUrls: ['http://S5:2379'], replaces: id })
    const next = it.cluster.join('S5')
    await it.until('the new one has started', () => next.running !== undefined)
    await it.simulation.sleep(10_000)
    if (down !== undefined) it.lose(down)
    down?.start()
    await it.until('the old one gives its copies away, and leaves', () => down?.removed === true, 60_000)
    assert.equal(text((await client.space('orders').get('a'))?.value ?? new Uint8Array()), '1')
  },
)

clusterTest('a watch closes with a reason if its space is deleted and recreated', SIX, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.create('orders')
  const watch = client.space('orders').watch({ prefix: 'job/' })
  await watch.started
  await client.space('orders').put('job/1', 'of the first life')
  await client.spaces.delete('orders')
  await client.spaces.create('orders')
  for (let n = 0; n < 5; n++) await client.space('orders').put('job/1', 'of the second life')
  const seen: string[] = []
  const follow = async (): Promise<void> => {
    for await (const { events } of watch) for (const { kv } of events) seen.push(text(kv.value))
  }
  await assert.rejects(follow(), (error: unknown) => {
    return error instanceof SkeinError && ['wrong-cluster', 'space-unknown'].includes(error.code)
  })
  assert.deepEqual(seen, ['of the first life'])
})
