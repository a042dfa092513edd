/**
 * Tests that the archive of each release restores, and can be continued. SKEIN_MAKE_ARCHIVE=1 writes that of this version,
 * whose server is killed.
 */
import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib'
import { labOf, markMoment, valueOf, type Lab } from '../../../src/cli/backup/archive/archive.testkit.ts'
import type { Client } from '../../../src/index.ts'
import { compareVersions, RELEASED, VERSION } from '../../../src/platform/base/index.ts'

const FIRST = '0.11.0'
const LARGE = Buffer.alloc(3_000_000, 'a large object, ')
const KEY = '55'.repeat(32)

const fileOf = (version: string) =>
  fileURLToPath(new URL(`../../../../test/data/archive-${version}.json.br`, import.meta.url))

function flagsOf({ path }: Lab, target: string) {
  writeFileSync(path('key'), KEY)
  return [
    '--backup-to',
    path(`targets/${target}`),
    ...(target === 'encrypted' ? ['--encryption-key-file', path('key')] : []),
  ]
}

async function write(client: Client, round: string) {
  await client.put(round, 'key', { lease: (await client.grantLease(1_000_000)).id })
  await client.put('round', round)
  await client.users.add(round, 'a password')
  await client.space('jobs').queue('mails').push(round)
  await client.space('carts', { kind: 'available' }).counter('visits').add(3)
  await client.space('visitors', { kind: 'sharded' }).put(`z/${round}`, 'shard')
  await client.bucket('photos').put(round, LARGE)
}

async function check(client: Client, rounds: string[]) {
  assert.equal(await valueOf(client, 'round'), rounds.at(-1))
  assert.equal(await client.space('carts', { kind: 'available' }).counter('visits').get(), 3 * rounds.length)
  assert.equal(await client.space('jobs').queue('mails').size(), rounds.length)
  assert.equal((await client.users.list()).length, rounds.length)
  for (const round of rounds) {
    assert.notEqual((await client.get(round))?.lease ?? 0n, 0n)
    assert.equal(await valueOf(client.space('visitors', { kind: 'sharded' }), `z/${round}`), 'shard')
    assert.ok(LARGE.equals((await (await client.bucket('photos').get(round))?.bytes()) ?? Buffer.of()))
  }
}

async function writeFixture(t: TestContext) {
  const lab = labOf(t)
  const before = await lab.serve('data')
  await before.client.spaces.create('jobs')
  await before.client.spaces.create('carts', { kind: 'available' })
  await before.client.spaces.createSharded('visitors', { splits: ['m/'] })
  await before.client.buckets.create('photos')
  await write(before.client, 'image')
  await before.stop()
  const server = await lab.serve('data', flagsOf(lab, 'plain'))
  await server.client.maintenance.archived()
  await write(server.client, 'log')
  const moment = await markMoment(server.client)
  await write(server.client, 'later')
  await server.client.maintenance.archived()
  await server.stop('SIGKILL')

  await lab.run(['backup', 'init', lab.path('targets/encrypted')])
  const encrypted = await lab.serve('other', flagsOf(lab, 'encrypted'))
  await encrypted.client.put('round', 'encrypted')
  await encrypted.stop()
  const names = readdirSync(lab.path('targets'), { recursive: true }).map(String)
  const files = names
    .filter((name) => statSync(lab.path(`targets/${name}`)).isFile())
    .map((name) => [name, readFileSync(lab.path(`targets/${name}`), 'base64')])
  writeFileSync(fileOf(VERSION), brotliCompressSync(JSON.stringify({ moment, files })))
}

if (process.env['SKEIN_MAKE_ARCHIVE'] === '1') test(`writes the archive of ${VERSION}`, writeFixture)

for (const { version } of RELEASED)
  if (compareVersions(version, FIRST) >= 0)
    test(`the archive of ${version} restores, to a time too, and is continued`, async (t) => {
      const lab = labOf(t)
      const { moment, files } = JSON.parse(brotliDecompressSync(readFileSync(fileOf(version))).toString())
      for (const [name, content] of files) {
        const path = join(lab.path('targets'), name)
        mkdirSync(dirname(path), { recursive: true })
        writeFileSync(path, content, 'base64')
      }
      await lab.run(['restore', lab.path('targets/plain'), '--at', moment, '--data', lab.path('earlier')])
      await check((await lab.serve('earlier')).client, ['image', 'log'])
      const newest = await lab.serve('newest', flagsOf(lab, 'plain'))
      await write(newest.client, 'now')
      await newest.stop()
      await check((await lab.serve('again', flagsOf(lab, 'plain'))).client, ['image', 'log', 'later', 'now'])
      assert.equal(await valueOf((await lab.serve('other', flagsOf(lab, 'encrypted'))).client, 'round'), 'encrypted')
    })
