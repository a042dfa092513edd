/** A live migration from a three-member etcd under writes, while it compacts and its leader is killed. */
import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { test, type TestContext } from 'node:test'
import { startSkein, untilTrue } from '../../src/cli/cli.testkit.ts'
import { checkLoad, startLoad } from '../../src/cli/follow/load.testkit.ts'
import { type Client, Skein } from '../../src/index.ts'
import { follow, leaseTimes, retry, startFollowing } from '../../src/ops/follow/index.ts'
import { SkeinError } from '../../src/platform/base/index.ts'
import { ALARM_TYPE } from '../../src/protocol/etcd/index.ts'
import { type EtcdCluster, missing, startEtcd } from '../compatibility/etcd/etcd.testkit.ts'
import { pause } from '../support/processes.testkit.ts'
import { makeCluster } from './take-over.ts'

const skip = missing('etcd') || missing('etcdctl')
const WRITES_PER_SECOND = 200
const CHORE_MS = 300
const LEADER_KILLS = 2
const COMPACTIONS_PER_STEP = 3
const SHORT_TTL_SECONDS = 2

function connect(t: TestContext, endpoints: readonly string[]): Client {
  const client = Skein.connect({ endpoints, timeoutMs: 10_000 })
  t.after(() => client.close())
  return client
}

const insist = async <T>(call: () => Promise<T>): Promise<T> => retry({ pause }, call)

/** Repeats `chore` until the test ends, whether or not the etcd accepts it. Returns its count of successes. */
function repeat(t: TestContext, chore: () => Promise<unknown>): () => number {
  let count = 0
  const ending = new AbortController()
  const run = async (): Promise<void> => {
    while (!ending.signal.aborted) {
      try {
        await chore()
        count++
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
      }
      await pause(CHORE_MS)
    }
  }
  t.after(() => ending.abort())
  void run()
  return () => count
}

async function leaderOf({ endpoints }: EtcdCluster, client: Client): Promise<number> {
  let leader = -1
  await untilTrue('the etcd has a leader', async () => {
    const statuses = await Promise.all(endpoints.map(async (at) => client.status(at).catch(() => undefined)))
    leader = statuses.findIndex((status) => status !== undefined && status.leader === status.header?.memberId)
    return leader >= 0
  })
  return leader
}

test('Skein takes over from three members that compact, and lose their leader in the cutover', { skip }, async (t) => {
  const etcd = await startEtcd(3, ['--election-timeout', '1000'])
  t.after(() => etcd.close())
  const old = connect(t, etcd.endpoints)
  const lease = await insist(async () => old.grantLease(600, { keepAlive: false }))
  await insist(async () => old.put('leased', 'x', { lease }))
  const load = startLoad(old, WRITES_PER_SECOND)
  t.after(() => load.end())
  repeat(t, async () => old.put('short', 'x', { lease: await old.grantLease(SHORT_TTL_SECONDS, { keepAlive: false }) }))
  const servers = await makeCluster(etcd, 3)
  t.after(() => servers.close())
  const client = connect(t, servers.endpoints)
  const look = async (): ReturnType<Client['maintenance']['follow']> =>
    insist(async () => client.maintenance.follow({ type: 'look' }))
  // The etcd keeps no revision that the migration can do without.
  const compactions = repeat(t, async () => old.compact((await client.maintenance.follow({ type: 'look' })).revision))
  // `skein follow` waits out an outage only once it has begun.
  await look()
  const follower = startSkein(['follow', 'run', etcd.endpoints.join(), '--endpoints', servers.endpoints.join()])
  t.after(() => follower.child.kill('SIGKILL'))
  const untilFollowed = async (): Promise<void> => {
    const { revision } = await insist(async () => old.put('marker', 'x'))
    const wanted = compactions() + COMPACTIONS_PER_STEP
    await untilTrue('the cluster follows, and the etcd compacts', async () => {
      assert.equal(follower.child.exitCode, null, follower.stderr())
      return (await look()).revision >= revision && compactions() >= wanted
    })
  }
  await untilFollowed()
  for (let kills = 0; kills < LEADER_KILLS; kills++) {
    const leader = await leaderOf(etcd, old)
    await etcd.kill(leader)
    await untilFollowed()
    await etcd.start(leader)
  }
  await untilFollowed()

  // On both sides, the first address that the command is given is of a member that stays down.
  const leader = await leaderOf(etcd, old)
  const members = [etcd.endpoints[leader], ...etcd.endpoints.toSpliced(leader, 1)].join()
  await servers.kill(0)
  const flags = ['--stop-writes', '--yes', '--endpoints', servers.endpoints.join()]
  const finish = startSkein(['follow', 'finish', members, ...flags])
  await untilTrue('the cutover begins', async () => finish.child.exitCode !== null || (await look()).alarm !== 0n)
  await etcd.kill(leader)
  assert.equal((await finish.ended()).code, 0, finish.stderr())
  t.diagnostic(`${compactions()} compactions; ${finish.stdout().split('\n', 2).join('; ')}`)
  assert.equal((await follower.ended()).code, 0, follower.stderr())

  // etcd never reports healthy while an alarm is raised.
  etcd.launch(leader)
  for (const endpoint of etcd.endpoints) {
    const member = connect(t, [endpoint])
    // The member that was down learns of the alarm as it catches up, which a linearizable read waits for.
    await insist(async () => member.get('leased'))
    await assert.rejects(member.put('late', 'x'), /corrupt/)
    // `short` expires in the new cluster.
    const sides = await Promise.all(
      [client, member].map(async (side) => insist(async () => side.range({ prefix: 'l' }))),
    )
    assert.deepEqual(sides[0]?.kvs, sides[1]?.kvs)
  }
  await checkLoad(client, load.written)
  assert.equal((await client.leaseTimeToLive(lease.id))?.grantedSeconds, 600)
  await untilTrue('the short leases expire', async () => (await client.get('short')) === undefined)
  await client.put('mine', 'x')
})

test(
  'a lease that expires while the etcd’s writes are blocked still takes part in the migration',
  { skip },
  async (t) => {
    const etcd = await startEtcd(1)
    t.after(() => etcd.close())
    const old = connect(t, etcd.endpoints)
    const { id } = await old.grantLease(SHORT_TTL_SECONDS + 3, { keepAlive: false })
    await old.maintenance.raise({ memberId: 1n, alarm: ALARM_TYPE.corrupt })
    // The etcd cannot revoke the lease, and reports a negative TTL from a second after its expiry on.
    await untilTrue('the lease expires', async () => ((await old.leaseTimeToLive(id))?.ttlSeconds ?? 0) === 0)
    await pause(2_500)
    assert.deepEqual(await leaseTimes(old, await old.leases()), [{ id, ttl: SHORT_TTL_SECONDS + 3 }])
    assert.equal(await old.leaseTimeToLive(id + 1n), undefined)
  },
)

test('a compaction stops a lagging follower only if no other has replicated those changes', { skip }, async (t) => {
  const etcd = await startEtcd(1)
  t.after(() => etcd.close())
  const old = connect(t, etcd.endpoints)
  await old.put('key', 'first')
  const servers = await makeCluster(etcd, 1)
  t.after(() => servers.close())
  const skein = connect(t, servers.endpoints)
  const clusters = { etcd: old, skein, pause, draw: () => BigInt(randomInt(1, 2 ** 40)) }
  const catchUp = async (client: Client) => follow({ ...clusters, skein: client }, (at) => at.revision >= at.etcd)
  const write = async (): Promise<number> => {
    await old.put('key', 'superseded')
    return (await old.put('key', 'current')).revision
  }
  const staleStates = [await insist(async () => startFollowing(clusters))]
  await write()
  await old.compact((await catchUp(skein)).revision)

  // This follower has read its position before the other one advanced it.
  const followLate: Client['maintenance']['follow'] = async (entry) =>
    staleStates.pop() ?? skein.maintenance.follow(entry)
  const latest = await write()
  const lagging = { ...skein, maintenance: { ...skein.maintenance, follow: followLate } }
  assert.equal((await catchUp(lagging)).revision, latest)

  await old.compact(await write())
  await assert.rejects(catchUp(skein), /compacted changes that the cluster still needs/)
})
