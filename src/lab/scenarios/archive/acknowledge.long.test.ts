/** A server whose only disk is its bucket: what it acknowledges, shows and renews, and how it hands the store on. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { codecs, connectClient, withLocalServer, type Client } from '../../../client/index.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import type { SkeinError } from '../../../platform/base/index.ts'
import { simulateLocalStores } from '../../local-reads.ts'
import { beginStore, onSite, replaceMachine, textOf } from './site.testkit.ts'
import type { Site, SiteMachine } from './site.ts'

const HANDS_OVER = { backup: { handOver: true } } as const
const SMALL_CHUNKS = { files: { inlineBytes: 1_024, chunkBytes: 4_096, blockBytes: 1_024 } }

const cutOff = (site: Site, { process }: SiteMachine): void =>
  void (site.bucket.intercept = (_method, _name, from) => (from === process.name ? 'refuse' : undefined))
const restoredAs = ({ events }: SiteMachine) =>
  events.flatMap((event) => (event.type === 'restored' ? [event.isHandover] : []))

async function timeOf({ simulation }: Site, call: Promise<unknown>): Promise<number> {
  const startMs = simulation.nowMs
  await call
  return simulation.nowMs - startMs
}

/** Writes without a pause until `end`, which resolves with the acknowledged keys. */
function writeAlways(client: Client, writers: number): () => Promise<readonly string[]> {
  const keys: string[] = []
  const over = new AbortController()
  let count = 0
  const write = async (): Promise<void> => {
    for (
      let key = `k${count++}`;
      !over.signal.aborted && (await codeOf(client.put(key, 'v'))) === 'ok';
      key = `k${count++}`
    )
      keys.push(key)
  }
  const all = Promise.all(Array.from({ length: writers }, write))
  return async () => {
    over.abort()
    await all
    return keys
  }
}

for (const backup of [{ handOver: true }, { acknowledge: 'archive' }] as const)
  test(`with ${JSON.stringify(backup)}, nothing shows a write that the archive lacks`, async () =>
    onSite({ backup }, async (site) => {
      const { machine, client } = await beginStore(site)
      const seen: string[] = []
      const watch = client.watch({ key: 'order' })
      await watch.started
      void watch[Symbol.asyncIterator]()
        .next()
        .then(
          () => seen.push('event'),
          () => undefined,
        )
      client.queue('mail').work(async () => void seen.push('job'))
      await site.simulation.sleep(1_000)
      site.bucket.isDown = true
      const writes = [client.put('order', 'packed'), client.queue('mail').push('hello')].map(async (write) =>
        codeOf(write),
      )
      assert.deepEqual(await Promise.all(writes), ['outcome-unknown', 'outcome-unknown'])
      const stale = await client.with({ codec: codecs.text }).get('order', { serializable: true })
      assert.deepEqual([stale?.value, seen], ['paid', []])

      site.bucket.isDown = false
      await client.put('order', 'shipped')
      client.close()
      assert.equal(await textOf(await replaceMachine(site, machine), 'order'), 'shipped')
    }))

test('a local read does not show a write that the archive lacks', async () =>
  onSite(HANDS_OVER, async (site) => {
    const { machine, client } = await beginStore(site)
    const { address, process, running } = machine
    assert.ok(running !== undefined)
    let localReads = 0
    const open = simulateLocalStores(process.world, running, () => localReads++)
    const embedded = connectClient(process.world, withLocalServer({ endpoints: [address] }, { address, open }))
    for (let reads = 0; reads < 10; reads++) await embedded.get('order')
    await site.simulation.sleep(1_000)
    site.bucket.isDown = true
    const write = client.put('order', 'packed')
    await site.simulation.sleep(2_000)
    localReads = 0
    assert.deepEqual([await textOf(embedded, 'order'), localReads], ['paid', 1])
    site.bucket.isDown = false
    await write
    assert.equal(await textOf(embedded, 'order'), 'packed')
  }))

test('a restart archives what the crash has left before it shows it', async () =>
  onSite(HANDS_OVER, async (site) => {
    const { machine, client } = await beginStore(site)
    site.bucket.isDown = true
    assert.equal(await codeOf(client.put('order', 'packed')), 'outcome-unknown')
    site.bucket.intercept = (method, name) => (method === 'put' && name.includes('/log/') ? 2_000 : undefined)
    site.bucket.isDown = false
    await site.start(machine)
    assert.equal(await textOf(site.connect(machine), 'order'), 'packed')
    site.kill(machine)
    assert.equal(await textOf(await replaceMachine(site, machine), 'order'), 'packed')
  }))

test('concurrent writes share an upload, and a lone write has one', async () =>
  onSite(HANDS_OVER, async (site) => {
    const { client } = await beginStore(site)
    for (const [writers, leastPerPut] of [
      [1, 0.9],
      [50, 35],
    ] as const) {
      const before = site.bucket.requests.put
      const end = writeAlways(client, writers)
      await site.simulation.sleep(3_000)
      const perPut = (await end()).length / (site.bucket.requests.put - before)
      assert.ok(perPut >= leastPerPut, `${writers} writers: ${perPut}`)
    }
  }))

test('a slow upload of an object holds up no other write', async () =>
  onSite({ ...HANDS_OVER, tuning: SMALL_CHUNKS }, async (site) => {
    const { machine, client } = await beginStore(site)
    await client.buckets.create('photos')
    site.bucket.intercept = (method, name) => (method === 'put' && name.includes('/chunks/') ? 1_500 : undefined)
    const stored = client.bucket('photos').put('cat', new Uint8Array(6_000))
    for (let round = 0; round < 30; round++) assert.ok((await timeOf(site, client.put('order', 'packed'))) < 500)
    await stored
    assert.equal((await (await replaceMachine(site, machine)).bucket('photos').head('cat'))?.sizeBytes, 6_000)
  }))

test('an upload that its client has given up does not commit once its chunks are archived', async () =>
  onSite({ ...HANDS_OVER, tuning: SMALL_CHUNKS }, async (site) => {
    const { client } = await beginStore(site)
    await client.buckets.create('photos')
    const photos = client.bucket('photos')
    site.bucket.intercept = (method, name) => (method === 'put' && name.includes('/chunks/') ? 1_500 : undefined)
    assert.equal(await codeOf(photos.put('cat', new Uint8Array(3_000), { timeoutMs: 1_000 })), 'outcome-unknown')
    await photos.put('cat', 'newer')
    await site.simulation.sleep(20_000)
    assert.equal((await photos.head('cat'))?.sizeBytes, 5)
  }))

test('a server that is cut off renews no lease that its successor may give away', async () =>
  onSite(HANDS_OVER, async (site) => {
    const { machine, client } = await beginStore(site)
    const held = await client.lock('printer', { ttlSeconds: 3 })
    cutOff(site, machine)
    const next = site.addMachine()
    await site.start(next)
    await site.connect(next).lock('printer')
    assert.ok(held.signal.aborted)
  }))

test('a server that is cut off serves only stale reads, and is not ready, until it reaches the target', async () =>
  onSite(HANDS_OVER, async (site) => {
    const { machine, client } = await beginStore(site)
    await client.buckets.create('photos')
    await client.bucket('photos').put('cat', 'small')
    await client.spaces.createSharded('sharded')
    const lease = await client.grantLease(600)
    const briefly = { timeoutMs: 1_000 }
    const outcomes = async () => {
      const calls = [
        client.get('order', briefly),
        client.get('order', { ...briefly, trustClocks: true }),
        client.space('sharded', { kind: 'sharded' }).get('a/b', briefly),
        client.bucket('photos').head('cat', briefly),
        client.leaseTimeToLive(lease.id, briefly),
      ]
      return new Set(await Promise.all(calls.map(async (call) => (await codeOf(call)) === 'ok')))
    }
    cutOff(site, machine)
    await site.simulation.sleep(5_000)
    assert.deepEqual(await outcomes(), new Set([false]))
    assert.match(machine.running?.condition()?.unready ?? '', /no other server has taken over/)
    assert.ok(await client.get('order', { serializable: true }))

    site.bucket.intercept = undefined
    await site.simulation.sleep(3_000)
    assert.deepEqual(await outcomes(), new Set([true]))
    assert.equal(machine.running?.condition()?.unready, undefined)
  }))

test('a server that is cut off keeps the bound of atMostStaleMs', async () =>
  onSite(HANDS_OVER, async (site) => {
    const { machine, client } = await beginStore(site)
    await client.spaces.create('sessions', { kind: 'available' })
    const session = client.space('sessions', { kind: 'available' }).register('ann')
    await session.put('valid')
    const outcomes = async () =>
      Promise.all([0, 500, 60_000].map(async (atMostStaleMs) => codeOf(session.get({ atMostStaleMs }))))
    assert.deepEqual(await outcomes(), ['ok', 'ok', 'ok'])
    cutOff(site, machine)
    await site.simulation.sleep(6_000)
    assert.deepEqual(await outcomes(), ['stale', 'stale', 'ok'])
    site.bucket.intercept = undefined
    await site.simulation.sleep(10_000)
    assert.deepEqual(await outcomes(), ['ok', 'ok', 'ok'])
  }))

test('a watch leaves a server that may have been replaced', async () =>
  onSite(HANDS_OVER, async (site) => {
    const { machine } = await beginStore(site)
    const next = site.addMachine()
    const { world } = site.simulation.process('application')
    const watch = connectClient(world, { endpoints: [machine.address, next.address] }).watch({ key: 'order' })
    await watch.started
    cutOff(site, machine)
    await site.start(next)
    await site.connect(next).delete('order')
    const outcome = watch[Symbol.asyncIterator]()
      .next()
      .then(
        () => 'event',
        ({ code }: SkeinError) => code,
      )
    // The successor has skipped revisions, so the application must read again.
    assert.equal(await Promise.race([outcome, site.simulation.sleep(30_000)]), 'compacted')
  }))

test('local reads continue for as long as the lease is renewed', async () =>
  onSite(HANDS_OVER, async (site) => {
    const { address, process, running } = (await beginStore(site)).machine
    assert.ok(running !== undefined)
    let localReads = 0
    const open = simulateLocalStores(process.world, running, () => localReads++)
    const embedded = connectClient(process.world, withLocalServer({ endpoints: [address] }, { address, open }))
    for (let reads = 0; reads < 400; reads++, await site.simulation.sleep(50)) await embedded.get('order')
    assert.ok(localReads > 350, String(localReads))
  }))

test("with acknowledge: 'disk', the lease bounds what an outage can lose", async () =>
  onSite({ backup: { handOver: true, acknowledge: 'disk' } }, async (site) => {
    const { machine, client } = await beginStore(site)
    cutOff(site, machine)
    await client.put('order', 'packed')
    await site.simulation.sleep(5_000)
    assert.equal(await codeOf(client.put('order', 'shipped')), 'outcome-unknown')
  }))

test('a successor gets the archive from an owner that writes without a pause', async () =>
  onSite(HANDS_OVER, async (site) => {
    const { client } = await beginStore(site)
    const end = writeAlways(client, 5)
    const next = site.addMachine()
    // It never wins a number from the owner.
    site.bucket.intercept = (method, _name, from) => (method === 'put' && from === next.process.name ? 300 : undefined)
    await Promise.race([site.start(next), site.simulation.sleep(15_000)])
    assert.ok(next.running)
    const { count } = await site.connect(next).range({ prefix: 'k', countOnly: true })
    assert.ok(count >= (await end()).length)
    assert.deepEqual(restoredAs(next), [true])
  }))

for (const ending of ['stops', 'dies'] as const)
  test(`the old directory stands by, and takes the store back when its successor ${ending}`, async () =>
    onSite({ ...HANDS_OVER, tuning: SMALL_CHUNKS }, async (site) => {
      const { machine: old, client } = await beginStore(site)
      await client.buckets.create('photos')
      await client.bucket('photos').put('cat', new Uint8Array(6_000))
      const next = site.addMachine()
      await site.start(next)
      await site.simulation.sleep(2_000)
      const downloads: string[] = []
      site.bucket.intercept = (method, name, from) =>
        void (method === 'get' && from === old.process.name && /pieces|chunks/.test(name) && downloads.push(name))
      const standby = site.start(old)
      await site.simulation.sleep(20_000)
      await site.connect(next).put('order', 'packed')
      assert.equal(old.running, undefined)
      if (ending === 'stops') await site.stop(next)
      site.kill(next, false)
      assert.ok((await timeOf(site, standby)) < (ending === 'stops' ? 3_000 : 15_000))
      const again = site.connect(old)
      assert.equal(await textOf(again, 'order'), 'packed')
      assert.equal((await (await again.bucket('photos').get('cat'))?.bytes())?.length, 6_000)
      assert.deepEqual(restoredAs(old), [ending === 'stops'])
      const message = old.events.find((event) => event.type === 'restored')?.message ?? ''
      assert.match(message, ending === 'stops' ? /with all writes/ : /Only writes that had not reached the archive/)
      // Only lists of chunks: its own engine is the image.
      assert.ok(downloads.length <= 2, downloads.join())
    }))

test('a standby gives up on a successor that stays, and never displaces it', async () =>
  onSite(HANDS_OVER, async (site) => {
    const { machine: old } = await beginStore(site)
    const next = site.addMachine()
    await site.start(next)
    await site.simulation.sleep(2_000)
    for (let start = 0; start < 2; start++) {
      const before = site.bucket.requests.put
      await assert.rejects(site.start(old), { code: 'handed-over' })
      assert.ok(site.bucket.requests.put - before < 100)
    }
    await site.connect(next).put('order', 'packed')
  }))

test('a directory that has written without its backup is not replaced', async () =>
  onSite(HANDS_OVER, async (site) => {
    const { machine: old, client } = await beginStore(site)
    await client.spaces.create('untouched', { kind: 'available' })
    await site.stop(old)
    await site.start(old, { backup: false })
    await site.connect(old).put('order', 'only here')
    await site.stop(old)
    await site.start(site.addMachine())
    await assert.rejects(site.start(old), { code: 'wrong-instance' })
    await site.start(old, { backup: false })
    assert.equal(await textOf(site.connect(old), 'order'), 'only here')
  }))

test('no write behind a break is acknowledged before its image is complete', async () =>
  onSite(HANDS_OVER, async (site) => {
    const { client } = await beginStore(site)
    for (const name of site.bucket.files.keys()) if (name.includes('/images/')) site.bucket.files.delete(name)
    site.bucket.intercept = (method, name) => (method === 'put' && name.includes('/images/') ? 'refuse' : undefined)
    await assert.rejects(client.maintenance.archived({ timeoutMs: 3_000 }))
    assert.equal(await codeOf(client.put('order', 'packed', { timeoutMs: 3_000 })), 'outcome-unknown')
  }))

test('a successor asks only once it has caught up', async () =>
  onSite(HANDS_OVER, async (site) => {
    const { client } = await beginStore(site)
    await client.buckets.create('photos')
    const store = async (name: string) => client.bucket('photos').put(name, new Uint8Array(100_000))
    await store('first')
    const next = site.addMachine()
    const requests: string[] = []
    site.bucket.intercept = (method, name, from) => {
      if (from !== next.process.name) return undefined
      if (method === 'put' && name.includes('/log/')) requests.push('ask')
      if (method !== 'get' || !name.includes('/chunks/')) return undefined
      // The owner stores another object during each of the first two downloads.
      if (requests.push('download') <= 2) void store(`during ${requests.length}`)
      return 1_800 - 200 * requests.length
    }
    await site.start(next)
    assert.deepEqual(requests.slice(0, 4), ['download', 'download', 'download', 'ask'])
  }))
