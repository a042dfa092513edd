/** Tests blob placement when a server has space for its database but not for more blobs. */
import assert from 'node:assert/strict'
import { connectClient } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { contentOf, filesOf, clusterTest, until, type Harness } from './sim-cluster.testkit.ts'

const NAMES = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
/** Other data on the disk, sized so that the 5% reserved for the database suffices for the test. */
const BALLAST_BYTES = 64 * 1_048_576

/** Shrinks the disk so that only this many bytes remain for blobs. */
async function leaveRoom({ simulation }: Harness, { process }: SimServer, roomBytes: number): Promise<void> {
  const ballast = new Uint8Array(BALLAST_BYTES)
  await simulation.call((done) => process.world.disk.replace('ballast', [ballast], done))
  process.disk.capacityBytes = (process.disk.usedBytes + roomBytes) / 0.95
}

/** Drains the server, and resolves once it has no replicas. */
async function drain(b: Harness, going: SimServer): Promise<void> {
  const client = connectClient(b.simulation.process('operator').world, {
    endpoints: b.cluster.endpoints,
    timeoutMs: 30_000,
  })
  const id = going.running?.memberId ?? 0n
  const endMs = b.simulation.nowMs + 120_000
  let { spaces } = await client.spaces.drain(id)
  while (spaces.some(({ name, replicas }) => name !== 'default' && replicas.some(({ memberId }) => memberId === id))) {
    assert.ok(b.simulation.nowMs < endMs, 'the server is not empty after two minutes')
    await b.simulation.sleep(500)
    ;({ spaces } = await client.spaces.drain())
  }
  client.close()
}

/** Returns how many disks hold each chunk. */
function disksOf({ cluster }: Harness): readonly number[] {
  const counts = new Map<string, number>()
  for (const file of cluster.servers.flatMap(filesOf)) counts.set(file, (counts.get(file) ?? 0) + 1)
  return Array.from(new Set(counts.values()))
}

/** Drains a server while another has only `roomBytes` free for blobs. */
const emptied = async (b: Harness, roomBytes: number): Promise<void> => {
  const { cluster } = b
  const contents = NAMES.map((_, salt) => contentOf(40_000, salt))
  for (const [at, name] of NAMES.entries())
    assert.equal(
      (await b.ask(0, { method: 'PUT', path: `/photos/${name}`, body: contents[at] as Uint8Array })).status,
      200,
    )
  await until(b, 'three copies', () => disksOf(b).join() === '3')
  const [going, small] = cluster.servers.filter((server) => server !== cluster.leader()) as [SimServer, SimServer]
  const before = filesOf(small).length
  await leaveRoom(b, small, roomBytes)
  await drain(b, going)
  await until(b, 'no files on the drained server', () => filesOf(going).length === 0)
  assert.ok(Math.min(...disksOf(b)) >= 2, 'each file is on two disks')
  if (roomBytes === 0) assert.equal(filesOf(small).length, before)
  if (roomBytes === 0) await until(b, 'the log says it', () => b.events.includes('no-room-for-files'))
  small.process.disk.capacityBytes = Number.POSITIVE_INFINITY
  if (roomBytes === 0) await until(b, 'the log says that too', () => b.events.includes('room-for-files'))
  await until(b, 'three copies again', () => disksOf(b).join() === '3')
  const asked = cluster.servers.findIndex((server) => server !== going)
  for (const [at, name] of NAMES.entries())
    assert.deepEqual((await b.ask(asked, { method: 'GET', path: `/photos/${name}` })).body, contents[at])
}

const CLUSTER = { servers: 4, seed: 31 } as const
clusterTest('a server is drained although another is full', CLUSTER, async (b) => emptied(b, 0))
clusterTest('a server is drained although another is nearly full', CLUSTER, async (b) => emptied(b, 100_000))

clusterTest(
  'an object’s last two replicas stay on drained servers until another has space',
  { servers: 4, seed: 32 },
  async (b) => {
    const { cluster, simulation } = b
    const body = contentOf(40_000, 1)
    assert.equal((await b.ask(0, { method: 'PUT', path: '/photos/a', body })).status, 200)
    await until(b, 'three copies', () => disksOf(b).join() === '3')
    const holders = cluster.servers.filter((server) => filesOf(server).length > 0)
    const small = cluster.servers.find((server) => !holders.includes(server)) as SimServer
    const [first, second] = holders.filter((server) => server !== cluster.leader()) as [SimServer, SimServer]
    await leaveRoom(b, small, 0)
    await drain(b, first)
    await until(b, 'no files on the first server', () => filesOf(first).length === 0)
    const leaving = drain(b, second)
    await simulation.sleep(60_000)
    assert.deepEqual(disksOf(b), [2])
    small.process.disk.capacityBytes = Number.POSITIVE_INFINITY
    await leaving
    await until(b, 'two copies elsewhere', () => filesOf(second).length === 0 && disksOf(b).join() === '2')
  },
)
