/** Data servers in a simulated cluster: joining, forwarding, users, promotion and leaving. */
import assert from 'node:assert/strict'
import { memberId, text, utf8 } from '../../../platform/base/index.ts'
import { EMPTY_STORE_BYTES } from '../../../platform/world/index.ts'
import { type Client, type ClientOptions, codecs, connectClient } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

const THREE_AND_TWO = { servers: 5, server: { voterCount: 3, bcryptCost: 4, electionTimeoutMs: 300 } } as const

const isData = ({ running }: SimServer): boolean => running?.status().role === 'data'
const votes = (server: SimServer): boolean => !isData(server) && server.running?.status().isLearner === false
const names = (servers: readonly SimServer[]): readonly string[] => servers.map(({ name }) => name)
const idOf = ({ member }: SimServer): bigint => member?.id ?? 0n

function connect({ simulation }: ClusterTest, { address }: SimServer, more: Partial<ClientOptions> = {}): Client {
  return connectClient(simulation.process('client').world, { endpoints: [address], timeoutMs: 10_000, ...more })
}

async function started(it: ClusterTest): Promise<{ home: SimServer[]; data: [SimServer, SimServer] }> {
  const { servers } = it.cluster
  await it.until('the data servers have joined', () => servers.filter(isData).length === 2)
  await it.leader()
  return { home: servers.slice(0, 3), data: servers.slice(3) as [SimServer, SimServer] }
}

clusterTest('of many servers that join at once, as many vote as are missing', {}, async (it) => {
  const { cluster } = it
  await it.leader()
  for (let n = 1; n <= 6; n++) cluster.join(`N${n}`)
  await it.until('all have joined', () => cluster.servers.every((server) => votes(server) || isData(server)))
  assert.deepEqual([cluster.servers.filter(votes).length, cluster.servers.filter(isData).length], [5, 4])
  const [data] = cluster.servers.filter(isData) as [SimServer]
  assert.equal(await it.put(data, 'key', 'value'), 'ok')
  assert.equal(await it.get(data, 'key', 'serializable'), 'value')
  const [home] = await connect(it, data).spaces.list()
  assert.deepEqual([home?.replicas.length, home?.dataServers?.length], [5, 4])
})

clusterTest(
  'data servers that join before the founders have published their addresses find them',
  { server: { voterCount: 3 } },
  async (it) => {
    const joining = ['N1', 'N2', 'N3', 'N4'].map((name) => it.cluster.join(name))
    await it.until('all serve', () => joining.every(isData), 10_000)
    for (const { process } of joining) {
      const identity = text(process.disk.peek('data/identity.json') ?? utf8(''))
      for (const { address } of it.cluster.servers.slice(0, 3)) assert.ok(identity.includes(address), identity)
    }
  },
)

clusterTest(
  'a server that joins before an upgrade is finished is a data server',
  { server: { beginsAsOlder: true, voterCount: 3 } },
  async (it) => {
    const { cluster } = it
    await it.leader()
    const after = cluster.join('N1')
    await it.until('it is a data server', () => isData(after))
    assert.equal(cluster.servers.filter(votes).length, 3)
  },
)

clusterTest('a server joins while a voter is down, and is promoted once that is back', {}, async (it) => {
  const leader = await it.leader()
  await it.simulation.sleep(2_000)
  const absent = it.cluster.servers.find((server) => server !== leader)
  absent?.crash()
  await it.simulation.sleep(2_000)
  const joined = it.cluster.join('N1')
  await it.simulation.sleep(10_000)
  assert.ok(isData(joined), 'the quorum would depend on a fourth vote')
  absent?.start()
  await it.until('it votes', () => votes(joined))
  assert.equal(it.count('became-home-server'), 1)
})

clusterTest('two voters do not wait for a third that has never started', THREE_AND_TWO, async (it) => {
  const { home, data } = await started(it)
  const leader = await it.leader()
  const client = connect(it, leader)
  await it.simulation.sleep(2_000)
  await client.memberAdd({ peerUrls: ['http://never:2379'], isLearner: false })
  const removed = home.find((server) => server !== leader) as SimServer
  await client.memberRemove(idOf(removed))
  it.lose(removed)
  await it.until('a data server votes', () => data.some(votes), 10_000)
})

clusterTest('a server that joins waits however long the cluster has no leader', THREE_AND_TWO, async (it) => {
  const { home, data } = await started(it)
  for (const server of [...home, data[0]]) server.crash({ keepWrites: true, silent: false })
  data[0].process.restart()
  data[0].process.world.disk.remove('data/metadata', () => undefined)
  await it.simulation.sleep(3_000)
  data[0].crash({ keepWrites: true, silent: false })
  data[0].start()
  await it.simulation.sleep(35_000)
  home[0]?.start()
  const joined = it.cluster.join('N1')
  await it.simulation.sleep(35_000)
  assert.deepEqual([joined.up, data[0].up, it.count('no-metadata-yet')], [true, true, 1])
  for (const server of home) server.start()
  await it.until('both serve', () => isData(joined) && isData(data[0]))
})

clusterTest('a write to default reaches no data server', THREE_AND_TWO, async (it) => {
  const { home, data } = await started(it)
  await it.simulation.sleep(1_000)
  const stored = data[0].process.disk.peek('data/metadata')
  await it.fill(home[0] as SimServer, 200, 1_000)
  await it.simulation.sleep(1_000)
  assert.deepEqual(data[0].process.disk.peek('data/metadata'), stored)
  const { dbSize } = await connect(it, data[0]).status(data[0].address)
  assert.ok(dbSize < EMPTY_STORE_BYTES + 20_000, `${dbSize} bytes`)
})

clusterTest(
  'without any home server, a restarted data server serves its spaces to the last known users',
  THREE_AND_TWO,
  async (it) => {
    const { home, data } = await started(it)
    const open = connect(it, data[0])
    await open.spaces.create('notes', { kind: 'available', replicas: 5 })
    for (const name of ['root', 'alice', 'bob']) await open.users.add(name, 'secret')
    await open.users.grant('root', 'root')
    for (const name of ['alice', 'bob']) await open.spaces.allow('notes', name, 'readwrite')
    await open.users.enable()
    const as = (username: string): Client =>
      connect(it, data[0], { auth: { username, password: 'secret' }, timeoutMs: 3_000 })
    await as('alice').space('notes', { kind: 'available' }).counter('n').add(1)
    await as('root').users.delete('bob')
    for (const server of [...home, ...data]) server.crash({ keepWrites: false, silent: false })
    data[0].start()
    await it.until('it serves', () => data[0].running !== undefined)
    await as('alice').space('notes', { kind: 'available' }).counter('n').add(1)
    await assert.rejects(as('bob').space('notes', { kind: 'available' }).counter('n').add(1))
    await assert.rejects(
      connect(it, data[0], { timeoutMs: 3_000 }).space('notes', { kind: 'available' }).counter('n').add(1),
    )
    for (const server of home) server.start()
    await it.leader()
    await as('root').users.disable()
  },
)

clusterTest(
  'a data server without metadata serves no client until a home server has fed it',
  THREE_AND_TWO,
  async (it) => {
    const { home, data } = await started(it)
    for (const server of [...home, data[0]]) server.crash({ keepWrites: true, silent: false })
    data[0].process.restart()
    data[0].process.world.disk.replace('data/metadata', [new Uint8Array(9)], () => undefined)
    await it.simulation.sleep(100)
    data[0].crash({ keepWrites: true, silent: false })
    data[0].start()
    await it.simulation.sleep(5_000)
    assert.equal(it.count('metadata-damaged'), 1)
    assert.equal(data[0].running, undefined)
    for (const server of home) server.start()
    await it.until('it serves', () => isData(data[0]))
  },
)

clusterTest(
  'changes that do not concern a data server reach it in batches, and users at once',
  { servers: 3, server: { voterCount: 1 } },
  async (it) => {
    const [home, busy, idle] = it.cluster.servers as [SimServer, SimServer, SimServer]
    await it.until('the data servers have joined', () => [busy, idle].every(isData))
    const client = connect(it, home)
    const indexAt = ({ running }: SimServer): number => running?.status().appliedIndex ?? 0
    const seen = new Set<number>()
    for (let n = 0; n < 30; n++) {
      await client.spaces.drain(idOf(busy), { undo: n % 2 === 1 })
      const index = indexAt(home)
      await it.simulation.sleep(100)
      assert.ok(indexAt(busy) >= index)
      seen.add(indexAt(idle))
    }
    assert.ok(seen.size >= 3 && seen.size <= 6, `${seen.size} updates in three seconds`)
    for (let n = 0; n < 5; n++) {
      await client.users.roles.add(`role-${n}`)
      const index = indexAt(home)
      await it.simulation.sleep(100)
      assert.ok(indexAt(idle) >= index)
    }
  },
)

clusterTest(
  'data servers that restart without any home server hand out a delayed job',
  { servers: 4, server: { voterCount: 1 } },
  async (it) => {
    const [home, ...data] = it.cluster.servers as [SimServer, SimServer, ...SimServer[]]
    await it.until('all can take replicas', () => it.cluster.ableServers() === it.cluster.servers.length)
    const operator = connect(it, home)
    await operator.spaces.drain(idOf(home))
    await operator.spaces.create('work')
    const jobs = () => connect(it, data[0], { timeoutMs: 30_000 }).space('work').queue('jobs', codecs.text)
    await jobs().push('later', { delayMs: 10_000 })
    const dueMs = it.simulation.nowMs + 10_000
    for (const server of it.cluster.servers) server.crash({ keepWrites: false, silent: false })
    for (const server of data) server.start()
    await it.until('they serve', () => data.every(isData))
    await jobs().take()
    assert.ok(it.simulation.nowMs >= dueMs - 100)
    home.start()
  },
)

clusterTest('the number of voters follows the operator, and never falls by itself', THREE_AND_TWO, async (it) => {
  const { servers } = it.cluster
  const { data } = await started(it)
  const client = connect(it, data[0])
  const reaches = async (count: number): Promise<void> => {
    await it.until(`${count} vote`, () => servers.filter(votes).length === count)
    await it.simulation.sleep(2_000)
    assert.equal(servers.filter(votes).length, count)
  }
  await assert.rejects(client.maintenance.setVoters(33), { code: 'invalid-request' })
  await client.maintenance.setVoters(5)
  // Every server's option still says 3.
  await reaches(5)
  const leader = await it.leader()
  const away = servers.find((server) => server !== leader && server !== data[0]) as SimServer
  away.crash()
  await it.simulation.sleep(1_000)
  await client.maintenance.setVoters(3)
  await reaches(3)
  away.start()
  await it.until('the absent server has lost its vote', () => away.running?.status().isLearner === true)
  await client.memberAdd({ peerUrls: ['http://N1:2379'] })
  it.cluster.join('N1')
  await reaches(4)
})

const HEALING = { ...THREE_AND_TWO, server: { ...THREE_AND_TWO.server, replaceAfterMs: 3_000 } }

clusterTest(
  'the vote of a server that stays away moves, and that server is the first choice next time',
  HEALING,
  async (it) => {
    const { cluster } = it
    const { home, data } = await started(it)
    const [first, second, third] = home as [SimServer, SimServer, SimServer]
    assert.equal(await it.put(first, 'key', 'value'), 'ok')
    first.crash()
    await it.simulation.sleep(2_500)
    assert.ok(data.every(isData))
    await it.until('a data server votes', () => data.some(votes))
    first.start()
    await it.until('the old voter is a learner', () => first.running?.status().isLearner === true)
    second.crash()
    await it.until('the old voter votes again', () => votes(first))
    await it.until('the joint configuration has ended', () => !cluster.facts.isBetween(memberId(idOf(first))))
    assert.equal(data.filter(isData).length, 1)
    third.crash()
    assert.equal(await it.put(first, 'key', 'other'), 'ok')
    assert.equal((await connect(it, first).memberList()).members.length, cluster.servers.length)
  },
)

clusterTest(
  'a data server finds the cluster after all home servers that it knew were removed',
  { ...THREE_AND_TWO, servers: 7 },
  async (it) => {
    const { servers } = it.cluster
    await it.until('the data servers have joined', () => servers.filter(isData).length === 4)
    const [absent, ...others] = servers.slice(3) as [SimServer, SimServer, ...SimServer[]]
    absent.crash()
    const client = connect(it, others[0])
    for (const [at, server] of servers.slice(0, 3).entries()) {
      await client.memberRemove(idOf(server))
      it.lose(server)
      await it.until('a data server has taken its place', () => others.filter(votes).length === at + 1)
    }
    await client.spaces.create('later')
    absent.start()
    await it.until('it knows a leader', () => absent.running?.status().leader !== undefined)
    assert.equal(await it.put(absent, 'key', 'value'), 'ok')
    await connect(it, absent).space('later').put('key', 'value')
  },
)

clusterTest('a data server leaves, or is replaced, only after its replicas have moved', THREE_AND_TWO, async (it) => {
  const { home, data } = await started(it)
  const client = connect(it, home[0] as SimServer)
  const holders = async (name: string): Promise<readonly string[]> =>
    (await client.spaces.list()).find((space) => space.name === name)?.replicas.map((copy) => copy.name) ?? []
  for (let n = 0; n < 5; n++) {
    await client.spaces.create(`only-${n}`, { replicas: 1 })
    await client.space(`only-${n}`).put('key', `${n}`)
  }
  const all = async (): Promise<readonly string[]> =>
    (await Promise.all([0, 1, 2, 3, 4].map(async (n) => holders(`only-${n}`)))).flat()
  assert.deepEqual((await all()).toSorted(), names(it.cluster.servers))
  await connect(it, data[0]).memberRemove(idOf(data[0]))
  const { member } = await client.memberAdd({ peerUrls: ['http://N1:2379'], replaces: idOf(data[1]) })
  assert.equal(member?.isData, true)
  const successor = it.cluster.join('N1')
  await it.until('both have left', () => data.every(({ removed }) => removed) && isData(successor))
  for (const server of data) it.lose(server)
  for (let n = 0; n < 5; n++) assert.deepEqual((await client.space(`only-${n}`).get('key'))?.value, utf8(`${n}`))
})

clusterTest(
  'votes spread to new zones, so that the first zone can be lost',
  { server: { voterCount: 3, zone: 'a' } },
  async (it) => {
    const { cluster } = it
    await it.leader()
    const others = ['b', 'c'].map((zone) => cluster.join(`N${zone}`, { zone }))
    await it.until('both zones vote', () => others.every(votes))
    await it.simulation.sleep(10_000)
    assert.deepEqual([it.count('home-group-heals', { step: 'seat' }), cluster.servers.filter(votes).length], [2, 3])
    for (const server of cluster.servers.slice(0, 3)) server.crash()
    assert.equal(await it.put(others[0] as SimServer, 'key', 'value'), 'ok')
  },
)

clusterTest('the replacement of a data server can be undone until the new one starts', THREE_AND_TWO, async (it) => {
  const { home, data } = await started(it)
  const client = connect(it, home[0] as SimServer)
  const [old, oldId] = [data[0], idOf(data[0])]
  const replace = async (url: string): Promise<bigint> =>
    (await client.memberAdd({ peerUrls: [url], replaces: oldId })).member?.id ?? 0n
  const mistyped = await replace('http://nowhere:2379')
  await assert.rejects(replace('http://N1:2379'), { code: 'member-exists' })
  await it.simulation.sleep(3_000)
  await client.memberRemove(mistyped)
  const { replicas } = await client.spaces.create('orders', { replicas: 5 })
  assert.deepEqual(replicas.map(({ name }) => name).toSorted(), names(it.cluster.servers))

  // The real replacement has the old server's name and address.
  old.member?.retire()
  const successor = await replace(`http://${old.address}`)
  old.member?.renew()
  await it.until('it serves', () => old.running?.memberId === successor)
  const ids = async (): Promise<readonly bigint[]> => (await client.memberList()).members.map(({ id }) => id)
  while ((await ids()).includes(oldId)) await it.simulation.sleep(500)
  assert.equal((await ids()).length, 5)
})

/** Announces `N1` and removes a follower, which leaves two voters. */
async function announceThenRemove(it: ClusterTest, removes = true): Promise<readonly SimServer[]> {
  const { home, data } = await started(it)
  const leader = await it.leader()
  const client = connect(it, leader)
  await it.simulation.sleep(2_000)
  await client.memberAdd({ peerUrls: ['http://N1:2379'] })
  if (removes) {
    const removed = home.find((server) => server !== leader) as SimServer
    await client.memberRemove(idOf(removed))
    it.lose(removed)
  } else await client.maintenance.setVoters(4)
  return data
}

clusterTest(
  'two voters wait a moment for an announced member',
  { servers: 5, server: { voterCount: 3 } },
  async (it) => {
    const data = await announceThenRemove(it)
    await it.simulation.sleep(3_000)
    const joined = it.cluster.join('N1')
    await it.until('it votes', () => votes(joined))
    assert.ok(data.every(isData))
  },
)

clusterTest('three voters wait a minute for an announced member', THREE_AND_TWO, async (it) => {
  const data = await announceThenRemove(it, false)
  await it.simulation.sleep(50_000)
  assert.ok(data.every(isData))
  await it.until('a data server votes', () => data.some(votes))
})

clusterTest('a lost voter is healed although its announced replacement never starts', HEALING, async (it) => {
  const { home, data } = await started(it)
  const leader = await it.leader()
  const lost = home.find((server) => server !== leader) as SimServer
  await it.simulation.sleep(2_000)
  lost.crash()
  it.lose(lost)
  await connect(it, leader).memberAdd({ peerUrls: ['http://N1:2379'], replaces: idOf(lost) })
  await it.until('a data server votes', () => data.some(votes), 120_000)
  const late = it.cluster.join('N1')
  await it.until('the late replacement votes', () => votes(late))
  const client = connect(it, leader)
  while ((await client.memberList()).members.some(({ id }) => id === idOf(lost))) await it.simulation.sleep(500)
})
