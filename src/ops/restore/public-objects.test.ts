/** No restore or undelete lets anonymous clients read what they never could. */
import assert from 'node:assert/strict'
import { previewObjects, restoreAllSpaces, restoreBucket } from './index.ts'
import { Interrupted, neverOpening, operatorTest } from './operator.testkit.ts'

const [SECRET, LOGO] = ['/press/verträge/1', '/press/logos/1']
const PRESS = { start: 'press/' }
const REFUSAL = { code: 'invalid-request', message: /^1 object .* would become public: "press\/verträge\/1"$/ }

operatorTest(
  'a public bucket takes private objects only with --allow-public',
  async ({ client, s3, save, open, anonymous }) => {
    for (const bucket of ['press', 'site']) await client.buckets.create(bucket)
    await client.buckets.makePublic('press', { prefix: 'logos/' })
    await client.buckets.makePublic('site')
    await s3('PUT', SECRET, LOGO)
    const restore = await open(await save())
    const { objects } = restore
    await assert.rejects(restoreBucket(restore, objects, { ...PRESS, to: 'site' }), REFUSAL)

    await client.buckets.makePublic('press', { prefix: 'verträge/' })
    assert.equal((await restoreBucket(restore, objects, PRESS)).report.kept.length, 2)
    await assert.rejects(restoreAllSpaces(restore, { names: [], replaces: true }), REFUSAL)
    await s3('DELETE', SECRET, LOGO)
    assert.match((await previewObjects(restore, objects, PRESS)).refusal?.message ?? '', REFUSAL.message)
    await assert.rejects(restoreBucket(restore, objects, PRESS), REFUSAL)
    assert.deepEqual(await anonymous(SECRET, LOGO), [404, 404])
    await restoreBucket(restore, objects, { start: 'press/logos/' })
    assert.deepEqual(await anonymous(SECRET, LOGO), [404, 200])
    await restoreBucket({ ...restore, allowsPublic: true }, objects, PRESS)
    assert.deepEqual(await anonymous(SECRET, LOGO), [200, 200])
  },
)

operatorTest(
  'a prefix that was emptied and published during the backup returns as private',
  async ({ client, s3, save, open, anonymous }) => {
    await client.buckets.create('press')
    await s3('PUT', SECRET, LOGO)
    const snapshot = await save(async () => {
      await s3('DELETE', SECRET)
      for (const prefix of ['logos/', 'verträge/']) await client.buckets.makePublic('press', { prefix })
    })
    const restore = await open(snapshot)
    await assert.rejects(restoreBucket(restore, restore.objects, PRESS), REFUSAL)
    await s3('DELETE', LOGO)
    await client.buckets.delete('press')
    const { publicBuckets } = await previewObjects(restore, restore.objects, PRESS)
    assert.deepEqual(publicBuckets, [{ name: 'press', publicPrefixes: ['logos/'] }])
    const { report } = await restoreBucket(restore, restore.objects, PRESS)
    assert.deepEqual(
      [report.files, report.publicBuckets[1]],
      [2, { name: 'press', publicPrefixes: ['verträge/'], isRestored: false }],
    )
    assert.deepEqual(await anonymous(SECRET, LOGO), [404, 200])
  },
)

operatorTest(
  'a restore does not publish what an interrupted one of a private snapshot has left',
  async ({ client, s3, save, open, anonymous }) => {
    await client.buckets.create('press')
    await s3('PUT', SECRET)
    const older = await open(await save())
    await s3('DELETE', SECRET)
    await client.buckets.makePublic('press')
    const newer = await open(await save())
    await client.buckets.delete('press')
    await assert.rejects(restoreBucket(older, neverOpening(older.objects), PRESS), Interrupted)
    await restoreBucket(newer, newer.objects, PRESS)
    assert.deepEqual([(await client.buckets.size('press')).files, await anonymous(SECRET)], [1, [404]])
  },
)

operatorTest(
  'undelete withholds an object that was deleted before its bucket became public',
  async ({ client: { buckets }, s3, save, open, anonymous }) => {
    await buckets.create('press')
    await buckets.keepVersions('press', { days: 7 })
    await s3('PUT', SECRET, LOGO)
    await s3('DELETE', SECRET)
    await buckets.makePublic('press')
    await s3('DELETE', SECRET, LOGO)
    for (const dryRun of [true, false])
      await assert.rejects(buckets.undelete('press', 60_000, { dryRun }), { message: /^1 of 2 objects .*verträge/ })
    assert.deepEqual(await anonymous(SECRET, LOGO), [404, 404])
    assert.deepEqual(await buckets.undelete('press', 60_000, { prefix: 'logos/' }), ['logos/1'])

    // A restored version is newer than the policy.
    await buckets.create('site')
    await buckets.keepVersions('site', { days: 7 })
    await buckets.makePublic('site')
    const restore = await open(await save())
    await restoreBucket(restore, restore.objects, { ...PRESS, to: 'site' })
    await assert.rejects(buckets.undelete('site', 60_000), { message: /^1 of 1 objects/ })
    assert.deepEqual(await buckets.undelete('press', 60_000, { allowPublic: true }), ['verträge/1'])
  },
)
