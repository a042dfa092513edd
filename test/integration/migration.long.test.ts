/** `skein import` and `skein export` against Debian's redis-server and PostgreSQL, and real BullMQ. */
import assert from 'node:assert/strict'
import { after, before, describe, test, type TestContext } from 'node:test'
import { FlowProducer, type JobsOptions, Queue, Worker } from 'bullmq'
import { Redis } from 'ioredis'
import { type RedisServer, startRedis } from '../../bench/redis.ts'
import { text, utf8 } from '../../src/platform/base/index.ts'
import { type CommandResult, skein, untilTrue } from '../../src/cli/cli.testkit.ts'
import { connectPostgresql, connectRedis, type OpenPostgresql } from '../../src/cli/migration/drivers.ts'
import { type Client, codecs, Skein } from '../../src/index.ts'
import { exportPostgresql, importBullmq, importRedis, type RedisConnection } from '../../src/ops/migration/index.ts'
import { startCluster, type TestCluster } from '../support/cluster.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { named } from '../support/migration.testkit.ts'
import { missingPostgres, type Postgres, startPostgres } from '../support/postgres.testkit.ts'
import { pause } from '../support/processes.testkit.ts'
import { distantCron } from '../support/distant-cron.testkit.ts'
import { jobsIn } from '../../src/client/queue/listing.testkit.ts'

const PATIENCE_MS = 120_000
const DAY_MS = 86_400_000
const CLOCK = { now: () => new Date(), sleep: pause }

let cluster: TestCluster
let client: Client
before(async () => {
  cluster = await startCluster(1)
  client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: PATIENCE_MS })
})
after(async () => {
  client?.close()
  await cluster?.close()
})

const run = (url: string, ...words: readonly string[]): Promise<CommandResult> =>
  skein([...words, '--url', url, '--endpoints', cluster.endpoints.join(','), '--timeout', `${PATIENCE_MS}ms`])
const revision = async (): Promise<number | undefined> => (await client.range({ key: 'x' })).header?.revision

function recorder(): { lines: string[]; problem(item: string, reason: string): void; notice(): void } {
  const lines: string[] = []
  return { lines, problem: (item, reason) => void lines.push(`${item}: ${reason}`), notice: () => undefined }
}

describe('from Redis', { skip: missing('redis-server') }, () => {
  let server: RedisServer
  let redis: Redis
  let url = ''
  before(async () => {
    server = await startRedis()
    redis = new Redis(server.port, '127.0.0.1')
    await redis.config('SET', 'appendonly', 'no')
    url = `redis://127.0.0.1:${server.port}`
  })
  after(async () => {
    redis?.disconnect()
    await server?.stop()
  })

  const connection = (db = 0): { host: string; port: number; db: number } => ({
    host: '127.0.0.1',
    port: server.port,
    db,
  })
  function bullmq(t: TestContext, name: string, db = 0, prefix = 'bull'): Queue {
    const queue = new Queue(name, { connection: connection(db), prefix })
    t.after(() => queue.close())
    return queue
  }
  /** Completes the ready jobs of a Skein queue, and returns their names in order. */
  async function drained(name: string): Promise<string[]> {
    const queue = client.queue(name, codecs.json<{ name: string }>())
    const names: string[] = []
    for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
      names.push(job.value.name)
      await job.complete()
    }
    return names
  }
  /** Imports over a connection that calls `hook` just before each removal of a job. */
  async function importWith(queue: string, hook: () => Promise<unknown>): Promise<readonly string[]> {
    const real = await connectRedis(url)
    const hooked: RedisConnection = {
      address: real.address,
      async call(command, ...args) {
        if (String(args[0]).includes("call('LREM'")) await hook()
        return real.call(command, ...args)
      },
    }
    const reporter = recorder()
    const options = { queue, prefix: 'bull', dryRun: false, lossy: false, onRenamed: () => undefined }
    await importBullmq({ ...options, client, redis: hooked, clock: CLOCK, reporter }).finally(() => real.close())
    return reporter.lines
  }

  test('the URL and the prefix select exactly one queue, or the command fails and touches none', async (t) => {
    const [other, own] = [bullmq(t, 'picked'), bullmq(t, 'picked', 3, '{app}')]
    await other.add('other', {})
    await own.add('own', {})
    await redis.call('ACL', 'SETUSER', 'mover', 'on', '>p@ss/word', '~*', '+@all')
    const as = (password: string): string => url.replace('//', `//mover:${encodeURIComponent(password)}@`)
    for (const wrong of [
      `${url}/99`,
      `${url}/3x`,
      `${url}/0?db=3`,
      `${url}/3`,
      as('secret'),
      url.replace('redis', 'REDISS'),
    ]) {
      const ran = await run(wrong, 'import', 'bullmq', 'picked')
      assert.ok([1, 3].includes(ran.code ?? 0), `${wrong}: ${ran.stderr}`)
      assert.doesNotMatch(ran.stderr, /secret/)
    }
    const ran = await run(`${as('p@ss/word')}/3`, 'import', 'bullmq', 'picked', '--prefix', '{app}')
    assert.deepEqual(ran, { code: 0, stdout: '1 jobs moved\n', stderr: '' })
    assert.deepEqual(await drained('picked'), ['own'])
    assert.deepEqual([await own.count(), await other.count(), await other.isPaused()], [0, 1, false])
  })

  test('jobs keep their order, ids, due times and data; a dry run changes nothing', async (t) => {
    const old = bullmq(t, 'ordered')
    const plain = Array.from({ length: 12 }, (_, i) => `plain ${i}`)
    for (const priority of [20, 10, 2]) await old.add(`priority ${priority}`, {}, { priority })
    for (const name of plain) await old.add(name, {})
    await old.add('custom', {}, { jobId: 'a-custom' })
    await old.add('lifo', {}, { lifo: true })
    await (await old.add('promoted', {}, { priority: 30 })).changePriority({ priority: 1 })
    const timestamp = Date.now()
    const ids = ['z', 'y', 'x']
    for (const jobId of ids) await old.add('tied', {}, { jobId, timestamp, delay: DAY_MS })
    const postponed = await old.add('postponed', {}, { timestamp: timestamp - 7 * DAY_MS, delay: 8 * DAY_MS })
    await postponed.changeDelay(2 * DAY_MS)
    await old.add('deduplicated', {}, { deduplication: { id: 'once' }, delay: 3 * DAY_MS })
    await redis.hset('bull:ordered:z', 'data', '{"n":12345678901234567891}')

    const before1 = await revision()
    assert.equal((await run(url, 'import', 'bullmq', 'ordered', '--dry-run')).stdout, '23 jobs would be moved\n')
    assert.deepEqual([await revision(), await old.count(), await old.isPaused()], [before1, 23, false])

    const ran = await run(url, 'import', 'bullmq', 'ordered')
    assert.deepEqual([ran.code, ran.stdout, await old.count()], [0, '23 jobs moved\n', 0])
    assert.equal(ran.stderr.match(/^job "\d+" has the id ".+" in Skein$/gm)?.length, 5)
    assert.match(ran.stderr, /5 jobs have another id/)
    assert.doesNotMatch(ran.stderr, /priority/)
    assert.deepEqual(await drained('ordered'), [
      'lifo',
      ...plain,
      'custom',
      'promoted',
      'priority 2',
      'priority 10',
      'priority 20',
    ])
    const delayed = await jobsIn(client.queue('ordered', codecs.json()), 'delayed')
    assert.deepEqual(
      delayed.map(({ id }) => id),
      [...ids, postponed.id, 'once'],
    )
    assert.equal(delayed[0]?.atMs, timestamp + DAY_MS)
    assert.ok((delayed[3]?.atMs ?? 0) >= timestamp + 2 * DAY_MS)
    assert.equal(
      text((await client.get('ordered/later/z'))?.value ?? utf8('')),
      '{"name":"tied","data":{"n":12345678901234567891}}',
    )
    assert.equal((await client.range({ prefix: 'moved-from-bullmq/' })).count, 0)
  })

  test('priorities above 9 keep their order among new jobs', async (t) => {
    const old = bullmq(t, 'wide')
    const backoff = { type: 'exponential', delay: DAY_MS, jitter: 0.5 }
    for (const priority of [2_000_000, 10]) await old.add(`${priority}`, {}, { priority, attempts: 9, backoff })
    assert.equal((await run(url, 'import', 'bullmq', 'wide')).code, 0)
    await client.queue('wide', codecs.json()).push({ name: '50' }, { priority: -50 })
    assert.deepEqual(await drained('wide'), ['10', '50', '2000000'])
  })

  test('what cannot be moved unchanged stays in Redis, is named, and fails the command', async (t) => {
    const old = bullmq(t, 'odd')
    await old.add('failed', {})
    await old.add('stalled', {}, { jobId: 'stuck' })
    const worker = new Worker('odd', null, { connection: connection() })
    t.after(() => worker.close(true))
    await (await worker.getNextJob('token'))?.moveToFailed(new Error('no'), 'token', false)
    await worker.getNextJob('token')
    await redis.del('bull:odd:stuck:lock')
    const lossy: Readonly<Record<string, JobsOptions>> = {
      strategy: { attempts: 2, backoff: { type: 'mine' } },
    }
    for (const [jobId, options] of Object.entries(lossy)) await old.add(jobId, {}, { jobId, ...options })
    await old.add('both', {}, { jobId: 'both', priority: 1 })
    await old.add('large', 'x'.repeat(1_600_000), { jobId: 'large' })
    await old.add('taken', {}, { jobId: 'taken' })
    await client.queue('odd', codecs.json()).push({ name: 'of Skein' }, { id: 'taken' })
    const flows = new FlowProducer({ connection: connection() })
    t.after(() => flows.close())
    await flows.add({
      name: 'p',
      queueName: 'odd',
      opts: { jobId: 'parent' },
      children: [{ name: 'c', queueName: 'odd', opts: { jobId: 'child' } }],
    })
    await old.upsertJobScheduler('report', { pattern: distantCron(), tz: 'Europe/Berlin' })
    await old.add('fine', {})

    const left = ['child', 'large', 'parent', 'stuck', 'taken']
    for (const more of [['--dry-run'], []]) {
      const ran = await run(url, 'import', 'bullmq', 'odd', ...more)
      assert.deepEqual([ran.code, named(ran)], [1, [...left, ...Object.keys(lossy)].toSorted()])
      assert.match(
        ran.stdout,
        /^2 jobs .*\nrecreate this job scheduler with queue\.schedules\.set\("report", .*Europe\/Berlin.*\n$/,
      )
      assert.match(ran.stderr, /1 failed jobs stay in Redis/)
    }
    const ran = await run(url, 'import', 'bullmq', 'odd', '--lossy')
    assert.deepEqual(named(ran), left)
    assert.match(ran.stderr, /job "strategy" loses .*custom backoff/)
    for (const id of left) assert.ok(await old.getJob(id), id)
    assert.deepEqual(await drained('odd'), ['of Skein', 'fine', 'strategy', 'both'])
  })

  test('a server that may be a node of a Redis Cluster makes the import incomplete', async (t) => {
    const real = await connectRedis(url)
    t.after(() => real.close())
    const proxy: RedisConnection = {
      address: 'proxy',
      call: (command, ...args) => real.call(['HELLO', 'INFO'].includes(command) ? 'UNKNOWN' : command, ...args),
    }
    for (const singleNode of [false, true]) {
      const reporter = recorder()
      const keys = { prefix: 'proxied:', targetPrefix: 'proxied/', encoding: 'text', keepExisting: false } as const
      await importRedis({ client, redis: proxy, clock: CLOCK, reporter, ...keys, dryRun: false, singleNode })
      assert.equal(reporter.lines.length, singleNode ? 0 : 1)
    }
  })

  test('a queue of BullMQ 5 is paused as version 5 does it, and its paused list is moved', async (t) => {
    const old = bullmq(t, 'five')
    await old.add('stays', {}, { jobId: 'stays', priority: 0, attempts: 2, backoff: { type: 'mine' } })
    await old.add('moves', {})
    await redis.hset('bull:five:meta', 'version', 'bullmq:5.58.0')
    assert.deepEqual(named(await run(url, 'import', 'bullmq', 'five')), ['stays'])
    assert.deepEqual(
      [await redis.lrange('bull:five:paused', 0, -1), await redis.exists('bull:five:wait')],
      [['stays'], 0],
    )
    assert.deepEqual(await drained('five'), ['moves'])
  })

  test('a crash between the two stores duplicates nothing, even if the job has completed in Skein since', async (t) => {
    const old = bullmq(t, 'crash')
    for (const name of ['one', 'two']) await old.add(name, {})
    await assert.rejects(
      importWith('crash', () => Promise.reject(new Error('killed'))),
      /killed/,
    )
    assert.deepEqual([await drained('crash'), await old.count()], [['one'], 2])
    assert.equal((await run(url, 'import', 'bullmq', 'crash')).code, 0)
    assert.deepEqual([await drained('crash'), await old.count()], [['two'], 0])
  })

  test('a job that changes while it is moved is not removed, and every run names it', async (t) => {
    const old = bullmq(t, 'race')
    const job = await old.add('one', { v: 1 }, { jobId: 'raced' })
    assert.match((await importWith('race', () => job.updateData({ v: 2 }))).join(), /"raced": it was changed/)
    assert.deepEqual(named(await run(url, 'import', 'bullmq', 'race')), ['raced'])
    assert.deepEqual((await old.getJob('raced'))?.data, { v: 2 })
  })

  test('an import stops if another one takes over, or if the queue is resumed', async (t) => {
    const old = bullmq(t, 'twice')
    for (const name of ['one', 'two', 'three']) await old.add(name, {})
    await assert.rejects(
      importWith('twice', () => old.resume()),
      /was resumed/,
    )
    await assert.rejects(
      importWith('twice', () => run(url, 'import', 'bullmq', 'twice')),
      /has taken over/,
    )
    assert.deepEqual(await drained('twice'), ['one', 'two', 'three'])
  })

  const stored = async (prefix: string): Promise<Record<string, string>> =>
    Object.fromEntries(
      (await client.with({ codec: codecs.bytes, prefix }).scan().all()).map(({ key, bytes }) => [key, text(bytes)]),
    )

  test('values of every type are equal, or named', async () => {
    const binary = Buffer.from([0xff, 0])
    await redis.set('v:string', '\uFEFF9007199254740993')
    await redis.set('v:empty', '')
    await redis.call('HSET', 'v:hash', '__proto__', 'a', 'b', 'c')
    await redis.rpush('v:list', 'b', 'a', 'b')
    await redis.sadd('v:set', 'b', 'a')
    await redis.zadd('v:zset', '-inf', 'low', '0.1', 'inf', '+inf', 'high')
    await redis.set(Buffer.concat([Buffer.from('v:'), binary]), 'binary key')
    await redis.set('v:bytes', binary)
    await redis.hset('v:field', 'a', binary)
    await redis.xadd('v:stream', '*', 'a', 'b')
    await redis.set('v:large', 'x'.repeat(1_600_000))
    await redis.set(`v:${'k'.repeat(2_000)}`, 'long key')
    const problems = ['v:bytes', 'v:field', `v:${'k'.repeat(2_000)}`, 'v:large', 'v:stream']
    const before1 = await revision()
    const dry = await run(url, 'import', 'redis', 'v:', '--dry-run')
    assert.deepEqual(
      [dry.code, dry.stdout, named(dry), await revision()],
      [1, '7 values would be copied\n', problems, before1],
    )
    const ran = await run(url, 'import', 'redis', 'v:')
    assert.deepEqual([ran.code, ran.stdout, named(ran)], [1, '7 values copied\n', problems])
    assert.ok(await client.get(Buffer.concat([Buffer.from('v/'), binary])))
    assert.deepEqual(await stored('v/'), {
      string: '"\uFEFF9007199254740993"',
      empty: '""',
      hash: '{"__proto__":"a","b":"c"}',
      list: '["b","a","b"]',
      set: '["a","b"]',
      zset: '[{"member":"low","score":"-Infinity"},{"member":"inf","score":0.1},{"member":"high","score":"Infinity"}]',
      '\uFFFD\0': '"binary key"',
    })
    await run(url, 'import', 'redis', 'v:bytes', '--encoding', 'raw', '--to', 'raw')
    assert.deepEqual([...((await client.get('raw'))?.value ?? [])], [...binary])
    await run(url, 'import', 'redis', 'v:field', '--encoding', 'base64', '--to', 'base64')
    assert.deepEqual(await stored('base64'), { '': '{"YQ==":"/wA="}' })
  })

  test('keys with a TTL share leases that outlast it, and existing keys are kept and named', async () => {
    const expiresMs = Date.now() + DAY_MS
    for (let i = 0; i < 50; i++) await redis.set(`t:${i}`, 'a', 'PXAT', expiresMs)
    await client.put('t/0', '"newer"')
    const ran = await run(url, 'import', 'redis', 't:')
    assert.deepEqual([ran.code, ran.stdout, named(ran)], [1, '49 values copied\n', ['t:0']])
    const leases = new Set((await client.range({ prefix: 't/' })).kvs.slice(1).map(({ lease }) => lease))
    assert.ok(leases.size < 25 && !leases.has(0n))
    for (const lease of leases) {
      const { grantedSeconds = 0 } = (await client.leaseTimeToLive(lease)) ?? {}
      assert.ok(grantedSeconds * 1_000 >= expiresMs - Date.now() && grantedSeconds <= 86_402)
    }
    const again = await run(url, 'import', 'redis', 't:', '--keep-existing', '--json')
    assert.deepEqual(
      [again.code, JSON.parse(again.stdout)],
      [0, { dryRun: false, copied: 0, unchanged: 49, problems: 0 }],
    )
    assert.equal((await stored('t/'))['0'], '"newer"')
  })

  test('a cluster node is refused, and a hash with expiring fields is named', async (t) => {
    await redis.hset('h:session', 'token', 'a')
    const real = await connectRedis(url)
    t.after(() => real.close())
    // Debian's Redis is older than HPTTL, so these two replies are those of its documentation.
    const replies: Readonly<Record<string, readonly (Uint8Array | number)[]>> = {
      HPTTL: [5_000],
      HELLO: [utf8('mode'), utf8('cluster')],
    }
    const newer: RedisConnection = {
      address: 'node',
      call: async (command, ...args) => replies[command] ?? real.call(command, ...args),
    }
    const reporter = recorder()
    const options = {
      client,
      redis: newer,
      clock: CLOCK,
      reporter,
      prefix: 'h:',
      targetPrefix: 'h/',
      encoding: 'text',
      dryRun: false,
      keepExisting: false,
    } as const
    await assert.rejects(importRedis({ ...options, singleNode: false }), /node of a Redis Cluster/)
    assert.equal((await importRedis({ ...options, singleNode: true })).copied, 0)
    assert.match(reporter.lines.join(), /"h:session": some of its fields have their own TTL/)
  })
})

describe('to PostgreSQL', { skip: missingPostgres() }, () => {
  let postgres: Postgres
  let sql: OpenPostgresql
  before(async () => {
    postgres = await startPostgres()
    sql = await connectPostgresql(postgres.url)
  })
  after(async () => {
    await sql?.close()
    await postgres?.close()
  })

  const once = (prefix: string, table: string, ...more: readonly string[]): Promise<CommandResult> =>
    run(postgres.url, 'export', 'postgresql', prefix, '--table', table, '--once', ...more)
  const rows = async (table: string): Promise<Record<string, unknown>> =>
    Object.fromEntries(
      (await sql.query(`SELECT key, value::text FROM ${table}`)).map((row) => [String(row['key']), row['value']]),
    )

  /** Follows `f/` until the table has these rows. Resolves with how the export began. */
  async function followUntil(
    wanted: Record<string, unknown>,
    meanwhile?: () => Promise<unknown>,
  ): Promise<string | undefined> {
    const own = await connectPostgresql(postgres.url)
    const stop = new AbortController()
    let began: string | undefined
    const options = {
      space: 'default',
      prefix: 'f/',
      schema: undefined,
      table: 'followed',
      mode: 'follow',
      overwrite: false,
    } as const
    const running = exportPostgresql({
      ...options,
      client,
      sql: own,
      clock: CLOCK,
      reporter: recorder(),
      signal: stop.signal,
      onSynced: ({ type }) => void (began ??= type),
    })
    try {
      await Promise.race([untilTrue('the export is in sync', () => began !== undefined), running])
      await meanwhile?.()
      const sorted = (of: object): string => JSON.stringify(Object.entries(of).toSorted(([a], [b]) => (a < b ? -1 : 1)))
      await untilTrue('the table has the rows', async () => sorted(await rows('followed')) === sorted(wanted))
      return began
    } finally {
      stop.abort()
      try {
        await running
      } finally {
        await own.close()
      }
    }
  }

  test('rows are equal, or named; the table name is an identifier; a dry run changes nothing', async () => {
    const exact = { big: '12345678901234567891.10', null: 'null', 'a"\\{,}': String.raw`"\\u0000"`, NULL: '1' }
    const bad = {
      nul: String.raw`"\u0000"`,
      half: String.raw`"\ud83d"`,
      text: 'no JSON',
      huge: '1e999999',
      deep: '['.repeat(100_000) + ']'.repeat(100_000),
    }
    for (const [key, value] of Object.entries({ ...exact, ...bad, 'k\0': '1' })) await client.put(`e/${key}`, value)
    await client.put('e/latin1', Buffer.from('"\u00E4"', 'latin1'))
    await client.put(Buffer.from('e/\u00FF', 'latin1'), '1')
    const table = 'My "orders"; --'
    const problems = [
      '0x652fff',
      ...[...Object.keys(bad), 'latin1', String.raw`k\u0000`].map((key) => `e/${key}`),
    ].toSorted()
    const dry = await once('e/', table, '--dry-run')
    assert.deepEqual([dry.code, named(dry)], [1, problems])
    assert.match(dry.stdout, /10 rows would be written, 0 deleted/)
    assert.deepEqual(await sql.query(`SELECT FROM pg_tables WHERE schemaname = 'public'`), [])
    const ran = await once('e/', table)
    assert.deepEqual([ran.code, named(ran)], [1, problems])
    const nulls = Object.fromEntries([...Object.keys(bad), 'latin1'].map((key) => [key, null]))
    assert.deepEqual(await rows('"My ""orders""; --"'), { ...exact, ...nulls })
    await client.delete('e/big')
    assert.match((await once('e/', table, '--dry-run')).stdout, /0 rows would be written, 1 deleted/)
    assert.match((await once('e/', table)).stdout, /0 rows written, 1 deleted/)
    assert.equal((await once('e/', 't'.repeat(64))).code, 3)
  })

  test('rows that mirror something else are replaced only with --overwrite', async () => {
    await client.put('g/a', '1')
    await sql.query(
      `CREATE TABLE guarded (key text PRIMARY KEY, value jsonb, revision bigint); INSERT INTO guarded VALUES ('theirs', '0', 1)`,
    )
    assert.match((await once('g/', 'guarded')).stderr, /has rows that no export has written/)
    assert.equal((await once('g/', 'guarded', '--overwrite')).code, 0)
    assert.match((await once('typo/', 'guarded')).stderr, /mirrors another space or prefix/)
    // A checkpoint of another cluster, as version 0.4.0 wrote it.
    await sql.query(`UPDATE copied SET cluster = '1' WHERE name = 'guarded'`)
    assert.match((await once('typo/', 'guarded')).stderr, /mirrors another cluster/)
    assert.deepEqual(await rows('guarded'), { a: '1' })
    assert.equal((await once('g/', 'guarded')).code, 0)
  })

  test('the rows of a cluster with the same id but other data are neither deleted nor replaced', async () => {
    await client.put('h/a', '1')
    await client.put('h/b', '2')
    assert.equal((await once('h/', 'twinned')).code, 0)
    const giveToTwin = `UPDATE copied SET cluster = 'f' || cluster WHERE name LIKE 'twinned %'`
    await sql.query(giveToTwin)
    await client.put('h/c', '3')
    assert.equal((await once('h/', 'twinned')).code, 0)
    await sql.query(giveToTwin)
    await client.put('h/a', '4')
    for (const flags of [[], ['--dry-run']])
      assert.match((await once('h/', 'twinned', ...flags)).stderr, /0 of its rows would be deleted, and 1 replaced/)
    // Without an identity, a revision that has fallen is the evidence.
    await sql.query(`DELETE FROM copied WHERE name LIKE 'twinned %'`)
    await sql.query(`UPDATE copied SET revision = 1000000 WHERE name = 'twinned'`)
    await client.delete('h/b')
    assert.match((await once('h/', 'twinned')).stderr, /1 of its rows would be deleted/)
    assert.deepEqual(await rows('twinned'), { a: '1', b: '2', c: '3' })
    assert.equal((await once('h/', 'twinned', '--overwrite')).code, 0)
    assert.deepEqual(await rows('twinned'), { a: '4', c: '3' })
  })

  test('it resumes at its checkpoint, unless the history or the table has changed', async () => {
    await client.put('f/a', '1')
    const changes = async (): Promise<void> => {
      await client.put('f/nul', String.raw`"\u0000"`)
      await client.put('f/\uFFFD', '2')
      await client.put(Buffer.from('f/\u00FF', 'latin1'), '3')
      await client.delete(Buffer.from('f/\u00FF', 'latin1'))
      await client.delete('f/a')
    }
    const wanted = { nul: null, '\uFFFD': '2' }
    assert.equal(await followUntil(wanted, changes), 'compared')
    await client.put('f/b', '4')
    assert.equal(await followUntil({ ...wanted, b: '4' }), 'resumed')
    await sql.query('TRUNCATE followed')
    assert.equal(await followUntil({ ...wanted, b: '4' }), 'compared')
    await client.delete('f/b')
    await client.compact((await client.put('elsewhere', '')).revision)
    assert.equal(await followUntil(wanted), 'compared')
    await sql.query(`UPDATE copied SET revision = 1000000 WHERE name = 'followed'`)
    assert.equal(await followUntil(wanted), 'compared')
  })

  test('stale rows are deleted by an anti-join, which stays linear beyond work_mem', async (t) => {
    const own = await connectPostgresql(postgres.url)
    t.after(() => own.close())
    const plans: unknown[] = []
    const explaining = {
      processId: own.processId,
      async query(statement: string, values?: readonly unknown[]) {
        if (statement.includes('DELETE')) plans.push(await own.query(`EXPLAIN ${statement}`, values))
        return own.query(statement, values)
      },
    }
    const options = {
      space: 'default',
      prefix: 'g/',
      schema: 'public',
      table: 'planned',
      mode: 'once',
      overwrite: false,
    } as const
    await exportPostgresql({
      ...options,
      client,
      sql: explaining,
      clock: CLOCK,
      reporter: recorder(),
      signal: own.lost,
      onSynced: () => undefined,
    })
    assert.match(JSON.stringify(plans), /Anti Join/)
    assert.doesNotMatch(JSON.stringify(plans), /SubPlan/)
  })
})
