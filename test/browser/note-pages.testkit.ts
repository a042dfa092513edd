/** Chromium pages with an offline client, served by an application that proxies their requests to a cluster. */
import { createServer, request as ask, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import type { Browser, BrowserContext, Page } from 'playwright-core'
import { Skein, type AvailableSpace } from '../../src/index.ts'
import { openBrowser, BROWSER_TIMEOUT_MS } from './browser.testkit.ts'
import { startCluster } from '../support/cluster.testkit.ts'

const SCRIPT = `
import { openEdge } from './edge-web.js'
globalThis.openNotes = async () => {
  const token = async () => (await fetch('/token')).text()
  const notes = await openEdge({ url: location.origin + '/skein/notes', person: 'ann', keep: ['ann/'], token })
  globalThis.notes = notes
}`

export type NotePages = {
  readonly browser: Browser
  readonly space: AvailableSpace
  readonly port: number
  /** Opens a tab whose global `notes` is the offline client. `host` is the host name in its URL. */
  readonly open: (profile: BrowserContext, host?: string) => Promise<Page>
  readonly close: () => Promise<void>
}

/** `servers` is the cluster size, and `more` are extra Chromium flags. */
export async function startNotePages(servers: number, more: readonly string[] = []): Promise<NotePages> {
  const cluster = await startCluster(servers)
  const client = Skein.connect({ endpoints: cluster.endpoints })
  await client.spaces.create('notes', { kind: 'available' })
  const space = client.space('notes', { kind: 'available' })
  await space.register('warm').put('up')
  const server = await serve(space, cluster.servers[0]?.address ?? '')
  const browser = await openBrowser(more)
  const { port } = server.address() as AddressInfo
  return {
    browser,
    space,
    port,
    async open(profile, host = '127.0.0.1') {
      const page = await profile.newPage()
      page.setDefaultTimeout(BROWSER_TIMEOUT_MS)
      await page.goto(`http://${host}:${port}/`)
      await page.evaluate('openNotes()')
      return page
    },
    async close() {
      await browser.close()
      server.closeAllConnections()
      server.close()
      client.close()
      await cluster.close()
    },
  }
}

async function serve(space: AvailableSpace, address: string): Promise<Server> {
  const { outputFiles } = await build({
    stdin: { contents: SCRIPT, resolveDir: fileURLToPath(new URL('../../src', import.meta.url)) },
    bundle: true,
    write: false,
    format: 'iife',
    platform: 'browser',
    minify: true,
  })
  const page = `<!doctype html><html lang="en"><title>Notes</title><script>${outputFiles[0]?.text ?? ''}</script>`
  const [host, port] = address.split(':')
  const server = createServer((incoming, outgoing) => {
    const { url = '', method, headers } = incoming
    if (url === '/token') {
      void space.deviceToken({ person: 'ann', write: ['ann/'] }).then((token) => outgoing.end(token))
    } else if (url.startsWith('/skein/')) {
      const passed = ask({ host, port, path: url, method, headers }, (answer) => {
        outgoing.writeHead(answer.statusCode ?? 500, answer.headers)
        answer.pipe(outgoing)
      })
      passed.on('error', () => outgoing.destroy())
      outgoing.on('close', () => passed.destroy())
      incoming.pipe(passed)
    } else {
      outgoing.setHeader('content-type', 'text/html; charset=utf-8')
      // A sandboxed frame has an opaque origin, so it gets neither storage nor Web Locks.
      outgoing.end(url === '/frame' ? '<!doctype html><iframe sandbox="allow-scripts" src="/"></iframe>' : page)
    }
  })
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve))
  return server
}

/** Waits until the expression is true in the page. */
export async function until(page: Page, isTrue: string): Promise<void> {
  await page.waitForFunction(isTrue, undefined, { polling: 50 })
}
