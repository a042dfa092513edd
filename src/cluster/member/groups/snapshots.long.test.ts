/** Raft snapshot transfer to lagging followers, under faults. */
import assert from 'node:assert/strict'
import { SkeinError } from '../../../platform/base/index.ts'
import { connectClient } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { SMALL, type ClusterTest, clusterTest } from '../scenario.testkit.ts'

/** With so many entries per record, a build takes twenty steps. */
const TAGS = Array.from({ length: 25 }, (_, i) => i)

/** Keeps a follower down until the leader has compacted the entries it needs. */
async function fallBehind(it: ClusterTest, sizeBytes = 200): Promise<{ leader: SimServer; behind: SimServer }> {
  const [behind] = (await it.followers()) as [SimServer]
  behind.crash()
  const leader = await it.leader()
  for (let i = 0; i < 4; i++) {
    await it.fill(leader, 100, sizeBytes)
    // Wait for a checkpoint, after which the log is compacted.
    await it.simulation.sleep(400)
  }
  return { leader, behind }
}

const caughtUp = (it: ClusterTest, server: SimServer): Promise<void> =>
  it.until(`${server.name} has caught up`, () => {
    const revisions = it.cluster.servers.map((one) => one.running?.status().revision)
    return server.running !== undefined && new Set(revisions).size === 1
  })

clusterTest('a follower that is a little behind catches up from the log', {}, async (it) => {
  const [behind] = (await it.followers()) as [SimServer]
  behind.crash()
  await it.fill(await it.leader(), 30)
  behind.start()
  await caughtUp(it, behind)
  assert.equal(it.count('snapshot-begins'), 0)
})

clusterTest('a follower that is far behind gets a snapshot, once', {}, async (it) => {
  const { behind } = await fallBehind(it)
  behind.start()
  await caughtUp(it, behind)
  assert.equal(it.count('snapshot-begins', { from: it.cluster.leader()?.running?.memberId }), 1)
  assert.equal(it.count('snapshot-sent', { success: true }), 1)
})

clusterTest('a snapshot carries a ready index, and a build that its receiver completes as leader', {}, async (it) => {
  const { leader, behind } = await fallBehind(it, 20)
  const clientOf = ({ name, address }: SimServer) =>
    connectClient(it.simulation.process(`client of ${name}`).world, { endpoints: [address], timeoutMs: 30_000 })
  const [writer, reader] = [clientOf(leader), clientOf(behind)]
  const { op } = writer.with({ prefix: 't/' })
  await writer.writeMany(Array.from({ length: 800 }, (_, n) => op.put(`${n}`, { n, tags: TAGS })))
  await writer.with({ prefix: 't/' }).index(['n']).build()
  await it.fill(leader, 100)
  await it.simulation.sleep(400)
  const building = writer.with({ prefix: 't/' }).index(['tags[]']).build()
  while (((await writer.indexes())[1]?.scannedKeys ?? 0) === 0) await it.simulation.sleep(1)
  // Without a quorum the build stands still, until the follower has the snapshot.
  const third = it.cluster.servers.find((server) => server !== leader && server !== behind) as SimServer
  third.crash()
  behind.start()
  while (it.count('snapshot-sent', { success: true }) === 0) await it.simulation.sleep(1)
  assert.deepEqual(
    (await reader.indexes()).map(({ state }) => state),
    ['ready', 'building'],
  )
  assert.equal(await it.moveLeader(await it.leader(), behind), 'ok')
  assert.equal((await reader.indexes())[1]?.state, 'building')
  await building
  await writer.delete('t/0')
  const tickets = reader.with({ prefix: 't/' })
  assert.deepEqual(
    [await tickets.index(['n']).where().count(), await tickets.index(['tags[]']).where({ tags: 3 }).count()],
    [799, 799],
  )
  assert.deepEqual(
    (await reader.indexes()).map(({ entries }) => entries),
    [799, 799 * TAGS.length],
  )
  for (const client of [writer, reader]) client.close()
})

clusterTest('snapshot: a write that it contains and the follower resends is applied once', {}, async (it) => {
  const [behind] = (await it.followers()) as [SimServer]
  const leader = await it.leader()
  const others = it.cluster.servers.filter((server) => server !== behind)
  const { world } = it.simulation.process('stranded')
  const client = connectClient(world, { endpoints: [behind.address], timeoutMs: 20_000, resendWrites: false })
  await client.put('connected', '')
  // One-way partition: the follower's forwarded write commits, but it never learns that.
  for (const { name } of others) it.simulation.partition(name, behind.name, { oneWay: true })
  const answer = client.put('once', 'x').then(
    () => 'answered',
    (error: unknown) => (error instanceof SkeinError ? error.code : 'failed'),
  )
  await it.simulation.sleep(50)
  // Reset the connections, so that no in-flight entries arrive and it needs a snapshot.
  for (const { name } of others) it.simulation.partition(behind.name, name, { mode: 'reset' })
  for (let i = 0; i < 6; i++) {
    await it.fill(leader, 100)
    await it.simulation.sleep(400)
  }
  const witness = connectClient(world, { endpoints: [leader.address] })
  const early = await witness.get('once')
  witness.close()
  assert.equal(early?.version, 1)
  for (const { name } of others) it.simulation.heal(name, behind.name)
  await caughtUp(it, behind)
  // The first attempt committed, but its result is not in the snapshot.
  assert.equal(await answer, 'outcome-unknown')
  assert.equal(it.count('snapshot-sent', { success: true }), 1)
  client.close()
})

clusterTest('snapshot: slow backups leave an engine snapshot for a follower', {}, async (it) => {
  const { leader, behind } = await fallBehind(it, 6_000)
  const link = it.simulation.link(leader.name, 'client')
  const { profile } = link
  link.profile = { ...profile, bytesPerMs: 130 }
  const clients = Array.from({ length: 4 }, () =>
    connectClient(it.simulation.process('client').world, { endpoints: [leader.address] }),
  )
  let ended = 0
  const backups = clients.map(async (client) => {
    try {
      for await (const _ of client.maintenance.snapshot()) continue
    } catch (error) {
      assert.ok(error instanceof SkeinError, String(error))
    }
    ended++
  })
  await it.simulation.sleep(1_000)
  behind.start()
  await caughtUp(it, behind)
  assert.equal(ended, 0)
  link.profile = profile
  for (const client of clients) client.close()
  await Promise.all(backups)
  // Data already in flight still arrives at the slow rate.
  await it.simulation.sleep(20_000)
})

clusterTest('snapshot: the log is retained for a follower that catches up under write load', {}, async (it) => {
  const { leader, behind } = await fallBehind(it)
  const slow = { ...it.simulation.link(leader.name, behind.name).profile, bytesPerMs: 130 }
  it.simulation.link(leader.name, behind.name).profile = slow
  behind.start()
  for (let i = 0; i < 20; i++) {
    await it.fill(leader, 50)
    await it.simulation.sleep(100)
  }
  await caughtUp(it, behind)
  assert.equal(it.count('snapshot-begins'), 1)
})

clusterTest('snapshot: the sender crashes in the middle', { servers: 5 }, async (it) => {
  const { leader, behind } = await fallBehind(it, 2_000)
  it.onLog(({ event }) => {
    if (event === 'snapshot-begins' && leader.up) {
      it.simulation.at(it.simulation.nowMs + 0.5, () => leader.crash({ silent: false }))
    }
  })
  behind.start()
  await it.until('the sender crashed', () => !leader.up)
  assert.equal(it.count('snapshot-sent', { success: true }), 0)
  await it.until('another one sends', () => it.count('snapshot-sent', { success: true }) === 1)
})

clusterTest('snapshot: the sender loses leadership in the middle, and stops', { servers: 5 }, async (it) => {
  const { leader, behind } = await fallBehind(it, 2_000)
  for (const other of it.cluster.servers)
    if (other !== leader)
      it.simulation.link(leader.name, other.name).profile = {
        ...it.simulation.link(leader.name, other.name).profile,
        bytesPerMs: 100,
      }
  behind.start()
  await it.until('it began', () => it.count('snapshot-begins') > 0)
  for (const other of it.cluster.servers)
    if (other !== leader && other !== behind) it.simulation.partition(leader.name, other.name)
  await it.until('the stream ended', () => it.count('snapshot-sent', { why: 'leadership lost' }) === 1)
})

clusterTest('snapshot: a slow transfer completes although it outlasts the stall timeout', {}, async (it) => {
  const { leader, behind } = await fallBehind(it, 2_000)
  const link = it.simulation.link(leader.name, behind.name)
  const { profile } = link
  link.profile = { ...profile, bytesPerMs: 150 }
  behind.start()
  await caughtUp(it, behind)
  assert.equal(it.count('snapshot-begins'), 1)
  assert.equal(it.count('snapshot-sent', { success: true }), 1)
  link.profile = profile
})

clusterTest('snapshot: the connection is lost repeatedly mid-transfer', {}, async (it) => {
  const { leader, behind } = await fallBehind(it, 2_000)
  let losses = 0
  it.onLog(({ event }) => {
    if (event !== 'snapshot-begins' || losses === 4) return
    losses++
    it.simulation.at(it.simulation.nowMs + 0.5, () => it.simulation.resetConnections(leader.name, behind.name))
  })
  behind.start()
  await it.until('it was lost four times', () => losses === 4)
  await caughtUp(it, behind)
  assert.ok(it.count('snapshot-sent', { success: false }) >= 4)
})

clusterTest('snapshot: the follower loses power after each disk operation', {}, async (it) => {
  const { behind } = await fallBehind(it)
  let begun = false
  let operations = 0
  it.onLog(({ process, event }) => {
    if (process === behind.name && event === 'snapshot-begins') begun = true
  })
  // Crash at each successive disk operation until the install completes. Each point is tried twice: as a power loss,
  // and as a process kill, which keeps all earlier writes.
  for (let life = 2; ; life++) {
    const after = life >> 1
    const crash = (): void => behind.crash({ silent: false, keepWrites: life % 2 === 1 })
    begun = false
    operations = 0
    behind.process.disk.fault = () => {
      if (begun && ++operations === after) it.simulation.at(it.simulation.nowMs, crash)
      return undefined
    }
    behind.start()
    await it.until('it crashed, or was there', () => !behind.up || isThere(it, behind))
    await it.simulation.sleep(500)
    assert.ok(begun, 'it needed a snapshot')
    if (behind.up) {
      assert.ok(operations >= 4, `all of it took ${operations} operations`)
      return
    }
    assert.ok(after < 40, 'a snapshot takes only so many operations of the disk')
    // The leader retains its log for a follower until CheckQuorum finds it unreachable, up to two election timeouts.
    await it.simulation.sleep(2_000)
    // Only some crashes kept the new state, so force another snapshot either way.
    for (let i = 0; i < 3; i++) {
      await it.fill(it.cluster.leader() as SimServer, 100)
      await it.simulation.sleep(400)
    }
  }
})

clusterTest('snapshot: the follower crashes between the install and the reset of its log', {}, async (it) => {
  const { behind } = await fallBehind(it)
  const { disk } = behind.process
  let undoReset: (() => void) | undefined
  disk.fault = (operation, path) => {
    if (it.count('snapshot-begins') === 0 || operation !== 'write' || !path.startsWith('data/log/')) return undefined
    disk.fault = undefined
    undoReset = disk.image('data/log')
    it.simulation.at(it.simulation.nowMs, () => behind.crash({ silent: false, keepWrites: true }))
    return undefined
  }
  behind.start()
  await it.until('it crashed', () => undoReset !== undefined && !behind.up)
  undoReset?.()
  behind.start()
  await caughtUp(it, behind)
  assert.equal(it.count('snapshot-begins'), 1, 'it kept the installed snapshot')
})

function isThere(it: ClusterTest, server: SimServer): boolean {
  const status = server.running?.status()
  const leader = it.cluster.leader()?.running?.status()
  return status !== undefined && leader !== undefined && status.revision === leader.revision
}

clusterTest('snapshot: reads during installation see the old or the new state, never a mix', {}, async (it) => {
  const [behind] = (await it.followers()) as [SimServer]
  const leader = await it.leader()
  assert.equal(await it.put(leader, 'steady', '0'), 'ok')
  // Wait for a checkpoint, or the follower would restart with an empty state.
  await it.simulation.sleep(500)
  behind.crash()
  for (let i = 1; i <= 400; i++) assert.equal(await it.put(leader, 'steady', `${i}`), 'ok')
  await it.compact(leader)
  await it.simulation.sleep(800)
  // Slow the disk, so that reads overlap the installation.
  const { profile } = behind.process.disk
  behind.process.disk.profile = { ...profile, syncMinMs: 100, syncMaxMs: 200 }
  behind.start()
  await it.until('it runs', () => behind.running !== undefined)
  const seen = new Set<string | undefined>()
  while (!isThere(it, behind)) {
    seen.add(await it.get(behind, 'steady', 'serializable'))
    await it.simulation.sleep(3)
  }
  assert.equal(it.count('snapshot-begins'), 1)
  assert.ok(!seen.has(undefined), [...seen].join())
  assert.ok(
    [...seen].every((value) => value === '0' || value === '400'),
    [...seen].join(),
  )
  behind.process.disk.profile = profile
})

clusterTest('snapshot: its receiver stops gracefully in the middle, and comes back', {}, async (it) => {
  const { behind } = await fallBehind(it, 2_000)
  it.onLog(({ process, event }) => {
    if (process === behind.name && event === 'snapshot-begins' && it.count('snapshot-begins') === 1)
      it.simulation.at(it.simulation.nowMs + 0.5, () => behind.stop())
  })
  behind.start()
  await it.until('it stopped', () => !behind.up)
  behind.start()
  await caughtUp(it, behind)
})

clusterTest('snapshot: its sender stops gracefully in the middle', {}, async (it) => {
  const { leader, behind } = await fallBehind(it, 2_000)
  it.onLog(({ event }) => {
    if (event === 'snapshot-begins' && leader.up) it.simulation.at(it.simulation.nowMs + 0.5, () => leader.stop())
  })
  behind.start()
  await it.until('it stopped', () => !leader.up)
  await it.until('the other two lead', () => it.cluster.leader() !== undefined)
})

clusterTest(
  'large entries do not grow the log without bound when a follower is slow',
  { server: { tuning: { ...SMALL.tuning, keepEntries: 1_000, maxHeldLogBytes: 1_000_000 } } },
  async (it) => {
    const leader = await it.leader()
    const [slow] = (await it.followers()) as [SimServer]
    const link = it.simulation.link(leader.name, slow.name)
    const { profile } = link
    link.profile = { ...profile, bytesPerMs: 50 }
    let largest = 0
    for (let i = 0; i < 30; i++) {
      await it.fill(leader, 5, 100_000)
      await it.simulation.sleep(350)
      largest = Math.max(largest, sizeOfLog(leader))
    }
    // Bound: retained bytes, one segment and one checkpoint interval, far below the 15 MB written.
    assert.ok(largest < 4_000_000, `${largest} bytes`)
    link.profile = profile
    await caughtUp(it, slow)
  },
)

clusterTest(
  'one snapshot is enough, although more than the log’s limit is written while it runs',
  { server: { tuning: { ...SMALL.tuning, maxHeldLogBytes: 300_000 } } },
  async (it) => {
    const { leader, behind } = await fallBehind(it, 5_000)
    const link = it.simulation.link(leader.name, behind.name)
    link.profile = { ...link.profile, bytesPerMs: 400 }
    behind.start()
    let writtenBytes = 0
    for (; it.count('snapshot-sent', { success: true }) === 0; writtenBytes += 20_000) {
      await it.fill(leader, 1, 20_000)
      await it.simulation.sleep(100)
    }
    await caughtUp(it, behind)
    assert.ok(writtenBytes > 600_000, `${writtenBytes} bytes`)
    assert.equal(it.count('snapshot-begins'), 1)
  },
)

function sizeOfLog(server: SimServer): number {
  let sizeBytes = 0
  for (const { path, size } of server.process.disk.files()) if (path.startsWith('data/log/')) sizeBytes += size
  return sizeBytes
}
