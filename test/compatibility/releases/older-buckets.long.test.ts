/** `client.bucket` against the servers of older releases: a call works, or is refused with the cause. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { freePortRange, skein, temporaryDirectory, untilTrue } from '../../../src/cli/cli.testkit.ts'
import { keysOf } from '../../../src/client/objects/buckets.testkit.ts'
import { Skein, type Client } from '../../../src/index.ts'
import { buildOlder, missing, RELEASES } from './older.testkit.ts'

const commitOf = (version: string): string => RELEASES.find((release) => release.version === version)?.commit ?? ''

type Served = { readonly client: Client; readonly address: string; readonly folder: string }

async function serve(t: TestContext, version: string): Promise<Served> {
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
  return { client, address, folder: directory.path }
}

test('0.6.0 serves all but metadata and large streams', { skip: missing(commitOf('0.6.0')) }, async (t) => {
  const photos = (await serve(t, '0.6.0')).client.bucket('photos')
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
  const photos = (await serve(t, '0.5.0')).client.bucket('photos')
  const refused = { code: 'unimplemented', message: /needs a Skein server of 0\.6\.0/ }
  const calls = [photos.put('a', 'a'), photos.get('a'), photos.head('a'), photos.delete('a')]
  await Promise.all(calls.map((call) => assert.rejects(call, refused)))
  assert.deepEqual(await keysOf(photos.list()), [])
})

for (const { version, commit } of RELEASES.filter(({ knowsFiles }) => knowsFiles))
  test(`skein bucket transfers objects with a server of ${version}`, { skip: missing(commit) }, async (t) => {
    const { client, address, folder } = await serve(t, version)
    const bucket = async (...words: string[]): Promise<string> => {
      const ran = await skein(['bucket', ...words, '--endpoints', address])
      assert.deepEqual([ran.code, ran.stderr], [0, ''], words.join(' '))
      return ran.stdout
    }
    const listed = async (...words: string[]): Promise<readonly string[]> =>
      (await bucket('ls', ...words)).match(/photos\/.*/g) ?? []
    const [source, copy] = [join(folder, 'source'), join(folder, 'copy')]
    mkdirSync(source)
    writeFileSync(join(source, 'ü &+%41.txt'), 'meow')
    await bucket('copy', source, 'photos/a')
    await bucket('put', join(source, 'ü &+%41.txt'), 'photos/b')
    assert.deepEqual(await listed('photos'), ['photos/a/', 'photos/b'])
    assert.deepEqual(await listed('photos', '--recursive'), ['photos/a/ü &+%41.txt', 'photos/b'])
    await bucket('get', 'photos/a/ü &+%41.txt', copy)
    assert.equal(readFileSync(copy, 'utf8'), 'meow')
    await bucket('rm', 'photos/a', '--recursive')
    await bucket('rm', 'photos/b')
    assert.equal((await skein(['bucket', 'get', 'photos/b', copy, '--endpoints', address])).code, 2)
    assert.deepEqual([await listed('photos'), await client.accessKeys.list()], [[], []])
  })
