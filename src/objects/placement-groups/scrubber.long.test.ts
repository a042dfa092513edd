/** A scrub on demand, on simulated clusters. */
import assert from 'node:assert/strict'
import { scrubCluster } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { areEqual, clusterTest, contentOf, until } from './sim-cluster.testkit.ts'

clusterTest('a scrub on demand repairs damage, and reports what each server compared', { seed: 11 }, async (b) => {
  const [first, , third] = b.cluster.servers as readonly [SimServer, SimServer, SimServer]
  const scrub = async (): Promise<readonly string[]> => {
    const servers = await scrubCluster(b.simulation.process('client').world, { endpoints: [first.address] })
    return servers
      .map(({ isComplete, error, blobs, bytes, repaired, unrepaired }) =>
        isComplete ? `${blobs} blobs, ${bytes} bytes, ${repaired} repaired, ${unrepaired} not` : error,
      )
      .toSorted()
  }
  const damage = async ({ process }: SimServer): Promise<void> =>
    until(b, 'a damaged file', () => process.disk.damage('flip', 'data/files') !== undefined)
  for (const salt of [1, 2]) await b.ask(0, { method: 'PUT', path: `/photos/${salt}`, body: contentOf(40_000, salt) })
  await until(b, 'three replicas', () => areEqual(b))
  const intact = '2 blobs, 80000 bytes, 0 repaired, 0 not'

  await damage(third)
  assert.deepEqual(await scrub(), [intact, intact, '2 blobs, 80000 bytes, 1 repaired, 0 not'])
  assert.equal(third.process.disk.isDamaged, false)
  third.crash()
  assert.deepEqual(await scrub(), [intact, intact, 'it is unreachable'])
})
