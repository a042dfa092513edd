/** Packed objects in a simulated cluster, from the packer to backup, verification, prune and restore. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contentOf } from '../../objects/placement-groups/sim-cluster.testkit.ts'
import { utf8, type Result } from '../../platform/base/index.ts'
import { withCluster, type Stage } from './cluster.testkit.ts'
import { checkTarget, prune, readManifest, type SaveReport } from './index.ts'
import { mergeObjects, type SavedObject } from './saved-objects.ts'

const OBJECT_BYTES = 1_000
const COUNT = 24
const SWEEP_MS = 20_000
const PACKING = { packFromBytes: 0, packBytes: 8 * OBJECT_BYTES, sweepMs: SWEEP_MS }
/** Neighbours by name are in different packs. */
const nameOf = (at: number): string => `k${at % 8}-${Math.floor(at / 8)}`
const ALL = Array.from({ length: COUNT }, (_, at) => at)

async function until({ simulation }: Stage, what: string, isReached: () => boolean): Promise<void> {
  for (const endMs = simulation.nowMs + 5 * SWEEP_MS; !isReached(); await simulation.sleep(100))
    assert.ok(simulation.nowMs < endMs, what)
}

async function fill(stage: Stage, salt: number = 0): Promise<void> {
  const expected = stage.cluster.packCounts.pointers + COUNT
  for (const at of ALL) await stage.s3('PUT', `/photos/${nameOf(at)}`, contentOf(OBJECT_BYTES, at + salt))
  await until(stage, 'all are packed', () => stage.cluster.packCounts.pointers >= expected)
}

async function assertHas(
  { s3 }: Stage,
  bucket: string,
  some: readonly number[] = ALL,
  salt: number = 0,
): Promise<void> {
  for (const at of some)
    assert.deepEqual(await s3('GET', `/${bucket}/${nameOf(at)}`), [200, contentOf(OBJECT_BYTES, at + salt)], nameOf(at))
}

async function objectsOf({ context }: Stage, { manifest }: SaveReport): Promise<readonly SavedObject[]> {
  const objects: SavedObject[] = []
  for await (const object of mergeObjects(context, manifest.files ?? assert.fail(), '')) objects.push(object)
  return objects
}

const chunksIn = ({ store }: Stage): readonly string[] =>
  Array.from(store.files.keys()).filter((name) => name.startsWith('chunks/'))

/** Removes a pack from all servers, and resolves with the names of its objects. */
async function losePack(stage: Stage, objects: readonly SavedObject[]): Promise<readonly string[]> {
  const idOf = ({ content }: SavedObject): string => (content && 'packed' in content ? content.packed.pack.id : '')
  const id = idOf(objects[0] ?? assert.fail())
  for (const { process } of stage.cluster.servers)
    for (const { path } of process.disk.files())
      if (path.includes(id)) await stage.simulation.call((done) => process.world.disk.remove(path, done))
  return objects.filter((object) => idOf(object) === id).map(({ name }) => name)
}

/** One pack of four objects, two to a block, with the blocks of a real server. */
const HALF_BLOCK_BYTES = 32_768
const TWO_BLOCKS = {
  packFromBytes: 0,
  inlineBytes: 65_536,
  packBytes: 131_072,
  chunkBytes: 131_072,
  blockBytes: 65_536,
}

async function fillTwoBlocks(stage: Stage): Promise<void> {
  for (const at of [0, 1, 2, 3]) await stage.s3('PUT', `/photos/${at}`, contentOf(HALF_BLOCK_BYTES, at))
  await until(stage, 'all are packed', () => stage.cluster.packCounts.pointers === 4)
}

const damageIn = async ({ context }: Stage): Promise<readonly string[]> =>
  (await checkTarget(context)).damage.map(({ what }) => what).toSorted()

/** Flips a byte of a pack on all servers. `name` is the end of its path, if there are several. */
async function corrupt({ simulation, cluster }: Stage, offset: number, name: string = ''): Promise<void> {
  for (const { process } of cluster.servers) {
    const { path } =
      process.disk.files().find((file) => /[0-9a-f]{32}-0$/.test(file.path) && file.path.endsWith(name)) ??
      assert.fail()
    const flipped = Uint8Array.of(~(process.disk.peek(path)?.[offset] ?? 0))
    await simulation.call<Result<void>>((done) =>
      process.world.disk.open(path, { create: false }, (file) =>
        file.ok ? file.value.write(offset, [flipped], () => file.value.close(done)) : done(file),
      ),
    )
  }
}

test(
  'packs are saved once, kept by a prune, and each read once by a restore',
  withCluster(async (stage) => {
    const { client, context, save, restore, cluster } = stage
    await fill(stage)
    const first = await save()
    const second = await save()
    assert.deepEqual([first.sentChunks, second.sentChunks, second.chunks], [3, 0, 3])
    assert.equal((await readManifest(context, second.name)).format, 3, 'an older prune refuses this format')
    await prune(context, { snapshot: first.name, owner: 'test' })
    assert.deepEqual((await checkTarget(context)).damage, [])
    await client.buckets.create('again')
    const get = context.target.get.bind(context.target)
    const reads: string[] = []
    context.target.get = async (name) => (reads.push(name), get(name))
    const { files, bytes } = await restore(second, { start: 'photos/', to: 'again' })
    const packReads = reads.filter((name) => name.startsWith('chunks/')).length
    assert.deepEqual([files, bytes, packReads, cluster.packCounts.written], [COUNT, COUNT * OBJECT_BYTES, 3, 4])
    await assertHas(stage, 'again')
    assert.equal((await restore(second, { start: 'photos/', to: 'again' })).kept.length, COUNT)
  }, PACKING),
)

test(
  'the metadata is streamed without its history, which has the packed content',
  withCluster(async (stage) => {
    await fill(stage)
    const parts: Uint8Array[] = []
    for await (const { bytes } of stage.calls.snapshot()) parts.push(bytes)
    const has = (bytes: Uint8Array): boolean => Buffer.concat(parts).includes(Buffer.from(bytes))
    assert.deepEqual([has(utf8(nameOf(0))), has(contentOf(OBJECT_BYTES, 0))], [true, false])
  }, PACKING),
)

test(
  'a pack that a sweep frees during a backup is still saved',
  withCluster(async (stage) => {
    const { simulation, cluster, s3, save, restore } = stage
    await fill(stage)
    const saved = await save(async () => {
      for (const at of ALL) await s3('DELETE', `/photos/${nameOf(at)}`)
      await until(stage, 'all are freed', () => cluster.packCounts.freed === 3)
      await simulation.sleep(15_000)
    })
    assert.equal(saved.lostChunks, 0)
    assert.equal((await restore(saved)).files, COUNT)
    await assertHas(stage, 'photos')
  }, PACKING),
)

test(
  'packed versions return in their order, also if the pack of the current one is damaged',
  withCluster(async (stage) => {
    const { client, context, store, s3, save, restore } = stage
    const versioning = utf8('<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>')
    await s3('PUT', '/photos?versioning', versioning)
    for (const salt of [0, 50, 100]) await fill(stage, salt)
    const saved = await save()
    const versionsIn = async (bucket: string, at: number) =>
      (await client.buckets.objectVersions(bucket, nameOf(at))).versions.map(({ version, etag }) => version + etag)
    const restoreTo = async (to: string) => {
      await client.buckets.create(to)
      await s3('PUT', `/${to}?versioning`, versioning)
      return restore(saved, { start: 'photos/', to })
    }
    assert.deepEqual((await restoreTo('whole')).lackOldVersions, [])
    for (const at of ALL) assert.deepEqual(await versionsIn('whole', at), await versionsIn('photos', at))
    await assertHas(stage, 'whole', ALL, 100)

    const { content } = (await objectsOf(stage, saved))[0] ?? assert.fail()
    const id = content && 'packed' in content ? content.packed.pack.id : assert.fail()
    store.files.delete(chunksIn(stage).find((name) => name.includes(id)) ?? '')
    assert.equal((await checkTarget(context)).damage.length, 8)
    const { damaged, lackOldVersions } = await restoreTo('damaged')
    assert.deepEqual([damaged.length, lackOldVersions], [8, []])
    for (const at of ALL.slice(0, 8))
      assert.deepEqual(await versionsIn('damaged', at), (await versionsIn('photos', at)).slice(1))
  }, PACKING),
)

test(
  'a damaged block of a saved pack costs only the objects in it, and the next backup completes it from a damaged pack',
  withCluster(async (stage) => {
    const { client, context, store, s3, save, restore } = stage
    await fillTwoBlocks(stage)
    const saved = await save()
    const pack = store.files.get(chunksIn(stage)[0] ?? '') ?? assert.fail()
    pack.set([~(pack[10] ?? 0)], 10)
    await client.buckets.create('again')
    const { files, damaged } = await restore(saved, { start: 'photos/', to: 'again' })
    assert.deepEqual([files, damaged.map(({ name }) => name)], [2, ['photos/0', 'photos/1']])
    assert.deepEqual(await s3('GET', '/again/3'), [200, contentOf(HALF_BLOCK_BYTES, 3)])
    assert.deepEqual(await damageIn(stage), ['photos/0', 'photos/1'])

    await corrupt(stage, 100_000, chunksIn(stage)[0]?.slice(-34))
    assert.equal((await save()).lostChunks, 0)
    assert.deepEqual((await checkTarget(context)).damage, [])
  }, TWO_BLOCKS),
)

test(
  'a backup saves the intact blocks of a damaged pack',
  withCluster(async (stage) => {
    const { client, s3, save, restore } = stage
    await fillTwoBlocks(stage)
    await corrupt(stage, 10)
    const saved = await save()
    assert.deepEqual([saved.lostChunks, await damageIn(stage)], [1, ['photos/0', 'photos/1']])
    await client.buckets.create('again')
    const { files, damaged } = await restore(saved, { start: 'photos/', to: 'again' })
    assert.deepEqual([files, damaged.map(({ name }) => name)], [2, ['photos/0', 'photos/1']])
    assert.deepEqual(await s3('GET', '/again/2'), [200, contentOf(HALF_BLOCK_BYTES, 2)])
  }, TWO_BLOCKS),
)

test(
  'each backup reports a damaged pack that it could save only in part, until the pack is intact again',
  withCluster(async (stage) => {
    await fillTwoBlocks(stage)
    await corrupt(stage, 10)
    const lost = [(await stage.save()).lostChunks, (await stage.save()).lostChunks]
    await corrupt(stage, 10)
    assert.deepEqual([...lost, (await stage.save()).lostChunks, await damageIn(stage)], [1, 1, 0, []])
  }, TWO_BLOCKS),
)

test(
  'a check of the cluster names each object of a lost pack',
  withCluster(async (stage) => {
    const { simulation, client, s3, save } = stage
    await fill(stage)
    const lost = await losePack(stage, await objectsOf(stage, await save()))
    await s3('GET', `/${lost[0]}`)
    await simulation.sleep(60_000)
    const { files } = await client.buckets.check()
    assert.deepEqual(
      files.map(({ bucket, key, sizeBytes, lostBytes }) => [`${bucket}/${key}`, sizeBytes, lostBytes]),
      lost.map((name) => [name, OBJECT_BYTES, OBJECT_BYTES]),
    )
  }, PACKING),
)

test(
  'a check of the cluster names only the damaged objects of a pack, and a sweep moves the others',
  withCluster(async (stage) => {
    const { simulation, client, cluster, s3 } = stage
    const check = async (without: readonly bigint[] = []) =>
      (await client.buckets.check({ without })).files.map(({ key, lostBytes }) => `${key} ${lostBytes}`)
    await fillTwoBlocks(stage)
    await corrupt(stage, 10)
    await s3('GET', '/photos/0')
    const damaged = [`0 ${HALF_BLOCK_BYTES}`, `1 ${HALF_BLOCK_BYTES}`]
    for (let tries = 0; (await check()).length === 0; tries++, await simulation.sleep(100)) assert.ok(tries < 100)
    const { members } = await client.memberList()
    assert.deepEqual(await check(), damaged)
    assert.deepEqual(await check([members[0]?.id ?? 0n]), [...damaged, '2 0', '3 0'])
    assert.equal(cluster.packCounts.moved, 0)
    await until(stage, 'the intact objects have moved', () => cluster.packCounts.moved === 2)
    assert.deepEqual(await check([members[0]?.id ?? 0n]), damaged)
    assert.deepEqual(await s3('GET', '/photos/3'), [200, contentOf(HALF_BLOCK_BYTES, 3)])
  }, TWO_BLOCKS),
)
