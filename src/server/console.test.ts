/** Browser-like requests for the console, same-origin and cross-origin, against a simulated server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { latin1, SkeinError, utf8, type Result } from '../platform/base/index.ts'
import { connectClient, type Client } from '../client/index.ts'
import { upgradeFields, upgradeRequest } from '../protocol/http/websocket.testkit.ts'
import { createSimulation } from '../lab/index.ts'
import type { RunningServer, ServerOptions } from '../cluster/member/index.ts'
import { yieldMacrotask } from '../platform/world/node/index.ts'
import { startServer } from './index.ts'

const LOCAL = '127.0.0.1:7701'

type Fields = Readonly<Record<string, string>>
type Answer = { readonly status: number; readonly fields: ReadonlyMap<string, string>; readonly body: string }
type Room = {
  readonly get: (path: string, fields?: Fields) => Promise<Answer>
  /** Makes a same-origin WebSocket upgrade request, with these header overrides. */
  readonly upgrade: (fields?: Fields) => Promise<Answer>
  readonly client: Client
}

const FILES = new Map([
  ['index.html', utf8('<!doctype html>')],
  ['main.js', utf8('let a')],
  ['notes.txt', utf8('not a part of the page')],
])

/** Starts a server on `listen` and runs the test body against it. */
async function withServer(
  listen: string,
  options: Partial<ServerOptions>,
  tell: (room: Room) => Promise<void>,
): Promise<void> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  // Only programs on the same machine reach a loopback address.
  const { world } = simulation.process(listen === LOCAL ? 'S1' : 'browser')
  const exchange = (request: Uint8Array): Promise<Answer> =>
    new Promise((resolve) => {
      let said = ''
      world.network.dial(listen, { timeoutMs: 1_000 }, (opened) => {
        if (!opened.ok) throw new SkeinError(opened.error)
        const connection = opened.value
        connection.write(request)
        return {
          onData(bytes) {
            said += latin1(bytes)
            const [head = '', body] = said.split(/\r\n\r\n(.*)/s)
            if (body === undefined) return
            const [first = '', ...lines] = head.split('\r\n')
            const fields = new Map(lines.map((line) => line.split(/: (.*)/s) as [string, string]))
            connection.reset()
            resolve({ status: Number(first.split(' ')[1]), fields, body })
          },
          onDrain() {},
          onClose() {},
        }
      })
    })
  await simulation.runAsync(async () => {
    await new Promise<RunningServer>((resolve, reject) => {
      const fixed = { name: 'S1', dataDirectory: 'data', listen, engine: 'memory', insecure: true } as const
      const cluster = [{ name: 'S1', address: listen }]
      const started = (result: Result<RunningServer>): void =>
        result.ok ? resolve(result.value) : reject(new SkeinError(result.error))
      const all = { ...fixed, cluster, clusterKey: new Uint8Array(32).fill(9), ...options }
      startServer(simulation.process('S1').world, all, () => {}, started, FILES)
    })
    const client = connectClient(world, { endpoints: [listen] })
    await client.put('ready', '')
    await tell({
      client,
      get(path, fields = {}) {
        const lines = Object.entries({ host: listen, ...fields }).map(([name, value]) => `${name}: ${value}\r\n`)
        return exchange(utf8(`GET ${path} HTTP/1.1\r\n${lines.join('')}\r\n`))
      },
      upgrade: (fields = {}) => exchange(upgradeRequest({ ...upgradeFields(listen), ...fields })),
    })
    client.close()
  })
}

const BROWSER = { accept: 'text/html,*/*;q=0.8' }

test('the page’s CSP allows only its own script and connections to members', async () => {
  await withServer(LOCAL, {}, async ({ get }) => {
    const page = await get('/console/')
    assert.deepEqual([page.status, page.body], [200, '<!doctype html>'])
    assert.equal(page.fields.get('content-type'), 'text/html; charset=utf-8')
    const policy = page.fields.get('content-security-policy') ?? ''
    for (const rule of ["default-src 'none'", "script-src 'self'", "frame-ancestors 'none'", "base-uri 'none'"])
      assert.ok(policy.split('; ').includes(rule), rule)
    assert.match(
      policy,
      /connect-src 'self' ws:\/\/127\.0\.0\.1:7701 http:\/\/127\.0\.0\.1:7701;.* require-trusted-types-for 'script'$/,
    )
    assert.equal(page.fields.get('x-content-type-options'), 'nosniff')
    assert.equal(page.fields.get('referrer-policy'), 'no-referrer')
    assert.equal((await get('/console/main.js')).fields.get('content-type'), 'text/javascript; charset=utf-8')
    for (const path of ['/console/notes.txt', '/console/none.js', '/console/../main.js', '/console/%6dain.js'])
      assert.equal((await get(path)).status, 404, path)
  })
})

test('/ redirects browsers to the console, and other clients get the usual response', async () => {
  await withServer(LOCAL, {}, async ({ get }) => {
    for (const path of ['/', '/console']) {
      const { status, fields } = await get(path, BROWSER)
      assert.deepEqual([status, fields.get('location')], [303, 'console/'], path)
    }
    assert.equal((await get('/')).status, 404)
  })
})

test('DNS rebinding is rejected', async () => {
  for (const listen of [LOCAL, 'S1:7701'])
    await withServer(listen, { httpHosts: ['skein.example'] }, async ({ get, upgrade }) => {
      const evil = { host: 'evil.example:7701', origin: 'http://evil.example:7701' }
      for (const path of ['/', '/console/', '/console/main.js']) {
        const { status, body } = await get(path, { ...BROWSER, ...evil })
        assert.equal(status, 421, path)
        assert.match(body, /--http-host/)
      }
      assert.equal((await upgrade(evil)).status, 421)
      const named = { host: 'skein.example:7701', origin: 'http://skein.example:7701' }
      assert.equal((await get('/console/', named)).status, 200)
      assert.equal((await upgrade(named)).status, 101)
    })
})

test('only member and --cors origins may open a WebSocket', async () => {
  await withServer(LOCAL, { cors: ['*', 'http://tools.example'] }, async ({ upgrade }) => {
    const statusFor = async (origin: string): Promise<number> => (await upgrade({ origin })).status
    for (const origin of ['http://127.0.0.1:7701', 'http://localhost:7701', 'http://tools.example'])
      assert.equal(await statusFor(origin), 101, origin)
    for (const origin of ['http://127.0.0.1:7702', 'http://evil.example', 'null', '*', '', 'file://'])
      assert.equal(await statusFor(origin), 403, origin)
  })
})
