/** Resumes interrupted restores after clients have written to the partly restored spaces. */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { startCluster, type TestCluster } from '../../../test/support/cluster.testkit.ts'
import { text } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { skein, temporaryDirectory } from '../cli.testkit.ts'
import { withWorld } from '../client-session.ts'
import { saveSpaceFiles } from './space-files.testkit.ts'

type Stage = {
  readonly cluster: TestCluster
  readonly client: Client
  /** The directory for backups. */
  readonly all: string
  /** Runs a command, asserts its exit code, and returns its output. */
  readonly run: (line: string, code?: number) => Promise<string>
  /** The SHA-256 of a space's backup, which is the value of its restore marker. */
  readonly digestOf: (space: string) => Promise<string>
}

async function withCluster(t: TestContext, use: (stage: Stage) => Promise<void>): Promise<void> {
  const cluster = await startCluster(1, { bcryptCost: 4 })
  const directory = temporaryDirectory()
  t.after(async () => {
    await cluster.close()
    await directory.remove()
  })
  const run: Stage['run'] = async (line, code = 0) => {
    const ran = await skein([...line.split(' '), '--endpoints', cluster.endpoints.join(',')])
    assert.equal(ran.code, code, `${line}: ${ran.stdout}${ran.stderr}`)
    return code === 0 ? ran.stdout : ran.stderr
  }
  const all = join(directory.path, 'all')
  await withWorld(async (connect) => {
    const client = connect({ endpoints: cluster.endpoints })
    const digestOf: Stage['digestOf'] = async (space) =>
      (
        JSON.parse((await skein(['backup', 'verify', join(all, `${space}.skein`), '--json'])).stdout) as {
          readonly sha256: string
        }
      ).sha256
    await use({ cluster, client, all, run, digestOf })
  })
}

/** Strong spaces return bytes, and sharded spaces strings. */
const shown = (value: unknown): string =>
  value instanceof Uint8Array ? text(value) : typeof value === 'string' ? value : ''

test('a resumed restore keeps newer writes and restores the rest', async (t) => {
  await withCluster(t, async ({ cluster, client, all, run, digestOf }) => {
    await client.spaces.create('orders')
    await client.spaces.createSharded('users', { replicas: 1 })
    const orders = client.space('orders')
    const users = client.space('users', { kind: 'sharded' })
    const largeCluster = 'x'.repeat(1_500_000)
    for (const space of [orders, users]) {
      for (const key of ['a/changed', 'a/lost', 'b/same']) await space.put(key, 'saved')
      await space.put('c/large', largeCluster)
    }
    await saveSpaceFiles(all, ['default', 'orders', 'users'], ['--endpoints', cluster.endpoints.join()])

    for (const space of [orders, users]) {
      await space.put('a/changed', 'newer')
      await space.put('d/new', 'newer')
      await space.delete('a/lost')
      await space.delete('c/large')
    }
    await orders.put('skein/restoring', await digestOf('orders'))
    await users.put('skein/restoring', await digestOf('users'))

    const told = await run(`restore ${all} --all-spaces`)
    assert.equal(told.match(/what was deleted since then comes back/g)?.length, 2, told)
    for (const space of [orders, users]) {
      const found: unknown[] = []
      for (const key of ['a/changed', 'a/lost', 'b/same', 'c/large', 'd/new', 'skein/restoring'])
        found.push((await space.get(key))?.value)
      assert.deepEqual(found.map(shown), ['newer', 'saved', 'saved', largeCluster, 'newer', ''])
    }
  })
})

test('a partly restored space is never taken for a complete one', async (t) => {
  await withCluster(t, async ({ client, all, run, digestOf }) => {
    await client.spaces.create('orders')
    const orders = client.space('orders')
    await orders.put('ann/1', 'one')
    await orders.users.add('root', 'secret')
    await orders.users.grant('root', 'root')
    await orders.users.add('ann', 'pa55')
    await orders.users.grant('ann', 'root')
    await orders.users.enable()
    mkdirSync(all)
    await run(`backup create ${join(all, 'orders.skein')} --space orders --user root:secret`)
    await run('space delete orders --yes')

    await client.spaces.create('orders')
    const half = client.space('orders')
    await half.put('skein/restoring', 'the digest of another moment')
    assert.match(await run(`restore ${all} --all-spaces`, 1), /is partly restored from another backup[^]*--at SNAPSHOT/)

    // Everything is restored, but authentication is still off.
    await half.delete('skein/restoring')
    await half.put('ann/1', 'one')
    assert.match(await run(`restore ${all} --all-spaces`, 1), /without authentication[^]*auth enable --space orders/)

    // The restore was interrupted between creating a user and granting its roles.
    await half.users.add('ann', 'pa55')
    await half.put('skein/restoring', await digestOf('orders'))
    await run(`restore ${all} --all-spaces`)
    await assert.rejects(half.get('ann/1'), { code: 'authentication-failed' })
    assert.match(await run('get ann/1 --space orders --user ann:pa55'), /one/)
    // The space is complete, so the restore continues with the others.
    assert.match(
      await run(`restore ${all} --all-spaces`),
      /orders stays as it is: the space orders already has authentication enabled/,
    )
  })
})

test('a partly restored space replaces no file in etcd’s format', async (t) => {
  await withCluster(t, async ({ client, all: file, run }) => {
    await client.spaces.create('orders')
    await client.space('orders').put('a', '')
    await run(`backup create ${file} --space orders --as etcd`)
    const whole = readFileSync(file)
    await client.space('orders').put('skein/restoring', 'a digest')
    assert.match(await run(`backup create ${file} --space orders --as etcd --force`, 1), /must not replace/)
    assert.deepEqual(readFileSync(file), whole)
    assert.match(await run(`backup create ${file}.part --space orders --as etcd`, 8), /only a part/)
    await client.space('orders').delete('skein/restoring')
    await run(`backup create ${file} --space orders --as etcd --force`)
  })
})
