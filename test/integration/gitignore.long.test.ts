/** With git as the oracle: it stages all of the user's files in a data directory, and none of the server's. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import fc from 'fast-check'
import { startSkein, temporaryDirectory, untilTrue } from '../../src/cli/cli.testkit.ts'
import { Skein, type Client } from '../../src/index.ts'
import { keepOutOfGit } from '../../src/platform/world/index.ts'
import { freePorts, openNodeWorld } from '../../src/platform/world/node/index.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'

const WITH_GIT = { skip: missing('git') }
const OWN_FILES = ['.gitkeep', 'README.md', 'files.txt', 'logo.png', 'S3-notes', 'metadata.json', 'removed-pages.md']
const GITIGNORES = [undefined, '', 'node_modules', 'dist\r\n', '# Written by Skein\n/.gitignore\n/cluster-key\n/log\n']

function repository(t: TestContext): (name: string, files: readonly string[]) => string {
  const root = temporaryDirectory()
  t.after(() => root.remove())
  execFileSync('git', ['init', '--quiet', root.path])
  return (name, files) => {
    mkdirSync(join(root.path, name))
    for (const file of files) writeFileSync(join(root.path, name, file), '')
    return join(root.path, name)
  }
}

function untracked(cwd: string): readonly string[] {
  const status = execFileSync('git', ['-c', 'core.excludesFile=', 'status', '--porcelain', '-uall', '.'], { cwd })
  const names = Array.from(String(status).matchAll(/^\?\? [^/]+\/(.*)$/gm), ([, name = '']) => name)
  return names.filter((name) => name !== '.gitignore').toSorted()
}

async function useFeatures(client: Client): Promise<void> {
  await client.put('key', 'value')
  await client.queue('mails').push('job')
  await client.users.add('ann', 'password')
  await client.spaces.create('orders')
  await client.spaces.create('carts', { kind: 'available' })
  await client.spaces.createSharded('visits')
  await client.buckets.create('photos')
  await client.accessKeys.create()
  for (const size of [10, 500_000]) await client.bucket('photos').put(`${size}`, new Uint8Array(size))
  for await (const _ of client.maintenance.snapshot());
}

test('git stages nothing of a voter or a data server, whatever their directories had before', WITH_GIT, async (t) => {
  const directoryWith = repository(t)
  const [first, second] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [string, string]
  const [voter, data] = [directoryWith('voter', ['.gitkeep']), directoryWith('data', ['.gitkeep'])]
  const server = await Skein.start({ name: 'S1', dataDirectory: voter, listen: first, thread: false })
  const check = (): void => assert.deepEqual([untracked(voter), untracked(data)], [['.gitkeep'], ['.gitkeep']])
  try {
    await server.ready({ featureLevel: true })
    await useFeatures(server.client)
    await server.client.maintenance.setVoters(1)
    const joining = ['--join', first, '--cluster-key-file', join(voter, 'cluster-key')]
    const other = startSkein(['server', '--name', 'S2', '--data', data, '--listen', second, ...joining])
    try {
      await untilTrue('the data server has its metadata', () =>
        ['metadata', '.gitignore'].every((name) => existsSync(join(data, name))),
      )
      check()
    } finally {
      other.child.kill()
      await other.ended()
    }
  } finally {
    await server.stop()
  }
  check()

  // The same names, appearing after the start, beside generated files of the user.
  const written = [...readdirSync(voter), ...readdirSync(data)].filter((name) => !name.startsWith('.git'))
  const world = openNodeWorld({ onFail: assert.ifError })
  t.after(() => world.stop())
  for (const [i, own] of fc.sample(fc.subarray(OWN_FILES), { seed: 1, numRuns: 15 }).entries()) {
    const [directory, before] = [directoryWith(`${i}`, own), GITIGNORES[i % GITIGNORES.length]]
    const start = async (): Promise<string> => {
      await new Promise<void>((done) => keepOutOfGit(world.disk, directory, done))
      return readFileSync(join(directory, '.gitignore'), 'utf8')
    }
    if (before !== undefined) writeFileSync(join(directory, '.gitignore'), before)
    const rules = await start()
    for (const name of written)
      for (const suffix of ['', '.unfinished']) writeFileSync(join(directory, name + suffix), '')
    assert.deepEqual(untracked(directory), own.toSorted(), before)
    assert.ok(rules.startsWith(before ?? ''))
    assert.equal(await start(), rules)
  }
})
