/** Nested options, times with units, and the refusal of views that do not do what they seem to. */
import assert from 'node:assert/strict'
import { codecs, findJob, type Codec } from './index.ts'
import { clusterTest } from './simulated.testkit.ts'

const wrong = (options: unknown): never => options as never

clusterTest('a view in a queue’s prefix is refused, whichever comes first', async ({ clients: [client] }) => {
  await client.queue('mails').push('', { id: 'a' })
  await findJob(client, 'mails', 'a')
  for (const prefix of ['', 'mail', 'mails-sent/']) client.with({ prefix })
  client.with({ prefix: 'app/' }).with({ prefix: 'docs/7/' })
  client.queue('app/work')
  for (const prefix of ['mails/', 'mails/jobs/']) assert.throws(() => client.with({ prefix }), /of the queue mails:/)
  assert.throws(() => client.queue('app/docs'), /of the queue app\/docs:/)
})

clusterTest('ordering numbers by their digits is refused', async ({ clients: [ann] }) => {
  const byte: Codec<number> = { name: 'byte', encode: (n) => Uint8Array.of(n), decode: ([n = 0]) => n }
  ann.with({ codec: byte }).when('a').value.greaterThan(10)
  ann.with({ codec: codecs.text }).when('a').value.greaterThan('10')
  ann.with({}).when('a').value.equals(10)
  ann.with({}).when('a').version.lessThan(10)
  assert.throws(() => ann.with({}).when('a').value.greaterThan(10), /compare numbers in transact/)
  assert.throws(() => ann.with({}).when('a').value.lessThan(-0.5), /compare numbers in transact/)
})

clusterTest('options from a callback or in an argument are checked', async ({ clients: [client] }) => {
  const queue = client.queue('q')
  const calls: readonly (readonly [call: () => unknown, message: RegExp])[] = [
    [() => queue.pushMany([1, 2], { each: () => wrong({ jobId: 'a' }) }), /each has .* mean id/],
    [() => queue.pushMany([1], { each: () => wrong({ delay: 5 }) }), /each has .* mean delayMs/],
    [() => queue.pushMany([1], { each: wrong(async () => ({ id: 'a' })) }), /each must return options/],
    [() => queue.pushMany([1], { each: () => wrong('a') }), /each must return options/],
    [() => client.space('other', wrong({ type: 'available' })), /client.space has no option "type"/],
    [() => client.scaling.setPolicy(wrong({ min: 3, max: 3, shrinkAfter: 5 })), /mean shrinkAfterMs/],
    [() => queue.push(1, wrong({ every: 'day' })), /queue.push has no option "every"/],
    [() => client.rateLimiter('r', wrong({ limit: 1, windowMs: 5, window: 'x' })), /both window and windowMs/],
  ]
  for (const [call, message] of calls) await assert.rejects(async () => call(), { message })
  assert.equal(await queue.size(), 0)
})

clusterTest(
  'times with several units are stored as older releases read them',
  async ({ clients: [client], warnings }) => {
    const queue = client.queue('q')
    const rate = { limit: 5, window: '1m30s' } as const
    await queue.configure({ keepDone: '1h30m', keepDead: '1d12h', rate, groups: { rate } })
    const stored = { limit: 5, windowMs: 90_000 }
    const { keepDone, keepDead, rate: own, groups } = await queue.settings()
    assert.deepEqual([keepDone, keepDead, own, groups?.rate], ['90min', '36h', stored, stored])
    await queue.schedules.set('s', { every: '1h30m' }, 0, { keepResult: '1m30s' })
    const { schedule, options } = (await queue.schedules.get('s')) ?? {}
    assert.deepEqual([schedule, options], [{ everyMs: 5_400_000 }, { keepResult: '90s' }])
    const id = await queue.push(0, { keepResult: '1h30m' })
    await (await queue.take()).completeWith(7)
    assert.equal(await queue.result(id), 7)
    const limiter = client.rateLimiter('limit', { limit: 1, window: '1h30m' })
    await limiter.take('a')
    assert.equal(Math.round((await limiter.take('a')).retryAfterMs / 60_000), 90)
    await assert.rejects(queue.schedules.set('s', wrong({ every: 'day' }), 0), /every is a time/)
    await assert.rejects(queue.configure({ rate: wrong({ ...rate, windowMs: 1 }) }), /not both/)
    assert.deepEqual(warnings, [])
  },
)
