/** Encrypted backups, from a real server. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { test } from 'node:test'
import { runHere } from '../cli.testkit.ts'
import { LARGE, withClient } from './backup-files.testkit.ts'
import { saveSpaceFiles } from './space-files.testkit.ts'
import { startSource } from './targets.testkit.ts'

const filesIn = (directory: string): readonly string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .map((name) => join(directory, name))
    .filter((path) => statSync(path).isFile())
    .toSorted()

const contentOf = (directory: string): Buffer =>
  Buffer.concat(filesIn(directory).flatMap((path) => [Buffer.from(path.slice(directory.length)), readFileSync(path)]))

function swap(one: string, other: string): void {
  renameSync(one, `${one}.moved`)
  renameSync(other, one)
  renameSync(`${one}.moved`, other)
}

async function succeeds(...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runHere(words)
  assert.equal(code, 0, `${words.join(' ')}: ${stdout}${stderr}`)
  return stdout
}

async function fails(reason: RegExp, ...words: readonly string[]): Promise<void> {
  const { code, stdout, stderr } = await runHere(words)
  assert.match(stdout + stderr, reason, words.join(' '))
  assert.equal(code, 1, `${words.join(' ')}: ${stderr}`)
}

test('encrypted backups', async (t) => {
  const { directory, address, at, s3, key: accessKey } = await startSource(t)
  const path = (...names: readonly string[]): string => join(directory, ...names)
  for (const name of ['key', 'wrong']) await succeeds('keygen', path(name))
  const key = ['--encryption-key-file', path('key')]
  const wrong = ['--encryption-key-file', path('wrong')]
  await s3('PUT', '/photos/hidden-object-name', { body: 'hidden-inline-content' })
  await withClient([address], async (client) => {
    await client.put('hidden-key', 'hidden-value')
    await client.users.add('hidden-user', 'password')
    await client.spaces.create('orders')
    await client.space('orders').put('hidden-order', '7')
  })
  const secrets = ['key', 'value', 'user', 'order', 'object-name', 'inline-content']
    .map((what) => `hidden-${what}`)
    .concat(['photos', accessKey.id])
    .map((one) => Buffer.from(one))
    .concat([Buffer.from(LARGE.subarray(1_000, 1_032))])
  const found = (location: string): number => secrets.filter((one) => contentOf(location).includes(one)).length
  const [plain, target] = [path('plain'), path('target')]
  await succeeds('backup', 'create', plain, ...at)
  await succeeds('backup', 'create', target, ...key, ...at)

  await t.test('hold no plaintext, and no hash of it', () => {
    assert.equal(found(plain), secrets.length, 'the search finds every secret in an unencrypted backup')
    assert.equal(found(target), 0)
    assert.doesNotMatch(contentOf(target).toString('latin1'), /orders|\$2[aby]\$\d\d\$/)
    const hashes = filesIn(join(plain, 'pieces')).map((file) => basename(file))
    assert.ok(filesIn(join(plain, 'pieces')).every((file, i) => hashes[i] === sha256(readFileSync(file))))
    for (const hash of hashes) assert.ok(!contentOf(target).includes(hash))
  })

  await t.test('are refused without their key, and never mixed with unencrypted ones', async () => {
    const before = [contentOf(plain), contentOf(target)]
    const commandsFor = (location: string): readonly (readonly string[])[] => [
      ['backup', 'create', location, ...at],
      ['backup', 'list', location],
      ['backup', 'verify', location],
      ['backup', 'prune', location, '--keep', '0'],
      ['restore', location, '--bucket', 'photos', ...at],
      ['restore', location, '--up-data', path('never')],
    ]
    for (const words of commandsFor(target)) {
      await fails(/is encrypted\n.*--encryption-key-file/, ...words)
      await fails(/is encrypted with the key \w+, but the given key is/, ...words, ...wrong)
    }
    for (const words of commandsFor(plain)) await fails(/is not encrypted, although a key was given/, ...words, ...key)
    assert.deepEqual([contentOf(plain), contentOf(target)], before)

    for (const [from, to, own] of [
      [plain, target, key],
      [target, plain, []],
    ] as const) {
      const planted = join(to, 'moments', '2099-01-01T00-00-00.json')
      cpSync(filesIn(join(from, 'moments'))[0] ?? '', planted)
      const reason = /encrypted, unlike the other snapshots/
      await fails(reason, 'restore', to, '--bucket', 'photos', ...own, ...at)
      await fails(reason, 'backup', 'prune', to, '--keep', '0', ...own)
      await succeeds('backup', 'prune', to, '--at', basename(planted, '.json'), ...own)
    }
  })

  await t.test('are incremental, and can be pruned, checked and restored', async () => {
    assert.match(await succeeds('backup', 'create', target, ...key, ...at), /sent 0 of 1 chunk/)
    assert.match(await succeeds('backup', 'prune', target, '--keep', '0', ...key), /1 snapshot forgotten, 1 kept/)
    assert.match(await succeeds('backup', 'list', target, ...key), /default, orders/)
    await s3('DELETE', '/photos/cat')
    // The key alone is enough, even without the file that names it.
    rmSync(join(target, 'cluster'))
    await fails(/is encrypted\n/, 'backup', 'create', target, ...at)
    assert.match(await succeeds('backup', 'verify', target, ...key), /1 snapshot and 1 chunk are intact/)
    await succeeds('restore', target, '--bucket', 'photos', ...key, ...at)
    assert.deepEqual((await s3('GET', '/photos/cat')).bytes, LARGE.subarray(0, 200_000))
    const { stdout: advice } = await runHere(['restore', target, '--up-data', path('new'), '--servers', '1', ...key])
    assert.match(advice, /restore the rest: .*--encryption-key-file/)
  })

  await t.test('reveal truncated and swapped content', async () => {
    const [one = '', other = ''] = filesIn(join(target, 'pieces'))
    swap(one, other)
    await fails(/does not belong here/, 'backup', 'verify', target, ...key)
    swap(one, other)
    truncateSync(filesIn(join(target, 'chunks'))[0] ?? '', 81 + 65_552)
    await fails(
      /photos\/cat: chunks\S+ is truncated/,
      'restore',
      target,
      '--bucket',
      'photos',
      '--force',
      ...key,
      ...at,
    )
    const [manifest = ''] = filesIn(join(target, 'moments'))
    renameSync(manifest, join(target, 'moments', '2099-01-01T00-00-00.json'))
    await fails(/does not belong here/, 'restore', target, '--space', 'orders', ...key, ...at)
  })

  await t.test('work as files and directories of files', async () => {
    const [monday, tuesday, file] = [path('monday'), path('tuesday'), path('orders.skein')]
    for (const day of [monday, tuesday]) await saveSpaceFiles(day, ['default', 'orders'], at, key)
    await succeeds('backup', 'create', file, '--space', 'orders', ...key, ...at)
    assert.equal(found(monday), 0)
    for (const location of [monday, file]) {
      assert.match(await succeeds('backup', 'verify', location, ...key), /orders.skein is intact/)
      await fails(/is encrypted\n/, 'backup', 'verify', location)
      await fails(/but the given key is/, 'restore', location, '--space', 'orders', ...wrong, ...at)
    }
    assert.match(await succeeds('restore', file, '--space', 'copy', ...key, ...at), /copy has 1 key/)
    await withClient([address], async (client) => client.spaces.delete('orders'))
    swap(join(monday, 'orders.skein'), join(tuesday, 'orders.skein'))
    await fails(/orders was not restored: .*does not belong here/, 'restore', monday, '--all-spaces', ...key, ...at)
    swap(join(monday, 'orders.skein'), join(tuesday, 'orders.skein'))
    assert.match(await succeeds('restore', monday, '--all-spaces', ...key, ...at), /orders has 1 key/)
    const manifest = join(monday, '.skein-spaces.json')
    writeFileSync(manifest, readFileSync(manifest, 'utf8').replace(',"orders"', ''))
    await fails(/does not belong here/, 'backup', 'verify', monday, ...key)
    truncateSync(file, statSync(file).size - 1)
    await fails(/truncated or changed/, 'restore', file, '--space', 'other', ...key, ...at)
  })
})

const sha256 = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')
