/** A token reaches a server before the log entry that created its user. */
import assert from 'node:assert/strict'
import { utf8 } from '../../../platform/base/index.ts'
import { connectClient, type Client, type ClientOptions } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { clusterTest } from '../scenario.testkit.ts'

clusterTest('a lagging server accepts the token of a new user', { server: { bcryptCost: 4 } }, async (it) => {
  const [lagging = assert.fail('there is no follower')] = await it.followers()
  const leader = await it.leader()
  const connect = ({ address }: SimServer, more: Partial<ClientOptions>): Client =>
    connectClient(it.simulation.process('client').world, { endpoints: [address], ...more })
  const root = connect(leader, { auth: { username: 'root', password: 'secret' } })
  await root.users.add('root', 'secret')
  await root.users.grant('root', 'root')
  await root.users.enable()
  await root.spaces.create('carts', { kind: 'available' })
  await it.simulation.sleep(500)

  const undo = it.simulation.link(leader.name, lagging.name).impair({ addedMs: 300 })
  await root.users.add('ann', 'hers')
  await root.users.grant('ann', 'root')
  const ann = connect(lagging, { metadata: { token: await root.users.login('ann', 'hers') } })
  const visits = ann.space('carts', { kind: 'available' }).counter('visits')
  await Promise.all([ann.put(utf8('key'), utf8('value')), ann.memberList(), visits.add(1)])
  undo()
  assert.equal((await root.range({ key: utf8('key') })).kvs.length, 1)
  await root.users.disable()
  for (const client of [root, ann]) client.close()
})
