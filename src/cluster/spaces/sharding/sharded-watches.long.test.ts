/** Watches, users and quotas of sharded spaces, in a simulated cluster. */
import assert from 'node:assert/strict'
import { connectClient, type Client, type ShardedSpace } from '../../../client/index.ts'
import { createSimCluster } from '../../../lab/index.ts'
import { clientOf } from '../available-replicas.testkit.ts'
import { clusterTest, type ClusterTest } from '../../member/scenario.testkit.ts'

const FOUR = { servers: 4 } as const

type Seen = { readonly type: string; readonly key: string; readonly value: string | undefined }

/** Reads `count` events and closes the watch. */
async function take(watch: ReturnType<ShardedSpace['watch']>, count: number): Promise<readonly Seen[]> {
  const seen: Seen[] = []
  for await (const { events } of watch) {
    for (const { type, entry } of events)
      seen.push({ type, key: entry.key, value: type === 'put' ? entry.value : undefined })
    if (seen.length >= count) return seen
  }
  return seen
}

const inFolder = (seen: readonly Seen[], folder: string): readonly string[] =>
  seen.filter(({ key }) => key.startsWith(folder)).map(({ key, value }) => `${key}=${value}`)

clusterTest('a watch delivers the changes of all shards, and resumes from its token', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.createSharded('users', { splits: ['m/'] })
  const users = client.space('users', { kind: 'sharded' })
  await users.put('a/0', 'before')
  const watch = users.watch()
  await watch.started
  for (const key of ['a/1', 'z/1', 'a/2', 'z/2']) await users.put(key, key)
  await users.delete('a/1')
  const first = await take(watch, 5)
  assert.deepEqual(inFolder(first, 'a/'), ['a/1=a/1', 'a/2=a/2', 'a/1=undefined'])
  assert.deepEqual(inFolder(first, 'z/'), ['z/1=z/1', 'z/2=z/2'])

  // Resuming misses and duplicates nothing.
  const { token = '' } = watch
  for (const key of ['z/3', 'a/3']) await users.put(key, key)
  it.cluster.servers[0]?.crash()
  const second = await take(users.watch({ after: token }), 2)
  assert.deepEqual(second.map(({ key }) => key).toSorted(), ['a/3', 'z/3'])

  const one = users.watch({ prefix: 'z/' })
  await one.started
  await users.put('a/4', '4')
  await users.put('z/4', '4')
  assert.deepEqual(
    (await take(one, 1)).map(({ key }) => key),
    ['z/4'],
  )
  await assert.rejects(take(users.watch({ after: 'of nobody' }), 1), { code: 'invalid-request' })
  await assert.rejects(take(users.watch({ after: ',3e7:5:' }), 1), { code: 'wrong-cluster' })
})

clusterTest('a watch finds the shards of a deleted and recreated space', FOUR, async (it) => {
  await it.leader()
  // With a single endpoint, nothing else refreshes the client's shard map.
  const client = clientOf(it, ['S1'])
  await client.spaces.createSharded('users', { splits: ['m/'] })
  const users = client.space('users', { kind: 'sharded' })
  const first = users.watch()
  await first.started
  const ended = assert.rejects(take(first, 1), { code: 'space-unknown' })
  await client.spaces.delete('users')
  await ended
  await client.spaces.createSharded('users')
  const second = users.watch()
  await second.started
  await users.put('a/1', '1')
  assert.deepEqual(inFolder(await take(second, 1), 'a/'), ['a/1=1'])
})

clusterTest('a resume token is invalid in another cluster with the same shard names', { servers: 1 }, async (it) => {
  await it.leader()
  const other = createSimCluster(it.simulation, 1, {}, [], 9)
  await it.until('the other cluster leads itself', () => other.leader() !== undefined)
  const theirs = connectClient(it.simulation.process('operator').world, { endpoints: other.endpoints })
  const names: (string | undefined)[] = []
  for (const client of [clientOf(it), theirs]) names.push((await client.spaces.createSharded('users'))[0]?.name)
  assert.equal(names[0], names[1])
  const watch = clientOf(it).space('users', { kind: 'sharded' }).watch()
  await watch.started
  const { token = '' } = watch
  watch.close()
  const restored = theirs.space('users', { kind: 'sharded' })
  await assert.rejects(take(restored.watch({ after: token }), 1), { code: 'wrong-cluster' })
  theirs.close()
})

function clientAs({ simulation, cluster }: ClusterTest, username: string): Client {
  return connectClient(simulation.process(username).world, {
    endpoints: cluster.servers.map(({ address }) => address),
    auth: { username, password: 'secret' },
  })
}

clusterTest('users of `default` have the permissions that root grants on a sharded space', FOUR, async (it) => {
  await it.leader()
  const open = clientOf(it)
  const [part] = await open.spaces.createSharded('users', { splits: ['m/'] })
  await open.space('users', { kind: 'sharded' }).put('a', '1')
  for (const name of ['root', 'ann', 'bob', 'eve']) await open.users.add(name, 'secret')
  await open.users.grant('root', 'root')
  await open.users.enable()
  const root = clientAs(it, 'root')
  await root.spaces.allow('users', 'ann', 'readwrite')
  await root.spaces.allow('users', 'bob', 'read')
  const [ann, bob, eve] = ['ann', 'bob', 'eve'].map((name) => clientAs(it, name).space('users', { kind: 'sharded' }))
  assert.ok(ann && bob && eve)
  for (const key of ['a', 'z']) await ann.put(key, '2')
  assert.equal(await ann.update('z', (value) => `${value}3`).then(({ value }) => value), '23')
  assert.deepEqual(
    (await bob.scan().all()).map(({ key, value }) => [key, value]),
    [
      ['a', '2'],
      ['z', '23'],
    ],
  )
  await assert.rejects(bob.put('a', '3'), { code: 'permission-denied' })
  await assert.rejects(eve.get('a'), { code: 'permission-denied' })
  await assert.rejects(open.space('users', { kind: 'sharded' }).get('a'))

  // Only root may run maintenance on a single shard.
  const [byRoot, byAnn] = ['root', 'ann'].map((name) => clientAs(it, name).space(part?.name ?? '').maintenance)
  assert.ok(byRoot && byAnn)
  assert.deepEqual(await byRoot.disarm(), [])
  await assert.rejects(byAnn.disarm(), { code: 'permission-denied' })

  // A watch is cancelled when its user loses read permission.
  const watch = bob.watch()
  await watch.started
  await ann.put('a', '4')
  const ended = assert.rejects(take(watch, 100), { code: 'permission-denied' })
  await root.spaces.disallow('users', 'bob')
  await ann.put('a', '5')
  await ended
  // Disable auth for the harness's final check.
  await root.users.disable()
})

/** Retries a write until the shard has space for it. */
async function untilTaken({ simulation }: ClusterTest, write: () => Promise<unknown>): Promise<void> {
  const endMs = simulation.nowMs + 60_000
  for (;;) {
    const isTaken = await write().then(
      () => true,
      () => false,
    )
    if (isTaken) return
    assert.ok(simulation.nowMs < endMs, 'the part takes writes again')
    await simulation.sleep(1_000)
  }
}

clusterTest(
  'a full shard rejects writes while the others continue',
  { ...FOUR, server: { quotaBytes: 400_000 } },
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    await client.spaces.createSharded('users', { splits: ['m/'] })
    const users = client.space('users', { kind: 'sharded' })
    const value = 'x'.repeat(20_000)
    const fill = async (): Promise<void> => {
      for (let n = 0; n < 100; n++) await users.put(`a/${n}`, value)
    }
    await assert.rejects(fill(), { code: 'folder-full' })
    await users.put('z/1', value)
    assert.ok((await users.deleteRange({ prefix: 'a/' })) > 5)
    await untilTaken(it, async () => users.put('a/1', value))
  },
)

clusterTest(
  'a shard full of history accepts writes again after root compacts it',
  { ...FOUR, server: { quotaBytes: 400_000, autoCompaction: { mode: 'periodic', retentionMs: 0 } } },
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    const [first] = await client.spaces.createSharded('users')
    const users = client.space('users', { kind: 'sharded' })
    const write = async (): Promise<number> => (await users.put('a', 'x'.repeat(20_000))).revision
    let revision = 0
    const fill = async (): Promise<void> => {
      for (let n = 0; n < 100; n++) revision = await write()
    }
    await assert.rejects(fill(), { code: 'part-full' })
    await it.simulation.sleep(60_000)
    await assert.rejects(write(), { code: 'part-full' })
    await client.space(first?.name ?? '').compact(revision)
    await untilTaken(it, write)
  },
)
