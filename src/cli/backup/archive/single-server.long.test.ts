/** The commands for the archive of a single server, with real servers and a directory as the target. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Skein } from '../../../index.ts'
import { fill, ROOT, s3Client, seen } from '../backup-files.testkit.ts'
import { labOf, markMoment, valueOf } from './archive.testkit.ts'

const filesIn = (directory: string) =>
  readdirSync(directory, { recursive: true })
    .map((name) => join(directory, String(name)))
    .filter((path) => statSync(path).isFile())
    .toSorted()

test('an empty directory needs a marked target, which no other command then uses', async (t) => {
  const { path, run, serve } = labOf(t)
  const target = path('target')
  const flags = ['--backup-to', target]
  await assert.rejects(serve('data', flags), /mistyped.*skein backup init/s)
  assert.match((await run(['backup', 'init', target])).stdout, /is marked/)
  assert.match((await run(['backup', 'list', target])).stdout, /no archive yet/)
  assert.match((await run(['backup', 'verify', target], 1)).stderr, /no store has used/)
  const { address, client } = await serve('data', flags)
  await client.put('kept', '1')
  await client.maintenance.archived()
  for (const force of [[], ['--force']])
    assert.match((await run(['backup', 'init', target, ...force], 1)).stderr, /has an archive/)
  for (const words of [
    ['create', target, '--all', '--endpoints', address],
    ['create', target, '--all-spaces', '--endpoints', address],
    ['prune', target, '--keep', '1s'],
  ])
    assert.match((await run(['backup', ...words], 1)).stderr, /target of continuous backup/)

  await run(['backup', 'create', path('snapshots'), '--all', '--endpoints', address])
  assert.match((await run(['backup', 'init', path('snapshots')], 1)).stderr, /has the snapshots/)

  const restore = ['restore', target, '--data', path('copy')]
  for (const [words, message] of [
    [['restore', target], /needs --data DIR/],
    [[...restore, '--at', 'noon'], /--at needs a duration/],
    [[...restore, '--at', '2999-01-01'], /must be in the past/],
    [[...restore, '--pause-queues', '--no-pause-queues'], /not both/],
    [[...restore, '--bump-revision', '5'], /cannot be used/],
    [['restore', target, '--up-data', path('copy')], /--whole-cluster/],
    [['backup', 'adopt', target], /needs --data DIR/],
  ] as const)
    assert.match((await run(words, 3)).stderr, message)
  assert.match((await run([...restore, '--at', '1d'], 1)).stderr, /starts at 2.*after the requested time/)
  await run(['restore', target, '--data', path('data'), '--dry-run'], 1)
  await run(['restore', target, '--data', path('data')], 1)
  assert.equal(await valueOf(client, 'kept'), '1')
})

test('a restore to a time pauses the queues, and its directory replaces the store after adopt', async (t) => {
  const { path, run, serve } = labOf(t)
  const [target, again] = [path('target'), path('again')]
  const key = ['--encryption-key-file', path('key')]
  const flags = ['--backup-to', target, ...key]
  await run(['keygen', path('key')])
  await run(['backup', 'init', target])
  const old = await serve('data', flags)
  await old.client.buckets.create('photos')
  await old.client.spaces.create('shop')
  await old.client.space('shop').queue('mails').pushMany([1, 2])
  await old.client.put('order', 'a secret order')
  await old.client.users.add('root', ROOT.password)
  await old.client.users.grant('root', 'root')
  await old.client.users.enable()
  const root = Skein.connect({ endpoints: [old.address], auth: ROOT })
  t.after(() => root.close())
  const accessKey = await root.accessKeys.create()
  await fill(s3Client(old.address, accessKey), 'photos')
  const objects = await seen(s3Client(old.address, accessKey), 'photos')
  const moment = await markMoment(root)
  const { revision } = await root.put('order', 'a mistake')
  await old.stop()
  const archived = filesIn(target)
  for (const file of archived) assert.ok(!readFileSync(file).includes('a secret order'), file)

  const restore = ['restore', target, '--at', moment, '--data', again]
  assert.match((await run(restore, 1)).stderr, /is encrypted, but no key/)
  const { archives } = JSON.parse((await run(['backup', 'list', target, ...key, '--json'])).stdout)
  assert.equal(archives[0].ranges.length, 1)
  assert.ok(archives[0].ranges[0].toMs >= Date.parse(moment))
  assert.match((await run(['backup', 'verify', target, ...key])).stdout, /restores 2 spaces/)
  const plan = await run([...restore, ...key, '--dry-run', '--no-pause-queues'])
  assert.match(plan.stdout, /shop has 1 queue: 2 due jobs.*dry run/s)
  assert.doesNotMatch(plan.stdout, /would pause/)
  assert.ok(!existsSync(again))
  assert.match((await run([...restore, ...key])).stdout, /S1: as it was at 2.*has paused 1 queue.*backup adopt/s)
  assert.deepEqual(filesIn(target), archived)

  await assert.rejects(serve('again', flags, old.address), /adopt/)
  await run(['backup', 'adopt', target, '--data', again, ...key])
  await assert.rejects(serve('data', flags, old.address))
  const adopted = await serve('again', flags, old.address)
  await assert.rejects(adopted.client.get('order'))
  const client = Skein.connect({ endpoints: [old.address], auth: ROOT })
  t.after(() => client.close())
  assert.equal(await valueOf(client, 'order'), 'a secret order')
  assert.deepEqual(await seen(s3Client(old.address, accessKey), 'photos'), objects)
  assert.ok((await client.put('later', 'yes')).revision > revision)
  assert.equal(await client.space('shop').queue('mails').tryTake(), undefined)
  await client.maintenance.archived()
  await adopted.stop('SIGKILL')

  // An automatic restore changes no pause.
  await serve('third', flags, old.address)
  assert.deepEqual([await valueOf(client, 'order'), await valueOf(client, 'later')], ['a secret order', 'yes'])
  assert.equal(await client.space('shop').queue('mails').tryTake(), undefined)
  await run(['queue', 'resume', '--restored', '--endpoints', old.address, '--user', `root:${ROOT.password}`])
  assert.equal((await client.space('shop').queue('mails').tryTake())?.value, 1)
})

test('one space or bucket of an earlier moment returns into the running store, and all into a copy', async (t) => {
  const { path, run, serve } = labOf(t)
  const target = path('target')
  await run(['backup', 'init', target])
  const { address, client } = await serve('data', ['--backup-to', target])
  await client.buckets.create('photos')
  const s3 = s3Client(address, await client.accessKeys.create())
  await s3('PUT', '/photos/cat', { body: 'a cat' })
  await client.spaces.create('tags', { kind: 'available' })
  await client.spaces.createSharded('wide', { splits: ['m'] })
  await client.space('tags', { kind: 'available' }).counter('seen').add(3)
  await client.space('wide', { kind: 'sharded' }).put('row', '1')
  await client.put('order', 'first')
  await client.queue('mails').push('hello')
  const moment = await markMoment(client)
  await s3('DELETE', '/photos/cat')
  const { revision } = await client.put('order', 'second')
  await client.maintenance.archived()

  const restore = ['restore', target, '--at', moment]
  await run([...restore, '--bucket', 'photos', '--endpoints', address])
  assert.equal((await s3('GET', '/photos/cat')).body, 'a cat')
  await client.spaces.delete('wide')
  await run([...restore, '--space', 'wide', '--endpoints', address])
  assert.equal(await valueOf(client.space('wide', { kind: 'sharded' }), 'row'), '1')

  const staging = await serve('staging')
  const { stdout, stderr } = await run([...restore, '--whole-cluster', '--endpoints', staging.address])
  assert.doesNotMatch(stdout + stderr, /rescue|backup adopt/)
  assert.ok(!existsSync(/resume with: .* restore (\S+)/.exec(stderr)?.[1] ?? assert.fail(stderr)))
  assert.equal(await valueOf(staging.client, 'order'), 'first')
  assert.equal(await staging.client.space('tags', { kind: 'available' }).counter('seen').get(), 3)
  assert.equal(await staging.client.queue('mails').tryTake(), undefined)
  assert.ok((await staging.client.put('order', 'third')).revision > revision)
})

test('verify and restore name a damaged record, and an earlier moment still restores', async (t) => {
  const { path, run, serve } = labOf(t)
  const target = path('target')
  await run(['backup', 'init', target])
  const server = await serve('data', ['--backup-to', target])
  await server.client.put('order', 'first')
  const moment = await markMoment(server.client)
  for (const value of ['second', 'damaged', 'last']) {
    await server.client.put('order', value)
    await server.client.maintenance.archived()
  }
  await server.stop()
  const file = filesIn(target).find((name) => name.includes('/log/') && readFileSync(name).includes('damaged')) ?? ''
  writeFileSync(file, readFileSync(file, 'latin1').replace('damaged', 'changed'), 'latin1')
  for (const words of [
    ['backup', 'verify', target],
    ['restore', target, '--data', path('copy')],
  ])
    assert.match((await run(words, 1)).stderr, /fails its checksum/)
  await run(['restore', target, '--data', path('copy'), '--at', moment])
  assert.equal(await valueOf((await serve('copy')).client, 'order'), 'first')
})
