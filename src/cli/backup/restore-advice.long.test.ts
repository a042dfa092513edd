/** Restores that need further commands: from a directory of spaces, and after a lost quorum. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { freePortRange, skein, startSkein, untilTrue } from '../cli.testkit.ts'
import { withClient } from './backup-files.testkit.ts'
import { advised, pathsOf, run } from './restore-advice.testkit.ts'
import { saveSpaceFiles } from './space-files.testkit.ts'

test('a directory of backup files restores a cluster, and the advice restores the rest', async (t) => {
  const { saved, data } = pathsOf(t)
  const old = await startCluster(1)
  t.after(async () => old.close())
  await withClient(old.endpoints, async (client) => {
    await client.spaces.create('orders')
    for (const value of ['1', '2']) await client.space('orders').put('a', value)
  })
  await saveSpaceFiles(saved, ['default', 'orders'], ['--endpoints', old.endpoints.join(',')])
  assert.equal((await run(['backup', 'verify', saved])).match(/is intact/g)?.length, 2)

  const port = await freePortRange(1)
  const { code, stdout: printed } = await skein([
    'restore',
    saved,
    '--up-data',
    data,
    '--servers',
    '1',
    '--port',
    `${port}`,
    '--keep-revisions',
  ])
  assert.equal(code, 8, 'the restore is not complete yet')
  await startSkein(advised(printed, 'start it with')).line(/^ready/)
  assert.match(await run(advised(printed, 'restore the rest')), /orders has 1 key from .*, at revision 3$/m)
  const restored = await withClient([`127.0.0.1:${port}`], async (client) => client.space('orders').get('a'))
  assert.equal(restored?.version, 2)
})

test('after a lost quorum, a survivor’s directory restores every space and the objects', async (t) => {
  const { root } = pathsOf(t)
  const old = await startCluster(3)
  t.after(async () => old.close())
  const rescued = join(root, 'rescued')
  const survivor = old.endpoints.slice(0, 1)
  await withClient(old.endpoints, async (client) => {
    await client.spaces.create('orders')
    await client.spaces.create('carts', { kind: 'available' })
    await client.space('carts', { kind: 'available' }).counter('views').add(3)
    await client.spaces.createSharded('users')
    await client.space('users', { kind: 'sharded' }).put('ann/name', 'Ann')
    await client.buckets.create('photos')
    await client.bucket('photos').put('cat', 'purr')
    await client.space('orders').put('late', 'after the backup')
  })
  await untilTrue('the survivor has the late write', async () => {
    const read = await skein(['get', 'late', '--space', 'orders', '--serializable', '--endpoints', ...survivor])
    return read.code === 0
  })
  for (const { running } of old.servers.slice(1)) await new Promise<void>((resolve) => running.stop(resolve))
  const rescue = ['backup', 'create', rescued, '--serializable', '--timeout', '3s']
  await run([...rescue, '--endpoints', ...survivor])

  const fresh = await startCluster(3)
  t.after(async () => fresh.close())
  const at = ['--endpoints', fresh.endpoints.join(',')]
  await run(['restore', rescued, '--whole-cluster', ...at])
  await withClient(fresh.endpoints, async (client) => {
    assert.deepEqual((await client.space('orders').get('late'))?.value, new TextEncoder().encode('after the backup'))
    assert.ok(await client.space('users', { kind: 'sharded' }).get('ann/name'))
    assert.equal(await (await client.bucket('photos').get('cat'))?.text(), 'purr')
    const views = client.space('carts', { kind: 'available' }).counter('views')
    await untilTrue('the counter is back', async () => (await views.get()) === 3)
  })
})
