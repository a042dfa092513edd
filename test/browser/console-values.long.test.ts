/** Tests how the console shows concurrent writes made to an available space during a network partition. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Skein, SkeinError } from '../../src/index.ts'
import { deploy } from '../../src/lab/real/index.ts'
import { openBrowser, openTab } from './browser.testkit.ts'
import { isSound, shows } from './console.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { pause } from '../support/processes.testkit.ts'

const MARKUP = '<script>alert(1)</script>'
const LIMIT_MS = 120_000

async function until(what: string, look: () => Promise<boolean>): Promise<void> {
  const end = performance.now() + LIMIT_MS
  while (!(await look().catch(() => false))) {
    assert.ok(performance.now() < end, `not within ${LIMIT_MS} ms: ${what}`)
    await pause(50)
  }
}

test('concurrent values are shown side by side, and the user picks one', { skip: missing('chromium') }, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-values-'))
  const cluster = await deploy('skein', 3, 0, directory)
  const endpoints = cluster.clientPorts.map((port) => `127.0.0.1:${port}`)
  const clients = endpoints.map((endpoint) => Skein.connect({ endpoints: [endpoint] }))
  t.after(async () => {
    for (const client of clients) client.close()
    await cluster.close()
    rmSync(directory, { recursive: true, force: true })
  })
  const browser = await openBrowser()
  t.after(async () => browser.close())
  for (const server of cluster.processes) server.start()
  for (const client of clients)
    await until('each server responds', async () =>
      client.get('ready').then(
        () => true,
        () => false,
      ),
    )
  const [first] = clients
  assert.ok(first)
  await until('the space is made', async () =>
    first.spaces.create('carts', { kind: 'available' }).then(
      () => true,
      // An attempt that timed out may have created the space.
      (error: unknown) => error instanceof SkeinError && error.code === 'space-exists',
    ),
  )
  const [alone, other] = clients.map((client) => client.space('carts', { kind: 'available' }))
  assert.ok(alone !== undefined && other !== undefined)
  await other.set(MARKUP).add('book')
  await other.map('months').counter('may').add(12)
  for (const { proxy } of cluster.member(0)) proxy.set({ type: 'cut' })
  await until('the cut copy writes', async () => (await alone.register(MARKUP).put('to Rome')).copies > 0)
  await other.register(MARKUP).put(`to ${MARKUP}`)
  for (const { proxy } of cluster.member(0)) proxy.set(undefined)
  for (const copy of [alone, other])
    await until('both copies have both values', async () => (await copy.register(MARKUP).all()).length === 2)

  const members = (await first.memberList()).members.flatMap(({ clientUrls }) => clientUrls)
  // Servers accept only pages served from cluster addresses, so do not open the page through a proxy.
  const own = members.map((url) => new URL(url).host)
  const open = async () => {
    const tab = await openTab(browser, { viewport: { width: 1280, height: 800 } }, own)
    await tab.page.goto(`http://${own[0]}/console/#values/carts`)
    await shows(tab.page, 'to Rome')
    await shows(tab.page, `to ${MARKUP}`)
    return tab
  }
  await isSound(await open())
  const tab = await open()
  const { page } = tab
  await shows(page, 'in the map months')
  await page.locator('.beside > *', { hasText: 'to Rome' }).getByRole('button', { name: 'Keep this one' }).click()
  await page.getByRole('button', { name: 'Keep it' }).click()
  await page.getByRole('button', { name: 'Keep this one' }).first().waitFor({ state: 'detached' })
  for (const copy of [alone, other])
    await until('every copy keeps one value', async () => (await copy.register(MARKUP).all()).join() === 'to Rome')
  await isSound(tab)
})
