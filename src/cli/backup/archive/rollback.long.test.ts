/** `skein backup rollback`, and restores that lose objects or are killed, with real servers. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { startSkein, untilTrue } from '../../cli.testkit.ts'
import { labOf, markMoment, valueOf } from './archive.testkit.ts'

for (const handsOver of [true, false])
  test(`a rollback ${handsOver ? 'takes over from' : 'waits for'} the running server, and names the later writes`, async (t) => {
    const { path, run, serve } = labOf(t)
    const [target, key] = [path('target'), ['--encryption-key-file', path('key')]]
    await run(['keygen', path('key')])
    await run(['backup', 'init', target])
    const flags = [
      '--backup-to',
      target,
      ...key,
      ...(handsOver ? ['--backup-hand-over', '--backup-deployment', 'shop'] : []),
    ]
    const old = await serve('old', flags)
    await old.client.buckets.create('photos')
    for (const name of ['kept', 'order', 'stock']) await old.client.put(name, 'right')
    await old.client.queue('mails').push('receipt')
    const moment = await markMoment(old.client)
    await old.client.put('order', 'wrong')
    await old.client.put('refund', 'wrong')
    await old.client.delete('stock')
    await old.client.bucket('photos').put('cat', 'later')
    await old.client.maintenance.archived()

    const words = ['backup', 'rollback', target, '--at', moment, ...key]
    assert.match((await run([...words, '--dry-run'])).stdout, /would set aside[^]*1 created, 1 changed, 1 deleted/)
    const command = startSkein(words)
    if (!handsOver) {
      await untilTrue('it waits', async () => command.stderr().includes('waiting for the running server'))
      await old.stop()
    }
    assert.equal((await command.ended()).code, 0, command.stderr())
    const stdout = command.stdout()
    assert.match(stdout, /changed "order"\s+created "refund"\s+deleted "stock"[^]*bucket photos: 1 created/)

    const { client } = await serve('new', flags)
    const values = await Promise.all(['order', 'refund', 'stock'].map(async (name) => valueOf(client, name)))
    assert.deepEqual(values, ['right', undefined, 'right'])
    assert.match(stdout, /has paused 1 queue/)
    const [oldKey, newKey] = ['old', 'new'].map((name) => readFileSync(join(path(name), 'cluster-key'), 'utf8'))
    assert.equal(newKey, oldKey)
    const [, lastMoment = ''] = /--at '?([\d:.TZ-]+)/.exec(stdout) ?? []
    await run(['restore', target, '--at', lastMoment, '--data', path('later'), ...key])
    assert.equal(await valueOf((await serve('later')).client, 'order'), 'wrong')
  })

test('restore and verify name the object of a lost chunk, even without the marks', async (t) => {
  const { path, run, serve } = labOf(t)
  const target = path('target')
  await run(['backup', 'init', target])
  const old = await serve('old', ['--backup-to', target])
  await old.client.buckets.create('photos')
  for (const name of ['cat', 'dog']) {
    await old.client.bucket('photos').put(name, name.repeat(100_000))
    await old.client.maintenance.archived()
  }
  await old.stop()
  const names = readdirSync(target, { recursive: true }).map(String).toSorted()
  const chunk = names.find((name) => /chunks.\d/.test(name)) ?? assert.fail()
  for (const name of [chunk, 'archive.json', 'archive-store.json', 'members'])
    rmSync(join(target, name), { recursive: true })
  for (const words of [
    ['backup', 'verify', target],
    ['restore', target, '--data', path('copy')],
  ])
    assert.match((await run(words, 8)).stderr, /content of 1 object.*\n {2}photos\/cat\n/)
  assert.equal(await (await (await serve('copy')).client.bucket('photos').get('dog'))?.text(), 'dog'.repeat(100_000))
})

test('no server starts on a restore that was killed before it had paused the queues', async (t) => {
  const { path, run, serve } = labOf(t)
  const target = path('target')
  await run(['backup', 'init', target])
  const old = await serve('old', ['--backup-to', target])
  await Promise.all(Array.from({ length: 300 }, async (_, at) => old.client.queue(`mails-${at}`).push('receipt')))
  await old.stop()
  const words = ['restore', target, '--data', path('copy')]
  const command = startSkein(words)
  await untilTrue('it pauses the queues', async () => existsSync(join(path('copy'), 'identity.pending')))
  command.child.kill('SIGKILL')
  await command.ended()
  await assert.rejects(serve('copy'), /restore into its directory was interrupted/)
  assert.match((await run(words)).stdout, /has paused 300 queues/)
})
