/** The order in which forwarded calls try servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cartsAt, clientOf, isolate } from '../cluster/spaces/available-replicas.testkit.ts'
import { clusterTest } from '../cluster/member/scenario.testkit.ts'
import { trackUnresponsiveServers } from './unresponsive-servers.ts'

test('an ejected server ranks between a healthy one and one that is down', () => {
  const connection = { resetHandshake() {}, ensureHandshake() {} }
  const pool = { borrow: () => ({ connection, release() {} }) }
  const servers = trackUnresponsiveServers({ monotonicMs: () => 0 } as never, pool as never, (one) => one === 'down')
  servers.observe('ejected', false)
  assert.deepEqual(servers.rank(['down', 'ejected', 'healthy']), ['healthy', 'ejected', 'down'])
})

clusterTest('a server that failed a call long ago is tried before one that is down now', {}, async (it) => {
  await it.leader()
  const { replicas } = await clientOf(it).spaces.create('carts', { kind: 'available', replicas: 2 })
  const holders = replicas.map(({ name }) => name)
  const forwarder = it.cluster.servers.find(({ name }) => !holders.includes(name))?.name ?? assert.fail()
  const visits = cartsAt(it, forwarder).counter('visits')
  const add = async (): Promise<boolean> =>
    visits.add(1, { timeoutMs: 1_000 }).then(
      () => true,
      () => false,
    )
  await it.simulation.sleep(1_000)
  assert.ok(await add())
  // The forwarder prefers one of the two, so one of these rounds ejects it.
  for (const [ejected = '', down = ''] of [holders, holders.toReversed()]) {
    it.simulation.partition(forwarder, ejected)
    await add()
    await it.simulation.sleep(500)
    it.simulation.heal(forwarder, ejected)
    const heal = isolate(it, down)
    await it.simulation.sleep(6_000)
    assert.ok(await add(), `${forwarder} reaches ${ejected}`)
    heal()
    await it.simulation.sleep(6_000)
  }
})
