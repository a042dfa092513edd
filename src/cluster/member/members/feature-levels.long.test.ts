/** Mixed-version clusters. An old server is simulated by peer connections limited to its protocol. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, EMPTY, memberId, protocolOf, type Result } from '../../../platform/base/index.ts'
import { FLOOR_LEVEL, MAX_SUPPORTED_LEVEL, type SkeinError } from '../../../platform/base/index.ts'
import { connectClient } from '../../../client/index.ts'
import { createServerConnection, type CallResult } from '../../../client/rpc/index.ts'
import { startServer } from '../../../server/index.ts'
import { drawsOf, type SimServer } from '../../../lab/index.ts'
import { type CreateLinks, createLinks } from '../../../replication/transport/index.ts'
import { decodeConfigEntry } from '../../../raft/index.ts'
import { DOWNGRADE_RESPONSE, DOWNGRADE_REQUEST } from '../../../protocol/etcd/index.ts'
import { restoreServer, type RunningServer, type ServerOptions } from '../index.ts'
import type { Identity } from './identity.ts'
import { createLevels } from './feature-levels.ts'
import { type ClusterTest, clusterTest as anyClusterTest } from '../scenario.testkit.ts'

/** New clusters start at the newest feature level, so these start as if upgraded. */
const upgradedTest: typeof anyClusterTest = (name, options, tell) =>
  anyClusterTest(name, { ...options, server: { ...options.server, beginsAsOlder: true } }, tell)

/** Peer connections that speak and require only the protocol of the previous release. */
const olderLinks: CreateLinks = (world, options, handlers) => {
  const protocol = protocolOf(FLOOR_LEVEL)
  const { links, accept } = createLinks(
    world,
    { ...options, lowestProtocol: protocol, highestProtocol: protocol },
    handlers,
  )
  return { accept, links: { ...links, requireProtocol: () => undefined } }
}

/** Restarts the server as an older version. The returned function upgrades it at its next start. */
async function downgrade(it: ClusterTest, server: SimServer): Promise<() => void> {
  const upgrade = server.configure?.(() => ({ createLinks: olderLinks }))
  assert.ok(upgrade !== undefined)
  await restart(it, server)
  return upgrade
}

async function restart(it: ClusterTest, server: SimServer): Promise<void> {
  await it.leader()
  server.stop()
  await it.until(`${server.name} has stopped`, () => !server.up)
  server.start()
  await it.leader()
}

/** Returns 'ok' or the error message. */
async function finish(it: ClusterTest, server: SimServer): Promise<string> {
  const client = connectClient(it.simulation.process('operator').world, { endpoints: [server.address] })
  try {
    await client.maintenance.finishUpgrade()
    return 'ok'
  } catch (error) {
    return `${(error as SkeinError).code}: ${(error as SkeinError).message}`
  } finally {
    client.close()
  }
}

const levels = (it: ClusterTest): readonly (number | undefined)[] =>
  it.cluster.servers.map((server) => server.running?.status().level)

upgradedTest(
  'the upgrade cannot be finished until the last server is upgraded, whichever server leads or is asked',
  {},
  async (it) => {
    const [first, second, third] = it.cluster.servers as [SimServer, SimServer, SimServer]
    const upgrade = await downgrade(it, third)
    for (const leader of [first, third]) {
      const now = await it.leader()
      if (now !== leader) assert.equal(await it.moveLeader(now, leader), 'ok')
      await it.until('all know the leader', () => it.cluster.leader() === leader)
      await it.leader()
      for (const asked of [first, second]) {
        assert.match(await finish(it, asked), /^unimplemented: .*not every server .*: install [\d.]+ or newer on S3 /)
      }
    }
    assert.deepEqual(levels(it), [FLOOR_LEVEL, FLOOR_LEVEL, FLOOR_LEVEL])
    upgrade()
    await restart(it, third)
    await it.leader()
    assert.equal(await finish(it, second), 'ok')
    assert.equal(await finish(it, third), 'ok')
    await it.until('all have the level', () => levels(it).every((level) => level === MAX_SUPPORTED_LEVEL))
  },
)

/** The result of `etcdctl downgrade validate`: the cluster version, or the error. */
async function backTo(it: ClusterTest, server: SimServer, version: string, action = 0): Promise<string> {
  const { world } = it.simulation.process('operator')
  const connection = createServerConnection(world, server.address, undefined, 1_000)
  const asked = { path: '/etcdserverpb.Maintenance/Downgrade', metadata: () => new Map<string, string>() }
  const deadlineMs = world.clock.monotonicMs() + 5_000
  const message = DOWNGRADE_REQUEST.encode({ action, version })
  const ended = await new Promise<CallResult>((done) => connection.call({ ...asked, message, deadlineMs }, done))
  connection.close()
  const answer = DOWNGRADE_RESPONSE.decode(ended.message ?? EMPTY)
  return ended.status.code === 0 && answer.ok ? answer.value.version : ended.status.message
}

upgradedTest('etcd’s downgrade is refused with etcd’s errors', {}, async (it) => {
  const first = await it.leader()
  assert.equal(await backTo(it, first, '3.4'), 'etcdserver: invalid downgrade target version')
  assert.equal(await backTo(it, first, '3.4.7', 1), 'etcdserver: invalid downgrade target version')
  assert.equal(await backTo(it, first, 'older'), 'etcdserver: wrong downgrade target version format')
  assert.equal(await backTo(it, first, '', 2), 'etcdserver: no inflight downgrade job')
  assert.equal(await backTo(it, first, '3.4', 3), 'etcdserver: unknown method')
})

upgradedTest(
  'a downgraded server is rejected once the feature level has been raised',
  { problems: /version-mismatch/ },
  async (it) => {
    const leader = await it.leader()
    const [back] = (await it.followers()) as [SimServer]
    assert.equal(await finish(it, leader), 'ok')
    const upgrade = back.configure?.(() => ({ createLinks: olderLinks }))
    back.crash()
    back.start()
    await it.until('both sides say so', () => it.count('peer-refused', { code: 'version-mismatch' }) >= 2)
    assert.equal(await it.put(leader, 'without it', 'a'), 'ok')
    assert.equal(back.running?.status().leader, undefined)
    upgrade?.()
    back.crash()
  },
)

test('a peer’s version is the last reported one, or else derived from its feature level', () => {
  const member = memberId(7n)
  const current = { peerLevels: new Map([[member, 0]]), level: 0 } as unknown as Identity
  const levels = createLevels({
    directory: { perMember: (collection) => collection, isRemoved: () => false },
    self: memberId(1n),
    home: () => undefined,
    electionTimeoutMs: 1_000,
    floorLevel: FLOOR_LEVEL,
    requestTimeoutMs: 1,
    nowMs: () => 0,
    links: { requireProtocol: () => undefined, isUp: () => false },
    identity: { current, change: () => undefined },
  })
  assert.equal(levels.versionOf(memberId(8n)), undefined)
  assert.equal(levels.versionOf(member), '0.1.0')
  levels.onHandshake(member, protocolOf(9))
  levels.onVersion(member, '0.9.0')
  assert.equal(levels.versionOf(member), '0.9.0')
  levels.onHandshake(member, protocolOf(4))
  assert.equal(levels.versionOf(member), '0.2.0')
})

upgradedTest('concurrent requests raise the level once', {}, async (it) => {
  const [first] = it.cluster.servers as [SimServer]
  await it.leader()
  const before = first.running?.status().lastIndex ?? 0
  const answers = await Promise.all(Array.from({ length: 20 }, async () => finish(it, first)))
  assert.deepEqual(new Set(answers), new Set(['ok']))
  assert.ok((first.running?.status().lastIndex ?? 0) - before < 5, 'one entry raises it')
})

upgradedTest(
  'a raise waits a bounded time for members that have not connected yet',
  { server: { foundsByMajority: true } },
  async (it) => {
    const [first, second, third] = it.cluster.servers as [SimServer, SimServer, SimServer]
    third.crash({ silent: false })
    await it.until('two are there', () => first.running !== undefined && second.running !== undefined)
    const began = it.simulation.nowMs
    assert.match(
      await finish(it, first),
      /^unimplemented: .*start or remove S3, which has not reported its feature level$/,
    )
    assert.ok(it.simulation.nowMs - began < 7_000, `after ${it.simulation.nowMs - began} ms`)
    const answer = finish(it, second)
    await it.simulation.sleep(1_000)
    third.start()
    assert.equal(await answer, 'ok')
  },
)

upgradedTest('a member that is down blocks no raise, even after all others have restarted', {}, async (it) => {
  const leader = await it.leader()
  const [absent, other] = (await it.followers()) as [SimServer, SimServer]
  // Wait until the peers have persisted its feature level.
  await it.simulation.sleep(1_000)
  absent.crash({ silent: false })
  for (const server of [leader, other]) server.crash({ silent: false })
  for (const server of [leader, other]) server.start()
  await it.until('they lead again', () => it.cluster.leader() !== undefined)
  assert.equal(await finish(it, other), 'ok')
  absent.start()
  await it.until('it has the level', () => absent.running?.status().level === MAX_SUPPORTED_LEVEL)
})

upgradedTest(
  'the feature level carries over to a new member, a snapshot, a backup and a restored cluster',
  {},
  async (it) => {
    const leader = await it.leader()
    assert.equal(await finish(it, leader), 'ok')
    // The leader truncates its log only between batches, and at a checkpoint. Until then it would send no snapshot.
    for (let batch = 0; batch < 3; batch++) await it.fill(leader, 100)
    await it.simulation.sleep(1_000)
    const fourth = it.cluster.join('S4')
    await it.until('it votes', () => fourth.running?.status().isLearner === false)
    assert.ok(it.count('snapshot-begins') > 0, 'it came by snapshot')
    assert.equal(fourth.running?.status().level, MAX_SUPPORTED_LEVEL)

    const client = connectClient(it.simulation.process('operator').world, { endpoints: [leader.address] })
    const parts: Uint8Array[] = []
    for await (const { bytes } of client.maintenance.snapshot()) parts.push(bytes)
    client.close()
    const { world } = it.simulation.process('restored')
    const cluster = [{ name: 'restored', address: 'restored:2379' }]
    const common = { name: 'restored', dataDirectory: 'data', cluster, clusterToken: 'new', engine: 'memory' } as const
    await new Promise((done) => world.disk.replace('backup', [concatBytes(parts)], done))
    const restored = await new Promise<Result<unknown>>((done) =>
      restoreServer(world, { ...common, file: 'backup' }, done),
    )
    assert.ok(restored.ok)
    const options = { ...common, listen: 'restored:2379', clusterKey: new Uint8Array(32), insecure: true }
    const started = await new Promise<Result<RunningServer>>((done) =>
      startServer(world, options, () => undefined, done),
    )
    assert.ok(started.ok)
    assert.equal(started.value.status().level, MAX_SUPPORTED_LEVEL)
    await new Promise<void>((done) => started.value.stop(done))
  },
)

/** Simulates an older version, and reports if its log receives a feature level that it could not read. */
function older(onLevel: () => void): (options: ServerOptions) => Partial<ServerOptions> {
  return ({ witness }) => {
    let before = 0
    return {
      createLinks: olderLinks,
      witness: witness && {
        ...witness,
        started(self, start) {
          const newest = start.configEntries.at(-1)
          const decoded = newest === undefined ? undefined : decodeConfigEntry(newest.data)
          before = (decoded?.ok === true ? decoded.value.config : start.snapshot.config).level ?? 0
          witness.started(self, start)
        },
        ready(ready, standing) {
          if ((standing.config.level ?? 0) > before) onLevel()
          witness.ready(ready, standing)
        },
      },
    }
  }
}

for (const seed of [1, 2, 3, 4, 5, 6]) {
  const name = `a server that goes back just while the level rises never gets the entry that raises it (seed ${seed})`
  upgradedTest(name, { seed, problems: /version-mismatch/ }, async (it) => {
    const draws = drawsOf(seed, 'levels', 'upgradedTest')
    const [back] = (await it.followers()) as [SimServer]
    const others = it.cluster.servers.filter((server) => server !== back)
    let got = 0
    back.crash({ silent: false })
    const upgrade = back.configure?.(older(() => got++))
    // The level rises on the server's last report, unless a new leader first learns that it was downgraded.
    const [crashed, other] = draws.integer(3, 2) === 0 ? others : others.toReversed()
    const answers = others.map(async (server) => finish(it, server))
    await it.simulation.sleep(draws.fraction(1) * 4)
    back.start()
    await it.simulation.sleep(draws.fraction(2) * 4)
    crashed?.crash({ silent: false })
    crashed?.start()
    await Promise.all(answers)
    assert.equal(await it.put(other as SimServer, 'whatever came of it', 'a'), 'ok')
    const hasRisen = others.some((server) => server.running?.status().level === MAX_SUPPORTED_LEVEL)
    if (hasRisen) await it.until('it is refused', () => it.count('peer-refused', { code: 'version-mismatch' }) >= 2)
    assert.equal(got, 0)
    upgrade?.()
    back.crash({ silent: false })
    back.start()
    await it.leader()
    assert.equal(await finish(it, back), 'ok')
  })
}

anyClusterTest(
  'a new cluster reaches its level after writes and restarts without its last server',
  { server: { foundsByMajority: true } },
  async (it) => {
    const [first, second, late] = it.cluster.servers as [SimServer, SimServer, SimServer]
    late.crash({ keepWrites: true, silent: false })
    assert.equal(await it.put(await it.leader(), 'a', 'b'), 'ok')
    for (const server of [first, second]) server.crash({ silent: false })
    for (const server of [first, second]) server.start()
    await it.leader()
    const client = connectClient(it.simulation.process('app').world, { endpoints: [first.address], timeoutMs: 30_000 })
    await client.queue('mail').configure({ defaults: { attempts: 3 } })
    assert.equal(first.running?.status().level, FLOOR_LEVEL)
    late.start()
    await it.until('the level has risen', () => first.running?.status().level === MAX_SUPPORTED_LEVEL)
    client.close()
  },
)
