/** Membership changes under load. Each test ends with all acknowledged writes on every member. */
import assert from 'node:assert/strict'
import { text } from '../../../platform/base/index.ts'
import { connectClient, type Client } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import type { Member } from '../../../protocol/etcd/index.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

function operator(it: ClusterTest): Client {
  const endpoints = it.cluster.servers.filter((server) => !server.removed).map(({ address }) => address)
  return connectClient(it.simulation.process('operator').world, { endpoints, timeoutMs: 10_000 })
}

async function members(it: ClusterTest, server?: SimServer): Promise<readonly Member[]> {
  const client = server === undefined ? operator(it) : clientOf(it, server)
  const { members } = await client.memberList()
  client.close()
  return members
}

function clientOf(it: ClusterTest, server: SimServer): Client {
  return connectClient(it.simulation.process('operator').world, { endpoints: [server.address], timeoutMs: 10_000 })
}

async function idOf(it: ClusterTest, name: string): Promise<bigint> {
  const found = (await members(it)).find((member) => member.name === name)
  assert.ok(found !== undefined, `no member ${name}`)
  return found.id
}

const votes = (server: SimServer): boolean => server.running?.status().isLearner === false
const url = (name: string): string => `http://${name}:2379`

clusterTest('a server joins, catches up and is needed for quorum after a dead one is removed', {}, async (it) => {
  const leader = await it.leader()
  await it.fill(leader, 300)
  const fourth = it.cluster.join('S4')
  await it.until('it votes', () => votes(fourth))
  assert.equal(await it.put(fourth, 'through the new one', 'a'), 'ok')
  assert.deepEqual(
    (await members(it)).map(({ name, isLearner, peerUrls }) => [name, isLearner, peerUrls].join(' ')).sort(),
    ['S1', 'S2', 'S3', 'S4'].map((name) => `${name} false ${url(name)}`),
  )
  const [dead] = (await it.followers()).filter((server) => server !== fourth) as [SimServer]
  dead.crash({ silent: false })
  it.lose(dead)
  const client = operator(it)
  await client.memberRemove(await idOf(it, dead.name))
  const [other] = it.cluster.servers.filter((server) => ![leader, dead, fourth].includes(server)) as [SimServer]
  other.crash({ silent: false })
  assert.equal(await it.put(fourth, 'with the new one', 'b', 20_000), 'ok')
  other.start()
  dead.start()
  await it.until('it hears that it was removed', () => dead.removed)
})

clusterTest('one server grows to three and five, and shrinks to three again', { servers: 1 }, async (it) => {
  const [first] = it.cluster.servers as [SimServer]
  await it.leader()
  await it.fill(first, 100)
  for (const name of ['S2', 'S3', 'S4', 'S5']) {
    const server = it.cluster.join(name)
    await it.until(`${name} votes`, () => votes(server))
    await it.fill(server, 50)
  }
  const client = operator(it)
  for (const name of ['S1', 'S2']) {
    const server = it.cluster.servers.find((one) => one.name === name) as SimServer
    it.lose(server)
    await client.memberRemove(await idOf(it, name))
    await it.until(`${name} stops by itself`, () => server.removed)
    assert.equal(await it.put(it.cluster.servers[4] as SimServer, `without ${name}`, 'x'), 'ok')
  }
  assert.equal((await members(it)).length, 3)
})

clusterTest('a dead server is replaced in one step without any failure margin', {}, async (it) => {
  const leader = await it.leader()
  const [dead, other] = (await it.followers()) as [SimServer, SimServer]
  await it.fill(leader, 100)
  dead.crash({ silent: true })
  it.lose(dead)
  await it.simulation.sleep(2_000)
  const client = clientOf(it, leader)
  const id = await idOf(it, dead.name)
  assert.equal(await codeOf(client.memberAdd({ peerUrls: [url('S4')] })), 'unhealthy-cluster')
  await client.memberAdd({ peerUrls: [url('S4')], replaces: id })
  const fourth = it.cluster.join('S4')
  await it.until('the new one votes', () => votes(fourth))
  // A server acts on the change when it receives it. A later acknowledged write proves that the leader applied it.
  assert.equal(await it.put(leader, 'after the change', 'x'), 'ok')
  assert.deepEqual(
    (await members(it, leader)).map(({ name }) => name).sort(),
    [leader, other, fourth].map(({ name }) => name).sort(),
  )
  other.crash({ silent: false })
  assert.equal(await it.put(leader, 'two of the three are enough', 'x', 20_000), 'ok')
  other.start()
  dead.start()
  await it.until('the old one hears of it', () => dead.removed)
})

clusterTest('a member added at a never-started member’s address is not mistaken for it', {}, async (it) => {
  const client = clientOf(it, await it.leader())
  const { member } = await client.memberAdd({ peerUrls: [url('S4')] })
  assert.ok(member !== undefined)
  await client.memberRemove(member.id)
  // The peers keep dialling the removed member for a while, to notify it.
  const fourth = it.cluster.join('S4')
  await it.until('it votes', () => votes(fourth))
  await it.simulation.sleep(1_500)
  assert.ok(it.count('peer-elsewhere') > 0, 'nobody looked for the first one')
  assert.equal(it.count('peer-refused'), 0)
})

clusterTest(
  'servers with swapped addresses report it, and find each other',
  { problems: /^peers: S\d refused a peer: wrong-cluster/ },
  async (it) => {
    const { servers } = it.cluster
    for (const server of servers) {
      const [one, other] = servers.filter((another) => another !== server) as [SimServer, SimServer]
      const cluster = [
        { name: server.name, address: server.address },
        { name: one.name, address: other.address },
        { name: other.name, address: one.address },
      ]
      server.crash({ keepWrites: false })
      server.configure?.(() => ({ cluster }))
      server.start()
    }
    await it.until('it is reported', () => it.count('peer-refused', { code: 'wrong-cluster' }) > 0)
    await it.leader()
  },
)

clusterTest('changes that endanger the quorum are rejected, as in etcd', {}, async (it) => {
  const leader = await it.leader()
  const client = clientOf(it, leader)
  await it.simulation.sleep(2_000)
  assert.equal(await codeOf(client.memberRemove(12_345n)), 'member-not-found')
  assert.equal(await codeOf(client.memberPromote(await idOf(it, 'S1'))), 'not-a-learner')
  assert.equal(await codeOf(client.memberAdd({ peerUrls: [url('S2')] })), 'peer-url-exists')
  assert.equal(await codeOf(client.memberAdd({ peerUrls: [url('S9')], isLearner: true })), 'ok')
  assert.equal(await codeOf(client.memberAdd({ peerUrls: [url('S8')], isLearner: true })), 'too-many-learners')
  const learner = (await members(it, leader)).find((member) => member.isLearner) as Member
  assert.equal(await codeOf(client.memberPromote(learner.id)), 'learner-not-ready')
  const [one, other] = (await it.followers()) as [SimServer, SimServer]
  one.crash({ silent: true })
  await it.simulation.sleep(3_000)
  assert.equal(await codeOf(client.memberRemove(await idOf(it, other.name))), 'unhealthy-cluster')
  one.start()
  await it.until('it follows', () => one.running?.status().leader !== undefined)
  await it.simulation.sleep(2_000)
  assert.equal(await codeOf(client.memberRemove(learner.id)), 'ok')
  assert.equal(await codeOf(client.memberRemove(learner.id)), 'member-not-found')
})

clusterTest(
  'a removal is rejected right after another member goes down, as it would lose the quorum',
  {},
  async (it) => {
    const leader = await it.leader()
    const client = clientOf(it, leader)
    await it.simulation.sleep(2_000)
    const [one, other] = (await it.followers()) as [SimServer, SimServer]
    const id = await idOf(it, other.name)
    one.crash({ silent: true })
    assert.equal(await codeOf(client.memberRemove(id)), 'unhealthy-cluster')
    assert.equal(await it.put(leader, 'two of three go on', 'x'), 'ok')
    one.start()
    await it.until('it follows', () => one.running?.status().leader !== undefined)
    await it.simulation.sleep(1_000)
    const beganMs = it.simulation.nowMs
    assert.equal(await codeOf(client.memberRemove(id)), 'ok')
    assert.ok(it.simulation.nowMs - beganMs < 500, `${it.simulation.nowMs - beganMs} ms`)
  },
)

clusterTest('a queued membership change takes effect although its server keeps writing', {}, async (it) => {
  const servers = (await it.followers()) as [SimServer, SimServer]
  // Wait until the servers have published their addresses.
  await it.simulation.sleep(3_000)
  const ids = await Promise.all(servers.map(({ name }) => idOf(it, name)))
  const clients = servers.map((server) => clientOf(it, server))
  const beganMs = it.simulation.nowMs
  const changes = clients.map((client, i) =>
    client.memberUpdate({ id: ids[i] as bigint, peerUrls: [url(`elsewhere${i}`)] }),
  )
  const writes: Promise<string>[] = []
  for (let i = 0; i < 40; i++) {
    await it.simulation.sleep(1)
    for (const server of servers) writes.push(it.put(server, `beside-${server.name}`, 'x'))
  }
  await Promise.all([...changes, ...writes])
  assert.ok(it.simulation.nowMs - beganMs < 1_000)
  for (const [i, client] of clients.entries())
    await client.memberUpdate({ id: ids[i] as bigint, peerUrls: [url((servers[i] as SimServer).name)] })
})

clusterTest('a learner stays one until it is promoted', {}, async (it) => {
  const leader = await it.leader()
  const client = clientOf(it, leader)
  await it.fill(leader, 200)
  await client.memberAdd({ peerUrls: [url('S4')], isLearner: true })
  const learner = it.cluster.join('S4')
  await it.until('it has caught up', () => learner.running?.status().revision === leader.running?.status().revision)
  await it.simulation.sleep(5_000)
  assert.equal(votes(learner), false)
  await client.memberPromote(await idOf(it, 'S4'))
  await it.until('it votes', () => votes(learner))
})

clusterTest('the last voter cannot be removed, and the leader can', { servers: 1 }, async (it) => {
  const [first] = it.cluster.servers as [SimServer]
  await it.leader()
  const client = clientOf(it, first)
  const id = await idOf(it, 'S1')
  assert.equal(await codeOf(client.memberRemove(id)), 'not-enough-started')
  const second = it.cluster.join('S2')
  await it.until('it votes', () => votes(second))
  await it.fill(first, 50)
  it.lose(first)
  await client.memberRemove(id)
  await it.until('the other leads', () => second.running?.status().role === 'leader')
  await it.until('the first one stops', () => first.removed)
})

clusterTest('a removed server with a full disk stops once it has persisted its removal', {}, async (it) => {
  await it.leader()
  const [gone] = (await it.followers()) as [SimServer]
  const { disk } = gone.process
  disk.capacityBytes = disk.usedBytes
  it.lose(gone)
  await operator(it).memberRemove(await idOf(it, gone.name))
  await it.until('it cannot note its removal', () => it.count('identity-not-saved') > 1)
  assert.equal(gone.removed, false)
  disk.capacityBytes = Number.POSITIVE_INFINITY
  await it.until('it stops', () => gone.removed)
  assert.match(text(disk.peek('data/identity.json') ?? new Uint8Array()), /"removed": ?true/)
})

clusterTest('a returning server finds the cluster although all members it knew are gone', {}, async (it) => {
  const leader = await it.leader()
  const [away] = (await it.followers()) as [SimServer]
  await it.fill(leader, 100)
  away.crash({ silent: true })
  const client = operator(it)
  await it.simulation.sleep(2_000)
  const olds = it.cluster.servers.filter((server) => server !== away)
  for (const [i, old] of olds.entries()) {
    const name = `N${i}`
    const id = await idOf(it, old.name)
    await client.memberAdd({ peerUrls: [url(name)], replaces: id })
    const fresh = it.cluster.join(name)
    await it.until(`${name} votes`, () => votes(fresh))
    it.lose(old)
    await it.until(`${old.name} stops`, () => old.removed)
    await it.fill(fresh, 50)
  }
  away.start()
  await it.until('it follows a leader that it did not know', () => away.running?.status().leader !== undefined)
})

clusterTest('peers use a member’s new address once the change is committed', {}, async (it) => {
  const leader = await it.leader()
  const client = clientOf(it, leader)
  const id = await idOf(it, 'S2')
  // Wait until the server has published its address.
  await it.simulation.sleep(1_000)
  await client.memberUpdate({ id, peerUrls: [url('elsewhere')] })
  for (const server of it.cluster.servers) {
    await it.simulation.sleep(500)
    assert.deepEqual((await members(it, server)).find((member) => member.id === id)?.peerUrls, [url('elsewhere')])
  }
  await client.memberUpdate({ id, peerUrls: [url('S2')] })
})
