/** Tests uploads and `bucket verify` while disks fall behind with blobs, though their WALs keep up. */
import assert from 'node:assert/strict'
import { connectClient } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { text } from '../../platform/base/index.ts'
import { areEqual, clusterTest, contentOf, filesOf, until, type Harness } from './sim-cluster.testkit.ts'

/** More than a disk's backlog may hold. */
const OBJECTS = 1_100
const CLUSTER = { seed: 41, inlineBytes: 0 } as const

/** Holds back the creation of chunk files, until the returned function is called. */
function stallBlobs({ process }: SimServer): () => void {
  const { disk } = process.world
  const open = disk.open.bind(disk)
  const held: (() => void)[] = []
  disk.open = (path, options, done) =>
    /\/[0-9a-f]{32}-/.test(path) ? void held.push(() => open(path, options, done)) : open(path, options, done)
  return () => {
    disk.open = open
    for (const resume of held) resume()
  }
}

const put = async (b: Harness, n: number) => b.ask(0, { method: 'PUT', path: `/photos/${n}`, body: contentOf(10, n) })

async function fillBacklog(b: Harness): Promise<void> {
  for (let n = 0; n < OBJECTS; n++) assert.equal((await put(b, n)).status, 200)
}

clusterTest('a disk that is behind is reported as incomplete, and catches up', CLUSTER, async (b) => {
  const client = connectClient(b.simulation.process('operator').world, { endpoints: b.cluster.endpoints })
  const incomplete = async () =>
    (await client.buckets.check()).servers.map(({ late, unchecked }) => late + unchecked).toSorted((x, y) => x - y)
  const slow = b.cluster.servers[2] as SimServer
  const resume = stallBlobs(slow)
  await fillBacklog(b)
  await b.simulation.sleep(15_000)
  assert.deepEqual([filesOf(slow), await incomplete()], [[], [0, 0, OBJECTS]])
  resume()
  await until(b, 'three replicas', () => areEqual(b))
  await b.simulation.sleep(40_000)
  assert.deepEqual(await incomplete(), [0, 0, 0])
  client.close()
})

clusterTest('an upload gets SlowDown if two of three disks are behind', CLUSTER, async (b) => {
  const resumes = b.cluster.servers.slice(1).map(stallBlobs)
  const uploads = []
  for (let n = 0; n < OBJECTS; n++) {
    uploads.push(put(b, n))
    await b.simulation.sleep(5)
  }
  await b.simulation.sleep(1_000)
  for (const resume of resumes) resume()
  const responses = await Promise.all(uploads)
  const refused = responses.filter(({ status }) => status !== 200)
  assert.equal(refused.length, OBJECTS - 1_024)
  for (const { status, body } of refused)
    assert.match(`${status} ${text(body)}`, /^503 .*SlowDown.*disks do not keep up/s)
  assert.equal((await put(b, OBJECTS)).status, 200)
})
