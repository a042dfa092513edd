/** What a writer and a restore do when the target loses files, damages them, or refuses some requests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../client/index.ts'
import { rangesOf, soleMember, survey } from '../../../ops/archive/index.ts'
import { beginStore, onSite, replaceMachine, textOf, warningsOf } from './site.testkit.ts'
import type { SiteMachine, Site } from './site.ts'

const namesIn = (site: Site, folder: string) =>
  [...site.bucket.files.keys()].filter((name) => name.includes(`/${folder}/`)).toSorted()

async function archiveValues(site: Site, client: Client, values: readonly string[]) {
  for (const value of values) {
    await site.simulation.sleep(1_000)
    await client.put('order', value)
    await client.maintenance.archived()
  }
}

for (const [which, position, expected] of [
  ['the last record', -1, 'shipped'],
  ['an earlier record', -2, 'packed'],
] as const)
  test(`the error for damage to ${which} names a moment that restores`, async () =>
    onSite({}, async (site) => {
      const { machine, client } = await beginStore(site)
      await archiveValues(site, client, ['packed', 'shipped', 'delivered'])
      site.kill(machine)
      site.bucket.files.get(namesIn(site, 'log').at(position) ?? '')?.fill(255, 10, 20)

      const started = await site.launch(site.addMachine())
      const error = started.ok ? assert.fail('the server has started') : started.error
      assert.equal(error.code, 'backup-damaged')
      const atMs = Date.parse(/--at (\S+)`/.exec(error.hint)?.[1] ?? '')
      const member = soleMember(await survey(site.filesOn(site.addMachine()))) ?? assert.fail()
      assert.ok((await rangesOf(member)).ranges.some(({ toMs }) => toMs >= atMs))
      await assert.rejects(site.restore(atMs + 1), { code: 'backup-damaged' })
      const copy = (await site.restore(atMs)).machine
      await site.start(copy, { backup: undefined })
      assert.equal(await textOf(site.connect(copy), 'order'), expected)
    }))

test('an archive without any record does not pass its image for the newest moment', async () =>
  onSite({}, async (site) => {
    site.kill((await beginStore(site)).machine)
    for (const name of namesIn(site, 'log')) site.bucket.files.delete(name)
    await assert.rejects(site.restore(), { code: 'backup-damaged' })
  }))

const PHOTO = new Uint8Array(300_000).fill(7)

async function archivePhoto(client: Client) {
  await client.buckets.create('photos')
  await client.bucket('photos').put('cat', PHOTO)
  await client.maintenance.archived()
}

async function assertRestores(site: Site, machine: SiteMachine, order: string) {
  await site.connect(machine).maintenance.archived()
  const restored = await replaceMachine(site, machine)
  assert.equal(await textOf(restored, 'order'), order)
  const object = (await restored.bucket('photos').get('cat')) ?? assert.fail()
  assert.ok(Buffer.from(await object.bytes()).equals(PHOTO))
}

test('a writer stops when a lifecycle rule has expired its oldest files, and a restart sends them again', async () =>
  onSite({ backup: { minImageBytes: 1 } }, async (site) => {
    const { machine, client } = await beginStore(site)
    await archivePhoto(client)
    await archiveValues(site, client, ['packed', 'shipped', 'delivered'])
    for (const name of site.bucket.files.keys())
      if (!/\/(log|images|pieces)\//.test(name)) site.bucket.files.delete(name)
    await client.put('order', 'returned')
    await site.simulation.sleep(65_000)
    assert.deepEqual(warningsOf(machine), ['backup-stopped'])
    await assert.rejects(client.maintenance.archived(), { code: 'backup-damaged' })
    await site.start(machine)
    await assertRestores(site, machine, 'returned')
  }))

test('a writer notices within a minute that its target was emptied', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    await archivePhoto(client)
    site.bucket.files.clear()
    await client.put('order', 'packed')
    await site.simulation.sleep(65_000)
    await assert.rejects(client.maintenance.archived(), { code: 'backup-damaged' })
    await site.start(machine)
    await assertRestores(site, machine, 'packed')
  }))

test('archived() fails at once if the target was emptied', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    await archivePhoto(client)
    // No earlier check of the mark is in flight then.
    await site.simulation.sleep(5_000)
    site.bucket.files.clear()
    await client.put('order', 'packed')
    await assert.rejects(client.maintenance.archived(), { code: 'backup-damaged', message: /the mark has vanished/ })
    assert.deepEqual(warningsOf(machine), ['backup-stopped'])
    await site.start(machine)
    await assertRestores(site, machine, 'packed')
  }))

test('a writer notices the files that it has written while its target was unmounted', async () =>
  onSite({ backup: { keepMs: 60_000 } }, async (site) => {
    const { machine, client } = await beginStore(site)
    const mounted = new Set(site.bucket.files.keys())
    await archivePhoto(client)
    for (const name of site.bucket.files.keys()) if (!mounted.has(name)) site.bucket.files.delete(name)
    await archiveValues(site, client, ['packed'])
    await site.simulation.sleep(35_000)
    await assert.rejects(client.maintenance.archived(), { code: 'backup-damaged' })
    await site.start(machine)
    await assertRestores(site, machine, 'packed')
  }))

test('a target that refuses deletions causes a warning, and is pruned once it allows them', async () =>
  onSite({ backup: { keepMs: 20_000 } }, async (site) => {
    const { machine, client } = await beginStore(site)
    const [first = assert.fail()] = namesIn(site, 'images')
    site.bucket.intercept = (method) => (method === 'delete' ? 'refuse' : undefined)
    await site.simulation.sleep(100_000)
    assert.deepEqual([...new Set(warningsOf(machine))], ['backup-incomplete'])
    await archiveValues(site, client, ['packed'])
    site.bucket.intercept = undefined
    await site.simulation.sleep(20_000)
    assert.ok(!site.bucket.files.has(first))
  }))

test('every warning names the error of a target that answers polls, but refuses uploads', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    await client.buckets.create('photos')
    await client.maintenance.archived()
    site.bucket.intercept = (method) => (method === 'put' ? 'refuse' : undefined)
    await client.bucket('photos').put('cat', PHOTO)
    await site.simulation.sleep(300_000)
    const warnings = machine.events.flatMap((event) =>
      event.type === 'warning' && event.code === 'backup-behind' ? [event] : [],
    )
    assert.equal(warnings.length, 4)
    for (const { message } of warnings) assert.match(message, /the request was refused/)
  }))
