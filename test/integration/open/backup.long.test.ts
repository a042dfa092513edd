/** `Skein.open` with `backup`, in processes that each have a directory of their own, and an S3 server on loopback. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request, type IncomingMessage, type ServerResponse } from 'node:http'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { startSource, variablesOf } from '../../../src/cli/backup/targets.testkit.ts'
import { freePortRange, skein as cli, untilTrue } from '../../../src/cli/cli.testkit.ts'
import type { OpenOptions, ServerEvent } from '../../../src/index.ts'
import type { Application } from '../../docs/recipes.testkit.ts'
import { createSite, linesOf } from './processes.testkit.ts'

const TARGET = 's3://photos/store'

const WRITES = `
  skein.onStart(() => {
    const writing = (async () => {
      for (let n = 0; !skein.signal.aborted; n++, await sleep(5))
        await client.put('keys/' + n, 'value').then(() => console.log('acknowledged keys/' + n), () => undefined)
    })()
    return () => writing
  })
  await skein.start()`

async function setUp(t: TestContext) {
  const [site, { address, key }] = [await createSite(t), await startSource(t)]
  const env = variablesOf(address, key)
  assert.equal((await cli(['backup', 'init', TARGET], { env })).code, 0)
  /** Each request waits for the result. */
  const target = { delay: async (_path: string): Promise<unknown> => undefined }
  const forward = async (incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> => {
    const { method, headers, url = '' } = incoming
    await target.delay(url)
    const forwarded = request(`http://${address}${url}`, { method, headers }, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode ?? 502, response.headers)),
    )
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()))
  }
  const proxy = createServer((incoming, outgoing) => void forward(incoming, outgoing))
  const port = await freePortRange(1)
  await once(proxy.listen(port, '127.0.0.1'), 'listening')
  t.after(() => proxy.close().closeAllConnections())
  const backup = { to: TARGET, key: '7'.repeat(64), endpoint: `http://127.0.0.1:${port}`, region: 'us-east-1' }
  let machines = 0
  const machine = async (more: Partial<OpenOptions['backup']> = {}) => ({
    dataDirectory: join(site.root, `machine-${machines++}`),
    listen: `127.0.0.1:${await freePortRange(1)}`,
    backup: { ...backup, ...more },
  })
  return {
    target,
    release: async () => assert.equal((await cli(['backup', 'release', TARGET], { env })).code, 0),
    run: async (
      code: string,
      more?: Partial<OpenOptions['backup']>,
      options?: Partial<OpenOptions>,
      variables: Readonly<Record<string, string>> = {},
    ) =>
      site.run(code, {
        options: { ...(await machine(more)), ...options },
        env: { ...env, ...variables, AWS_ENDPOINT_URL_S3: backup.endpoint },
      }),
    /** In this process, whose only credentials come from a function. The server has its own thread. */
    open: async (more: Partial<OpenOptions['backup']> = {}) => {
      const events: ServerEvent[] = []
      const credentials = async () => ({ accessKeyId: key.id, secretAccessKey: key.secret })
      const options = { ...(await machine({ credentials, ...more })), thread: true }
      return { events, skein: site.open(options, (event) => void events.push(event)) }
    },
  }
}

type Opened = Awaited<ReturnType<Awaited<ReturnType<typeof setUp>>['open']>>

async function assertHasAll({ skein }: Opened, writer: Application): Promise<void> {
  const acknowledged = linesOf(writer).flatMap((line) => /^acknowledged (.*)/.exec(line)?.[1] ?? [])
  const entries = await Promise.all(acknowledged.map(async (key) => skein.client.get(key)))
  assert.ok(acknowledged.length > 0)
  assert.deepEqual(
    acknowledged.filter((_, at) => entries[at] === undefined),
    [],
  )
}

const handovers = ({ events }: Opened): readonly boolean[] =>
  events.flatMap((event) => (event.type === 'restored' ? [event.isHandover] : []))

test('a script fails on an empty directory, whether the target has an archive or not', async (t) => {
  const { run, open } = await setUp(t)
  const assertFails = async (): Promise<void> => {
    const script = await run(`await client.put('key', 'value')`)
    assert.equal(await script.exits(), 1)
    assert.match(script.output, /only a process that has called start\(\) restores it/)
  }
  await assertFails()
  const { skein } = await open()
  await skein.start()
  await skein.stop()
  await assertFails()
})

test('a stop on SIGTERM uploads the rest to a slow target, though a hook has used up its time', async (t) => {
  const { target, run, open } = await setUp(t)
  // Only the stop uploads anything.
  const writer = await run(
    `skein.onDrain(() => sleep(1e6)); ${WRITES}`,
    { intervalMs: 3_600_000 },
    { gracePeriodMs: 9_000 },
  )
  await writer.prints('acknowledged keys/20\n')
  target.delay = async () => sleep(400)
  writer.child.kill('SIGTERM')
  await writer.exits()
  assert.match(writer.output, /the stop waits no longer for .*onDrain/)

  const held = new AbortController()
  target.delay = async (path) => path.includes('/pieces/') && !held.signal.aborted && once(held.signal, 'abort')
  const next = await open()
  const started = next.skein.start()
  const read = next.skein.client.get('keys/20', { timeoutMs: 60_000 })
  await untilTrue('readiness shows the restore', async () => {
    const { isReady, reason } = await next.skein.readiness()
    assert.ok(!isReady)
    return reason?.includes(`restoring from ${TARGET}`) === true
  })
  held.abort()
  await started
  assert.notEqual(await read, undefined)
  await assertHasAll(next, writer)
  assert.ok(
    next.events.some((event) => event.type === 'restoring' && event.message.includes('loading the image, 100%')),
  )
  assert.deepEqual(handovers(next), [false])
})

test('a stop warns if the grace period ends before the last upload', async (t) => {
  const { target, run } = await setUp(t)
  const writer = await run(WRITES, { intervalMs: 3_600_000 }, { gracePeriodMs: 2_000 })
  await writer.prints('acknowledged keys/20\n')
  target.delay = async () => new Promise(() => undefined)
  writer.child.kill('SIGTERM')
  await writer.exits()
  assert.match(writer.output, /the archive may lack the latest writes/)
})

const RESTARTS = `
  skein.onStart((signal) => {
    console.log('started')
    skein.onDrain(async () => client.put('drained', 'yes'))
    client.queue('jobs').work(async ({ value }) => console.log('ran ' + value))
    const writing = (async () => {
      for (; !signal.aborted; await sleep(5)) {
        const key = 'keys/' + Math.random()
        await client.put(key, 'value').then(() => console.log('acknowledged ' + key), () => undefined)
      }
    })()
    return () => writing.then(() => console.log('cleaned up'))
  })
  await skein.start()`
const count = (application: Application, line: string): number =>
  linesOf(application).filter((one) => one === line).length

test('a handover loses no write, and the old process drains, stands by, and serves again', async (t) => {
  const { run, open } = await setUp(t)
  const old = await run(RESTARTS, { handOver: 'shop' })
  await old.prints('acknowledged')
  const next = await open({ handOver: 'shop' })
  await next.skein.start()
  assert.deepEqual(handovers(next), [true])
  assert.equal(count(old, 'cleaned up'), 1)
  assert.notEqual(await next.skein.client.get('drained'), undefined)
  await assertHasAll(next, old)

  await next.skein.client.queue('jobs').push('left behind')
  await next.skein.stop()
  await old.prints('ran left behind')
  assert.equal(count(old, 'started'), 2)
  old.child.kill('SIGTERM')
  assert.equal(await old.exits(), 'SIGTERM', old.output)
  assert.doesNotMatch(old.output, /Warning|Error/)
})

test('a release whose start fails hands the store back, although its process stays', async (t) => {
  const { run, open } = await setUp(t)
  const old = await run(RESTARTS, { handOver: 'shop' })
  await old.prints('acknowledged')
  const { skein } = await open({ handOver: 'shop' })
  skein.onStart(() => assert.fail('a missing setting'))
  await assert.rejects(skein.start(), /a missing setting/)
  await untilTrue('an instance serves', async () => (await skein.readiness()).isReady || count(old, 'started') === 2)
  assert.equal(count(old, 'started'), 2)
})

test('a standby that no start hook would bring back exits with 1, and ends at SIGTERM', async (t) => {
  const { run, open } = await setUp(t)
  for (const code of [1, 'SIGTERM']) {
    const old = await run(`client.queue('jobs').work(async () => {});${RESTARTS}`, { handOver: 'shop' })
    await old.prints('acknowledged')
    const next = await open({ handOver: 'shop' })
    await next.skein.start()
    if (code === 'SIGTERM') old.child.kill('SIGTERM')
    else await next.skein.stop()
    assert.equal(await old.exits(), code, old.output)
    await next.skein.stop()
  }
})

test('a copy is refused with the remedy, by the platform’s name or by the writer, until a release', async (t) => {
  const { run, release } = await setUp(t)
  const production = await run(WRITES, { handOver: true }, {}, { FLY_APP_NAME: 'shop' })
  await production.prints('acknowledged keys/20\n')
  const assertRefused = async (copy: Application, reason: RegExp): Promise<void> => {
    assert.equal(await copy.exits(), 1)
    assert.match(copy.output, reason)
    assert.doesNotMatch(copy.output, /stop that first/)
  }
  const named = await run(WRITES, { handOver: true }, {}, { FLY_APP_NAME: 'shop-staging' })
  await assertRefused(named, /archive of the deployment "shop",.*skein backup release/)

  const azure = { CONTAINER_APP_NAME: 'shop', CONTAINER_APP_ENV_DNS_SUFFIX: 'test.example' }
  await assertRefused(await run(WRITES, { handOver: true }, {}, azure), /release \S+ --to shop\/test.example/)
  await assertRefused(
    await run(WRITES, { handOver: true }, {}, { K_SERVICE: 'shop' }),
    /no hosting platform.*--to NAME/,
  )

  await release()
  const moved = await run(WRITES)
  await moved.prints('acknowledged keys/20\n')
  await assertRefused(await run(WRITES), /another server is running/)
  moved.child.kill('SIGTERM')
  await moved.exits()
  await assertRefused(await run(WRITES), /has refused such a server before.*skein backup release/)
})
