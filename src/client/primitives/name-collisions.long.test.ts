/** Tests that colliding names and mistyped options are rejected, and merely similar names are not. */
import assert from 'node:assert/strict'
import { codecs, type Client, type Codec } from '../index.ts'
import { text } from '../../platform/base/index.ts'
import { clusterTest } from '../simulated.testkit.ts'

const HOUR = { limit: 3, windowMs: 3_600_000 }

/** The error must name both. */
async function refusesBoth(call: () => unknown, ...both: readonly string[]): Promise<void> {
  await assert.rejects(
    async () => call(),
    ({ message }: Error) => both.every((name) => message.includes(name)),
    both.join(' and '),
  )
}

clusterTest('a limit and a counter with the same key: the second is rejected', async ({ clients: [ann, bob] }) => {
  await ann.rateLimiter('logins', HOUR).take('ann')
  await refusesBoth(() => bob.counter('logins/ann').add(), 'counter logins/ann', 'rate limit logins for ann')
  await refusesBoth(() => bob.counter('logins/ann').get(), 'counter logins/ann', 'rate limit logins for ann')
  assert.equal(await bob.counter('logins/total').add(), 1)
  await refusesBoth(() => ann.rateLimiter('logins', HOUR).take('total'), 'counter logins/total', 'logins for total')
  // The rejection is not cached once the collision is gone.
  await bob.delete('logins/total')
  assert.equal((await ann.rateLimiter('logins', HOUR).take('total')).allowed, true)
})

clusterTest('differently named limits never interfere, whatever their subjects', async (it) => {
  const { simulation, clients } = it
  const [ann, bob] = clients
  const left = async (client: Client, name: string, subject: string): Promise<number> =>
    (await client.rateLimiter(name, HOUR).take(subject)).remaining
  type Limited = readonly [name: string, subject: string]
  const pairs: readonly (readonly [Limited, Limited])[] = [
    [
      ['api', 'v1/ann'],
      ['api/v1', 'ann'],
    ],
    [
      ['web/v1', 'ann'],
      ['web', 'v1/ann'],
    ],
    [
      ['a', '\u0001b/c'],
      ['a', 'b/c'],
    ],
    [
      ['a/b', '\u0001c'],
      ['a/b', 'c'],
    ],
  ]
  for (const [first, second] of pairs) {
    assert.deepEqual([await left(ann, ...first), await left(bob, ...second)], [2, 2], String(first))
    assert.deepEqual([await left(bob, ...first), await left(ann, ...second)], [1, 1], String(first))
    await ann.rateLimiter(first[0], HOUR).reset(first[1])
    await simulation.sleep(1_500)
    assert.equal(await left(bob, ...second), 0, String(first))
    assert.equal(await left(bob, ...first), 2, String(first))
  }
})

clusterTest('a limit keeps using its fallback key after the colliding one expires', async (it) => {
  const { simulation, clients } = it
  const [ann, bob] = clients
  const MINUTE = { limit: 100, windowMs: 60_000 }
  const left = async (client: Client, name: string, subject: string): Promise<number> =>
    (await client.rateLimiter(name, MINUTE).take(subject)).remaining
  await left(ann, 'api', 'v1/ann')
  let least = 100
  for (let minute = 0; minute < 6; minute++) {
    // Both clients share one count, whichever key holds it.
    const [one, other] = [await left(ann, 'api/v1', 'ann'), await left(bob, 'api/v1', 'ann')]
    assert.equal(other, one - 1, `minute ${minute}`)
    least = Math.min(least, other)
    await simulation.sleep(50_000)
  }
  assert.ok(least < 98)
  // After a long idle time the primary key, which older clients know, is used again.
  await simulation.sleep(600_000)
  assert.equal(await left(bob, 'api/v1', 'ann'), 99)
  assert.deepEqual(
    (await ann.range({ prefix: 'api/' })).kvs.map(({ key }) => text(key)),
    ['api/v1/ann'],
  )
})

clusterTest(
  'a limit shares its count with 0.3.0 clients, which know only the primary key',
  async ({ clients: [ann, bob] }) => {
    type Noted = { readonly used: number; readonly times: readonly number[]; readonly of?: string }
    const notes = ann.with({ codec: codecs.json<Noted>() })
    assert.equal((await ann.rateLimiter('api/v1', HOUR).take('ann')).remaining, 2)
    // An older client records one more call.
    await notes.update('api/v1/ann', (noted) => {
      assert.equal(noted?.of, 'api/v1')
      return { ...noted, used: 2, times: [...noted.times, ...noted.times] }
    })
    assert.equal((await bob.rateLimiter('api/v1', HOUR).take('ann')).remaining, 0)
  },
)

clusterTest('rejects names that fall inside a queue’s jobs', async ({ clients: [ann, bob] }) => {
  const mails = ann.queue('mails', codecs.text)
  await refusesBoth(() => ann.queue('mails/jobs', codecs.text), 'queue mails/jobs', 'queue mails')
  await refusesBoth(() => ann.counter('mails/jobs/total').add(), 'counter mails/jobs/total', 'queue mails')
  await refusesBoth(() => ann.tryLock('mails/jobs'), 'lock mails/jobs', 'queue mails')
  await refusesBoth(() => ann.rateLimiter('mails', HOUR).take('jobs/a'), 'limit mails for jobs/a', 'queue mails')
  bob.counter('reports/dead/total')
  await refusesBoth(() => bob.queue('reports', codecs.text), 'counter reports/dead/total', 'queue reports')
  // Names that only begin alike are fine.
  await ann.counter('mails/total').add()
  await ann.queue('mails/urgent', codecs.text).push('a')
  assert.equal(await mails.size(), 0)
})

clusterTest('a worker does not claim other queues’ jobs or lock keys', async ({ clients: [ann, bob] }) => {
  const lock = await bob.tryLock('mails/jobs')
  const mails = ann.queue('mails', codecs.text)
  assert.equal(await mails.tryTake(), undefined)
  await lock?.release()
  await bob.queue('mails/jobs', codecs.text).push('inner')
  await refusesBoth(() => mails.tryTake(), 'queue mails', 'queue mails/jobs')
})

clusterTest('rejects mistyped options, and accepts absent ones', async ({ clients: [client] }) => {
  const number = '5' as unknown as number
  const queue = client.queue('q', codecs.text)
  const calls: readonly ((client: Client) => unknown)[] = [
    () => client.get('a', { timeoutMs: number }),
    () => client.put('a', 'b', { timeoutMs: Number.NaN }),
    () => client.put('a', 'b', { ttlSeconds: number }),
    () => client.get('a', { signal: {} as AbortSignal }),
    () => client.watch({ key: 'a', startRevision: number }),
    () => client.scan({ prefix: 'a', limit: number }).all(),
    () => client.lock('a', { timeoutMs: number }),
    () => client.lock('a', { lease: 5n as never }),
    () => client.barrier('a').wait({ timeoutMs: number }),
    () => client.counter('a').add(1, { ttlSeconds: number }),
    () => client.rateLimiter('a', { limit: 1, windowMs: number }),
    () => client.rateLimiter('a', { limit: 1, windowMs: 1, kind: 'other' as 'fixed' }),
    () => queue.push('a', { delayMs: number }),
    () => queue.push('a', { at: number as unknown as Date }),
    () => queue.take({ timeoutMs: number }),
    () => queue.work(async () => undefined, { concurrency: number }),
    () => queue.work(async () => undefined, { concurrency: Number.POSITIVE_INFINITY }),
    () => client.with({ codec: codecs.text }).follow('a', { onError: number as never }),
    () => client.queue('x', {} as Codec<string>),
    () => client.spaces.create('x', { kind: 'availabel' as 'available' }),
    () => client.spaces.create('x', { kind: 'wide' as 'available' }),
  ]
  for (const call of calls) await assert.rejects(async () => call(client), { code: 'invalid-request' }, String(call))
  const none = undefined as unknown as number
  await client.put('a', 'b', { timeoutMs: null as unknown as number })
  await (await client.lock('a', { timeoutMs: none, ttlSeconds: none })).release()
  await queue.push('a')
  assert.equal((await queue.take({ timeoutMs: null as unknown as number })).value, 'a')
})
