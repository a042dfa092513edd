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

test(
  'a noncurrent version stays so if what was restored above it is deleted in between',
  withCluster(
    async ({ simulation, cluster, client, calls, s3, save, restore }) => {
      await client.buckets.create('other')
      for (const bucket of ['photos', 'other']) await s3('PUT', `/${bucket}?versioning`, ENABLED)
      const sizes = Object.entries({ inline: 9, large: 5_000, packed: 1_000, replaced: 1_000 })
      for (const [key, sizeBytes] of sizes) await s3('PUT', `/photos/${key}`, contentOf(sizeBytes, 1))
      while (cluster.packCounts.pointers < 2) await simulation.sleep(200)
      for (const key of ['inline', 'large', 'packed']) await s3('DELETE', `/photos/${key}`)
      await s3('PUT', '/photos/replaced', SMALL)
      const idsIn = async (bucket: string, key: string): Promise<readonly string[]> =>
        text((await s3('GET', `/${bucket}?versions&prefix=${key}`))[1]).match(/(?<=<VersionId>)[^<]+/g) ?? []
      const restoreFile: ObjectBackupCalls['restoreFile'] = async (request) => {
        const key = text(request.key)
        if (request.isOld)
          for (const id of await idsIn('other', key)) await s3('DELETE', `/other/${key}?versionId=${id}`)
        return calls.restoreFile(request)
      }
      const report = await restore(await save(), { start: 'photos/', to: 'other' }, { ...calls, restoreFile })
      assert.deepEqual(report.lackOldVersions, ['photos/replaced'])
      for (const [key] of sizes) {
        assert.equal((await s3('GET', `/other/${key}`))[0], 404, key)
        assert.deepEqual(await idsIn('other', key), key === 'replaced' ? [] : await idsIn('photos', key))
      }
    },
    { packFromBytes: 0, packBytes: 2_000 },
  ),
)
