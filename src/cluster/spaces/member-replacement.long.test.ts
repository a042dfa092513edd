/**
 * A replaced server passes its vote to its successor at once, and leaves once drained. Tested at the newest feature
 * level and the previous one, which has no `leaves` flag.
 */
import assert from 'node:assert/strict'
import { text } from '../../platform/base/index.ts'
import { codeOf } from '../../platform/base/error-code.testkit.ts'
import { connectClient, type Client } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

const clientOf = ({ simulation, cluster }: ClusterTest): Client =>
  connectClient(simulation.process('operator').world, { endpoints: cluster.servers.map(({ address }) => address) })

const valueIn = async (client: Client, space: string): Promise<string> =>
  text((await client.space(space).get('a'))?.value ?? new Uint8Array())

const votes = (server: SimServer): boolean => server.running?.status().isLearner === false

/** Creates a space with two replicas, and crashes a non-leader that hosts one. */
async function withDeadCopy(
  it: ClusterTest,
  client: Client,
): Promise<{ readonly down: SimServer; readonly id: bigint }> {
  const leader = await it.leader()
  const made = await client.spaces.create('orders', { replicas: 2 })
  await client.space('orders').put('a', '1')
  const down = it.cluster.servers.find(
    (server) => server !== leader && made.replicas.some(({ name }) => name === server.name),
  )
  const id = down?.running?.memberId
  assert.ok(down !== undefined && id !== undefined)
  down.crash()
  it.lose(down)
  return { down, id }
}

/** Adds a replacement member and waits until it is a voter. */
async function replace(it: ClusterTest, client: Client, replaces: bigint, name: string): Promise<SimServer> {
  const { member } = await client.memberAdd({ peerUrls: [`http://${name}:2379`], replaces })
  assert.ok(member !== undefined)
  const next = it.cluster.join(name)
  await it.until(`${name} votes`, () => votes(next), 20_000)
  return next
}

clusterTest('a dead server gives its vote away, and its copy once it is back', { servers: 3 }, async (it) => {
  const client = clientOf(it)
  const { down, id } = await withDeadCopy(it, client)
  const next = await replace(it, client, id, 'S4')
  const isListed = async (): Promise<boolean> => (await client.memberList()).members.some((one) => one.id === id)
  await it.simulation.sleep(20_000)
  // The dead server stays a member, because the space has no quorum without it.
  const old = (await client.memberList()).members.find((one) => one.id === id)
  assert.deepEqual([old?.isLearner, old?.leaves], [true, true])
  assert.equal(await codeOf(client.memberPromote(id)), 'config-change-refused')
  assert.equal(await codeOf(client.memberPromote(next.running?.memberId ?? 0n)), 'not-a-learner')
  assert.ok(await isListed())
  down.start()
  await it.until('the old one gives its copy away, and leaves', () => down.removed, 60_000)
  assert.equal(await isListed(), false)
  assert.equal(await valueIn(client, 'orders'), '1')
})

clusterTest(
  'a successor that dies is itself replaced while the first server still leaves',
  { servers: 3 },
  async (it) => {
    const client = clientOf(it)
    const { down, id } = await withDeadCopy(it, client)
    const next = await replace(it, client, id, 'S4')
    const nextId = next.running?.memberId ?? 0n
    next.crash()
    it.lose(next)
    await replace(it, client, nextId, 'S5')
    const { members } = await client.memberList()
    assert.deepEqual(
      members.flatMap(({ name, leaves }) => (leaves === true ? [name] : [])),
      [down.name],
    )
    down.start()
    await it.until('the first one leaves', () => down.removed, 60_000)
    assert.equal(await valueIn(client, 'orders'), '1')
  },
)

clusterTest('the only server is replaced once its replicas have moved', { servers: 1 }, async (it) => {
  const client = clientOf(it)
  const first = await it.leader()
  await client.spaces.create('orders')
  await client.space('orders').put('a', '1')
  it.lose(first)
  await replace(it, client, first.running?.memberId ?? 0n, 'S2')
  await it.until('the first one leaves', () => first.removed, 60_000)
  assert.equal(await valueIn(clientOf(it), 'orders'), '1')
})

clusterTest('a move to a replaced server is refused, and advises no undrain', { servers: 3 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const { replicas } = await client.spaces.create('orders', { replicas: 1 })
  const from = replicas[0]?.memberId ?? assert.fail()
  const to = (await client.memberList()).members.find(({ id }) => id !== from)?.id ?? assert.fail()
  const { member } = await client.memberAdd({ peerUrls: ['http://S4:2379'], replaces: to })
  await assert.rejects(client.spaces.move('orders', from, to), {
    code: 'invalid-request',
    message: /is being replaced or removed, so no replica can move there$/,
  })
  await client.memberRemove(member?.id ?? assert.fail())
  await client.spaces.move('orders', from, to)
})
