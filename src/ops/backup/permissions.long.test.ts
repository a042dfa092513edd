/** The permissions that a backup saves through a server that lags. */
import assert from 'node:assert/strict'
import { connectClient } from '../../client/index.ts'
import { clusterTest } from '../../cluster/member/scenario.testkit.ts'
import { saveAvailableSpace } from './formats/index.ts'

clusterTest(
  'a server without a quorum supplies no permissions, which may be stale, to a backup',
  { servers: 3 },
  async (it) => {
    await it.leader()
    const { world } = it.simulation.process('operator')
    const client = connectClient(world, { endpoints: it.cluster.endpoints.slice(0, 1) })
    await client.spaces.create('carts', { kind: 'available' })
    await client.space('carts', { kind: 'available' }).register('a').put('')
    const spaces = await client.spaces.list()
    for (const server of it.cluster.servers.slice(1)) server.crash()
    const backup = saveAvailableSpace(world, client, spaces.find(({ name }) => name === 'carts') ?? assert.fail())
    await assert.rejects(backup.next(), { code: 'no-leader' })
  },
)
