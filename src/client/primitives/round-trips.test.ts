/** Tests the calls that save a round trip: `releaseWith`, `takeWith` and session reads. */
import assert from 'node:assert/strict'
import { promisify } from 'node:util'
import { codecs, sessionStore, type Client } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

const textsOf = (client: Client) => client.with({ codec: codecs.text, prefix: 'texts/' })
const keysOf = async (client: Client) => (await textsOf(client).scan().all()).map(({ key }) => key)
const limitOf = (client: Client, limit: number) => client.rateLimiter('limit', { limit, windowMs: 3_600_000 })

clusterTest('lock and releaseWith take two calls, and the next waiter sees the write', async (scene) => {
  const [ann, bob] = scene.clients
  await (await ann.lock('door')).release()
  const calls = await scene.callsOf(async () => {
    const lock = await ann.lock('door')
    const { results, revision } = await lock.releaseWith([textsOf(ann).op.put('a', '1'), textsOf(ann).op.get('a')])
    assert.equal(results.length, 2)
    assert.deepEqual([results[1]?.value, results[1]?.modRevision, lock.signal.aborted], ['1', revision, true])
    await lock.release()
  })
  assert.deepEqual(calls, ['KV/Txn', 'KV/Txn'])
  const lock = await ann.lock('door')
  const next = bob.lock('door').then(async () => (await textsOf(bob).get('a'))?.value)
  await scene.simulation.sleep(100)
  await lock.releaseWith([textsOf(ann).op.put('a', '2')])
  assert.equal(await next, '2')
})

clusterTest('releaseWith writes nothing if the lock is lost or already released', async ({ clients: [ann, bob] }) => {
  const write = [textsOf(ann).op.put('a', '1')]
  const lost = await ann.lock('door')
  await bob.revokeLease(lost.lease)
  const bobs = await bob.lock('door')
  await assert.rejects(lost.releaseWith(write), { code: 'lease-lost' })
  assert.equal(await ann.tryLock('door'), undefined)
  await bobs.release()
  const released = await ann.lock('door')
  await released.release()
  // This one has the same lease, and so the same key.
  const again = await ann.lock('door')
  await assert.rejects(released.releaseWith(write), { code: 'lease-lost' })
  assert.equal(await bob.tryLock('door'), undefined)
  await again.release()
  assert.deepEqual(await keysOf(ann), [])
})

clusterTest('releaseWith releases the lock even if its operations are rejected', async ({ clients: [ann, bob] }) => {
  const put = textsOf(ann).op.put('a', '1')
  const lease = await ann.grantLease(600)
  for (const options of [{}, { lease }])
    for (const wrong of [[put, put], [put, 'text'], put, undefined]) {
      const lock = await ann.lock('door', options)
      await assert.rejects(lock.releaseWith(wrong as never), { code: 'invalid-request' })
      const next = await bob.tryLock('door')
      assert.ok(next)
      await next.release()
    }
  assert.deepEqual(await keysOf(ann), [])
})

clusterTest('releaseWith revokes the lock’s own lease, but not the caller’s', async ({ clients: [ann] }) => {
  const lease = await ann.grantLease(600)
  for (const [key, options] of [
    ['own', {}],
    ['given', { lease }],
  ] as const) {
    const lock = await ann.lock('door', options)
    await lock.releaseWith([textsOf(ann).op.put(key, '', { lease: lock.lease })])
  }
  assert.deepEqual(await keysOf(ann), ['given'])
  assert.equal((await ann.range({ prefix: 'door', countOnly: true })).count, 0)
})

clusterTest('takeWith takes one call, and writes nothing if denied', async (scene) => {
  const [ann] = scene.clients
  const [limit, mails] = [limitOf(ann, 3), ann.queue('mails', codecs.text)]
  await limit.take('eve')
  const calls = await scene.callsOf(async () => {
    const taken = await limit.takeWith('eve', [mails.op.push('hello', { id: 'first' })], 2)
    assert.deepEqual(taken, { allowed: true, remaining: 0, retryAfterMs: 0, results: ['first'] })
  })
  assert.deepEqual(calls, ['KV/Txn'])
  const refused = await limit.takeWith('eve', [textsOf(ann).op.put('a', '')])
  assert.deepEqual([refused.allowed, refused.results], [false, undefined])
  assert.deepEqual([(await mails.tryTake())?.value, await keysOf(ann)], ['hello', []])
  await assert.rejects(limit.takeWith('adam', 2 as never), { code: 'invalid-request' })
})

clusterTest('of concurrent takeWith calls from two clients, exactly the allowed ones apply', async (scene) => {
  const ask = async (i: number) => {
    const client = scene.clients[i % 2] as Client
    const { op } = textsOf(client)
    const key = String(i).padStart(4, '0')
    if (i % 7 === 0) return (await limitOf(client, 700).take('eve')).allowed ? [''] : []
    const taken = await limitOf(client, 700).takeWith('eve', [
      op.put(key, key),
      op.delete(i % 3 === 0 ? `old-${key}` : `none-${key}`),
    ])
    if (taken.allowed) assert.equal(taken.results[1].deleted, i % 3 === 0 ? 1 : 0)
    return taken.allowed ? [key] : []
  }
  let allowed: string[] = []
  const old = Array.from({ length: 334 }, (_, i) => `old-${String(i * 3).padStart(4, '0')}`)
  await scene.clients[0].writeMany(old.map((key) => textsOf(scene.clients[0]).op.put(key, '')))
  const calls = await scene.callsOf(async () => {
    allowed = (await Promise.all(Array.from({ length: 1_000 }, async (_, i) => ask(i)))).flat()
  })
  assert.equal(allowed.length, 700)
  const made = (await keysOf(scene.clients[0])).filter((key) => !key.startsWith('old-'))
  assert.deepEqual(made, allowed.filter(Boolean))
  assert.ok(calls.length < 100, `it took ${calls.length} calls`)
})

clusterTest('rejected operations are not counted, and fail no other call', async ({ clients: [ann] }) => {
  const { op } = textsOf(ann)
  const limit = limitOf(ann, 100)
  const ends = await Promise.allSettled([
    limit.takeWith('eve', [op.put('same', 'first')]),
    limit.takeWith('eve', [op.put('twice', ''), op.put('twice', '')]),
    limit.take('eve'),
    limit.takeWith('eve', [op.put('leased', '', { lease: 77n })]),
    limit.takeWith('eve', [op.put('same', 'last')]),
  ])
  assert.deepEqual(
    ends.map((end) => (end.status === 'fulfilled' ? end.value.remaining : end.reason.code)),
    [99, 'invalid-request', 98, 'lease-not-found', 97],
  )
  assert.deepEqual([await keysOf(ann), (await textsOf(ann).get('same'))?.value], [['same'], 'last'])
})

clusterTest('a compare in takeWith sees the writes of concurrent calls', async (scene) => {
  const [ann] = scene.clients
  const texts = textsOf(ann)
  const redeem = texts.txn().if(texts.when('code').exists()).do(texts.op.delete('code')).nested()
  for (const subjects of [
    ['eve', 'eve', 'eve'],
    ['eve', 'adam', 'abel'],
  ]) {
    await texts.put('code', '')
    const taken = await Promise.all(subjects.map(async (subject) => limitOf(ann, 100).takeWith(subject, [redeem])))
    assert.equal(taken.filter(({ results }) => results?.[0].succeeded).length, 1)
  }
  const putUnless = (key: string, other: string) =>
    texts.txn().if(texts.when(other).missing()).do(texts.op.put(key, '')).nested()
  await Promise.all([
    limitOf(ann, 100).takeWith('eve', [putUnless('a', 'b')]),
    limitOf(ann, 100).takeWith('adam', [putUnless('b', 'a')]),
  ])
  assert.equal((await keysOf(ann)).length, 1)
})

clusterTest('takeWith calls that read, or write the same key, take one transaction each', async (scene) => {
  const [ann] = scene.clients
  const { op } = textsOf(ann)
  const limit = limitOf(ann, 1_000)
  await Promise.all(['eve', 'adam'].map(async (subject) => limit.take(subject)))
  for (const operation of [
    op.put('same', ''),
    op.get('same'),
    op.put('same', '', { previous: true }),
    op.deleteRange({}),
  ]) {
    const ask = async (i: number) => limit.takeWith(i % 2 === 0 ? 'eve' : 'adam', [operation])
    const calls = await scene.callsOf(async () => Promise.all(Array.from({ length: 20 }, async (_, i) => ask(i))))
    assert.equal(calls.length, 20)
  }
})

clusterTest('relocking on the same lease waits for an in-flight releaseWith', async (scene) => {
  const [ann, bob] = scene.clients
  const lease = await ann.grantLease(600)
  const first = await ann.lock('door', { lease })
  // A read is faster than this write, so the next lock could mistake the old key for its own.
  const write = textsOf(ann).op.put('a', '')
  const releasing = first.releaseWith([write])
  const calls = await scene.callsOf(async () => ann.lock('door', { lease }))
  assert.deepEqual(calls.slice(0, 2), ['KV/Txn', 'KV/Range'])
  await releasing
  assert.equal(await bob.tryLock('door'), undefined)
})

/** Uses a session store as `express-session` does. */
function sessionsOf(client: Client) {
  class Base {
    createSession(_: unknown, data: object) {
      return { ...data, touch() {} }
    }
  }
  const store = sessionStore(Base, client)
  return {
    set: promisify(store.set),
    destroy: promisify(store.destroy),
    async use(id: string, between?: () => Promise<unknown>): Promise<boolean> {
      const data = await promisify(store.get)(id)
      if (data === null || data === undefined) return false
      const session = store.createSession({}, data)
      await between?.()
      await promisify(store.touch)(id, session as never)
      return true
    },
  }
}

clusterTest('a request that only reads its session takes one call, and keeps the session alive', async (scene) => {
  const [ann, bob] = [sessionsOf(scene.clients[0]), sessionsOf(scene.clients[1])]
  await ann.set('eve', { cookie: { originalMaxAge: 100_000 } })
  for (const instance of [ann, bob]) {
    await instance.use('eve')
    assert.deepEqual(await scene.callsOf(async () => instance.use('eve')), ['KV/Txn'])
  }
  for (let i = 0; i < 4; i++) {
    await scene.simulation.sleep(95_000)
    assert.equal(await (i % 2 === 0 ? ann : bob).use('eve'), true)
  }
  await scene.simulation.sleep(20_000)
  await ann.use('eve', async () => bob.destroy('eve'))
  assert.equal(await ann.use('eve'), false)
  assert.deepEqual(scene.warnings, [])
})

clusterTest('a session expires on time although its lease is extended', async ({ clients: [ann], simulation }) => {
  const sessions = sessionsOf(ann)
  const data = { cookie: { originalMaxAge: 100_000 } }
  for (const id of ['idle', 'used', 'legacy']) await sessions.set(id, { ...data })
  assert.deepEqual(await promisify(sessionStore(Object, ann).get)('idle'), data)
  await simulation.sleep(90_000)
  // A new leader does the same.
  await ann.renewLease((await ann.get('session/idle'))?.lease ?? 0n)
  await sessions.use('used')
  // This is how older clients renew a session.
  await ann.touch('session/legacy', 101)
  await simulation.sleep(22_000)
  assert.notEqual(await ann.get('session/idle'), undefined)
  assert.deepEqual(await Promise.all(['idle', 'used', 'legacy'].map(async (id) => sessions.use(id))), [
    false,
    true,
    true,
  ])
})

clusterTest('renewing a session keeps what another request has saved', async ({ clients: [ann, bob], simulation }) => {
  const cookie = { originalMaxAge: 100_000 }
  const changed = { cookie, cart: 1 }
  await sessionsOf(ann).set('eve', { cookie })
  await sessionsOf(ann).use('eve', async () => {
    await sessionsOf(bob).set('eve', changed)
    await simulation.sleep(50_000)
  })
  await simulation.sleep(90_000)
  assert.deepEqual(await promisify(sessionStore(Object, ann).get)('eve'), changed)
})

clusterTest('a key’s lease outlasts its TTL by at most a tenth and a second', async ({ clients: [ann] }) => {
  for (const ttlSeconds of [1, 1.5, 2, 9, 10, 11, 50, 3_600]) {
    await ann.put('key', '', { ttlSeconds })
    const seconds = (await ann.leaseTimeToLive((await ann.get('key'))?.lease ?? 0n))?.grantedSeconds ?? 0
    assert.ok(seconds > ttlSeconds && seconds <= ttlSeconds * 1.1 + 1, `${seconds} s for ${ttlSeconds} s`)
  }
})

clusterTest('touch ignores a `known` entry of another key', async ({ clients: [ann] }) => {
  await textsOf(ann).put('a', '', { ttlSeconds: 60 })
  const known = await textsOf(ann).get('a')
  assert.equal(await textsOf(ann).touch('b', 60, { known }), false)
  assert.equal(await textsOf(ann).touch('a', 60, { known }), true)
})
