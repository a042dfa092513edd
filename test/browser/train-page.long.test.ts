/** Drives the page of `skein demo train` in Chromium, as a first-time user would. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Locator } from 'playwright-core'
import { openTrainPage } from '../../src/cli/demo/train-page.ts'
import { Skein } from '../../src/index.ts'
import { accessibilityProblems, openBrowser, openTab } from './browser.testkit.ts'
import { startCluster } from '../support/cluster.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { pause } from '../support/processes.testkit.ts'

test(
  'two phones in a tunnel change one note, and show both texts outside',
  { skip: missing('chromium') },
  async (t) => {
    const cluster = await startCluster(3)
    t.after(async () => cluster.close())
    const client = Skein.connect({ endpoints: cluster.endpoints })
    t.after(() => client.close())
    await client.spaces.create('notes', { kind: 'available' })
    const space = client.space('notes', { kind: 'available' })
    await space.register('notes/dinner').put('Pasta')
    const token = async (): Promise<string> => space.deviceToken({ person: 'ann', write: ['notes/'] })
    const served = await openTrainPage({ server: cluster.endpoints[0] ?? '', token })
    t.after(() => served.close())
    const browser = await openBrowser()
    t.after(async () => browser.close())
    const { page } = await openTab(browser)
    const errors: string[] = []
    page.on('pageerror', (error) => void errors.push(error.message))
    await page.goto(served.url)

    const phones = [1, 2].map((number) => page.getByRole('region', { name: `Phone ${number}` })) as [Locator, Locator]
    const [first, second] = phones
    const write = async (phone: Locator, text: string): Promise<void> => {
      await phone.getByLabel('Dinner').fill(text)
      await phone.getByLabel('Dinner').press('Enter')
    }
    for (const phone of phones) {
      await phone.getByText('Connected. Everything is sent.').waitFor()
      // The value may take a moment to replicate to the page's server.
      while ((await phone.getByLabel('Dinner').inputValue()) !== 'Pasta') await pause(20)
      await phone.getByRole('switch').check()
      await phone.getByText('No connection. Nothing waits to be sent.').waitFor()
    }
    await write(first, 'Soup')
    await write(second, 'Pizza')
    for (const phone of phones) await phone.getByText('No connection. 1 change not sent yet.').waitFor()
    await page.reload()
    for (const [phone, text] of [
      [first, 'Soup'],
      [second, 'Pizza'],
    ] as const) {
      await phone.getByText('No connection. 1 change not sent yet.').waitFor()
      assert.equal(await phone.getByLabel('Dinner').inputValue(), text)
      assert.equal(await phone.getByRole('switch').isChecked(), true)
    }
    for (const phone of phones) await phone.getByRole('switch').uncheck()
    for (const phone of phones) {
      await phone.getByText('Connected. Everything is sent.').waitFor()
      for (const text of ['Soup', 'Pizza']) await phone.getByRole('button', { name: text }).waitFor()
    }
    assert.deepEqual(await accessibilityProblems(page), [])
    await second.getByRole('button', { name: 'Soup' }).click()
    for (const phone of phones) {
      await phone.getByRole('button').first().waitFor({ state: 'detached' })
      assert.equal(await phone.getByLabel('Dinner').inputValue(), 'Soup')
    }
    assert.deepEqual(await space.register('notes/dinner').all({ atMostStaleMs: 0 }), ['Soup'])
    assert.deepEqual(errors, [])
  },
)
