/** A lost cluster returns from the archives of its members. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freePortRange, untilTrue } from '../../cli.testkit.ts'
import { fill, s3Client, seen } from '../backup-files.testkit.ts'
import { labOf, valueOf } from './archive.testkit.ts'

test('one command restores a lost cluster, even with the archive of a removed member', async (t) => {
  const { path, run, serve } = labOf(t)
  const target = path('target')
  await run(['keygen', path('cluster-key')])
  const key = ['--cluster-key-file', path('cluster-key')]
  const port = await freePortRange(3)
  const addresses = [0, 1, 2].map((at) => `127.0.0.1:${port + at}`)
  const cluster = addresses.map((address, at) => `S${at + 1}=${address}`).join(',')
  const servers = await Promise.all(
    addresses.map(async (address, at) =>
      serve(`S${at + 1}`, ['--name', `S${at + 1}`, '--cluster', cluster, ...key, '--backup-to', target], address),
    ),
  )
  const { client, address } = servers[0] ?? assert.fail()
  await untilTrue('all members archive', async () =>
    client.maintenance.archived().then(
      () => true,
      () => false,
    ),
  )
  await client.spaces.create('shop', { replicas: 2 })
  await run(['member', 'remove', 'S3', '--endpoints', address])
  await client.spaces.create('unwritten', { kind: 'available', replicas: 2 })
  await client.buckets.create('photos')
  const accessKey = await client.accessKeys.create()
  await fill(s3Client(address, accessKey), 'photos')
  const objects = await seen(s3Client(address, accessKey), 'photos')
  await client.space('shop').queue('mails').push('hello')
  const { revision } = await client.put('order', 'paid')
  await client.maintenance.archived()
  await Promise.all(servers.map(async (server) => server.stop('SIGKILL')))

  await assert.rejects(serve('alone', [...key, '--backup-to', target]), /must not come back alone/)
  assert.match((await run(['restore', target, '--data', path('alone')], 1)).stderr, /--whole-cluster/)
  const { archives } = JSON.parse((await run(['backup', 'list', target, '--json'])).stdout)
  assert.equal(archives.length, 3)
  await run(['backup', 'verify', target])
  const fresh = await serve('fresh', [...key, '--cluster-token', 'again'])
  const { stdout, stderr } = await run(['restore', target, '--whole-cluster', '--endpoints', fresh.address])
  assert.match(stderr, /this is a rescue/)
  assert.match(stdout, /The restore of the cluster is complete/)
  assert.equal(await valueOf(fresh.client, 'order'), 'paid')
  assert.equal(await fresh.client.space('unwritten', { kind: 'available' }).counter('visits').get(), 0)
  assert.equal(await fresh.client.space('shop').queue('mails').tryTake(), undefined)
  await run(['queue', 'resume', '--restored', '--endpoints', fresh.address])
  assert.equal((await fresh.client.space('shop').queue('mails').tryTake())?.value, 'hello')
  assert.deepEqual(await seen(s3Client(fresh.address, accessKey), 'photos'), objects)
  assert.ok((await fresh.client.put('order', 'shipped')).revision > revision + 1_000_000)
})

test('a restore brings back the spaces that only data servers had', async (t) => {
  const { path, run, serve } = labOf(t)
  const target = path('target')
  await run(['keygen', path('cluster-key')])
  const key = ['--cluster-key-file', path('cluster-key')]
  const shared = [...key, '--backup-to', target, '--voters', '1']
  await run(['backup', 'init', target])
  const voter = await serve('S1', shared)
  const servers = [voter]
  for (const name of ['S2', 'S3']) {
    const address = `127.0.0.1:${await freePortRange(1)}`
    servers.push(await serve(name, ['--name', name, '--listen', address, '--join', voter.address, ...shared], address))
  }
  await run(['member', 'drain', 'S1', '--endpoints', voter.address])
  const { client } = voter
  await client.spaces.create('shop', { replicas: 2 })
  await client.spaces.create('carts', { kind: 'available', replicas: 2 })
  const listed = (await run(['space', 'list', '--endpoints', voter.address])).stdout
  for (const space of ['shop', 'carts']) assert.match(listed, new RegExp(`^${space} (?!.*S1).*S[23]`, 'm'))
  await client.space('shop').put('order', 'paid')
  await client.space('carts', { kind: 'available' }).counter('items').add(3)
  await client.maintenance.archived()
  await Promise.all(servers.map(async (server) => server.stop('SIGKILL')))

  await run(['backup', 'verify', target])
  const fresh = await serve('fresh', [...key, '--cluster-token', 'again'])
  await run(['restore', target, '--whole-cluster', '--replicas', '1', '--endpoints', fresh.address])
  assert.equal(await valueOf(fresh.client.space('shop'), 'order'), 'paid')
  assert.equal(await fresh.client.space('carts', { kind: 'available' }).counter('items').get(), 3)
})
