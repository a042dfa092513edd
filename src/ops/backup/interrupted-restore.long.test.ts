/** Tests commands that run between an interrupted restore and its retry. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { ObjectBackupCalls } from '../../client/index.ts'
import { contentOf } from '../../objects/placement-groups/sim-cluster.testkit.ts'
import { withCluster } from './cluster.testkit.ts'
import { mayRestoreAccessKeys } from './index.ts'

const LARGE = contentOf(20_000, 1)

test(
  'restoring one object does not open a partly restored bucket, but restoring the whole bucket does',
  withCluster(async ({ client, calls, s3, save, restore }) => {
    for (const name of ['a', 'b']) assert.equal((await s3('PUT', `/photos/${name}`, LARGE))[0], 200)
    const saved = await save()
    for (const name of ['a', 'b']) await s3('DELETE', `/photos/${name}`)
    await client.buckets.delete('photos')
    const failing: ObjectBackupCalls = {
      ...calls,
      writeBlob: async () => Promise.reject(new SkeinError(failure('permission-denied', 'it is interrupted'))),
    }
    await assert.rejects(restore(saved, {}, failing), { code: 'permission-denied' })
    for (const options of [{ start: 'photos/a', isExactName: true }, { start: 'photos/a' }]) {
      assert.deepEqual((await restore(saved, options)).staysClosed, ['photos'])
      assert.equal((await s3('GET', '/photos/b'))[0], 503)
    }
    const { files, kept, staysClosed } = await restore(saved, { start: 'photos/' })
    assert.deepEqual({ files, kept, staysClosed }, { files: 1, kept: ['photos/a'], staysClosed: [] })
    for (const name of ['a', 'b']) assert.deepEqual(await s3('GET', `/photos/${name}`), [200, LARGE])
    // A missing bucket is created and opened with just the requested object.
    for (const name of ['a', 'b']) await s3('DELETE', `/photos/${name}`)
    await client.buckets.delete('photos')
    assert.equal((await restore(saved, { start: 'photos/a', isExactName: true })).files, 1)
    assert.equal((await s3('GET', '/photos/a'))[0], 200)
  }),
)

test(
  'access keys are restored after an interruption, but not into a cluster with other keys or buckets',
  withCluster(async ({ client, calls, context, s3, save, restore }) => {
    await s3('PUT', '/photos/a', LARGE)
    await client.accessKeys.create()
    const saved = await save()
    const { files } = saved.manifest
    assert.ok(files !== undefined)
    const mayTake = async (): Promise<boolean> => mayRestoreAccessKeys(context, files, client)
    assert.equal(await mayTake(), false, 'a bucket is in use')
    await s3('DELETE', '/photos/a')
    await client.buckets.delete('photos')
    const ids = (await client.accessKeys.list()).map(({ id }) => id).toSorted()
    for (const id of ids) await client.accessKeys.revoke(id)
    let restored = 0
    const failing: ObjectBackupCalls = {
      ...calls,
      async restoreKey(key) {
        if (restored++ > 0) throw new SkeinError(failure('permission-denied', 'it is interrupted'))
        return calls.restoreKey(key)
      },
    }
    await assert.rejects(restore(saved, { withKeys: true }, failing), { code: 'permission-denied' })
    assert.equal((await client.accessKeys.list()).length, 1)
    assert.equal(await mayTake(), true)
    const { id } = await client.accessKeys.create()
    assert.equal(await mayTake(), false, 'somebody has made a key')
    await client.accessKeys.revoke(id)
    assert.equal((await restore(saved, { withKeys: await mayTake() })).accessKeys.length, 1)
    assert.deepEqual((await client.accessKeys.list()).map((key) => key.id).toSorted(), ids)
  }),
)

/** Executes every write twice: the response to the first attempt is lost. */
function losingFirst<R extends object, T>(send: (request: R) => Promise<T>): (request: R) => Promise<T> {
  const seen = new Set<R>()
  return async (request) => {
    const response = await send(request)
    if (seen.has(request) || ('asks' in request && request.asks === true)) return response
    seen.add(request)
    throw new SkeinError(failure('outcome-unknown', 'the server was killed'))
  }
}

test(
  'a restore continues, and counts everything once, if responses are lost',
  withCluster(async ({ client, calls, s3, save, restore }) => {
    const objects = Object.entries({ large: LARGE, small: contentOf(10, 2) })
    for (const [name, content] of objects) await s3('PUT', `/photos/${name}`, content)
    const saved = await save()
    for (const [name] of objects) await s3('DELETE', `/photos/${name}`)
    await client.buckets.delete('photos')
    const ids = (await client.accessKeys.list()).map(({ id }) => id)
    for (const id of ids) await client.accessKeys.revoke(id)
    const lossy: ObjectBackupCalls = {
      ...calls,
      restoreFile: losingFirst((request) => calls.restoreFile(request)),
      restoreBucket: losingFirst((request) => calls.restoreBucket(request)),
      restoreKey: losingFirst((request) => calls.restoreKey(request)),
    }
    const { files, kept, staysClosed, accessKeys } = await restore(saved, { withKeys: true }, lossy)
    assert.deepEqual({ files, kept, staysClosed, accessKeys }, { files: 2, kept: [], staysClosed: [], accessKeys: ids })
    for (const [name, content] of objects) assert.deepEqual(await s3('GET', `/photos/${name}`), [200, content])
  }),
)
