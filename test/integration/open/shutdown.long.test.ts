/** What a process of `Skein.open` does between a stop signal and its exit. */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { test } from 'node:test'
import { createSite, linesOf } from './processes.testkit.ts'

/** A job that runs until SIGUSR2, and a second one behind it. */
const BUSY = `
  const jobs = client.queue('jobs')
  jobs.work(async (job) => {
    const resumed = signalled()
    console.log('began', job.value)
    await resumed
    console.log('finished', job.value)
  })
  skein.signal.addEventListener('abort', () => console.log('stopping'))
  await skein.start()
  await jobs.pushMany([1, 2])`

for (const signal of ['SIGTERM', 'SIGINT'] as const)
  test(`${signal} stops workers, ends streams, awaits hooks and jobs, and then takes its course`, async (t) => {
    const site = await createSite(t)
    const app = site.run(`
      const view = client.with({ prefix: 'live/' })
      const streams = [view.watch(), view.followAll(), view.index(['a']).where().follow(), client.watch({ key: 'a' }), client.election('e').observe()]
      const ended = Promise.allSettled(streams.map(async (stream) => { for await (const _ of stream); }))
      await client.election('e').campaign('me')
      skein.onDrain(async () => {
        if ((await ended).some(({ reason }) => reason?.code !== 'stopping')) console.log('a stream ended quietly')
        await view.put('drained', { a: 1 })
        while (streams[1].current.size + streams[2].current.entries.length < 2) await sleep(10)
        console.log('drained', (await skein.readiness()).reason)
      })
      ${BUSY}`)
    await app.prints('began 1')
    app.child.kill(signal)
    await app.prints('drained')
    app.child.kill('SIGUSR2')
    assert.equal(await app.exits(), signal)
    assert.deepEqual(linesOf(app), ['began 1', 'stopping', 'drained stopping', 'finished 1'])
    const { client } = site.open()
    const { waiting, active } = await client.queue('jobs').counts()
    assert.deepEqual([waiting, active, await client.election('e').leader()], [1, 0, undefined])
  })

test('at the end of the grace period, a job is requeued and a hook is abandoned', async (t) => {
  const site = await createSite(t)
  const hooks = "skein.onDrain(() => new Promise(() => {})); skein.onDrain(() => { throw new Error('oops') })"
  const app = site.run(`${hooks}; ${BUSY}`, { options: { gracePeriodMs: 6_000 } })
  await app.prints('began 1')
  app.child.kill('SIGTERM')
  assert.equal(await app.exits(), 'SIGTERM')
  assert.match(app.output, /onDrain hook has thrown: oops[^]*no longer for running jobs and an onDrain hook/)
  assert.equal((await site.open().client.queue('jobs').counts()).waiting, 2)
})

const IN_TERMINAL = "import tty from 'node:tty'; tty.isatty = () => true"

test('a later Ctrl-C requeues at once', async (t) => {
  const site = await createSite(t)
  const app = site.run(`${IN_TERMINAL}; ${BUSY}`, { options: { gracePeriodMs: 3_600_000 } })
  await app.prints('began 1')
  await app.until('it exits', () => !app.child.kill('SIGINT'))
  assert.equal((await site.open().client.queue('jobs').counts()).waiting, 2)
})

const OTHER_HANDLERS: [name: string, code: string, exit: number | string][] = [
  ['a job finishes beside a signal handler that exits at once', "process.on('SIGTERM', () => process.exit(7))", 7],
  [
    'a job finishes beside an imported exit',
    "import { exit } from 'node:process'; process.on('SIGTERM', () => exit(7))",
    7,
  ],
  [
    'a job finishes beside a captured exit, whose listeners wait too',
    `const { exit } = process
    let isDeferred = false
    process.on('SIGTERM', () => sleep(0).then(() => (exit(7), process.nextTick(() => (isDeferred = true)))))
    process.on('exit', () => isDeferred || console.log('too early'))`,
    7,
  ],
  ['a job finishes beside a main program that awaits the signal', "signalled('SIGTERM').then(() => process.exit())", 0],
  [
    'a job finishes beside a signal handler that raises the signal again',
    "process.once('SIGTERM', () => process.kill(process.pid, 'SIGTERM'))",
    'SIGTERM',
  ],
  ['a job finishes beside a signal handler that lets the process run out', "process.on('SIGTERM', () => {})", 0],
  [
    'a job finishes beside a signal handler that calls stop',
    "process.on('SIGTERM', () => skein.stop().then(() => process.exit(3)))",
    3,
  ],
  [
    'a job finishes beside a signal handler that acts only if it is the last',
    `globalThis[Symbol.for('signal-exit emitter')] = { count: 1 }
    setInterval(() => {}, 1_000)
    process.on('SIGTERM', () => process.listenerCount('SIGTERM') === 1 && process.exit(9))`,
    9,
  ],
]
for (const [name, code, exit] of OTHER_HANDLERS)
  test(name, async (t) => {
    const app = (await createSite(t)).run(`${code}; ${BUSY}`, { options: { thread: false } })
    await app.prints('began 1')
    app.child.kill('SIGTERM')
    await app.prints('stopping')
    app.child.kill('SIGUSR2')
    assert.equal(await app.exits(), exit)
    assert.deepEqual(linesOf(app), ['began 1', 'stopping', 'finished 1'])
  })

test('no statement runs after an exit in a timer that has set a failure code', async (t) => {
  const app = (await createSite(t)).run(`${BUSY}
    skein.signal.onabort = () => (isStopping = true)
    let isStopping = false
    setInterval(() => isStopping && ((process.exitCode = 3), process.exit(), console.log('ran on')), 10)
    console.log('up')`)
  await app.prints('up')
  await app.prints('began 1')
  app.child.kill('SIGTERM')
  assert.equal(await app.exits(), 3)
  assert.doesNotMatch(app.output, /ran on/)
})

test('a repeated signal leaves the store to a handler that was added with once', async (t) => {
  const app = (await createSite(t)).run(`
    setInterval(() => {}, 1_000)
    process.once('SIGTERM', async () => {
      console.log('handling')
      await signalled()
      for (const key of ['late', 'later']) await sleep(400).then(() => client.put(key, 'x'))
      process.exit(3)
    })
    await skein.start()
    console.log('up')`)
  await app.prints('up')
  app.child.kill('SIGTERM')
  await app.prints('handling')
  app.child.kill('SIGTERM')
  app.child.kill('SIGUSR2')
  assert.equal(await app.exits(), 3)
})

test('a background loop that a call of stop ends does not cut off a job', async (t) => {
  const loop = `const watch = client.watch({ key: 'news' })
    void (async () => { for await (const _ of watch); })()
    await watch.started
    process.on('SIGHUP', () => void skein.stop().then(() => process.exit(3)))`
  const app = (await createSite(t)).run(`${loop}; ${BUSY}`)
  await app.prints('began 1')
  app.child.kill('SIGHUP')
  await app.prints('stopping')
  app.child.kill('SIGUSR2')
  assert.deepEqual([await app.exits(), linesOf(app).at(-1)], [3, 'finished 1'])
})

test('an HTTP request keeps the store without a hook, and a job keeps its watch', async (t) => {
  const site = await createSite(t)
  const app = site.run(`
    import { createServer } from 'node:http'
    client.queue('jobs').work(async () => {
      const watch = client.watch({ key: 'late' })
      await watch.started
      console.log('watching')
      for await (const _ of watch) return console.log('job saw it')
    })
    await skein.start()
    createServer(async (_, response) => {
      await client.queue('jobs').push(1)
      await once(skein.signal, 'abort')
      for (const key of ['late', 'later']) await sleep(400).then(() => client.put(key, 'x'))
      response.end('stored')
    }).listen(${site.port}, '127.0.0.1', () => console.log('listens'))`)
  await app.prints('listens')
  const response = fetch(`http://127.0.0.1:${site.port}`)
  await app.prints('watching')
  app.child.kill('SIGTERM')
  assert.equal(await (await response).text(), 'stored')
  assert.equal(await app.exits(), 'SIGTERM')
  assert.match(app.output, /job saw it/)
})

test('a signal ends a start that waits for its cluster', async (t) => {
  const site = await createSite(t)
  const options = { name: 'S2', join: [`127.0.0.1:${site.port}`], clusterKey: 'ab'.repeat(32) as never }
  const app = site.run("const started = skein.start(); console.log('starting'); await started", { options })
  await app.prints('starting')
  app.child.kill('SIGTERM')
  assert.equal(await app.exits(), 'SIGTERM')
  assert.deepEqual(linesOf(app), ['starting'])
})

test('only start installs handlers, and stop removes them', async (t) => {
  const site = await createSite(t)
  const code = `
    for (const step of [() => client.get('a'), skein.start, skein.stop]) {
      await step()
      console.log(process.listenerCount('SIGTERM') + process.listenerCount('SIGINT'))
    }`
  for (const handleSignals of [true, false]) {
    const app = site.run(code, { options: { handleSignals } })
    assert.equal(await app.exits(), 0)
    assert.deepEqual(linesOf(app), ['0', handleSignals ? '2' : '0', '0'])
  }
})

test('keep-alive connections and event streams do not hold up a server that closes', async (t) => {
  const site = await createSite(t)
  const app = site.run(
    `import { createServer } from 'node:http'
    await skein.start()
    const server = createServer({ keepAliveTimeout: 3_600_000 }, async (request, response) => {
      console.log(request.url)
      response.write('a')
      if (request.url === '/slow') await once(skein.signal, 'abort').then(() => sleep(1_500)).then(() => response.end('whole'))
    }).listen(${site.port}, '127.0.0.1', () => console.log('listens'))
    skein.onDrain(() => once(server.close(), 'close'))`,
    { options: { gracePeriodMs: 3_600_000 } },
  )
  await app.prints('listens')
  const heads = [
    '',
    'GET /slow HTTP/1.1\r\nhost: a\r\n\r\n',
    'GET /live HTTP/1.1\r\nhost: a\r\naccept: text/event-stream\r\n\r\n',
  ]
  const responses = heads.map(async (head) => {
    const socket = connect(site.port, '127.0.0.1')
    socket.write(head)
    return (await socket.toArray()).join('')
  })
  for (const path of ['/slow', '/live']) await app.prints(path)
  app.child.kill('SIGTERM')
  assert.equal(await app.exits(), 'SIGTERM')
  assert.match((await Promise.all(responses)).join(), /whole/)
})

test('a process whose own handler never exits ends with the grace period', async (t) => {
  const code = "process.once('SIGTERM', () => {}); setInterval(() => {}, 1_000); await skein.start(); console.log('up')"
  const app = (await createSite(t)).run(code, { options: { gracePeriodMs: 1_000, thread: false } })
  await app.prints('up')
  app.child.kill('SIGTERM')
  assert.equal(await app.exits(), 'SIGTERM')
})

const RAISES_ITSELF = `${IN_TERMINAL}; const raise = () => process.kill(process.pid, 'SIGINT')`
const SECOND_SIGINTS: [name: string, code: string][] = [
  [
    'a later SIGINT without a terminal does not hurry',
    "import { exec } from 'node:child_process'; const raise = () => exec(`kill -INT ${process.pid}`)",
  ],
  ['a SIGINT that the process sends to itself does not hurry', RAISES_ITSELF],
]
for (const [name, code] of SECOND_SIGINTS)
  test(name, async (t) => {
    const app = (await createSite(t)).run(`${code}
      client.queue('jobs').work(async (job) => {
        console.log('began')
        await once(skein.signal, 'abort')
        await sleep(1_200)
        await Promise.all([signalled('SIGINT'), raise()])
        await client.put('a', 'x')
        console.log('aborted:', job.signal.aborted, await client.queue('jobs').counts().then(({ active }) => active))
      })
      await skein.start()
      await client.queue('jobs').push(1)`)
    await app.prints('began')
    app.child.kill('SIGINT')
    await app.exits()
    assert.deepEqual(linesOf(app), ['began', 'aborted: false 1'])
  })

const AS_JOB = "client.queue('q').work(guard); await client.queue('q').push(1)"
/** Each calls `guard` during the stop. */
const GUARDED: [name: string, code: (port: number) => string, exit: number][] = [
  ['no statement runs after an exit in a job', () => AS_JOB, 0],
  [
    'no statement runs after an exit in a BullMQ processor',
    () => `const { withBackend } = await import(${JSON.stringify(import.meta.resolve('bullmq'))})
      const { createSkeinBackend } = await import(${JSON.stringify(import.meta.resolve('../../../src/bullmq.js'))})
      const { Queue, Worker } = withBackend(createSkeinBackend)
      new Worker('q', guard, { connection: { client } })
      await new Queue('q', { connection: { client } }).add('job', {})`,
    0,
  ],
  ['no statement runs after an exit in an onDrain hook', () => "skein.onDrain(guard); console.log('waiting')", 0],
  ['no statement runs after an exit in an onStart hook', () => 'skein.onStart(guard)', 0],
  ['no statement runs after an exit in a timer', () => 'setTimeout(guard)', 3],
  [
    'no statement runs after an exit in a request',
    (port) => `const server = createServer((request) => request.resume().on('end', guard)).listen(${port}, '127.0.0.1')
      fetch('http://127.0.0.1:${port}', { method: 'POST', body: 'x'.repeat(1e6) }).catch(() => {})`,
    0,
  ],
]
for (const [name, code, exit] of GUARDED)
  test(name, async (t) => {
    for (const call of ['process.exit', 'exit']) {
      const site = await createSite(t)
      const app = site.run(
        `import { createServer } from 'node:http'
      import { exit } from 'node:process'
      async function guard() {
        console.log('waiting')
        if (!skein.signal.aborted) await once(skein.signal, 'abort')
        try { ${call}(${exit}) } finally { console.log('ran on') }
      }
      await skein.start()
      ${code(site.port)}`,
        { options: { thread: false } },
      )
      await app.prints('waiting')
      app.child.kill('SIGTERM')
      assert.equal(await app.exits(), exit)
      assert.doesNotMatch(app.output, /ran on/)
    }
  })

for (const closer of ["process.on('SIGTERM', close)", 'skein.onDrain(close)'])
  test(`the exit of a close callback waits for a job, with a request in flight and ${closer}`, async (t) => {
    const site = await createSite(t)
    const app = site.run(`import { createServer } from 'node:http'
      const server = createServer(async (_, response) => {
        console.log('request')
        await once(skein.signal, 'abort')
        response.end('whole')
      }).listen(${site.port}, '127.0.0.1')
      const close = () => void server.close(() => (console.log('closed'), process.exit(5)))
      ${closer}; ${BUSY}`)
    await app.prints('began 1')
    const response = fetch(`http://127.0.0.1:${site.port}`)
    await app.prints('request')
    app.child.kill('SIGTERM')
    assert.equal(await (await response).text(), 'whole')
    await app.prints('closed')
    app.child.kill('SIGUSR2')
    assert.deepEqual([await app.exits(), linesOf(app).at(-1)], [5, 'finished 1'])
  })

test('an exception in a signal handler crashes the process, whose exit listeners run', async (t) => {
  const code = "process.on('SIGTERM', () => { throw new Error('a bug') }).on('exit', () => console.log('exiting'))"
  const app = (await createSite(t)).run(`${code}; ${BUSY}`)
  await app.prints('began 1')
  app.child.kill('SIGTERM')
  assert.equal(await app.exits(), 1)
  assert.match(app.output, /exiting/)
})

test('a stream that the stop ends throws in a request or a loop, and ends quietly in an event stream', async (t) => {
  const site = await createSite(t)
  const app = site.run(`import { createServer } from 'node:http'
    const view = client.with({ prefix: 'live/' })
    const shared = view.followAll()
    const streams = { watch: () => view.watch(), follow: () => view.follow('a'), shared: () => shared, observe: () => client.election('e').observe() }
    const wait = async (stream) => { for await (const _ of stream); return 'quiet' }
    await skein.start()
    createServer(async ({ url }, response) => {
      const name = url.slice(1)
      console.log('began', name)
      if (name === 'events') return response.end(await eventStream({ a: view.follow('a') }).text().then(() => 'quiet'))
      if (name === 'loop') return (response.end('quiet'), console.log('loop', await wait(view.watch()).catch(({ code }) => code)))
      if (name === 'uncaught') return (response.destroy(), wait(view.watch()))
      response.end(await wait(streams[name]()).catch(({ code }) => code))
    }).listen(${site.port}, '127.0.0.1', () => console.log('listens'))`)
  await app.prints('listens')
  const expected = {
    watch: 'stopping',
    follow: 'stopping',
    shared: 'stopping',
    observe: 'stopping',
    events: 'quiet',
    loop: 'quiet',
    uncaught: 'closed',
  }
  const responses = Object.keys(expected).map(async (name) => [
    name,
    await fetch(`http://127.0.0.1:${site.port}/${name}`).then(
      async (response) => response.text(),
      () => 'closed',
    ),
  ])
  for (const name of Object.keys(expected)) await app.prints(`began ${name}`)
  app.child.kill('SIGTERM')
  assert.deepEqual(Object.fromEntries(await Promise.all(responses)), expected)
  assert.equal(await app.exits(), 'SIGTERM', app.output)
  assert.match(app.output, /loop stopping/)
})

test('an event stream that opens during a stop sends no value, while a loop still gets the first', async (t) => {
  const site = await createSite(t)
  const app = site.run(`import { createServer } from 'node:http'
    const view = client.with({ prefix: 'live/' })
    await skein.start()
    await view.put('a', 'x')
    createServer(async (_, response) => {
      console.log('began')
      await once(skein.signal, 'abort')
      const streams = [eventStream(view.follow('a')), eventStream({ all: view.followAll() })]
      const { done } = await view.follow('a')[Symbol.asyncIterator]().next()
      response.end(JSON.stringify([done, ...(await Promise.all(streams.map(async (one) => [one.status, await one.text()])))]))
    }).listen(${site.port}, '127.0.0.1', () => console.log('listens'))`)
  await app.prints('listens')
  const response = fetch(`http://127.0.0.1:${site.port}`)
  await app.prints('began')
  app.child.kill('SIGTERM')
  assert.equal(await (await response).text(), '[false,[200,""],[200,""]]')
  assert.equal(await app.exits(), 'SIGTERM', app.output)
})

test('any stream that the stop ends throws, unless its owner has closed it', async (t) => {
  const skein = (await createSite(t)).open()
  const [ended, closed] = [skein.client.watch({ key: 'a' }), skein.client.watch({ key: 'a' })]
  await ended.started
  skein.signal.addEventListener('abort', () => closed.close())
  const [thrown, quiet] = [ended, closed].map(async (watch) => watch[Symbol.asyncIterator]().next())
  await Promise.all([assert.rejects(thrown ?? assert.fail(), { code: 'stopping' }), skein.stop()])
  assert.equal((await quiet)?.done, true)
})

const HANDLER_ENDS: [name: string, code: string, exit: number | string][] = [
  ['the store lives until a signal handler stops it', 'await skein.stop(); process.exit(4)', 4],
  ['the store lives until a signal handler exits', 'process.exit(4)', 4],
  ['the store lives until a signal handler raises the signal again', "process.kill(process.pid, 'SIGTERM')", 'SIGTERM'],
  ['the store lives until a signal handler has nothing left to do', 'clearInterval(busy)', 0],
]
for (const [name, code, exit] of HANDLER_ENDS)
  test(name, async (t) => {
    const app = (await createSite(t)).run(
      `const busy = setInterval(() => {}, 1_000)
      skein.onStart(() => () => client.put('b', 'x').then(() => console.log('cleaned up')))
      await skein.start()
      await (await client.lock('mutex')).release()
      process.once('SIGTERM', async () => {
        const watch = client.watch({ key: 'a' })
        await sleep(1_000)
        await Promise.all([watch[Symbol.asyncIterator]().next().then(({ done }) => console.log('saved', !done)), client.put('a', 'x')])
        watch.close()
        ${code}
      })
      console.log('up')`,
      { options: { gracePeriodMs: 3_600_000 } },
    )
    await app.prints('up')
    app.child.kill('SIGTERM')
    assert.deepEqual([await app.exits(), linesOf(app)], [exit, ['up', 'saved true', 'cleaned up']])
  })

test('a clean-up has time of its own after a job has used up the period', async (t) => {
  const hook = "skein.onStart(() => () => sleep(100).then(() => console.log('cleaned up')))"
  const app = (await createSite(t)).run(`${hook}; ${BUSY}`, { options: { gracePeriodMs: 6_000 } })
  await app.prints('began 1')
  app.child.kill('SIGTERM')
  await app.exits()
  assert.match(app.output, /cleaned up/)
})
