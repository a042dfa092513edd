/** Preferred leaders and the load balancer, in a simulated cluster. */
import assert from 'node:assert/strict'
import type { MemberId } from '../../../platform/base/index.ts'
import { connectClient } from '../../../client/index.ts'
import { connectLoadClient, loadServerOptions, offerLoad } from '../../../lab/index.ts'
import { clusterTest, type ClusterTest } from '../../member/scenario.testkit.ts'
import { clientOf } from '../available-replicas.testkit.ts'

clusterTest('a leader that an operator has chosen replaces the preferred one', { servers: 3 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  for (const name of ['a', 'b']) await client.spaces.create(name)
  const leaders = async (): Promise<readonly (bigint | undefined)[]> =>
    (await client.spaces.list()).slice(1).map(({ leader }) => leader)
  const transfer = async (at: number, to: bigint | undefined): Promise<void> => {
    const from = (await leaders())[at]
    const { address } = it.cluster.servers.find(({ running }) => running?.memberId === from) ?? assert.fail()
    const direct = connectClient(it.simulation.process('operator').world, { endpoints: [address] })
    await direct.space(at === 0 ? 'a' : 'b').moveLeader(to as MemberId)
    direct.close()
    await it.simulation.sleep(5_000)
  }
  await it.simulation.sleep(3_000)
  await transfer(0, (await leaders())[1])
  const balanced = await leaders()
  assert.notEqual(balanced[0], balanced[1])
  const { fields } = it.logged.find(({ event }) => event === 'leader-moves') ?? assert.fail()
  assert.equal(fields?.['why'], 'preferred')
  const at = fields?.['space'] === 'a' ? 0 : 1
  const third = it.cluster.servers.map(({ running }) => running?.memberId).find((id) => !balanced.includes(id))
  await transfer(at, third)
  assert.deepEqual(await leaders(), balanced.with(at, third))
})

/** Offers the load of three servers to one shard until a split and a move, or for `forMs`. Returns the steps. */
async function stepsUnder(it: ClusterTest, hotShare: number, forMs: number): Promise<readonly unknown[]> {
  const { simulation, cluster } = it
  const client = connectLoadClient(simulation, cluster, 'load')
  await simulation.sleep(10_000)
  await client.spaces.createSharded('users')
  const steps = (): readonly unknown[] =>
    it.logged.filter(({ event }) => event === 'load-step').map(({ fields }) => fields?.['step'])
  const endMs = simulation.nowMs + forMs
  const isRunning = (): boolean =>
    simulation.nowMs < endMs && !(steps().includes('split') && steps().includes('replica'))
  const load = offerLoad({ simulation, client, space: 'users', servers: () => 3, hotShare, isRunning })
  await load.ended
  assert.deepEqual([load.failures, load.problems, await load.findLost()], [[], [], []])
  client.close()
  return steps()
}

const LOADED = { servers: 5, server: loadServerOptions(0.1) }

clusterTest('a hot shard is split, and its halves move', LOADED, async (it) => {
  const steps = await stepsUnder(it, 0, 120_000)
  assert.ok(steps.includes('split') && steps.includes('replica'), steps.join())
  const events = it.cluster.leader()?.running?.historyView().events ?? []
  assert.ok(events.some(({ type }) => type === 'relieved'))
})

clusterTest('a shard whose load is on one partition key is not split', LOADED, async (it) => {
  assert.ok(!(await stepsUnder(it, 0.95, 15_000)).includes('split'))
})
