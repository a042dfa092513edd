/** `skein restore BACKUP --data DIR`, and the application that then opens that directory. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { RESTORING_IDENTITY } from '../../cluster/member/index.ts'
import { Skein, type OpenOptions } from '../../index.ts'
import { freePortRange } from '../cli.testkit.ts'
import { labOf, valueOf } from './archive/archive.testkit.ts'
import { ROOT } from './backup-files.testkit.ts'

test('one command restores a snapshot, and the unchanged application opens it', async (t) => {
  const { path, run } = labOf(t)
  const listen = `127.0.0.1:${await freePortRange(1)}`
  const open = (name: string, changes: Partial<OpenOptions> = {}) => {
    const options = { name: 'shop', clusterToken: 'live', listen, client: { auth: ROOT }, handleSignals: false }
    return Skein.open({ ...options, dataDirectory: path(name), thread: false, ...changes })
  }
  const photo = randomBytes(3_000_000)
  {
    await using old = open('old', { client: {}, bcryptCost: 4 })
    const { client } = old
    await old.start()
    await client.table<{ total: number }>('orders', { indexes: [['total']] }).put('first', { total: 7 })
    await client.queue('mails').push('hello')
    await client.spaces.create('other')
    await client.space('other').put('key', 'strong')
    await client.spaces.createSharded('wide')
    await client.space('wide', { kind: 'sharded' }).put('a/key', 'sharded')
    await client.buckets.create('photos')
    await client.bucket('photos').put('cat', photo)
    for (const { users } of [client.space('other'), client]) {
      await users.add(ROOT.username, ROOT.password)
      await users.grant(ROOT.username, 'root')
      await users.enable()
    }
    await run(['backup', 'create', path('backup'), '--data', path('old'), '--user', 'root:secret'])
  }
  const restore = ['restore', path('backup'), '--data', path('new'), '--cluster-key-file', path('old/cluster-key')]
  assert.match((await run([...restore, '--dry-run'])).stdout, /dry run/)
  assert.ok(!existsSync(path('new')))
  // What an interrupted restore leaves.
  mkdirSync(path('new/log'), { recursive: true })
  writeFileSync(path('new/identity.json'), RESTORING_IDENTITY)
  writeFileSync(path('new/log/stale'), '')
  assert.match((await run(restore)).stdout, /paused 1 queue/)
  assert.match((await run(restore, 1)).stderr, /has data/)
  assert.deepEqual(readFileSync(path('new/cluster-key')), readFileSync(path('old/cluster-key')))

  const cluster = [
    { name: 'shop', address: listen },
    { name: 'second', address: '127.0.0.1:1' },
  ]
  await assert.rejects(Skein.start({ name: 'shop', listen, cluster, dataDirectory: path('new') }), {
    code: 'data-mismatch',
    message: /--whole-cluster/,
  })
  for (const _start of ['first', 'second']) {
    await using again = open('new')
    const { client } = again
    await again.start()
    const orders = client.table<{ total: number }>('orders', { indexes: [['total']] })
    assert.equal(await orders.where({ total: 7 }).count(), 1)
    assert.equal(await valueOf(client.space('other'), 'key'), 'strong')
    assert.ok(await client.space('wide', { kind: 'sharded' }).get('a/key'))
    assert.ok(photo.equals((await (await client.bucket('photos').get('cat'))?.bytes()) ?? new Uint8Array()))
  }
  await assert.rejects(Skein.start({ name: 'other', listen, dataDirectory: path('new') }), { code: 'data-mismatch' })

  rmSync(path('backup/moments'), { recursive: true })
  await run(['restore', path('backup'), '--data', path('failed')], 1)
  assert.ok(!existsSync(path('failed/identity.json')))
})

test('one backup file, or an etcd snapshot, is restored the same way', async (t) => {
  const { path, run, serve } = labOf(t)
  const { address, client } = await serve('old')
  await client.put('kept', '1')
  for (const [file, ...format] of [
    ['default.skein', '--space', 'default'],
    ['etcd.db', '--as', 'etcd'],
  ] as const) {
    await run(['backup', 'create', path(file), ...format, '--endpoints', address])
    await run(['restore', path(file), '--data', path(`from-${file}`)])
    assert.equal(await valueOf((await serve(`from-${file}`)).client, 'kept'), '1')
  }
})
