/** Three real servers and a browser, for integration tests of the console's views. */
import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import type { Browser, Page } from 'playwright-core'
import { type Client, connectClient } from '../../src/client/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { accessibilityProblems, openBrowser, openTab, type Tab } from './browser.testkit.ts'
import { serverProcesses, type ServerProcesses } from '../support/processes.testkit.ts'

export type ConsoleStage = {
  readonly servers: ServerProcesses
  readonly client: Client
  /** Opens a view by its URL fragment, including `#`, on one of the servers. */
  readonly opened: (view: string, at?: number) => Promise<Tab>
}

/** Call inside `describe`. The result is usable once the tests run. `options` go to each server, and `onStart` is called before any of them runs. */
export function consoleStage(
  options: readonly string[] = [],
  onStart?: (client: Client) => void,
  size = 3,
): ConsoleStage {
  let browser: Browser
  let servers: ServerProcesses
  let client: Client
  before(async () => {
    servers = await serverProcesses(size, options)
    client = connectClient(openNodeWorld({ onFail: assert.fail }), { endpoints: servers.endpoints })
    onStart?.(client)
    for (let i = 0; i < size; i++) servers.start(i)
    browser = await openBrowser()
    for (let i = 0; i < size; i++) await servers.healthy(i)
  })
  after(async () => {
    client?.close()
    await browser?.close()
    await servers?.close()
  })
  return {
    get servers() {
      return servers
    },
    get client() {
      return client
    },
    async opened(view, at = 0) {
      const tab = await openTab(browser, { viewport: { width: 1280, height: 800 } }, servers.endpoints)
      await tab.page.goto(`http://${servers.endpoints[at]}/console/${view}`)
      return tab
    },
  }
}

export async function shows(page: Page, words: string): Promise<void> {
  await page.getByText(words, { exact: false }).first().waitFor()
}

/** Evaluates to the start of the markup of the innermost elements that cross the window's right edge. */
const STICKING_OUT = `[...document.querySelectorAll('body *')]
  .filter((one) => one.getBoundingClientRect().right > innerWidth)
  .slice(-5).map((one) => one.outerHTML.slice(0, 200)).join(' ')`

/** Checks that no user data became markup and that the page is accessible, then closes it. */
export async function isSound({ page, complaints }: Tab): Promise<void> {
  assert.equal(await page.locator('img, body script, body style, iframe').count(), 0)
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme })
    assert.deepEqual(await accessibilityProblems(page), [], colorScheme)
  }
  await page.setViewportSize({ width: 360, height: 800 })
  const width = await page.locator('html').evaluate((html) => (html as unknown as { scrollWidth: number }).scrollWidth)
  if (width !== 360)
    assert.fail(`${width - 360} px stick out of a narrow window: ${await page.evaluate<string>(STICKING_OUT)}`)
  assert.deepEqual(complaints, [])
  await page.close()
}
