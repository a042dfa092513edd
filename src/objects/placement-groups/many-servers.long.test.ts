/** Repair in a cluster whose servers watch only their own placement groups. */
import assert from 'node:assert/strict'
import { clusterTest, contentOf, filesOf, until } from './sim-cluster.testkit.ts'

const OBJECTS = 20

clusterTest('on eight servers, a replica fetches the blobs that it missed', { servers: 8, seed: 1 }, async (b) => {
  const chunks = (): number => b.cluster.servers.flatMap(filesOf).length
  const put = async (at: number): Promise<void> => {
    const response = await b.ask(0, { method: 'PUT', path: `/photos/${at}`, body: contentOf(4_000, at) })
    assert.equal(response.status, 200)
  }
  await put(0)
  await b.simulation.sleep(3_000)
  const onS8 = (): number => b.cluster.servers.slice(-1).flatMap(filesOf).length
  const before = onS8()
  // S1 receives the uploads, so S8 can get a blob only by repair.
  b.simulation.partition('S1', 'S8')
  for (let at = 1; at < OBJECTS; at++) await put(at)
  await until(b, 'every blob has three replicas', () => chunks() === 3 * OBJECTS, 60_000)
  assert.ok(onS8() > before, 'S8 is a replica of a new blob')
})
