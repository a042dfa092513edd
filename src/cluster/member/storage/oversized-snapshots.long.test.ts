/** A server returns from an outage, and its disk has no room for a snapshot beside its old state. */
import assert from 'node:assert/strict'
import { connectClient, type Client } from '../../../client/index.ts'
import { httpGet } from '../../../lab/http-get.ts'
import type { SimServer } from '../../../lab/index.ts'
import { allObservers } from '../../../lab/sim/run-observer.ts'
import { pinLeaseId, pinName } from '../../../protocol/wire/index.ts'
import type { Engine, EngineReader } from '../../../storage/engine/index.ts'
import type { ServerOptions } from '../index.ts'
import { clusterTest, type ClusterTest } from '../scenario.testkit.ts'

const MIB = 2 ** 20
const VALUE = 'x'.repeat(250_000)
/** For the server's own files. It keeps 8 MiB of them free, and 1 is WAL. */
const ROOM_BYTES = 15 * MIB
const MINUTE_MS = 60_000

type Outage = ClusterTest & {
  readonly client: Client
  readonly small: SimServer
  /** Crashes the server, runs `write`, and starts it on a small disk after the others have truncated their logs. */
  readonly during: (write: () => Promise<void>, roomBytes?: number) => Promise<void>
  readonly hasCaughtUp: () => boolean
  readonly warnings: (code: string) => number
}

const connect = ({ simulation }: ClusterTest, ...servers: readonly SimServer[]): Client =>
  connectClient(simulation.process('application').world, { endpoints: servers.map(({ address }) => address) })

/** The server shows its engine when it replays its log. */
function shrinkDisk(server: SimServer, roomBytes: number): void {
  const { disk } = server.process
  let engine: Engine | undefined
  const observer = { started() {}, ready() {}, persisted() {} }
  const applied = (_index: number, reader: EngineReader): void => void (engine = reader as Engine)
  server.configure?.(({ witness }) => ({ witness: allObservers([witness, { ...observer, applied }]) }))
  disk.countStoreAs(() => 64 * MIB + (engine?.stats().diskBytes ?? 0))
  disk.capacityBytes = 64 * MIB + roomBytes
}

async function addLearner(it: ClusterTest): Promise<SimServer> {
  await connect(it, await it.leader()).memberAdd({ peerUrls: ['http://S2:2379'], isLearner: true })
  return it.cluster.join('S2')
}

type OutageOptions = Pick<ServerOptions, 'autoCompaction'> & { readonly isLearner?: boolean; readonly fits?: boolean }

function outageTest(
  name: string,
  { isLearner = false, fits = false, ...options }: OutageOptions,
  body: (it: Outage) => Promise<void>,
): void {
  const server = { engine: 'lmdb', tuning: {}, ...options } as const
  clusterTest(name, { servers: isLearner ? 1 : 3, server, limitMs: 20 * MINUTE_MS }, async (it) => {
    await it.simulation.sleep(3_000)
    const small = isLearner ? await addLearner(it) : ((await it.followers())[0] ?? assert.fail())
    const others = it.cluster.servers.filter((other) => other !== small)
    const client = connect(it, ...others)
    const during: Outage['during'] = async (write, roomBytes = ROOM_BYTES) => {
      await it.simulation.sleep(3_000)
      for (const value of ['replayed', 'committed']) await client.put('last', value)
      await it.simulation.sleep(100)
      small.crash()
      await it.simulation.sleep(5_000)
      await write()
      for (const { address } of others) await client.maintenance.defragment(address)
      shrinkDisk(small, roomBytes)
      small.start()
    }
    const hasCaughtUp = (): boolean =>
      small.running?.status().revision === it.cluster.leader()?.running?.status().revision
    const warnings = (code: string): number => it.count('storage-warning', { code })
    await body({ ...it, client, small, during, hasCaughtUp, warnings })
    assert.equal(it.count('snapshot-refused') + it.count('full-sync-refused') === 0, fits)
    assert.ok(small.process.disk.fullAtMs < 0, 'the disk has been full')
  })
}

async function write(client: Client, mebibytes: number, keyOf: (i: number) => string): Promise<void> {
  for (let i = 0; i < 4 * mebibytes; i++) await client.put(keyOf(i), VALUE)
}

function setLinkSpeed({ simulation, cluster, small }: Outage, bytesPerMs: number): void {
  for (const { name } of cluster.servers.filter((other) => other !== small)) {
    const link = simulation.link(name, small.name)
    link.profile = { ...link.profile, bytesPerMs }
  }
}

const oldestOf = async (client: Client): Promise<number> => (await client.historyBounds()).oldestRevision

async function metricsOf({ simulation }: ClusterTest, { address }: SimServer): Promise<string> {
  const { world } = simulation.process('monitoring')
  return new Promise((resolve) => httpGet(world, address, '/metrics', (reply) => resolve(reply?.body ?? '')))
}

outageTest('the leader compacts as much history as the snapshot needs', {}, async (it) => {
  await it.during(async () => write(it.client, 12, (i) => `rows/${i % 4}`))
  await it.until('the follower catches up', it.hasCaughtUp)
  const { oldestRevision, newestRevision } = await it.client.historyBounds()
  assert.ok(newestRevision - oldestRevision >= 4, `only the revisions from ${oldestRevision} are left`)
  assert.deepEqual([it.warnings('history-shortened'), it.warnings('snapshot-too-large')], [1, 0])
})

outageTest('too much live data costs no history, and the follower catches up after a delete', {}, async (it) => {
  const local = connect(it, it.small)
  await it.during(async () => write(it.client, 14, (i) => `rows/${i % 40}`))
  await it.client.put('price', 'new')
  await it.simulation.sleep(MINUTE_MS)
  assert.ok((await oldestOf(it.client)) <= 1)
  assert.equal(it.warnings('snapshot-too-large'), 1)
  assert.ok(it.count('snapshot-begins') <= 15, `${it.count('snapshot-begins')} snapshots in a minute`)
  assert.match(await metricsOf(it, it.small), /^skein_snapshot_too_large 1$/m)
  for (const serializable of [true, false]) assert.ok(await local.get('price', { serializable }))
  await assert.rejects(local.put('price', 'lost'), { code: 'disk-full' })

  await it.client.deleteRange({ prefix: 'rows/' })
  await it.until('the follower catches up', it.hasCaughtUp, MINUTE_MS)
  assert.match(await metricsOf(it, it.small), /^skein_snapshot_too_large 0$/m)
  await local.put('price', 'newer')
})

outageTest(
  'a retention holds, and the follower catches up on a larger disk',
  { autoCompaction: { mode: 'periodic', retentionMs: 86_400_000 } },
  async (it) => {
    await it.during(async () => write(it.client, 12, () => 'record'))
    await it.simulation.sleep(MINUTE_MS)
    assert.equal(it.warnings('snapshot-too-large'), 1)
    it.small.process.disk.capacityBytes *= 2
    await it.until('the follower catches up', it.hasCaughtUp)
    assert.ok((await oldestOf(it.client)) <= 1)
  },
)

outageTest('a pin holds until it is released', {}, async (it) => {
  const { revision } = await it.client.put('record', '')
  const pin = await it.client.grantLease(600, { id: pinLeaseId(1), holder: pinName(revision) })
  await it.during(async () => write(it.client, 12, () => 'record'))
  await it.simulation.sleep(MINUTE_MS)
  assert.ok((await oldestOf(it.client)) <= revision)
  assert.deepEqual([it.warnings('snapshot-too-large'), it.count('history-cleared')], [1, 0])
  await pin.revoke()
  await it.until('the follower catches up', it.hasCaughtUp)
})

outageTest('a learner costs no history', { isLearner: true }, async (it) => {
  await it.during(async () => write(it.client, 12, () => 'record'))
  await it.simulation.sleep(MINUTE_MS)
  assert.ok((await oldestOf(it.client)) <= 1)
  assert.equal(it.warnings('snapshot-too-large'), 1)
})

outageTest('snapshots that fit only one after the other raise no warning', {}, async (it) => {
  await it.client.spaces.create('orders')
  const writeBoth = async (mebibytes: number): Promise<void> => {
    for (const client of [it.client, it.client.space('orders')])
      await write(client, mebibytes, (i) => `${mebibytes}/${i}`)
  }
  await writeBoth(4)
  await it.client.maintenance.defragment(it.small.address)
  await it.during(async () => {
    await writeBoth(1)
    // The transfers overlap.
    setLinkSpeed(it, 2_000)
  }, 26 * MIB)
  await it.until('both snapshots arrive', () => it.count('snapshot-sent', { success: true }) === 2, 2 * MINUTE_MS)
  assert.equal(it.warnings('snapshot-too-large'), 0)
  assert.equal(it.count('snapshot-refused', { why: 'the disk has no room for a second copy of the replica' }), 0)
})

outageTest('the state that a snapshot has replaced costs no history', { fits: true }, async (it) => {
  await write(it.client, 20, () => 'record')
  await it.client.maintenance.defragment(it.small.address)
  await it.during(async () => write(it.client, 2, () => 'record'), 55 * MIB)
  await it.simulation.sleep(MINUTE_MS)
  assert.deepEqual([it.count('snapshot-sent', { success: true }), it.count('history-cleared')], [1, 0])
})

outageTest('a snapshot that is being staged costs other spaces no history', {}, async (it) => {
  await it.client.spaces.create('orders')
  await write(it.client.space('orders'), 8, () => 'record')
  await it.client.maintenance.defragment(it.small.address)
  await it.during(async () => {
    await write(it.client, 24, (i) => `rows/${i}`)
    setLinkSpeed(it, 1_000)
  }, 36 * MIB)
  await it.until('a rejection', () => it.count('snapshot-refused') > 0, MINUTE_MS)
  assert.equal(it.count('history-cleared'), 0)
  // The final check reads all values, which the follower forwards.
  setLinkSpeed(it, 100_000)
})

outageTest('a small snapshot may use the reserve', { fits: true }, async (it) => {
  await write(it.client, 10, (i) => `rows/${i}`)
  await it.client.maintenance.defragment(it.small.address)
  await it.during(async () => {
    const { revision } = await it.client.deleteRange({ prefix: 'rows/' })
    await it.client.compact(revision, { physical: true })
  }, 16 * MIB)
  await it.until('the follower catches up', it.hasCaughtUp)
})

outageTest('a single rejection costs no history', {}, async (it) => {
  await it.during(async () => write(it.client, 12, () => 'record'))
  await it.until('a rejection', () => it.count('snapshot-refused') > 0)
  it.small.process.disk.capacityBytes *= 2
  await it.until('the follower catches up', it.hasCaughtUp)
  assert.equal(it.count('history-cleared'), 0)
})

outageTest('the full state of an available space waits for room, and reads are forwarded', {}, async (it) => {
  await it.client.spaces.create('carts', { kind: 'available', replicas: 3 })
  const carts = it.client.space('carts', { kind: 'available' })
  await it.during(async () => {
    for (let i = 0; i < 48; i++) await carts.register(`rows/${i}`).put(VALUE)
    await carts.register('price').put('new')
    await it.simulation.sleep(2_000)
  })
  await it.simulation.sleep(MINUTE_MS)
  assert.ok(it.count('full-sync-refused') <= 15, `${it.count('full-sync-refused')} merges in a minute`)
  assert.equal(await connect(it, it.small).space('carts', { kind: 'available' }).register('price').get(), 'new')
  assert.equal(it.count('copy-compared', { ok: true }), 0)
  for (let i = 0; i < 40; i++) await carts.register(`rows/${i}`).delete()
  await it.until('the replica catches up', () => it.count('copy-compared', { ok: true }) > 0, MINUTE_MS)
})
