/** Tests servers inside an application: what a busy application does to them, and what their failures do to it. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { describe, test } from 'node:test'
import { codecs, Skein, SkeinError, type EmbeddedServer, type ServerEvent } from '../../src/index.ts'
import { freePorts, startThread } from '../../src/platform/world/node/index.ts'
import { until } from '../support/cluster.testkit.ts'

type Started = {
  readonly servers: EmbeddedServer[]
  readonly events: ServerEvent[]
  readonly close: () => Promise<void>
}

async function startThree(thread: boolean, electionTimeoutMs: number): Promise<Started> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-embedded-'))
  const cluster = (await freePorts(3)).map((port, i) => ({ name: `S${i + 1}`, address: `127.0.0.1:${port}` }))
  const events: ServerEvent[] = []
  const servers = await Promise.all(
    cluster.map(({ name, address }) =>
      Skein.start(
        {
          name,
          cluster,
          listen: address,
          dataDirectory: join(directory, name),
          engine: 'memory' as const,
          clusterKey: new Uint8Array(32).fill(5),
          electionTimeoutMs,
          thread,
        },
        (event) => events.push(event),
      ),
    ),
  )
  await until(() => servers.every((server) => server.status().leader !== undefined))
  return {
    servers,
    events,
    async close() {
      await Promise.all(servers.map((server) => server.stop()))
      rmSync(directory, { recursive: true, force: true })
    },
  }
}

/** Blocks this thread like a computing application, without using CPU time. */
function compute(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

const highestTerm = (servers: readonly EmbeddedServer[]): number =>
  Math.max(...servers.map((server) => server.status().term))

describe('embedded servers', () => {
  test('a single server needs only a directory, and keeps its data across restarts', async () => {
    const dataDirectory = mkdtempSync(join(tmpdir(), 'skein-embedded-'))
    // The usual port may be in use on the machine that runs the tests.
    const [port] = await freePorts(1)
    const listen = `127.0.0.1:${port}`
    try {
      for (const expected of [undefined, 'kept']) {
        await using server = await Skein.start({ dataDirectory, listen })
        const found = await server.client.with({ codec: codecs.text }).get('key')
        assert.equal(found?.value, expected)
        await server.client.put('key', 'kept')
      }
      await assert.rejects(
        Skein.start({ dataDirectory, listen, join: ['127.0.0.1:1'] }),
        (error) => error instanceof SkeinError && /needs the option name and the option clusterKey/.test(error.message),
      )
    } finally {
      rmSync(dataDirectory, { recursive: true, force: true })
    }
  })

  test('with server threads, an application that blocks beyond the election timeout causes no election', async () => {
    // Long enough for the server threads to exchange heartbeats on a busy machine.
    const { servers, close } = await startThree(true, 3_000)
    await using client = Skein.connect({ endpoints: servers.map(({ address }) => address) })
    try {
      await client.put('before', '1')
      const term = highestTerm(servers)
      for (let i = 0; i < 2; i++) {
        compute(6_500)
        // Let the servers process what arrived while the thread was blocked.
        await new Promise((resolve) => setTimeout(resolve, 300))
      }
      await client.put('after', '1')
      assert.equal(highestTerm(servers), term)
    } finally {
      await close()
    }
  })

  for (const thread of [true, false]) {
    const where = thread ? 'in its own thread' : 'in this thread'
    test(`a server that fails ${where} is told, is closed, and ends nothing else`, async () => {
      const directory = mkdtempSync(join(tmpdir(), 'skein-embedded-'))
      try {
        const events: ServerEvent[] = []
        const [port] = await freePorts(1)
        const address = `127.0.0.1:${port}`
        const data = join(directory, 'data')
        await using server = await Skein.start(
          {
            name: 'S1',
            cluster: [{ name: 'S1', address }],
            listen: address,
            dataDirectory: data,
            thread,
            clusterKey: new Uint8Array(32).fill(5),
            engine: 'memory' as const,
            electionTimeoutMs: 100,
            tuning: { segmentBytes: 65_536 },
          },
          (event) => events.push(event),
        )
        await using client = Skein.connect({ endpoints: [server.address], timeoutMs: 5_000 })
        await client.put('k', 'v')
        // Take the directory away so that the WAL fails. Rename it, because deleting could race with the server's
        // writes.
        renameSync(data, `${data}.gone`)
        for (let i = 0; i < 20 && !events.some(({ type }) => type === 'failed'); i++)
          await client.put('k', new Uint8Array(30_000)).catch(() => undefined)
        await until(() => events.some(({ type }) => type === 'failed'))
        assert.equal(events.filter(({ type }) => type === 'failed').length, 1)
        await assert.rejects(client.get('k'), SkeinError)
        await server.stop()
        assert.equal(server.status().name, 'S1')
      } finally {
        rmSync(directory, { recursive: true, force: true })
      }
    })
  }

  test('the leader’s name is reported, and a listener’s exception becomes a warning', async () => {
    for (const thread of [true, false]) {
      const directory = mkdtempSync(join(tmpdir(), 'skein-embedded-'))
      const address = `127.0.0.1:${(await freePorts(1))[0]}`
      const options = {
        name: 'only',
        cluster: [{ name: 'only', address }],
        listen: address,
        dataDirectory: join(directory, 'data'),
        thread,
        clusterKey: Array(32).fill(5),
        engine: 'memory',
      }
      // Run in a separate process, where an uncaught exception would be fatal.
      const file = join(directory, 'program.mjs')
      const program = `
        import { Skein } from ${JSON.stringify(import.meta.resolve('skein'))}
        const thrown = new Promise((resolve) => process.on('warning', (warning) => resolve(warning.code + ': ' + warning.message)))
        const options = ${JSON.stringify(options)}
        const server = await Skein.start({ ...options, clusterKey: Uint8Array.from(options.clusterKey) }, (event) => {
          if (event.type === 'leader' && event.name !== undefined) throw new Error('mine: ' + event.name + typeof event.leader)
          if (event.type === 'failed') console.log('failed')
        })
        console.log(await thrown)
        await server.client.put('k', 'v')
        console.log(server.status().role)
        await server.stop()`
      try {
        writeFileSync(file, program)
        const told = 'callback-failed: the function onEvent has thrown: mine: onlybigint'
        const ran = spawnSync(process.execPath, ['--no-warnings', file], { encoding: 'utf8', env: {} })
        assert.deepEqual([ran.stdout, ran.stderr, ran.status], [`${told}\nleader\n`, '', 0])
      } finally {
        rmSync(directory, { recursive: true, force: true })
      }
    }
  })

  test('a server in this thread leaves no timer running, whether it was stopped or could not start', async (t) => {
    const pending = new Set<NodeJS.Timeout>()
    const start = (repeats: boolean) => (callback: () => void, delayMs: number) => {
      const timer: NodeJS.Timeout = repeats
        ? setInterval(callback, delayMs)
        : setTimeout(() => (pending.delete(timer), callback()), delayMs)
      pending.add(timer)
      return timer
    }
    const clear = (timer: NodeJS.Timeout): void => (pending.delete(timer), clearTimeout(timer))
    const timers = { setTimeout: start(false), setInterval: start(true), clearTimeout: clear, clearInterval: clear }
    // See platform/world/node/time.ts.
    Reflect.set(globalThis, 'skein.time', { ...timers, setImmediate, clearImmediate, performance, Date })
    t.after(() => Reflect.deleteProperty(globalThis, 'skein.time'))
    const { servers, close } = await startThree(false, 500)
    t.after(close)
    const [listen = ''] = servers.map(({ address }) => address)
    const taken = {
      name: 'T',
      cluster: [{ name: 'T', address: listen }],
      listen,
      clusterKey: new Uint8Array(32).fill(5),
    }
    const dataDirectory = mkdtempSync(join(tmpdir(), 'skein-embedded-'))
    await assert.rejects(Skein.start({ ...taken, dataDirectory, thread: false }), { code: 'address-in-use' })
    rmSync(dataDirectory, { recursive: true, force: true })
    assert.ok(pending.size > 0)
    await close()
    assert.deepEqual([...pending], [])
  })

  test('a startup failure has the same code with and without a thread', async () => {
    for (const thread of [true, false])
      await assert.rejects(
        Skein.start({
          name: 'S1',
          cluster: [],
          listen: '127.0.0.1:0',
          dataDirectory: 'd',
          thread,
          clusterKey: new Uint8Array(32),
        }),
        { code: 'invalid-request' },
      )
  })

  test('startup errors name API options, not CLI flags', async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-embedded-'))
    const [port, free] = (await freePorts(2)).map((one) => `127.0.0.1:${one}`) as [string, string]
    const start = (listen: string, data: string, name = 'S1'): Promise<EmbeddedServer> =>
      Skein.start({
        name,
        cluster: [{ name, address: listen }],
        listen,
        dataDirectory: join(directory, data),
        clusterKey: new Uint8Array(32).fill(5),
        engine: 'memory' as const,
        thread: false,
      })
    const server = await start(port, 'one')
    t.after(async () => {
      await server.stop()
      rmSync(directory, { recursive: true, force: true })
    })
    const told = await Promise.all(
      [start(port, 'two'), start(free, 'one'), start('0.0.0.0:1', 'three')].map(async (started) =>
        started.then(
          () => assert.fail('it started'),
          ({ code, hint }: SkeinError) => [code, /--/.test(hint), /`(\w+)`/.exec(hint)?.[1]],
        ),
      ),
    )
    assert.deepEqual(told, [
      ['address-in-use', false, 'listen'],
      ['data-in-use', false, 'dataDirectory'],
      ['insecure-address', false, 'tls'],
    ])
  })

  test('an exception stops only its thread, and is reported', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-thread-'))
    const path = join(directory, 'thread.mjs')
    writeFileSync(path, "throw new Error('from the thread')")
    try {
      const why = await new Promise<Error>((resolve) => {
        startThread(pathToFileURL(path), undefined, { onMessage() {}, onEnd: resolve })
      })
      assert.match(why.message, /from the thread/)
    } finally {
      rmSync(directory, { recursive: true, force: true })
    }
  })
})
