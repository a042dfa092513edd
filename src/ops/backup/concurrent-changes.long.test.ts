/** Tests objects that change during a backup, between its two listings. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import type { ObjectBackupCalls } from '../../client/index.ts'
import { contentOf } from '../../objects/placement-groups/sim-cluster.testkit.ts'
import { withCluster } from './cluster.testkit.ts'

const LARGE = contentOf(20_000, 1)

test(
  'a bucket deleted during a backup is restored with its objects',
  withCluster(async ({ client, s3, save, restore }) => {
    await client.buckets.create('a-build')
    for (const path of ['/a-build/log', '/photos/cat']) assert.equal((await s3('PUT', path, LARGE))[0], 200)
    const saved = await save(async () => {
      await s3('DELETE', '/a-build/log')
      await client.buckets.delete('a-build')
    })
    await s3('DELETE', '/photos/cat')
    const { files, buckets } = await restore(saved)
    assert.deepEqual({ files, buckets }, { files: 2, buckets: ['a-build', 'photos'] })
    assert.deepEqual(await s3('GET', '/a-build/log'), [200, LARGE])
  }),
)

test(
  'an object written during a backup is included, even if the first replica asked is stale',
  withCluster(async ({ calls, s3, save, restore }) => {
    await s3('PUT', '/photos/old', LARGE)
    let probes = 0
    const early: Awaited<ReturnType<typeof first>>[] = []
    const first = async (): Promise<{ bytes: Uint8Array }[]> => {
      const parts = []
      for await (const part of calls.snapshot()) parts.push({ ...part, bytes: part.bytes.slice() })
      return parts
    }
    const behind = {
      ...calls,
      async *snapshot() {
        probes++
        if (probes === 1) early.push(await first())
        yield* probes <= 2 ? (early[0] ?? []) : await first()
      },
    } as unknown as ObjectBackupCalls
    const saved = await save(async () => s3('PUT', '/photos/new', LARGE), behind)
    await s3('DELETE', '/photos/new')
    await restore(saved)
    assert.deepEqual(await s3('GET', '/photos/new'), [200, LARGE])
  }),
)

test(
  'a restore reports existing objects, overwrites them on request, and adds no grants to an existing bucket',
  withCluster(async ({ client, s3, save, restore }) => {
    await client.users.add('ann', 'secret')
    await client.buckets.allow('photos', 'ann', 'read')
    await s3('PUT', '/photos/cat', LARGE)
    await s3('PUT', '/photos/note', LARGE.subarray(0, 10))
    const saved = await save()
    await client.buckets.allow('photos', 'ann', 'readwrite')
    assert.deepEqual((await restore(saved)).kept.toSorted(), ['photos/cat', 'photos/note'])
    const blobIds = async (): Promise<string> => {
      const { manifest } = await save()
      return JSON.stringify(manifest.files?.listings)
    }
    const before = await blobIds()
    assert.equal((await restore(saved, { replaces: true })).files, 2)
    assert.notEqual(await blobIds(), before, 'the content is written anew, because the old one may be lost')
    assert.deepEqual(await s3('GET', '/photos/cat'), [200, LARGE])
    assert.deepEqual(await client.buckets.users('photos'), [{ name: 'ann', right: 'readwrite' }])
  }),
)

test(
  'data lost in the cluster or the backup does not stop a backup or restore of the rest',
  withCluster(async ({ calls, s3, save, restore, store }) => {
    for (const name of ['a', 'b', 'c']) await s3('PUT', `/photos/${name}`, LARGE)
    let lost = ''
    const readBlob: ObjectBackupCalls['readBlob'] = async (range) => {
      lost ||= range.id
      if (range.id === lost) throw new SkeinError(failure('not-found', 'no server has it'))
      return calls.readBlob(range)
    }
    const saved = await save(undefined, { ...calls, readBlob })
    assert.equal(saved.lostChunks, 1)
    for (const name of ['a', 'b', 'c']) await s3('DELETE', `/photos/${name}`)
    const { files, damaged } = await restore(saved)
    assert.deepEqual([files, damaged.length], [2, 1])
    const [piece] = saved.manifest.files?.listings[0] ?? []
    const name = Array.from(store.files.keys()).find((one) => one.endsWith(piece?.id ?? '-')) ?? ''
    store.files.delete(name)
    assert.match((await restore(saved)).damaged[0]?.reason ?? '', /is missing/)
  }),
)

test(
  'a backup of many blobs lists one placement group at a time, and sends only what is missing or damaged',
  withCluster(async ({ context, s3, save, store }) => {
    for (const name of ['a', 'b', 'c', 'd', 'e']) await s3('PUT', `/photos/${name}`, LARGE)
    Object.assign(context, { maxUnsortedBlobs: 2 })
    const list = context.target.list.bind(context.target)
    const prefixes: string[] = []
    context.target.list = async (prefix) => (prefixes.push(prefix), list(prefix))
    const first = await save()
    const chunks = Array.from(store.files.keys()).filter((name) => name.startsWith('chunks/'))
    const groups = new Set(chunks.map((name) => name.slice(0, 'chunks/00/'.length)))
    assert.deepEqual(
      prefixes.filter((prefix) => prefix.startsWith('chunks/')),
      Array.from(groups).toSorted(),
    )
    store.files.delete(chunks[0] ?? '')
    await context.target.put(`damaged/${chunks[4]}`, new Uint8Array())
    const second = await save()
    assert.deepEqual([first.sentChunks, second.chunks, second.sentChunks, (await save()).sentChunks], [5, 5, 2, 0])
  }),
)

test(
  'a foreign file in the lock directory does not block a backup',
  withCluster(async ({ s3, save, store }) => {
    await s3('PUT', '/photos/a', LARGE)
    store.files.set('lock/.DS_Store', new Uint8Array(4))
    const names = [(await save()).name, (await save()).name]
    assert.equal(new Set(names).size, 2)
    assert.equal(store.files.has('lock/.DS_Store'), true)
  }),
)

test(
  'a bucket with versioning enabled, suspended and re-enabled is restored with all versions, delete markers and ids',
  withCluster(async ({ client, s3, save, restore }) => {
    const turn = async (status: string): Promise<void> => {
      const body = `<VersioningConfiguration><Status>${status}</Status></VersioningConfiguration>`
      assert.equal((await s3('PUT', '/photos?versioning', utf8(body)))[0], 200)
    }
    const put = async (name: string, sizeBytes: number): Promise<void> => {
      assert.equal((await s3('PUT', `/photos/${name}`, contentOf(sizeBytes, sizeBytes)))[0], 200)
    }
    const versions = async (): Promise<string> => text((await s3('GET', '/photos?versions'))[1])
    const paths = (list: string): readonly string[] =>
      Array.from(
        list.matchAll(/<Key>([^<]*)<\/Key><VersionId>([^<]*)/g),
        ([, key, id]) => `/photos/${key}?versionId=${id}`,
      )
    await put('cat', 20_000)
    await put('dog', 9)
    await turn('Enabled')
    for (const sizeBytes of [10, 20_001, 0]) await put('cat', sizeBytes)
    await s3('DELETE', '/photos/dog')
    await turn('Suspended')
    await put('bird', 20_002)
    await put('dog', 20_003)
    await s3('DELETE', '/photos/cat')
    await turn('Enabled')
    await put('bird', 11)
    await s3('DELETE', '/photos/dog')
    const before = await versions()
    // Error bodies differ by request id.
    const contentsOf = async (list: string): Promise<readonly unknown[]> =>
      Promise.all(
        paths(list).map(async (path) => {
          const [status, body] = await s3('GET', path)
          return [status, status === 200 && body]
        }),
      )
    const contents = await contentsOf(before)
    assert.equal(contents.length, 9)
    const saved = await save()
    assert.equal(saved.manifest.files?.count, 1, 'only bird is there, and the others are deleted')
    for (const path of paths(before)) assert.equal((await s3('DELETE', path))[0], 204)
    await client.buckets.delete('photos')
    const { files, damaged } = await restore(saved)
    assert.deepEqual([files, damaged], [1, []])
    assert.equal(await versions(), before)
    assert.deepEqual(await contentsOf(before), contents)
    // An existing bucket loses nothing, and an object deleted since is restored as the newest version.
    await s3('DELETE', '/photos/bird')
    const { length: deleted } = paths(await versions())
    assert.equal((await restore(saved)).files, 1)
    assert.equal(paths(await versions()).length, deleted + 1)
    assert.deepEqual(await s3('GET', '/photos/bird'), [200, contentOf(11, 11)])
  }),
)

test(
  'a bucket under restore returns 503 until complete, and a repeated restore uploads only what is missing',
  withCluster(async ({ client, calls, s3, save, restore }) => {
    await client.buckets.create('docs')
    const names = ['a', 'b', 'c', 'd']
    for (const name of names) assert.equal((await s3('PUT', `/photos/${name}`, LARGE))[0], 200)
    // Stored inline, so that the blob write that fails is a photo's, in whatever order they run.
    const small = LARGE.slice(0, 10)
    assert.equal((await s3('PUT', '/docs/one', small))[0], 200)
    const saved = await save()
    for (const path of ['/docs/one', ...names.map((name) => `/photos/${name}`)]) await s3('DELETE', path)
    for (const bucket of ['docs', 'photos']) await client.buckets.delete(bucket)

    let written = 0
    const seen: number[] = []
    const failing: ObjectBackupCalls = {
      ...calls,
      async writeBlob(part, content) {
        if (written === 3) throw new SkeinError(failure('permission-denied', 'the command is interrupted'))
        written++
        const done = await calls.writeBlob(part, content)
        seen.push((await s3('GET', '/photos/a'))[0])
        return done
      },
    }
    await assert.rejects(restore(saved, {}, failing), { code: 'permission-denied' })
    const responses = await Promise.all([
      s3('GET', '/photos/a'),
      s3('PUT', '/photos/new', LARGE),
      s3('GET', '/photos?list-type=2'),
      s3('DELETE', '/photos/a'),
      s3('DELETE', '/photos'),
    ])
    assert.deepEqual(
      responses.map(([status]) => status),
      [503, 503, 503, 503, 503],
    )
    assert.match(text(responses[0]?.[1] ?? LARGE), /being restored from a backup/)
    assert.deepEqual(new Set(seen), new Set([503]))
    assert.equal((await s3('GET', '/docs/one'))[0], 200, 'the other bucket is whole already')
    assert.equal((await s3('PUT', '/photos'))[0], 200, 'programs that make their bucket find it')
    assert.equal((await s3('GET', '/photos/a'))[0], 503)
    // A backup taken during the restore includes the bucket.
    const meanwhile = await save()

    written = -10
    const again = await restore(saved, {}, failing)
    assert.ok(written < -6, 'what was back already is not sent again')
    assert.equal(again.files + again.kept.length, 5)
    for (const name of names) assert.deepEqual(await s3('GET', `/photos/${name}`), [200, LARGE])
    assert.deepEqual(await s3('GET', '/docs/one'), [200, small])
    assert.equal((await s3('PUT', '/photos/new', LARGE))[0], 200)

    for (const name of [...names, 'new']) await s3('DELETE', `/photos/${name}`)
    await client.buckets.delete('photos')
    assert.ok((await restore(meanwhile)).files > 0)
    assert.equal((await s3('GET', '/photos?list-type=2'))[0], 200)
  }),
)
