/** Tests that an unknown option is refused with the right name. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unknownOption } from '../../platform/base/index.ts'
import { checkClientOptions, codecs, sessionStore, type Client } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

/** Bypasses the type checker, as JavaScript callers do. */
const wrong = (options: object): never => options as never

clusterTest('a schedule with an unknown field is rejected', async (it) => {
  const jobs = it.clients[0].queue('jobs', codecs.text)
  const cron = '0 9 * * *'
  const schedules = [
    [{ cron, timezone: 'UTC' }, 'zone'],
    [{ cron, tz: 'UTC' }, 'zone'],
    [{ every: 5_000 }, 'everyMs'],
  ]
  for (const [schedule, meant] of schedules)
    await assert.rejects(jobs.schedules.set('a', schedule as never, 'a'), {
      code: 'invalid-request',
      message: new RegExp(`did you mean ${meant as string}`),
    })
})

clusterTest('every kind of method suggests the intended option', async ({ clients: [client], warnings }) => {
  const texts = client.with({ codec: codecs.text })
  const jobs = client.queue('jobs', codecs.text)
  await client.spaces.create('carts', { kind: 'available' })
  await client.spaces.createSharded('users')
  const carts = client.space('carts', { kind: 'available' })
  const users = client.space('users', { kind: 'sharded' })
  const calls: readonly (readonly [call: (client: Client) => unknown, told: RegExp])[] = [
    [() => client.put('a', 'b', wrong({ ttl: 5 })), /^client.put has no option "ttl".*mean ttlSeconds\?$/],
    [() => client.put('a', 'b', wrong({ expiresIn: 5 })), /client.put has .* ttlSeconds/],
    [() => client.get('a', wrong({ timeout: 5 })), /client.get has .* timeoutMs/],
    [
      () => client.get('a', wrong({ colour: 5 })),
      /client.get has no option "colour"; the options are timeoutMs, signal, seri/,
    ],
    [() => texts.put('a', 'b', wrong({ prevKv: true })), /view.put has .* previous/],
    [() => texts.update('a', () => 'b', wrong({ retries: 3 })), /view.update has .* attempts/],
    [() => client.txn().do(texts.op.put('a', 'b', wrong({ ttl: 5 }))), /view.op.put has .* ttlSeconds/],
    [() => client.watch(wrong({ prefix: 'a', revision: 1 })).close(), /client.watch has .* startRevision/],
    [async () => (await client.lock('l', wrong({ ttl: 5 }))).release(), /client.lock has .* ttlSeconds/],
    [() => client.counter('c').add(1, wrong({ ttlMs: 5 })), /counter.add has .* ttlSeconds/],
    [() => client.barrier('b').wait(wrong({ abortSignal: 1 })), /barrier.wait has .* signal/],
    [() => client.rateLimiter('r', wrong({ limit: 1, windowMs: 5, type: 'fixed' })), /client.rateLimiter has .*"type"/],
    [() => jobs.push('a', wrong({ delay: 5 })), /queue.push has .* delayMs/],
    [() => jobs.work(async () => undefined, wrong({ parallel: 5 })).stop(), /queue.work has .* concurrency/],
    [() => jobs.configure(wrong({ keepDoneFor: '1d' })), /queue.configure has .* keepDone/],
    [
      async () => {
        await jobs.push('a')
        await (await jobs.take()).requeue(wrong({ delay: 5 }))
      },
      /job.requeue has .* delayMs/,
    ],
    [() => client.with(wrong({ codec: codecs.text, prefx: 'a/' })), /client.with has .* prefix/],
    [() => users.with(wrong({ codec: codecs.text, prefixes: 'a/' })), /space.with has .* prefix/],
    [() => sessionStore(Object, client, wrong({ ttl: 5 })), /sessionStore has .* ttlSeconds/],
    [() => jobs.dead.retry('a', wrong({ timeout: 5 })), /queue.dead.retry has .* timeoutMs/],
    [() => client.spaces.list(wrong({ timout: 5 })), /spaces.list has .* timeoutMs/],
    [() => client.space('default').put('a', 'b', wrong({ ttl: 5 })), /client.put has .* ttlSeconds/],
    [() => carts.register('a').put('b', wrong({ ttl: 5 })), /register.put has .* ttlSeconds/],
    [
      () =>
        carts
          .map('m')
          .set('a')
          .add('b', wrong({ copy: 2 })),
      /set.add has .* replicas/,
    ],
    [
      () => users.with({ codec: codecs.text, prefix: 'a:' }).get('b', wrong({ timeout: 5 })),
      /space.get has .* timeoutMs/,
    ],
  ]
  for (const [call, message] of calls)
    await assert.rejects(async () => call(client), { code: 'invalid-request', message })
  assert.equal(await texts.get('a'), undefined)
  await jobs.work(async () => undefined).stop(wrong({ within: 5 }))
  assert.match(warnings.join('\n'), /^unknown-option: worker.stop has .* withinMs\?$/)
  const before = warnings.length
  await client.put('a', 'b', { ttlSeconds: 5, timeoutMs: 1_000 })
  await texts.put('a', 'b', { previous: true, ttlSeconds: 5 })
  await texts.update('a', (value) => `${value}c`, { attempts: 3, keepTtl: true })
  await client.get('a', null as never)
  await jobs.push('a', { delayMs: 5, attempts: 3 })
  await client.counter('c').add(1, { ttlSeconds: 60 })
  await client.rateLimiter('r', { limit: 1, windowMs: 1_000 }).take('ann')
  assert.deepEqual(warnings.slice(before), [])
})

test('refuses unknown client and TLS options', () => {
  for (const [options, message] of [
    [{ servers: ['b:1'] }, /^Skein.connect has no option "servers"; did you mean endpoints\?/],
    [{ tls: { caFile: 'ca.pem' } }, /^tls has no option "caFile"/],
    [{ tls: { files: { cafile: 'ca.pem' } } }, /^tls.files has no option "cafile"/],
    [{ auth: { user: 'a', password: 'b' } }, /^auth has no option "user"/],
    [{ hedgeReads: { after: 5 } }, /^hedgeReads has .* mean afterMs/],
  ] as const)
    assert.throws(() => checkClientOptions(wrong({ endpoints: ['a:1'], ...options })), { message })
})

test('suggests a name by meaning, and none if nothing matches', () => {
  const names = ['ttlSeconds', 'timeoutMs', 'signal']
  const meant = ['ttl', 'TTL', 'ttlMs', 'maxAge', 'ttlSecond', 'timeout', 'AbortSignal', 'colour']
  const told = meant.map((name) => unknownOption('f', { [name]: 1 }, names)?.split('; ')[1])
  const ttl = 'did you mean ttlSeconds?'
  const [timeout, signal] = ['did you mean timeoutMs?', 'did you mean signal?']
  assert.deepEqual(told, [ttl, ttl, ttl, ttl, ttl, timeout, signal, 'the options are ttlSeconds, timeoutMs, signal'])
})

clusterTest('one error names all unknown options of a call', async ({ clients: [client] }) => {
  await assert.rejects(client.queue('mails').push('hello', wrong({ delay: 5, jobId: 'a', backoff: 1 })), {
    message: 'queue.push has no option "delay", "jobId", "backoff"; did you mean delayMs, id, backoffMs?',
  })
})

clusterTest('a call that returns a promise rejects, and another throws', async ({ clients: [client], warnings }) => {
  const [jobs, photos, bad] = [client.queue('jobs'), client.bucket('photos'), wrong({ timeout: 5 })]
  await client.spaces.createSharded('users')
  const users = client.space('users', { kind: 'sharded' })
  const snapshot = await users.snapshot()
  const refusal = (name: string): object => ({
    code: 'invalid-request',
    message: new RegExp(`^${name} has no option "timeout"`),
  })
  const rejecting: Readonly<Record<string, () => Promise<unknown>>> = {
    'queue.promote': () => jobs.promote('a', bad),
    'queue.deleteRepeated': () => jobs.deleteRepeated('a', bad),
    'queue.schedules.set': () => jobs.schedules.set('a', '@daily', 1, bad),
    'queue.schedules.get': () => jobs.schedules.get('a', bad),
    'queue.schedules.delete': () => jobs.schedules.delete('a', bad),
    'bucket.put': () => photos.put('a', '', bad),
    'bucket.get': () => photos.get('a', bad),
    'bucket.head': () => photos.head('a', bad),
    'bucket.delete': () => photos.delete('a', bad),
    'buckets.quota': () => client.buckets.quota(bad),
    'buckets.restoring': () => client.buckets.restoring(bad),
    'buckets.versions': () => client.buckets.versions('photos', bad),
    'buckets.keepVersions': () => client.buckets.keepVersions('photos', 'off', bad),
    'buckets.makePublic': () => client.buckets.makePublic('photos', bad),
    'buckets.makePrivate': () => client.buckets.makePrivate('photos', bad),
    'buckets.listObjects': () => client.buckets.listObjects('photos', bad),
    'buckets.size': () => client.buckets.size('photos', bad),
    'buckets.check': () => client.buckets.check(bad),
    'client.memberList': () => client.memberList(bad),
    'client.status': () => client.status('a:1', bad),
    'client.moveLeader': () => client.moveLeader(1n, bad),
    'maintenance.follow': () => client.maintenance.follow(wrong({}), bad),
    'maintenance.restore': () => client.maintenance.restore(wrong({}), bad),
    'maintenance.hashKv': () => client.maintenance.hashKv('a:1', 0, bad),
    'spaces.checkDiskLost': () => client.spaces.checkDiskLost(wrong([]), bad),
    'space.snapshot': () => users.snapshot(bad),
    'snapshot.get': () => snapshot.with({ prefix: 'a:' }).get('b', bad),
  }
  for (const [name, call] of Object.entries(rejecting)) await assert.rejects(call(), refusal(name))
  const throwing: Readonly<Record<string, () => unknown>> = {
    'queue.list': () => jobs.list(bad),
    'queue.schedules.list': () => jobs.schedules.list(bad),
    'bucket.list': () => photos.list(bad),
    'snapshot.scan': () => snapshot.scan(bad),
    'snapshot.with': () => snapshot.with(bad),
  }
  for (const [name, call] of Object.entries(throwing)) assert.throws(call, refusal(name))
  await snapshot.close()
  assert.deepEqual([await jobs.schedules.get('a'), warnings], [undefined, []])
})
