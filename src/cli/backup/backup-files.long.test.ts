/** Backs up and restores real clusters with their objects. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { filesBelow } from '../data/walk-directory.ts'
import { freePortRange, skein, startCluster, temporaryDirectory } from '../cli.testkit.ts'
import { fill, LARGE, ROOT, s3Client, seen, withClient } from './backup-files.testkit.ts'

/** Corrupts the first saved chunk, and returns its path. */
function spoil(target: string, change: (path: string, bytes: Buffer) => void): string {
  const chunks = join(target, 'chunks')
  const [shard = ''] = readdirSync(chunks).toSorted()
  const [name = ''] = readdirSync(join(chunks, shard)).toSorted()
  const path = join(chunks, shard, name)
  change(path, readFileSync(path))
  return path
}

test('corruption in a backup is detected, never restored, and repaired by the next backup', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const port = await freePortRange(1)
  const running = await startCluster(['--servers', '1', '--port', String(port), '--data', join(directory.path, 'one')])
  t.after(() => running.child.kill('SIGKILL'))
  const at = ['--endpoints', `127.0.0.1:${port}`]
  const key = await withClient([`127.0.0.1:${port}`], async (client) => {
    await client.buckets.create('photos')
    return client.accessKeys.create()
  })
  const s3 = s3Client(`127.0.0.1:${port}`, key)
  assert.equal((await s3('PUT', '/photos/cat', { body: LARGE.subarray(0, 200_000) })).status, 200)
  assert.equal((await s3('PUT', '/photos/note', { body: 'small' })).status, 200)
  const target = join(directory.path, 'target')
  const save = ['backup', 'create', target, ...at]
  const check = ['backup', 'verify', target]
  assert.equal((await skein(save)).code, 0)
  assert.match((await skein(check)).stdout, /1 snapshot and 1 chunk are intact/)

  const spoilt: readonly ((path: string, bytes: Buffer) => void)[] = [
    (path, bytes) => {
      bytes[100_000] = (bytes[100_000] ?? 0) ^ 1
      writeFileSync(path, bytes)
    },
    (path, bytes) => writeFileSync(path, bytes.subarray(0, bytes.length / 2)),
    (path) => rmSync(path),
  ]
  for (const change of spoilt) {
    spoil(target, change)
    const found = await skein(check)
    assert.equal(found.code, 1)
    assert.match(found.stdout, /photos\/cat: chunks\/.* (?:is damaged|has \d+ of \d+ bytes|is missing)/)
    const restored = await skein(['restore', target, '--bucket', 'photos', '--force', ...at])
    assert.equal(restored.code, 1)
    assert.match(restored.stdout, /1 object with 5 B is back in photos\n.*damaged in the backup: 1\n.*photos\/cat/)
    assert.match((await skein(save)).stdout, /sent 1 of 1 chunk/)
    assert.equal((await skein(check)).code, 0)
  }

  // Restore a single object; existing objects are kept.
  assert.equal((await s3('DELETE', '/photos/cat')).status, 204)
  const one = await skein(['restore', target, '--bucket', 'photos', '--file', 'cat', ...at])
  assert.match(one.stdout, /1 object with 195 KiB is back/, one.stderr)
  assert.deepEqual((await s3('GET', '/photos/cat')).bytes, LARGE.subarray(0, 200_000))
  assert.equal((await s3('PUT', '/photos/note', { body: 'newer' })).status, 200)
  assert.match(
    (await skein(['restore', target, '--bucket', 'photos', ...at])).stdout,
    /2 objects existed and were left unchanged/,
  )
  assert.equal((await s3('GET', '/photos/note')).body, 'newer')

  assert.equal((await skein(['backup', 'list', target])).stdout.trim().split('\n').length, 5)
  assert.match((await skein(['backup', 'prune', target, '--keep', '0'])).stdout, /3 snapshots forgotten, 1 kept/)
  assert.equal((await skein(check)).code, 0)

  // The only replica of an object is lost. The rest is backed up, and the backup is reported as incomplete.
  assert.equal((await s3('PUT', '/photos/lost', { body: LARGE.subarray(200_000, 400_000) })).status, 200)
  const disk = join(directory.path, 'one', 'S1', 'files')
  const files = readdirSync(disk, { recursive: true, encoding: 'utf8' })
  const newest = files
    .flatMap((file) => {
      // The running server may delete a listed file.
      const stats = statSync(join(disk, file), { throwIfNoEntry: false })
      return stats?.isFile() === true ? [{ path: join(disk, file), stats }] : []
    })
    .toSorted((a, b) => b.stats.mtimeMs - a.stats.mtimeMs)[0]
  rmSync(newest?.path ?? '')
  const partial = await skein(save)
  assert.equal(partial.code, 8, partial.stderr)
  assert.match(partial.stdout, /No server could provide 1 chunk/)

  writeFileSync(join(target, 'cluster'), 'abc\n')
  const other = await skein(save)
  assert.match(other.stderr, /these are backups of the cluster abc, and not of/)
  running.child.kill('SIGTERM')
  await running.ended()
})

const AS_ROOT = ['--user', `${ROOT.username}:${ROOT.password}`]

test('a cluster is restored with its objects, permissions and working access keys', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const port = await freePortRange(3)
  const one = join(directory.path, 'one')
  const running = await startCluster(['--servers', '3', '--port', String(port), '--data', one])
  t.after(() => running.child.kill('SIGKILL'))
  const endpoints = running.ready.servers.map(({ address }) => address)
  const [endpoint = ''] = endpoints
  const { own, reader, gone } = await withClient(endpoints, async (client) => {
    await client.put('greeting', 'hello')
    await client.users.add('root', ROOT.password)
    await client.users.grant('root', 'root')
    for (const name of ['gone', 'ann', 'bob']) await client.users.add(name, 'secret')
    await client.users.enable()
    return withClient(
      endpoints,
      async (root) => {
        await root.buckets.create('photos')
        await root.buckets.create('closed')
        await root.buckets.allow('photos', 'gone', 'readwrite')
        await root.buckets.allow('photos', 'bob', 'read')
        await root.buckets.allow('photos', 'ann', 'readwrite')
        const keys = {
          own: await root.accessKeys.create(),
          reader: await root.accessKeys.create({ user: 'bob' }),
          gone: await root.accessKeys.create({ user: 'gone' }),
        }
        await root.users.delete('gone')
        return keys
      },
      ROOT,
    )
  })
  await fill(s3Client(endpoint, own), 'photos')
  const before = await seen(s3Client(endpoint, own), 'photos')
  assert.equal(before.length, 5)

  const target = join(directory.path, 'target')
  const save = ['backup', 'create', target, '--endpoints', endpoints.join(), ...AS_ROOT]
  const saved = await skein(save)
  assert.equal(saved.code, 0, saved.stderr)
  assert.match(saved.stdout, /default, and 5 objects with 13\.6 MiB\n {2}sent 4 of 4 chunks, 13\.7 MiB/)
  assert.match((await skein(save)).stdout, /sent 0 of 4 chunks/)
  const refused = await skein([...save.slice(0, -2), '--user', 'ann:secret'])
  assert.equal(refused.code, 1, 'only root may read all files')

  const key = join(one, 'cluster-key')
  const secret = readFileSync(key, 'utf8').trim()
  for (const { path } of (await filesBelow(target)).files) {
    const content = readFileSync(path)
    assert.ok(!content.includes(secret) && !content.includes(Buffer.from(secret, 'hex')), String(path))
  }
  running.child.kill('SIGTERM')
  await running.ended()

  const two = join(directory.path, 'two')
  const next = await freePortRange(3)
  const made = await skein([
    'restore',
    target,
    '--up-data',
    two,
    '--servers',
    '3',
    '--port',
    String(next),
    '--cluster-key-file',
    key,
  ])
  assert.equal(made.code, 8, made.stderr)
  const again = await startCluster(['--data', two])
  t.after(() => again.child.kill('SIGKILL'))
  const fresh = again.ready.servers.map(({ address }) => address)
  const filled = await skein(['restore', target, '--all-spaces', '--endpoints', fresh.join(), ...AS_ROOT])
  assert.equal(filled.code, 0, filled.stderr)
  assert.match(filled.stdout, /5 objects with 13\.6 MiB are back in closed, photos\n.*\n?.*access keys restored/)

  // Dates, ETags, metadata and access keys are unchanged.
  const [at = ''] = fresh
  assert.deepEqual(await seen(s3Client(at, own), 'photos'), before)
  assert.deepEqual(await seen(s3Client(at, reader), 'photos'), before)
  assert.equal((await s3Client(at, reader)('PUT', '/photos/new', { body: 'x' })).status, 403)
  await withClient(
    fresh,
    async (client) => {
      const users = await client.buckets.users('photos')
      assert.deepEqual(users, [
        { name: 'ann', right: 'readwrite' },
        { name: 'bob', right: 'read' },
      ])
      // A new user must not reuse a deleted user's id, and with it that user's access key.
      await client.users.add('eve', 'secret')
      await client.buckets.allow('photos', 'eve', 'read')
    },
    ROOT,
  )
  assert.equal((await s3Client(at, gone)('GET', '/photos/small.txt')).status, 403)
  again.child.kill('SIGTERM')
  await again.ended()
})
