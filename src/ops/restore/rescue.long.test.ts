/** Rescues a simulated cluster that has lost its quorum. Invariant: each part is back, or the restore stays unfinished. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectClient, type Client } from '../../client/index.ts'
import { backUp, BackupDirectory, createSimCluster, createSimulation, openRestore } from '../../lab/index.ts'
import type { SimCluster, SimServer, Simulation } from '../../lab/index.ts'
import { MAX_SUPPORTED_LEVEL, utf8 } from '../../platform/base/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { describeMissingPart, MISSING_PARTS_KEY } from '../../protocol/wire/index.ts'
import { rescueSource, saveCluster, withSurvivors, type BackupContext, type SaveReport } from '../backup/index.ts'
import { examineUnfinishedCommands } from '../doctor/unfinished-commands.ts'
import { abandonRestore, inspectCluster, previewMissing, readAwaitedParts } from './index.ts'
import { restoreMissing, restoreWholeCluster } from './index.ts'

const ROOT = { username: 'root', password: 'secret' }
const FILES = { inlineBytes: 1_024, chunkBytes: 16_384, blockBytes: 1_024, packFromBytes: 0, packBytes: 2_000 }
const LARGE = 'large '.repeat(5_000)

type Stage = Parameters<typeof backUp>[0] & { readonly simulation: Simulation; readonly cluster: SimCluster }
type Saved = SaveReport & { readonly context: BackupContext }

async function start(simulation: Simulation, servers: number, first: number): Promise<Stage> {
  const cluster = createSimCluster(simulation, servers, { bcryptCost: 4, tuning: { files: FILES } }, [], first)
  while (cluster.leader()?.running?.status().level !== MAX_SUPPORTED_LEVEL) await simulation.sleep(100)
  const { world } = simulation.process('operator')
  const options = { endpoints: cluster.endpoints, auth: ROOT, timeoutMs: 10_000 }
  return { simulation, cluster, world, options, client: connectClient(world, options) }
}

function rescueTest(name: string, servers: number, body: (old: Stage, ...servers: SimServer[]) => Promise<void>): void {
  test(name, async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const run = async (): Promise<void> => {
      const old = await start(simulation, servers, 1)
      await body(old, ...old.cluster.servers)
    }
    await simulation.runAsync(run, { untilMs: 900_000 })
  })
}

async function rescue({ simulation, world, options }: Stage): Promise<Saved> {
  // A login needs a quorum until the survivor has noticed that there is none.
  await simulation.sleep(3_000)
  const context = new BackupDirectory().open('operator', { world })
  const read = { checksums: world, serializable: true, format: 'skein', servers: async () => [], warn() {} } as const
  const report = await withSurvivors(world, options, async (survivors) =>
    saveCluster(context, { ...(await rescueSource(survivors, read)), owner: 'test' }),
  )
  return { ...report, context }
}

async function nightly(old: Stage): Promise<Saved> {
  const context = new BackupDirectory().open('operator', old)
  return { ...(await backUp(old, context)), context }
}

async function restoreInto(fresh: Stage, { context, name }: Saved): Promise<Stage> {
  const restore = await openRestore(fresh, context, name)
  const status = await inspectCluster(restore)
  await restoreWholeCluster({ ...restore, status, snapshot: name, hasCredentials: true, onStep() {}, onObjects() {} })
  return fresh
}

async function replace({ simulation, cluster }: Stage, saved: Saved): Promise<Stage> {
  for (const server of cluster.servers) if (server.up) server.crash()
  return restoreInto(await start(simulation, 1, 11), saved)
}

/** Also checks that the dry run predicts whether something stays missing. */
async function fill(fresh: Stage, { context, name }: Saved): Promise<void> {
  const restore = await openRestore(fresh, context, name)
  const awaited = (await readAwaitedParts(fresh.client)) ?? assert.fail()
  const filling = { awaited, names: restore.saved.others(() => {}), isAll: true, replaces: false }
  const { lacksSpaces } = await previewMissing(restore, filling)
  assert.equal((await restoreMissing(restore, filling)).missing.length > 0, lacksSpaces)
}

async function assertMissing({ client, cluster }: Stage, expected: readonly string[]): Promise<void> {
  assert.deepEqual((await readAwaitedParts(client))?.parts.map(describeMissingPart) ?? [], expected)
  const { done, steps } = (await client.status(cluster.endpoints[0] ?? '')).restore ?? assert.fail()
  assert.equal(done < steps, expected.length > 0, 'what awaitRestore waits for')
  assert.equal((await client.get(MISSING_PARTS_KEY)) !== undefined, expected.length > 0)
  const findings = await examineUnfinishedCommands(
    client,
    await client.spaces.list(),
    { line: (words) => words },
    () => () => undefined,
  )
  assert.deepEqual(
    findings.flatMap(({ evidence }) => evidence),
    expected.map((part) => `missing: ${part}`),
  )
}

/** Moves the only replica of a space or shard. */
async function place({ client, simulation }: Stage, name: string, server: SimServer): Promise<void> {
  const to = server.running?.memberId ?? assert.fail()
  const holders = async (): Promise<readonly bigint[]> =>
    (await client.spaces.list()).find((space) => space.name === name)?.replicas.map(({ memberId }) => memberId) ?? []
  const [from = to] = await holders()
  if (from !== to) await client.spaces.move(name, from, to)
  while ((await holders()).some((id) => id !== to)) await simulation.sleep(200)
}

const usersOf = (client: Client) => client.space('users', { kind: 'sharded' })
const firstShardOf = async (client: Client): Promise<string> =>
  (await client.spaces.list()).find(({ shard }) => shard !== undefined && !shard.from?.length)?.name ?? assert.fail()
const entriesOf = async (client: Client): Promise<readonly string[]> =>
  (await usersOf(client).scan().all()).map(({ key, value }) => `${key}=${value}`)
const photo = async (client: Client, key: string): Promise<string | undefined> =>
  (await client.bucket('photos').get(key))?.text()

rescueTest('a restarted survivor gives up every kind of space, its objects and permissions', 2, async (old, S1, S2) => {
  const { client, simulation } = old
  await client.users.add(ROOT.username, ROOT.password)
  await client.users.grant('root', 'root')
  await client.users.add('ann', 'password')
  await client.users.add('bob', 'password')
  await client.users.enable()
  await client.spaces.create('orders')
  await client.space('orders').put('order', 'paid')
  await client.spaces.create('carts', { kind: 'available' })
  await client.space('carts', { kind: 'available' }).counter('items').add(3)
  await client.spaces.createSharded('users', { splits: ['m/'] })
  for (const name of ['carts', 'users']) await client.spaces.allow(name, 'ann', 'read')
  for (const key of ['ann/name', 'zoe/name']) await usersOf(client).put(key, 'saved')
  const firstShard = await firstShardOf(client)
  await client.buckets.create('photos')
  const objects = Object.entries({ large: LARGE, inline: 'tiny', a: 'a'.repeat(1_000), b: 'b'.repeat(1_000) })
  for (const [key, content] of objects) await client.bucket('photos').put(key, content)
  while (old.cluster.packCounts.pointers === 0) await simulation.sleep(200)
  assert.equal((await rescue(old)).manifest.staleSpaces, undefined, 'with a quorum nothing is torn')
  await simulation.sleep(2_000)
  S2.crash()
  S1.stop()
  await simulation.sleep(10_000)
  S1.start()
  await simulation.sleep(5_000)

  const asAnn = { ...old.options, auth: { username: 'ann', password: 'password' } }
  await withSurvivors(old.world, asAnn, async ([survivor]) => {
    const blob = { group: 0, id: '0'.repeat(32), from: 0, to: 1 }
    await assert.rejects(survivor.objects.readBlob(blob), { code: 'permission-denied' })
    await assert.rejects(survivor.client.spaces.users('carts', { serializable: true }), { code: 'permission-denied' })
  })
  const listAs = async (username: string): Promise<unknown> =>
    withSurvivors(old.world, { ...old.options, auth: { username, password: 'password' } }, async ([survivor]) =>
      survivor.client.space(firstShard).indexes({ shardKeys: { key: utf8('a'), rangeEnd: utf8('b') } }),
    )
  assert.deepEqual(await listAs('ann'), [])
  await assert.rejects(listAs('bob'), /bob may not read the space users/)
  const saved = await rescue(old)
  assert.deepEqual(
    saved.manifest.staleSpaces?.map(({ name, isTorn }) => [name, isTorn]),
    [['users', true]],
  )
  const fresh = await replace(old, saved)
  await assertMissing(fresh, [])
  assert.ok(await fresh.client.space('orders').get('order'))
  assert.equal(await fresh.client.space('carts', { kind: 'available' }).counter('items').get(), 3)
  assert.deepEqual(await entriesOf(fresh.client), ['ann/name=saved', 'zoe/name=saved'])
  for (const [key, content] of objects) assert.equal(await photo(fresh.client, key), content)
  for (const name of ['carts', 'users']) assert.equal((await fresh.client.spaces.users(name))[0]?.name, 'ann')
})

rescueTest('a rescue holds the index definitions of the shards that own their keys', 2, async (old, _S1, S2) => {
  const { client, simulation } = old
  await client.spaces.createSharded('users', { splits: ['f/'] })
  const byAge = (prefix: string) =>
    usersOf(client).with<{ age: number }>({ prefix, perPartition: false }).index(['age'])
  for (const key of ['ann/1', 'max/1', 'zoe/1']) await usersOf(client).put(key, '{"age":7}')
  for (const prefix of ['max/', 'zoe/']) await byAge(prefix).drop()
  await client.spaces.split('users', 't/')
  while ((await client.spaces.list()).some(({ shard }) => shard?.parent !== undefined)) await simulation.sleep(100)
  // The parent still remembers this one as dropped.
  await byAge('zoe/').build()
  await byAge('').build()
  await simulation.sleep(2_000)
  S2.crash()

  const fresh = await replace(old, await rescue(old))
  const listed = await usersOf(fresh.client).indexes()
  assert.deepEqual(listed.map(({ prefix, state, entries }) => `${prefix} ${state} ${entries}`).toSorted(), [
    ' ready 3',
    'max/ dropped 0',
    'zoe/ ready 1',
  ])
})

rescueTest('the restore waits for what no survivor had, and takes only that from a backup', 2, async (old, S1, S2) => {
  const { client, simulation } = old
  for (const name of ['lost', 'dropped']) await client.spaces.create(name, { replicas: 1 })
  await client.space('lost').put('key', 'nightly')
  const shards = await client.spaces.createSharded('users', { splits: ['m/', 't/'], replicas: 1 })
  for (const key of ['ann/a', 'bob/a', 'max/a', 'zoe/a']) await usersOf(client).put(key, 'nightly')
  await client.buckets.create('photos')
  await client.bucket('photos').put('lost', LARGE)
  await client.bucket('photos').put('deleted', 'tiny')
  const older = await nightly(old)
  await client.spaces.delete('dropped')
  await client.bucket('photos').delete('deleted')
  await usersOf(client).delete('bob/a')
  await usersOf(client).put('zoe/a', 'later')
  await place(old, 'lost', S2)
  for (const [index, { name }] of shards.entries()) await place(old, name, index === 1 ? S2 : S1)
  await simulation.sleep(500)
  S2.crash()
  for (const { path } of S1.process.disk.files())
    if (path.includes('/files/')) await simulation.call((done) => S1.process.world.disk.remove(path, done))

  const saved = await rescue(old)
  const fresh = await replace(old, saved)
  const missing = ['the space lost', 'the keys of users from "m/" to "t/"', 'the object "photos/lost"']
  await assertMissing(fresh, missing)
  await assertMissing(await restoreInto(fresh, saved), missing)
  await fill(fresh, saved)
  await assertMissing(fresh, missing)
  await fill(fresh, older)
  await assertMissing(fresh, [])
  assert.ok(await fresh.client.space('lost').get('key'))
  assert.deepEqual(await entriesOf(fresh.client), ['ann/a=nightly', 'max/a=nightly', 'zoe/a=later'])
  assert.deepEqual([await photo(fresh.client, 'lost'), await photo(fresh.client, 'deleted')], [LARGE, undefined])
  assert.ok((await fresh.client.spaces.list()).every(({ name }) => name !== 'dropped'))
})

rescueTest('a missing space that a client has filled stays missing until it is abandoned', 2, async (old, _S1, S2) => {
  const [shard] = await old.client.spaces.createSharded('users', { replicas: 1 })
  await usersOf(old.client).put('ann/a', 'nightly')
  const older = await nightly(old)
  await place(old, shard?.name ?? '', S2)
  await old.simulation.sleep(500)
  S2.crash()
  const fresh = await replace(old, await rescue(old))
  await fresh.client.spaces.createSharded('users')
  await usersOf(fresh.client).put('zoe/a', 'too early')
  await fill(fresh, older)
  await assertMissing(fresh, ['the space users'])
  await abandonRestore(fresh.client)
  await assertMissing(fresh, [])
})

rescueTest('each part comes from the survivor that has its newest state', 3, async (old, S1, S2, S3) => {
  const { simulation, world, options } = old
  const client = connectClient(world, { ...options, endpoints: [S2.address] })
  await client.spaces.create('orders')
  await client.spaces.createSharded('users')
  await client.buckets.create('photos')
  await simulation.sleep(2_000)
  for (const { name } of [S2, S3]) simulation.partition(S1.name, name)
  await simulation.sleep(10_000)
  for (const space of [client, client.space('orders'), usersOf(client)]) await space.put('ann/a', 'later')
  await client.bucket('photos').put('large', LARGE)
  S3.crash()
  const { client: fresh } = await replace(old, await rescue(old))
  for (const space of [fresh, fresh.space('orders'), usersOf(fresh)]) assert.ok(await space.get('ann/a'))
  assert.equal(await photo(fresh, 'large'), LARGE)
})

rescueTest('a rescue keeps an index dropped if the drop has reached only one shard', 2, async (old, _S1, S2) => {
  const { client, simulation } = old
  await client.spaces.createSharded('users', { splits: ['m/'] })
  await usersOf(client).with<{ age: number }>({ perPartition: false }).index(['age']).build()
  const firstShard = await firstShardOf(client)
  await client.space(firstShard).with<{ age: number }>({}).index(['age']).drop()
  await simulation.sleep(2_000)
  S2.crash()
  const fresh = await replace(old, await rescue(old))
  assert.deepEqual(
    (await usersOf(fresh.client).indexes()).map(({ state }) => state),
    ['dropped'],
  )
})

rescueTest('a rescue holds the keys that a parent has handed over, and their indexes', 2, async (old, S1, S2) => {
  const { client, simulation, world } = old
  await client.spaces.createSharded('users')
  for (const key of ['ann/1', 'zoe/1']) await usersOf(client).put(key, '{"age":7}')
  await usersOf(client).with<{ age: number }>({ prefix: 'zoe/', perPartition: false }).index(['age']).build()
  const parent = await firstShardOf(client)
  const local = connectClient(world, { endpoints: [S1.address] }).space(parent)
  const isKept = async (): Promise<boolean> =>
    local.range({ key: 'zoe/1', serializable: true }).then(Boolean, () => false)
  await simulation.sleep(1_000)
  assert.ok(await isKept())
  client.spaces.split('users', 'm/').catch(() => {})
  while (await isKept()) await simulation.sleep(1)
  S2.crash()
  const fresh = await replace(old, await rescue(old))
  await assertMissing(fresh, [])
  assert.deepEqual(await entriesOf(fresh.client), ['ann/1={"age":7}', 'zoe/1={"age":7}'])
  const listed = await usersOf(fresh.client).indexes()
  assert.deepEqual(
    listed.map(({ prefix, entries }) => `${prefix} ${entries}`),
    ['zoe/ 1'],
  )
})

rescueTest('a shard that was being split is rescued whole', 2, async (old, S1, S2) => {
  const { client, simulation, world } = old
  await client.spaces.createSharded('users')
  for (const key of ['ann/a', 'zoe/a']) await usersOf(client).put(key, 'saved')
  await simulation.sleep(1_000)
  client.spaces.split('users', 'm/').catch(() => {})
  const local = connectClient(world, { endpoints: [S1.address] })
  while ((await local.spaces.list({ serializable: true })).every(({ shard }) => shard?.parent === undefined))
    await simulation.sleep(1)
  S2.crash()
  const fresh = await replace(old, await rescue(old))
  await assertMissing(fresh, [])
  assert.deepEqual(await entriesOf(fresh.client), ['ann/a=saved', 'zoe/a=saved'])
})
