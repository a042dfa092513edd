/** Servers that are replaced or drained while they hold objects, or while an upload is sent to them. */
import assert from 'node:assert/strict'
import { equalBytes, text, utf8 } from '../../platform/base/index.ts'
import { connectClient, type Client } from '../../client/index.ts'
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { drainServer } from '../../ops/members/index.ts'
import { contentOf, filesOf, clusterTest, until, type Harness } from './sim-cluster.testkit.ts'

const operatorOf = ({ simulation, cluster }: Harness): Client =>
  connectClient(simulation.process('operator').world, { endpoints: cluster.endpoints, timeoutMs: 30_000 })
const idOf = (server: SimServer): bigint => server.running?.memberId ?? assert.fail(`${server.name} is down`)

clusterTest(
  'a replaced server stays a member until its objects are on three others',
  { servers: 4, seed: 31 },
  async (b) => {
    const client = operatorOf(b)
    for (let salt = 0; salt < 8; salt++)
      assert.equal(
        (await b.ask(0, { method: 'PUT', path: `/photos/${salt}`, body: contentOf(2_000, salt) })).status,
        200,
      )
    await until(b, 'three replicas', () => b.cluster.servers.flatMap(filesOf).length === 24)
    // This server has no replica of the metadata, so only its blobs can keep it in the cluster.
    const checks = await Promise.all(b.cluster.servers.map((one) => client.buckets.check({ without: [idOf(one)] })))
    const old = b.cluster.servers[checks.findIndex(({ nameCopies, nameCopiesLeft }) => nameCopiesLeft === nameCopies)]
    assert.ok(old !== undefined && filesOf(old).length > 0)
    const [replaces, chunks] = [idOf(old), filesOf(old)]
    await client.memberAdd({ peerUrls: ['http://N1:2379'], replaces })
    b.cluster.join('N1')
    const endMs = b.simulation.nowMs + 120_000
    while ((await client.memberList()).members.some(({ id }) => id === replaces)) {
      assert.ok(b.simulation.nowMs < endMs, 'the replaced server never leaves')
      await b.simulation.sleep(20)
    }
    const elsewhere = b.cluster.servers.filter((server) => server !== old).flatMap(filesOf)
    for (const chunk of chunks) assert.equal(elsewhere.filter((one) => one === chunk).length, 3, chunk)
    client.close()
  },
)

clusterTest('every object can be read once drained disks are wiped', { servers: 7, seed: 34 }, async (b) => {
  const client = operatorOf(b)
  const bodies = Array.from({ length: 12 }, (_, salt) => contentOf(2_000, salt))
  const upload = async (body: Uint8Array, i: number) => b.ask(0, { method: 'PUT', path: `/photos/${i}`, body })
  for (const { status } of await Promise.all(bodies.map(upload))) assert.equal(status, 200)
  const { servers } = b.cluster
  await until(b, 'three replicas', () => servers.flatMap(filesOf).length === 3 * bodies.length)
  // All holders of one object, or its other replicas would hide a drain that completes too early.
  const [chunk = assert.fail()] = servers.flatMap(filesOf)
  const holders = servers.filter((server) => filesOf(server).includes(chunk))
  const drainAndWipe = async (server: SimServer): Promise<void> => {
    assert.equal((await drainServer(b.simulation.process('operator').world, client, idOf(server))).type, 'drained')
    server.crash()
    server.process.disk.lose('data')
  }
  await Promise.all(holders.map(drainAndWipe))
  assert.equal(servers.flatMap(filesOf).length, 3 * bodies.length)
  const survivor = servers.findIndex(({ up }) => up)
  for (const [i, body] of bodies.entries())
    assert.ok(equalBytes((await b.ask(survivor, { method: 'GET', path: `/photos/${i}` })).body, body), `object ${i}`)
  client.close()
})

/** Drains two of the three servers that receive a slow upload, and takes all three away once it is acknowledged. */
async function uploadWhileDraining(b: Harness, path: string, body: Uint8Array): Promise<void> {
  const client = operatorOf(b)
  const { servers } = b.cluster
  let status: number | undefined
  void b.ask(0, { method: 'PUT', path, body, pauseMs: 1_500 }).then((response) => void (status = response.status))
  const receivers = (): readonly SimServer[] => servers.filter((server) => filesOf(server).length > 0)
  await until(b, 'three receivers', () => receivers().length === 3)
  const [staying = assert.fail(), ...drained] = receivers()
  const ids = drained.map(idOf)
  for (const id of ids) await client.spaces.drain(id)
  // Draining is idempotent, and only its response lists the object space.
  const holdsBlobs = async (): Promise<boolean> =>
    (await client.spaces.drain(ids[0] ?? 0n)).spaces.some(
      ({ name, replicas }) => name === OBJECT_METADATA_SPACE && replicas.some(({ memberId }) => ids.includes(memberId)),
    )
  assert.ok(await holdsBlobs())
  while (await holdsBlobs()) {
    assert.equal(status, undefined, 'the upload must outlast the drain')
    await b.simulation.sleep(500)
  }
  await until(b, 'the answer', () => status !== undefined)
  assert.equal(status, 200)
  for (const server of drained) server.crash()
  const { disk, world } = staying.process
  const chunks = disk.files().filter((file) => file.path.includes('/files/'))
  await Promise.all(chunks.map((file) => b.simulation.call((done) => world.disk.remove(file.path, done))))
  client.close()
}

const BODY = contentOf(100_000, 1)

async function assertStored(b: Harness): Promise<void> {
  const { status, body } = await b.ask(0, { method: 'GET', path: '/photos/a' })
  assert.equal(status, 200)
  // A failing `deepEqual` would take gigabytes to compute the difference.
  assert.ok(equalBytes(body, BODY))
}

clusterTest('an object survives the drain of its receivers', { servers: 5, seed: 32 }, async (b) => {
  await uploadWhileDraining(b, '/photos/a', BODY)
  await assertStored(b)
})

clusterTest('a part survives the drain of its receivers', { servers: 5, seed: 33 }, async (b) => {
  const found = async (name: string, method: string, path: string): Promise<string> =>
    new RegExp(`<${name}>(.*?)</`).exec(text((await b.ask(0, { method, path })).body))?.[1] ?? assert.fail(name)
  const path = `/photos/a?uploadId=${await found('UploadId', 'POST', '/photos/a?uploads')}`
  await uploadWhileDraining(b, `${path}&partNumber=1`, BODY)
  const part = `<Part><PartNumber>1</PartNumber><ETag>${await found('ETag', 'GET', path)}</ETag></Part>`
  const body = utf8(`<CompleteMultipartUpload>${part}</CompleteMultipartUpload>`)
  assert.equal((await b.ask(0, { method: 'POST', path, body })).status, 200)
  await assertStored(b)
})
