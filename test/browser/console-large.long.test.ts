/**
 * Opens each console view with a realistic amount of data: none may be clipped on a phone, or read too much.
 * SKEIN_PICTURES names a directory for screenshots.
 */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Page } from 'playwright-core'
import { connectClient } from '../../src/client/index.ts'
import { openNodeWorld, readPageFiles } from '../../src/platform/world/node/index.ts'
import { openBrowser, openTab } from './browser.testkit.ts'
import { startCluster } from '../support/cluster.testkit.ts'
import { shows } from './console.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { fillLarge, LARGE } from './large.testkit.ts'

/** Each view's URL fragment, and text that appears once it has loaded. */
const VIEWS: Readonly<Record<string, readonly [hash: string, words: string]>> = {
  overview: ['', 'Write p50'],
  data: ['#data', 'orders/'],
  folder: ['#data/default/orders%2F', '2026-000000'],
  value: ['#data/default/orders%2F/orders%2F2026-000007', 'written 1 time'],
  history: ['#history/default/orders%2F', 'created'],
  queues: ['#queues', 'mails'],
  queue: ['#queues/default/mails/dead', 'Retry these'],
  locks: ['#locks', 'deploy/shop-00'],
  values: ['#values/carts-4', 'book-1'],
  changes: ['#changes/default/config', 'Nothing has changed'],
}
const WIDTHS = [360, 1_600] as const
/** The names of all keys have 3 MB. */
const MAX_LOAD_BYTES = 2_000_000
/** These read the names, to find queues that the servers have not indexed. */
const SCANNING_VIEWS = ['overview', 'queues']
const { SKEIN_PICTURES: pictures } = process.env

const scrollWidth = async (page: Page): Promise<number> =>
  page.locator('html').evaluate((html) => (html as unknown as { scrollWidth: number }).scrollWidth)

test('each view loads and is readable with much data', { skip: missing('chromium') }, async (t) => {
  // One process needs much less memory and time than twelve.
  const servers = await startCluster(
    LARGE.servers,
    { electionTimeoutMs: 5_000 },
    readPageFiles(new URL('../../src/server/embedded/node/start.js', import.meta.url).href),
  )
  const client = connectClient(openNodeWorld({ onFail: assert.fail }), {
    endpoints: servers.endpoints,
    timeoutMs: 60_000,
  })
  const browser = await openBrowser()
  t.after(async () => {
    client.close()
    await browser.close()
    await servers.close()
  })
  await fillLarge(client)
  if (pictures !== undefined) mkdirSync(pictures, { recursive: true })

  for (const [name, [hash, words]] of Object.entries(VIEWS)) {
    const { page, complaints } = await openTab(
      browser,
      { viewport: { width: 1_600, height: 1_000 } },
      servers.endpoints,
    )
    let receivedBytes = 0
    page.on('websocket', (socket) => socket.on('framereceived', ({ payload }) => (receivedBytes += payload.length)))
    const beganMs = performance.now()
    await page.goto(`http://${servers.endpoints[0]}/console/${hash}`)
    await shows(page, words)
    t.diagnostic(`${name}: ${receivedBytes} bytes in ${(performance.now() - beganMs).toFixed(0)} ms`)
    const maxBytes = SCANNING_VIEWS.includes(name) ? 10 * MAX_LOAD_BYTES : MAX_LOAD_BYTES
    assert.ok(receivedBytes > 0 && receivedBytes < maxBytes, `${name} read ${receivedBytes} bytes`)
    for (const width of WIDTHS) {
      await page.setViewportSize({ width, height: 1_000 })
      assert.equal(await scrollWidth(page), width, `${name}: nothing sticks out of the window`)
      if (pictures === undefined) continue
      for (const colorScheme of ['light', 'dark'] as const) {
        await page.emulateMedia({ colorScheme })
        await page.screenshot({
          path: join(pictures, `${name}-${width}-${colorScheme}.png`),
          fullPage: name === 'overview',
        })
      }
    }
    assert.deepEqual(complaints, [], name)
    await page.close()
  }
})
