/** Tests the console as deployed: over TLS, behind a proxy with a path prefix, and in a long-hidden tab. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { once } from 'node:events'
import { request } from 'node:http'
import { createServer } from 'node:https'
import { connect as dial } from 'node:net'
import { pipeline } from 'node:stream'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import type { Browser, Page } from 'playwright-core'
import { untilTrue } from '../../src/cli/cli.testkit.ts'
import { type Client, connectClient } from '../../src/client/index.ts'
import { freePorts, openNodeWorld } from '../../src/platform/world/node/index.ts'
import { openBrowser, openTab } from './browser.testkit.ts'
import { createTestCa } from '../support/certificates.testkit.ts'
import { isSound, shows } from './console.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { pause, serverProcesses, type ServerProcesses } from '../support/processes.testkit.ts'

type Stage = { readonly servers: ServerProcesses; readonly client: Client; readonly browser: Browser }

async function begin(t: TestContext, options: readonly string[] = [], ca?: string): Promise<Stage> {
  const servers = await serverProcesses(3, options)
  t.after(async () => servers.close())
  const world = openNodeWorld({ onFail: assert.fail })
  const connect = (endpoints: readonly string[]): Client =>
    connectClient(world, { endpoints, ...(ca !== undefined && { tls: { ca } }) })
  const client = connect(servers.endpoints)
  t.after(() => client.close())
  for (const i of servers.endpoints.keys()) servers.start(i)
  const browser = await openBrowser()
  t.after(async () => browser.close())
  // A quorum is not enough: the page connects to every server, and Chromium logs a refused connection as an error.
  for (const endpoint of servers.endpoints) {
    await using one = connect([endpoint])
    await untilTrue(`${endpoint} accepts a put`, async () =>
      one.put('greeting', 'hello').then(
        () => true,
        () => false,
      ),
    )
  }
  return { servers, client, browser }
}

test('by TLS', { skip: missing('chromium') || missing('openssl') }, async (t) => {
  const testCa = createTestCa(t)
  const { cert, key } = testCa.issue('server')
  const options = ['--tls-cert', cert, '--tls-key', key, '--tls-ca', testCa.ca]
  const { servers, browser } = await begin(t, options, readFileSync(testCa.ca, 'utf8'))
  // The browser does not trust the test CA.
  const tab = await openTab(browser, { ignoreHTTPSErrors: true }, servers.endpoints)
  await tab.page.goto(`https://${servers.endpoints[0]}/console/`)
  await shows(tab.page, 'One more server can fail')
  await tab.page.goto(`https://${servers.endpoints[0]}/console/#data/default//greeting`)
  await shows(tab.page, 'hello')
  await isSound(tab)
})

test('behind a proxy under another path', { skip: missing('chromium') || missing('haproxy') }, async (t) => {
  const [port] = (await freePorts(1)) as [number]
  const own = `127.0.0.1:${port}`
  const { servers, browser } = await begin(t, [`--cors=http://${own}`])
  const file = join(servers.directory, 'haproxy.cfg')
  const lines = [
    'global',
    ' maxconn 100',
    'defaults',
    ' mode http',
    ' timeout connect 2s',
    ' timeout client 5m',
    ' timeout server 5m',
    'frontend people',
    ` bind ${own}`,
    String.raw` http-request replace-path /tools/skein/(.*) /\1`,
    ' default_backend skein',
    'backend skein',
    ` server S1 ${servers.endpoints[0]}`,
  ]
  writeFileSync(file, `${lines.join('\n')}\n`)
  const proxy = spawn('haproxy', ['-db', '-q', '-f', file], { stdio: 'ignore' })
  t.after(() => proxy.kill('SIGKILL'))
  const address = `http://${own}/tools/skein/console/`
  while (
    !(await fetch(address).then(
      ({ ok }) => ok,
      () => false,
    ))
  )
    await pause(50)

  const tab = await openTab(browser, {}, [own, ...servers.endpoints])
  await tab.page.goto(address)
  await shows(tab.page, 'One more server can fail')
  // A server that responds slowly once appears in the next poll.
  await tab.page.getByText('not reachable from here').first().waitFor({ state: 'detached' })
  await tab.page.goto(`${address}#data/default//greeting`)
  await shows(tab.page, 'hello')
  await isSound(tab)
})

test('objects behind a proxy that ends TLS', { skip: missing('chromium') || missing('openssl') }, async (t) => {
  const [port] = (await freePorts(1)) as [number]
  const own = `127.0.0.1:${port}`
  const { servers, client, browser } = await begin(t, [`--cors=https://${own}`])
  await client.buckets.create('files')
  const { cert, key } = createTestCa(t).issue('proxy')
  const upstream = { host: '127.0.0.1', port: Number(servers.endpoints[0]?.split(':')[1]) }
  const proxy = createServer({ cert: readFileSync(cert), key: readFileSync(key) }, (incoming, response) => {
    const { method, url: path, headers } = incoming
    const outgoing = request({ ...upstream, method, path, headers }, (answer) =>
      pipeline(answer, response.writeHead(answer.statusCode ?? 502, answer.headers), () => undefined),
    )
    pipeline(incoming, outgoing, () => undefined)
  })
  proxy.on('upgrade', ({ url, headers }, socket) => {
    const server = dial(upstream)
    const fields = Object.entries(headers).map(([name, value]) => `${name}: ${String(value)}\r\n`)
    server.write(`GET ${url} HTTP/1.1\r\n${fields.join('')}\r\n`)
    pipeline(socket, server, socket, () => undefined)
  })
  await once(proxy.listen(port, '127.0.0.1'), 'listening')
  t.after(() => proxy.close().closeAllConnections())

  const { page } = await openTab(browser, { ignoreHTTPSErrors: true })
  await page.goto(`https://${own}/console/#files//files`)
  await page.locator('[type=file]').setInputFiles({ name: 'a b.txt', mimeType: 'text/plain', buffer: Buffer.from('a') })
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: 'Download' }).click(),
  ])
  assert.equal(readFileSync(await download.path(), 'utf8'), 'a')
})

/** Headless browsers report every tab as visible, so fake the page's visibility. */
async function setHidden(page: Page, isHidden: boolean): Promise<void> {
  await page.evaluate(`
    Object.defineProperty(document, 'hidden', { configurable: true, get: () => ${isHidden} })
    document.dispatchEvent(new Event('visibilitychange'))
  `)
}

test('a hidden tab stops polling, and resumes when visible', { skip: missing('chromium') }, async (t) => {
  const { servers, client, browser } = await begin(t)
  const staysQuiet = async (view: string): Promise<void> => {
    const { page } = await openTab(browser)
    let sent = 0
    page.on('websocket', (socket) => socket.on('framesent', () => void sent++))
    await page.goto(`http://${servers.endpoints[2]}/console/${view}`)
    await page.locator('h1').first().waitFor()
    await setHidden(page, true)
    // Wait for in-flight requests to finish, which is slow on a busy machine. A page that keeps polling never goes
    // quiet.
    for (let looks = 0, before = -1; sent !== before && looks < 10; looks++) {
      before = sent
      await pause(1_500)
    }
    sent = 0
    await pause(5_000)
    assert.equal(sent, 0, view)
    await page.close()
  }
  await Promise.all(['', '#data/default//greeting', '#queues', '#locks', '#history', '#changes'].map(staysQuiet))

  const { page } = await openTab(browser)
  await page.goto(`http://${servers.endpoints[2]}/console/#data/default//greeting`)
  await shows(page, 'hello')
  await setHidden(page, true)
  // Browsers freeze a hidden page after a few minutes. Its server restarts meanwhile.
  const session = await page.context().newCDPSession(page)
  await session.send('Page.setWebLifecycleState', { state: 'frozen' })
  await servers.kill(2)
  await client.put('greeting', 'good morning')
  servers.start(2)
  await servers.healthy(2)
  await session.send('Page.setWebLifecycleState', { state: 'active' })
  await setHidden(page, false)
  await shows(page, 'good morning')
  assert.equal(await page.getByText('No server answers').count(), 0)
})
