/** With sparse links: who counts as away, what the marks say, and what is repaired. */
import assert from 'node:assert/strict'
import { connectClient } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

const REPLACE_AFTER_MS = 4_000
const THREE_AND_FIVE = {
  servers: 8,
  server: { voterCount: 3, electionTimeoutMs: 300, replaceAfterMs: REPLACE_AFTER_MS, tuning: { fullMeshServers: 0 } },
} as const
/** Longer than links outlast their need. */
const SETTLE_MS = 12_000

/** Creates the space `orders` on three data servers, and waits until only the needed links are left. */
async function withOrders(it: ClusterTest) {
  const [homes, data] = [it.cluster.servers.slice(0, 3), it.cluster.servers.slice(3)]
  await it.until('all can take replicas', () => it.cluster.ableServers() === it.cluster.servers.length)
  const connect = (...servers: SimServer[]) =>
    connectClient(it.simulation.process('client').world, { endpoints: servers.map(({ address }) => address) })
  const operator = connect(...homes)
  for (const home of homes) await operator.spaces.drain(home.running?.memberId ?? 0n)
  const holdersOf = async (space: string): Promise<string[]> =>
    ((await operator.spaces.list()).find(({ name }) => name === space)?.replicas ?? []).map(({ name }) => name).sort()
  await operator.spaces.create('orders')
  await operator.space('orders').put('a', '1')
  const names = await holdersOf('orders')
  await it.simulation.sleep(SETTLE_MS)
  return {
    homes,
    operator,
    connect,
    holdersOf,
    names,
    holders: data.filter(({ name }) => names.includes(name)) as [SimServer, SimServer, SimServer],
    others: data.filter(({ name }) => !names.includes(name)) as [SimServer, SimServer],
  }
}

const silentAt = ({ running }: SimServer): readonly string[] => running?.historyView().silent ?? assert.fail('it runs')

clusterTest('every server learns that a data server is away, and the leader repairs it', THREE_AND_FIVE, async (it) => {
  const { homes, holders, others, holdersOf } = await withOrders(it)
  const [lost] = holders
  lost.crash({ silent: false })
  await it.simulation.sleep(REPLACE_AFTER_MS - 1_000)
  for (const server of [...homes, ...others]) assert.deepEqual(silentAt(server), [lost.name], server.name)
  await it.simulation.sleep(REPLACE_AFTER_MS)
  assert.ok(!(await holdersOf('orders')).includes(lost.name))
  lost.start()
  await it.simulation.sleep(3_000)
  assert.deepEqual(silentAt(others[0]), [])
  const leader = it.cluster.leader()?.name
  for (const home of homes) {
    const { events = [] } = { ...home.running?.historyView() }
    const about = events.filter((event) => 'server' in event && event.server === lost.name)
    assert.deepEqual(
      about.map(({ type, by }) => [type, by]),
      [
        ['away', leader],
        ['back', leader],
      ],
    )
    assert.equal(events.filter(({ type, by }) => type === 'started' && by === lost.name).length, 2)
  }
  assert.deepEqual(new Set(lost.running?.historyView().events.map(({ by }) => by)), new Set([lost.name]))
})

clusterTest(
  'a server that only partners reach keeps its replicas, and gets no new ones',
  THREE_AND_FIVE,
  async (it) => {
    const { homes, operator, holders, names, holdersOf } = await withOrders(it)
    const [isolated] = holders
    for (const home of homes) it.simulation.partition(home.name, isolated.name)
    await it.simulation.sleep(4 * REPLACE_AFTER_MS)
    assert.deepEqual(await holdersOf('orders'), names)
    await operator.spaces.create('invoices', { replicas: 4 })
    assert.ok(!(await holdersOf('invoices')).includes(isolated.name))
  },
)

clusterTest('a night with all servers stopped starts no repair', THREE_AND_FIVE, async (it) => {
  const { holders, others, names, holdersOf } = await withOrders(it)
  const [late] = holders
  late.crash({ silent: false })
  await it.until('it is marked', () => silentAt(others[0]).includes(late.name))
  for (const server of it.cluster.servers) server.crash({ keepWrites: true, silent: false })
  for (const { process } of it.cluster.servers) process.clock.leap(8 * 3_600_000)
  for (const server of it.cluster.servers) if (server !== late) server.start()
  await it.simulation.sleep(REPLACE_AFTER_MS - 1_000)
  late.start()
  await it.simulation.sleep(2 * REPLACE_AFTER_MS)
  assert.deepEqual(await holdersOf('orders'), names)
})

clusterTest('without a home majority marks freeze, and a group still fails over', THREE_AND_FIVE, async (it) => {
  const { homes, operator, connect, holders, others } = await withOrders(it)
  const leader = (await operator.spaces.list()).at(-1)?.leader
  const lost = holders.find(({ running }) => running?.memberId === leader) ?? assert.fail('it has a leader')
  for (const home of homes.slice(1)) home.crash({ silent: false })
  await it.simulation.sleep(2_000)
  lost.crash({ silent: false })
  await it.simulation.sleep(2 * REPLACE_AFTER_MS)
  assert.ok(!silentAt(others[0]).includes(lost.name))
  await connect(others[0]).space('orders').put('a', '2')
  for (const home of homes) home.start()
  await it.until('it is marked', () => silentAt(others[0]).includes(lost.name))
})

clusterTest('a data server with one home server knows the median clock of the voters', THREE_AND_FIVE, async (it) => {
  const { homes, others } = await withOrders(it)
  for (const { process } of homes) process.clock.jumpWall(60_000)
  await it.simulation.sleep(25_000)
  const [home, data] = [homes[0], others[0]].map((server) => server?.running?.historyView().nowMs ?? Number.NaN)
  assert.ok(Math.abs((home ?? 0) - (data ?? 0)) < 1_000, `${home} and ${data}`)
})

clusterTest(
  'a home server and two data servers are lost at once, and all is led and repaired',
  THREE_AND_FIVE,
  async (it) => {
    const { connect, holders, others, holdersOf } = await withOrders(it)
    const [first, ...kept] = holders
    const feederOf = ({ name }: SimServer): unknown => {
      const links = it.logged.filter(({ process, fields }) => process === name && fields?.['lane'] === 'control')
      const last = new Map(links.map(({ event, fields }) => [fields?.['peer'], event]))
      const up = ['S1', 'S2', 'S3'].filter((home) => last.get(home) === 'peer-up')
      assert.equal(up.length, 1, `${name} is linked to one home server`)
      return up[0]
    }
    const home = it.cluster.servers.find(({ name }) => name === feederOf(others[1])) ?? assert.fail('it is fed')
    for (const server of [home, first, others[0]]) server.crash({ silent: true })
    await connect(others[1]).put('b', '1', { timeoutMs: 6_000 })
    await connect(others[1]).space('orders').put('a', '2', { timeoutMs: 6_000 })
    await it.simulation.sleep(3 * REPLACE_AFTER_MS)
    assert.deepEqual(await holdersOf('orders'), [...kept, others[1]].map(({ name }) => name).sort())
  },
)

clusterTest(
  'a lost voter turns one data server into a home server, and no isolated one',
  THREE_AND_FIVE,
  async (it) => {
    const { homes, holders, others } = await withOrders(it)
    const data = [...holders, ...others]
    // The healer prefers the lowest id.
    const idOf = ({ member }: SimServer): bigint => member?.id ?? 0n
    const isolated = holders.reduce((a, b) => (idOf(a) < idOf(b) ? a : b))
    for (const home of homes) {
      it.simulation.partition(home.name, isolated.name)
      home.crash({ keepWrites: true, silent: false })
    }
    for (const home of homes.slice(1)) home.start()
    // Not `it.leader`: the isolated server cannot learn of a new leader.
    await it.until('a home server leads', () => it.cluster.leader() !== undefined)
    const leader = it.cluster.leader() as SimServer
    const candidates = data.filter((server) => server !== isolated)
    const knowsLeader = ({ running }: SimServer): boolean => running?.status().leader === leader.running?.memberId
    await it.until('the others know it', () => [...homes.slice(1), ...candidates].every(knowsLeader))
    // The leader has no link to the server that it enlists, and gets one only after its next step.
    for (const { name } of candidates) it.simulation.partition(leader.name, name)
    await it.until('a server is enlisted', () => it.count('home-group-heals', { step: 'enlist' }) > 0)
    await it.simulation.sleep(400)
    for (const { name } of candidates) it.simulation.heal(leader.name, name)
    await it.until('the vote has moved', () => it.count('home-group-heals', { step: 'seat' }) === 1)
    assert.equal(it.count('home-group-heals', { step: 'enlist' }), 1)
    assert.equal(data.filter(({ running }) => running?.status().role !== 'data').length, 1)
  },
)
