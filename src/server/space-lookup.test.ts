import assert from 'node:assert/strict'
import { connectClient } from '../client/index.ts'
import { clusterTest } from '../cluster/member/scenario.testkit.ts'
import { OBJECT_METADATA_SPACE } from '../protocol/wire/index.ts'

clusterTest(
  'a server whose token expires in transit does not report that there are no buckets',
  { servers: 4 },
  async (it) => {
    const { simulation, cluster } = it
    const connect = (address: string) =>
      connectClient(simulation.process('application').world, { endpoints: [address], timeoutMs: 30_000 })
    await connect((await it.leader()).address).buckets.create('photos')
    await simulation.sleep(1_000)
    const hosts = it.logged.filter(
      ({ event, fields }) => event === 'copy-serves' && fields?.['space'] === OBJECT_METADATA_SPACE,
    )
    const forwarder = cluster.servers.find(({ name }) => hosts.every(({ process }) => process !== name))
    assert.ok(forwarder)
    const client = connect(forwarder.address)
    const buckets = await client.buckets.list()
    assert.equal(buckets.length, 1)

    // The call reads from the home group before it takes a token.
    const home = await it.leader()
    const links = hosts
      .filter(({ process }) => process !== home.name)
      .map(({ process }) => simulation.link(forwarder.name, process))
    for (const link of links) link.block()
    let isInTransit = true
    const listing = client.buckets.list().finally(() => (isInTransit = false))
    await simulation.sleep(50)
    for (const { process } of cluster.servers) process.clock.jumpWall(3_600_000)
    await simulation.sleep(1_500)
    assert.ok(isInTransit)
    for (const link of links) link.heal()
    assert.deepEqual(await listing, buckets)
    await assert.rejects(client.space(OBJECT_METADATA_SPACE).get('b/photos'), { code: 'space-unknown' })
  },
)
