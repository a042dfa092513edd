/** What a server does without an operator: it disarms its alarm, warns, spares pinned history, and sweeps. */
import assert from 'node:assert/strict'
import { connectClient, type Client } from '../../../client/index.ts'
import { createServerConnection } from '../../../client/rpc/index.ts'
import { clusterTest as clientTest, type Scene } from '../../../client/simulated.testkit.ts'
import { httpGet } from '../../../lab/http-get.ts'
import { utf8 } from '../../../platform/base/index.ts'
import { ALARM_TYPE, PUT_DEFAULTS, PUT_REQUEST } from '../../../protocol/etcd/index.ts'
import { pinName, pinLeaseId } from '../../../protocol/wire/index.ts'
import { clusterTest, type ClusterTest } from '../scenario.testkit.ts'

const VALUE = 'x'.repeat(20_000)
const QUOTA = { quotaBytes: 1_000_000 }
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

const connect = ({ simulation, cluster }: ClusterTest): Client =>
  connectClient(simulation.process('application').world, { endpoints: cluster.endpoints })

async function fill(it: ClusterTest, client: Client): Promise<void> {
  const putForEver = async (): Promise<void> => {
    for (let i = 10; ; i++) await Promise.all([client.put(`rows/${i}`, VALUE), it.simulation.sleep(1_500)])
  }
  await assert.rejects(putForEver, { code: 'quota-exceeded' })
}

for (const [name, space, server] of [
  ['the alarm is disarmed only once there is room, by default', 'default', {}],
  ['the alarm of a second space is disarmed likewise', 'orders', {}],
  [
    'with a retention, the alarm is disarmed without a defragmentation',
    'default',
    { autoCompaction: { mode: 'periodic', retentionMs: 10_000 } },
  ],
] as const)
  clusterTest(name, { servers: 1, server: { ...QUOTA, ...server, isEmbedded: true } }, async (it) => {
    const root = connect(it)
    await it.simulation.sleep(3_000)
    if (space !== 'default') await root.spaces.create(space)
    const client = space === 'default' ? root : root.space(space)
    for (const round of [1, 2]) {
      await fill(it, client)
      await client.deleteRange({ key: 'rows/10', rangeEnd: 'rows/12' })
      await it.simulation.sleep(MINUTE_MS)
      await assert.rejects(client.put('b', ''), { code: 'quota-exceeded' })
      await client.deleteRange({ prefix: 'rows/' })
      await it.simulation.sleep(MINUTE_MS)
      await client.put('a', VALUE)
      for (const code of ['quota-filling', 'quota-exceeded'])
        assert.equal(it.count('storage-warning', { code }), round, code)
    }
  })

clusterTest('a standalone server keeps its alarm', { servers: 1, server: QUOTA }, async (it) => {
  await it.leader()
  const client = connect(it)
  await fill(it, client)
  await client.deleteRange({ prefix: 'rows/' })
  await it.compact(await it.leader())
  await it.simulation.sleep(MINUTE_MS)
  await assert.rejects(client.put('a', ''), { code: 'quota-exceeded' })
})

clusterTest('the leader disarms the alarm of a server that is down', { server: { autoDisarm: true } }, async (it) => {
  const [follower = assert.fail()] = await it.followers()
  const memberId = follower.running?.memberId ?? 0n
  follower.crash()
  await connect(it).maintenance.raise({ memberId, alarm: ALARM_TYPE.nospace })
  await it.until('the alarm is disarmed', () => it.count('alarm-disarmed') === 1)
  assert.equal(await it.put(await it.leader(), 'a', ''), 'ok')
})

clusterTest('a filling disk compacts neither a small history nor a pinned one', { servers: 1 }, async (it) => {
  const client = connect(it)
  const { disk } = (await it.leader()).process
  await it.simulation.sleep(3_000)
  const oldestWith = async (otherBytes: number, forMs = 20_000): Promise<number> => {
    disk.countStoreAs(() => otherBytes)
    disk.capacityBytes = disk.usedBytes + 3_000_000
    await it.simulation.sleep(forMs)
    disk.capacityBytes = Number.POSITIVE_INFINITY
    return (await client.historyBounds()).oldestRevision
  }
  const { revision } = await client.put('record', '')
  for (let i = 0; i < 12; i++) await client.put('record', new Uint8Array(1_000_000))
  assert.ok((await oldestWith(2 ** 30)) <= revision, 'other programs have filled the disk')
  assert.equal(it.count('storage-warning', { code: 'disk-filling' }), 1)
  const pin = await client.grantLease(600, { id: pinLeaseId(1), holder: pinName(revision) })
  assert.ok((await oldestWith(12_000_000)) <= revision)
  assert.equal(it.count('history-not-cleared'), 0)
  await pin.revoke()
  await client.maintenance.defragment(it.cluster.endpoints[0] ?? '')
  assert.ok((await oldestWith(12_000_000, 7_000)) <= revision, 'a defragmentation has filled the disk')
  assert.ok((await oldestWith(12_000_000)) > revision)
})

clusterTest('the small disk of a learner compacts no history until it votes', { servers: 1 }, async (it) => {
  await it.simulation.sleep(3_000)
  const client = connect(it)
  const { member } = await client.memberAdd({ peerUrls: ['http://S2:2379'], isLearner: true })
  const { disk } = it.cluster.join('S2').process
  const { revision } = await client.put('record', '')
  for (let i = 0; i < 12; i++) await client.put('record', new Uint8Array(1_000_000))
  disk.countStoreAs(() => 12_000_000)
  const oldestOnFillingDisk = async (): Promise<number> => {
    // The first round frees the WAL.
    for (let round = 0; round < 2; round++) {
      disk.capacityBytes = disk.usedBytes + 3_000_000
      await it.simulation.sleep(20_000)
    }
    return (await client.historyBounds()).oldestRevision
  }
  await it.simulation.sleep(10_000)
  assert.ok((await oldestOnFillingDisk()) <= revision)
  await client.memberPromote(member?.id ?? 0n)
  assert.ok((await oldestOnFillingDisk()) > revision)
})

clusterTest('a removal does not overtake a put that waits for the disk', { servers: 1 }, async (it) => {
  const client = connect(it)
  const { disk } = (await it.leader()).process
  await it.simulation.sleep(3_000)
  await client.spaces.create('carts', { kind: 'available' })
  const register = client.space('carts', { kind: 'available' }).register('theme')
  disk.countStoreAs(() => 54 * 2 ** 20)
  disk.capacityBytes = 64 * 2 ** 20
  await it.simulation.sleep(20_000)
  await register.put('old')
  const after = async (ms: number, write: () => Promise<unknown>): Promise<unknown> =>
    it.simulation.sleep(ms).then(write)
  await Promise.all([
    assert.rejects(client.put('large', new Uint8Array(1_000_000)), { code: 'disk-full' }),
    after(300, async () => register.put('new')),
    after(400, async () => register.delete()),
  ])
  assert.equal(await register.get(), undefined)
})

async function reportedQueues({ simulation, cluster }: Scene): Promise<readonly unknown[]> {
  await simulation.sleep(10_000)
  const { world } = simulation.process('monitoring')
  const body = await new Promise<string>((resolve) =>
    httpGet(world, cluster.endpoints[0] ?? '', '/metrics', (reply) => resolve(reply?.body ?? '')),
  )
  return Array.from(body.matchAll(/^skein_queue_unattended_seconds\{.*queue="(.*?)"/gm), ([, name]) => name)
}

async function useQueue(client: Client, name: string, value: string = 'row'): Promise<void> {
  const queue = client.queue(name)
  await queue.push(value)
  const worker = queue.work(async () => undefined)
  while ((await queue.size()) > 0);
  await worker.stop()
}

async function compactAll({ clients: [client], simulation }: Scene): Promise<void> {
  await simulation.sleep(2 * MINUTE_MS)
  await client.compact((await client.put('last', '')).revision, { physical: true })
}

clientTest('a waiting job has metrics behind a hundred finished queues, also after a restart', async (scene) => {
  const [client] = scene.clients
  await reportedQueues(scene)
  for (let i = 0; i < 101; i++) await useQueue(client, `import-${i}`)
  await client.queue('mails').push('waits')
  assert.ok((await reportedQueues(scene)).includes('mails'))
  for (const server of scene.cluster.servers) {
    server.stop()
    server.start()
  }
  assert.ok((await reportedQueues(scene)).includes('mails'))
})

clientTest('only a queue without keys, settings and history is swept, and it works again', async (scene) => {
  const [client] = scene.clients
  const finished = client.queue('finished')
  await finished.push('first')
  for (const name of ['finished', 'configured', 'waiting', 'shared', 'purged']) await useQueue(client, name)
  await client.queue('configured').configure({ keepDead: '1d' })
  await client.queue('waiting').push('stays')
  await client.put('shared/note', 'of the application')
  await client.queue('purged').push('comes back')
  await compactAll(scene)
  const { newestRevision } = await client.historyBounds()
  await client.queue('purged').purge()
  await scene.simulation.sleep(3 * MINUTE_MS)
  assert.deepEqual(await reportedQueues(scene), ['configured', 'purged', 'shared', 'waiting'])
  assert.equal((await client.range({ prefix: 'finished/' })).count, 0)

  await client.undo({ prefix: 'purged/', revision: newestRevision })
  assert.equal((await client.queue('purged').take()).value, 'comes back')
  await finished.push('again')
  assert.ok((await reportedQueues(scene)).includes('finished'))
  assert.equal((await finished.take()).value, 'again')
})

clientTest('a shard indexes no queue, so it needs no sweep', async (scene) => {
  const [client] = scene.clients
  await client.spaces.createSharded('users')
  const { name } = (await client.spaces.list()).find(({ shard }) => shard !== undefined) ?? assert.fail()
  const queue = client.space(name).queue('mails')
  await assert.rejects(queue.push('first'), { code: 'space-kind' })
  await assert.rejects(queue.take(), { code: 'space-kind' })
  assert.deepEqual(await reportedQueues(scene), [])
})

clusterTest(
  'without a compaction, the responses of many sessions are dropped after a day, and a retry is still recognised',
  { servers: 1, server: { heartbeatIntervalMs: 5_000, electionTimeoutMs: 50_000 }, limitMs: 26 * HOUR_MS },
  async (it) => {
    await it.simulation.sleep(2 * MINUTE_MS)
    const { world } = it.simulation.process('application')
    /** Resolves with the error's message, if any. */
    const takeOver = async (session: number): Promise<string> => {
      const connection = createServerConnection(world, it.cluster.endpoints[0] ?? '', undefined, 2_000)
      const metadata = new Map([
        ['skein-session', `client-${session}`],
        ['skein-seq', '1'],
      ])
      const put = { ...PUT_DEFAULTS, key: utf8('owner'), value: utf8(`owner ${session}`), prevKv: true }
      const call = { path: '/etcdserverpb.KV/Put', metadata: () => metadata, message: PUT_REQUEST.encode(put) }
      return new Promise<string>((resolve) => {
        connection.call({ ...call, deadlineMs: world.clock.monotonicMs() + MINUTE_MS }, ({ status }) =>
          resolve(status.message),
        )
      }).finally(() => connection.close())
    }
    for (let session = 0; session < 64; session++) await takeOver(session)
    await it.simulation.sleep(23 * HOUR_MS)
    assert.equal(await takeOver(1), '')
    await it.simulation.sleep(2 * HOUR_MS)
    assert.match(await takeOver(1), /took effect/)
    assert.equal(await it.get(await it.leader(), 'owner'), 'owner 63')
  },
)

clusterTest(
  'the cached responses of clients that have exited never fill the quota',
  { servers: 1, server: QUOTA, limitMs: HOUR_MS },
  async (it) => {
    await it.leader()
    const value = 'x'.repeat(10_000)
    for (let run = 0; run < 16; run++) {
      const client = connect(it)
      for (let i = 0; i < 10; i++) await client.put('record', value, { prevKv: true })
      client.close()
      await it.simulation.sleep(40_000)
    }
  },
)

clientTest('cached responses are erased after their history', async (scene) => {
  const [client] = scene.clients
  const [{ process, address } = assert.fail()] = scene.cluster.servers
  const isStoredAfter = async (ms: number): Promise<boolean> => {
    await scene.simulation.sleep(ms)
    await client.maintenance.defragment(address)
    await scene.simulation.sleep(100)
    return process.disk.files().some(({ path }) => Buffer.from(process.disk.peek(path) ?? []).includes('secret'))
  }
  await useQueue(client, 'mails', 'secret'.repeat(100))
  await client.put('key', 'secret')
  await client.deleteRange({ key: 'key', prevKv: true })
  await compactAll(scene)
  assert.deepEqual([await isStoredAfter(9 * MINUTE_MS), await isStoredAfter(3 * MINUTE_MS)], [true, false])
})
