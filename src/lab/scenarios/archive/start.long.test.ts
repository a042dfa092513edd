/** What a server with continuous backup does at its start, for each kind of directory and target. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { initTarget } from '../../../ops/archive/index.ts'
import { beginStore, onSite, replaceMachine, textOf, warningsOf } from './site.testkit.ts'
import type { Site } from './site.ts'

async function refusalOf(site: Site, machine = site.addMachine(), changes = {}) {
  const started = await site.launch(machine, changes)
  site.kill(machine)
  assert.ok(!started.ok, 'the server has started')
  return `${started.error.code}: ${started.error.message} ${started.error.hint}`
}

const namesIn = (site: Site, folder: string) =>
  [...site.bucket.files.keys()].filter((name) => name.includes(`/${folder}/`))

test('an empty directory refuses an unmarked target, and one that is down', async () =>
  onSite({}, async (site) => {
    assert.match(await refusalOf(site), /^not-found: .*mistyped.*skein backup init/)
    assert.equal(site.bucket.files.size, 0)
    await site.init()
    site.bucket.isDown = true
    assert.match(await refusalOf(site), /^unreachable/)
  }))

test('a directory with data needs no mark, and refuses the archive of another store', async () =>
  onSite({}, async (site) => {
    const [first, other] = [site.addMachine(), site.addMachine()]
    for (const machine of [first, other]) {
      await site.start(machine, { backup: undefined })
      await site.connect(machine).put('order', machine.address)
      await site.stop(machine)
    }
    await site.start(first)
    await site.connect(first).maintenance.archived()
    assert.match(await refusalOf(site, other), /^data-mismatch: .*another store/)
    assert.equal(await textOf(await replaceMachine(site, first), 'order'), first.address)
  }))

test('a new store serves only once the mark has its id, and a used mark without an image refuses', async () =>
  onSite({}, async (site) => {
    await site.init()
    site.bucket.intercept = (method, name) => (method === 'put' && name.includes('/images/') ? 'refuse' : undefined)
    assert.match(await refusalOf(site), /^unreachable: cannot start: the new store has no archive yet/)
    site.bucket.intercept = undefined
    assert.match(await refusalOf(site), /no image.*backup init .* --force/)
    await assert.rejects(site.init(), { code: 'backup-damaged' })
    assert.equal(await initTarget(site.filesOn(site.addMachine()), true), 'freed')
    await beginStore(site)
  }))

test('a missing record or another name stops a restore before it takes the archive', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    for (const value of ['packed', 'shipped']) {
      await client.put('order', value)
      await client.maintenance.archived()
    }
    site.kill(machine)
    const before = namesIn(site, 'log')
    assert.match(await refusalOf(site, undefined, { name: 'S2' }), /^data-mismatch: .*the server S1/)
    assert.deepEqual(namesIn(site, 'log'), before)
    site.bucket.files.delete(before.at(-2) ?? '')
    assert.match(await refusalOf(site), /^backup-damaged: .* is missing/)
  }))

test('a guest, and a server that awaits a restore, never restore themselves', async () =>
  onSite({}, async (site) => {
    const { machine } = await beginStore(site)
    await site.stop(machine)
    const files = site.bucket.files.size
    assert.match(await refusalOf(site, undefined, { onEmptyDirectory: 'guest' }), /has called start/)
    assert.match(await refusalOf(site, undefined, { onEmptyDirectory: 'awaits-restore' }), /another store/)
    assert.equal(site.bucket.files.size, files)
  }))

test('a directory with data serves while its target is down, and warns when it runs without backup', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    await site.stop(machine)
    site.bucket.isDown = true
    await site.start(machine)
    await client.put('order', 'packed')
    assert.deepEqual(warningsOf(machine), ['backup-behind'])
    await assert.rejects(client.maintenance.archived({ timeoutMs: 3_000 }), { code: 'timed-out' })
    site.bucket.isDown = false
    await site.stop(machine)
    assert.match(await refusalOf(site, machine, { backup: undefined }), /would miss the archive.*`backup: false`/)
    await site.start(machine, { backup: false })
    await site.start(machine, { backup: undefined })
    await assert.rejects(client.maintenance.archived(), /backup/)
    await client.put('order', 'shipped')
    await site.stop(machine)
    await site.start(machine)
    await client.maintenance.archived()
    assert.equal(await textOf(await replaceMachine(site, machine), 'order'), 'shipped')
  }))

test('the first join waits for the archive, after which the server never comes back alone', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    const joiner = site.addMachine()
    const joining = { name: 'S2', join: [machine.address] }
    site.bucket.isDown = true
    await assert.rejects(
      client.memberAdd({ peerUrls: [`http://${joiner.address}`], isLearner: true }),
      /before the archive has recorded/,
    )
    assert.equal((await client.memberList()).members.length, 1)
    site.bucket.isDown = false
    await site.start(joiner, joining)
    site.bucket.isDown = true
    const third = site.addMachine()
    await site.start(third, { ...joining, name: 'S3' })
    for (const one of [machine, joiner, third]) site.kill(one, false)
    site.bucket.isDown = false
    assert.match(await refusalOf(site), /^wrong-instance: .*must not come back alone.*--whole-cluster/)
  }))
