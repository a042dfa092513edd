/** Disks that are full, fail, are slow or are gone. */
import assert from 'node:assert/strict'
import { connectClient } from '../../../client/index.ts'
import { DISK_FULL_TEXT } from '../../../protocol/etcd/index.ts'
import { askHttp } from '../../../lab/ask-http.ts'
import type { SimServer } from '../../../lab/index.ts'
import { SMALL, type Story, story } from '../scenario.testkit.ts'

/** As full as it is now, and a little more. */
function fill(server: SimServer, spareBytes = 0): void {
  server.process.disk.capacityBytes = server.process.disk.usedBytes + spareBytes
}

function metricsOf(it: Story, server: SimServer): Promise<string> {
  const { world } = it.simulation.process('monitoring')
  return new Promise((resolve) => askHttp(world, server.address, '/metrics', (reply) => resolve(reply?.body ?? '')))
}

function empty(server: SimServer): void {
  server.process.disk.capacityBytes = Number.POSITIVE_INFINITY
}

/** Writes through the server until it refuses one for lack of space; what was acknowledged must stay. */
async function putUntilFull(it: Story, server: SimServer): Promise<void> {
  for (let i = 0; i < 200; i++) {
    const result = await it.put(server, `full${i}`, 'y'.repeat(4_000), 1_000)
    if (result === 'disk-full') return
    assert.match(result, /^(ok|timed-out|outcome-unknown)$/)
  }
  assert.fail('the disk is never full')
}

story('disk full everywhere: writes are refused, reads go on, and it recovers by itself', {}, async (it) => {
  const leader = await it.leader()
  await it.fill(leader, 20)
  assert.equal(await it.put(leader, 'before', 'a'), 'ok')
  for (const server of it.cluster.servers) fill(server, 8_192)
  await putUntilFull(it, leader)
  assert.equal(await it.get(leader, 'before'), 'a')
  for (const server of it.cluster.servers) {
    assert.equal(await it.get(server, 'before', 'serializable'), 'a')
    // The last write that the others stored may be missing here, and this server has no space for it.
    assert.match((await it.get(server, 'before')) ?? '', /^(a|!timed-out)$/)
    assert.notEqual(await it.put(server, 'refused', 'b', 1_000), 'ok')
  }
  for (const server of it.cluster.servers) empty(server)
  await it.until('all take writes again', () => it.count('disk-has-space') === it.count('disk-full'))
  for (const server of it.cluster.servers) assert.equal(await it.put(server, 'after', server.name), 'ok')
})

story('disk full at a follower: the others go on, and it catches up once there is space', {}, async (it) => {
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
  // It says at once that it lacks writes, so that a client can ask another server. Here there is none to ask.
  const read = it.get(full, 'k29')
  await it.simulation.sleep(200)
  assert.match(await metricsOf(it, full), /^skein_reads_failed_total [1-9]/m)
  empty(full)
  await it.until('it caught up', () => full.running?.status().revision === leader.running?.status().revision)
  assert.equal(await read, 'z'.repeat(2_000))
})

story('disk full at the leader: it hands over to one that has space, and the cluster goes on', {}, async (it) => {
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

story('disk full at the leader while many write through the others: none of them is refused', {}, async (it) => {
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

story('disk full at a leader that nobody asks to write: it hands over all the same', {}, async (it) => {
  const leader = await it.leader()
  const [other] = (await it.followers()) as [SimServer]
  await it.simulation.sleep(2_000)
  await it.fill(leader, 1)
  await it.simulation.sleep(10)
  // Before the log has noted that its last batch is synced: that is what finds the disk full.
  leader.process.disk.fault = (operation, path) =>
    operation === 'write' && path.includes('/log/') ? 'disk-full' : undefined
  await it.until('the disk is found full', () => it.count('disk-full') > 0)
  for (let i = 0; i < 10; i++) assert.equal(await it.put(other, `on${i}`, 'z'), 'ok')
  assert.notEqual(it.cluster.leader(), leader)
})

story('disk full at the only server: it refuses each write at once, also the first', { servers: 1 }, async (it) => {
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

story('disk full while servers restart: what was acknowledged is there', {}, async (it) => {
  const leader = await it.leader()
  await it.fill(leader, 20)
  for (const server of it.cluster.servers) fill(server, 8_192)
  await putUntilFull(it, leader)
  for (const server of it.cluster.servers) server.crash({ silent: false })
  for (const server of it.cluster.servers) empty(server)
  for (const server of it.cluster.servers) server.start()
  await it.leader()
})

story(
  'a failed sync of the log ends the server, and the others go on',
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

story(
  'a storage engine that can write nothing: writes are refused before memory runs out, and go on with space',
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

story('a stalled disk at the leader: it hands over to one that writes, who brings up whoever lags', {}, async (it) => {
  const leader = await it.leader()
  const [lagging, able] = (await it.followers()) as [SimServer, SimServer]
  lagging.crash({ silent: false })
  // Beyond what the log keeps: it needs the state, which a leader that cannot write cannot give it.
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

story(
  'a stalled disk at the leader, who alone has the newest entries: it steps down, and the others go on',
  {},
  async (it) => {
    const leader = await it.leader()
    const [first, second] = (await it.followers()) as [SimServer, SimServer]
    for (const follower of [first, second]) follower.crash({ silent: false })
    for (let i = 0; i < 5; i++) assert.notEqual(await it.put(leader, `alone${i}`, 'x', 50), 'ok')
    // From then on it has to read them from its disk, to send them.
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
  },
)

story('a slow disk at the leader: what its followers have is enough', {}, async (it) => {
  const leader = await it.leader()
  const { profile } = leader.process.disk
  leader.process.disk.profile = { ...profile, syncMinMs: 200, syncMaxMs: 400 }
  const start = it.simulation.nowMs
  await it.fill((await it.followers())[0] as SimServer, 50)
  assert.ok(it.simulation.nowMs - start < 5_000)
})
