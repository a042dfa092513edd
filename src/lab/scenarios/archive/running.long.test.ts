/** The promises of a running archive that the scenario `archive` reaches too rarely, or does not measure. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { beginStore, metricsOf, onSite, replaceMachine, textOf, warningsOf } from './site.testkit.ts'
import type { Site } from './site.ts'

const hasText = (site: Site, text: string) =>
  [...site.bucket.files.values()].some((bytes) => Buffer.from(bytes).includes(text))

test('an idle writer writes and lists nothing, and its polls cost under half a dollar a month', async () =>
  onSite({}, async (site) => {
    const { client } = await beginStore(site)
    const lease = await client.grantLease(3_600)
    await client.put('held', 'yes', { lease: lease.id })
    // A check of the target follows the last write within a minute.
    await site.simulation.sleep(90_000)
    const before = { ...site.bucket.requests }
    await site.simulation.sleep(600_000)
    const { get, ...others } = site.bucket.requests
    assert.deepEqual({ ...others, get: before.get }, before)
    const getsPerMonth = (get - before.get) * 6 * 24 * 30
    assert.ok(getsPerMonth > 500_000 && (getsPerMonth / 1_000) * 0.0004 < 0.5, `${getsPerMonth} a month`)
  }))

test('steady writes cost one request for each interval', async () =>
  onSite({ backup: { intervalMs: 2_000 } }, async (site) => {
    const { client } = await beginStore(site)
    const before = site.bucket.requests.put
    for (const endMs = site.simulation.nowMs + 40_000; site.simulation.nowMs < endMs; await site.simulation.sleep(50))
      await client.put('order', 'again')
    const puts = site.bucket.requests.put - before
    assert.ok(puts >= 18 && puts <= 21, `${puts} requests`)
  }))

test('an outage stops no write, warns, bounds the WAL, and ends with an image', async () => {
  const tuning = { keepEntries: 20, maxHeldLogBytes: 1_000_000, segmentBytes: 131_072, checkpointDelayMs: 100 }
  await onSite({ tuning }, async (site) => {
    const { machine, client } = await beginStore(site)
    site.bucket.isDown = true
    let mostBytes = 0
    for (let round = 0; round < 400; round++) {
      await client.put('order', `${round} `.padEnd(20_000, 'x'))
      await site.simulation.sleep(100)
      const metrics = await metricsOf(site, machine)
      mostBytes = Math.max(mostBytes, Number(/^skein_log_size_bytes (\d+)/m.exec(metrics)?.[1]))
    }
    assert.ok(mostBytes > 500_000 && mostBytes < 3_000_000, `the WAL had ${mostBytes} bytes`)
    assert.deepEqual(warningsOf(machine), ['backup-behind'])
    assert.match(await metricsOf(site, machine), /^skein_archive_lag_seconds [45]\d\b/m)
    site.bucket.isDown = false
    await client.maintenance.archived()
    assert.match(await metricsOf(site, machine), /^skein_archive_lag_seconds 0$/m)
    assert.match((await textOf(await replaceMachine(site, machine), 'order')) ?? '', /^399 /)
  })
})

test('a value that reclaim has erased leaves the archive with the retention', async () =>
  onSite({ backup: { keepMs: 60_000 } }, async (site) => {
    const { machine, client } = await beginStore(site)
    await client.put('customer', 'Ann Erased')
    await client.delete('customer')
    await client.compact((await client.put('later', '')).revision, { physical: true })
    await client.maintenance.defragment(machine.address)
    await client.maintenance.archived()
    await site.simulation.sleep(30_000)
    assert.ok(hasText(site, 'Ann Erased'))
    await site.simulation.sleep(70_000)
    assert.ok(!hasText(site, 'Ann Erased'))
    assert.equal(await textOf(await replaceMachine(site, machine), 'order'), 'paid')
  }))

test('a restore drops the history, and undo works on later writes; a handover keeps it', async () =>
  onSite({ backup: { handOver: true } }, async (site) => {
    const { client: old } = await beginStore(site)
    const { revision } = await old.put('order', 'packed')
    await old.put('order', 'a mistake')
    const machine = site.addMachine()
    await site.start(machine)
    const successor = site.connect(machine)
    await successor.undo({ prefix: 'order', revision })
    assert.equal(await textOf(successor, 'order'), 'packed')
    await successor.maintenance.archived()

    const client = await replaceMachine(site, machine)
    await assert.rejects(client.undo({ prefix: 'order', revision }), { code: 'compacted' })
    const later = await client.put('order', 'shipped')
    assert.ok(later.revision > revision + 1_000_000_000)
    await client.put('order', 'a mistake')
    await client.undo({ prefix: 'order', revision: later.revision })
    assert.equal(await textOf(client, 'order'), 'shipped')
  }))

test('a writer that was displaced during an outage stops, and stays stopped in the next outage', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    site.bucket.intercept = (_method, _name, from) => (from === machine.process.name ? 'refuse' : undefined)
    const next = site.addMachine()
    await site.start(next)
    site.bucket.intercept = undefined
    await client.put('order', 'of the old history')
    await assert.rejects(client.maintenance.archived())
    await site.simulation.sleep(10_000)
    assert.ok(machine.events.some((event) => event.type === 'removed' && event.reason.code === 'wrong-instance'))
    site.bucket.isDown = true
    await assert.rejects(site.start(machine), { message: /may have taken over/ })
    site.bucket.isDown = false
    assert.equal(await textOf(await replaceMachine(site, next), 'order'), 'paid')
  }))

const SMALL_CHUNKS = { files: { inlineBytes: 1_024, chunkBytes: 4_096, blockBytes: 1_024 } }
const CONTENT = 'a cat, '.repeat(6_000)

test('the moments of an object that was deleted during an outage are a hole', async () =>
  onSite({ tuning: SMALL_CHUNKS }, async (site) => {
    const { machine, client } = await beginStore(site)
    await client.buckets.create('photos')
    await client.maintenance.archived()
    site.bucket.isDown = true
    await client.bucket('photos').put('cat', CONTENT)
    await site.simulation.sleep(1_000)
    const atMs = Math.floor(machine.process.world.clock.wallMs())
    await site.simulation.sleep(1_000)
    await client.bucket('photos').delete('cat')
    await site.simulation.sleep(840_000)
    site.bucket.isDown = false
    await client.maintenance.archived()
    const earlier = await site.restore(atMs)
    await site.start(earlier.machine, { backup: undefined })
    assert.deepEqual(
      [earlier.isInHole, await site.connect(earlier.machine).bucket('photos').get('cat')],
      [true, undefined],
    )
  }))

test('pruning keeps the chunks of an object that is older than the retention', async () =>
  onSite({ tuning: SMALL_CHUNKS, backup: { keepMs: 10_000 } }, async (site) => {
    const { machine, client } = await beginStore(site)
    await client.buckets.create('photos')
    await client.bucket('photos').put('cat', CONTENT)
    // A repair would upload them again, so the restore alone proves nothing.
    const deleted: string[] = []
    site.bucket.intercept = (method, name) => void (method === 'delete' && deleted.push(name))
    for (const value of ['packed', 'sent', 'delivered', 'returned']) {
      await client.put('order', value)
      await site.simulation.sleep(15_000)
    }
    assert.ok(deleted.some((name) => name.includes('/log/')))
    assert.ok(deleted.every((name) => !name.includes('/chunks/')))
    const restored = await replaceMachine(site, machine)
    assert.equal(await (await restored.bucket('photos').get('cat'))?.text(), CONTENT)
  }))
