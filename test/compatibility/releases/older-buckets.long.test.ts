/** `client.bucket` against the servers of older releases: a call works, or is refused with the cause. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { freePortRange, temporaryDirectory, untilTrue } from '../../../src/cli/cli.testkit.ts'
import { keysOf } from '../../../src/client/objects/buckets.testkit.ts'
import { Skein, type Bucket } from '../../../src/index.ts'
import { buildOlder, missing, RELEASES } from './older.testkit.ts'

const commitOf = (version: string): string => RELEASES.find((release) => release.version === version)?.commit ?? ''

async function bucketAt(t: TestContext, version: string): Promise<Bucket> {
  const directory = temporaryDirectory()
  const address = `127.0.0.1:${await freePortRange(1)}`
  const keyFile = join(directory.path, 'key')
  writeFileSync(keyFile, '07'.repeat(32), { mode: 0o600 })
  const flags = [
    'server',
    '--name',
    'S1',
    '--data',
    join(directory.path, 'S1'),
    '--listen',
    address,
    '--cluster',
    `S1=${address}`,
    '--cluster-key-file',
    keyFile,
  ]
  const server = spawn(process.execPath, [buildOlder(commitOf(version)), ...flags], { stdio: 'ignore' })
  const exited = once(server, 'exit')
  const client = Skein.connect({ endpoints: [address], timeoutMs: 60_000 })
  t.after(async () => {
    client.close()
    server.kill('SIGKILL')
    await exited
    await directory.remove()
  })
  const create = (): Promise<boolean> =>
    client.buckets.create('photos').then(
      () => true,
      () => false,
    )
  await untilTrue('the bucket is created', create)
  return client.bucket('photos')
}

test('0.6.0 serves all but metadata and large streams', { skip: missing(commitOf('0.6.0')) }, async (t) => {
  const photos = await bucketAt(t, '0.6.0')
  const keys = ['a', 'a/', 'a/b/c', 'a/b/d', 'a/e', 'a0']
  for (const key of keys) await photos.put(key, key, { contentType: 'text/plain', ifNoneMatch: '*' })
  assert.deepEqual(await keysOf(photos.list()), keys)
  assert.deepEqual(await keysOf(photos.list({ after: 'a/b/c', limit: 2 })), ['a/b/d', 'a/e'])
  assert.equal(await (await photos.get('a/b/c', { range: { offset: 2 } }))?.text(), 'b/c')
  assert.equal((await photos.head('a'))?.contentType, 'text/plain')
  await photos.delete('a')

  const refused = { code: 'unimplemented', message: /needs a Skein server of 0\.7\.0/ }
  await assert.rejects(photos.put('a', 'a', { metadata: { by: 'ann' } }), refused)
  await assert.rejects(photos.put('a', new Blob([new Uint8Array(9_000_000)]).stream()), refused)
  assert.equal(await photos.get('a'), undefined)
})

test('0.5.0 is refused by name', { skip: missing(commitOf('0.5.0')) }, async (t) => {
  const photos = await bucketAt(t, '0.5.0')
  const refused = { code: 'unimplemented', message: /needs a Skein server of 0\.6\.0/ }
  const calls = [photos.put('a', 'a'), photos.get('a'), photos.head('a'), photos.delete('a')]
  await Promise.all(calls.map((call) => assert.rejects(call, refused)))
  assert.deepEqual(await keysOf(photos.list()), [])
})
