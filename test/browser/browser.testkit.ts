/** Launches the installed Chromium for tests, headless and without external network access. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { type Browser, chromium, type Page } from 'playwright-core'

export type Tab = {
  readonly page: Page
  /** Console errors, exceptions and requests to foreign hosts. Each one is a bug. */
  readonly complaints: readonly string[]
}

/** Chromium logs this when a page abandons a connection attempt, which is normal on a busy machine. */
const GIVEN_UP = /WebSocket is closed before the connection is established/

/** A generous timeout, because page steps are slow on a busy machine. */
export const BROWSER_TIMEOUT_MS = 120_000

/** `more` are extra Chromium flags. */
export async function openBrowser(more: readonly string[] = []): Promise<Browser> {
  const executablePath = execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim()
  // Chromium's sandbox does not work as root. Disabling it is safe, because the pages are our own.
  return chromium.launch({ executablePath, args: ['--no-sandbox', ...more], timeout: BROWSER_TIMEOUT_MS })
}

/** `own` are the hosts that the page may contact. */
export async function openTab(
  browser: Browser,
  options: Parameters<Browser['newPage']>[0] = {},
  own: readonly string[] = [],
): Promise<Tab> {
  const page = await browser.newPage(options)
  page.setDefaultTimeout(BROWSER_TIMEOUT_MS)
  const complaints: string[] = []
  page.on('console', (message) => {
    if (GIVEN_UP.test(message.text())) return
    if (message.type() === 'error' || message.type() === 'warning') complaints.push(message.text())
  })
  page.on('pageerror', (error) => void complaints.push(error.stack ?? error.message))
  page.on('request', (request) => {
    if (/^(?:https?|wss?):/.test(request.url()) && !own.includes(new URL(request.url()).host))
      complaints.push(`a request to ${request.url()}`)
  })
  return { page, complaints }
}

/** Returns the accessibility violations that axe-core finds. */
export async function accessibilityProblems(page: Page): Promise<readonly string[]> {
  await page.evaluate(readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8'))
  return page.evaluate(async () => {
    type Found = { readonly id: string; readonly nodes: readonly { readonly html: string }[] }
    const { axe, document } = globalThis as unknown as {
      readonly axe: { run(): Promise<{ readonly violations: readonly Found[] }> }
      readonly document: { getAnimations(): readonly { finish(): void }[] }
    }
    // Otherwise contrast would be checked in the middle of a transition.
    for (const animation of document.getAnimations()) animation.finish()
    const { violations } = await axe.run()
    return violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html.slice(0, 120)).join(' ')}`)
  })
}
