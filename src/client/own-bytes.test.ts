/** A byte stream or `postMessage` takes the whole buffer of a view, so no result may share its buffer with another. */
import assert from 'node:assert/strict'
import { text } from '../platform/base/index.ts'
import { codecs, type Codec } from './index.ts'
import { assertOwnBuffers, transfer } from './own-bytes.testkit.ts'
import { clusterTest } from './simulated.testkit.ts'

const VALUE = JSON.stringify({ group: 1, padding: 'x'.repeat(100) })

clusterTest('keys and values that leave as bytes have buffers of their own', async ({ clients: [ann] }) => {
  const view = ann.with({ prefix: 'k/', codec: codecs.bytes })
  const watches = [ann.watch({ prefix: 'k/' }), ann.watch({ prefix: 'k/' }), view.watch()]
  await Promise.all(watches.map(async ({ started }) => started))
  const lease = await ann.grantLease(60)
  for (const key of 'abc') await ann.put(`k/${key}`, VALUE, { lease })
  await ann.put('empty', '')
  await ann.users.roles.add('reader')
  await ann.users.roles.allow('reader', 'read', { prefix: 'k/' })
  const { value: firstChange } = await ann.history({ prefix: 'k/' })[Symbol.asyncIterator]().next()
  const tail: Codec<Uint8Array> = { ...codecs.bytes, name: 'tail', decode: (bytes) => bytes }
  assertOwnBuffers({
    get: await Promise.all(['k/a', 'k/a', 'empty', 'empty'].map(async (key) => ann.get(key))),
    range: await ann.range({ prefix: 'k/' }),
    keysOnly: await ann.range({ prefix: 'k/', keysOnly: true }),
    scan: await ann.scan({ prefix: 'k/' }).all(),
    entries: [await view.get('a'), await view.getMany(['a', 'b']), await view.scan().all(), await view.page()],
    codec: await view.with({ codec: tail }).scan().all(),
    txn: await ann.txn().do(view.op.get('a'), view.op.list()).commit(),
    transact: await ann.transact(async (tx) => [
      await tx.get(view, 'a'),
      await tx.get(view, 'a'),
      await tx.range(view),
    ]),
    query: await ann.with<{ group: number }>({ prefix: 'k/' }).index(['group']).where({ group: 1 }).page(),
    history: firstChange,
    role: await ann.users.roles.get('reader'),
    lease: await ann.leaseTimeToLive(lease.id, { keys: true }),
    previous: [await ann.put('k/a', VALUE, { prevKv: true }), await ann.deleteRange({ prefix: 'k/', prevKv: true })],
    watches: await Promise.all(watches.map(async (watch) => watch[Symbol.asyncIterator]().next())),
  })
})

clusterTest('two watches of a key share no previous value', async ({ clients: [ann] }) => {
  await ann.put('k', VALUE)
  const watches = [1, 2].map(() => ann.watch({ key: 'k', prevKv: true }))
  await Promise.all(watches.map(async ({ started }) => started))
  await ann.put('k', 'next')
  assertOwnBuffers({ events: await Promise.all(watches.map(async (watch) => watch[Symbol.asyncIterator]().next())) })
})

clusterTest('a scan continues after its keys were transferred', async ({ clients: [ann] }) => {
  for (const key of 'abc') await ann.put(key, key)
  for (const reverse of [false, true]) {
    const found: string[] = []
    for await (const { key } of ann.scan({ prefix: '', pageSize: 1, limit: 5, reverse }))
      found.push(text(transfer(key)))
    assert.deepEqual(found, reverse ? ['c', 'b', 'a'] : ['a', 'b', 'c'])
  }
})

clusterTest('a job whose payload was transferred is retried with it', async ({ clients: [ann] }) => {
  const queue = ann.queue('files', codecs.bytes)
  await queue.pushMany([codecs.text.encode(VALUE), codecs.text.encode(VALUE)], { backoffMs: 0 })
  for (let taken = 0; taken < 4; taken++) {
    const job = await queue.take()
    assertOwnBuffers({ job: job.value })
    assert.equal(text(transfer(job.value)), VALUE)
    await (job.attempt === 1 ? job.fail(new Error('once')) : job.complete())
  }
})

clusterTest('bytes that were transferred are refused, and not stored as empty', async ({ clients: [ann] }) => {
  const value = codecs.text.encode(VALUE)
  transfer(value)
  await assert.rejects(ann.put('k', value), { code: 'invalid-request', message: /has lost its bytes/ })
  await ann.put('k', new Uint8Array(0))
  await ann.buckets.create('photos')
  async function* stream(): AsyncGenerator<Uint8Array> {
    yield value
  }
  for (const body of [value, stream()])
    await assert.rejects(ann.bucket('photos').put('cat', body), {
      code: 'invalid-request',
      message: /has lost its bytes/,
    })
})

clusterTest('a write stores what its buffer held when it was called', async ({ clients: [ann] }) => {
  await ann.buckets.create('photos')
  const [view, queue, photos] = [ann.with({ codec: codecs.bytes }), ann.queue('q', codecs.bytes), ann.bucket('photos')]
  const buffer = codecs.text.encode('a')
  const writes = [
    ann.put(buffer, buffer, { ttlSeconds: 60 }),
    view.put('view', buffer, { ttlSeconds: 60 }),
    queue.push(buffer, { id: 'job' }),
    photos.put('cat', buffer),
  ]
  buffer.fill(0)
  await Promise.all(writes)
  const found = [await ann.get('a'), await view.get('view'), await queue.get('job')].map((one) => one?.value)
  found.push(await (await photos.get('cat'))?.bytes())
  assert.deepEqual(
    found.map((bytes) => bytes && text(bytes)),
    ['a', 'a', 'a', 'a'],
  )
})
