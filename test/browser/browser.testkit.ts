/** Opens the installed Chromium for tests, without a window and without a network. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { type Browser, chromium, type Page } from 'playwright-core'

export type Tab = {
  readonly page: Page
  /** Errors on the console, exceptions, and requests of the page. Each of these is a mistake. */
  readonly complaints: readonly string[]
}

/** Chromium says so itself if a page no longer waits for a server. On a busy machine that is no mistake. */
const GIVEN_UP = /WebSocket is closed before the connection is established/

/** On a busy machine each step of a page takes long. */
export const PATIENCE_MS = 120_000

/** `more` are further options of Chromium's command line. */
export async function openBrowser(more: readonly string[] = []): Promise<Browser> {
  const executablePath = execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim()
  // Chromium has no sandbox if root runs it. That is safe, because the pages are our own.
  return chromium.launch({ executablePath, args: ['--no-sandbox', ...more], timeout: PATIENCE_MS })
}

/** `own` are the servers that the page may ask. */
export async function openTab(
  browser: Browser,
  options: Parameters<Browser['newPage']>[0] = {},
  own: readonly string[] = [],
): Promise<Tab> {
  const page = await browser.newPage(options)
  page.setDefaultTimeout(PATIENCE_MS)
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

/** Returns what axe-core finds that keeps people with disabilities from using the page. */
export async function accessibilityProblems(page: Page): Promise<readonly string[]> {
  await page.evaluate(readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8'))
  return page.evaluate(async () => {
    type Found = { readonly id: string; readonly nodes: readonly { readonly html: string }[] }
    const { axe, document } = globalThis as unknown as {
      readonly axe: { run(): Promise<{ readonly violations: readonly Found[] }> }
      readonly document: { getAnimations(): readonly { finish(): void }[] }
    }
    // Otherwise colours would be judged while they change.
    for (const animation of document.getAnimations()) animation.finish()
    const { violations } = await axe.run()
    return violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html.slice(0, 120)).join(' ')}`)
  })
}
