/** The home group elects as soon as its leader's connections close, in one election, and only if the leader is gone. */
import assert from 'node:assert/strict'
import { connectClient } from '../../../client/index.ts'
import { LAN, settleOn, type SimServer } from '../../../lab/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

const ELECTION_TIMEOUT_MS = 1_000
/** The election timeout minus clock drift. */
const LEASE_MS = 900

const termOf = (server: SimServer): number => Number(server.running?.status().term)

async function spreadOverRegions(it: ClusterTest): Promise<void> {
  await it.leader()
  const names = it.cluster.servers.map(({ name }) => name)
  settleOn('regions', it.simulation, names, [])
}

async function slowDownFsync(it: ClusterTest): Promise<void> {
  await it.leader()
  for (const { process } of it.cluster.servers)
    process.disk.profile = { ...process.disk.profile, syncMinMs: 100, syncMaxMs: 200 }
}

/** Kills and restarts several leaders. A split vote would show as a second term. */
async function killLeaders(it: ClusterTest, limitMs: number, kills = 6): Promise<void> {
  for (let kill = 0; kill < kills; kill++) {
    const old = await it.leader()
    assert.equal(await it.put(old, `key${kill}`, 'value'), 'ok')
    await it.simulation.sleep(1_000)
    const term = termOf(old)
    old.crash({ silent: false })
    await it.until('another server leads', () => (it.cluster.leader() ?? old) !== old, limitMs)
    assert.equal(termOf(await it.leader()), term + 1)
    old.start()
    await it.simulation.sleep(5_000)
  }
}

/** Breaks each follower's link to the leader for various times, while a client calls that follower. */
async function flapLinks(it: ClusterTest): Promise<void> {
  const { simulation } = it
  const leader = await it.leader()
  const term = termOf(leader)
  const preVotesBefore = it.count('raft-change', { role: 'preCandidate' })
  for (const follower of await it.followers()) {
    for (const downMs of [0, 30, 200, 1_700]) {
      simulation.partition(leader.name, follower.name, { mode: 'reset' })
      const calls = Promise.all([it.put(follower, 'key', `${downMs}`), it.get(follower, 'absent')])
      await simulation.sleep(downMs)
      simulation.heal(leader.name, follower.name)
      assert.deepEqual(await calls, ['ok', undefined])
      // An idle follower's log is as long as the others', so only their contact with the leader denies it their votes.
      await simulation.sleep(500)
      simulation.partition(leader.name, follower.name, { mode: 'reset' })
      await simulation.sleep(downMs)
      simulation.heal(leader.name, follower.name)
      await it.leader()
    }
  }
  assert.ok(it.count('raft-change', { role: 'preCandidate' }) > preVotesBefore, 'followers campaigned')
  assert.deepEqual([(await it.leader()).name, termOf(leader)], [leader.name, term])
}

clusterTest('a killed leader is replaced in a tenth of the election timeout', {}, (it) =>
  killLeaders(it, ELECTION_TIMEOUT_MS / 10),
)

// With the default tuning, since the tiny WAL segments of other tests put several fsyncs before a vote.
clusterTest('slow disks do not split the vote', { servers: 5, server: { tuning: {} } }, async (it) => {
  await slowDownFsync(it)
  await killLeaders(it, ELECTION_TIMEOUT_MS)
})

clusterTest('distant regions do not split the vote', { servers: 5 }, async (it) => {
  await spreadOverRegions(it)
  await killLeaders(it, ELECTION_TIMEOUT_MS, 40)
})

clusterTest('two distant followers of a silent leader do not split the vote', {}, async (it) => {
  const { simulation, cluster } = it
  const profile = { ...LAN, minMs: 100, typicalMs: 101, tailChance: 0 }
  for (const from of cluster.servers)
    for (const to of cluster.servers) simulation.link(from.name, to.name).profile = profile
  for (let failover = 0; failover < 20; failover++) {
    const old = await it.leader()
    await simulation.sleep(2_000)
    const [term, followers] = [termOf(old), await it.followers()]
    for (const { name } of followers) simulation.partition(old.name, name)
    await it.until('another server leads', () => followers.some((server) => server === cluster.leader()))
    for (const { name } of followers) simulation.heal(old.name, name)
    assert.equal(termOf(await it.leader()), term + 1)
  }
})

clusterTest('a flapping link causes no election and fails no call', {}, flapLinks)

clusterTest('a flapping link causes no election with slow disks in distant regions', { servers: 5 }, async (it) => {
  await slowDownFsync(it)
  await spreadOverRegions(it)
  await flapLinks(it)
})

clusterTest('a leader whose connections are all reset at once reconnects before an election', {}, async (it) => {
  const leader = await it.leader()
  const followers = await it.followers()
  const term = termOf(leader)
  for (let reset = 0; reset < 20; reset++) {
    await it.simulation.sleep(333)
    for (const follower of followers) it.simulation.resetConnections(leader.name, follower.name)
  }
  await it.simulation.sleep(ELECTION_TIMEOUT_MS)
  assert.equal(termOf(await it.leader()), term)
})

clusterTest('followers whose connections to the leader close still wait out its lease', {}, async (it) => {
  const { simulation } = it
  const leader = await it.leader()
  const followers = await it.followers()
  await it.put(leader, 'key', 'old')
  // Lease reads need the feature level, which a new cluster raises after its first election.
  await simulation.sleep(1_000)
  const client = connectClient(simulation.process('reader').world, { endpoints: [leader.address] })
  await client.get('key', { trustClocks: true })
  await simulation.sleep(2_000)

  const isolatedMs = simulation.nowMs
  for (const follower of followers) simulation.partition(leader.name, follower.name, { mode: 'reset' })
  await simulation.sleep(LEASE_MS / 2)
  assert.ok(await client.get('key', { trustClocks: true, timeoutMs: 50 }), 'the leader has a lease')
  client.close()
  await it.until('another server leads', () => (it.cluster.leader() ?? leader) !== leader)
  const tookMs = simulation.nowMs - isolatedMs
  assert.ok(tookMs > LEASE_MS && tookMs < ELECTION_TIMEOUT_MS * 1.1, `${tookMs} ms`)
})
