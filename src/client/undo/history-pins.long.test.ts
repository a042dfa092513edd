/** An undo keeps the history that it reads, and checks the quota before it writes. */
import assert from 'node:assert/strict'
import { utf8, type SkeinError } from '../../platform/base/index.ts'
import { PIN_TTL_SECONDS, pinLeaseId } from '../../protocol/wire/index.ts'
import { connectClient, type Client } from '../index.ts'
import { clusterTest, type Scene } from '../simulated.testkit.ts'

const QUOTA = { quotaBytes: 8_000_000 }
const VALUE = 'x'.repeat(100_000)

/** Writes and deletes keys, and resolves with the revision in between. */
async function lose(client: Client, count: number): Promise<number> {
  let revision = 0
  for (let i = 0; i < count; i++) ({ revision } = await client.put(`lost/${i}`, VALUE))
  await client.deleteRange({ prefix: 'lost/' })
  return revision
}

const countAt = async (client: Client, revision = 0): Promise<number> =>
  (await client.range({ prefix: 'lost/', countOnly: true, revision })).count

/** Starts an undo, and stops it after its first transaction. */
async function interrupt(client: Client, revision: number): Promise<void> {
  const controller = new AbortController()
  const options = { prefix: 'lost/', revision, signal: controller.signal, onKey: () => controller.abort() }
  await assert.rejects(client.undo(options), { hint: /stays pinned for 6 to 10 minutes/ })
}

clusterTest(
  'an undo that fills most of the quota does not compact what it reads',
  async ({ clients: [client], simulation }) => {
    // History from before the target, which has to make room.
    for (let i = 0; i < 15; i++) await client.put('other', VALUE)
    const revision = await lose(client, 34)
    assert.equal((await client.undo({ prefix: 'lost/', revision })).reverted, 34)
    assert.deepEqual(await client.leases(), [], 'the pin is released')
    await simulation.sleep(10_000)
    await assert.rejects(countAt(client, revision), { code: 'compacted' })
    assert.equal(await countAt(client), 34)
  },
  QUOTA,
)

clusterTest(
  'an undo that cannot fit the quota writes nothing, and says what it needs',
  async ({ clients: [client], simulation }) => {
    const revision = await lose(client, 45)
    for (const dryRun of [true, false])
      await assert.rejects(client.undo({ prefix: 'lost/', revision, dryRun }), (error: SkeinError) => {
        assert.match(error.message, /^nothing was reverted: .* needs 9\d{6}, but the quota is 8000000/)
        return error.code === 'quota-exceeded'
      })
    await simulation.sleep(120_000)
    assert.deepEqual([await countAt(client), await countAt(client, revision)], [0, 45])
    assert.deepEqual(await client.maintenance.alarms(), [])
  },
  QUOTA,
)

clusterTest(
  'the pin of an interrupted undo withstands another writer and a restart, is named, and expires',
  async ({ clients: [client, writer], simulation, cluster }) => {
    const revision = await lose(client, 25)
    await interrupt(client, revision)
    cluster.servers[0]?.crash({ silent: false })
    cluster.servers[0]?.start()
    await simulation.sleep(3_000)
    const fill = async (): Promise<void> => {
      for (let i = 0; i < 100; i++) await writer.put('other', VALUE)
    }
    await assert.rejects(fill(), { code: 'quota-exceeded', message: /an undo pins the history from revision 26/ })
    await simulation.sleep((PIN_TTL_SECONDS - 30) * 1_000)
    assert.equal(await countAt(writer, revision), 25)
    await simulation.sleep(60_000)
    await fill()
  },
  QUOTA,
)

clusterTest(
  'retention waits for a pin, which the run that completes releases',
  async ({ clients: [client, other], simulation }) => {
    const revision = await lose(client, 15)
    await interrupt(client, revision)
    await other.undo({ prefix: 'lost/', revision, dryRun: true })
    await simulation.sleep(30_000)
    await other.undo({ prefix: 'lost/', revision })
    assert.equal(await countAt(other), 15)
    await simulation.sleep(3_000)
    await assert.rejects(countAt(other, revision), { code: 'compacted' })
  },
  { autoCompaction: { mode: 'periodic', retentionMs: 5_000 } },
)

clusterTest('an explicit compaction overrides a pin', async ({ clients: [client] }) => {
  const revision = await lose(client, 15)
  await interrupt(client, revision)
  await client.compact(revision + 1)
  await assert.rejects(client.undo({ prefix: 'lost/', revision }), { code: 'compacted' })
})

/** Enables authentication. The user `owner` may write all keys without being root, and `tenant` only `lost/`. */
async function withUsers(
  { clients: [root], simulation, cluster }: Scene,
  run: (users: { owner: Client; tenant: Client; warnings: readonly string[] }) => Promise<void>,
): Promise<void> {
  await root.users.add('root', 'secret')
  await root.users.grant('root', 'root')
  for (const [name, prefix] of Object.entries({ owner: '', tenant: 'lost/' })) {
    await root.users.add(name, 'secret')
    await root.users.roles.add(name)
    await root.users.roles.allow(name, 'read', { prefix: '' })
    await root.users.roles.allow(name, 'readwrite', { prefix })
    await root.users.grant(name, name)
  }
  await root.users.enable()
  const warnings: string[] = []
  const warn = (code: string, message: string): void => void warnings.push(`${code}: ${message}`)
  const connect = (username: string): Client =>
    connectClient(
      { ...simulation.process(username).world, warn },
      { endpoints: cluster.endpoints, auth: { username, password: 'secret' } },
    )
  const [owner, tenant] = [connect('owner'), connect('tenant')]
  await run({ owner, tenant, warnings })
  for (const client of [owner, tenant]) client.close()
}

clusterTest('only a user who may write all keys can grant, renew or revoke a pin', async (scene) => {
  const revision = await lose(scene.clients[0], 15)
  await withUsers(scene, async ({ owner, tenant, warnings }) => {
    await interrupt(owner, revision)
    const [pin = assert.fail('no pin')] = await tenant.leases()
    const denied = { code: 'permission-denied' }
    await assert.rejects(tenant.grantLease(60, { id: pinLeaseId(1) }), denied)
    await assert.rejects(tenant.renewLease(pin), denied)
    await assert.rejects(tenant.revokeLease(pin), denied)
    await (await tenant.grantLease(60)).revoke()
    assert.deepEqual(await owner.leases(), [pin])
    const { isPinned } = await owner.undo({ prefix: 'lost/', revision })
    assert.deepEqual([isPinned, warnings, await owner.leases()], [true, [], []])
  })
})

clusterTest('a queue’s take grants no lease with the id of a pin', async (scene) => {
  await withUsers(scene, async ({ tenant }) => {
    const takeWith = async (lease: bigint): Promise<unknown> => {
      const take = { queue: utf8('lost/queue'), lease, mark: 'worker', most: 0, spare: 0, ttl: 60 }
      return tenant.txn({ compare: [], success: [{ type: 'take', take }], failure: [] })
    }
    await assert.rejects(takeWith(pinLeaseId(1)), { code: 'invalid-request', message: /history pins/ })
    await takeWith(7n)
    assert.deepEqual(await tenant.leases(), [7n])
  })
})

clusterTest('an undo that is refused its pin warns, and reverts the keys', async (scene) => {
  const revision = await lose(scene.clients[0], 2)
  await withUsers(scene, async ({ tenant, warnings }) => {
    const onKey = (): void => assert.match(warnings.join(), /^history-not-pinned: undo cannot pin revision 3, /)
    const { isPinned, reverted } = await tenant.undo({ prefix: 'lost/', revision, onKey })
    assert.deepEqual([isPinned, reverted, warnings.length], [false, 2, 1])
  })
})

clusterTest(
  'an undo without a pin writes nothing if that could compact what it has yet to read',
  async (scene) => {
    const revision = await lose(scene.clients[0], 85)
    await withUsers(scene, async ({ owner, tenant }) => {
      const refusal = { code: 'permission-denied', message: /^nothing was reverted: the history is not pinned/ }
      for (const dryRun of [true, false])
        await assert.rejects(tenant.undo({ prefix: 'lost/', revision, dryRun }), refusal)
      assert.equal(await countAt(tenant), 0)
      assert.equal((await owner.undo({ prefix: 'lost/', revision })).reverted, 85)
    })
  },
  { quotaBytes: 22_000_000 },
)

clusterTest(
  'a lease that only has the id of a pin counts against the quota',
  async ({ clients: [client] }) =>
    assert.rejects(client.grantLease(60, { id: pinLeaseId(1) }), { code: 'quota-exceeded' }),
  { quotaBytes: 1 },
)
