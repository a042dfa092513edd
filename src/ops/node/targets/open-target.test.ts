/** `openTarget` as a server uses it: its errors, and a directory. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { devNull } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { temporaryDirectory } from '../../../cli/cli.testkit.ts'
import { withDisk } from '../backup-files/backup-file.ts'
import { openTarget, type TargetSettings } from './index.ts'

const credentials = async () => ({ accessKeyId: 'a', secretAccessKey: 'b' })

test('unusable settings are an invalid request that names the option', async () => {
  const endpoint = 'http://127.0.0.1:9'
  const cases: readonly (readonly [string, object, RegExp])[] = [
    ['s3://', {}, /names no bucket/],
    ['s3://b', { credentials }, /Give the option `endpoint` or AWS_ENDPOINT_URL, or for AWS the option `region`/],
    ['s3://b', { endpoint: 'minio:9000', credentials }, /^the option `endpoint`: "minio:9000" is not/],
    ['s3://b', { endpoint, credentials, addressing: 'host' }, /`addressing` takes path or virtual/],
    ['s3://b', { endpoint, credentials, addressing: 'virtual' }, /b\.127\.0\.0\.1 is not a host name/],
    ['s3://b', { endpoint, credentials: { accessKeyId: 'a' } }, /`credentials` must be a function/],
    ['s3://b', { endpoint, variables: { AWS_SHARED_CREDENTIALS_FILE: devNull } }, /no access key/],
  ]
  await withDisk(async (world) => {
    for (const [location, given, message] of cases) {
      const settings: TargetSettings = { variables: {}, ...given }
      assert.throws(() => openTarget(world, location, settings), {
        code: 'invalid-request',
        message,
        hint: /^(?!.*--)/,
      })
    }
  })
})

test('a directory lists a range across numbered folders, and leaves signals and temporary files alone', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const listeners = process.listenerCount('SIGTERM')
  await withDisk(async (world) => {
    const target = openTarget(world, directory.path)
    const names = ['log/000/998', 'log/000/999', 'log/001/000', 'log/001/001', 'log/002/000']
    for (const name of names.toReversed()) assert.equal(await target.put(name, Uint8Array.of(1), 'new'), true)
    assert.equal(await target.put('log/002/000', Uint8Array.of(2), 'new'), false)
    for (const [at, after] of ['', ...names].entries())
      for (const limit of [0, 2, undefined])
        assert.deepEqual(
          (await target.list('log/', { after, limit })).map(({ name }) => name),
          names.slice(at).slice(0, limit),
        )
    assert.equal(await target.hasConditionalWrites?.(), true)
  })
  assert.deepEqual(readdirSync(join(directory.path, 'log', '002')), ['000'])
  assert.equal(process.listenerCount('SIGTERM'), listeners)
})
