/** What a prune keeps and what it deletes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { beginStore, onSite } from './site.testkit.ts'
import type { Site } from './site.ts'

const namesIn = (site: Site, folder: string) =>
  [...site.bucket.files.keys()].filter((name) => name.includes(`/${folder}/`))

test('a deleted object stays restorable for the retention, when the image before its upload is pruned', async () =>
  onSite({ backup: { keepMs: 900_000 } }, async (site) => {
    const { machine, client } = await beginStore(site)
    const [firstImage = assert.fail()] = namesIn(site, 'images')
    const photo = new Uint8Array(300_000).fill(7)
    await client.buckets.create('photos')
    await client.bucket('photos').put('cat', photo)
    await client.maintenance.archived()
    await client.maintenance.defragment(machine.address)
    await site.simulation.sleep(60_000)
    const { clock } = machine.process.world
    const beforeMs = clock.wallMs()
    await site.simulation.sleep(1_000)
    await client.bucket('photos').delete('cat')
    // The object's chunk is freed after a grace period of ten minutes, and the next prune follows.
    await site.simulation.sleep(870_000)
    assert.ok(!site.bucket.files.has(firstImage))

    const copy = (await site.restore(beforeMs)).machine
    await site.start(copy, { backup: undefined })
    const object = (await site.connect(copy).bucket('photos').get('cat')) ?? assert.fail()
    assert.ok(Buffer.from(await object.bytes()).equals(photo))
  }))

test('a value that is erased during the upload of an image leaves with one retention', async () =>
  onSite({ backup: { keepMs: 60_000 } }, async (site) => {
    const { machine, client } = await beginStore(site)
    await client.put('customer', 'Ann Erased')
    site.bucket.intercept = (method, name) => (method === 'put' && name.includes('/pieces/') ? 8_000 : undefined)
    await client.maintenance.defragment(machine.address)
    await site.simulation.sleep(1_000)
    await client.delete('customer')
    await client.compact((await client.put('later', '')).revision, { physical: true })
    await client.maintenance.defragment(machine.address)
    assert.equal(namesIn(site, 'images').length, 1)
    site.bucket.intercept = undefined
    await site.simulation.sleep(110_000)
    assert.ok(![...site.bucket.files.values()].some((bytes) => Buffer.from(bytes).includes('Ann Erased')))
  }))

test('the archive of a removed member stays for one retention', async () =>
  onSite({ backup: { keepMs: 60_000 } }, async (site) => {
    const { machine, client } = await beginStore(site)
    const archives = () => new Set(namesIn(site, 'images').map((name) => name.split('/')[1])).size
    const joiner = site.addMachine()
    await site.start(joiner, { name: 'S2', join: [machine.address] })
    await site.simulation.sleep(5_000)
    await client.put('order', 'packed')
    await client.maintenance.archived()
    const { members } = await client.memberList()
    await client.memberRemove(members.find(({ name }) => name === 'S2')?.id ?? assert.fail())
    await site.simulation.sleep(50_000)
    assert.equal(archives(), 2)
    await site.simulation.sleep(50_000)
    assert.equal(archives(), 1)
  }))
