/**
 * `npm run screenshot` takes the manual's screenshots of the console. It takes two minutes, because it records three real
 * servers at work. The package includes them, so shrink them afterwards: `pngquant --force --ext .png docs/*.png`.
 */
import { fileURLToPath } from 'node:url'
import { codecs, connectClient } from '../../src/client/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { openBrowser } from './browser.testkit.ts'
import { pause, serverProcesses } from '../support/processes.testkit.ts'

const WIDTH = 1_280
const pathOf = (name: string): string => fileURLToPath(new URL(`../../../docs/${name}.png`, import.meta.url))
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
    await Promise.all([...calls, client.queue('invoices').push(key)])
    await pause(90 + 60 * Math.sin(performance.now() / 12_000))
  }
}

/** Resolves once the run has reached its wait. */
async function startOrder(): Promise<void> {
  const orders = client.queue<string>('checkout')
  const payments = client.with<number>({ prefix: 'payments/' })
  const throttled = Object.assign(new Error('throttled'), { status: 429 })
  orders.work(
    async (job) => {
      await job.step('reserve', async () => pause(400))
      await job.step('invoice', async ({ attempt }) => (attempt < 3 ? Promise.reject(throttled) : pause(300)), {
        backoffMs: 300,
      })
      await job.sleep('cool off', '1s')
      await job.waitFor('paid', async (tx) => tx.get(payments, job.id), { timeout: '3d' })
    },
    { onError: () => undefined },
  )
  await orders.push('two lamps', { id: 'order-1042' })
  while ((await orders.get('order-1042'))?.steps?.at(-1)?.name !== 'paid') await pause(100)
}

const browser = await openBrowser()
try {
  for (const i of servers.endpoints.keys()) servers.start(i)
  await Promise.all(servers.endpoints.map(async (_, i) => servers.healthy(i)))
  const beganMs = performance.now()
  await client.spaces.create('orders', { replicas: 3 })
  await client.spaces.create('carts', { kind: 'available', replicas: 3 })
  await client.spaces.createSharded('users', { splits: ['m/'] })
  await client.buckets.create('photos')
  await client.put('theme', 'dark')
  const working = Array.from({ length: WRITERS }, (_, writer) => work(writer))

  client.queue('invoices').work(async () => pause(20), { concurrency: 8 })

  const page = await browser.newPage({ viewport: { width: WIDTH, height: 800 } })
  await page.goto(`http://${servers.endpoints[0]}/console/`)
  await pause(Math.max(0, beganMs + 2 * MINUTE_MS + 10_000 - performance.now()))

  await page.locator('.uptime').first().waitFor()
  await page.waitForLoadState('networkidle')
  await page.getByRole('link', { name: 'Objects' }).nth(1).waitFor()
  // The picture ends below the spaces.
  const last = await page.locator('section', { has: page.getByRole('heading', { name: 'Servers' }) }).boundingBox()
  await page.screenshot({
    path: pathOf('console'),
    fullPage: true,
    clip: { x: 0, y: 0, width: WIDTH, height: last?.y ?? 800 },
  })
  closing.abort()
  await Promise.all(working)

  await startOrder()
  await pause(2_000)
  await page.setViewportSize({ width: WIDTH, height: 540 })
  await page.goto(`http://${servers.endpoints[0]}/console/#queues/default/checkout/job-order-1042`)
  await page.getByText('4 steps').waitFor()
  await page.screenshot({ path: pathOf('timeline') })
} finally {
  closing.abort()
  client.close()
  await browser.close()
  await servers.close()
}
