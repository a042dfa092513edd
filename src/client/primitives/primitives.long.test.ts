/** Tests counters, rate limits, TTLs, `follow` and bulk operations. */
import assert from 'node:assert/strict'
import { SkeinError } from '../../platform/base/index.ts'
import { codecs, type Client, type RateLimit } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

/** How many transactions a client commits while `work` runs. */
async function transactionsOf(client: Client, work: () => Promise<unknown>): Promise<number> {
  const revisionOf = async (): Promise<number> => (await client.range({ key: 'x' })).header?.revision ?? 0
  const before = await revisionOf()
  await work()
  return (await revisionOf()) - before
}

clusterTest(
  'a hundred additions at once cost few transactions, and each gets its own sum',
  async ({ clients: [ann, bob] }) => {
    const sums: number[] = []
    const add = async (client: Client) => sums.push(await client.counter('visits').add())
    const cost = await transactionsOf(ann, async () => Promise.all(Array.from({ length: 100 }, async () => add(ann))))
    assert.deepEqual(
      sums.toSorted((a, b) => a - b),
      Array.from({ length: 100 }, (_, i) => i + 1),
    )
    assert.ok(cost <= 3, `it took ${cost} transactions`)
    await Promise.all(Array.from({ length: 100 }, async (_, i) => add(i % 2 === 0 ? ann : bob)))
    assert.equal(new Set(sums).size, 200)
    assert.equal(await bob.counter('visits').get(), 200)
  },
)

clusterTest('a counter with a TTL expires and restarts from zero', async ({ simulation, clients: [ann, bob] }) => {
  const add = async (client: Client) => client.counter('c').add(1, { ttlSeconds: 60 })
  await add(ann)
  await simulation.sleep(40_000)
  assert.equal(await add(bob), 2)
  await simulation.sleep(35_000)
  assert.equal(await bob.counter('c').get(), 0)
  assert.equal(await add(ann), 1)
})

/** The calls allowed in each second, for a subject that calls ten times a second. */
async function allowedAt(
  { simulation, clients }: Parameters<Parameters<typeof clusterTest>[1]>[0],
  rate: RateLimit,
  seconds: number,
): Promise<number[]> {
  const limiters = clients.map((client) => client.rateLimiter('limit', rate))
  const counts = Array.from({ length: seconds }, () => 0)
  // The test waits for a window to begin, so that all calls fall into one.
  await simulation.sleep(10_000 - (simulation.process('ann').world.clock.wallMs() % 10_000))
  for (let i = 0; i < seconds * 10; i++) {
    const second = Math.floor(i / 10)
    const answer = await limiters[i % 2]?.take('eve')
    if (answer?.allowed === true) counts[second] = (counts[second] ?? 0) + 1
    else assert.ok((answer?.retryAfterMs ?? 0) > 0)
    await simulation.sleep(100)
  }
  return counts
}

clusterTest('a fixed window allows calls at its start', async (scene) => {
  const counts = await allowedAt(scene, { limit: 10, windowMs: 10_000, kind: 'fixed' }, 25)
  assert.equal(
    counts.slice(0, 9).reduce((a, b) => a + b),
    10,
  )
  assert.equal(
    counts.reduce((a, b) => a + b),
    30,
  )
})

clusterTest('a sliding window never exceeds its limit', async (scene) => {
  const counts = await allowedAt(scene, { limit: 10, windowMs: 10_000 }, 40)
  for (let from = 0; from + 10 <= counts.length; from++) {
    const inWindow = counts.slice(from, from + 10).reduce((a, b) => a + b)
    assert.ok(inWindow <= 11, `${inWindow} calls from second ${from} on: ${counts.join(' ')}`)
  }
  assert.ok(counts.reduce((a, b) => a + b) >= 30, counts.join(' '))
})

clusterTest('a token bucket allows a burst, then the refill rate', async (scene) => {
  const counts = await allowedAt(scene, { limit: 10, windowMs: 10_000, kind: 'bucket' }, 20)
  assert.ok((counts[0] ?? 0) + (counts[1] ?? 0) >= 10, counts.join(' '))
  const later = counts.slice(5).reduce((a, b) => a + b)
  assert.ok(later >= 13 && later <= 17, counts.join(' '))
})

clusterTest(
  'addresses of one IPv6 network share a limit by address, and have one each by name',
  async ({ clients: [client] }) => {
    const from = async (by: 'name' | 'address'): Promise<number> => {
      const limiter = client.rateLimiter(`callers by ${by}`, { limit: 5, windowMs: 60_000, by })
      let allowed = 0
      for (let i = 1; i <= 10; i++) if ((await limiter.take(`2001:db8:1:2::${i}`)).allowed) allowed++
      await limiter.reset('2001:db8:1:2::1')
      return allowed
    }
    assert.deepEqual([await from('name'), await from('address')], [10, 5])
    assert.throws(
      () => client.rateLimiter('x', { limit: 1, windowMs: 1, by: 'ip' as 'name' }),
      /"name" or "address", not "ip"/,
    )
  },
)

clusterTest('reset allows a subject again at once', async ({ clients: [client] }) => {
  // These two collide, so the second uses its fallback key.
  for (const [name, subject] of [
    ['a', 'b/c'],
    ['a/b', 'c'],
  ] as const) {
    const limiter = client.rateLimiter(name, { limit: 1, windowMs: 60_000 })
    const allowed = async (): Promise<boolean> => (await limiter.take(subject)).allowed
    assert.deepEqual([await allowed(), await allowed()], [true, false])
    await limiter.reset(subject)
    assert.deepEqual([await allowed(), await allowed()], [true, false])
  }
})

clusterTest('a denied call reports an accurate retryAfterMs', async ({ simulation, clients: [client] }) => {
  for (const kind of ['fixed', 'sliding', 'bucket'] as const) {
    const limiter = client.rateLimiter(`again ${kind}`, { limit: 4, windowMs: 10_000, kind })
    for (let i = 0; i < 20; i++) {
      const { allowed, retryAfterMs } = await limiter.take('eve')
      if (allowed) continue
      await simulation.sleep(retryAfterMs)
      assert.equal((await limiter.take('eve')).allowed, true, `${kind}, after ${retryAfterMs} ms`)
    }
  }
})

clusterTest('instances whose clocks differ by hours share one limit', async ({ simulation, clients }) => {
  for (const byMs of [86_400_000, -2 * 86_400_000]) {
    simulation.process('bob').clock.jumpWall(byMs)
    for (const kind of ['fixed', 'sliding', 'bucket'] as const) {
      const limits = clients.map((client) => client.rateLimiter(kind, { limit: 6, windowMs: 3_600_000, kind }))
      let allowed = 0
      for (let i = 0; i < 20; i++) {
        const answer = await limits[i % 2]?.take(String(byMs))
        if (answer?.allowed === true) allowed++
        else assert.ok((answer?.retryAfterMs ?? Number.NaN) <= 3_600_000)
      }
      assert.equal(allowed, 6, kind)
    }
  }
})

clusterTest('a key with a TTL expires, and touch extends it', async ({ simulation, clients: [ann, bob] }) => {
  const sessions = ann.with({ codec: codecs.text, prefix: 'session/' })
  const put = async (name: string) => sessions.put(name, name, { ttlSeconds: 60 })
  // All but the first share its lease.
  await Promise.all(['a', 'b', 'c'].map(put))
  assert.equal((await ann.leases()).length, 1)
  await simulation.sleep(50_000)
  assert.equal(await bob.touch('session/b', 60), true)
  await simulation.sleep(30_000)
  assert.deepEqual(
    (await sessions.scan().all()).map(({ key }) => key),
    ['b'],
  )
  assert.equal(await bob.touch('session/a', 60), false)
  await simulation.sleep(60_000)
  assert.equal((await sessions.scan().all()).length, 0)
})

clusterTest('instances that alternately touch a key write only when its TTL has run down', async (scene) => {
  const { simulation, clients } = scene
  const [ann, bob] = clients
  const versionOf = async () => (await ann.get('session/a'))?.version ?? 0
  await ann.put('session/a', 'x', { ttlSeconds: 600 })
  const touchTwice = async () => {
    for (const client of clients) assert.equal(await client.touch('session/a', 600), true)
  }
  for (let i = 0; i < 10; i++) await touchTwice()
  assert.equal(await versionOf(), 1)
  for (let i = 0; i < 40; i++) {
    await simulation.sleep(30_000)
    await touchTwice()
  }
  const writes = (await versionOf()) - 1
  assert.ok(writes >= 10 && writes <= 42, `${writes} writes`)
  await simulation.sleep(590_000)
  assert.ok((await versionOf()) > 0)

  // Bob's process owns this lease, and the key must outlive it.
  const held = await bob.grantLease(60)
  await bob.put('session/b', 'x', { lease: held })
  assert.equal(await ann.touch('session/b', 600), true)
  await held.revoke()
  assert.ok(await ann.get('session/b'))
})

clusterTest('follow reports the current value, then each change once', async (scene) => {
  const { simulation, clients } = scene
  const [ann, bob] = clients
  const settings = ann.with({ codec: codecs.json<number>(), prefix: 'settings/' })
  await settings.put('n', 0)
  const errors: unknown[] = []
  const onError = (error: unknown): void => void errors.push(error)
  const following = bob.with({ codec: codecs.json<number>(), prefix: 'settings/' }).follow('n', { onError })
  const all = bob.with({ codec: codecs.json<number>(), prefix: 'settings/' }).followAll({}, { onError })
  assert.equal(following.current, undefined)
  await Promise.all([following.ready, all.ready])
  assert.equal(following.current, 0)
  const seen: (number | undefined)[] = []
  const reading = (async () => {
    for await (const value of following) seen.push(value)
  })()
  await simulation.sleep(1_000)
  for (let n = 1; n < 20; n++) await settings.put('n', n)
  await ann.put('settings/n', 'no JSON')
  await settings.put('m', 7)
  await settings.delete('n')
  await simulation.sleep(1_000)
  assert.equal(following.current, undefined)
  assert.deepEqual([...all.current], [['m', 7]])
  following.close()
  all.close()
  await reading
  // The undecodable value left the previous one in place.
  assert.deepEqual(seen, [...Array.from({ length: 20 }, (_, n) => n), 19, undefined])
  assert.deepEqual(
    errors.map((error) => error instanceof SkeinError && error.code),
    ['codec-failed', 'codec-failed'],
  )
})

clusterTest(
  'bulk writes and reads handle any number of keys, and a failure reports its progress',
  async ({ clients: [client] }) => {
    const view = client.with({ codec: codecs.text, prefix: 'many/' })
    const names = Array.from({ length: 350 }, (_, i) => String(i))
    const { done } = await client.writeMany(names.map((name) => view.op.put(name, name)))
    assert.equal(done, 350)
    const found = await view.getMany(['no', ...names])
    assert.deepEqual(
      found.map((entry) => entry?.value),
      [undefined, ...names],
    )
    const twice = [...names, '349'].map((name) => view.op.delete(name))
    const tooLarge = view.op.put('large', 'x'.repeat(2_000_000))
    const error: unknown = await client.writeMany([...twice, tooLarge]).catch((why: unknown) => why)
    assert.ok(error instanceof SkeinError)
    assert.deepEqual([error.code, error.details['done'], error.details['maybe']], ['request-too-large', 351, 351])
    assert.equal((await view.scan().all()).length, 0)
  },
)

clusterTest('an uncontended lock takes one transaction to acquire and one to release', async ({ clients }) => {
  const [ann, bob] = clients
  const calls: string[] = []
  const { txn, range } = ann
  const counted = { txn, range }
  Object.assign(ann, {
    txn: (...given: Parameters<typeof txn>) => (calls.push('txn'), counted.txn(...given)),
    range: (...given: Parameters<typeof range>) => (calls.push('range'), counted.range(...given)),
  })
  const lock = await ann.lock('a')
  assert.equal(await bob.tryLock('a'), undefined)
  await lock.release()
  // One creates the key, and one deletes it. The lease is kept for the next lock.
  assert.deepEqual(calls, ['txn', 'txn'])
  assert.equal((await ann.leases()).length, 1)
  const next = await bob.tryLock('a')
  assert.ok(next)
  await next.release()
})
