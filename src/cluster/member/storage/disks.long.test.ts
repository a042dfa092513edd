/** Disks that are full, fail, are slow or are gone. */
import assert from 'node:assert/strict'
import { connectClient } from '../../../client/index.ts'
import { DISK_FULL_TEXT } from '../../../protocol/etcd/index.ts'
import { httpGet } from '../../../lab/http-get.ts'
import type { SimServer } from '../../../lab/index.ts'
import { SMALL, type ClusterTest, clusterTest } from '../scenario.testkit.ts'

/** Limits the disk to its current usage plus `spareBytes`. */
function fill(server: SimServer, spareBytes = 0): void {
  server.process.disk.capacityBytes = server.process.disk.usedBytes + spareBytes
}

function metricsOf(it: ClusterTest, server: SimServer): Promise<string> {
  const { world } = it.simulation.process('monitoring')
  return new Promise((resolve) => httpGet(world, server.address, '/metrics', (reply) => resolve(reply?.body ?? '')))
}

function empty(server: SimServer): void {
  server.process.disk.capacityBytes = Number.POSITIVE_INFINITY
}

/** Writes until the server reports a full disk. Acknowledged writes must survive. */
async function putUntilFull(it: ClusterTest, server: SimServer): Promise<void> {
  for (let i = 0; i < 200; i++) {
    const result = await it.put(server, `full${i}`, 'y'.repeat(4_000), 1_000)
    if (result === 'disk-full') return
    assert.match(result, /^(ok|timed-out|outcome-unknown)$/)
  }
  assert.fail('the disk is never full')
}

clusterTest('disk full everywhere: writes are rejected, reads continue, and recovery is automatic', {}, async (it) => {
  const leader = await it.leader()
  await it.fill(leader, 20)
  assert.equal(await it.put(leader, 'before', 'a'), 'ok')
  for (const server of it.cluster.servers) fill(server, 8_192)
  await putUntilFull(it, leader)
  assert.equal(await it.get(leader, 'before'), 'a')
  for (const server of it.cluster.servers) {
    assert.equal(await it.get(server, 'before', 'serializable'), 'a')
    // This server may lack the last committed write and have no space for it.
    assert.match((await it.get(server, 'before')) ?? '', /^(a|!timed-out)$/)
    assert.notEqual(await it.put(server, 'refused', 'b', 1_000), 'ok')
  }
  for (const server of it.cluster.servers) empty(server)
  await it.until('all take writes again', () => it.count('disk-has-space') === it.count('disk-full'))
  for (const server of it.cluster.servers) assert.equal(await it.put(server, 'after', server.name), 'ok')
})

clusterTest('disk full at a follower: the others continue, and it catches up once there is space', {}, async (it) => {
  const leader = await it.leader()
  const [full, other] = (await it.followers()) as [SimServer, SimServer]
  await it.fill(leader, 10)
  fill(full, 4_096)
  for (let i = 0; i < 30; i++)
    assert.equal(await it.put(i % 2 === 0 ? leader : other, `k${i}`, 'z'.repeat(2_000)), 'ok')
  assert.ok(it.count('disk-full') > 0)
  assert.equal(await it.put(full, 'through the full one', 'x'), 'disk-full')
  const client = connectClient(it.simulation.process('operator').world, { endpoints: it.cluster.endpoints })
  const errors = await Promise.all([full, other].map(async ({ address }) => (await client.status(address)).errors))
  assert.deepEqual(errors, [[DISK_FULL_TEXT], []])
  client.close()
  assert.equal(await it.get(full, 'fill0', 'serializable'), 'x'.repeat(100))
  // The server reports its lag at once so that clients can fail over, but this client has no other endpoint.
  const read = it.get(full, 'k29')
  await it.simulation.sleep(200)
  assert.match(await metricsOf(it, full), /^skein_reads_failed_total [1-9]/m)
  empty(full)
  await it.until('it caught up', () => full.running?.status().revision === leader.running?.status().revision)
  assert.equal(await read, 'z'.repeat(2_000))
})

clusterTest('disk full at the leader: it transfers leadership to a server with space', {}, async (it) => {
  const leader = await it.leader()
  const [other] = (await it.followers()) as [SimServer]
  await it.fill(leader, 10)
  fill(leader, 4_096)
  await putUntilFull(it, leader)
  await it.until('another one leads', () => {
    const now = it.cluster.leader()
    return now !== undefined && now !== leader
  })
  for (let i = 0; i < 10; i++) assert.equal(await it.put(other, `on${i}`, 'z'.repeat(2_000)), 'ok')
  assert.equal(await it.put(leader, 'here', 'x'), 'disk-full')
})

clusterTest('disk full at the leader: no write through the followers is rejected', {}, async (it) => {
  const leader = await it.leader()
  const others = await it.followers()
  await it.fill(leader, 10)
  fill(leader, 4_096)
  const writers = [0, 1, 2, 3].map(async (writer) => {
    const results: string[] = []
    for (let i = 0; i < 10; i++) {
      results.push(await it.put(others[writer % 2] as SimServer, `${writer}/${i}`, 'z'.repeat(500)))
    }
    return results
  })
  const results = (await Promise.all(writers)).flat()
  assert.deepEqual([...new Set(results)], ['ok'])
  assert.ok(it.count('disk-full') > 0)
  assert.notEqual(it.cluster.leader(), leader)
})

clusterTest('disk full at an idle leader: it still transfers leadership', {}, async (it) => {
  const leader = await it.leader()
  const [other] = (await it.followers()) as [SimServer]
  await it.simulation.sleep(2_000)
  await it.fill(leader, 1)
  await it.simulation.sleep(10)
  // Inject the fault before the WAL writes its sync marker, which is the write that hits the full disk.
  leader.process.disk.fault = (operation, path) =>
    operation === 'write' && path.includes('/log/') ? 'disk-full' : undefined
  await it.until('the disk is found full', () => it.count('disk-full') > 0)
  for (let i = 0; i < 10; i++) assert.equal(await it.put(other, `on${i}`, 'z'), 'ok')
  assert.notEqual(it.cluster.leader(), leader)
})

clusterTest('disk full at the only server: every write fails fast, including the first', { servers: 1 }, async (it) => {
  const only = await it.leader()
  await it.simulation.sleep(2_000)
  await it.fill(only, 1)
  await it.simulation.sleep(10)
  const { disk } = only.process
  disk.fault = (operation, path) => (operation === 'write' && path.includes('/log/') ? 'disk-full' : undefined)
  await it.until('the disk is found full', () => it.count('disk-full') > 0)
  for (let i = 0; i < 2; i++) assert.equal(await it.put(only, 'refused', 'x'), 'disk-full')
  disk.fault = undefined
  await it.until('it takes writes again', () => it.count('disk-has-space') > 0)
  assert.equal(await it.put(only, 'after', 'x'), 'ok')
})

clusterTest('disk full during restarts: acknowledged writes survive', {}, async (it) => {
  const leader = await it.leader()
  await it.fill(leader, 20)
  for (const server of it.cluster.servers) fill(server, 8_192)
  await putUntilFull(it, leader)
  for (const server of it.cluster.servers) server.crash({ silent: false })
  for (const server of it.cluster.servers) empty(server)
  for (const server of it.cluster.servers) server.start()
  await it.leader()
})

clusterTest(
  'a failed WAL fsync stops the server, and the others continue',
  { findings: ['log-write-failed'] },
  async (it) => {
    const leader = await it.leader()
    const [other] = (await it.followers()) as [SimServer]
    await it.fill(leader, 5)
    leader.process.disk.fault = (operation, path) =>
      operation === 'datasync' && path.includes('/log/') ? 'disk-failed' : undefined
    await it.put(leader, 'unknown', 'x', 2_000)
    await it.until('it ended', () => !leader.up)
    leader.process.disk.fault = undefined
    await it.until('another one leads', () => it.cluster.leader()?.up === true)
    assert.equal(await it.put(other, 'after', 'b'), 'ok')
  },
)

clusterTest(
  'an engine that cannot write rejects writes before memory runs out, and resumes with space',
  { server: { tuning: { ...SMALL.tuning, maxOverlayBytes: 65_536 } } },
  async (it) => {
    const [sick, other] = (await it.followers()) as [SimServer, SimServer]
    sick.process.disk.fault = (operation, path) =>
      operation === 'replace' && path.includes('/engine/') ? 'disk-full' : undefined
    for (let i = 0; i < 40; i++) assert.equal(await it.put(other, `k${i}`, 'z'.repeat(4_000)), 'ok')
    await it.until('its overlay is full', () => it.count('engine-pressure', { under: true }) > 0)
    await it.simulation.sleep(1_500)
    assert.equal(await it.put(sick, 'refused', 'x'), 'disk-full')
    assert.equal(await it.get(sick, 'k0', 'serializable'), 'z'.repeat(4_000))
    sick.process.disk.fault = undefined
    await it.until('it caught up', () => sick.running?.status().revision === other.running?.status().revision)
    assert.equal(await it.put(sick, 'taken', 'x'), 'ok')
  },
)

clusterTest(
  'a server that cannot apply writes fails its first readiness probe, and recovers',
  { servers: 1, server: { engine: 'memory', tuning: { ...SMALL.tuning, maxOverlayBytes: 65_536 } } },
  async (it) => {
    const server = await it.leader()
    const { world } = it.simulation.process('platform')
    const probe = async (): Promise<number | undefined> =>
      new Promise((resolve) => httpGet(world, server.address, '/readyz', (reply) => resolve(reply?.status)))
    assert.equal(await it.put(server, 'first', 'x'), 'ok')
    assert.equal(await probe(), 200)
    server.process.disk.fault = (operation, path) =>
      operation === 'replace' && path.includes('/engine/') ? 'disk-full' : undefined
    assert.equal(await it.put(server, 'large', 'z'.repeat(100_000)), 'ok')
    await it.simulation.sleep(11_000)
    assert.equal(await probe(), 503)
    server.process.disk.fault = undefined
    await it.until('it applies again', () => it.count('engine-pressure', { under: false }) > 0)
    assert.equal(await probe(), 200)
  },
)

clusterTest(
  'a slow checkpoint delays writes, and is not taken for a full disk',
  { servers: 1, server: { tuning: { ...SMALL.tuning, maxOverlayBytes: 65_536 } } },
  async (it) => {
    const server = await it.leader()
    const { disk } = server.process
    const { profile } = disk
    assert.equal(await it.put(server, 'first', 'x'), 'ok')
    it.onLog(({ event, fields }) => {
      if (event === 'engine-pressure' && fields?.['under'] === false) disk.profile = profile
    })
    disk.profile = { ...profile, syncMinMs: 1_500, syncMaxMs: 1_501 }
    assert.equal(await it.put(server, 'large', 'z'.repeat(100_000)), 'ok')
    await it.simulation.sleep(1_100)
    assert.deepEqual([it.count('engine-pressure', { under: true }), it.count('engine-pressure')], [1, 1])
    assert.equal(await it.put(server, 'delayed', 'x'), 'ok')
  },
)

clusterTest('a stalled disk at the leader: a healthy server takes over and catches up the laggard', {}, async (it) => {
  const leader = await it.leader()
  const [lagging, able] = (await it.followers()) as [SimServer, SimServer]
  lagging.crash({ silent: false })
  // Exceed the retained log, so the follower needs a snapshot, which a stalled leader cannot send.
  await it.fill(able, 200)
  const { profile } = leader.process.disk
  leader.process.disk.profile = { ...profile, syncMinMs: 20_000, syncMaxMs: 20_001 }
  lagging.start()
  await it.until('another one leads', () => it.cluster.leader() === able)
  await it.until('writes are taken', () => lagging.running?.status().revision === able.running?.status().revision)
  assert.equal(await it.put(able, 'after', 'x'), 'ok')
  leader.process.disk.profile = profile
  await it.until('the stalled one is back', () => leader.running?.status().revision === able.running?.status().revision)
})

clusterTest(
  'a stalled disk at the leader: no transfer waits for a voter that has crashed',
  { servers: 5 },
  async (it) => {
    const leader = await it.leader()
    await it.fill(leader, 3)
    const byId = (await it.followers()).toSorted((a, b) => Number((a.member?.id ?? 0n) - (b.member?.id ?? 0n)))
    const [first, healthy] = byId as [SimServer, SimServer]
    const heal = leader.process.disk.impair({ stalled: true })
    // Every follower now has a longer durable log than the leader.
    assert.equal(await it.put(healthy, 'during', 'the stall'), 'ok')
    await it.simulation.sleep(50)
    first.crash()
    await it.until('another server leads', () => byId.some(({ running }) => running?.status().role === 'leader'))
    assert.equal(await it.put(healthy, 'after', 'the transfer'), 'ok')
    heal()
    first.start()
  },
)

clusterTest('a stalled disk at a leader that alone has the newest entries: it steps down', {}, async (it) => {
  const leader = await it.leader()
  const [first, second] = (await it.followers()) as [SimServer, SimServer]
  for (const follower of [first, second]) follower.crash({ silent: false })
  for (let i = 0; i < 5; i++) assert.notEqual(await it.put(leader, `alone${i}`, 'x', 50), 'ok')
  // After a restart the leader must read those entries from disk to send them.
  leader.crash({ silent: false })
  let mend: (() => void) | undefined
  it.cluster.moments.await('leads', (name) => {
    assert.equal(name, leader.name)
    mend = leader.process.disk.impair({ stalled: true })
  })
  leader.start()
  first.start()
  await it.until('it leads, and its disk stalls', () => mend !== undefined)
  second.start()
  await it.until('another one leads', () => it.cluster.leader() !== leader && it.cluster.leader() !== undefined)
  assert.equal(await it.put(first, 'after', 'x'), 'ok')
  mend?.()
  await it.until(
    'the stalled one is back',
    () => leader.running?.status().revision === first.running?.status().revision,
  )
})

clusterTest('a slow disk at the leader: the followers’ quorum is enough to commit', {}, async (it) => {
  const leader = await it.leader()
  const { profile } = leader.process.disk
  leader.process.disk.profile = { ...profile, syncMinMs: 200, syncMaxMs: 400 }
  const start = it.simulation.nowMs
  await it.fill((await it.followers())[0] as SimServer, 50)
  assert.ok(it.simulation.nowMs - start < 5_000)
})
