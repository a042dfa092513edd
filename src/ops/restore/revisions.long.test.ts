/** Restores strong spaces in simulated clusters. Invariant: every replica ends with the state of the backup. */
import assert from 'node:assert/strict'
import { concatBytes, EMPTY, SkeinError, spaceId, text, utf8 } from '../../platform/base/index.ts'
import { codecs, connectClient, type Client } from '../../client/index.ts'
import { recordToRestore } from '../../replication/replica/index.ts'
import { SMALL, clusterTest, type ClusterTest } from '../../cluster/member/scenario.testkit.ts'
import { clientOf, isolate } from '../../cluster/spaces/available-replicas.testkit.ts'
import type { BackupPair, RestoreEntry, RestoreProgress } from '../../protocol/wire/index.ts'
import type { Output } from '../../cli/output.ts'
import { beginRestore } from './revisions.ts'
import { restoreSpace } from './space.ts'
import { describeBackup, readPairs, type SpaceBackup } from './space-backup.ts'

const worldOf = (it: ClusterTest) => it.simulation.process('operator').world

async function backUp(it: ClusterTest, space: Client, path = 'backup'): Promise<SpaceBackup> {
  const parts: Uint8Array[] = []
  for await (const { bytes } of space.maintenance.snapshot()) parts.push(bytes)
  await new Promise((done) => worldOf(it).disk.replace(path, [concatBytes(parts)], done))
  return describeBackup(worldOf(it), path)
}

type Step = (entry: RestoreEntry, send: (entry: RestoreEntry) => Promise<RestoreProgress>) => Promise<RestoreProgress>
type How = { readonly step?: Step; readonly bumpRevision?: number; readonly client?: Client }

/** Restores into the space `copy`, and resolves with the warnings. `step` wraps each call of the restore. */
async function restore(it: ClusterTest, file: SpaceBackup, how: How = {}): Promise<string> {
  const { step = async (entry, send) => send(entry), bumpRevision = 0, client: real = clientOf(it) } = how
  const space = real.space('copy')
  const maintenance = {
    ...space.maintenance,
    restore: async (entry: RestoreEntry) => step(entry, async (sent) => space.maintenance.restore(sent)),
  }
  const client = { ...real, space: () => ({ ...space, maintenance }) } as unknown as Client
  const warnings: string[] = []
  const output = { json: false, print() {}, progress: (line: string) => void warnings.push(line) } as unknown as Output
  const source = { name: 'copy', file: file.path }
  const options = {
    addresses: it.cluster.endpoints,
    copies: 3,
    settings: [],
    commandLine: String,
    connectAs: () => assert.fail('it needs no other user'),
    bumpRevision,
  }
  const kept = await restoreSpace({ world: worldOf(it), client, output, source, file, ...options })
  if (kept !== undefined) throw new SkeinError(kept.reason)
  return warnings.join('\n')
}

async function createShop(it: ClusterTest): Promise<Client> {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.create('shop')
  return client.space('shop')
}

const STEPS = ['reserve', 'charge', 'ship', 'bill']

async function fillShop(shop: Client): Promise<void> {
  const lease = await shop.grantLease(3_600, { keepAlive: false })
  await shop.grantLease(7_200, { keepAlive: false })
  for (const step of STEPS) await shop.queue('steps', codecs.text).push(step, { id: step })
  for (let i = 0; i < 36; i++) {
    await shop.put(`item/${i % 20}`, `${i}`.padEnd(45_000), i % 4 === 0 ? { lease } : {})
    if (i % 7 === 0) await shop.delete(`item/${(i * 3) % 20}`)
    if (i === 8) await shop.compact((await shop.put(Uint8Array.of(0, 1, 0, 255), 'zero bytes')).revision)
  }
  await shop.delete('item/1')
}

/** Everything that clients can observe, and each replica's checksum over all versions. */
async function stateOf(it: ClusterTest, space: Client, { summary }: SpaceBackup): Promise<unknown> {
  const { kvs, count, header } = await space.range({ prefix: '' })
  const changes: string[] = []
  for await (const change of space.history({ prefix: '' })) changes.push(`${change.kv.modRevision} ${change.timeMs}`)
  const leases: unknown[] = []
  for (const id of await space.leases()) {
    const found = await space.leaseTimeToLive(id, { keys: true })
    leases.push([id, found?.grantedSeconds, found?.keys])
  }
  const hashes: unknown[] = []
  for (const { address } of it.cluster.servers) {
    // A linearizable read makes this replica catch up.
    await connectClient(worldOf(it), { endpoints: [address] })
      .space('copy')
      .get('item/0')
    const { hash, compactRevision } = await space.maintenance.hashKv(address, summary.revision)
    hashes.push([hash, compactRevision])
  }
  return { kvs, count, revision: header?.revision, changes, leases, hashes }
}

class Interrupted extends Error {}

const SERVER = { tuning: { ...SMALL.tuning, keepEntries: 1, maxHeldLogBytes: 65_536 } }

clusterTest('an undo of the time since a restore keeps the last writes of the backup', {}, async (it) => {
  const shop = await createShop(it)
  await it.simulation.sleep(3_000)
  await shop.put('last', 'before the backup')
  const file = await backUp(it, shop)
  await it.simulation.sleep(60_000)
  await restore(it, file)
  const copy = clientOf(it).space('copy')
  await copy.put('mistake', 'after the restore')
  await it.simulation.sleep(2_000)
  assert.equal((await copy.undo({ prefix: '', withinMs: 30_000 })).reverted, 1)
  assert.notEqual(await copy.get('last'), undefined)
})

clusterTest('a restore rebuilds the indexes of the backup and of the empty space', {}, async (it) => {
  const shop = await createShop(it)
  const indexOf = (space: Client, field: string) => space.with({ prefix: 'item/' }).index([field])
  await shop.put('item/1', '{"saved":1,"early":1,"odd":{}}')
  for (const field of ['saved', 'dropped', '[lower]saved']) await indexOf(shop, field).build()
  await indexOf(shop, 'dropped').drop()
  const file = await backUp(it, shop)
  await clientOf(it).spaces.create('copy')
  const copy = clientOf(it).space('copy')
  for (const field of ['early', 'odd']) await indexOf(copy, field).build()
  await restore(it, file)
  await it.simulation.sleep(2_000)
  const states = (await copy.indexes()).map(({ fields, state, entries }) => `${fields.join()} ${state} ${entries}`)
  assert.deepEqual(states, [
    'early ready 1',
    'odd ready 1',
    'saved ready 1',
    'dropped dropped 0',
    '[lower]saved ready 1',
  ])
})

clusterTest('a restored space equals its backup despite faults', { server: SERVER }, async (it) => {
  const { simulation, cluster } = it
  const shop = await createShop(it)
  await fillShop(shop)
  await simulation.sleep(2_000)
  const file = await backUp(it, shop)
  const lagging = cluster.servers[0]
  const sent: RestoreEntry[] = []
  const faults: readonly Step[] = [
    async (entry, send) => {
      // Its log is compacted meanwhile, so it catches up by a snapshot of the unfinished restore.
      lagging?.crash()
      return send(entry)
    },
    async (entry, send) => {
      const response = send(entry)
      await simulation.sleep(1)
      for (const { name } of cluster.servers) simulation.resetConnections('operator', name)
      return response
    },
    async (entry, send) => {
      await send(entry)
      for (const old of sent) await send(old)
      throw new Interrupted()
    },
    async (entry, send) => {
      await simulation.sleep(2_000)
      const before = it.count('snapshot-sent')
      lagging?.start()
      await it.until('a snapshot', () => it.count('snapshot-sent') > before)
      return send(entry)
    },
    async (entry, send) => {
      const response = send(entry)
      await simulation.sleep(1)
      const { leader } = (await clientOf(it).spaces.list()).find(({ name }) => name === 'copy') ?? {}
      const server = cluster.servers.find(({ running }) => running?.memberId === leader)
      server?.crash()
      server?.start()
      return response
    },
    async (entry, send) => {
      await simulation.sleep(2_000)
      for (const server of cluster.servers) server.crash()
      for (const server of cluster.servers) server.start()
      await it.leader()
      return send(entry)
    },
  ]
  const step: Step = async (entry, send) => {
    if (entry.type !== 'records') return send(entry)
    const fault = faults[sent.push(entry) - 1]
    const progress = await (fault === undefined ? send(entry) : fault(entry, send))
    assert.equal(progress.revision, 1, 'nothing is visible before the end')
    return progress
  }
  await assert.rejects(restore(it, file, { step }), Interrupted)
  assert.equal(await restore(it, file, { step }), '')
  assert.ok(sent.length >= faults.length, 'every fault has happened')

  const copy = clientOf(it).space('copy')
  assert.deepEqual(await stateOf(it, copy, file), await stateOf(it, shop, file))
  assert.equal((await copy.put('next', '')).revision, file.summary.revision + 1)
  const order: string[] = []
  const queue = copy.queue('steps', codecs.text)
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) order.push(job.value)
  assert.deepEqual(order, STEPS)
})

clusterTest('a replica that has missed the end of a restore does not reject clients', {}, async (it) => {
  const shop = await createShop(it)
  await shop.put('a', '1')
  const file = await backUp(it, shop)
  const { leader } = await clientOf(it).spaces.reserve('copy')
  await it.until('three replicas', () =>
    it.cluster.servers.every(({ name }) => it.cluster.copyAt(name, 'copy') !== undefined),
  )
  const lagging = it.cluster.servers.findLast(({ running }) => running?.memberId !== leader) ?? assert.fail()
  const heal = isolate(it, lagging.name)
  await it.simulation.sleep(5_000)
  const others = it.cluster.servers.filter((server) => server !== lagging).map(({ name }) => name)
  await restore(it, file, { client: clientOf(it, others) })
  await assert.rejects(clientOf(it, [lagging.name]).space('copy').get('a'), { code: /no-leader|timed-out/ })
  heal()
})

const FAST_LOGINS = { server: { bcryptCost: 4 } }

clusterTest('a space rejects clients from its creation until its users are in place', FAST_LOGINS, async (it) => {
  const shop = await createShop(it)
  await shop.put('secret', '1')
  await shop.users.add('root', 'secret')
  await shop.users.grant('root', 'root')
  await shop.users.enable()
  const asRoot = connectClient(worldOf(it), {
    endpoints: it.cluster.endpoints,
    auth: { username: 'root', password: 'secret' },
  })
  const file = await backUp(it, asRoot.space('shop'))
  const stranger = clientOf(it).space('copy')
  const step: Step = async (entry, send) => {
    await stranger.users.status()
    const soon = { timeoutMs: 300 }
    await assert.rejects(stranger.put('secret', '2', soon), { code: 'restoring' })
    await assert.rejects(stranger.get('secret', soon), { code: 'restoring' })
    await assert.rejects(stranger.users.list(soon), { code: 'restoring' })
    await assert.rejects(stranger.users.enable(soon), { code: 'restoring' })
    await assert.rejects(backUp(it, stranger, 'half'), { code: 'restoring' })
    // The answer to the first attempt is lost.
    await send(entry)
    return send(entry)
  }
  await restore(it, file, { step })
  await assert.rejects(stranger.get('secret'), { code: 'authentication-failed' })
  assert.equal(text((await asRoot.space('copy').get('secret'))?.value ?? EMPTY), '1')
})

clusterTest('leases wait for the end of a restore, and then expire with their keys', {}, async (it) => {
  const shop = await createShop(it)
  await shop.put('held', '', { lease: await shop.grantLease(5, { keepAlive: false }) })
  const file = await backUp(it, shop)
  // This space is open at first, so its leader already keeps time for leases.
  await clientOf(it).spaces.create('copy')
  const copy = clientOf(it).space('copy')
  await copy.get('held')
  const step: Step = async (entry, send) => {
    await it.simulation.sleep(8_000)
    return send(entry)
  }
  await restore(it, file, { step })
  assert.notEqual(await copy.get('held'), undefined)
  await it.simulation.sleep(15_000)
  assert.equal(await copy.get('held'), undefined)
  assert.deepEqual(await copy.leases(), [])
})

clusterTest('a skip compacts the history, also by value, and a used space is never mixed', {}, async (it) => {
  const shop = await createShop(it)
  await shop.put('a', '1')
  await shop.put('a', '2')
  const file = await backUp(it, shop)
  const copy = clientOf(it).space('copy')
  await restore(it, file, { bumpRevision: 1_000 })
  assert.deepEqual(await copy.get('a'), await shop.get('a'))
  await assert.rejects(copy.range({ key: 'a', revision: 3 }), { code: 'compacted' })
  await assert.rejects(restore(it, file), /has 1 key already/)
  await copy.delete('a')
  const revision = (await copy.range({ prefix: '' })).header?.revision ?? 0
  assert.ok(revision > 1_003)

  assert.match(await restore(it, file, { bumpRevision: 5 }), /restored by value, because the space has been used/)
  const restored = await copy.get('a')
  assert.equal(restored?.version, 1)
  assert.ok(restored.createRevision > revision + 1_000)
  await assert.rejects(copy.range({ key: 'a', revision }), { code: 'compacted' })
})

clusterTest('a restore completes the deletion of a tenant, also by value', {}, async (it) => {
  const shop = await createShop(it)
  const notesOf = (space: Client) => space.table<{ text: string }>('notes', { perTenant: true })
  await notesOf(shop)
    .of('a')
    .insertMany(Array.from({ length: 150 }, () => ({ text: 'x'.repeat(17_000) })))
  await notesOf(shop).of('b').insert({ text: 'stays' })
  const deleting = shop.tenant('a').delete()
  while ((await notesOf(shop).of('a').first()) !== undefined);
  const file = await backUp(it, shop)
  await deleting
  const copy = clientOf(it).space('copy')
  const leftovers = async (): Promise<number> => (await copy.range({ prefix: '~a/~', countOnly: true })).count
  for (const isByValue of [false, true]) {
    assert.equal(/restored by value/.test(await restore(it, file)), isByValue)
    assert.equal((await leftovers()) === 0, isByValue)
    await it.simulation.sleep(10_000)
    assert.deepEqual([await leftovers(), await notesOf(copy).of('b').count()], [0, 1])
    await copy.dropTable('notes')
    for (const tenant of ['a', 'b']) await copy.tenant(tenant).reopen()
  }
})

clusterTest('a restore refuses a large space without counting its keys', {}, async (it) => {
  const file = await backUp(it, await createShop(it))
  await clientOf(it).spaces.create('copy')
  const copy = clientOf(it).space('copy')
  await Promise.all(Array.from({ length: 1_001 }, async (_, n) => copy.put(`k${n}`, '')))
  await assert.rejects(restore(it, file), /has more than 1000 keys already/)
})

clusterTest('malformed records, gaps and other backups are rejected without effect', {}, async (it) => {
  const shop = await createShop(it)
  const lease = await shop.grantLease(600, { keepAlive: false })
  await shop.put('a', '1')
  await shop.put('a', '2', { lease })
  await shop.users.add('ann')
  // Until the writes have a timestamp, the original and a restored space date them differently.
  await it.simulation.sleep(3_000)
  const file = await backUp(it, shop)
  const records: BackupPair[] = []
  await readPairs(worldOf(it), file.path, (pairs) => {
    records.push(...pairs.flatMap((pair) => recordToRestore(spaceId(file.summary.space), pair) ?? []))
  })
  await clientOf(it).spaces.reserve('copy')
  const copy = clientOf(it).space('copy')
  await beginRestore(copy, file)
  const backup = file.summary.sha256
  const send = async (sent: readonly BackupPair[], after: Uint8Array = EMPTY): Promise<unknown> =>
    copy.maintenance.restore({ type: 'records', backup, after, records: sent })
  const damaged = { code: 'backup-damaged' }
  for (const [at, { key, value }] of records.entries()) {
    await assert.rejects(send(records.with(at, { key: concatBytes([key, utf8('x')]), value })), damaged)
    if (value.length > 1) await assert.rejects(send(records.with(at, { key, value: value.subarray(0, 1) })), damaged)
  }
  await assert.rejects(send(records.toReversed()), damaged)
  // The replica's own position in the log.
  await assert.rejects(send([{ key: Uint8Array.of(2, 0), value: EMPTY }]), damaged)
  await assert.rejects(send(records.slice(1), records[0]?.key), /lacks earlier records/)
  await assert.rejects(
    copy.maintenance.restore({ type: 'begin', backup: utf8('other'), revision: 9 }),
    /another backup/,
  )
  await assert.rejects(copy.maintenance.restore({ type: 'reserve' }), { code: 'invalid-request' })
  assert.equal((await beginRestore(clientOf(it), file)).phase, 'in-use', 'default is never closed')

  assert.deepEqual((await beginRestore(copy, file)).last, EMPTY)
  await restore(it, file)
  assert.deepEqual(await stateOf(it, copy, file), await stateOf(it, shop, file))
})
