/** Restores one simulated cluster into another. Invariant: the new one ends with the state of the backup, or says so. */
import assert from 'node:assert/strict'
import type { Output } from '../../cli/output.ts'
import { connectClient, type Client } from '../../client/index.ts'
import { clusterTest, SMALL, type ClusterTest } from '../../cluster/member/scenario.testkit.ts'
import { createSimCluster, type SimCluster } from '../../lab/index.ts'
import { ownerOf } from '../../objects/s3/index.ts'
import { concatBytes, EMPTY } from '../../platform/base/index.ts'
import type { RestoreEntry, RestoreProgress } from '../../protocol/wire/index.ts'
import { underLock } from '../scale/index.ts'
import { BEYOND_ALL_RECORDS } from './revisions.ts'
import type { SavedSpaces } from './saved-spaces.ts'
import { inspectCluster, restoreWholeCluster, type WholeClusterRestore } from './whole-cluster.ts'

const ROOT = { username: 'root', password: 'secret' }
const SPACES = ['orders', 'stock']
const FAST_LOGINS = { server: { bcryptCost: 4 } }

const worldOf = (it: ClusterTest) => it.simulation.process('operator').world
const rootOf = (it: ClusterTest, { endpoints }: SimCluster): Client =>
  connectClient(worldOf(it), { endpoints, auth: ROOT, timeoutMs: 20_000 })

async function enableAuth({ users }: Client): Promise<void> {
  await users.add(ROOT.username, ROOT.password)
  await users.grant('root', 'root')
  await users.enable()
}

async function save(it: ClusterTest, old: Client, names: readonly string[]): Promise<void> {
  for (const name of names) {
    const parts: Uint8Array[] = []
    for await (const { bytes } of (name === 'default' ? old : old.space(name)).maintenance.snapshot()) parts.push(bytes)
    await new Promise((done) => worldOf(it).disk.replace(name, [concatBytes(parts)], done))
  }
}

/** Fills the test's cluster and saves its spaces. Returns a client of it, and an empty cluster. */
async function prepare(it: ClusterTest): Promise<{ readonly old: Client; readonly fresh: SimCluster }> {
  await it.leader()
  const old = rootOf(it, it.cluster)
  await enableAuth(old)
  await old.users.add('ann', 'password')
  await old.accessKeys.create({ user: 'ann' })
  const lease = await old.grantLease(36_000, { keepAlive: false })
  for (let i = 0; i < 7; i++) await old.put(`item/${i % 5}`, `${i}`.padEnd(45_000), i === 6 ? { lease } : {})
  for (const name of SPACES) {
    await old.spaces.create(name)
    await old.space(name).put('name', name)
  }
  await save(it, old, ['default', ...SPACES])
  const fresh = createSimCluster(it.simulation, 3, { ...SMALL, ...FAST_LOGINS.server }, [], 4)
  await it.until('the new cluster has a leader', () => fresh.leader() !== undefined)
  return { old, fresh }
}

const SAVED: SavedSpaces = {
  others: () => SPACES,
  has: () => true,
  placeOf: (name) => name,
  withFile: async (name, use) => use(name),
}
const SILENT = { json: false, print() {}, progress() {} } as unknown as Output

type Call = (entry: RestoreEntry, send: (entry: RestoreEntry) => Promise<RestoreProgress>) => Promise<RestoreProgress>

const optionsFor = async (it: ClusterTest, client: Client, cluster: SimCluster): Promise<WholeClusterRestore> => ({
  world: worldOf(it),
  client,
  output: SILENT,
  saved: SAVED,
  status: await inspectCluster({ client, addresses: cluster.endpoints }),
  snapshot: 'monday',
  copies: undefined,
  bumpRevision: 0,
  connectAs: () => assert.fail('it needs no other user'),
  commandLine: (words) => words,
  hasCredentials: true,
  addresses: cluster.endpoints,
  objects: undefined,
  onObjects() {},
  onStep() {},
})

/** Runs the restore as a new command would. `call` wraps each of its restore calls, to any space. */
async function restore(it: ClusterTest, cluster: SimCluster, call: Call, snapshot = 'monday'): Promise<unknown> {
  const real = rootOf(it, cluster)
  const wrapped = (space: Client): Client => ({
    ...space,
    maintenance: {
      ...space.maintenance,
      restore: async (entry) => call(entry, async (sent) => space.maintenance.restore(sent)),
    },
  })
  const client = { ...wrapped(real), space: (name: string) => wrapped(real.space(name)) } as Client
  try {
    return await restoreWholeCluster({ ...(await optionsFor(it, real, cluster)), client, snapshot })
  } finally {
    real.close()
  }
}

async function stateOf(client: Client): Promise<unknown> {
  const keysOf = async (space: Client): Promise<unknown> => {
    const { kvs, header } = await space.range({ prefix: '' })
    return [kvs, header?.revision, (await space.range({ prefix: '', revision: 2 })).kvs, await space.leases()]
  }
  const spaces = await Promise.all([client, ...SPACES.map((name) => client.space(name))].map(keysOf))
  return { spaces, users: await client.users.list() }
}

/** The number of a new user, which its access key's id holds. It must not be one that older keys name. */
async function nextUserNumber(client: Client): Promise<unknown> {
  await client.users.add('bob', 'password')
  return ownerOf((await client.accessKeys.create({ user: 'bob' })).id)
}

class Interrupted extends Error {}
const plainly: Call = async (entry, send) => send(entry)
const firstBytes = async (client: Client): Promise<unknown> =>
  client.maintenance.snapshot()[Symbol.asyncIterator]().next()

clusterTest(
  'a cluster equals its backup although every call of its restore is interrupted',
  FAST_LOGINS,
  async (it) => {
    const { old, fresh } = await prepare(it)
    const interrupted: string[] = []
    const seen = new Set<string>()
    // Each call takes effect twice, but its answer is lost. Then one server, or all, lose power.
    const interrupt: Call = async (entry, send) => {
      const id = JSON.stringify({ ...entry, records: undefined })
      const isProbe = entry.type === 'finish' && entry.after === BEYOND_ALL_RECORDS
      if (seen.has(id) || isProbe) return send(entry)
      seen.add(id)
      await send(entry)
      await send(entry)
      const victims = interrupted.push(entry.type) % 3 === 0 ? fresh.servers : [fresh.leader()]
      for (const server of victims) server?.crash()
      for (const server of victims) server?.start()
      throw new Interrupted()
    }
    const client = rootOf(it, fresh)
    for (;;) {
      const failed = await restore(it, fresh, interrupt).catch((error: unknown) => {
        if (!(error instanceof Interrupted)) throw error
      })
      if (failed !== undefined) {
        assert.deepEqual(failed, [])
        break
      }
      await it.until('a leader', () => fresh.leader() !== undefined && fresh.servers.every(({ up }) => up))
      const { done, steps } =
        (await inspectCluster({ client, addresses: fresh.endpoints })).restore ?? assert.fail('it has begun')
      assert.equal(done, interrupted.filter((type) => type === 'step').length)
      if (done === steps) continue
      await assert.rejects(firstBytes(client), /being restored|until its restore is complete/)
      await assert.rejects(restore(it, fresh, plainly, 'tuesday'), /unfinished restore of another backup/)
    }
    const ofSpace = ['begin', 'records', 'finish', 'step']
    assert.deepEqual(interrupted, ['beginCluster', 'records', ...ofSpace.slice(1), ...ofSpace, ...ofSpace])
    await firstBytes(client)
    await assert.rejects(connectClient(worldOf(it), { endpoints: fresh.endpoints }).get('item/0'), {
      code: 'authentication-failed',
    })
    assert.deepEqual(await stateOf(client), await stateOf(old))
    await client.put('later', '')
    await assert.rejects(restore(it, fresh, plainly), /not empty: it was restored before/)
    assert.deepEqual(fresh.problems, [])
    await old.users.disable()
  },
)

clusterTest('a restore never mixes with what clients have written', FAST_LOGINS, async (it) => {
  const { old, fresh } = await prepare(it)
  await assert.rejects(restore(it, it.cluster, plainly), /not empty: the space default has been written to/)
  const nextNumber = await nextUserNumber(old)
  await old.users.disable()
  const client = rootOf(it, fresh)
  // As auto-compaction does in an idle cluster.
  await client.compact(1)
  // Authentication may be enabled first, to keep clients out.
  await enableAuth(client)
  const racing =
    (type: RestoreEntry['type'], race: () => Promise<unknown>): Call =>
    async (entry, send) => {
      if (entry.type === type) await race()
      return send(entry)
    }
  const create = async (): Promise<unknown> => client.spaces.create('stock')
  let created: Promise<unknown> | undefined
  const createOnce = async (): Promise<unknown> => (created ??= create())
  await assert.rejects(restore(it, fresh, racing('beginCluster', createOnce)), /not empty: it has been used/)
  await assert.rejects(restore(it, fresh, plainly), /not empty: it has 1 space/)
  await client.spaces.delete('stock')

  const tooEarly = racing('records', async () => {
    await assert.rejects(client.put('early', '', { timeoutMs: 500 }), { code: 'restoring' })
    await assert.rejects(client.maintenance.restore({ type: 'abandon' }), /only partly restored/)
    throw new Interrupted()
  })
  await assert.rejects(restore(it, fresh, tooEarly), Interrupted)
  let hasRaced = false
  const write = racing('step', async () => {
    if (!hasRaced) await create().then(async () => client.space('stock').put('mine', '1'))
    hasRaced = true
  })
  assert.deepEqual(await restore(it, fresh, write), ['space stock'])
  assert.equal((await client.space('stock').range({ prefix: '' })).count, 1)
  assert.equal(await nextUserNumber(client), nextNumber)
  const step = { type: 'step', backup: EMPTY, step: 0, isFailed: false } as const
  await assert.rejects(client.space('orders').maintenance.restore(step), /no restore of this cluster has begun/)
})

clusterTest(
  'the number of voters and the scaling policy return',
  { servers: 5, server: { ...FAST_LOGINS.server, voterCount: 3 } },
  async (it) => {
    const old = connectClient(worldOf(it), { endpoints: it.cluster.endpoints })
    await it.until('all servers run', () => it.cluster.servers.every(({ running }) => running !== undefined))
    const policy = { min: 3, max: 5, shrinkAfterMs: 86_400_000, targetUtilizationPercent: 70 }
    await old.scaling.setPolicy(policy)
    await save(it, old, ['default'])
    const fresh = createSimCluster(it.simulation, 5, { ...SMALL, ...FAST_LOGINS.server }, [], 6)
    await it.until('the new cluster has a leader', () => fresh.leader() !== undefined)
    const client = rootOf(it, fresh)
    const policies: unknown[] = []
    // A simulated second cluster cannot have servers numbered from 1, which a policy needs.
    const scaling = { ...client.scaling, setPolicy: async (set: unknown) => policies.push(set) }
    await restoreWholeCluster({
      ...(await optionsFor(it, client, fresh)),
      client: { ...client, scaling } as unknown as Client,
      saved: { ...SAVED, others: () => [] },
    })
    assert.deepEqual(policies, [policy])
    while ((await client.memberList()).members.filter(({ isLearner }) => !isLearner).length !== 3)
      await it.simulation.sleep(500)
  },
)

clusterTest(
  'a scaling hook keeps no cluster from being restored, even in the middle of a round',
  FAST_LOGINS,
  async (it) => {
    const { old, fresh } = await prepare(it)
    const client = rootOf(it, fresh)
    const read = async () => Promise.resolve({ prefix: 'S', first: 1, servers: 3, isGrowOnly: false })
    const rounds: boolean[] = []
    await underLock(client, async ({ isGrowOnly }) => Promise.resolve(void rounds.push(isGrowOnly)))(read)
    const stuck = underLock(client, async ({ isGrowOnly }, lost) => {
      rounds.push(isGrowOnly)
      await new Promise((resolve) => lost?.addEventListener('abort', resolve))
    })(read).catch(() => undefined)
    await it.until('the second round runs', () => rounds.length === 2)
    assert.deepEqual(rounds, [false, false])
    await assert.rejects(underLock(client, async () => assert.fail('two hooks run'))(read), /another hook/)
    assert.deepEqual(await restore(it, fresh, plainly), [])
    await stuck
    assert.deepEqual(await stateOf(rootOf(it, fresh)), await stateOf(old))
    await old.users.disable()
  },
)
