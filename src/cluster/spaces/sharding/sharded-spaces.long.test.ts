/** Sharded spaces in a simulated cluster: clients route keys, and shards enforce their own ranges. */
import assert from 'node:assert/strict'
import { text } from '../../../platform/base/index.ts'
import { codecs } from '../../../client/index.ts'
import { clientOf } from '../available-replicas.testkit.ts'
import { clusterTest } from '../../member/scenario.testkit.ts'

const FOUR = { servers: 4 } as const

clusterTest('keys are spread over shards, and a scan reads them all in order', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const parts = await client.spaces.createSharded('users', { splits: ['g/', 'p'] })
  assert.deepEqual(
    parts.map(({ kind, shard }) => [kind, shard?.of, shard?.from && text(shard.from), shard?.to && text(shard.to)]),
    [
      ['sharded', 'users', undefined, 'g/'],
      ['sharded', 'users', 'g/', 'p'],
      ['sharded', 'users', 'p', undefined],
    ],
  )
  const users = client.space('users', { kind: 'sharded' })
  const names = ['a', 'a-b', 'a/', 'a/1', 'fz', 'g', 'g/', 'g/1', 'o/9', 'p', 'p/1', 'zoe/profile', '/', '/x/1']
  for (const name of names.toReversed()) await users.put(name, `of ${name}`)
  const found = await users.scan().all()
  assert.deepEqual(
    found.map(({ key, value }) => [key, value]),
    names.toSorted().map((name) => [name, `of ${name}`]),
  )
  assert.deepEqual(
    (await users.scan({ from: 'a/1', to: 'p/', pageSize: 1 }).all()).map(({ key }) => key),
    ['a/1', 'fz', 'g', 'g/', 'g/1', 'o/9', 'p'],
  )
  assert.equal((await users.scan({ limit: 9 }).all()).length, 9)
  assert.equal((await users.get('g/1'))?.value, 'of g/1')
  assert.equal(await users.delete('g/1'), true)
  assert.equal(await users.get('g/1'), undefined)
})

clusterTest('a transaction is limited to one partition key, even within one shard', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.createSharded('users', { splits: ['m/'] })
  const users = client.space('users', { kind: 'sharded' }).with({ codec: codecs.json<number>() })
  const { op, when } = users
  const move = async (from: string, to: string): Promise<boolean> =>
    (await users.txn().if(when(from).exists()).do(op.put(from, 1), op.put(to, 2)).commit()).succeeded
  assert.equal(await move('ann/a', 'ann/b'), false)
  await users.put('ann/a', 0)
  assert.equal(await move('ann/a', 'ann/b'), true)
  assert.deepEqual([(await users.get('ann/a'))?.value, (await users.get('ann/b'))?.value], [1, 2])
  for (const other of ['bob/a', 'zoe/a', 'ann', 'ann-b'])
    await assert.rejects(move('ann/a', other), { code: 'folders-apart' })
  await assert.rejects(users.deleteRange({ prefix: 'ann' }), { code: 'folders-apart' })
  assert.equal(await users.deleteRange({ prefix: 'ann/' }), 2)
  assert.equal(await users.update('zoe/count', (count = 0) => count + 1).then(({ value }) => value), 1)
})

clusterTest('a shard rejects keys outside its range', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const [first, last] = await client.spaces.createSharded('users', { splits: ['m/'] })
  const part = client.space(first?.name ?? '')
  await part.put('a', '1')
  await assert.rejects(part.put('z', '1'), { code: 'part-moved' })
  await assert.rejects(part.get('z'), { code: 'part-moved' })
  await assert.rejects(part.range({ prefix: '' }), { code: 'part-moved' })
  await assert.rejects(client.space(last?.name ?? '').get('a'), { code: 'part-moved' })
  await assert.rejects(part.grantLease(10), { code: 'space-kind' })
  await assert.rejects(client.space('users').put('a', '1'), { code: 'space-kind' })
})

clusterTest('invalid names and split keys are rejected', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const { spaces } = client
  await assert.rejects(spaces.createSharded('users', { splits: ['ann/profile'] }), /inside the partition key "ann\/"/)
  await assert.rejects(spaces.createSharded('users', { splits: ['m', 'c'] }), { code: 'invalid-request' })
  await assert.rejects(spaces.createSharded('users', { splits: [''] }), { code: 'invalid-request' })
  await assert.rejects(spaces.createSharded('users', { replicas: 9 }), { code: 'invalid-request' })
  await spaces.create('orders')
  await assert.rejects(spaces.createSharded('orders'), { code: 'space-exists' })
  await spaces.createSharded('users')
  await assert.rejects(spaces.create('users'), { code: 'space-exists' })
  await assert.rejects(client.space('orders', { kind: 'sharded' }).get('a'), { code: 'space-kind' })
  await assert.rejects(client.space('nobody', { kind: 'sharded' }).get('a'), { code: 'space-unknown' })
})

clusterTest('deleting a sharded space deletes all shards, and a recreated one is empty', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.createSharded('users', { splits: ['m/'] })
  const users = client.space('users', { kind: 'sharded' })
  for (const key of ['a', 'z']) await users.put(key, '1')
  await client.spaces.delete('users')
  assert.deepEqual(
    (await client.spaces.list()).map(({ name }) => name),
    ['default'],
  )
  await assert.rejects(users.put('a', '2'), { code: 'space-unknown' })
  await client.spaces.createSharded('users', { splits: ['c', 'x'] })
  await users.put('z', '3')
  assert.deepEqual(
    (await users.scan().all()).map(({ key, value }) => [key, value]),
    [['z', '3']],
  )
})

clusterTest('every shard keeps its data and stays available when a server is lost', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.createSharded('users', { splits: ['g/', 'p/'] })
  const users = client.space('users', { kind: 'sharded' })
  const names = Array.from('abghpqz', (letter) => `${letter}/1`)
  for (const name of names) await users.put(name, '1')
  it.cluster.servers[0]?.crash()
  for (const name of names) await users.put(name, '2', { timeoutMs: 20_000 })
  it.cluster.servers[0]?.start()
  it.cluster.servers[1]?.crash()
  const found = await users.scan({ timeoutMs: 20_000 }).all()
  assert.deepEqual(
    found.map(({ key, value }) => [key, value]),
    names.map((name) => [name, '2']),
  )
})

clusterTest('a shard with a quorum works while the home group has none, even for new clients', FOUR, async (it) => {
  await it.leader()
  const [part] = await clientOf(it).spaces.createSharded('users')
  await clientOf(it).space('users', { kind: 'sharded' }).put('a/1', '1')
  const holds = (name: string): boolean => part?.replicas.some((copy) => copy.name === name) === true
  const lost = [it.cluster.servers.find(({ name }) => !holds(name)), it.cluster.servers.find(({ name }) => holds(name))]
  for (const server of lost) server?.crash()
  const users = clientOf(it).space('users', { kind: 'sharded' })
  await users.put('a/2', '2', { timeoutMs: 20_000 })
  const watch = users.watch()
  await watch.started
  await users.put('a/3', '3')
  for await (const { events } of watch) {
    assert.deepEqual(
      events.map(({ entry }) => entry.key),
      ['a/3'],
    )
    break
  }
  for (const server of lost) server?.start()
})

clusterTest('a shard’s replicas move like those of a space', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const [first] = await client.spaces.createSharded('users', { splits: ['m/'] })
  assert.ok(first)
  await assert.rejects(client.spaces.resize('users', 1), /name one of its shards, such as users\.\d/)
  await assert.rejects(client.spaces.lead('users', 'eu'), { code: 'space-kind' })
  const users = client.space('users', { kind: 'sharded' })
  for (let n = 0; n < 50; n++) await users.put(`a/${n}`, String(n))
  const free = it.cluster.servers.find(({ name }) => first.replicas.every((copy) => copy.name !== name))
  await client.spaces.move(first.name, first.replicas[0]?.memberId ?? 0n, free?.running?.memberId ?? 0n)
  const endMs = it.simulation.nowMs + 30_000
  const isThere = async (): Promise<boolean> => {
    const part = (await client.spaces.list()).find(({ name }) => name === first.name)
    return (
      part?.replicas.length === 3 && part.replicas.some(({ name, state }) => name === free?.name && state === undefined)
    )
  }
  while (!(await isThere())) {
    assert.ok(it.simulation.nowMs < endMs, 'the copy has not moved')
    await it.simulation.sleep(100)
  }
  assert.equal((await users.scan().all()).length, 50)
  // A moved replica also knows its key range.
  await assert.rejects(client.space(first.name).put('z', '1'), { code: 'part-moved' })
})
