/** What a writer and a restore do when the target loses files, damages them, or refuses some requests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../client/index.ts'
import { rangesOf, soleMember, survey } from '../../../ops/archive/index.ts'
import { refuse } from '../../../platform/base/index.ts'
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
  return assertRestored(await replaceMachine(site, machine), order)
}

async function assertRestored(restored: Client, order: string) {
  assert.equal(await textOf(restored, 'order'), order)
  const object = (await restored.bucket('photos').get('cat')) ?? assert.fail()
  assert.ok(Buffer.from(await object.bytes()).equals(PHOTO))
}

const lose = (site: Site, pattern: RegExp): void => {
  const names = [...site.bucket.files.keys()].filter((name) => pattern.test(name))
  assert.ok(names.length > 0)
  for (const name of names) site.bucket.files.delete(name)
}

for (const [what, pattern] of [
  ['marks and chunks', /^(?!.*\/(log|images|pieces)\/)/],
  ['images', /\/images\//],
  ['pieces', /\/pieces\//],
  ['chunks', /\/chunks\//],
  ['records', /\/log\//],
] as const)
  for (const handOver of [false, true])
    test(`a writer ${handOver ? 'with' : 'without'} handOver sends again the ${what} that its target has lost`, async () =>
      onSite({ backup: { keepMs: 600_000, handOver } }, async (site) => {
        const { machine, client } = await beginStore(site)
        await archivePhoto(client)
        await site.simulation.sleep(5_000)
        lose(site, pattern)
        await client.put('order', 'returned')
        await site.simulation.sleep(310_000)
        assert.deepEqual(warningsOf(machine), ['backup-incomplete'])
        await assertRestores(site, machine, 'returned')
      }))

test('a restart sends again the oldest files, which a lifecycle rule has expired meanwhile', async () =>
  onSite({ backup: { minImageBytes: 1 } }, async (site) => {
    const { machine, client } = await beginStore(site)
    await archivePhoto(client)
    await site.simulation.sleep(15_000)
    await site.stop(machine)
    lose(site, /^(?!.*\/(log|images|pieces)\/)/)
    // The check of the first prune must not be what finds them.
    site.bucket.intercept = (method, name) => (method === 'get' && name.includes('/chunks/') ? 'hangs' : undefined)
    await site.start(machine)
    await client.maintenance.archived()
    site.kill(machine)
    site.bucket.intercept = undefined
    await assertRestored(await replaceMachine(site, machine), 'paid')
  }))

async function emptyTarget(site: Site, finish: (machine: SiteMachine, client: Client) => Promise<unknown>) {
  const { machine, client } = await beginStore(site)
  await archivePhoto(client)
  // No earlier check is in flight then.
  await site.simulation.sleep(5_000)
  site.bucket.files.clear()
  await client.put('order', 'packed')
  await finish(machine, client)
  await assertRestored(await replaceMachine(site, machine), 'packed')
}

test('archived() waits for the repair of a target that was emptied', async () =>
  onSite({}, async (site) => emptyTarget(site, async (_machine, client) => client.maintenance.archived())))

test('a stop repairs a target that was emptied', async () =>
  onSite({}, async (site) => emptyTarget(site, async (machine) => site.stop(machine))))

test('a writer leaves an unmounted directory alone, says so at its stop, and later sends what is missing', async () =>
  onSite({}, async (site) => {
    site.bucket.device = 1
    const { machine, client } = await beginStore(site)
    await site.simulation.sleep(5_000)
    const mount = (device: number, files: ReadonlyMap<string, Uint8Array>): void => {
      site.bucket.device = device
      site.bucket.files.clear()
      for (const [name, bytes] of files) site.bucket.files.set(name, bytes)
    }
    const mounted = new Map(site.bucket.files)
    mount(2, new Map())
    await assert.rejects(archivePhoto(client), { code: 'backup-damaged', message: /another device/ })
    assert.ok(!site.bucket.files.has('archive-store.json'))
    await site.stop(machine)
    assert.ok(machine.events.some((event) => event.type === 'warning' && event.isFinal === true))
    mount(1, mounted)
    await site.start(machine)
    await assertRestores(site, machine, 'paid')
  }))

test('a directory of another store does not take a target whose marks are lost', async () =>
  onSite({}, async (site) => {
    await site.stop((await beginStore(site)).machine)
    lose(site, /^archive|^members/)
    const other = site.addMachine()
    await site.start(other, { backup: undefined })
    await site.connect(other).put('order', 'of another store')
    await assert.rejects(site.start(other), { code: 'data-mismatch' })
    assert.equal(await textOf(await replaceMachine(site, other), 'order'), 'paid')
  }))

test('a restore refuses a break whose image has vanished', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    await site.start(machine, { backup: false })
    await site.start(machine)
    await archiveValues(site, client, ['packed'])
    site.kill(machine)
    site.bucket.files.delete(namesIn(site, 'images').at(-1) ?? '')
    await assert.rejects(site.start(site.addMachine()), { code: 'backup-damaged', hint: /--at/ })
  }))

test('a restore accepts a break whose image was never complete', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    await site.start(machine, { backup: false })
    site.bucket.intercept = (method, name) => (method === 'put' && name.includes('/images/') ? 'refuse' : undefined)
    await site.start(machine)
    await client.put('order', 'never confirmed')
    await site.simulation.sleep(5_000)
    site.kill(machine)
    site.bucket.intercept = undefined
    assert.equal(await textOf(await replaceMachine(site, machine), 'order'), 'paid')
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

test('archived() waits for the repair of a lost record', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    await archivePhoto(client)
    await archiveValues(site, client, ['packed', 'shipped'])
    site.bucket.files.delete(namesIn(site, 'log').at(-2) ?? '')
    await client.put('order', 'delivered')
    await assertRestores(site, machine, 'delivered')
  }))

test('an owner sends a lost chunk again before it hands over', async () =>
  onSite({ backup: { handOver: true } }, async (site) => {
    const { client } = await beginStore(site)
    await archivePhoto(client)
    await site.simulation.sleep(5_000)
    lose(site, /\/chunks\//)
    const next = site.addMachine()
    await site.start(next)
    await assertRestored(site.connect(next), 'paid')
  }))

test('a passing I/O error of the target costs a restore no object', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    await archivePhoto(client)
    site.kill(machine)
    const open = site.bucket.open.bind(site.bucket)
    let errors = 0
    site.bucket.open = (...args) => {
      const { target, ...opened } = open(...args)
      const get: typeof target.get = async (name, attempt) =>
        name.includes('/chunks/') && errors++ < 3 ? refuse('backup-damaged', 'EIO') : target.get(name, attempt)
      return { ...opened, target: { ...target, get } }
    }
    await assertRestored(await replaceMachine(site, machine), 'paid')
    assert.ok(errors > 3)
  }))

test('a restore that has bypassed a damaged image sends a new one', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    const older = new Set(namesIn(site, 'pieces'))
    await client.compact((await client.put('order', 'packed')).revision, { physical: true })
    await client.maintenance.defragment(machine.address)
    await site.simulation.sleep(15_000)
    site.kill(machine)
    for (const name of namesIn(site, 'pieces')) if (!older.has(name)) site.bucket.flip(name, 20)
    const images = namesIn(site, 'images').length
    assert.equal(await textOf(await replaceMachine(site, machine), 'order'), 'packed')
    await site.simulation.sleep(15_000)
    assert.equal(namesIn(site, 'images').length, images + 1)
  }))

test('a standby does not claim with the state from before a break whose image it has listed', async () =>
  onSite({ backup: { handOver: true } }, async (site) => {
    const { machine: old } = await beginStore(site)
    const next = site.addMachine()
    await site.start(next)
    await site.simulation.sleep(2_000)
    await site.start(next, { backup: false })
    await site.connect(next).put('order', 'packed')
    // The receipt of the new image is late.
    const images = namesIn(site, 'images').length
    const hasImage = () => namesIn(site, 'images').length > images
    site.bucket.intercept = (method, name, from) =>
      from === next.process.name && method === 'put' && name.includes('/log/') && hasImage() ? 'refuse' : undefined
    const restarted = site.start(next)
    while (!hasImage()) await site.simulation.sleep(10)
    const standby = site.start(old)
    await site.simulation.sleep(1_500)
    site.bucket.intercept = undefined
    await restarted
    await site.connect(next).put('order', 'shipped')
    site.kill(next, false)
    await standby
    assert.equal(await textOf(site.connect(old), 'order'), 'shipped')
  }))
