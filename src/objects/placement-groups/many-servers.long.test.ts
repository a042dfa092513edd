/** Repair in a cluster whose servers watch only their own placement groups. */
import assert from 'node:assert/strict'
import { clusterTest, contentOf, filesOf, until } from './sim-cluster.testkit.ts'

const OBJECTS = 10

clusterTest('on eight servers, a replica fetches the blobs that it missed', { servers: 8, seed: 1 }, async (b) => {
  const chunks = (): number => b.cluster.servers.flatMap(filesOf).length
  const put = async (at: number): Promise<void> => {
    const response = await b.ask(0, { method: 'PUT', path: `/photos/${at}`, body: contentOf(4_000, at) })
    assert.equal(response.status, 200)
  }
  await put(0)
  await b.simulation.sleep(3_000)
  b.simulation.partition('S1', 'S8')
  for (let at = 1; at < OBJECTS; at++) await put(at)
  await b.simulation.sleep(1_000)
  assert.ok(chunks() < 3 * OBJECTS, 'S8 has missed a blob')
  b.simulation.heal('S1', 'S8')
  await until(b, 'every blob has three replicas', () => chunks() === 3 * OBJECTS, 60_000)
})
