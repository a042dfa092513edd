/** Tests restores of versioned buckets. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text, utf8 } from '../../platform/base/index.ts'
import type { ObjectBackupCalls } from '../../client/index.ts'
import { contentOf } from '../../objects/placement-groups/sim-cluster.testkit.ts'
import { checkTarget } from './check.ts'
import { withCluster } from './cluster.testkit.ts'

const LARGE = contentOf(60_000, 1)
const SMALL = contentOf(9, 2)
const ENABLED = utf8('<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>')

test(
  'the newest version becomes current even if it is the largest, and an unversioned bucket gets only that one',
  withCluster(async ({ client, calls, context, s3, save, restore }) => {
    const put = async (name: string, content: Uint8Array): Promise<void> =>
      assert.equal((await s3('PUT', `/photos/${name}`, content))[0], 200)
    const versions = async (): Promise<string> => text((await s3('GET', '/photos?versions'))[1])
    await s3('PUT', '/photos?versioning', ENABLED)
    const names = ['a', 'b', 'c']
    for (const name of names) {
      await put(name, SMALL)
      await put(name, LARGE)
      await put(`${name}-deleted`, LARGE)
      await s3('DELETE', `/photos/${name}-deleted`)
      await put(`${name}-small`, LARGE.subarray(0, 9))
      await put(`${name}-small`, SMALL)
    }
    const saved = await save()
    const before = await versions()

    await client.buckets.create('other')
    const { damaged, lackOldVersions } = await restore(saved, { start: 'photos/', to: 'other' })
    assert.deepEqual([damaged, lackOldVersions.length], [[], 9], 'each name has an old version')
    for (const name of names) {
      assert.deepEqual(await s3('GET', `/other/${name}`), [200, LARGE])
      assert.deepEqual(await s3('GET', `/other/${name}-small`), [200, SMALL])
      assert.equal((await s3('GET', `/other/${name}-deleted`))[0], 404)
    }
    await save()
    assert.deepEqual((await checkTarget(context)).damage, [])

    for (const [, key, id] of before.matchAll(/<Key>([^<]*)<\/Key><VersionId>([^<]*)/g))
      assert.equal((await s3('DELETE', `/photos/${key}?versionId=${id}`))[0], 204)
    await client.buckets.delete('photos')
    const whole = await restore(saved, { start: 'photos/' })
    assert.deepEqual([whole.files, whole.lackOldVersions], [6, []])
    let sent = 0
    const counting: ObjectBackupCalls = {
      ...calls,
      writeBlob: async (file, content) => {
        sent++
        return calls.writeBlob(file, content)
      },
    }
    const again = await restore(saved, { start: 'photos/' }, counting)
    assert.deepEqual([again.lackOldVersions, sent], [[], 0], 'all of them are there, and are not sent again')
    assert.equal(await versions(), before)
    for (const name of names) assert.deepEqual(await s3('GET', `/photos/${name}`), [200, LARGE])
  }),
)
