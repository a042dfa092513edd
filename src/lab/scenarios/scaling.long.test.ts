/** The scaling policy in a simulated cluster without random faults. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { connectClient, type Client, type ClientOptions } from '../../client/index.ts'
import { examineScaling } from '../../ops/health/index.ts'
import { followSize, underLock, type Resize } from '../../ops/scale/index.ts'
import { createSimCluster, type SimCluster } from '../cluster.ts'
import { simulationOf, type Simulation } from '../sim/simulation.ts'
import { identityOf } from '../invariants/identity-file.ts'
import { applyToSlots } from './sim-slots.ts'

type Bench = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly client: Client
  readonly connect: (options?: Partial<ClientOptions>) => Client
  /** The simulation's time limit ends a wait that is in vain. */
  readonly until: (condition: () => boolean | Promise<boolean>) => Promise<void>
}

const slots = (servers: number): Resize => ({ prefix: 'S', first: 1, servers, isGrowOnly: false })

async function simulate(use: (bench: Bench) => Promise<void>, electionTimeoutMs = 1_000): Promise<void> {
  const simulation = simulationOf({ seed: 1, yieldMacrotask })
  const timing = { electionTimeoutMs, heartbeatIntervalMs: electionTimeoutMs / 5, replaceAfterMs: 2_000 }
  const cluster = createSimCluster(simulation, 3, { ...timing, bcryptCost: 4 })
  const { world } = simulation.process('client')
  const connect: Bench['connect'] = (more) =>
    connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 60_000, ...more })
  const until: Bench['until'] = async (condition) => {
    while (!(await condition())) await simulation.sleep(electionTimeoutMs / 2)
  }
  const run = async (): Promise<void> => {
    const client = connect()
    while (cluster.leader() === undefined) await simulation.sleep(100)
    await client.maintenance.finishUpgrade()
    await use({ simulation, cluster, client, connect, until })
  }
  await simulation.runAsync(run, { untilMs: 100 * electionTimeoutMs })
  assert.deepEqual(cluster.problems, [])
}

test('any user reads the advice, only root sets the policy, and bad bounds are refused', async () =>
  simulate(async ({ client, connect }) => {
    for (const [min, max] of [
      [2, 5],
      [6, 5],
      [3, 100_000],
      [3, 4.5],
      [-1, 5],
    ] as const)
      await assert.rejects(client.scaling.setPolicy({ min, max }), { code: 'invalid-request' })
    await client.users.add('root', 'secret')
    await client.users.roles.add('root')
    await client.users.grant('root', 'root')
    await client.users.add('ann', 'secret')
    await client.users.enable()
    const [root, ann] = ['root', 'ann'].map((username) => connect({ auth: { username, password: 'secret' } }).scaling)
    assert.ok(root !== undefined && ann !== undefined)
    // The status is a local read. A linearizable one makes that server apply the change first.
    await assert.rejects(client.get('key'))
    await assert.rejects(client.scaling.status())
    await assert.rejects(ann.setPolicy({ min: 4, max: 5 }), { code: 'permission-denied' })
    assert.deepEqual((await root.setPolicy({ min: 4, max: 5 })).emptySlots, ['S4'])
    await assert.rejects(ann.clearPolicy(), { code: 'permission-denied' })
    assert.equal((await ann.status()).wanted, 4)
    assert.equal((await root.clearPolicy()).wanted, 3)
  }))

test('a change of the policy undoes the sizer’s drain, and never an operator’s', async () =>
  simulate(async ({ cluster, client, until }) => {
    const drained = async (): Promise<string> =>
      (await client.spaces.drain()).drained
        .map(({ name }) => name)
        .toSorted()
        .join()
    await client.scaling.setPolicy({ min: 5, max: 5 })
    await assert.rejects(client.memberAdd({ peerUrls: ['http://other:1'] }), { code: 'no-slot' })
    applyToSlots(cluster, slots(5))
    await until(() => cluster.servers.every(({ running }) => running !== undefined))
    // The only replica is on a server that is down, so the drain cannot finish.
    const [, , , fourth, fifth] = cluster.servers.map(({ member }) => member?.id ?? 0n)
    const { replicas } = await client.spaces.create('lone', { replicas: 1 })
    if (replicas[0]?.memberId !== fifth) await client.spaces.move('lone', replicas[0]?.memberId ?? 0n, fifth ?? 0n)
    await until(
      async () =>
        (await client.spaces.list())
          .at(-1)
          ?.replicas.map(({ name }) => name)
          .join() === 'S5',
    )
    cluster.servers[4]?.member?.park()
    await client.scaling.setPolicy({ min: 3, max: 3 })
    await until(async () => (await drained()) === 'S4,S5')
    await client.spaces.drain(fourth)
    await client.scaling.setPolicy({ min: 5, max: 5 })
    assert.equal(await drained(), 'S4')
  }))

test('a vote that moved to a high slot comes back, even from the leader, so that the cluster can shrink', async () =>
  simulate(async ({ cluster, client, until }) => {
    await client.scaling.setPolicy({ min: 4, max: 4 })
    applyToSlots(cluster, slots(4))
    const [, second, , fourth] = cluster.servers
    await until(() => fourth?.running?.status().role === 'data')
    second?.member?.park()
    await until(() => fourth?.running?.status().role === 'follower' && !fourth.running.status().isLearner)
    await client.moveLeader(fourth?.member?.id ?? 0n)
    await client.scaling.setPolicy({ min: 3, max: 3 })
    await until(async () => (await client.scaling.status()).reasons.some(({ kind }) => kind === 'voter'))
    second?.member?.unpark()
    await until(async () => (await client.scaling.status()).wanted === 3)
    assert.deepEqual(
      (await client.memberList()).members.map(({ name }) => name),
      ['S1', 'S2', 'S3'],
    )
  }))

test('without a leader a hook starts the voters that a stale round has stopped, and stops none', async () =>
  simulate(async ({ simulation, cluster, client, connect, until }) => {
    await client.scaling.setPolicy({ min: 3, max: 3 })
    await simulation.sleep(1_000)
    applyToSlots(cluster, slots(1))
    const rounds: boolean[] = []
    const hook = underLock(client, async (resize) => {
      rounds.push(resize.isGrowOnly)
      applyToSlots(cluster, resize)
    })
    const stopped = new AbortController()
    const { world } = simulation.process('client')
    const eachServer = cluster.endpoints.map((one) => connect({ endpoints: [one] }))
    const following = followSize({ world, client, eachServer, hook, signal: stopped.signal, onError() {} })
    await until(() => rounds.includes(false))
    stopped.abort()
    await following
    assert.equal(rounds[0], true)
  }))

test('doctor reports a slot that stays empty', async () =>
  simulate(async ({ simulation, client, until }) => {
    const findings = async (): Promise<string[]> =>
      examineScaling(await client.scaling.status()).flatMap(({ evidence }) => evidence)
    await client.scaling.setPolicy({ min: 5, max: 5 })
    await simulation.sleep(240_000)
    assert.deepEqual(await findings(), [])
    await until(async () => (await findings()).length > 0)
    assert.deepEqual(await findings(), ['S4 and 1 more did not join within five minutes'])
  }, 10_000))

for (const [where, moves] of [
  ['its address', false],
  ['another address', true],
] as const)
  test(`a server at ${where} takes the slot of a member that never completed its start`, async () =>
    simulate(async ({ simulation, cluster, client, until }) => {
      await client.scaling.setPolicy({ min: 4, max: 8 })
      const fourth = cluster.join('S4')
      const pinned = (): number => Object.keys(identityOf(cluster.servers[0] ?? fourth)?.peers ?? {}).length
      // At the same address the member id would do, had no peer pinned the first machine's instance id.
      while (moves ? identityOf(fourth) === undefined : pinned() < 3) await simulation.sleep(0.1)
      fourth.member?.retire()
      await until(async () => (await client.scaling.status()).wanted === 5)
      assert.deepEqual((await client.scaling.status()).emptySlots, ['S4', 'S5'])
      if (moves) fourth.member?.move()
      fourth.member?.renew()
      await until(() => fourth.running?.status().leader !== undefined)
      await until(async () => (await client.memberList()).members.length === 4)
    }))
