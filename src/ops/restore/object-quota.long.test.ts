/** Tests the object quota from upload to restore: small objects are packed, and a restore that cannot fit writes nothing. */
import assert from 'node:assert/strict'
import { connectClient } from '../../client/index.ts'
import { clusterTest, type ClusterTest } from '../../cluster/member/scenario.testkit.ts'
import { backUp, BackupDirectory, openRestore, type SimServer } from '../../lab/index.ts'
import { askS3, type SimS3Request } from '../../objects/placement-groups/sim-s3.testkit.ts'
import { equalBytes, MAX_SUPPORTED_LEVEL } from '../../platform/base/index.ts'
import { metadataBytesOf } from '../backup/index.ts'
import { previewObjects, restoreBucket } from './index.ts'

const QUOTA_BYTES = 600_000
const OBJECT_BYTES = 61_440
const PHOTOS = { start: 'photos/' }
const REPORTED_MS = 15_000
/** Packed content stays in the history, whose last minute is kept up to three quarters of the quota. */
const KEPT_HISTORY_MS = 60_000

const contentOf = (n: number, sizeBytes: number = OBJECT_BYTES): Uint8Array => new Uint8Array(sizeBytes).fill(n)

async function connect(it: ClusterTest) {
  await it.until('it is ready', () => it.cluster.leader()?.running?.status().level === MAX_SUPPORTED_LEVEL)
  const operator = it.simulation.process('operator')
  const { world } = operator
  const options = { endpoints: it.cluster.endpoints }
  const client = connectClient(world, options)
  await client.buckets.create('photos')
  const key = await client.accessKeys.create()
  const context = new BackupDirectory().open('operator', { world })
  const backup = async () => backUp({ world, options, client }, context)
  return {
    client,
    backup,
    s3: async (request: SimS3Request) => askS3(operator, options.endpoints[0] ?? '', key, request),
    save: async () => {
      const { name } = await backup()
      const restore = await openRestore({ world, options, client }, context, name, () => {})
      return { restore, objects: restore.objects ?? assert.fail() }
    },
  }
}

clusterTest(
  'ten quotas of small objects are stored, copied, backed up and restored',
  { servers: 1, server: { objectQuotaBytes: QUOTA_BYTES } },
  async (it) => {
    const { client, s3, save } = await connect(it)
    const count = Math.ceil((10 * QUOTA_BYTES) / OBJECT_BYTES)
    for (let n = 0; n < count; n++)
      assert.equal((await s3({ method: 'PUT', path: `/photos/${n}`, body: contentOf(n) })).status, 200)
    const fields = { 'x-amz-copy-source': '/photos/0' }
    for (let n = 0; n < 15; n++)
      assert.equal((await s3({ method: 'PUT', path: `/photos/copy${n}`, fields })).status, 200)
    await it.simulation.sleep(KEPT_HISTORY_MS + REPORTED_MS)
    const { sizeBytes = 0, ...quota } = await client.buckets.quota()
    assert.deepEqual(quota, { quotaBytes: QUOTA_BYTES, inlineBytes: 65_536, hasPacks: true })
    assert.ok(sizeBytes > 0 && sizeBytes < QUOTA_BYTES / 1.5, `${sizeBytes} bytes`)

    const { restore, objects } = await save()
    for (let n = 0; n < count; n++) await s3({ method: 'DELETE', path: `/photos/${n}` })
    assert.equal((await restoreBucket(restore, objects, PHOTOS)).report.files, count)
    for (let n = 0; n < count; n++)
      assert.ok(equalBytes((await s3({ method: 'GET', path: `/photos/${n}` })).body, contentOf(n)), `object ${n}`)
    assert.ok(equalBytes((await s3({ method: 'GET', path: '/photos/copy14' })).body, contentOf(0)))
  },
)

clusterTest(
  'without packs, copies of an inline object spill before they fill the quota',
  { servers: 1, server: { objectQuotaBytes: QUOTA_BYTES, tuning: { files: { packFromBytes: Infinity } } } },
  async (it) => {
    const { s3 } = await connect(it)
    await s3({ method: 'PUT', path: '/photos/0', body: contentOf(1) })
    const fields = { 'x-amz-copy-source': '/photos/0' }
    for (let n = 0; n < 15; n++)
      assert.equal((await s3({ method: 'PUT', path: `/photos/copy${n}`, fields })).status, 200)
    assert.ok(equalBytes((await s3({ method: 'GET', path: '/photos/copy14' })).body, contentOf(1)))
  },
)

clusterTest(
  'a full object quota rejects uploads and copies of every size with 507, and no keys',
  { servers: 1, server: { objectQuotaBytes: 150_000 } },
  async (it) => {
    const { client, s3 } = await connect(it)
    const put = async (name: string, sizeBytes: number): Promise<number> =>
      (await s3({ method: 'PUT', path: `/photos/${name}`, body: contentOf(1, sizeBytes) })).status
    assert.equal(await put('large', 100_000), 200)
    for (let n = 0; (await put(`${n}`, 500)) === 200; n++) assert.ok(n < 500, 'the quota is never reached')
    for (let n = 0; (await put(`empty${n}`, 0)) === 200; n++) assert.ok(n < 500, 'the quota is never reached')
    // The second round needs a new blob lease.
    for (const pauseMs of [0, 60_000]) {
      await it.simulation.sleep(pauseMs)
      const copy = await s3({ method: 'PUT', path: '/photos/copy', fields: { 'x-amz-copy-source': '/photos/large' } })
      assert.deepEqual([await put('small', 4_000), await put('larger', 100_000), copy.status], [507, 507, 507])
    }
    await client.put('key', 'x'.repeat(200_000))
  },
)

for (const [form, sizeBytes] of [
  ['inline', 400],
  ['spilled', 4_000],
] as const)
  clusterTest(
    `a restore of ${form} objects into a smaller quota is refused before it writes`,
    { servers: 1, server: { tuning: { files: { spillBytes: 0, packFromBytes: Infinity } } } },
    async (it) => {
      const { client, s3, save } = await connect(it)
      const put = async (n: number) => s3({ method: 'PUT', path: `/photos/${n}`, body: contentOf(n, sizeBytes) })
      const settledSize = async (): Promise<number> => {
        await it.simulation.sleep(REPORTED_MS)
        return (await client.buckets.quota()).sizeBytes ?? assert.fail()
      }
      await put(0)
      const before = await settledSize()
      for (let n = 1; n < 200; n++) await put(n)
      const grownBytes = (await settledSize()) - before
      const { restore, objects } = await save()
      const unpackedBytes = await metadataBytesOf(objects.context, objects.saved, PHOTOS, false)
      assert.ok(unpackedBytes < grownBytes && unpackedBytes > grownBytes / 3, `${unpackedBytes} of ${grownBytes} bytes`)
      // A restore packs spilled objects, which then take less than they did.
      const boundBytes = await metadataBytesOf(objects.context, objects.saved, PHOTOS, true)
      assert.ok(form === 'spilled' ? boundBytes < unpackedBytes : boundBytes === unpackedBytes, `${boundBytes} bytes`)

      await s3({ method: 'DELETE', path: '/photos/7' })
      const quota = async () => Promise.resolve({ quotaBytes: boundBytes, inlineBytes: 512, hasPacks: true })
      const smaller = { ...restore, client: { ...client, buckets: { ...client.buckets, quota } } }
      assert.equal((await previewObjects(smaller, objects, PHOTOS)).refusal?.code, 'quota-exceeded')
      await assert.rejects(restoreBucket(smaller, objects, PHOTOS), { code: 'quota-exceeded', message: /at least/ })
      assert.equal((await s3({ method: 'GET', path: '/photos/7' })).status, 404)
      assert.equal((await restoreBucket(smaller, objects, { start: 'photos/7' })).report.files, 1)

      const sizeBefore = await settledSize()
      await client.buckets.create('copies')
      await restoreBucket(restore, objects, { ...PHOTOS, to: 'copies' })
      const takenBytes = (await settledSize()) - sizeBefore
      assert.ok(boundBytes < takenBytes && boundBytes > takenBytes / 3, `${boundBytes} of ${takenBytes} bytes`)
    },
  )

async function fillDisk(it: ClusterTest, server: SimServer): Promise<void> {
  const { disk } = server.process
  disk.capacityBytes = disk.usedBytes
  // The WAL has preallocated space.
  for (let n = 0; (await it.put(server, `${n}`, 'x'.repeat(4_000), 1_000)) !== 'disk-full'; n++)
    assert.ok(n < 2_000, 'the disk is never full')
}

for (const [name, keptBytes] of [
  ['a full disk is not reported as a full quota', 100_000],
  ['a full disk is not reported as an outage before the first blob', 500],
] as const)
  clusterTest(name, { servers: 1 }, async (it) => {
    const { client, s3, backup } = await connect(it)
    const photos = client.bucket('photos')
    await photos.put('kept', contentOf(1, keptBytes))
    await fillDisk(it, await it.leader())

    const startMs = it.simulation.nowMs
    for (const sizeBytes of [500, 100_000]) {
      assert.equal((await s3({ method: 'PUT', path: '/photos/new', body: contentOf(1, sizeBytes) })).status, 507)
      await assert.rejects(photos.put('new', contentOf(1, sizeBytes)), { code: 'disk-full', message: /free space/ })
    }
    await assert.rejects(photos.delete('kept'), { code: 'disk-full' })
    assert.ok(it.simulation.nowMs - startMs < 5_000, 'the client does not retry')
    await assert.rejects(client.buckets.create('more'), { code: 'disk-full' })
    assert.equal((await backup()).lacksObjects?.code, 'disk-full')
  })

clusterTest('an upload to a follower with a full disk fails over', {}, async (it) => {
  await connect(it)
  const [full, other] = (await it.followers()) as [SimServer, SimServer]
  await fillDisk(it, full)
  const { world } = it.simulation.process('app')
  // Each client picks its first server at random.
  for (let n = 0; n < 8; n++) {
    const client = connectClient(world, { endpoints: [full.address, other.address] })
    await client.bucket('photos').put(`${n}`, contentOf(n, 500))
    client.close()
  }
})
