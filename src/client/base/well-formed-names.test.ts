/** Tests names with lone surrogates: writes are rejected, but reads and deletions work. */
import assert from 'node:assert/strict'
import { codecs } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

const [ANN, BOB] = ['Ann 🎉', 'Ann 🚀'].map((name) => name.slice(0, 5)) as [string, string]
/** Both names encode to this. */
const STORED = 'Ann \uFFFD'
const REFUSED = { code: 'invalid-request', message: /lone surrogate.*UTF-8 cannot encode it/ }

clusterTest('rejects writes, locks and limits whose names have a lone surrogate', async ({ clients: [client] }) => {
  const texts = client.with({ codec: codecs.text })
  await client.spaces.create('carts', { kind: 'available' })
  await client.spaces.createSharded('users')
  const carts = client.space('carts', { kind: 'available' })
  const jobs = client.queue('jobs', codecs.text)
  const put = { type: 'put', put: { key: ANN as never, value: new Uint8Array(1), lease: 0n } } as never
  const calls: readonly (() => unknown)[] = [
    () => client.put(ANN, 'a'),
    () => texts.put(ANN, 'a'),
    () => texts.update(ANN, () => 'a'),
    () => client.with({ codec: codecs.text, prefix: `${ANN}/` }).put('a', 'a'),
    () => client.txn().do(texts.op.put(ANN, 'a')).commit(),
    () => client.txn({ compare: [], success: [put], failure: [] }),
    () => client.space('users', { kind: 'sharded' }).put(`${ANN}/a`, 'a'),
    () => client.lock(ANN),
    () => client.tryLock(ANN),
    () => client.readLock(ANN),
    () => client.tryReadLock(ANN),
    () => client.election(ANN).campaign('a'),
    () => client.barrier(ANN).raise(),
    () => client.doubleBarrier(ANN, 1).enter(),
    () => client.counter(ANN).add(),
    () => client.rateLimiter(ANN, { limit: 1, windowMs: 1_000 }).take('a'),
    () => client.rateLimiter('logins', { limit: 1, windowMs: 1_000 }).take(ANN),
    () => client.queue(`${ANN}s`, codecs.text).push('a'),
    () => client.queue(`${ANN}s`, codecs.text).op.push('a'),
    () => jobs.push('a', { id: ANN }),
    () => jobs.schedules.set(ANN, '* * * * *', 'a'),
    () => client.users.add(ANN, 'secret'),
    () => client.users.roles.add(ANN),
    () => carts.register(ANN).put('a'),
    () => carts.counter(ANN).add(),
    () => carts.set('a').add(ANN),
    () => carts.map(ANN).set('a').add('a'),
    () => carts.deviceToken({ person: ANN }),
  ]
  for (const call of calls) await assert.rejects(async () => call(), REFUSED, String(call))
  assert.deepEqual((await client.range({ prefix: '' })).kvs, [])
  // Well-formed names are accepted, including U+FFFD.
  for (const name of ['Ann 🎉', STORED, 'é', '']) await client.put(`name/${name}`, 'a')
})

clusterTest('existing data under such a name can be read and deleted', async ({ clients: [client] }) => {
  const texts = client.with({ codec: codecs.text })
  await client.put(STORED, 'first')
  assert.equal((await texts.get(ANN))?.value, 'first')
  assert.equal((await texts.scan({ prefix: BOB }).all()).length, 1)
  assert.equal(await texts.delete(BOB), true)
  await client.counter(STORED).add(3)
  assert.equal(await client.counter(ANN).get(), 3)
  await client.delete(ANN)
  await client.queue(STORED, codecs.text).push('waits')
  const old = client.queue(ANN, codecs.text)
  assert.equal(await old.size(), 1)
  const job = await old.take()
  await job.complete()
  assert.equal(await old.size(), 0)
})
