/** Tests the CLI commands that put, list, get and delete objects. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { skein } from '../../src/cli/cli.testkit.ts'
import { Skein } from '../../src/index.ts'
import { startCluster } from '../support/cluster.testkit.ts'

test('objects of any name round-trip, and deleting a folder spares its siblings', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-bucket-'))
  const cluster = await startCluster(1)
  const client = Skein.connect({ endpoints: cluster.endpoints })
  t.after(async () => {
    client.close()
    await cluster.close()
    rmSync(folder, { recursive: true })
  })
  await client.buckets.create('photos')
  const object = async (...words: string[]): Promise<string> => {
    const ran = await skein(['object', ...words, '--endpoints', cluster.endpoints.join()])
    assert.deepEqual([ran.code, ran.stderr], [0, ''], words.join(' '))
    return ran.stdout
  }
  const path = join(folder, 'cat.txt')
  writeFileSync(path, 'meow')
  const names = ['2026/ü&+<x> %41.txt', '2026/a//b', '2026/line\nfeed', '2026-notes', 'cat.txt']
  for (const name of names) await object('put', path, `photos/${name}`)
  for (const [at, name] of names.entries()) {
    const copy = join(folder, `copy-${at}`)
    await object('get', `photos/${name}`, copy)
    assert.equal(readFileSync(copy, 'utf8'), 'meow')
  }
  const keysIn = (lines: string): string[] =>
    lines
      .trim()
      .split('\n')
      .filter(Boolean)
      .map((line) => JSON.parse(line) as { key?: string; folder?: string })
      .map(({ key, folder: inner }) => key ?? inner ?? '')
  assert.deepEqual(keysIn(await object('list', 'photos', '--json')), ['2026/', '2026-notes', 'cat.txt'])
  assert.deepEqual(keysIn(await object('list', 'photos', '--recursive', '--json')).sort(), [...names].sort())
  assert.match(await object('list', 'photos/2026/'), / {2}photos\/2026\/line\\nfeed$/m)
  await object('delete', 'photos/2026', '--recursive')
  await object('delete', 'photos/cat.txt')
  assert.deepEqual(keysIn(await object('list', 'photos', '--json')), ['2026-notes'])
  assert.deepEqual(await client.accessKeys.list(), [])
})
