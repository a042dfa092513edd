/** Processes that share a directory stop and die at random. `SKEIN_SEED` picks the order, and `SKEIN_SEEDS` the rounds. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { untilTrue } from '../../../src/cli/cli.testkit.ts'
import { Skein } from '../../../src/index.ts'
import { FLOOR_LEVEL, MAX_SUPPORTED_LEVEL } from '../../../src/platform/base/index.ts'
import { missing, olderModule, PREVIOUS } from '../../compatibility/releases/older.testkit.ts'
import { Application, isListening } from '../../docs/recipes.testkit.ts'
import { createSite, linesOf } from './processes.testkit.ts'

const SEED = process.env['SKEIN_SEED'] ?? '1'
const ROUNDS = Number(process.env['SKEIN_SEEDS'] ?? 6)

const REPORTS_ROLE = `
  await skein.start()
  console.log('started')
  while (!skein.signal.aborted && !(await skein.server()).isLocal) await sleep(20)
  if (!skein.signal.aborted) console.log('serves')`

/** Each round writes a key in two spaces, and pushes a job that counts its own completions. */
const WORKLOAD = `
  const [keys, runs, jobs] = [client.with({ prefix: 'keys/' }), client.with({ prefix: 'runs/' }), client.queue('jobs')]
  async function write(lane) {
    for (let n = 0; !skein.signal.aborted; n++, await sleep(30)) {
      const id = process.pid + '-' + lane + '-' + n
      try {
        await Promise.all([keys.put(id, n), client.space('other').put(id, 'x', { ttlSeconds: 3_600 + n }), jobs.push(id, { attempts: 100 })])
        if ((await keys.get(id))?.value !== n) throw new Error('a stale read')
        console.log('acknowledged', id)
      } catch (error) {
        console.log('failed', error.code, error.message)
      }
    }
  }
  skein.onStart(() => client.spaces.create('other', { ifNotExists: true }))
  jobs.work((job) => job.transact(async (tx) => tx.do(runs.op.put(job.value, ((await tx.get(runs, job.value)) ?? 0) + 1))), { concurrency: 8, ttlSeconds: Number(process.env.TTL) })
  skein.onStart(() => {
    const writing = Promise.all([0, 1, 2].map(write))
    return () => writing
  })
  ${REPORTS_ROLE}`

const PATIENT = { client: { timeoutMs: 60_000 } }

async function replaceAtRandom(t: TestContext, signal: NodeJS.Signals): Promise<string[]> {
  t.diagnostic(`SKEIN_SEED=${SEED} npm test -- open/handover`)
  const site = await createSite(t)
  // On a busy machine, a handover can outlast a short lease. The jobs of a killed process wait for it.
  const TTL = signal === 'SIGKILL' ? '10' : '120'
  const launch = () => site.run(WORKLOAD, { options: PATIENT, env: { TTL } })
  const live = [launch(), launch(), launch()]
  const ended: Application[] = []
  const serving = () => live.filter(({ output }) => output.includes('serves'))
  for (let round = 0; round < ROUNDS; round++) {
    for (const app of live) {
      const { length } = app.output
      await app.until('it writes', () => app.output.includes('acknowledged', length) && serving().length > 0)
    }
    assert.equal(serving().length, 1)
    const [draw = 0] = createHash('sha256').update(`${SEED} ${round}`).digest()
    const victims = new Set([...serving(), live[draw % live.length] ?? assert.fail()])
    for (const victim of victims) victim.child.kill(signal)
    for (const victim of victims) {
      assert.equal(await victim.exits(), signal, victim.output)
      ended.push(...live.splice(live.indexOf(victim), 1, launch()))
    }
  }
  const lines = [...ended, ...live].flatMap(linesOf)
  const ids = lines.filter((line) => line.startsWith('acknowledged')).map((line) => line.split(' ')[1] ?? '')
  const { client } = site.open(PATIENT)
  const runs = client.with({ prefix: 'runs/' })
  for (const id of ids) {
    assert.equal((await client.get(`keys/${id}`))?.version, 1, id)
    assert.equal((await client.space('other').get(id))?.version, 1, id)
    await (live[0] ?? assert.fail()).until(`the job ${id} has run`, async () => (await runs.get(id)) !== undefined)
  }
  assert.deepEqual(
    (await runs.scan().all()).filter(({ value }) => value !== 1),
    [],
  )
  assert.ok(readdirSync(join(site.options.dataDirectory, 'LOCK.d')).length <= 8, 'sockets pile up')
  return lines.filter((line) => !/^(acknowledged|started|serves)/.test(line))
}

test('clean handovers fail no request, and apply each write and job once', async (t) => {
  assert.deepEqual(await replaceAtRandom(t, 'SIGTERM'), [])
})

test('killed processes lose no acknowledged write, and commit no job twice', async (t) => {
  assert.doesNotMatch((await replaceAtRandom(t, 'SIGKILL')).join('\n'), /stale read|data-in-use/)
})

test('a burst of calls, a lock, a watch and an object outlast a handover', async (t) => {
  const site = await createSite(t)
  const old = site.run(REPORTS_ROLE)
  await old.prints('serves')
  const skein = site.open(PATIENT)
  const { client } = skein
  await client.buckets.create('documents')
  await client.bucket('documents').put('a', 'content')
  const lock = await client.lock('mutex')
  const watch = client.watch({ key: 'last' })
  await watch.started
  const writers = Array.from({ length: 900 }, async (_, n) => {
    while (!(await skein.server()).isLocal) await client.put(`key-${n}`, 'x', { signal: t.signal })
  })
  old.child.kill('SIGTERM')
  await Promise.all(writers)
  await client.put('last', 'x')
  assert.equal((await watch[Symbol.asyncIterator]().next()).done, false)
  assert.equal(lock.signal.aborted, false)
  assert.equal(await (await client.bucket('documents').get('a'))?.text(), 'content')
})

test('a process that has started takes over before a busy script', async (t) => {
  const site = await createSite(t)
  let server = site.run(REPORTS_ROLE)
  await server.prints('serves')
  // Only a process that runs the server gets its events.
  const events: string[] = []
  const script = site.open(PATIENT, ({ type }) => void events.push(type))
  for (let round = 0; round < 2; round++) {
    const standby = site.run(REPORTS_ROLE)
    await standby.prints('started')
    standby.child.kill('SIGSTOP')
    await server.kill()
    await assert.rejects(script.client.get('key', { timeoutMs: 300 }))
    standby.child.kill('SIGCONT')
    await script.client.put('key', 'x')
    assert.deepEqual([(await script.server()).isLocal, events], [false, []])
    server = standby
  }
})

test('a script works while the serving application is blocked on it, also under a long path', async (t) => {
  const site = await createSite(t)
  const options = { dataDirectory: join(site.root, 'ä b'.repeat(50)) }
  const seed = site.write("await client.put('seeded', 'x'); await skein.stop()", options)
  const app = site.run(
    `import { execFileSync } from 'node:child_process'
    await skein.start()
    execFileSync(process.execPath, ['${seed}'])
    console.log('version', (await client.get('seeded')).version)`,
    { options },
  )
  await app.prints('version 1')
  const modes = ['', 'clients', 'status'].map(
    (name) => statSync(join(options.dataDirectory, 'LOCK.d', name)).mode & 0o777,
  )
  assert.deepEqual(modes, [0o700, 0o600, 0o600])
})

test('the workers of node:cluster share one server', async (t) => {
  const app = (await createSite(t)).run(`
    import cluster from 'node:cluster'
    if (cluster.isPrimary) for (let n = 0; n < 3; n++) cluster.fork()
    else {
      await skein.start()
      console.log('count', await client.counter('starts').add())
      await skein.stop()
      cluster.worker.disconnect()
    }`)
  assert.equal(await app.exits(), 0)
  assert.deepEqual(linesOf(app).sort(), ['count 1', 'count 2', 'count 3'])
})

const CONTAINER = ['unshare', '--net', 'sh', '-c', 'ip link set lo up && exec "$0" "$@"']
const canUnshare = spawnSync('unshare', [...CONTAINER.slice(1), 'true']).status === 0

test(
  'containers that share only the volume hand over',
  { skip: !canUnshare && process.env['CI'] !== 'true' && 'needs root, unshare and ip' },
  async (t) => {
    const site = await createSite(t)
    const code = `console.log('count', await client.counter('starts').add()); ${REPORTS_ROLE}`
    const old = site.run(code, { launcher: CONTAINER })
    await old.prints('serves')
    const next = site.run(code, { launcher: CONTAINER, options: { listen: `127.0.0.1:${site.port}` } })
    await next.prints('count 2\nstarted')
    old.child.kill('SIGTERM')
    await next.prints('serves')
    assert.equal(await site.open().client.counter('starts').add(), 3)
  },
)

test('a takeover that fails is reported, and retried', async (t) => {
  const site = await createSite(t)
  const listen = `127.0.0.1:${site.port}`
  const old = site.run(REPORTS_ROLE)
  await old.prints('serves')
  const next = site.run("await skein.start(); console.log('started')", { options: { listen } })
  await next.prints('started')
  const blocker = await Skein.start({ dataDirectory: join(site.root, 'other'), listen, thread: false })
  t.after(async () => blocker.stop())
  await assert.rejects(site.open({ listen }).start(), { code: 'address-in-use' })
  await old.kill()
  await next.prints('cannot start the server, and retries: cannot listen')
  await blocker.stop()
  await next.until('it serves', async () => isListening(site.port))
})

test(
  'the previous release’s Skein.start is not joined, and opens a directory that was shared',
  { skip: missing(PREVIOUS.commit) },
  async (t) => {
    const site = await createSite(t)
    const first = site.open({ beginsAsOlder: true })
    await first.client.put('key', 'x')
    await assert.rejects(Skein.start({ ...site.options, thread: false }), { code: 'data-in-use', hint: /Skein\.open/ })
    await first.stop()
    const library = olderModule(PREVIOUS.commit)
    const code = `const { Skein } = await import('${library}')
    const { client } = await Skein.start(${JSON.stringify({ ...site.options, thread: false, beginsAsOlder: true })})
    console.log('version', (await client.get('key')).version)`
    const older = new Application(site.root, ['--input-type=module', '-e', code])
    t.after(async () => older.kill())
    await older.prints('version 1')
    const skein = site.open()
    await assert.rejects(skein.start(), { code: 'data-in-use', message: /stop that first/ })
    await assert.rejects(skein.client.get('key'), { code: 'data-in-use' })
    await older.kill()
    await untilTrue('the start resumes', async () => (await skein.readiness()).isReady)
  },
)

test(
  'an upgrade finishes by itself only once no process of the previous release shares the directory',
  { skip: missing(PREVIOUS.commit) },
  async (t) => {
    const site = await createSite(t)
    const upgraded = { beginsAsOlder: true, tuning: { finishAfterMs: 2_000 } }
    // A guest does not count, so the older process connects in time however slowly it starts.
    const skein = site.open(upgraded)
    await skein.client.put('key', 'x')
    const code = `const { Skein } = await import('${olderModule(PREVIOUS.commit)}')
    const { client } = Skein.open(${JSON.stringify({ ...site.options, thread: false })})
    console.log('version', (await client.get('key')).version)
    setInterval(() => {}, 60_000)`
    const older = new Application(site.root, ['--input-type=module', '-e', code])
    t.after(async () => older.kill())
    await older.prints('version 1')
    await skein.start()
    const level = (): number =>
      (JSON.parse(readFileSync(join(site.options.dataDirectory, 'identity.json'), 'utf8')) as { level: number }).level
    // The file is rewritten at each step of the count.
    const count = join(site.options.dataDirectory, 'upgrade')
    const notBeforeMs = Date.now() + 2 * upgraded.tuning.finishAfterMs
    await untilTrue('the count has had its time', () => statSync(count).mtimeMs > notBeforeMs)
    assert.equal(level(), FLOOR_LEVEL)
    await older.kill()
    await untilTrue('the upgrade is finished', () => level() === MAX_SUPPORTED_LEVEL)
  },
)

/** Reports a failure of the server's thread, whose exit then never arrives, as in a deadlock. */
const HANGS = `
  import { Worker } from 'node:worker_threads'
  const { emit } = Worker.prototype
  Worker.prototype.terminate = () => new Promise(() => {})
  Worker.prototype.emit = function (event, message) {
    if (message?.type === 'started')
      process.once('SIGUSR2', () => emit.call(this, 'message', { type: 'failed', invariant: 'fsync', message: 'EIO' }))
    return event !== 'exit' && emit.call(this, event, message)
  }`

test('a failed server whose thread hangs ends the process of Skein.open, but not that of Skein.start', async (t) => {
  const site = await createSite(t)
  const opened = site.run(`${HANGS}; ${REPORTS_ROLE}`)
  const bare = { dataDirectory: join(site.root, 'bare'), listen: '127.0.0.1:0' }
  const started = site.run(`${HANGS}
    const server = await Skein.start(${JSON.stringify(bare)}, ({ type }) => type === 'failed' && server.stop().then(() => console.log('stopped')))
    console.log('serves')`)
  for (const app of [opened, started]) {
    await app.prints('serves')
    app.child.kill('SIGUSR2')
  }
  assert.equal(await opened.exits(), 'SIGKILL')
  assert.match(opened.output, /server-hung.*has not exited.*EIO/)
  await started.prints('stopped')
  await site.open().client.put('a', 'x')
})
