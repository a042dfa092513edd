/** Tests restores with lifecycle rules, missing names and concurrent writes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text, utf8 } from '../../platform/base/index.ts'
import type { ObjectBackupCalls } from '../../client/index.ts'
import { contentOf } from '../../objects/placement-groups/sim-cluster.testkit.ts'
import { withCluster } from './cluster.testkit.ts'

const DAY_MS = 86_400_000
const rule = (id: string, prefix: string, action: string): string =>
  `<Rule><ID>${id}</ID><Status>Enabled</Status><Filter><Prefix>${prefix}</Prefix></Filter>${action}</Rule>`
const days = (count: number): string => `<Expiration><Days>${count}</Days></Expiration>`
const rules = (...all: readonly string[]): Uint8Array =>
  utf8(`<LifecycleConfiguration>${all.join('')}</LifecycleConfiguration>`)

test(
  'a new bucket gets the lifecycle rules of the backup, and an existing one keeps its own',
  withCluster(async ({ client, s3, save, restore }) => {
    await client.buckets.create('photos-2')
    assert.equal((await s3('PUT', '/photos-2?lifecycle', rules(rule('privacy', 'cv/', days(90)))))[0], 200)
    const before = await s3('GET', '/photos-2?lifecycle')
    const saved = await save()
    for (const bucket of ['photos', 'photos-2']) await client.buckets.delete(bucket)
    assert.deepEqual((await restore(saved)).withoutRules, [])
    assert.deepEqual(await s3('GET', '/photos-2?lifecycle'), before)
    assert.equal((await s3('GET', '/photos?lifecycle'))[0], 404)
    assert.deepEqual((await restore(saved)).withoutRules, [])
    await s3('DELETE', '/photos-2?lifecycle')
    assert.deepEqual((await restore(saved, { replaces: true })).withoutRules, ['photos-2'])
    assert.equal((await s3('GET', '/photos-2?lifecycle'))[0], 404)
  }),
)

test(
  'a new bucket gets the public prefixes of the backup, and an existing one keeps its own',
  withCluster(async ({ client, s3, save, restore }) => {
    const publicPrefixes = await client.buckets.makePublic('photos', { prefix: 'avatars/' })
    await client.buckets.create('photo')
    const before = [await client.buckets.list(), await s3('GET', '/photos?policy')]
    const saved = await save()
    for (const bucket of ['photo', 'photos']) await client.buckets.delete(bucket)
    assert.deepEqual((await restore(saved)).publicBuckets, [{ name: 'photos', publicPrefixes, isRestored: true }])
    assert.deepEqual([await client.buckets.list(), await s3('GET', '/photos?policy')], before)
    await client.buckets.makePrivate('photos')
    assert.deepEqual((await restore(saved)).publicBuckets, [{ name: 'photos', publicPrefixes, isRestored: false }])
    assert.equal((await s3('GET', '/photos?policy'))[0], 404)
  }),
)

test(
  'a restore reports the earliest expiration by the rules of the bucket that gets the objects',
  withCluster(async ({ client, context, s3, save, restore }) => {
    await s3(
      'PUT',
      '/photos?versioning',
      utf8('<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'),
    )
    for (const key of ['logs/a', 'logs/b', 'kept', 'kept', 'kept', 'kept']) await s3('PUT', `/photos/${key}`, utf8(key))
    const saved = await save()
    await client.buckets.create('other')
    await s3(
      'PUT',
      '/other?versioning',
      utf8('<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'),
    )
    const noncurrent = `<NoncurrentVersionExpiration><NoncurrentDays>3</NoncurrentDays><NewerNoncurrentVersions>1</NewerNoncurrentVersions></NoncurrentVersionExpiration>`
    const past = '<Expiration><Date>1970-01-01T00:00:00Z</Date></Expiration>'
    const all = rules(rule('late', 'logs/', days(90)), rule('past', 'logs/', past), rule('old', '', noncurrent))
    assert.equal((await s3('PUT', '/other?lifecycle', all))[0], 200)
    const { expiring } = await restore(saved, { start: 'photos/', to: 'other' })
    const midnightMs = Math.ceil(context.world.clock.wallMs() / DAY_MS) * DAY_MS
    assert.deepEqual(
      expiring
        .toSorted((a, b) => a.firstMs - b.firstMs)
        .map((one) => [one.bucket, one.rule, one.isOld, one.count, one.firstMs]),
      [
        ['other', 'past', false, 2, midnightMs],
        ['other', 'old', true, 2, midnightMs + 3 * DAY_MS],
      ],
    )
    await s3('DELETE', '/photos/logs/a')
    const own = await restore(saved, { start: 'photos/logs/a', isExactName: true })
    assert.deepEqual([own.files, own.expiring, own.wasDeleted], [1, [], false])
    await s3('DELETE', '/photos/logs/a')
    assert.equal((await restore(await save(), { start: 'photos/logs/a', isExactName: true })).wasDeleted, true)
  }),
)

test(
  'a restore of a name that the backup lacks fails and creates nothing, but an empty bucket is restored',
  withCluster(async ({ client, s3, save, restore }) => {
    await client.buckets.create('empty')
    await s3('PUT', '/photos/2026/cat.jpg', utf8('cat'))
    const saved = await save()
    await s3('DELETE', '/photos/2026/cat.jpg')
    for (const bucket of ['photos', 'empty']) await client.buckets.delete(bucket)
    for (const options of [
      { start: 'photo/' },
      { start: '/' },
      { start: 'photos/2027/' },
      { start: 'photos/2026/cat', isExactName: true },
      { start: 'photos/', isExactName: true },
      { start: 'photos/', to: 'nowhere' },
    ])
      await assert.rejects(restore(saved, options), { code: 'not-found' }, JSON.stringify(options))
    assert.deepEqual(await client.buckets.list(), [])
    assert.deepEqual((await restore(saved, { start: 'empty/' })).buckets, ['empty'])
  }),
)

test('an object that is written while it is being restored stays, with or without versioning', async () => {
  await withCluster(async ({ calls, s3, save, restore }) => {
    for (const key of ['plain', 'versioned']) await s3('PUT', `/photos/${key}`, contentOf(20_000, 1))
    const saved = await save()
    for (const key of ['plain', 'versioned']) await s3('DELETE', `/photos/${key}`)
    for (const key of ['plain', 'versioned']) {
      if (key === 'versioned')
        await s3(
          'PUT',
          '/photos?versioning',
          utf8('<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'),
        )
      // At this point the restore has seen that the key is free, but has not committed.
      const racing: ObjectBackupCalls = {
        ...calls,
        async writeBlob(blob, content) {
          assert.equal((await s3('PUT', `/photos/${key}`, utf8('written meanwhile')))[0], 200)
          return calls.writeBlob(blob, content)
        },
      }
      const { files, kept } = await restore(saved, { start: `photos/${key}`, isExactName: true }, racing)
      assert.equal(text((await s3('GET', `/photos/${key}`))[1]), 'written meanwhile')
      assert.deepEqual({ files, kept }, { files: 0, kept: [`photos/${key}`] })
    }
  })()
})
