/** `skein import` at the limits of both stores: sizes, permissions, TLS, other libraries, and what a dry run predicts. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { after, before, describe, test, type TestContext } from 'node:test'
import { createServer as createTlsServer } from 'node:tls'
import { Queue, Worker } from 'bullmq'
import { Redis } from 'ioredis'
import { type RedisServer, startRedis } from '../../bench/redis.ts'
import { type CommandResult, runHere, untilTrue } from '../../src/cli/cli.testkit.ts'
import { connectRedis } from '../../src/cli/migration/drivers.ts'
import { type Client, codecs, Skein } from '../../src/index.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { startCluster, type TestCluster } from '../support/cluster.testkit.ts'
import { named } from '../support/migration.testkit.ts'

const PATIENCE_MS = 120_000
const DAY_MS = 86_400_000

describe('imports at the limits', { skip: missing('redis-server') }, () => {
  let cluster: TestCluster
  let client: Client
  let server: RedisServer
  let redis: Redis
  let url = ''
  before(async () => {
    ;[cluster, server] = await Promise.all([startCluster(1), startRedis()])
    client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: PATIENCE_MS })
    redis = new Redis(server.port, '127.0.0.1')
    await redis.config('SET', 'appendonly', 'no')
    url = `redis://127.0.0.1:${server.port}`
  })
  after(async () => {
    client?.close()
    redis?.disconnect()
    await Promise.all([cluster?.close(), server?.stop()])
  })

  const run = (from: string, ...words: readonly string[]): Promise<CommandResult> =>
    runHere([...words, '--url', from, '--endpoints', cluster.endpoints.join(), '--timeout', `${PATIENCE_MS}ms`])
  const revision = async (): Promise<number | undefined> => (await client.range({ key: 'x' })).header?.revision
  function bullmq(t: TestContext, name: string): Queue {
    const queue = new Queue(name, { connection: { host: '127.0.0.1', port: server.port } })
    t.after(() => queue.close())
    return queue
  }

  test('a job with default options survives one lost worker, and is not retried after a failure', async (t) => {
    await bullmq(t, 'stalls').add('default', {})
    assert.equal((await run(url, 'import', 'bullmq', 'stalls')).code, 0)
    const queue = client.queue('stalls', codecs.json())
    const lease = await client.grantLease(600)
    await queue.take({ lease })
    await lease.revoke()
    await (await queue.tryTake())?.fail(new Error('its own failure'))
    const errors: string[] = []
    for await (const { error = '' } of queue.list({ state: 'dead' })) errors.push(error)
    assert.deepEqual(errors, ['its own failure'])
  })

  test('a job stays in Redis with the one that keepLastIfActive has kept behind it', async (t) => {
    const old = bullmq(t, 'kept')
    const options = { attempts: 2, backoff: DAY_MS, deduplication: { id: 'page', keepLastIfActive: true } }
    await old.add('first', {}, options)
    const worker = new Worker('kept', null, { connection: { host: '127.0.0.1', port: server.port } })
    t.after(() => worker.close())
    const active = await worker.getNextJob('token')
    await old.add('second', {}, options)
    await active?.moveToFailed(new Error('once'), 'token')
    for (const more of [['--dry-run'], ['--lossy'], ['--backend']]) {
      const ran = await run(url, 'import', 'bullmq', 'kept', ...more)
      assert.deepEqual([ran.code, named(ran)], [1, ['1']])
      assert.match(ran.stderr, /keepLastIfActive/)
    }
    assert.deepEqual([await old.getDelayedCount(), await redis.hget('bull:kept:dn:page', 'name')], [1, 'second'])
  })

  test('the advised schedules tick when the job schedulers did, and push the same jobs', async (t) => {
    const old = bullmq(t, 'advised')
    const repeats = {
      local: { pattern: '0 9 1 * *' },
      monthStep: { pattern: '0 9 */30 * 1', tz: 'America/New_York' },
      weekStep: { pattern: '0 0 9 29 * */6', tz: 'Asia/Tokyo' },
      oneField: { pattern: '0 9 */30 * *', tz: 'UTC' },
    }
    const template = { name: 'report', data: { to: 'ann' }, opts: { attempts: 3, backoff: 500 } }
    for (const [id, repeat] of Object.entries(repeats)) await old.upsertJobScheduler(id, repeat, template)
    const { stdout } = await run(url, 'import', 'bullmq', 'advised')
    assert.equal(stdout.match(/it has no tz/g)?.length, 1)
    const { schedules } = client.queue('advised', codecs.json())
    for (const [, words] of stdout.matchAll(/queue\.schedules\.set\((.*)\)$/gm)) {
      const call = JSON.parse(`[${words}]`) as Parameters<typeof schedules.set>
      assert.deepEqual(call[3], { attempts: 3, backoffMs: 500, backoffFactor: 1 })
      await schedules.set(...call)
    }
    for (const id of Object.keys(repeats)) {
      const [schedule, scheduler] = await Promise.all([schedules.get(id), old.getJobScheduler(id)])
      assert.deepEqual(
        [schedule?.nextMs, schedule?.value],
        [scheduler?.next, { name: 'report', data: template.data }],
        id,
      )
    }
  })

  test('a queue of another library is refused before it is paused', async (t) => {
    const old = bullmq(t, 'foreign')
    await old.add('plain', {})
    const refusal = async (...more: readonly string[]): Promise<string> => {
      const ran = await run(url, 'import', 'bullmq', 'foreign', ...more)
      assert.deepEqual([ran.code, await old.isPaused(), await old.count()], [1, false, 1])
      return ran.stderr
    }
    await redis.hset('bull:foreign:meta', 'version', 'bullmq-pro:7.30.0')
    assert.match(await refusal(), /written by "bullmq-pro:7.30.0".*--lossy/s)
    await redis.zadd('bull:foreign:groups:limit', 1, 'tenant')
    assert.match(await refusal('--lossy'), /BullMQ Pro, and has groups/)
    await redis.del('bull:foreign:groups:limit')
    assert.equal((await run(url, 'import', 'bullmq', 'foreign', '--lossy')).stdout, '1 jobs moved\n')
    await redis.set('bull:classic:id', 1)
    assert.match((await run(url, 'import', 'bullmq', 'classic')).stderr, /written by Bull/)
  })

  test('a dry run names the jobs that the import names, and no job ends either', async (t) => {
    const old = bullmq(t, 'alike')
    await old.add('first', {}, { jobId: 'same' })
    await old.add('second', {}, { deduplication: { id: 'same' } })
    await old.add('backwards', {}, { jobId: 'backwards', attempts: 2, backoff: -5 })
    await old.add('never', {}, { jobId: 'never', delay: 1e19 })
    await old.add('long', {}, { jobId: 'l'.repeat(1_880), delay: DAY_MS })
    await old.add('huge', {}, { jobId: 'huge' })
    await redis.hset('bull:alike:huge', 'data', JSON.stringify('x'.repeat(20_000_000)))
    await redis.lpush('bull:alike:wait', Buffer.from([0xff]))
    await old.add('last', 'x'.repeat(1_572_000), { removeOnFail: true })
    const sentBefore = await sentBytes()
    for (const more of [['--dry-run'], []]) {
      const ran = await run(url, 'import', 'bullmq', 'alike', ...more)
      assert.deepEqual([ran.code, named(ran)], [1, ['0xff', '2', 'backwards', 'huge', 'l'.repeat(1_880), 'never']])
      assert.match(ran.stdout, /^2 jobs /)
      assert.match(ran.stderr, /^1 jobs lose removeOnFail/m)
    }
    assert.ok((await sentBytes()) - sentBefore < 10_000_000)
  })

  const sentBytes = async (): Promise<number> =>
    Number(/total_net_output_bytes:(\d+)/.exec(await redis.info('stats'))?.[1])
  async function urlOfUser(name: string, ...rules: readonly string[]): Promise<string> {
    await redis.call('ACL', 'SETUSER', name, 'on', '>word', '~*', ...rules)
    return url.replace('//', `//${name}:word@`)
  }

  test('a Redis user needs only what the import does, and is told what is missing before anything changes', async (t) => {
    await redis.hset('acl:a', 'b', 'c')
    const reader = await urlOfUser('reader', '+@read')
    assert.equal((await run(reader, 'import', 'redis', 'acl:')).stdout, '1 values copied\n')
    assert.match((await run(`${reader}/2`, 'import', 'redis', 'acl:')).stderr, /NOPERM.*\+select/s)
    const old = bullmq(t, 'acl')
    await old.add('stays', {})
    const partial = await urlOfUser('partial', '+@read', '+@write', '+eval', '-xadd')
    for (const more of [['--dry-run'], []]) {
      const ran = await run(partial, 'import', 'bullmq', 'acl', ...more)
      assert.deepEqual([ran.code, await old.isPaused()], [1, false])
      assert.match(ran.stderr, /XADD.*ACL SETUSER/s)
    }
    assert.equal((await run(await urlOfUser('partial', '+xadd'), 'import', 'bullmq', 'acl')).code, 0)
  })

  test('rediss:// sends the host name, and no address', async (t) => {
    const names: string[] = []
    const proxy = createTlsServer({
      SNICallback(name, done) {
        names.push(name)
        done(new Error('no certificate'))
      },
    })
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    t.after(() => proxy.close())
    const { port } = proxy.address() as AddressInfo
    for (const host of ['localhost', '127.0.0.1']) await assert.rejects(connectRedis(`rediss://${host}:${port}`))
    assert.deepEqual(names, ['localhost'])
  })

  test('large keys of every type are named after little is read, with or without MEMORY USAGE', async () => {
    const fill = `for i = 1, 400 do
      local element = i .. string.rep('x', 100000)
      redis.call('RPUSH', 'big:list', element) redis.call('SADD', 'big:set', element)
      redis.call('HSET', 'big:hash', i, element) redis.call('ZADD', 'big:zset', i, element)
    end
    for i = 1, 30000 do redis.call('SADD', 'big:fits', i .. 'x') end`
    await redis.eval(fill, 0)
    for (const from of [url, await urlOfUser('hosted', '+@read', '-memory')]) {
      const sentBefore = await sentBytes()
      const ran = await run(from, 'import', 'redis', 'big:', '--to', from)
      assert.deepEqual([ran.code, ran.stdout], [1, '1 values copied\n'])
      assert.deepEqual(named(ran), ['big:hash', 'big:list', 'big:set', 'big:zset'])
      assert.ok((await sentBytes()) - sentBefore < 30_000_000)
    }
    await redis.del('big:hash', 'big:list', 'big:set', 'big:zset')
  })

  test('a dry run draws every limit where the import does', async () => {
    await redis.set('edge:lasting', 'a', 'EX', 9_100_000_000)
    await redis.set('edge:long', 'a', 'EX', 8_900_000_000)
    await redis.set(`edge:${'\0'.repeat(1_000)}`, 'zero bytes count twice')
    for (const less of [0, 2, 10, 20, 40, 90]) await redis.set(`edge:${less}`, 'x'.repeat(1_572_864 - less))
    const before1 = [await revision(), await client.leases()]
    const dry = await run(url, 'import', 'redis', 'edge:', '--dry-run')
    assert.deepEqual([await revision(), await client.leases()], before1)
    const ran = await run(url, 'import', 'redis', 'edge:')
    assert.deepEqual([dry.code, named(dry), dry.stdout.replace('would be ', '')], [1, named(ran), ran.stdout])
    assert.deepEqual(
      ['lasting', 'long', '0', '90'].map((key) => named(ran).includes(`edge:${key}`)),
      [true, false, true, false],
    )
  })

  test('a dry run meets the quota and the permissions of Skein, and raises no alarm', async (t) => {
    const small = await startCluster(1, { quotaBytes: 4_000_000 })
    const own = Skein.connect({ endpoints: small.endpoints, timeoutMs: PATIENCE_MS })
    t.after(async () => {
      own.close()
      await small.close()
    })
    const at = ['--url', url, '--endpoints', small.endpoints.join(), '--timeout', `${PATIENCE_MS}ms`]
    for (let i = 0; i < 50; i++) await redis.set(`full:${i}`, 'x'.repeat(100_000))
    const full = await runHere(['import', 'redis', 'full:', '--dry-run', ...at])
    assert.deepEqual([full.code, /quota-exceeded/.test(full.stderr)], [1, true])
    await own.put('still', 'writable')

    // Old versions take a third of the quota, but the import would get them compacted.
    for (let i = 0; i < 14; i++) await own.put('rewritten', 'x'.repeat(100_000))
    await own.delete('rewritten')
    for (let i = 0; i < 27; i++) await redis.set(`fits:${i}`, 'x'.repeat(100_000))
    for (const more of [['--dry-run'], []]) {
      const ran = await runHere(['import', 'redis', 'fits:', ...at, ...more])
      assert.deepEqual([ran.code, /not checked/.test(ran.stderr)], [0, false], ran.stderr)
    }

    await redis.mset('mixed:mine', 'a', 'mixed:theirs', 'b')
    await own.users.add('root', 'word')
    await own.users.roles.add('root')
    await own.users.grant('root', 'root')
    await own.users.add('mover', 'word')
    await own.users.roles.add('mover')
    await own.users.roles.allow('mover', 'read', { prefix: 'mixed/' })
    await own.users.roles.allow('mover', 'readwrite', { prefix: 'mixed/mine' })
    await own.users.grant('mover', 'mover')
    await own.users.enable()
    for (const more of [['--dry-run'], []]) {
      const ran = await runHere(['import', 'redis', 'mixed:', '--user', 'mover:word', ...at, ...more])
      assert.deepEqual([ran.code, named(ran), ran.stdout.slice(0, 8)], [1, ['mixed:theirs'], '1 values'])
    }
  })

  test('an idle connection sends heartbeats, so that no idle timeout closes it', async (t) => {
    const idle = await connectRedis(url)
    t.after(() => idle.close())
    const id = Number(await idle.call('CLIENT', 'ID'))
    const lastCommand = async (): Promise<string> => String(await redis.call('CLIENT', 'LIST', 'ID', id))
    await untilTrue('it has sent PING', async () => (await lastCommand()).includes('cmd=ping'))
  })
})
