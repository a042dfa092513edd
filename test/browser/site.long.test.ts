/** `npm run site`, in Chromium. The first run installs the site's packages from npm. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { basename, join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import type { Browser } from 'playwright-core'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { repository } from '../architecture/sources.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { readPages } from '../docs/pages.testkit.ts'
import { openBrowser, openTab } from './browser.testkit.ts'

const routeOf = (path: string): string => `/${path}`.replace(/README\.md$/, '').replace(/\.md$/, '.html')

describe('the manual’s site', { skip: missing('chromium') }, () => {
  let host = ''
  let browser: Browser
  let stop = (): unknown => undefined
  before(async () => {
    const [port] = await freePorts(1)
    host = `127.0.0.1:${port}`
    const site = spawn(process.execPath, [join(repository(), 'site/main.mjs'), '--port', `${port}`], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    stop = () => site.kill()
    let output = ''
    await new Promise<void>((resolve, reject) => {
      site.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()).includes('The manual is at') && resolve())
      void once(site, 'exit').then(() => reject(new Error(`the site has exited: ${output}`)))
    })
    browser = await openBrowser()
  })
  after(async () => {
    stop()
    await browser?.close()
  })
  const textAt = async (path: string): Promise<string> => {
    const response = await fetch(`http://${host}${path}`)
    assert.equal(response.status, 200, path)
    return response.text()
  }

  test('its links reach every page, and each leads to a file and a heading', async () => {
    const pages = new Map([['/', await textAt('/')]])
    for (const [path, html] of pages)
      for (const [, link = ''] of html.matchAll(/<(?:a [^>]*href|img [^>]*src)="(?!\w+:)([^"]+)"/g)) {
        const { pathname, hash } = new URL(link, `http://${host}${path}`)
        const target = pathname.replace(/index\.html$/, '')
        if (!pages.has(target)) pages.set(target, await textAt(target))
        const id = `id="${decodeURIComponent(hash.slice(1))}"`
        assert.ok(hash === '' || pages.get(target)?.includes(id), `${path} links to ${link}`)
      }
    const routes = readPages().map(({ path }) => routeOf(path))
    assert.deepEqual(
      routes.filter((route) => !pages.has(route)),
      [],
    )
  })

  test('llms.txt lists every page as Markdown', async () => {
    const listed = Array.from((await textAt('/llms.txt')).matchAll(/\]\(\/markdown\/(.+)\)/g), ([, path]) => path)
    for (const { path, text } of readPages().filter((page) => page.path !== 'docs/README.md')) {
      assert.ok(listed.includes(path), `docs/README.md lacks ${path}`)
      assert.equal(await textAt(`/markdown/${path}`), text)
    }
  })

  test('every diagram is drawn', async () => {
    const { page, complaints } = await openTab(browser, {}, [host])
    for (const { path, text } of readPages()) {
      const count = text.split('```mermaid').length - 1
      if (count === 0) continue
      await page.goto(`http://${host}${routeOf(path)}`)
      const diagrams = page.locator('.diagram:has(svg)')
      await diagrams.nth(count - 1).waitFor()
      assert.equal(await page.getByText('Syntax error').count(), 0, path)
      const directory = process.env['SKEIN_PICTURES']
      if (directory !== undefined)
        await diagrams.first().screenshot({ path: join(directory, `diagram-${basename(path, '.md')}.png`) })
    }
    assert.deepEqual(complaints, [])
  })

  test('a search finds a rule by its number, and an option by a part of its name', async () => {
    const { page, complaints } = await openTab(browser, {}, [host])
    const results = page.locator('.VPLocalSearchBox a.result')
    await page.goto(`http://${host}/`)
    await page.getByRole('button', { name: 'Search' }).click()
    await page.getByPlaceholder('Search').fill('unknown fields keep')
    await results.filter({ hasText: 'KEY-6' }).waitFor()
    await page.getByPlaceholder('Search').fill('STEP-22')
    await results.filter({ hasText: 'STEP-22' }).waitFor()
    await results.first().click()
    await page.waitForURL(/\/rules\/steps\.html#STEP-22$/)
    await page.locator('strong#STEP-22').waitFor()
    assert.match(await textAt('/docs/rules/bullmq.html'), /href="[^"]*disk\.html#DISK-26"/)
    assert.deepEqual(complaints, [])
  })

  test('each code of an error or a warning is its own first result, and a topic finds its guide', async () => {
    const reference = readPages().find(({ path }) => path === 'docs/reference/errors.md')?.text ?? ''
    const codes = Array.from(reference.matchAll(/^\| `([^`]+)` \|/gm), ([, code = '']) => code)
    assert.ok(codes.length > 100)
    const wanted = new Map([
      ...codes.map((code) => [code, new RegExp(`/errors\\.html#${code}$`)] as const),
      ['backup', /\/operations\/(?:backup-and-restore|continuous-backup)\.html/],
      ['getting started', /\/getting-started\.html/],
    ])
    const { page } = await openTab(browser, {}, [host])
    await page.goto(`http://${host}/`)
    await page.getByRole('button', { name: 'Search' }).click()
    const first = page.locator('.VPLocalSearchBox a.result').first()
    const misses: string[] = []
    for (const [query, link] of wanted) {
      await page.getByPlaceholder('Search').fill('')
      await first.waitFor({ state: 'detached' })
      await page.getByPlaceholder('Search').fill(query)
      const href = (await first.getAttribute('href')) ?? ''
      if (!link.test(href)) misses.push(`${query}: ${href}`)
    }
    assert.deepEqual(misses, [])
    await page.close()
  })

  test('no comment is shown, the help desk has a page, and so has an unknown address', async () => {
    for (const { path } of readPages()) assert.doesNotMatch(await textAt(routeOf(path)), /<p>&lt;!--/, path)
    const { page } = await openTab(browser, {}, [host])
    await page.goto(`http://${host}/`)
    await page.locator('a[href*="examples/helpdesk"]').first().click()
    await page.getByRole('heading', { name: /^Help desk/ }).waitFor()
    for (const path of ['/docs/none', '/docs/none.html']) {
      assert.equal((await page.goto(`http://${host}${path}`))?.status(), 404)
      await page.getByRole('link', { name: 'go to home' }).waitFor()
    }
    await page.close()
  })

  test('a reader finds “fencing token” by search, and sees a diagram, without a network', async () => {
    const { page, complaints } = await openTab(browser, {}, [host])
    await page.goto(`http://${host}/`)
    await page.getByRole('button', { name: 'Search' }).click()
    await page.getByPlaceholder('Search').fill('fencing token')
    await page.locator('.VPLocalSearchBox a[href*="/guides/locks"]').first().click()
    await page.getByRole('heading', { name: /Locks and leader election/ }).waitFor()
    await page
      .getByRole('button', { name: /Project/ })
      .first()
      .click()
    await page.getByRole('link', { name: 'Architecture', exact: true }).first().click()
    await page.locator('.diagram svg').getByText('fsync the WAL').first().waitFor()
    const directory = process.env['SKEIN_PICTURES']
    if (directory !== undefined) await page.locator('.diagram').scrollIntoViewIfNeeded()
    if (directory !== undefined) await page.screenshot({ path: join(directory, 'site.png') })
    assert.deepEqual(complaints, [])
  })
})
