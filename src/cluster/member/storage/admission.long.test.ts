/** What a full store still accepts, through the calls of an application. */
import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { backendTest, flowOf, named, start } from '../../../client/bullmq/backend.testkit.ts'
import { exhaustStore, fillStore, SMALL_QUOTA } from '../../../client/full-store.testkit.ts'
import { connectClient, type Client, type Lease } from '../../../client/index.ts'
import { sessionStore } from '../../../client/primitives/session-store.ts'
import { clusterTest, type Scene } from '../../../client/simulated.testkit.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { isStoreFull, SkeinError } from '../../../platform/base/index.ts'

const MIB = 2 ** 20

/** Leaves so many MiB of a disk of 256, whose reserve is 8. Ordinary writes need 12, and an eighth of the database. */
async function leaveOnDisk({ cluster, simulation }: Scene, freeMib: number): Promise<void> {
  // The first round frees the WAL.
  for (let round = 0; round < 2; round++) {
    for (const { process } of cluster.servers) {
      const { disk } = process
      disk.capacityBytes = 256 * MIB
      disk.countStoreAs(() => 0)
      const reserveBytes = disk.files().find(({ path }) => path.endsWith('/reserve'))?.size ?? 0
      const otherBytes = (256 - freeMib) * MIB - disk.usedBytes + reserveBytes
      disk.countStoreAs(() => otherBytes)
    }
    await simulation.sleep(20_000)
  }
}

type Fullness = {
  readonly servers: object
  readonly fill: (scene: Scene) => Promise<void>
  /** Also takes the room for claimed jobs and shrinking writes. */
  readonly exhaust: (scene: Scene) => Promise<void>
}

const QUOTA: Fullness = {
  servers: SMALL_QUOTA,
  fill: async ({ clients }) => fillStore(clients[0]),
  exhaust: async ({ clients }) => fillObjectQuota(clients[0]).then(async () => exhaustStore(clients[0])),
}
const DISK: Fullness = {
  servers: {},
  fill: async (scene) => leaveOnDisk(scene, 11.5),
  exhaust: async (scene) => leaveOnDisk(scene, 7),
}

async function fillObjectQuota(client: Client): Promise<void> {
  for (let i = 0; (await codeOf(client.bucket('documents').put(`${i}`, new Uint8Array(1_000)))) === 'ok'; i++);
  for (let i = 0; (await codeOf(client.buckets.create(`bucket-${i}`))) === 'ok'; i++);
}

const START_UP: Readonly<Record<string, (client: Client) => Promise<unknown>>> = {
  bucket: async (client) => client.buckets.create('documents'),
  'public prefix': async (client) => client.buckets.makePublic('documents', { prefix: 'avatars/' }),
  'private prefix': async (client) => client.buckets.makePrivate('documents', { prefix: 'secrets/' }),
  versioning: async (client) => client.buckets.keepVersions('documents', { days: 7 }),
  user: async (client) => client.users.add('ann', undefined, { ifNotExists: true }),
  role: async (client) => client.users.roles.add('clerks', { ifNotExists: true }),
  permission: async (client) => client.users.roles.allow('clerks', 'read', { prefix: 'tickets/' }),
  grant: async (client) => client.users.grant('ann', 'clerks'),
  'bucket permission': async (client) => client.buckets.allow('documents', 'ann', 'read'),
  space: async (client) => client.spaces.create('orders', { ifNotExists: true }),
  'sharded space': async (client) => client.spaces.createSharded('events', { ifNotExists: true }),
  index: async (client) => client.with<{ status: string }>({ prefix: 'tickets/' }).index(['status']).build(),
  settings: async (client) => client.queue('mails').configure({ concurrency: 2, keepDone: '1h', keepDead: '1d' }),
  batching: async (client) => client.queue('imports').configure({ batched: true }),
  resume: async (client) => client.queue('mails').resume(),
  schedule: async (client) => client.queue('reports').schedules.set('nightly', '0 3 * * *', 'all'),
  'job with an id': async (client) => client.queue('migrations').push('seed', { id: 'seed' }),
  'jobs with ids': async (client) =>
    client.queue<string>('migrations').pushMany(['a', 'b'], { each: (id) => ({ id }) }),
  'conditional put': async (client) => {
    const settings = client.with({ prefix: 'settings/' })
    return client.txn().if(settings.when('theme').missing()).do(settings.op.put('theme', 'dark')).commit()
  },
  update: async (client) =>
    client.with({ prefix: 'settings/' }).update('theme', (theme) => (theme ? undefined : 'dark')),
}

for (const [title, { servers, exhaust }] of [
  ['calls that change nothing succeed at a full quota', QUOTA],
  ['calls that change nothing succeed at a full disk', DISK],
] as const)
  clusterTest(
    title,
    async (scene) => {
      const [first, restarted] = scene.clients
      for (const call of Object.values(START_UP)) await call(first)
      await exhaust(scene)
      await assert.rejects(restarted.put('new', ''), isStoreFull)
      const failed: string[] = []
      for (const [what, call] of Object.entries(START_UP))
        await call(restarted).catch((error: Error) => failed.push(`${what}: ${error.message}`))
      assert.deepEqual(failed, [])
      await assert.rejects(restarted.buckets.create('new'.padEnd(63, 'w')), { code: /^(disk-full|quota-exceeded)$/ })
    },
    servers,
  )

for (const [title, { servers, fill }] of [
  ['at a full quota, a write is admitted by its net effect', QUOTA],
  ['at a full disk, a write is admitted by its net effect', DISK],
] as const)
  clusterTest(
    title,
    async (scene) => {
      const [client] = scene.clients
      const rows = client.with<string>({ prefix: 'rows/' })
      for (const key of ['a', 'b', 'c/1', 'c/2']) await rows.put(key, 'x'.repeat(1_000))
      await fill(scene)
      await rows.put('a', 'shorter')
      await client
        .txn()
        .do(rows.op.deleteRange({ prefix: 'c/' }), rows.op.put('log', 'x'.repeat(1_000)))
        .commit()
      await assert.rejects(rows.put('b', 'y'.repeat(1_000)), isStoreFull)
      const grows = client.txn().if(rows.when('b').missing()).do(rows.op.delete('b')).else(rows.op.put('d', ''))
      await assert.rejects(grows.commit(), isStoreFull)
    },
    servers,
  )

for (const [title, { servers, fill }] of [
  ['at a full quota, claimed jobs finish with steps, children, results, follow-ups and failures', QUOTA],
  ['at a full disk, claimed jobs finish with steps, children, results, follow-ups and failures', DISK],
] as const)
  clusterTest(
    title,
    async (scene) => {
      const [producer, client] = scene.clients
      const [orders, pages] = [client.queue<string>('orders'), client.queue<number>('pages')]
      const receipts = client.with({ prefix: 'receipts/' })
      const options = { keepResult: '1h', attempts: 2, backoffMs: 1_000 } as const
      for (const id of ['steps', 'map', 'flaky', 'doomed', 'continues', 'returns', 'cannot write'])
        await producer.queue('orders').push(id, { ...options, id })
      await producer.queue('orders').pause()
      await fill(scene)
      await orders.resume()
      const workers = [
        pages.work(async ({ value }) => value * 2),
        orders.work(
          async (job) => {
            if (job.value === 'map') return (await job.map('scan', pages, [1, 2])).map(({ result }) => result)
            if (job.value === 'continues') return job.continue('continued')
            if (job.value === 'returns') return [receipts.op.put('paid', true, { ttlSeconds: 60 }), pages.op.push(3)]
            if (job.value === 'cannot write') return receipts.put('direct', true)
            if (job.value === 'doomed' || (job.value === 'flaky' && job.attempt === 1)) throw new Error('no')
            if (job.value !== 'steps') return job.value
            const charged = await job.step('charge', () => 5)
            await job.sleep('cool off', '10s')
            return job.step('ship', () => charged + 1)
          },
          { onError: () => undefined },
        ),
      ]
      await scene.simulation.sleep(20_000)
      const results = await Promise.all(
        ['steps', 'map', 'flaky', 'continues'].map(async (id) => orders.result(id, { timeoutMs: 1_000 })),
      )
      assert.deepEqual(results, [6, [2, 4], 'flaky', 'continued'])
      assert.equal((await receipts.get('paid'))?.value, true)
      assert.deepEqual(await orders.counts(), { waiting: 0, active: 1, delayed: 0, dead: 1 })
      assert.equal((await orders.get('cannot write'))?.state, 'active')
      await assert.rejects(receipts.put('new', ''), isStoreFull)
      for (const worker of workers) await worker.stop()
    },
    servers,
  )

for (const [title, { servers, fill }] of [
  ['at a full quota, BullMQ starts, retries and fails jobs, and completes a flow', QUOTA],
  ['at a full disk, BullMQ starts, retries and fails jobs, and completes a flow', DISK],
] as const)
  backendTest(
    title,
    async (scene) => {
      const on = scene.machine()
      const producer = on.open()
      const upsert = async (): Promise<unknown> =>
        on
          .open({}, 'ticks')
          .addJobScheduler('hourly', Date.UTC(2100, 0), '{}', {}, { name: 'tick', every: 3_600_000 }, {})
      await upsert()
      await producer.addFlow(flowOf(on, 'parent', ['child']))
      await producer.addJob(on.job({ attempts: 2 }), 'doomed')
      await producer.pause(true)
      await fill(scene)
      await upsert()
      await producer.pause(false)
      const worker = scene.machine().open({ limiter: { max: 10, duration: 60_000 } })
      assert.equal(await start(worker), 'child')
      await worker.updateData(named('child'), { step: 2 })
      await worker.moveToCompleted(named('child'), 7, false, 'token', false)
      assert.deepEqual(await on.open({}, 'wholes').getProcessedChildrenValues('parent'), { 'bull:q:child': '7' })
      assert.equal(await start(worker), 'doomed')
      await worker.retryJob('doomed', false, 'token')
      assert.equal(await start(worker), 'doomed')
      await worker.moveToFailed(named('doomed'), 'broken', false, 'token', false)
      assert.deepEqual(await worker.getCounts(['active', 'completed', 'failed']), [0, 0, 1])
      await assert.rejects(producer.addJob(on.job(), 'new'), isStoreFull)
    },
    servers,
  )

const ROW = 'x'.repeat(1_000)
const ROW_COUNT = 6_000

async function writeRows(client: Client, options: { readonly lease?: Lease } = {}): Promise<void> {
  const rows = client.with({ prefix: 'rows/' })
  await client.writeMany(
    Array.from({ length: ROW_COUNT }, (_, i) => rows.op.put(String(i).padStart(4, '0'), ROW, options)),
  )
}

const countRows = async (client: Client): Promise<number> =>
  (await client.range({ prefix: 'rows/', countOnly: true })).count

/** Resolves with the number of keys that the refusal advises. */
async function refusalOf(deletion: Promise<unknown>): Promise<number> {
  const error: unknown = await deletion.then(
    () => assert.fail('the delete was admitted'),
    (thrown: unknown) => thrown,
  )
  assert.ok(error instanceof SkeinError && error.code === 'disk-full', String(error))
  return Number(error.details['maxKeys'])
}

clusterTest('a delete that cannot fit is refused in every form, with a batch that fits', async (scene) => {
  const [client] = scene.clients
  const lease = await client.grantLease(600)
  await writeRows(client, { lease })
  await leaveOnDisk(scene, 10)
  const rows = client.with({ prefix: 'rows/' })
  await refusalOf(lease.revoke())
  await refusalOf(
    client
      .txn()
      .do(client.txn().do(rows.op.deleteRange({})).nested())
      .commit(),
  )
  await refusalOf(client.txn().if(rows.when('other').exists()).else(rows.op.deleteRange({})).commit())
  const maxKeys = await refusalOf(client.deleteRange({ prefix: 'rows/' }))
  assert.equal(await countRows(client), ROW_COUNT)
  assert.ok(maxKeys > 1_000, `${maxKeys} keys`)
  assert.equal(await rows.deleteRange({ to: String(maxKeys).padStart(4, '0') }), maxKeys)
})

clusterTest('the values that one transaction copies leave the reserve and the room of the WAL', async (scene) => {
  const [client] = scene.clients
  const rows = client.with({ prefix: 'rows/' })
  const keys = Array.from({ length: 64 }, (_, i) => String(i).padStart(2, '0'))
  const deleteFirst = async (count: number): Promise<unknown> =>
    client
      .txn()
      .do(...keys.slice(0, count).map((key) => rows.op.delete(key)))
      .commit()
  for (const key of keys) await rows.put(key, 'x'.repeat(100_000))
  await leaveOnDisk(scene, 15)
  const maxKeys = await refusalOf(deleteFirst(keys.length))
  assert.ok(maxKeys > 16 && maxKeys < 32, `${maxKeys} keys in 3 MiB`)
  await deleteFirst(maxKeys)
  assert.equal(await countRows(client), keys.length - maxKeys)
})

clusterTest('the single keys of one transaction count with their whole values', async (scene) => {
  const [client] = scene.clients
  const rows = client.with({ prefix: 'rows/' })
  const keys = Array.from({ length: 16 }, (_, i) => `${i}`)
  for (const key of keys) await rows.put(key, 'x'.repeat(500_000))
  await leaveOnDisk(scene, 10)
  await refusalOf(
    client
      .txn()
      .do(...keys.map((key) => rows.op.delete(key)))
      .commit(),
  )
  assert.equal(await rows.deleteRange({}), keys.length)
})

clusterTest('a purge and the clearing of sessions continue in batches', async (scene) => {
  const [client] = scene.clients
  const queue = client.queue('mails')
  for (let i = 0; i < 100; i++) await queue.push('x'.repeat(1_800), { id: `${i}` })
  await writeRows(client)
  await leaveOnDisk(scene, 3)
  assert.equal(await queue.purge(), 100)
  await leaveOnDisk(scene, 10)
  const store = sessionStore(EventEmitter, client, { prefix: 'rows/' })
  assert.ifError(await new Promise((resolve) => store.clear(resolve)))
  assert.equal(await countRows(client), 0)
})

clusterTest('a refusal tells a user without permission nothing of the keys', async (scene) => {
  const [client] = scene.clients
  await writeRows(client)
  for (const name of ['root', 'eve']) await client.users.add(name, 'secret')
  await client.users.roles.add('root')
  await client.users.grant('root', 'root')
  await client.users.enable()
  await leaveOnDisk(scene, 10)
  const { world } = scene.simulation.process('eve')
  const eve = connectClient(world, {
    endpoints: scene.cluster.endpoints,
    auth: { username: 'eve', password: 'secret' },
  })
  await assert.rejects(eve.deleteRange({ prefix: 'rows/' }), { code: 'permission-denied' })
  assert.equal(await codeOf(eve.put('rows/0001', '')), await codeOf(eve.put('rows/missing', '')))
  eve.close()
})

clusterTest(
  'deletes stop before a retention lets them fill the disk, and continue after a compaction',
  async (scene) => {
    const [client] = scene.clients
    await writeRows(client)
    await client.deleteRange({ key: 'rows/0000', rangeEnd: 'rows/2000' })
    await leaveOnDisk(scene, 3)
    assert.equal(await refusalOf(client.delete('rows/2000')), 0)
    await client.compact((await client.historyBounds()).newestRevision, { physical: true })
    assert.equal(await client.delete('rows/2000'), true)
  },
  { autoCompaction: { mode: 'periodic', retentionMs: 86_400_000 } },
)

clusterTest(
  'a lease whose keys do not fit into one delete expires in steps, on every replica',
  async (scene) => {
    const [client] = scene.clients
    const lease = await client.grantLease(5)
    await writeRows(client, { lease })
    await leaveOnDisk(scene, 10)
    const { newestRevision } = await client.historyBounds()
    lease.stopKeepAlive()
    await scene.simulation.sleep(30_000)
    assert.deepEqual([await countRows(client), await client.leases()], [0, []])
    assert.ok((await client.historyBounds()).newestRevision > newestRevision + 1)
    assert.equal(new Set(scene.cluster.servers.map(({ running }) => running?.status().revision)).size, 1)
  },
  {},
  {},
  3,
)
