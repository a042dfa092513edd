/** Tests how peers report a server that has rebooted. */
import assert from 'node:assert/strict'
import { connectClient } from '../../client/index.ts'
import { areEqual, contentOf, clusterTest, until } from './sim-cluster.testkit.ts'

clusterTest('a server that is back after a power loss is not reported as unreachable', { seed: 1 }, async (b) => {
  const { simulation, cluster } = b
  await b.ask(0, { method: 'PUT', path: '/photos/a', body: contentOf(2_000, 1) })
  await until(b, 'three copies', () => areEqual(b))
  const [asked, other] = cluster.servers.filter((server) => server !== cluster.leader())
  assert.ok(asked !== undefined && other !== undefined)
  const client = connectClient(simulation.process('operator').world, { endpoints: [asked.address] })
  const away = async (): Promise<number> => (await client.buckets.check()).servers.filter(({ isAway }) => isAway).length
  assert.equal(await away(), 0)
  other.crash({ silent: true })
  other.start()
  await simulation.sleep(10_000)
  assert.equal(await away(), 0)
  client.close()
})
