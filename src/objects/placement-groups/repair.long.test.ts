/** Tests automatic blob repair, and the reporting of data that cannot be repaired. */
import assert from 'node:assert/strict'
import { connectClient, type Client, type BucketCheck } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { areEqual, contentOf, filesOf, clusterTest, until, type Harness } from './sim-cluster.testkit.ts'

const pathsOf = ({ process }: SimServer): readonly string[] =>
  process.disk.files().flatMap(({ path }) => (path.includes('/files/') ? [path] : []))

const put = async (b: Harness, name: string, salt: number): Promise<Uint8Array> => {
  const body = contentOf(40_000, salt)
  assert.equal((await b.ask(0, { method: 'PUT', path: `/photos/${name}`, body })).status, 200)
  return body
}

const remove = (b: Harness, { process }: SimServer, path: string): Promise<unknown> =>
  b.simulation.call((done) => process.world.disk.remove(path, done))

const write = (b: Harness, { process }: SimServer, path: string, bytes: Uint8Array): Promise<unknown> =>
  b.simulation.call((done) => process.world.disk.replace(path, [bytes], done))

async function withClient<T>(b: Harness, run: (client: Client) => Promise<T>): Promise<T> {
  const client = connectClient(b.simulation.process('operator').world, {
    endpoints: b.cluster.endpoints,
    timeoutMs: 30_000,
  })
  const result = await run(client)
  client.close()
  return result
}

const idOf = (server: SimServer | undefined): bigint => server?.running?.memberId ?? 0n
const drainOf = (b: Harness, server: SimServer): Promise<unknown> =>
  withClient(b, (client) => client.spaces.drain(idOf(server)))

const checked = (b: Harness, without: readonly SimServer[] = []): Promise<BucketCheck> =>
  withClient(b, (client) => client.buckets.check({ without: without.map(idOf) }))

clusterTest('a check reports what would be lost without given servers', { servers: 4, seed: 14 }, async (b) => {
  await put(b, 'first', 1)
  await until(b, 'three copies', () => b.cluster.servers.filter((server) => filesOf(server).length === 3).length === 3)
  const having = b.cluster.servers.filter((server) => filesOf(server).length > 0)
  const whole = await checked(b)
  assert.deepEqual([whole.files, whole.servers.filter(({ isAway, late }) => isAway || late > 0)], [[], []])
  assert.deepEqual((await checked(b, having.slice(1))).files, [])
  const lost = [{ bucket: 'photos', key: 'first', sizeBytes: 40_000, lostBytes: 0 }]
  assert.deepEqual((await checked(b, having)).files, lost)
  const elsewhere = await withClient(b, async (client) => {
    await client.buckets.create('other')
    return client.buckets.check({ bucket: 'other', without: having.map(idOf) })
  })
  assert.deepEqual(elsewhere.files, [])
})

clusterTest('a check does not count an unreachable server', { seed: 14 }, async (b) => {
  await put(b, 'first', 1)
  await until(b, 'three copies', () => areEqual(b))
  const [first, second] = b.cluster.servers as readonly [SimServer, SimServer]
  const firstId = idOf(first)
  const check = (): Promise<BucketCheck> => withClient(b, (client) => client.buckets.check({ without: [firstId] }))
  assert.deepEqual([(await check()).nameCopies, (await check()).nameCopiesLeft], [3, 2])
  second.crash()
  await b.simulation.sleep(10_000)
  assert.equal((await check()).nameCopiesLeft, 1)
})

clusterTest('scrubbing finds and repairs flipped bits', { seed: 11, scrubMs: 60_000 }, async (b) => {
  const content = await put(b, 'first', 1)
  await until(b, 'three copies', () => areEqual(b))
  const [first, , third] = b.cluster.servers as readonly [SimServer, SimServer, SimServer]
  // Only fsynced data can be corrupted at rest.
  for (const { process } of [first, third])
    await until(b, 'a damaged file', () => process.disk.damage('flip', 'data/files') !== undefined)
  await until(b, 'whole copies', () => b.cluster.servers.every(({ process }) => !process.disk.isDamaged))
  assert.ok(b.events.includes('files-damaged'))
  assert.deepEqual((await b.ask(2, { method: 'GET', path: '/photos/first' })).body, content)
})

clusterTest('draining a server loses no data', { servers: 4, seed: 12 }, async (b) => {
  const names = ['a', 'b', 'c', 'd', 'e', 'f']
  const contents: Uint8Array[] = []
  for (const [salt, name] of names.entries()) contents.push(await put(b, name, salt))
  const going = b.cluster.servers.findLast((server) => filesOf(server).length > 0 && server !== b.cluster.leader())
  assert.ok(going)
  await drainOf(b, going)
  await until(b, 'no files on the drained server', () => filesOf(going).length === 0, 300_000)
  const staying = b.cluster.servers.filter((server) => server !== going)
  await until(b, 'three copies elsewhere', () => staying.every((server) => filesOf(server).length === 3 * names.length))
  going.crash()
  const asked = b.cluster.servers.findIndex((server) => server !== going)
  for (const [at, name] of names.entries())
    assert.deepEqual((await b.ask(asked, { method: 'GET', path: `/photos/${name}` })).body, contents[at])
})

clusterTest(
  'a blob lost on all servers is reported, blocks nothing, and recovers when its data returns',
  { servers: 4, seed: 13 },
  async (b) => {
    const content = await put(b, 'lost', 1)
    await until(
      b,
      'three copies',
      () => b.cluster.servers.filter((server) => filesOf(server).length === 3).length === 3,
    )
    const having = b.cluster.servers.filter((server) => filesOf(server).length > 0)
    const [path = ''] = pathsOf(having[0] as SimServer)
    const bytes = having[0]?.process.disk.peek(path)
    assert.ok(bytes)
    for (const server of having) await remove(b, server, path)
    // Read through a non-replica, so that the replicas learn of their missing chunks only from its requests.
    const without = b.cluster.servers.findIndex((server) => !having.includes(server))
    assert.equal((await b.ask(without, { method: 'GET', path: '/photos/lost' })).status, 500)
    await until(b, 'the loss is said', () => b.events.includes('files-lost'))
    assert.deepEqual((await checked(b)).files, [
      { bucket: 'photos', key: 'lost', sizeBytes: 40_000, lostBytes: bytes.length - 64 },
    ])
    const going = having.find((server) => server !== b.cluster.leader()) as SimServer
    await drainOf(b, going)
    await until(
      b,
      'the group has moved',
      () => b.cluster.servers.every((server) => server === going || filesOf(server).length === 2),
      300_000,
    )
    const [found] = having.filter((server) => server !== going) as [SimServer]
    await write(b, found, path, bytes)
    // Restarting triggers anti-entropy. Otherwise lost blobs are retried after ten minutes.
    for (const server of b.cluster.servers) {
      server.crash()
      server.start()
    }
    await until(b, 'whole copies', () =>
      b.cluster.servers.every((server) => server === going || filesOf(server).length === 3),
    )
    const asked = b.cluster.servers.findIndex((server) => server !== going)
    assert.deepEqual((await b.ask(asked, { method: 'GET', path: '/photos/lost' })).body, content)
  },
)

/** The health criterion of `skein bucket check`. */
const isWell = ({ files, servers, missing }: BucketCheck): boolean =>
  files.length + missing === 0 && servers.every(({ isAway, late, unchecked }) => !isAway && late + unchecked === 0)

clusterTest('a replaced server’s blobs count as missing until its replacement has them', { seed: 16 }, async (b) => {
  await put(b, 'first', 1)
  await until(b, 'three copies', () => areEqual(b))
  const gone = b.cluster.servers.findLast((server) => server !== b.cluster.leader()) as SimServer
  const replaces = idOf(gone)
  gone.crash()
  await withClient(b, (client) => client.memberAdd({ peerUrls: ['http://N1:2379'], replaces }))
  // The new server has not started, and will not for a while.
  for (let i = 0; i < 20; i++) {
    assert.equal(isWell(await checked(b)), false, `after ${i} s`)
    await b.simulation.sleep(1_000)
  }
  b.cluster.join('N1')
  const isComplete = (): boolean => b.cluster.servers.filter((server) => filesOf(server).length === 3).length === 4
  const endMs = b.simulation.nowMs + 120_000
  for (let check = await checked(b); !isWell(check); check = await checked(b)) {
    assert.ok(
      b.simulation.nowMs < endMs,
      JSON.stringify(check, (_, value: unknown) => String(value)),
    )
    await b.simulation.sleep(50)
  }
  assert.ok(isComplete(), 'all is said to be well before the new server has the files')
})

clusterTest('after a full restart no replica counts as complete before anti-entropy', { seed: 17 }, async (b) => {
  await put(b, 'first', 1)
  await until(b, 'three copies', () => areEqual(b))
  const [first] = b.cluster.servers as readonly [SimServer]
  const [path = ''] = pathsOf(first)
  await remove(b, first, path)
  await b.simulation.call((done) => first.process.world.disk.syncDirectory(path.replace(/\/[^/]*$/, ''), done))
  for (const server of b.cluster.servers) server.crash()
  for (const server of b.cluster.servers) server.start()
  const responses: boolean[] = []
  while (filesOf(first).length < 3) {
    responses.push(await checked(b).then(isWell, () => false))
    await b.simulation.sleep(10)
  }
  assert.ok(responses.length > 0 && !responses.includes(true), responses.join())
})

clusterTest('a server with a wrong clock keeps storing blobs', { seed: 15 }, async (b) => {
  b.cluster.servers[1]?.process.clock.jumpWall(2_000_000)
  await put(b, 'first', 1)
  await until(b, 'three copies', () => areEqual(b))
  assert.deepEqual(
    (await checked(b)).servers.map(({ isAway, late }) => isAway || late > 0),
    [false, false, false],
  )
})
