/** Preferred leader zones: after failures, and across regions. */
import assert from 'node:assert/strict'
import { SkeinError } from '../../platform/base/index.ts'
import { connectClient, type Client, type SpaceInfo } from '../../client/index.ts'
import { settleOn, type SimServer } from '../../lab/index.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

const clientOf = ({ simulation, cluster }: ClusterTest, name = 'operator'): Client =>
  connectClient(simulation.process(name).world, { endpoints: cluster.servers.map(({ address }) => address) })

/** Creates the space and waits until each joining server has a replica. */
async function createOrders({ simulation }: ClusterTest, client: Client, copies: number): Promise<void> {
  await client.spaces.create('orders', { replicas: copies })
  for (let waited = 0; waited < 300; waited++) {
    const orders = (await client.spaces.list()).find(({ name }) => name === 'orders')
    if (orders?.replicas.filter(({ state }) => state === undefined).length === copies) return
    await simulation.sleep(200)
  }
  assert.fail('the copies are not complete within a minute')
}

/** Waits until all running servers agree that one of these leads the space. */
async function untilLedBy(it: ClusterTest, client: Client, servers: readonly SimServer[]): Promise<SimServer> {
  for (let waited = 0; waited < 300; waited++) {
    const orders = (await client.spaces.list()).find(({ name }) => name === 'orders')
    const found = servers.find(({ up, running }) => up && running?.memberId === orders?.leader)
    if (found !== undefined) return found
    await it.simulation.sleep(200)
  }
  return assert.fail(`none of ${servers.map(({ name }) => name).join()} leads within a minute`)
}

const messageOf = async (call: Promise<unknown>): Promise<string> => {
  const error = await call.then(
    () => undefined,
    (reason: unknown) => reason,
  )
  return error instanceof SkeinError ? `${error.code}: ${error.message}` : 'no error'
}

const EU = { servers: 1, server: { zone: 'eu' } } as const

clusterTest('leadership returns to the preferred zone after each failure, in one transfer', EU, async (it) => {
  await it.leader()
  for (const [name, zone] of Object.entries({ S2: 'eu', S3: 'us', S4: 'us', S5: 'ap' })) it.cluster.join(name, { zone })
  const client = clientOf(it)
  await createOrders(it, client, 5)
  const copyMoves = it.count('copy-moves')
  const european = it.cluster.servers.slice(0, 2)
  const moves = (): number => it.count('leader-moves', { space: 'orders' })
  const restsAfter = async (most: number, before: number): Promise<void> => {
    await it.simulation.sleep(60_000)
    assert.ok(moves() - before <= most, `${moves() - before} moves`)
  }
  await client.spaces.lead('orders', 'eu')
  const first = await untilLedBy(it, client, european)
  await restsAfter(1, 0)

  const second = european.find((one) => one !== first) as SimServer
  let before = moves()
  first.crash()
  await untilLedBy(it, client, [second])
  await restsAfter(1, before)

  second.crash()
  await untilLedBy(it, client, it.cluster.servers.slice(2))
  before = moves()
  first.start()
  second.start()
  await untilLedBy(it, client, european)
  await restsAfter(1, before)
  assert.equal(it.count('copy-moves'), copyMoves)

  assert.match(
    await messageOf(client.spaces.lead('orders', 'mars')),
    /^invalid-request: .* no replica .* in ap, eu, us; /,
  )
  assert.match(await messageOf(client.spaces.lead('default', 'eu')), /^invalid-request: .*MoveLeader/)
  assert.match(await messageOf(client.spaces.lead('carts', 'eu')), /^space-unknown/)
  assert.equal((await client.spaces.lead('orders')).leadZone, undefined)
})

const VIRGINIA = { servers: 1, server: { zone: 'virginia', electionTimeoutMs: 1_000 } } as const

clusterTest('writes from the leader’s zone save the cross-region round trip', VIRGINIA, async (it) => {
  const places = ['virginia', 'ireland', 'oregon']
  settleOn('regions', it.simulation, ['S1', 'S2', 'S3'], places)
  await it.leader()
  for (const [i, zone] of ['ireland', 'oregon'].entries()) it.cluster.join(`S${i + 2}`, { zone })
  const client = clientOf(it)
  await createOrders(it, client, 3)
  const user = clientOf(it, 'ireland').space('orders')
  const writeMs = async (zone: string): Promise<number> => {
    await client.spaces.lead('orders', zone)
    await untilLedBy(it, client, it.cluster.servers.slice(places.indexOf(zone), places.indexOf(zone) + 1))
    // Warm up, so that the client finds the leader.
    for (let i = 0; i < 10; i++) await user.put('key', String(i))
    const fromMs = it.simulation.nowMs
    for (let i = 0; i < 20; i++) await user.put('key', String(i))
    return (it.simulation.nowMs - fromMs) / 20
  }
  const [far, near] = [await writeMs('oregon'), await writeMs('ireland')]
  // Round trips: 137 ms between Ireland and Oregon, 80 to 90 ms from either to Virginia.
  assert.ok(near < 110 && far - near > 110, `${near} ms instead of ${far} ms`)
})

clusterTest('a space returns to its leader zone after the only server there was drained', EU, async (it) => {
  await it.leader()
  for (const [name, zone] of Object.entries({ S2: 'us', S3: 'ap' })) it.cluster.join(name, { zone })
  const client = clientOf(it)
  await createOrders(it, client, 3)
  await client.spaces.lead('orders', 'eu')
  await client.spaces.resize('orders', 2)
  const { running } = await untilLedBy(it, client, it.cluster.servers.slice(0, 1))
  await client.spaces.drain(running?.memberId ?? 0n)
  const isOutside = ({ name, replicas }: SpaceInfo): boolean =>
    name === 'orders' && replicas.every(({ zone }) => zone !== 'eu')
  await it.simulation.sleep(30_000)
  assert.ok((await client.spaces.list()).some(isOutside))
  await client.spaces.drain(running?.memberId ?? 0n, { undo: true })
  await untilLedBy(it, client, it.cluster.servers.slice(0, 1))
})
