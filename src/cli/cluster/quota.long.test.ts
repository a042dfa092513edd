/**
 * Fills the database of a real cluster up to `--quota-bytes`, until writes are refused. Then follows the advice that an
 * operator gets (delete, compact, defragment, disarm), until writes work again and the disk has its space back.
 */
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { SkeinError } from '../../platform/base/index.ts'
import { connectClient } from '../../client/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { freePortRange, skein, startCluster, temporaryDirectory, untilTrue } from '../cli.testkit.ts'

const QUOTA_BYTES = 4_000_000
const VALUE = 'x'.repeat(50_000)

test('writes are rejected at the quota, and delete, compact, defrag and disarm restore them and free the disk', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const at = ['--data', join(directory.path, 'three')]
  const cluster = await startCluster([
    '--servers',
    '3',
    '--port',
    String(await freePortRange(3)),
    ...at,
    '--quota-bytes',
    String(QUOTA_BYTES),
    '--auto-compaction-mode',
    'revision',
  ])
  t.after(async () => {
    cluster.child.kill('SIGTERM')
    await cluster.ended()
  })
  const endpoints = cluster.ready.servers.map(({ address }) => address)
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  t.after(() => world.stop())
  const client = connectClient(world, { endpoints })
  t.after(() => client.close())

  let taken = 0
  await assert.rejects(
    async () => {
      for (; taken * VALUE.length < 4 * QUOTA_BYTES; taken++) await client.put(`fill/${taken}`, VALUE)
    },
    (error) => error instanceof SkeinError && error.code === 'quota-exceeded',
  )
  assert.ok(taken > 10, `${taken} values were taken`)
  const refused = await skein(['put', 'one', 'more', ...at])
  assert.equal(refused.code, 1)
  assert.match(refused.stderr, /quota-exceeded/)
  assert.match((await skein(['alarm', 'list', ...at])).stdout, /^(memberID:\d+ alarm:NOSPACE\n)+$/)
  await untilTrue('the engine has all of it on disk', () =>
    servers(directory.path).every((path) => fileBytes(path) > QUOTA_BYTES / 2),
  )

  assert.equal((await skein(['del', 'fill/', '--prefix', ...at])).stdout, `${taken}\n`)
  const { header } = await client.range({ key: 'fill/' })
  assert.equal((await skein(['compact', String(header?.revision), ...at])).code, 0)
  const again = await skein(['compact', String(header?.revision), ...at])
  assert.equal(again.code, 1)
  assert.match(again.stderr, /has been compacted[^]*Nothing to do/)
  const before = servers(directory.path).map(fileBytes)
  const defragmented = await skein(['defrag', '--cluster', '--endpoints', endpoints[0] as string])
  assert.equal(defragmented.code, 0, defragmented.stderr)
  assert.match(defragmented.stdout, /^(Finished defragmenting 127\.0\.0\.1:\d+: \d+ bytes, now \d+\n){3}$/)
  // A snapshot for a lagging follower may still pin the old file.
  await untilTrue('each engine has halved its files', () =>
    servers(directory.path).every((path, i) => fileBytes(path) < (before[i] as number) / 2),
  )

  const disarmed = await skein(['alarm', 'disarm', '--json', ...at])
  const { disarmed: alarms } = JSON.parse(disarmed.stdout) as { disarmed: { alarm: string }[] }
  assert.ok(alarms.length > 0 && alarms.every(({ alarm }) => alarm === 'NOSPACE'), disarmed.stdout)
  assert.deepEqual(await skein(['alarm', 'list', ...at]), { code: 0, stdout: '', stderr: '' })
  for (let i = 0; i < 10; i++) await client.put(`again/${i}`, VALUE)
})

test('skein defrag reports a failed server, continues with the others, and validates arguments first', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const port = await freePortRange(2)
  const cluster = await startCluster(['--servers', '1', '--port', String(port), '--data', join(directory.path, 'one')])
  t.after(async () => {
    cluster.child.kill('SIGTERM')
    await cluster.ended()
  })
  const nobody = `127.0.0.1:${port + 1}`
  const { code, stdout, stderr } = await skein(['defrag', '--endpoints', `${nobody},127.0.0.1:${port}`])
  assert.equal(code, 1)
  assert.match(
    stderr,
    new RegExp(`^Failed to defragment ${nobody}: nothing listens there \\(unreachable; see: skein status\\)$`, 'm'),
  )
  assert.match(stdout, new RegExp(`^Finished defragmenting 127.0.0.1:${port}: `))

  for (const words of [
    ['alarm', 'off'],
    ['up', '--quota-bytes', 'much'],
  ]) {
    assert.equal((await skein([...words, '--data', join(directory.path, 'none')])).code, 3, words.join(' '))
  }
  assert.deepEqual(readdirSync(directory.path), ['one'])
})

function servers(path: string): string[] {
  return ['S1', 'S2', 'S3'].map((name) => join(path, 'three', name))
}

/** Returns the size of the files of a server's engine. */
function fileBytes(server: string): number {
  const engine = join(server, 'engine')
  // The running server may delete a listed file.
  const sizes = readdirSync(engine).map((name) => statSync(join(engine, name), { throwIfNoEntry: false })?.size ?? 0)
  return sizes.reduce((sum, size) => sum + size, 0)
}
