/** A replica counts in `bucket verify` only while its server has no evidence against it. */
import assert from 'node:assert/strict'
import { connectClient, type BucketCheck } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { areEqual, clusterTest, contentOf, until, type Harness } from './sim-cluster.testkit.ts'

/** Stores an object of three chunks, and changes one of them on the first server while that is down. */
async function damage(b: Harness, number: number, change: (file: Uint8Array) => Uint8Array): Promise<() => boolean> {
  await b.ask(0, { method: 'PUT', path: '/photos/cat', body: contentOf(40_000, 1) })
  await until(b, 'all servers have it', () => areEqual(b))
  const server = b.cluster.servers[0] as SimServer
  const { process } = server
  server.crash({ keepWrites: true, silent: false })
  process.restart()
  const isChunk = ({ path }: { readonly path: string }): boolean =>
    path.includes('/files/') && path.endsWith(`-${number}`)
  const { path } = process.disk.files().find(isChunk) ?? assert.fail()
  const intact = process.disk.peek(path)?.slice() ?? assert.fail()
  await b.simulation.call((done) => process.world.disk.replace(path, [change(intact)], done))
  process.crash({ keepWrites: true, silent: false })
  server.start()
  await until(b, 'it runs', () => server.running?.status().leader !== undefined)
  return () => process.disk.peek(path)?.join() === intact.join()
}

/** The first check in which no server has work left. */
async function settledCheck({ simulation, cluster }: Harness): Promise<BucketCheck> {
  const client = connectClient(simulation.process('operator').world, {
    endpoints: cluster.endpoints,
    timeoutMs: 30_000,
  })
  for (const endMs = simulation.nowMs + 120_000; simulation.nowMs < endMs; await simulation.sleep(500)) {
    const check = await client.buckets.check()
    if (check.servers.every(({ isAway, late, unchecked }) => !isAway && late + unchecked === 0)) return check
  }
  return assert.fail('the replicas do not settle')
}

clusterTest('a truncated last replica is reported before any read', { servers: 1, seed: 1 }, async (b) => {
  await damage(b, 2, (file) => file.slice(0, -1))
  assert.deepEqual(
    (await settledCheck(b)).files.map(({ key }) => key),
    ['cat'],
  )
})

clusterTest('a truncated replica counts only once it is repaired', { seed: 2 }, async (b) => {
  const isRepaired = await damage(b, 1, (file) => file.slice(0, 0))
  assert.deepEqual((await settledCheck(b)).files, [])
  assert.ok(isRepaired())
  assert.equal(b.events.filter((event) => event === 'files-lost').length, 0)
})

clusterTest('corruption that could not be repaired at once is not forgotten', { seed: 3 }, async (b) => {
  const isRepaired = await damage(b, 0, (file) => file.map((byte, at) => (at === 9 ? byte ^ 1 : byte)))
  await settledCheck(b)
  const { disk } = (b.cluster.servers[0] as SimServer).process
  disk.fault = (_operation, path) => (path.includes('/files/') && path.endsWith('.new') ? 'disk-full' : undefined)
  await b.ask(0, { method: 'GET', path: '/photos/cat' })
  await until(b, 'its repair has failed', () => b.events.includes('files-damaged'))
  await b.simulation.sleep(1_000)
  assert.ok(!isRepaired())
  disk.fault = undefined
  await settledCheck(b)
  assert.ok(isRepaired())
})
