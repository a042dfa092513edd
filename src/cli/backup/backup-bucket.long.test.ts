/** Backs up a real cluster to a bucket of another cluster, and to a third-party S3 server. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { freePortRange, skein, startCluster, temporaryDirectory } from '../cli.testkit.ts'
import { LARGE, s3Client, withClient } from './backup-files.testkit.ts'

type Key = { readonly id: string; readonly secret: string }

/** Starts a cluster with one server and a bucket. */
async function begin(t: TestContext, directory: string, bucket: string): Promise<{ address: string; key: Key }> {
  const port = await freePortRange(1)
  const running = await startCluster(['--servers', '1', '--port', String(port), '--data', directory])
  t.after(() => running.child.kill('SIGKILL'))
  const address = `127.0.0.1:${port}`
  const key = await withClient([address], async (client) => {
    await client.buckets.create(bucket)
    return client.accessKeys.create()
  })
  return { address, key }
}

const variables = (address: string, { id, secret }: Key): Readonly<Record<string, string>> => ({
  AWS_ENDPOINT_URL: `http://${address}`,
  AWS_ACCESS_KEY_ID: id,
  AWS_SECRET_ACCESS_KEY: secret,
})

/** Backs up twice, checks, prunes, and restores a deleted object. */
async function saveAndRestore(
  { address, key }: { readonly address: string; readonly key: Key },
  location: string,
  env: Readonly<Record<string, string>>,
): Promise<string> {
  const at = ['--endpoints', address]
  const s3 = s3Client(address, key)
  const run = (...args: readonly string[]): ReturnType<typeof skein> => skein(args, { env })
  for (const name of ['cat', 'note'])
    assert.equal((await s3('PUT', `/photos/${name}`, { body: name === 'cat' ? LARGE : name })).status, 200)
  const first = await run('backup', 'create', location, ...at)
  assert.equal(first.code, 0, first.stderr)
  assert.match(first.stdout, /default, and 2 objects with 8\.6 MiB\n {2}sent 2 of 2 chunks/)
  assert.equal((await s3('DELETE', '/photos/cat')).status, 204)
  assert.match((await run('backup', 'create', location, ...at)).stdout, /sent 0 of 0 chunks/)
  const listed = await run('backup', 'list', location)
  assert.equal(listed.stdout.trim().split('\n').length, 3, listed.stderr)
  const [, moment = ''] = /\n(\S+)/.exec(listed.stdout) ?? []
  assert.match((await run('backup', 'verify', location)).stdout, /2 snapshots and 2 chunks are intact/)
  const restored = await run('restore', location, '--bucket', 'photos', '--at', moment, ...at)
  assert.match(restored.stdout, /1 object with 8\.6 MiB is back/, restored.stderr)
  assert.deepEqual((await s3('GET', '/photos/cat')).bytes, LARGE)
  const forgotten = await run('backup', 'prune', location, '--keep', '0')
  assert.match(forgotten.stdout, /1 snapshot forgotten, 1 kept, 8\.\d MiB freed/, forgotten.stderr)
  return first.stderr
}

test('a cluster is backed up to a bucket, and S3 errors are reported', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const own = await begin(t, join(directory.path, 'one'), 'photos')
  const other = await begin(t, join(directory.path, 'two'), 'backups')
  const env = variables(other.address, other.key)
  const location = 's3://backups/every night/größe+1%20'
  assert.doesNotMatch(await saveAndRestore(own, location, env), /If-None-Match/)

  const save = ['--endpoints', own.address]
  const wrong = await skein(['backup', 'create', location, ...save], {
    env: { ...env, AWS_SECRET_ACCESS_KEY: 'wrong' },
  })
  assert.equal(wrong.code, 1)
  assert.match(wrong.stderr, /the bucket backups at .* refuses the access key: The signature does not match/)
  const missing = await skein(['backup', 'create', 's3://missing', ...save], { env })
  assert.equal(missing.code, 1)
  assert.match(missing.stderr, /there is no bucket missing at/)
  const nowhere = await skein(['backup', 'create', location, ...save], {
    env: { ...env, AWS_ENDPOINT_URL: '', AWS_REGION: '' },
  })
  assert.equal(nowhere.code, 3)
  assert.match(nowhere.stderr, /the bucket’s endpoint is unknown/)
  const alone = await skein(['backup', 'create', location, '--space', 'default', '--endpoints', own.address], { env })
  assert.equal(alone.code, 3)

  const file = join(directory.path, 'keys')
  writeFileSync(file, `[other]\naws_access_key_id=x\n[default]\naws_access_key_id = ${other.key.id}\n`)
  const half = await skein(['backup', 'list', location, '--access-key-file', file], { env })
  assert.match(half.stderr, /there is no access key for the bucket: .*keys has none for \[default\]/)
  writeFileSync(file, `[default]\naws_access_key_id = ${other.key.id}\naws_secret_access_key = ${other.key.secret}\n`)
  const listed = await skein(['backup', 'list', location, '--access-key-file', file], {
    env: { AWS_ENDPOINT_URL_S3: `http://${other.address}`, AWS_ACCESS_KEY_ID: 'x', AWS_SECRET_ACCESS_KEY: 'y' },
  })
  assert.equal(listed.code, 0, listed.stderr)
})

/** Finds a mock S3 server that ignores conditional writes. */
function findPeer(): string | undefined {
  try {
    return join(fileURLToPath(import.meta.resolve('s3rver')), '../../bin/s3rver.js')
  } catch (error) {
    if (process.env['CI'] === 'true') throw error
    return undefined
  }
}
const PEER = findPeer()
const lacksPeer = PEER === undefined && 's3rver is not installed'

test('a cluster is saved into the bucket of a server that ignores conditions', { skip: lacksPeer }, async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const own = await begin(t, join(directory.path, 'one'), 'photos')
  const port = await freePortRange(1)
  const words = ['-d', directory.path, '-a', '127.0.0.1', '-p', String(port), '--configure-bucket', 'backups']
  const peer = spawn(process.execPath, [PEER ?? '', ...words], { stdio: ['ignore', 'pipe', 'inherit'] })
  t.after(() => peer.kill('SIGKILL'))
  await once(peer.stdout, 'data')
  const told = await saveAndRestore(
    own,
    's3://backups/nightly',
    variables(`127.0.0.1:${port}`, { id: 'S3RVER', secret: 'S3RVER' }),
  )
  assert.match(told, /does not support If-None-Match/)
})
