/** `skein/live` in Chromium, against a server that fails in every way that a proxy can. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { buildSync } from 'esbuild'
import { readEventStream } from '../../src/live.ts'
import { repository } from '../architecture/sources.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { BROWSER_TIMEOUT_MS, openBrowser } from './browser.testkit.ts'

const PAGE = `
  import { readEventStream } from './live.js'
  Object.assign(globalThis, { values: [], statuses: [], errors: [] })
  const onValue = (value) => { values.push(value); if (value === 'throws') throw new Error('in the page') }
  globalThis.stop = readEventStream('/live', {
    onValue, onStatus: (status) => statuses.push(status), onError: (error) => errors.push(error.status ?? 'other'),
    headers: () => ({ authorization: 'ann' }), silenceMs: Number(location.hash.slice(1)),
  })`
const SET_HIDDEN = (isHidden: boolean): string => `
  Object.defineProperty(document, 'visibilityState', { value: '${isHidden ? 'hidden' : 'visible'}', configurable: true })
  document.dispatchEvent(new Event('visibilitychange'))`

const stream = (response: ServerResponse): ServerResponse =>
  response.writeHead(200, { 'content-type': 'text/event-stream' })

async function serve(replies: ((response: ServerResponse) => unknown)[]) {
  const stdin = { contents: PAGE, resolveDir: join(repository(), 'dist', 'web') }
  const script = buildSync({ stdin, bundle: true, write: false, minify: true }).outputFiles[0]?.text ?? ''
  const responses: ServerResponse[] = []
  const server = createServer(({ url, headers }, response) => {
    if (url !== '/live') return response.setHeader('content-type', 'text/html').end(`<script>${script}</script>`)
    assert.equal(headers.authorization, 'ann')
    responses.push(response)
    return (replies.length > 1 ? replies.shift() : replies[0])?.(response)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const close = (): void => server.close().closeAllConnections()
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`, responses, script, close }
}

test('a live page reconnects after any error or silence', { skip: missing('chromium') }, async (t) => {
  const site = await serve([
    (response) => response.writeHead(502).end('Bad Gateway'),
    (response) => response.writeHead(200, { 'content-type': 'text/html' }).end('Log in'),
    (response) => stream(response).end('data: "before a deploy"\n\ndata: "cut o'),
    (response) => stream(response).write('data: "then silent"\n\n'),
    (response) => {
      const bytes = Buffer.from(':\n\ndata: "throws"\r\n\r\ndata: "größer"\n\n')
      stream(response)
      for (const byte of bytes) response.write(Buffer.of(byte))
    },
  ])
  const browser = await openBrowser()
  t.after(async () => browser.close().then(site.close))
  const page = await browser.newPage()
  await page.goto(`${site.url}#4000`)
  await page.waitForFunction('values.length >= 4', undefined, { timeout: BROWSER_TIMEOUT_MS })
  assert.deepEqual(await page.evaluate('[values.slice(0, 4), errors.slice(0, 3), statuses.slice(0, 6)]'), [
    ['before a deploy', 'then silent', 'throws', 'größer'],
    [502, 200, 'other'],
    ['connecting', 'live', 'connecting', 'live', 'connecting', 'live'],
  ])
  assert.ok(gzipSync(site.script).length < 12_000, 'the module is small')
})

test('a hidden tab gives up its connection, and a stopped one for good', { skip: missing('chromium') }, async (t) => {
  const site = await serve([(response) => stream(response).write('data: 1\n\n')])
  const browser = await openBrowser()
  t.after(async () => browser.close().then(site.close))
  const page = await browser.newPage()
  page.setDefaultTimeout(BROWSER_TIMEOUT_MS)
  await page.goto(`${site.url}#600000`)
  await page.waitForFunction('values.length === 1')
  await Promise.all([once(site.responses[0] as ServerResponse, 'close'), page.evaluate(SET_HIDDEN(true))])
  await page.evaluate(SET_HIDDEN(false))
  await page.waitForFunction('values.length === 2')
  await Promise.all([once(site.responses[1] as ServerResponse, 'close'), page.evaluate('stop()')])
  await page.evaluate(SET_HIDDEN(false))
  assert.deepEqual(await page.evaluate('[statuses, errors]'), [
    ['connecting', 'live', 'paused', 'connecting', 'live'],
    [],
  ])
})

test('readEventStream refuses what it cannot use', () => {
  const onValue = (): void => undefined
  for (const given of [
    ['/live'],
    [5, { onValue }],
    ['/live', { onValue, onStatu: 1 }],
    ['/', { onValue, silenceMs: 0 }],
  ])
    assert.throws(() => Reflect.apply(readEventStream, undefined, given), { code: 'invalid-request' })
})
