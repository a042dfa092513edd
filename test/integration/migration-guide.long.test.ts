/**
 * Runs the migrations of docs/guides/migration.md with Debian's redis-server, BullMQ and rclone. Old and new systems
 * run side by side, and nothing is lost or duplicated.
 */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { Queue, Worker } from 'bullmq'
import express from 'express'
import session from 'express-session'
import { Redis } from 'ioredis'
import { type RedisServer, startRedis } from '../../bench/redis.ts'
import { MovingSessions } from '../../examples/moving-sessions.ts'
import { type Client, codecs, sessionStore, Skein } from '../../src/index.ts'
import { startCluster, type TestCluster } from '../support/cluster.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { run } from '../docs/examples.testkit.ts'
import { pause } from '../support/processes.testkit.ts'
import { repository } from '../architecture/sources.ts'
import { distantCron } from '../support/distant-cron.testkit.ts'
import { jobsIn } from '../../src/client/queue/listing.testkit.ts'

const PATIENCE_MS = 120_000

declare module 'express-session' {
  interface SessionData {
    visits: number
  }
}

async function until(isTrue: () => Promise<boolean> | boolean): Promise<void> {
  const end = Date.now() + PATIENCE_MS
  while (!(await isTrue())) {
    assert.ok(Date.now() < end, `not true within ${PATIENCE_MS} ms: ${isTrue.toString()}`)
    await pause(50)
  }
}

/** Runs the example, and returns its output. */
async function play(
  name: string,
  endpoints: readonly string[],
  more: Readonly<Record<string, string>>,
): Promise<string> {
  const { status, stdout, stderr } = await run(name, endpoints, more)
  assert.equal(status, 0, stderr)
  return stdout + stderr
}

describe('from Redis', { skip: missing('redis-server') }, () => {
  let cluster: TestCluster
  let server: RedisServer
  let client: Client
  let redis: Redis
  let url = ''
  before(async () => {
    ;[cluster, server] = await Promise.all([startCluster(1), startRedis()])
    client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: PATIENCE_MS })
    redis = new Redis(server.port, '127.0.0.1')
    url = `redis://127.0.0.1:${server.port}`
  })
  after(async () => {
    redis?.disconnect()
    client?.close()
    await Promise.all([cluster?.close(), server?.stop()])
  })

  test('BullMQ jobs migrate while workers run on both sides and the importer is killed', async () => {
    const connection = { host: '127.0.0.1', port: server.port, maxRetriesPerRequest: null }
    const old = new Queue('mails', { connection })
    const done = new Map<number, string[]>()
    const note = (i: number, by: string): unknown => done.set(i, [...(done.get(i) ?? []), by])
    const JOBS = 400
    await old.addBulk(
      Array.from({ length: JOBS }, (_, i) => ({
        name: 'mail',
        data: { i },
        opts: { attempts: 3, ...(i % 3 === 0 && { delay: 1_000 + i * 5 }), ...(i % 5 === 0 && { priority: 1 + i }) },
      })),
    )
    const pattern = distantCron()
    await old.upsertJobScheduler('report', { pattern }, { name: 'report' })
    await old.add('mail', { i: JOBS }, { delay: 3_600_000 })
    const worker = new Worker<{ i: number }>(
      'mails',
      async ({ data }) => {
        await pause(20)
        // Otherwise, on a slow machine, the BullMQ worker would finish every job before the import starts.
        if (done.size > JOBS / 2) await until(() => [...done.values()].some((by) => by.includes('Skein')))
        note(data.i, 'BullMQ')
      },
      { connection },
    )
    const mails = client.queue('mails', codecs.json<{ name: string; data: { i: number } }>())
    const workers = mails.work(async ({ value }) => note(value.data.i, 'Skein'), { concurrency: 5 })
    try {
      await until(() => done.size > 5)
      const env = { ...process.env, SKEIN_ENDPOINTS: cluster.endpoints.join(','), REDIS_URL: url }
      const script = join(repository(), 'dist/examples/from-bullmq.js')
      for (const least of [20, 60, 120]) {
        const mover = spawn(process.execPath, [script], { env, stdio: 'ignore' })
        const exit = once(mover, 'exit')
        await until(() => done.size >= least)
        mover.kill('SIGKILL')
        await exit
      }
      const said = await play('from-bullmq', cluster.endpoints, { REDIS_URL: url })
      const advice =
        /^\d+ jobs moved\nrecreate this job scheduler with queue\.schedules\.set\("report", \{"cron":"(.*?)"/
      assert.equal(advice.exec(said)?.[1], pattern, said)
      await until(() => done.size === JOBS)
      const [next, ...others] = await jobsIn(mails, 'delayed')
      assert.ok(next !== undefined && others.length === 0, 'the mail of the next hour waits')
      assert.deepEqual(
        [...done].filter(([, by]) => by.length > 1),
        [],
      )
      const by = new Set([...done.values()].flat())
      assert.deepEqual([...by].toSorted(), ['BullMQ', 'Skein'])
    } finally {
      await workers.stop()
      await worker.close()
      await old.close()
    }
  })

  test('values migrate with their remaining TTL, and never overwrite newer ones', async () => {
    await redis.set('app[1]:title', 'Shop')
    await redis.set('app[1]:code', '4711', 'EX', 600)
    await redis.hset('app[1]:ann', { name: 'Ann', role: 'admin' })
    await redis.rpush('app[1]:steps', 'one', 'two')
    await redis.set('app1:title', 'another')
    const settings = client.with({ codec: codecs.json(), prefix: 'app[1]/' })
    await settings.put('title', 'New shop')
    assert.equal(
      await play('from-redis', cluster.endpoints, { REDIS_URL: url, PREFIX: 'app[1]:' }),
      '3 values copied\nkey "app[1]:title" is not copied: Skein already has "app[1]/title" with another value or expiry\n',
    )
    const found = (await settings.scan().all()).map(({ key, value }) => [key, value])
    assert.deepEqual(found, [
      ['ann', { name: 'Ann', role: 'admin' }],
      ['code', '4711'],
      ['steps', ['one', 'two']],
      ['title', 'New shop'],
    ])
    const times = await client.leaseTimeToLive((await settings.get('code'))?.lease ?? 0n)
    assert.ok(times !== undefined && times.ttlSeconds > 300 && times.ttlSeconds <= 600, String(times?.ttlSeconds))
  })

  test('no user is logged out while instances use both session stores', async () => {
    const away = redisSessions(redis)
    const skein = sessionStore(session.Store, client)
    const before1 = await serve(away)
    const step1 = await serve(new MovingSessions({ home: away, away: skein }))
    const step2 = await serve(new MovingSessions({ home: skein, away }))
    const after1 = await serve(skein)
    try {
      assert.equal(await before1.visit(), '1')
      const cookie = before1.cookie()
      const asked = [step1, before1, step1, step2, step1, step2, step2, after1, step2]
      for (const [i, site] of asked.entries()) assert.equal(await site.visit(cookie), String(i + 2), `visit ${i + 2}`)
      await step1.visit(cookie, '/logout')
      for (const site of [step1, step2, before1, after1]) assert.equal(await site.visit(cookie), '1')
    } finally {
      for (const site of [before1, step1, step2, after1]) site.close()
    }
  })
})

/** Keeps sessions as `connect-redis` does. */
function redisSessions(redis: Redis): session.Store {
  const key = (id: string): string => `sess:${id}`
  const store = new session.MemoryStore()
  return Object.assign(store, {
    get: (id: string, done: (error: unknown, data?: session.SessionData | null) => void) =>
      void redis
        .get(key(id))
        .then((text) => done(null, text === null ? null : (JSON.parse(text) as session.SessionData)), done),
    set: (id: string, data: session.SessionData, done?: (error?: unknown) => void) =>
      void redis.set(key(id), JSON.stringify(data), 'EX', 600).then(() => done?.(), done),
    touch: (id: string, _data: session.SessionData, done?: () => void) =>
      void redis.expire(key(id), 600).then(() => done?.(), done),
    destroy: (id: string, done?: (error?: unknown) => void) => void redis.del(key(id)).then(() => done?.(), done),
  })
}

type Site = { visit(cookie?: string, path?: string): Promise<string>; cookie(): string; close(): void }

async function serve(store: session.Store): Promise<Site> {
  const app = express().set('env', 'test')
  app.use(session({ store, secret: 'a secret of this test', resave: false, saveUninitialized: false }))
  app.get('/', (request, response) => {
    request.session.visits = (request.session.visits ?? 0) + 1
    response.send(String(request.session.visits))
  })
  app.get('/logout', (request, response) => void request.session.destroy((error) => response.send(String(error))))
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  let own = ''
  return {
    async visit(cookie = '', path = '/') {
      const { port } = server.address() as AddressInfo
      const response = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie } })
      own = response.headers.get('set-cookie')?.split(';')[0] ?? own
      return response.text()
    },
    cookie: () => own,
    close() {
      server.closeAllConnections()
      server.close()
    },
  }
}

test('rclone copies a bucket from another S3 server with all metadata', { skip: missing('rclone') }, async () => {
  const clusters = await Promise.all([startCluster(1), startCluster(1)])
  try {
    const env: NodeJS.ProcessEnv = { PATH: process.env['PATH'], HOME: clusters[0].directory }
    for (const [i, name] of ['OLD', 'NEW'].entries()) {
      const { endpoints } = clusters[i] as TestCluster
      await using client = Skein.connect({ endpoints, timeoutMs: PATIENCE_MS })
      await client.buckets.create('photos')
      const { id, secret } = await client.accessKeys.create()
      const about = {
        TYPE: 's3',
        PROVIDER: 'Other',
        ENDPOINT: `http://${endpoints[0]}`,
        ACCESS_KEY_ID: id,
        SECRET_ACCESS_KEY: secret,
      }
      for (const [option, value] of Object.entries(about)) env[`RCLONE_CONFIG_${name}_${option}`] = value
    }
    const rclone = async (...words: readonly string[]): Promise<string> =>
      (await promisify(execFile)('rclone', words, { env })).stdout
    const about = ['cache-control=max-age=60', 'content-disposition=inline', 'content-language=de', 'by=ann']
    const write = async (name: string, text: string, ...more: readonly string[]): Promise<void> => {
      const cat = spawn('rclone', ['rcat', name, ...more], { env })
      cat.stdin.end(text)
      assert.deepEqual(await once(cat, 'exit'), [0, null])
    }
    await write('old:photos/a.txt', 'a photo', '--metadata', ...about.flatMap((one) => ['--metadata-set', one]))
    await write('old:photos/b.txt', 'another')
    await rclone('copy', '--metadata', 'old:photos', 'new:photos')
    const [found] = JSON.parse(await rclone('lsjson', '--metadata', 'new:photos')) as {
      Metadata: Record<string, string>
    }[]
    for (const one of about)
      assert.ok(
        Object.entries(found?.Metadata ?? {}).some((pair) => pair.join('=') === one),
        one,
      )
    assert.equal(await rclone('cat', 'new:photos/a.txt'), 'a photo')
    await rclone('check', '--download', 'old:photos', 'new:photos')

    // An older instance has changed the first file there, and a newer one the second file here.
    await write('old:photos/a.txt', 'a changed photo')
    await write('new:photos/b.txt', 'newer')
    await rclone('copy', '--metadata', '--update', 'old:photos', 'new:photos')
    assert.equal(await rclone('cat', 'new:photos/a.txt'), 'a changed photo')
    assert.equal(await rclone('cat', 'new:photos/b.txt'), 'newer')
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.close()))
  }
})
