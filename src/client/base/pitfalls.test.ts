/** Tests the options for TTLs in transactions and updates, and which transactions count as having lost a step. */
import assert from 'node:assert/strict'
import { codecs } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

const increment = (count = 0): number => count + 1

clusterTest('operations with ttlSeconds expire, however they are committed', async (scene) => {
  const [client] = scene.clients
  const view = client.with<number>({ prefix: 'ttl/' })
  const put = (key: string, ttlSeconds = 10) => view.op.put(key, 1, { ttlSeconds })
  const putIfAbsent = client.txn().if(view.when('absent').missing()).do(put('absent')).else(put('else', 30))
  assert.deepEqual([(await putIfAbsent.commit()).succeeded, (await putIfAbsent.commit()).succeeded], [true, false])
  await client
    .txn()
    .do(client.txn().do(put('nested')).nested(), view.op.put('plain', 1))
    .commit()
  await client.writeMany([put('many')])
  await (await client.lock('lock')).releaseWith([put('locked')])
  await client.rateLimiter('limit', { limit: 5, windowMs: 1_000 }).takeWith('ann', [put('limited')])
  const jobs = client.queue('jobs', codecs.text)
  await jobs.push('job')
  await (await jobs.take()).complete(put('completed'))
  await view.update('updated', increment, { ttlSeconds: 10 })
  const keys = async (): Promise<string> => (await view.scan().all()).map(({ key }) => key).join()
  await scene.simulation.sleep(9_000)
  assert.equal(await keys(), 'absent,completed,else,limited,locked,many,nested,plain,updated')
  await scene.simulation.sleep(6_000)
  assert.equal(await keys(), 'else,plain')

  // The TTL counts from the commit, and a revoked lease is replaced.
  const late = put('late', 30)
  await scene.simulation.sleep(30_000)
  await client.writeMany([late])
  await client.revokeLease((await view.get('late'))?.lease ?? 0n)
  await client.writeMany([late])
  await scene.simulation.sleep(29_000)
  assert.equal(await keys(), 'late,plain')
  assert.throws(() => put('never', 0), { code: 'invalid-request' })
  assert.deepEqual(scene.warnings, [])
})

clusterTest('keepTtl keeps the TTL of an existing key, and creates a missing one', async ({ clients, warnings }) => {
  const [client] = clients
  const view = client.with<number>({ prefix: 'keep/' })
  type Options = { readonly keepTtl: true; readonly ttlSeconds?: number }
  const writes: Readonly<Record<string, (key: string, options: Options) => Promise<unknown>>> = {
    put: (key, options) => view.put(key, 1, options),
    raw: (key, options) => client.put(`keep/${key}`, '1', options),
    operation: (key, options) => client.writeMany([view.op.put(key, 1, options)]),
    update: (key, options) => view.update(key, increment, options),
  }
  for (const [key, write] of Object.entries(writes)) {
    await write(key, { keepTtl: true, ttlSeconds: 10 })
    const lease = (await view.get(key))?.lease
    assert.notEqual(lease, 0n, key)
    await write(key, { keepTtl: true })
    await write(key, { keepTtl: true, ttlSeconds: 500 })
    await write(`${key} for ever`, { keepTtl: true })
    const [kept, plain] = await view.getMany([key, `${key} for ever`])
    assert.deepEqual([kept?.lease, kept?.version, plain?.lease], [lease, 3, 0n], key)
  }
  const { previous, revision } = await view.put('put', 7, { keepTtl: true, previous: true })
  assert.deepEqual([previous?.value, revision], [1, (await view.get('put'))?.modRevision])
  assert.deepEqual(warnings, [])
})

clusterTest('a counter keeps its TTL through every kind of write', async ({ clients, simulation, warnings }) => {
  const counter = clients[0].counter('visits')
  await counter.add(1, { ttlSeconds: 10 })
  await counter.add(1, { timeoutMs: 1_000 })
  assert.equal(await counter.compareAndSet(2, 5), true)
  await simulation.sleep(15_000)
  assert.deepEqual([await counter.get(), warnings], [0, []])
})

clusterTest('a shared transaction, or a repeated operation, loses no step', async ({ clients: [client], warnings }) => {
  const view = client.with<number>({ prefix: 'n/' })
  const [a, b] = [view.op.put('a', 1), view.op.put('b', 1)]
  const shared = client.txn().if(view.when('a').missing())
  await shared.do(view.op.get('a')).commit()
  assert.equal((await shared.commit()).succeeded, true)
  client.txn().do(a).do(a, b).else(a)
  assert.deepEqual(warnings, [])
})

clusterTest('an option that names the placement is never ignored', async ({ clients: [client] }) => {
  const [copies, cuts] = [{ copies: 1 }, { cuts: ['m/'] }] as [never, never]
  await assert.rejects(client.spaces.create('carts', copies), /no option "copies"; did you mean replicas/)
  await assert.rejects(client.spaces.createSharded('users', cuts), /no option "cuts"; did you mean splits/)
  await assert.rejects(client.space('carts', { kind: 'available' }).counter('a').add(1, copies), /no option "copies"/)
  assert.throws(() => client.space('users', { kind: 'wide' as never }), /must be available or sharded/)
})

clusterTest(
  'an operation or condition never acts on another space in silence',
  async ({ clients: [client], warnings }) => {
    await client.spaces.create('other')
    const other = client.space('other')
    const [here, there] = [client.with<number>({}), other.with<number>({})]
    await here.put('key', 1)
    const refusal = { code: 'invalid-request', message: /cannot span spaces: this one is in default, .* from other/ }
    await assert.rejects(client.txn().do(there.op.delete('key')).commit(), refusal)
    await assert.rejects(client.txn().if(there.when('key').exists()).commit(), refusal)
    await assert.rejects(
      client
        .txn()
        .do(other.txn().do(there.op.delete('key')).nested())
        .commit(),
      refusal,
    )

    const jobs = client.queue('jobs', codecs.text)
    await jobs.push('job')
    const error = await new Promise((onError) => void jobs.work(async () => there.op.delete('key'), { onError }))
    assert.match(String(error), refusal.message)
    assert.equal((await here.get('key'))?.value, 1)

    await assert.rejects(other.txn().do(here.op.put('key', 2)).commit(), { hint: /a view or a queue of other/ })
    assert.deepEqual([await there.get('key'), warnings], [undefined, []])
  },
)
