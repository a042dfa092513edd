/** A passing fault of the target, or of the server's own disk, costs time and no data. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure } from '../../../platform/base/index.ts'
import { beginStore, onSite, replaceMachine, textOf, warningsOf } from './site.testkit.ts'
import type { SiteMachine } from './site.ts'

test('a restore outlasts ten seconds of throttled, hung or stale reads', async () => {
  for (const fate of ['throttled', 'hangs', 'stale'] as const)
    await onSite({}, async (site) => {
      await site.stop((await beginStore(site)).machine)
      const endMs = site.simulation.nowMs + 10_000
      site.bucket.intercept = (method, name) =>
        method === 'get' && name.includes('/pieces/') && site.simulation.nowMs < endMs ? fate : undefined
      const next = site.addMachine()
      await site.start(next)
      assert.equal(await textOf(site.connect(next), 'order'), 'paid')
    })
})

test('a stop repeats a hung upload before it gives up', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    let puts = 0
    site.bucket.intercept = (method) => (method === 'put' && ++puts === 1 ? 'hangs' : undefined)
    await client.put('order', 'packed')
    await site.stop(machine)
    assert.deepEqual(warningsOf(machine), [])
    assert.equal(await textOf(await replaceMachine(site, machine), 'order'), 'packed')
  }))

test('an idle writer on a share that caches missing files hands over', async () =>
  onSite({ backup: { handOver: true, acknowledge: 'disk' } }, async (site) => {
    site.bucket.device = 1
    const { machine, client } = await beginStore(site)
    const missedAtMs = new Map<string, number>()
    site.bucket.intercept = (method, name, from) => {
      if (method !== 'get' || !name.includes('/log/')) return undefined
      if (!site.bucket.files.has(name)) missedAtMs.set(from + name, site.simulation.nowMs)
      return site.simulation.nowMs - (missedAtMs.get(from + name) ?? -Infinity) < 60_000 ? 'stale' : undefined
    }
    await site.simulation.sleep(10_000)
    const next = site.addMachine()
    await site.start(next)
    await assert.rejects(client.put('order', 'lost'))
    assert.equal(machine.running, undefined)
    assert.ok(next.events.some((event) => event.type === 'restored' && event.isHandover))
  }))

const PHOTO = 'a cat, '.repeat(40_000)

/** Fails the reads of whole chunks, as only the archive makes them. Returns the end of that. */
function failChunkReads({ process }: SiteMachine, errno: string): () => void {
  const { disk } = process.world
  const readWhole = disk.readWhole.bind(disk)
  disk.readWhole = (path, limitBytes, done) =>
    path.includes('/files/')
      ? process.world.endOfTurn(() => done(err(failure('disk-failed', errno, { errno }))))
      : readWhole(path, limitBytes, done)
  return () => void (disk.readWhole = readWhole)
}

test('archived() confirms no object whose read fails, until it is sent', async () => {
  for (const [errno, code, warnings] of [
    ['EMFILE', 'timed-out', []],
    ['EIO', 'backup-damaged', ['backup-incomplete']],
  ] as const)
    await onSite({}, async (site) => {
      const { machine, client } = await beginStore(site)
      await client.buckets.create('photos')
      const recover = failChunkReads(machine, errno)
      await client.bucket('photos').put('cat', PHOTO)
      await assert.rejects(client.maintenance.archived({ timeoutMs: 5_000 }), { code })
      assert.deepEqual(warningsOf(machine), warnings)
      recover()
      await client.maintenance.archived()
      const restored = await replaceMachine(site, machine)
      assert.equal(await (await restored.bucket('photos').get('cat'))?.text(), PHOTO)
    })
})
