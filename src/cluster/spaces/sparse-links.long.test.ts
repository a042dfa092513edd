/** Data servers that link only to one home server and their partners. */
import assert from 'node:assert/strict'
import { connectClient, httpGetText, type Client } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { EVENT_HISTORY_PATH } from '../../protocol/wire/index.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

const ONE_AND_FIVE = {
  servers: 6,
  server: { voterCount: 1, electionTimeoutMs: 300, tuning: { fullMeshServers: 0 } },
} as const

const connect = ({ simulation }: ClusterTest, { address }: SimServer): Client =>
  connectClient(simulation.process('client').world, { endpoints: [address], timeoutMs: 10_000 })

/** The names of the servers to which this one has a link, by its log. */
function linksOf({ logged }: ClusterTest, server: SimServer): string {
  const up = new Set<unknown>()
  for (const { process, event, fields } of logged) {
    if (process !== server.name || fields?.['lane'] !== 'control') continue
    if (event === 'peer-up') up.add(fields['peer'])
    if (event === 'peer-down') up.delete(fields['peer'])
  }
  return [...up].map(String).sort().join()
}

/** Creates the space `orders` on three data servers. Returns them, and the two others. */
async function withOrders(it: ClusterTest) {
  const [home, ...data] = it.cluster.servers as [SimServer, ...SimServer[]]
  await it.until('all can take replicas', () => it.cluster.ableServers() === it.cluster.servers.length)
  const operator = connect(it, home)
  await operator.spaces.drain(home.running?.memberId ?? 0n)
  const { replicas } = await operator.spaces.create('orders')
  await operator.space('orders').put('a', '1')
  const holds = ({ name }: SimServer): boolean => replicas.some((copy) => copy.name === name)
  const [holders, others] = [data.filter(holds), data.filter((one) => !holds(one))]
  return {
    home,
    operator,
    holders: holders as [SimServer, SimServer, SimServer],
    others: others as [SimServer, SimServer],
  }
}

const namesOf = (...servers: SimServer[]): string =>
  servers
    .map(({ name }) => name)
    .sort()
    .join()

clusterTest('links follow a replica that moves, and leave no events', ONE_AND_FIVE, async (it) => {
  const { home, operator, holders, others } = await withOrders(it)
  const [[old, one, other], [next, bystander]] = [holders, others]
  assert.deepEqual([linksOf(it, old), linksOf(it, next)], [namesOf(home, one, other), home.name])
  await operator.spaces.move('orders', old.running?.memberId ?? 0n, next.running?.memberId ?? 0n)
  await it.until('the old links have closed', () => linksOf(it, old) === home.name)
  await it.simulation.sleep(2_000)
  assert.deepEqual(
    [old, next, one, bystander].map((server) => linksOf(it, server)),
    [home.name, namesOf(home, one, other), namesOf(home, next, other), home.name],
  )
  const history = await httpGetText(it.simulation.process('client').world, {
    address: home.address,
    path: EVENT_HISTORY_PATH,
    tls: undefined,
    timeoutMs: 1_000,
    maxBytes: 1_000_000,
  })
  assert.doesNotMatch(history ?? assert.fail('it answers'), /"away"/)
})

clusterTest('a server without links to a space knows its leader and its absent replicas', ONE_AND_FIVE, async (it) => {
  const { holders, others } = await withOrders(it)
  const far = connect(it, others[0])
  const view = async (): Promise<{ leader: string | undefined; away: string[] }> => {
    await it.simulation.sleep(2_000)
    const { leader, replicas = [] } = { ...(await far.spaces.list()).find(({ name }) => name === 'orders') }
    const away = replicas.flatMap(({ name, isAway }) => (isAway === true ? [name] : []))
    return { leader: replicas.find(({ memberId }) => memberId === leader)?.name, away }
  }
  const before = await view()
  assert.deepEqual(before.away, [])
  const lost = holders.find(({ name }) => name === before.leader) ?? assert.fail('it knows the leader')
  lost.crash({ silent: false })
  const after = await view()
  assert.deepEqual(after.away, [lost.name])
  assert.ok(after.leader !== undefined && after.leader !== lost.name)
})

clusterTest('without a home server, replicas with different catalogues link and elect', ONE_AND_FIVE, async (it) => {
  const { home, operator, holders, others } = await withOrders(it)
  const [next, bystander] = others
  // The leader carries out the move, so it needs the current catalogue.
  const leader = (await operator.spaces.list()).at(-1)?.leader
  const lost = holders.find(({ running }) => running?.memberId === leader) ?? assert.fail('it has a leader')
  const [old, stale] = holders.filter((one) => one !== lost) as [SimServer, SimServer]
  it.simulation.partition(stale.name, home.name)
  await operator.spaces.move('orders', old.running?.memberId ?? 0n, next.running?.memberId ?? 0n)
  await it.until('the replica has moved', () => it.count('copy-leaves') === 1)
  await it.simulation.sleep(1_000)
  for (const server of [home, old, lost, stale, next]) server.crash({ keepWrites: true, silent: false })
  for (const server of [stale, next]) server.start()
  await it.simulation.sleep(3_000)
  await connect(it, bystander).space('orders').put('a', '2')
  assert.equal(linksOf(it, stale).includes(next.name), true)
})

clusterTest('calls are forwarded past replicas that have fallen silent', ONE_AND_FIVE, async (it) => {
  const { operator, others } = await withOrders(it)
  const { replicas } = await operator.spaces.create('carts', { kind: 'available', replicas: 3 })
  const holders = replicas.map(({ name }) => name)
  const relay = [...others, ...it.cluster.servers.slice(1)].find(({ name }) => !holders.includes(name))
  assert.ok(relay !== undefined)
  const client = connectClient(it.simulation.process('client').world, { endpoints: [relay.address], timeoutMs: 1_000 })
  const note = client.space('carts', { kind: 'available' }).register('note')
  const writes = async (): Promise<boolean> =>
    note.put('x').then(
      () => true,
      () => false,
    )
  while (!(await writes())) await it.simulation.sleep(100)

  // Whichever replica the relay prefers, one of the rounds cuts it off without closing the connection.
  for (const reachable of holders) {
    const silent = holders.filter((name) => name !== reachable)
    for (const name of silent) it.simulation.partition(relay.name, name)
    for (const _ of holders) await writes()
    assert.deepEqual([await writes(), await writes(), await writes()], [true, true, true], reachable)
    for (const name of silent) it.simulation.heal(relay.name, name)
  }
})
