/** Tests planned membership changes, and that the operator avoids unsafe ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectClient } from '../../client/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import type { FaultPlan } from '../index.ts'
import { awaitStableMembership, cancelAbandonedReplacement } from '../membership-convergence.ts'
import { SHARDED_INDEXES } from '../scenarios/sharded-indexes.ts'
import { scene, type Scene } from './faults.testkit.ts'

/** Returns the members once the cluster has settled. */
async function membersOf({ simulation, cluster }: Scene): Promise<{ voters: string[]; learners: string[] }> {
  const { servers, problems } = await simulation.runAsync(async () => awaitStableMembership(simulation, cluster))
  assert.deepEqual(problems, [])
  const named = (isLearner: boolean): string[] =>
    servers.filter(({ running }) => running?.status().isLearner === isLearner).map(({ name }) => name)
  return { voters: named(false).sort(), learners: named(true) }
}

async function after(plan: FaultPlan, servers = 3): Promise<Scene> {
  const it = scene(plan, servers)
  await it.awaitTo(6_000)
  it.nemesis.healAll()
  assert.deepEqual(await it.simulation.runAsync(async () => it.nemesis.repaired()), [])
  assert.deepEqual(it.cluster.problems, [])
  return it
}

test('servers join, as voters or as learners that are promoted', async () => {
  const added = await after([
    { kind: 'add-member', atMs: 2_000, params: { isLearner: false } },
    { kind: 'add-member', atMs: 3_000, params: { isLearner: true } },
  ])
  assert.deepEqual(await membersOf(added), { voters: ['N1', 'S1', 'S2', 'S3'], learners: ['N2'] })
  const promoted = await after([
    { kind: 'add-member', atMs: 2_000, params: { isLearner: true } },
    { kind: 'promote-learner', atMs: 4_000, params: {} },
    { kind: 'promote-learner', atMs: 5_000, params: {} },
  ])
  assert.deepEqual(await membersOf(promoted), { voters: ['N1', 'S1', 'S2', 'S3'], learners: [] })
  assert.deepEqual(promoted.nemesis.injected, { 'add-member': 1, 'promote-learner': 1 })
  assert.deepEqual([promoted.nemesis.changes.learners, promoted.nemesis.changes.promoted], [1, 1])
})

test('a cluster settles only after answering all join requests', async () => {
  const it = await after([])
  const late = it.cluster.join?.('N1')
  late?.crash({ keepWrites: true, silent: false })
  assert.deepEqual(await membersOf(it), { voters: ['N1', 'S1', 'S2', 'S3'], learners: [] })
  // A server with the wrong cluster key is always rejected, so do not wait for it to join.
  const refused = it.cluster.join?.('N2')
  refused?.configure?.(() => ({ clusterKey: new Uint8Array(32).fill(1) }))
  refused?.crash({ keepWrites: true, silent: false })
  assert.deepEqual(await membersOf(it), { voters: ['N1', 'S1', 'S2', 'S3'], learners: [] })
})

test('one member is replaced and the leader removed', async () => {
  const it = await after([
    { kind: 'replace-member', atMs: 2_000, params: { target: 1 } },
    { kind: 'remove-member', atMs: 4_000, params: { target: 'leader' } },
  ])
  const { voters } = await membersOf(it)
  assert.equal(voters.length, 2)
  assert.ok(voters.includes('N1') && !voters.includes('S2'), voters.join())
  assert.equal(it.cluster.servers.filter(({ removed }) => removed).length, 2)
  assert.deepEqual([it.nemesis.changes.replaced, it.nemesis.changes.removed], [1, 1])
})

test('no member is removed if that endangers the quorum', async () => {
  const two = await after([{ kind: 'remove-member', atMs: 2_000, params: { target: 0 } }], 2)
  assert.deepEqual(two.nemesis.injected, {})
  const lost = await after([
    { kind: 'lost-disk', atMs: 2_000, untilMs: 5_900, params: { target: 0 } },
    { kind: 'remove-member', atMs: 2_500, params: { target: 1 } },
  ])
  assert.deepEqual(lost.nemesis.injected, { 'lost-disk': 1 })
})

test('a member that loses its disk during replacement is rejected, then joins as a new member', async () => {
  const grown: FaultPlan = [800, 1_400].map((atMs) => ({ kind: 'add-member', atMs, params: { isLearner: false } }))
  const during = await after(
    [
      ...grown,
      { kind: 'replace-member', atMs: 3_000, params: { target: 0 } },
      { kind: 'lost-disk', atMs: 3_012, untilMs: 5_900, params: { target: 0 } },
    ],
    1,
  )
  assert.equal(during.one.member?.refused, 'wrong-instance')
  assert.deepEqual(await membersOf(during), { voters: ['N1', 'N2', 'N3'], learners: [] })
  const afterwards = await after(
    [
      ...grown,
      { kind: 'isolate', atMs: 2_000, untilMs: 4_500, params: { targets: [0], direction: 'both', mode: 'hold' } },
      { kind: 'replace-member', atMs: 3_000, params: { target: 0 } },
      { kind: 'lost-disk', atMs: 4_300, untilMs: 5_900, params: { target: 0 } },
    ],
    1,
  )
  assert.deepEqual(await membersOf(afterwards), { voters: ['N1', 'N2', 'N3', 'S1'], learners: [] })
})

test('a new member does not start if another machine may have replaced it', async () => {
  const it = await after([
    {
      kind: 'change-newcomer',
      atMs: 2_000,
      params: { first: 'learner', changes: ['replace'], startsAfterMs: 0, target: 0 },
    },
    // The second change reaches the log, but the operator times out first.
    { kind: 'pause', atMs: 2_006, untilMs: 4_500, params: { targets: [0, 1, 2] } },
  ])
  const { endpoints } = it.cluster
  const { members } = await it.simulation.runAsync(async () => {
    const client = connectClient(it.simulation.process('reader').world, { endpoints })
    const list = await client.memberList()
    client.close()
    return list
  })
  const newcomer = members.find(({ peerUrls }) => peerUrls.includes('http://N1:2379'))
  const successor = members.find(({ peerUrls }) => peerUrls.includes('http://N2:2379'))
  assert.ok(newcomer !== undefined && successor?.replaces === newcomer.id)
  assert.deepEqual(
    it.cluster.servers.map(({ name }) => name),
    ['S1', 'S2', 'S3'],
  )
})

test('doctor advises removing a replacement that has never started', async () => {
  const { simulation, cluster } = await after([])
  await simulation.runAsync(async () => {
    const { world } = simulation.process('reader')
    const client = connectClient(world, { endpoints: cluster.endpoints })
    const replaces = cluster.servers[2]?.running?.memberId ?? assert.fail()
    await client.memberAdd({ peerUrls: ['http://N1:2379'], replaces })
    await simulation.sleep(1_000)
    const list = async () => (await client.memberList({ linearizable: true })).members
    assert.deepEqual(await cancelAbandonedReplacement(world, cluster, await list()), [])
    assert.deepEqual((await list()).map(({ name }) => name).sort(), ['S1', 'S2', 'S3'])
    client.close()
  })
})

test('a newcomer that replaces another keeps its replicas when that one gets its vote first', async () => {
  const given = SHARDED_INDEXES.draw(338_000_004)
  const kinds = given.plan.map(({ kind }) => kind)
  for (const kind of ['drain', 'add-member', 'replace-member', 'change-newcomer'] as const)
    assert.ok(kinds.includes(kind), `the seed no longer draws ${kind}`)
  assert.deepEqual((await SHARDED_INDEXES.run(given, { yieldMacrotask })).problems, [])
})
