/** Deleting packed objects frees disks that refuse uploads. */
import assert from 'node:assert/strict'
import { areEqual, clusterTest, contentOf, filesOf, until } from './sim-cluster.testkit.ts'

const OPTIONS = { seed: 3, servers: 2, packFromBytes: 0, packBytes: 4_096 }

clusterTest('deleting a few packed objects frees full disks', OPTIONS, async (b) => {
  const { servers } = b.cluster
  const hasPacks = (count: number): boolean =>
    areEqual(b) && servers.every((server) => filesOf(server).length === count)
  const numbers = Array.from({ length: 16 }, (_, number) => number)
  for (const number of numbers)
    await b.ask(0, { method: 'PUT', path: `/photos/${number}`, body: contentOf(1_024, number) })
  await until(b, 'four packs', () => hasPacks(4) && b.events.includes('packs-swept'))

  // Other programs leave 4 % of each disk, and the reserve is 5 %.
  for (const { process } of servers)
    Object.defineProperty(process.disk, 'usedBytes', { get: () => 960_000_000 }).capacityBytes = 1_000_000_000
  assert.equal((await b.ask(0, { method: 'PUT', path: '/photos/large', body: contentOf(9_000, 0) })).status, 507)
  for (const number of numbers) if (number % 4 > 0) await b.ask(0, { method: 'DELETE', path: `/photos/${number}` })
  await until(b, 'one pack', () => hasPacks(1), 1_000_000)
  for (const number of [0, 4, 8, 12])
    assert.deepEqual((await b.ask(1, { method: 'GET', path: `/photos/${number}` })).body, contentOf(1_024, number))
})
