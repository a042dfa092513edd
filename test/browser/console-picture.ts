/**
 * `npm run picture` takes the README's screenshot of the console. It takes ten minutes, because it records three real
 * servers through one restart and two kills.
 */
import { fileURLToPath } from 'node:url'
import { codecs, connectClient } from '../../src/client/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { openBrowser } from './browser.testkit.ts'
import { pause, serverProcesses } from '../support/processes.testkit.ts'

const WIDTH = 1_100
const PICTURE = fileURLToPath(new URL('../../../docs/console.png', import.meta.url))
const MINUTE_MS = 60_000
const WRITERS = 4

const servers = await serverProcesses(3)
const client = connectClient(
  openNodeWorld({
    onFail(why) {
      throw why
    },
  }),
  { endpoints: servers.endpoints },
)
const closing = new AbortController()

/** Generates a shop-like load of reads and writes that rises and falls. */
async function work(writer: number): Promise<void> {
  const orders = client.space('orders').with({ codec: codecs.text })
  for (let i = 1; !closing.signal.aborted; i++) {
    const key = `2026/${writer}-${i % 500}`
    const calls = [orders.put(key, JSON.stringify({ book: i, state: 'paid' })), orders.get(key), client.get('theme')]
    // Calls fail while two of three servers are down, which the screenshot shows.
    await Promise.allSettled(calls)
    await pause(90 + 60 * Math.sin(performance.now() / 40_000))
  }
}

const browser = await openBrowser()
try {
  for (const i of servers.endpoints.keys()) servers.start(i)
  await Promise.all(servers.endpoints.map(async (_, i) => servers.healthy(i)))
  const beganMs = performance.now()
  await client.spaces.create('orders', { copies: 3 })
  await client.spaces.create('carts', { kind: 'available', copies: 3 })
  await client.put('theme', 'dark')
  const working = Array.from({ length: WRITERS }, (_, writer) => work(writer))

  await pause(3 * MINUTE_MS)
  await servers.stop(0)
  servers.start(0)
  await servers.healthy(0)
  await pause(2 * MINUTE_MS)
  await Promise.all([servers.kill(1), servers.kill(2)])
  await pause(MINUTE_MS / 2)
  for (const i of [1, 2]) servers.start(i)
  for (const i of [1, 2]) await servers.healthy(i)
  await pause(Math.max(0, beganMs + 10 * MINUTE_MS - performance.now()))

  const page = await browser.newPage({ viewport: { width: WIDTH, height: 800 } })
  await page.goto(`http://${servers.endpoints[0]}/console/`)
  await page.getByRole('button', { name: '10 minutes' }).click()
  await page.getByText('nothing could be written').first().waitFor()
  await page.locator('.uptime').first().waitFor()
  await page.waitForLoadState('networkidle')
  await page.screenshot({ path: PICTURE, fullPage: true })
  closing.abort()
  await Promise.all(working)
} finally {
  closing.abort()
  client.close()
  await browser.close()
  await servers.close()
}
