/** `Skein.open` from an import to its start, through hot reloads, and with users, TLS, a cluster and a restore. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { withBackend } from 'bullmq'
import { createSkeinBackend } from '../../../src/bullmq.ts'
import { runHere, untilTrue } from '../../../src/cli/cli.testkit.ts'
import { Skein, SkeinError } from '../../../src/index.ts'
import { lab } from '../../../src/lab.ts'
import { failure } from '../../../src/platform/base/index.ts'
import { missing } from '../../compatibility/etcd/etcd.testkit.ts'
import { createTestCa } from '../../support/certificates.testkit.ts'
import { createSite, linesOf } from './processes.testkit.ts'

const DECLARES = `
  const jobs = client.queue('jobs')
  jobs.work(async (job) => console.log('ran', job.value))
  skein.onStart(() => console.log('hook'))`
const NEXT = { NEXT_RUNTIME: 'nodejs' }
const HERE = { options: { thread: false } }

test('an import has no effect, and a request starts no worker', async (t) => {
  const site = await createSite(t)
  assert.equal(await site.run(DECLARES).exits(), 0)
  assert.ok(!existsSync(site.options.dataDirectory))
  const script = site.run(`${DECLARES}; await jobs.push(1); void client.put('unawaited', 'x'); await skein.stop()`)
  assert.deepEqual([await script.exits(), script.output], [0, ''])
  await site.run(`${DECLARES}; await skein.start()`, HERE).prints('hook\nran 1')
  assert.notEqual(await site.open().client.get('unawaited'), undefined)
})

test('a build needs no valid options, starts nothing, and its requests name the remedy', async (t) => {
  const site = await createSite(t)
  const app = site.run(
    `${DECLARES}
    await skein.start()
    const calls = [client.get('a'), jobs.push(1), client.bucket('documents').get('a'), client.watch({ key: 'a' }).started]
    for (const { reason } of await Promise.allSettled(calls)) console.log(reason.code, reason.message.includes('await connection()'))`,
    { env: { NEXT_PHASE: 'phase-production-build' }, options: { listen: 'undefined' } },
  )
  assert.equal(await app.exits(), 0, app.output)
  assert.deepEqual(linesOf(app), Array(4).fill('invalid-request true'))
  assert.ok(!existsSync(site.options.dataDirectory))
})

test('no store is created or opened in the output of a build', async (t) => {
  const site = await createSite(t)
  const dataDirectory = join(site.root, '.next/standalone/data')
  await assert.rejects(site.open({ dataDirectory }).start(), { code: 'invalid-request', message: /next build deletes/ })
  assert.ok(!existsSync(dataDirectory))
  await (await Skein.start({ ...site.options, thread: false })).stop()
  mkdirSync(join(dataDirectory, '..'), { recursive: true })
  renameSync(site.options.dataDirectory, dataDirectory)
  const options = { ...site.options, dataDirectory, thread: false }
  await assert.rejects(site.open(options).start(), /next build deletes/)
  await assert.rejects(Skein.start(options), /next build deletes/)
})

test('a weak lock needs the promise of a single process', async (t) => {
  const site = await createSite(t)
  const weaknesses = [
    'fs.promises.statfs = async () => ({ type: 0x6969 })',
    "fs.promises.link = async () => { throw Object.assign(new Error('no links'), { code: 'ENOTSUP' }) }",
  ]
  for (const weakness of weaknesses) {
    const code = `import fs from 'node:fs'; ${weakness}
      await client.put('a', 'x').then(() => console.log('stored'), ({ hint }) => console.log(hint)).finally(skein.stop)`
    for (const singleProcess of [false, true]) {
      const app = site.run(code, { options: { thread: false, singleProcess } })
      assert.equal(await app.exits(), 0, app.output)
      assert.match(app.output, singleProcess ? /stored/ : /set `singleProcess: true`/)
    }
  }
})

test('invalid options are refused by open, and another server’s directory by start', async (t) => {
  const site = await createSite(t)
  const invalid = [
    { dataDirectory: '' },
    { gracePeriod: 1 },
    { gracePeriodMs: Number.NaN },
    { handleSignals: 'false' },
    { listen: '7711' },
  ]
  for (const options of invalid) assert.throws(() => site.open(options as never), { code: 'invalid-request' })
  await site.open().start()
  assert.throws(() => site.open({ quotaBytes: 1e9 }), /cannot change its quotaBytes/)
  await site.run('await skein.start()', { options: { name: 'other' } }).prints('belongs to the server S1')
})

test('a hook is retried after a transient error without its workers, and another error fails the start', async (t) => {
  const skein = (await createSite(t)).open()
  const errors = [new SkeinError(failure('no-leader', 'an election')), new Error('a bug')]
  const events: string[] = []
  skein.onStart(() => ({ close: () => events.push('closed') }))
  skein.onStart(() => {
    void skein.client
      .queue('jobs')
      .work(async () => undefined)
      .stopped.then(() => events.push('stopped'))
    if (errors.length > 0) throw errors.shift() as Error
  })
  await assert.rejects(skein.start(), /a bug/)
  assert.match((await skein.readiness()).reason ?? '', /a bug/)
  await Promise.all([skein.start(), skein.start()])
  await untilTrue('the workers of the failed runs stop', () => events.length === 2)
  await skein.stop()
  assert.deepEqual(events.toSorted(), ['closed', 'stopped', 'stopped', 'stopped'])
  await assert.rejects(skein.start(), { code: 'stopping' })
})

test('an edit replaces hooks and workers, and a second bundle repeats none', async (t) => {
  const site = await createSite(t)
  const code = `
    const version = new URL(import.meta.url).search
    skein.onStart('log', () => (console.log('up', version), () => console.log('down', version)))
    skein.onStart('worker', () => client.queue('jobs').work(async () => console.log('ran', version)))
    skein.onStart('loaded', () => process.emit('loaded'))
    skein.onDrain('log', () => console.log('drain', version))`
  const [module, bundle] = [site.write(code, HERE.options), site.write(code, HERE.options)]
  const run = async (NODE_ENV: string, second: string): Promise<string[]> => {
    const app = site.run(
      `const { skein: first } = await import('${module}?1')
      await first.start()
      const loaded = ${NODE_ENV === 'development'} && signalled('loaded')
      await import('${second}?2')
      await loaded
      await client.queue('jobs').push(1)
      while (await client.queue('jobs').size()) await sleep(20)
      await first.stop()`,
      { ...HERE, env: { NODE_ENV, ...NEXT } },
    )
    assert.equal(await app.exits(), 0, app.output)
    return linesOf(app)
  }
  for (const second of [module, bundle])
    assert.deepEqual(await run('development', second), ['up ?1', 'down ?1', 'up ?2', 'ran ?2', 'drain ?2', 'down ?2'])
  assert.deepEqual(await run('production', bundle), ['up ?1', 'ran ?1', 'drain ?1', 'down ?1'])
})

test('a module that only imports the store replaces its own hooks', async (t) => {
  const site = await createSite(t)
  const store = site.write("skein.onStart('store', () => () => console.log('store down'))", HERE.options)
  const hook =
    "skein.onStart('route', () => (process.emit('loaded'), () => console.log('down', import.meta.url.at(-1))))"
  writeFileSync(join(site.root, 'route.mjs'), `import { skein } from '${store}'\n${hook}`)
  const app = site.run(
    `await skein.start()
    for (const n of [1, 2]) await Promise.all([signalled('loaded'), import('./route.mjs?' + n)])
    console.log('stop')
    await sleep(0).then(skein.stop)`,
    { ...HERE, env: { NODE_ENV: 'development', ...NEXT } },
  )
  assert.equal(await app.exits(), 0, app.output)
  assert.deepEqual(linesOf(app), ['down 1', 'stop', 'down 2', 'store down'])
})

test('workers and the requests of all processes wait for a restore', async (t) => {
  const site = await createSite(t)
  const [backup, at] = [join(site.root, 'backup'), ['--endpoints', site.options.listen]]
  const old = site.open({ dataDirectory: join(site.root, 'old') })
  await old.start()
  await old.client.queue('jobs').push('restored')
  assert.equal((await runHere(['backup', 'create', backup, ...at])).code, 0)
  await old.stop()

  const options = { awaitRestore: true, clusterToken: 'second', thread: false }
  const app = site.run(`${DECLARES}; skein.server().then(() => console.log('open')); await skein.start()`, { options })
  await app.prints('open')
  const { client } = site.open()
  const waiting = client.put('early', 'x', { timeoutMs: 120_000 })
  await untilTrue('a timeout names the restore', async () =>
    client.put('refused', 'x', { timeoutMs: 300 }).then(
      () => assert.fail('a write has passed'),
      ({ message }) => /waiting for a restore/.test(message),
    ),
  )
  const restored = await runHere(['restore', backup, '--whole-cluster', '--no-pause-queues', ...at])
  assert.equal(restored.code, 0, restored.stderr)
  await waiting
  await app.prints('ran restored')
})

test('the socket keeps TLS and users, and grants no identity', { skip: missing('openssl') }, async (t) => {
  const site = await createSite(t)
  const authority = createTestCa(t)
  const tls = { files: { ...authority.issue('server'), ca: authority.ca } }
  const root = { tls, client: { auth: { username: 'root', password: 'secret' }, timeoutMs: 60_000 } }
  const app = site.run(
    `await skein.start()
    await client.users.add('root', 'secret')
    await client.users.grant('root', 'root')
    await client.users.enable()
    console.log('enabled')`,
    { options: root },
  )
  await app.prints('enabled')
  const untrusting = { tls, client: { tls: { files: { ca: createTestCa(t, 'other').ca } } } }
  for (const [options, error] of [
    [{ tls }, { code: 'authentication-failed' }],
    [untrusting, /certificate/],
  ] as const) {
    const skein = site.open(options)
    await assert.rejects(skein.client.get('a'), error)
    await skein.stop()
  }
  const { client } = site.open(root)
  await client.put('a', 'x')
  await app.kill()
  assert.equal((await client.get('a'))?.version, 1)
})

test('in the simulator, three instances outlast an outage, and one leaves', async () => {
  const cluster = ['a', 'b', 'c'].map((name) => ({ name, address: `${name}:7701` }))
  await lab.simulate(
    async (world) => {
      const ran: unknown[] = []
      const instances = cluster.map(
        ({ name, address: listen }) =>
          new Promise<void>((resolve, reject) => {
            const open = async () => {
              const skein = Skein.open({ name, listen, cluster, clusterKey: new Uint8Array(32), dataDirectory: 'data' })
              skein.onStart(() => skein.client.queue('jobs').work(async ({ value }) => void ran.push(value)))
              await skein.start()
              return skein
            }
            const live = async (): Promise<void> => {
              await (await open()).stop()
              const skein = await open()
              await world.sleep(30_000)
              await skein.client.queue('jobs').push(name)
              assert.deepEqual(await skein.readiness(), { isReady: true })
              if (name === 'c') return skein.leave()
              while ((await skein.client.memberList()).members.length > 2 || ran.length < 3) await world.sleep(500)
            }
            world.process(name, async () => live().then(resolve, reject))
          }),
      )
      await Promise.all(instances)
      return ran
    },
    { seeds: 3, checks: { 'each job ran once': (ran) => ran.length === 3 && new Set(ran).size === 3 } },
  )
})

test('a second open keeps the hooks of the first, which have their context and clean up after the jobs', async (t) => {
  const site = await createSite(t)
  const tenant = new AsyncLocalStorage<string>()
  t.after(() => tenant.disable())
  const events: string[] = []
  const note = (what: string): void => void events.push(`${what} ${tenant.getStore() ?? ''}`.trim())
  const skein = site.open()
  const jobs = skein.client.queue('jobs')
  tenant.run('a', () => {
    skein.onStart(async () => skein.start().then(() => (note('start'), () => note('clean-up'))))
    skein.onDrain(async () => skein.stop().then(() => note('drain')))
    jobs.work(async () => {
      note('job')
      await once(skein.signal, 'abort')
      await assert.rejects(skein.client.queue('empty').take({ timeoutMs: 100 }), { code: 'timed-out' })
      note('done')
    })
  })
  await skein.start()
  site.open().onDrain(() => note('second'))
  await jobs.push(1)
  await untilTrue('the job runs', () => events.length === 2)
  await Promise.all([assert.rejects(skein.client.queue('idle').take(), { code: 'cancelled' }), skein.stop()])
  assert.deepEqual(events, ['start a', 'job a', 'second', 'drain a', 'done a', 'clean-up'])
})

test('a BullMQ worker waits for start, and a stop awaits or requeues its jobs', async (t) => {
  const site = await createSite(t)
  const { Queue, Worker } = withBackend(createSkeinBackend)
  const skein = site.open({ gracePeriodMs: 6_000 })
  const connection = { client: skein.client }
  let began = 0
  const handle = async ({ name }: { name: string }): Promise<void> => {
    began++
    await once(name === 'hangs' ? new EventTarget() : skein.signal, 'abort')
  }
  const [worker, queue] = [
    new Worker('mails', handle, { connection, concurrency: 2 }),
    new Queue('mails', { connection }),
  ]
  skein.onStart(() => async () => Promise.all([worker.close(true), queue.close()]))
  await worker.waitUntilReady()
  for (const name of ['ends', 'hangs', 'waits']) await queue.add(name, {})
  assert.deepEqual([await queue.getWaitingCount(), began], [3, 0])
  await skein.start()
  await untilTrue('two jobs run', () => began === 2)
  await skein.stop()
  const after = new Queue('mails', { connection: { client: site.open().client } })
  assert.deepEqual([await after.getCompletedCount(), await after.getWaitingCount()], [1, 2])
  await after.close()
})

test('a script of another user starts no server, and a long path needs no /proc', async (t) => {
  const site = await createSite(t)
  const options = { dataDirectory: join(site.root, 'a'.repeat(120)), thread: false }
  const code =
    "await client.put('a', 'x').then(() => console.log('stored'), ({ code }) => console.log(code)).finally(skein.stop)"
  const withoutProc =
    "import fs from 'node:fs'; const { existsSync } = fs; fs.existsSync = (path) => !path.startsWith('/proc') && existsSync(path)"
  for (const [patch, result] of [
    [withoutProc, /stored/],
    ['process.geteuid = () => 54_321', /permission-denied/],
  ] as const) {
    const app = site.run(`${patch}; ${code}`, { options })
    assert.equal(await app.exits(), 0, app.output)
    assert.match(app.output, result)
  }
})

test('a store whose directory is deleted stops, and says so', async (t) => {
  const site = await createSite(t)
  const events: string[] = []
  const skein = site.open({}, ({ type }) => void events.push(type))
  await skein.start()
  rmSync(site.options.dataDirectory, { recursive: true, maxRetries: 5 })
  await untilTrue('it notices', () => events.includes('removed'))
  assert.match((await skein.readiness()).reason ?? '', /was deleted/)
  await untilTrue('writes fail', async () =>
    skein.client.put('a', 'x').then(
      () => false,
      ({ code }) => code === 'data-mismatch',
    ),
  )
})
