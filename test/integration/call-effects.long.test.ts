/** Holds every gRPC method to its class in `protocol/wire/call-effects.ts`: a call with effects runs twice only under a session. */
import assert from 'node:assert/strict'
import { EMPTY, ok, SkeinError, utf8 } from '../../src/platform/base/index.ts'
import { createCalls } from '../../src/client/rpc/calls.ts'
import { connectClient, type Client } from '../../src/client/index.ts'
import { parseMetrics } from '../../src/ops/health/index.ts'
import { httpGet } from '../../src/lab/http-get.ts'
import { clusterTest, type Harness } from '../../src/objects/placement-groups/sim-cluster.testkit.ts'
import {
  alwaysWrites,
  CALL_EFFECTS,
  DO_PATH,
  INDEX_PATHS,
  GET_KEY_PATH,
  SCALING_PATHS,
  SHARD_PATHS,
  SPACE_PATHS,
} from '../../src/protocol/wire/index.ts'

/** How many calls of each method the servers have received together. */
async function callCounts({ simulation, cluster }: Harness): Promise<ReadonlyMap<string, number>> {
  const { world } = simulation.process('client')
  const counts = new Map<string, number>()
  for (const address of cluster.endpoints) {
    const text = await new Promise<string>((done) => httpGet(world, address, '/metrics', (r) => done(r?.body ?? '')))
    for (const { labels, value } of parseMetrics(text).get('grpc_server_started_total') ?? []) {
      const path = `/${labels['grpc_service']}/${labels['grpc_method']}`
      counts.set(path, (counts.get(path) ?? 0) + value)
    }
  }
  return counts
}

const pathsOf = (effect: string): readonly string[] =>
  Array.from(CALL_EFFECTS).flatMap(([path, own]) => (own === effect ? [path] : []))

clusterTest('every method that a server offers is classified', { servers: 1, seed: 1 }, async (b) => {
  // Only the peer URLs of `skein etcd` offer the cluster key.
  assert.deepEqual([...(await callCounts(b)).keys(), GET_KEY_PATH].sort(), [...CALL_EFFECTS.keys()].sort())
})

clusterTest('a slow call that no session deduplicates reaches one server only', { seed: 2 }, async (b) => {
  const { simulation, cluster } = b
  const { world } = simulation.process('client')
  const calls = createCalls(world, { endpoints: cluster.endpoints, hedgeReads: { afterMs: 10 }, timeoutMs: 1_800 })
  const control = '/etcdserverpb.KV/Put'
  const paths = [...pathsOf('at-most-once'), control]
  for (const path of paths) {
    const sentTo = new Set<string>()
    // These servers introduce themselves as Skein and never answer.
    const silent = calls.connections.map((connection) => ({
      ...connection,
      call: ((request, done) => {
        const server = { clusterId: 1n, memberId: 1n, appliedIndex: 1, wallMs: 0 }
        if (request.metadata(server) !== undefined) sentTo.add(connection.address)
        const status = { code: 4, message: 'no answer' }
        const lost = world.clock.setTimer(1_500, () => done({ status, outcome: 'unknown', message: undefined }))
        return () => (lost.cancel(), true)
      }) satisfies typeof connection.call,
    }))
    // A caller that takes the method for a read must not escape.
    const rpc = { path, message: EMPTY, writes: !alwaysWrites(path), decode: () => ok({}) }
    await assert.rejects(calls.over(silent, undefined).call(rpc, undefined), { code: 'outcome-unknown' }, path)
    assert.equal(sentTo.size > 1, path === control, path)
  }
  calls.invoker.close()
})

type Step = readonly [path: string, act: (client: Client) => Promise<unknown>]

clusterTest(
  'each method that claims a session answers a duplicate at another server like the original',
  { seed: 3 },
  async (b) => {
    const { simulation, cluster } = b
    const { world } = simulation.process('client')
    const plain = connectClient(world, { endpoints: cluster.endpoints })
    const idOf = async (isLearner: boolean): Promise<bigint> =>
      (await plain.memberList()).members.find((member) => member.isLearner === isLearner)?.id ?? assert.fail()
    let [learner, lease, from, to] = [0n, 0n, 0n, 0n]
    const take = { queue: utf8('q'), mark: 'm', most: 1, spare: 0, ttl: 60, lease: 77n }
    const steps: readonly Step[] = [
      ['KV/Put', (c) => c.put('a', '1')],
      ['KV/Txn', (c) => c.txn({ compare: [], failure: [], success: [{ type: 'put', put: putOf('b') }] })],
      ['KV/DeleteRange', (c) => c.delete('a')],
      ['KV/Compact', (c) => c.compact(3)],
      [DO_PATH, (c) => c.txn({ compare: [], failure: [], success: [{ type: 'take', take }] })],
      [INDEX_PATHS.change, (c) => c.with({ prefix: 'a' }).index(['b']).drop()],
      ['Lease/LeaseGrant', async (c) => (lease = (await c.grantLease(600, { keepAlive: false })).id)],
      ['Lease/LeaseRevoke', (c) => c.revokeLease(lease)],
      ['Maintenance/Alarm', (c) => c.maintenance.disarm([{ memberId: 7n, alarm: 1 }])],
      [SPACE_PATHS.create, async (c) => (await c.spaces.create('one', { replicas: 1 })).clusterId],
      [SPACE_PATHS.createAvailable, async (c) => (await c.spaces.create('carts', { kind: 'available' })).clusterId],
      [SPACE_PATHS.reserve, async (c) => (await c.spaces.reserve('held', { replicas: 1 })).clusterId],
      [SPACE_PATHS.createWide, async (c) => (await c.spaces.createSharded('wide')).map(({ name }) => name)],
      [SPACE_PATHS.cut, async (c) => (await c.spaces.split('wide', 'm')).name],
      [SPACE_PATHS.move, async (c) => (await c.spaces.move('one', from, to)).name],
      [SPACE_PATHS.resize, async (c) => (await c.spaces.resize('carts', 2)).wanted],
      [SPACE_PATHS.lead, async (c) => (await c.spaces.lead('one')).name],
      [SPACE_PATHS.drain, async (c) => (await c.spaces.drain(await idOf(false), { undo: true })).drained],
      ['Auth/UserAdd', (c) => c.users.add('root', 'secret')],
      ['Auth/UserChangePassword', (c) => c.users.changePassword('root', 'other')],
      ['Auth/RoleAdd', (c) => c.users.roles.add('r')],
      ['Auth/RoleGrantPermission', (c) => c.users.roles.allow('r', 'read', { prefix: 'a' })],
      ['Auth/RoleRevokePermission', (c) => c.users.roles.disallow('r', { prefix: 'a' })],
      ['Auth/UserGrantRole', (c) => c.users.grant('ann', 'r')],
      ['Auth/UserRevokeRole', (c) => c.users.revoke('ann', 'r')],
      [SPACE_PATHS.allow, (c) => c.spaces.disallow('carts', 'ann')],
      ['Auth/RoleDelete', (c) => c.users.roles.delete('r')],
      ['Auth/UserDelete', (c) => c.users.delete('ann')],
      [SPACE_PATHS.delete, (c) => c.spaces.delete('carts')],
      [
        'Cluster/MemberAdd',
        async (c) => (await c.memberAdd({ peerUrls: ['http://s9:1'], isLearner: true })).member?.id,
      ],
      [
        'Cluster/MemberUpdate',
        async (c) => (await c.memberUpdate({ id: learner, peerUrls: ['http://s9:2'] })).members.length,
      ],
      ['Cluster/MemberRemove', async (c) => (await c.memberRemove(learner)).members.length],
      [SCALING_PATHS.setPolicy, async (c) => (await c.scaling.setPolicy({ min: 3, max: 9 })).policy],
    ]
    const prepare: Readonly<Record<string, () => Promise<unknown>>> = {
      'Maintenance/Alarm': () => plain.maintenance.raise({ memberId: 7n, alarm: 1 }),
      async [SPACE_PATHS.move]() {
        const [home, ...spaces] = await plain.spaces.list()
        from = spaces.find(({ name }) => name === 'one')?.replicas[0]?.memberId ?? 0n
        to = home?.replicas.find(({ memberId }) => memberId !== from)?.memberId ?? 0n
      },
      'Auth/UserGrantRole': () => plain.users.add('ann'),
      [SPACE_PATHS.allow]: () => plain.spaces.allow('carts', 'ann', 'read'),
      'Cluster/MemberUpdate': async () => (learner = await idOf(true)),
    }
    const outcome = (answer: unknown): string =>
      JSON.stringify(answer, (key, value: unknown) =>
        key === 'memberId' ? undefined : typeof value === 'bigint' ? `${value}` : value,
      )
    for (const [at, [path, act]] of steps.entries()) {
      await prepare[path]?.()
      const metadata = { 'skein-session': `session-${at}`, 'skein-seq': '1' }
      const outcomes: string[] = []
      for (const endpoint of cluster.endpoints.slice(0, 2)) {
        const client = connectClient(world, { endpoints: [endpoint], metadata, resendWrites: false })
        outcomes.push(outcome(await act(client).catch((error: SkeinError) => assert.fail(`${path}: ${error.message}`))))
        client.close()
        await simulation.sleep(3_000)
      }
      assert.equal(outcomes[1], outcomes[0], path)
    }
    plain.close()
    // These share their handlers with methods above, or their write path, and need a running learner or a shard, or change who may call.
    const siblings = [SHARD_PATHS.step, 'Cluster/MemberPromote', 'Auth/AuthEnable', 'Auth/AuthDisable']
    const tested = [...steps.map(([path]) => path), ...siblings].map((p) =>
      p.startsWith('/') ? p : `/etcdserverpb.${p}`,
    )
    assert.deepEqual(tested.sort(), pathsOf('session').toSorted())
  },
)

const putOf = (key: string) => ({
  key: utf8(key),
  value: EMPTY,
  lease: 0n,
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
})

clusterTest(
  'a write to object metadata that may still commit is reported as unknown, not retried',
  { servers: 3, seed: 4 },
  async (b) => {
    const { simulation, cluster } = b
    const { world } = simulation.process('client')
    const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 30_000 })
    await client.spaces.resize('.files', 2)
    await simulation.sleep(10_000)
    await client.buckets.create('warm')
    const holders = cluster.servers.filter(({ name }) => cluster.copyAt(name, '.files') !== undefined)
    const { spaces } = await client.spaces.drain()
    const files = spaces.find(({ name }) => name === '.files')
    const leader = files?.replicas.find(({ memberId }) => memberId === files.leader)?.name
    const follower = holders.find(({ name }) => name !== leader) ?? assert.fail()
    follower.crash()
    const others = connectClient(world, {
      endpoints: cluster.endpoints.filter((one) => one !== follower.address),
      timeoutMs: 30_000,
    })
    const error: unknown = await others.buckets.create('late').catch((thrown: unknown) => thrown)
    assert.ok(error instanceof SkeinError)
    assert.equal(error.code, 'outcome-unknown')
    assert.match(error.message, /\.files/)
    for (const one of [client, others]) one.close()
  },
)
