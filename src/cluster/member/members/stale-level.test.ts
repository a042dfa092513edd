/** A lagging server must not take its own metadata for the cluster's: clients treat most refusals as final. */
import assert from 'node:assert/strict'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { connectClient } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'
import { isolate } from '../../spaces/available-replicas.testkit.ts'

const connect = (it: ClusterTest, { address }: SimServer) =>
  connectClient(it.simulation.process('app').world, { endpoints: [address] })

clusterTest(
  'a partitioned server refuses nothing finally that it has missed',
  { server: { beginsAsOlder: true } },
  async (it) => {
    const client = connect(it, await it.leader())
    const [lagging = assert.fail()] = await it.followers()
    const stale = connect(it, lagging)
    await client.spaces.createSharded('users')
    await stale.space('users', { kind: 'sharded' }).put('ann/name', 'Ann')
    const heal = isolate(it, lagging.name)
    await client.maintenance.finishUpgrade()
    await client.spaces.split('users', 'm/', { timeoutMs: 30_000 })
    await it.simulation.sleep(5_000)
    const watch = client.space('users', { kind: 'sharded' }).watch({ prefix: '' })
    await watch.started
    const after = watch.token ?? assert.fail()
    assert.equal(after.split(',').length, 3, 'the token names both shards')
    const { member } = await client.memberAdd({ peerUrls: ['http://N1:2379'], isLearner: true })

    const resumed = stale.space('users', { kind: 'sharded' }).watch({ prefix: '', after })
    const calls: readonly (() => Promise<unknown>)[] = [
      async () => stale.queue('ledger').push(1, { group: 'account', id: 'entry' }),
      async () => stale.queue('ledger').configure({ concurrency: 1 }),
      async () => stale.maintenance.setVoters(3),
      async () => stale.spaces.drain(member?.id),
    ]
    for (const call of calls) assert.equal(await codeOf(call()), 'no-leader', String(call))
    // Longer than the client refetches a shard map that lacks a shard of its token.
    await it.simulation.sleep(30_000)
    heal()
    await resumed.started
    for (const call of calls) await call()
    for (const each of [client, stale]) each.close()
  },
)
