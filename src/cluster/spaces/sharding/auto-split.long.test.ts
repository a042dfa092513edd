/** Automatic splits of growing shards, in a simulated cluster. */
import assert from 'node:assert/strict'
import { connectClient, type SpaceInfo, type ShardedSpace } from '../../../client/index.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { clientOf } from '../available-replicas.testkit.ts'
import { SMALL, clusterTest, type ClusterTest } from '../../member/scenario.testkit.ts'

const CUT_BYTES = 20_000
const VALUE = 'v'.repeat(400)
const small = { tuning: { ...SMALL.tuning, cutBytes: CUT_BYTES, givenKeptMs: 1_000 } }

const partsOf = async (it: ClusterTest): Promise<readonly SpaceInfo[]> =>
  (await clientOf(it).spaces.list({ timeoutMs: 20_000 })).filter(({ shard }) => shard !== undefined)

async function begin(it: ClusterTest): Promise<ShardedSpace> {
  await it.leader()
  const client = clientOf(it)
  const parts = await client.spaces.createSharded('users')
  assert.equal(parts.length, 1)
  return client.space('users', { kind: 'sharded' })
}

/** Waits until no split is in progress, and returns the shards. */
async function settled(it: ClusterTest): Promise<readonly SpaceInfo[]> {
  for (let quiet = 0; ;) {
    const parts = await partsOf(it)
    quiet = parts.every(({ shard }) => shard?.parent === undefined) ? quiet + 1 : 0
    if (quiet > 3) return parts
    await it.simulation.sleep(1_000)
  }
}

clusterTest(
  'a space grows from one shard to many, which spread over the servers',
  { servers: 4, server: small },
  async (it) => {
    const users = await begin(it)
    const names = Array.from({ length: 240 }, (_, n) => `${String((n * 7) % 100).padStart(2, '0')}/${n}`)
    for (const [n, name] of names.entries()) {
      await users.put(name, VALUE, { timeoutMs: 20_000 })
      if (n % 15 === 0) await it.simulation.sleep(1_000)
    }
    const parts = await settled(it)
    assert.ok(parts.length >= 5, `${parts.length} parts`)
    const found = await users.scan().all()
    assert.deepEqual(
      found.map(({ key }) => key),
      names.toSorted(),
    )
    const servers = new Set(parts.flatMap(({ replicas }) => replicas.map(({ name }) => name)))
    assert.equal(servers.size, 4)
  },
)

clusterTest('a space with ascending keys splits at its end and moves almost no data', { server: small }, async (it) => {
  const users = await begin(it)
  for (let n = 0; n < 150; n++) {
    await users.put(`${1_000 + n}/x`, VALUE, { timeoutMs: 20_000 })
    if (n % 10 === 0) await it.simulation.sleep(1_000)
  }
  const parts = await settled(it)
  assert.ok(parts.length >= 3, `${parts.length} parts`)
  assert.equal(it.count('part-grown', { why: 'size' }), 0)
  assert.equal(it.count('part-grown'), parts.length - 1)
})

clusterTest(
  'a shard with one partition key is not split, which is listed and logged once',
  { server: small },
  async (it) => {
    const users = await begin(it)
    for (let n = 0; n < 100; n++) {
      await users.put(`all/${n}`, VALUE)
      if (n % 10 === 0) await it.simulation.sleep(1_000)
    }
    const [only, ...others] = await settled(it)
    assert.deepEqual(others, [])
    assert.equal(only?.shard?.splitReason, 'folder-full')
    assert.equal(it.count('folder-full'), 1)
    assert.equal(it.count('part-grown'), 0)
  },
)

clusterTest('overwritten versions do not count towards the split size', { server: small }, async (it) => {
  const users = await begin(it)
  for (let n = 0; n < 200; n++) {
    await users.put(`${n % 10}/x`, VALUE)
    if (n % 20 === 0) await it.simulation.sleep(1_000)
  }
  assert.equal((await settled(it)).length, 1)
})

const QUOTA = { quotaBytes: 2 * CUT_BYTES, tuning: SMALL.tuning ?? {} }

clusterTest('retained split-off keys do not count towards the parent’s quota', { server: QUOTA }, async (it) => {
  const users = await begin(it)
  for (let n = 0; n < 240; n++) {
    await users.put(`${(n * 7) % 100}/${n}`, VALUE, { timeoutMs: 20_000 })
    if (n % 8 === 0) await it.simulation.sleep(1_000)
  }
  assert.equal((await users.scan().all()).length, 240)
  assert.ok((await settled(it)).length >= 5)
})

const userOf = (n: number): string => `${String((n * 7) % 100).padStart(2, '0')}/${n}`

clusterTest('writes that outpace a split wait for it', { server: QUOTA }, async (it) => {
  const users = await begin(it)
  let next = 0
  const write = async (): Promise<void> => {
    for (let n = next++; n < 300; n = next++) await users.put(userOf(n), VALUE, { timeoutMs: 60_000 })
  }
  await Promise.all(Array.from({ length: 20 }, write))
  assert.equal((await users.scan().all()).length, 300)
  const parts = await settled(it)
  assert.ok(parts.length >= 4, `${parts.length} parts`)
  for (const { name } of parts) assert.deepEqual(await clientOf(it).space(name).maintenance.alarms(), [])
})

clusterTest('a full partition key rejects only growing writes, and at once', { server: QUOTA }, async (it) => {
  const users = await begin(it)
  let written = 0
  let code = 'ok'
  while (code === 'ok' && written < 200) {
    code = await codeOf(users.put(`all/${written}`, VALUE, { timeoutMs: 20_000 }))
    if (code === 'ok') written++
    if (written % 10 === 0) await it.simulation.sleep(1_000)
  }
  assert.equal(code, 'folder-full')
  assert.ok(written > 50 && written < 100, `${written} values were taken`)
  const beganMs = it.simulation.nowMs
  assert.equal(await codeOf(users.put('all/new', VALUE, { timeoutMs: 20_000 })), 'folder-full')
  assert.ok(it.simulation.nowMs - beganMs < 5_000)
  for (const { address, name } of it.cluster.servers) {
    const { world } = it.simulation.process('another client')
    const client = connectClient(world, { endpoints: [address], timeoutMs: 20_000 })
    const other = client.space('users', { kind: 'sharded' })
    assert.equal(await codeOf(other.put(`all/by ${name}`, VALUE)), 'folder-full', name)
    client.close()
  }
  // Do this first: a smaller value would free space for others once compacted.
  assert.equal(await codeOf(users.update('all/2', (value = '') => value.toUpperCase())), 'ok')
  assert.equal(await codeOf(users.put('all/1', 'small')), 'ok')
  await users.deleteRange({ prefix: 'all/1' })
  assert.equal(await codeOf(users.put('all/new', VALUE, { timeoutMs: 20_000 })), 'ok')
})

clusterTest('a full shard still redirects clients with a stale shard map', { server: QUOTA }, async (it) => {
  const users = await begin(it)
  const { address } = await it.leader()
  const { world } = it.simulation.process('client with an old map')
  const client = connectClient(world, { endpoints: [address], timeoutMs: 20_000 })
  const others = client.space('users', { kind: 'sharded' })
  await others.put('z/1', 'x')
  await clientOf(it).spaces.split('users', 'm/')
  assert.equal((await settled(it)).length, 2)
  let code = 'ok'
  for (let n = 0; code === 'ok'; n++) {
    code = await codeOf(users.put(`all/${n}`, VALUE, { timeoutMs: 20_000 }))
    if (n % 10 === 0) await it.simulation.sleep(1_000)
  }
  assert.equal(code, 'folder-full')
  assert.equal(await codeOf(others.put(`z/${'2'.repeat(50)}`, VALUE)), 'ok')
  client.close()
})
