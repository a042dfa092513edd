/** The first calls to a new space, before its replicas have elected a leader. */
import assert from 'node:assert/strict'
import { connectClient } from '../../client/index.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

/** Partitions these servers from each other, but not from clients. */
function partitionAll(
  { simulation, cluster: { servers: all } }: ClusterTest,
  isCut: boolean,
  names?: readonly string[],
): void {
  const servers = all.filter(({ name }) => names?.includes(name) !== false)
  for (const [i, one] of servers.entries())
    for (const other of servers.slice(i + 1))
      if (isCut) simulation.partition(one.name, other.name)
      else simulation.heal(one.name, other.name)
}

/** Drops vote requests until the returned function is called, so that a new space has no leader. */
function loseVotes({ cluster: { servers } }: ClusterTest): () => void {
  const ends = servers.map(({ messages }) =>
    messages?.impair({ listener: ({ type }) => (type === 'vote' ? [] : undefined) }),
  )
  return () => ends.forEach((end) => end?.())
}

for (const [what, servers] of [
  ['every server', 3],
  ['other servers only', 6],
] as const)
  clusterTest(`a client of one server waits for a new space whose copies are on ${what}`, { servers }, async (it) => {
    const leader = await it.leader()
    const hearVotes = loseVotes(it)
    const operator = connectClient(it.simulation.process('operator').world, { endpoints: [leader.address] })
    const { replicas } = await operator.spaces.create('orders')
    const asked = it.cluster.servers.find(({ name }) => servers === 3 || !replicas.some((copy) => copy.name === name))
    assert.ok(asked)
    const client = connectClient(it.simulation.process('client').world, { endpoints: [asked.address] })
    // The answer shows that this server has heard of the space.
    assert.ok((await client.spaces.list()).some(({ name }) => name === 'orders'))
    partitionAll(it, true)
    hearVotes()
    const writing = client.space('orders').put('first', 'order', { timeoutMs: 30_000 })
    await it.simulation.sleep(5_000)
    partitionAll(it, false)
    assert.equal((await writing).revision, 2)
    operator.close()
    client.close()
  })

clusterTest('a client of one server waits until a new space has its first leader', { servers: 5 }, async (it) => {
  const leader = await it.leader()
  const hearVotes = loseVotes(it)
  const operator = connectClient(it.simulation.process('operator').world, { endpoints: [leader.address] })
  const names = (await operator.spaces.create('orders', { replicas: 2 })).replicas.map(({ name }) => name)
  const asked = it.cluster.servers.find(({ name }) => name === names[1])
  assert.ok(asked)
  const client = connectClient(it.simulation.process('client').world, { endpoints: [asked.address] })
  assert.ok((await client.spaces.list()).some(({ name }) => name === 'orders'))
  partitionAll(it, true, names)
  hearVotes()
  const orders = client.space('orders')
  const asking = Promise.all([
    orders.put('first', 'order', { timeoutMs: 60_000 }),
    ...['second', 'third'].map(async (key) => orders.get(key, { timeoutMs: 60_000 })),
  ])
  await it.simulation.sleep(20_000)
  partitionAll(it, false, names)
  const [written, ...found] = await asking
  assert.deepEqual([written.revision, found], [2, [undefined, undefined]])
  // Once the space has had a leader, quorum loss is reported quickly.
  partitionAll(it, true, names)
  await it.simulation.sleep(10_000)
  await assert.rejects(client.space('orders').put('first', 'order', { timeoutMs: 600_000 }), { code: 'no-leader' })
  assert.ok(it.simulation.nowMs < 120_000, 'it waited for long')
  operator.close()
  client.close()
})
