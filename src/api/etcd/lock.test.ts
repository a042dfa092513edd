/** The Lock service waits with an internal watch, whose revision is compacted when the server installs a snapshot. */
import assert from 'node:assert/strict'
import { utf8 } from '../../platform/base/index.ts'
import { connectClient } from '../../client/index.ts'
import { createServerConnection } from '../../client/rpc/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { LOCK_REQUEST } from '../../protocol/etcd/index.ts'
import { clusterTest } from '../../cluster/member/scenario.testkit.ts'

clusterTest(
  'a waiter of the Lock service keeps its place when its server installs a compacted snapshot',
  {},
  async (it) => {
    const { simulation, cluster } = it
    const leader = await it.leader()
    const [follower] = (await it.followers()) as [SimServer]
    const { world } = simulation.process('client')
    const client = connectClient(world, { endpoints: [leader.address] })
    const connection = createServerConnection(world, follower.address, undefined, 1_000)
    const statuses = new Map<string, number>()
    const holdAndQueue = async (name: string) => {
      const held = await client.lock(name, { ttlSeconds: 600 })
      const message = LOCK_REQUEST.encode({ name: utf8(name), lease: 0n })
      const deadlineMs = world.clock.monotonicMs() + 60_000
      connection.call({ path: '/v3lockpb.Lock/Lock', metadata: () => new Map(), message, deadlineMs }, ({ status }) =>
        statuses.set(name, status.code),
      )
      return held
    }
    const [kept, released] = [await holdAndQueue('kept'), await holdAndQueue('released')]
    await simulation.sleep(500)

    const others = cluster.servers.filter((server) => server !== follower)
    for (const { name } of others) simulation.partition(follower.name, name, { mode: 'reset' })
    await released.release()
    for (let round = 0; round < 4; round++) {
      await it.fill(leader, 60)
      await simulation.sleep(600)
    }
    await it.compact(leader)
    assert.equal(statuses.size, 0)
    for (const { name } of others) simulation.heal(follower.name, name)
    await it.until('it has the snapshot', () => it.count('snapshot-sent', { success: true }) === 1)
    await simulation.sleep(2_000)
    assert.deepEqual([...statuses], [['released', GRPC_STATUS.ok]])

    await kept.release()
    await it.until('the other waiter is answered', () => statuses.has('kept'))
    assert.equal(statuses.get('kept'), GRPC_STATUS.ok)
    connection.close()
    client.close()
  },
)
