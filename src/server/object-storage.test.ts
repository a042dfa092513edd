/** A cluster has no object metadata space until its first bucket or access key. */
import assert from 'node:assert/strict'
import { connectClient, connectObjectBackup, type Client } from '../client/index.ts'
import { clusterTest, type ClusterTest } from '../cluster/member/scenario.testkit.ts'
import type { SimServer } from '../lab/index.ts'
import { OBJECT_METADATA_SPACE } from '../protocol/wire/index.ts'

const clientAt = ({ simulation }: ClusterTest, { address }: SimServer): Client =>
  connectClient(simulation.process('application').world, { endpoints: [address], dialLeaders: false })

/** Returns the revision of a new backup pin, or 0 if there is nothing to pin. */
async function pinAt({ simulation }: ClusterTest, { address }: SimServer): Promise<number> {
  const backup = connectObjectBackup(simulation.process('backup').world, { endpoints: [address], timeoutMs: 30_000 })
  return backup.hold('a'.repeat(32), 'begin')
}

clusterTest('a cluster without object storage lists nothing, pins nothing, and stays without it', {}, async (it) => {
  const client = clientAt(it, await it.leader())
  await client.spaces.create('orders')
  assert.deepEqual(await client.buckets.list(), [])
  assert.deepEqual(await client.accessKeys.list(), [])
  await assert.rejects(client.buckets.makePublic('photos'), { message: /there is no such bucket/ })
  await assert.rejects(client.buckets.users('photos'), { message: /no such bucket/ })
  await assert.rejects(client.buckets.allow('photos', 'ann', 'read'), { message: /no such bucket/ })
  await assert.rejects(client.buckets.size('photos'), { message: /bucket does not exist/ })
  await client.buckets.delete('photos')
  await client.accessKeys.revoke('SK000000000000000000')
  await assert.rejects(client.spaces.resize(OBJECT_METADATA_SPACE, 3), { code: 'space-unknown' })
  assert.equal(await pinAt(it, await it.leader()), 0)
  assert.equal(it.cluster.catalogue().length, 1)
})

clusterTest('a server that has missed the first bucket does not tell a backup that there is none', {}, async (it) => {
  const leader = await it.leader()
  const [lagging, other] = await it.followers()
  assert.ok(lagging && other)
  await clientAt(it, lagging).spaces.create('orders')
  for (const { name } of [leader, other]) it.simulation.partition(lagging.name, name)
  await clientAt(it, leader).buckets.create('photos')
  await assert.rejects(pinAt(it, lagging), { code: 'no-leader' })
  for (const { name } of [leader, other]) it.simulation.heal(lagging.name, name)
  await it.leader()
  assert.notEqual(await pinAt(it, lagging), 0)
})
