/**
 * Tests the page of `skein lab show` in a browser. It must say what was wrong, step forward and back, search, and load
 * nothing.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { Browser, Page } from 'playwright-core'
import {
  type CampaignPicture,
  type Case,
  createFilm,
  pageOf,
  type Picture,
  runScenario,
  scenarioOf,
  wholeOf,
} from '../../src/lab/index.ts'
import { yieldMacrotask } from '../../src/platform/world/node/index.ts'
import { openBrowser, openTab } from './browser.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'

const PROBLEM = 'linearizable: <b>k1</b> is not'

/** A passing run, with a fake violation that names two of its operations. */
async function pictureOfRun(): Promise<Picture> {
  const kv = scenarioOf('kv')
  assert.ok(kv !== undefined)
  const given: Case = {
    ...kv.draw(3, { servers: 3, clients: 1, durationMs: 1_000 }),
    plan: [
      { kind: 'crash', atMs: 600, untilMs: 900, params: { targets: ['leader'], keepWrites: true, silent: false } },
    ],
  }
  const film = createFilm()
  const run = await runScenario(kv, given, { yieldMacrotask, onlooker: film.onlooker })
  const shown = (run.history ?? []).filter(({ client }) => client === 'client0').slice(10, 12)
  const evidence = [{ problem: PROBLEM, witness: shown }]
  return film.develop({ build: 'b', scenario: 'kv', given }, { ...run, problems: [PROBLEM], evidence })
}

/** Repeats the messages until there are as many as in a long run. */
function large(picture: Picture, count: number): Picture {
  const { messages } = picture
  const times = Math.ceil(count / messages.from.length)
  const many = (column: readonly number[], add = 0): number[] =>
    Array.from({ length: times }, (_, n) => column.map((value) => (value < 0 ? value : value + n * add))).flat()
  const { endMs } = picture
  return {
    ...picture,
    endMs: endMs * times,
    messages: {
      from: many(messages.from),
      to: many(messages.to),
      topic: many(messages.topic),
      text: many(messages.text),
      sentMs: many(messages.sentMs, endMs),
      arrivedMs: many(messages.arrivedMs, endMs),
    },
  }
}

describe('the page of a run', { skip: missing('chromium') }, () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-show-'))
  let browser: Browser
  let picture: Picture
  before(async () => {
    ;[browser, picture] = await Promise.all([openBrowser(), pictureOfRun()])
  })
  after(async () => {
    await browser?.close()
    rmSync(directory, { recursive: true })
  })

  async function opened(shown: Picture, size = { width: 1280, height: 800 }): ReturnType<typeof openTab> {
    const part = (name: string): string =>
      readFileSync(fileURLToPath(new URL(`../../src/cli/viewer/${name}`, import.meta.url)), 'utf8')
    const path = join(directory, 'page.html')
    writeFileSync(path, pageOf(shown, { script: part('viewer.js'), style: part('style.css') }))
    const tab = await openTab(browser, { viewport: size })
    await tab.page.goto(pathToFileURL(path).href)
    await settled(tab.page)
    return tab
  }
  /** Waits until the page has drawn everything that was asked for. */
  const settled = async (page: Page): Promise<void> =>
    page.evaluate(
      () =>
        new Promise<void>((resolve) => {
          const { requestAnimationFrame: next } = globalThis as unknown as {
            requestAnimationFrame: (then: () => void) => void
          }
          next(() => next(() => resolve()))
        }),
    )
  const press = async (page: Page, key: string): Promise<void> => {
    await page.keyboard.press(key)
    await settled(page)
  }
  const textOf = async (page: Page, selector: string): Promise<string> => (await page.textContent(selector)) ?? ''
  const momentOf = async (page: Page): Promise<number> => Number((await textOf(page, '.now')).replace(/[^\d.]/g, ''))

  test('the page opens at the violation with its operations, and steps both ways', async () => {
    const { page, complaints } = await opened(picture)
    assert.equal(await textOf(page, '.verdict'), 'fails')
    // Texts of the run must not become markup.
    assert.equal(await textOf(page, '.problems ul button'), PROBLEM)
    const witness = await page.locator('.problems ol li').allTextContents()
    assert.equal(witness.length, 2)
    const [first, last] = picture.problems[0]?.operations.map((place) => picture.operations[place]?.fromMs ?? 0) ?? []
    assert.equal(await momentOf(page), last)
    await page.locator('.problems ol button').first().click()
    await settled(page)
    assert.equal(await momentOf(page), first)

    const logs = await textOf(page, '.servers')
    for (let i = 0; i < 10; i++) await press(page, 'ArrowRight')
    assert.ok((await momentOf(page)) > (first ?? 0))
    assert.notEqual(await textOf(page, '.servers'), logs)
    for (let i = 0; i < 10; i++) await press(page, 'ArrowLeft')
    assert.deepEqual([await momentOf(page), await textOf(page, '.servers')], [first, logs])

    // Large steps lead back to the crash. At that moment its server is down.
    for (let i = 0; i < 10 && !/crash/.test(await textOf(page, '.event')); i++) await press(page, 'Shift+ArrowLeft')
    assert.equal(await momentOf(page), 600)
    assert.equal(await page.locator('.servers tr[data-role=down]').count(), 1)
    assert.deepEqual(complaints, [])
  })

  test('the run’s overview is shown, and selecting an event jumps to its messages', async () => {
    const { page, complaints } = await opened(picture)
    const told = page.locator('.whole li button')
    const texts = (await told.allInnerTexts()).map((text) => text.replaceAll(/\s+/g, ' '))
    assert.equal(texts.length, 3, texts.join('\n'))
    assert.match(texts[0] ?? '', /^0\.[56]\d s .*S\d led and was killed\./)
    assert.match(texts[1] ?? '', /^1 0\.60 s crash: /)
    assert.match(texts[2] ?? '', /^2 \d\.\d\d s linearizable: <b>k1<\/b>/)
    await told.nth(1).click()
    await settled(page)
    assert.equal(await momentOf(page), 600)
    const moment = page.getByRole('slider', { name: 'Moment' })
    const said = async (): Promise<string> => (await moment.getAttribute('aria-valuetext')) ?? ''
    await moment.focus()
    await page.keyboard.press('Home')
    assert.match(await said(), /^0\.0\d\ss: Answered 0/)
    for (let i = 0; i < 240 && !/is down/.test(await said()); i++) await page.keyboard.press('ArrowRight')
    assert.match(await said(), /^0\.\d\d\ss: fault 1, Answered \d+, .*S\d is down$/)
    assert.deepEqual(complaints, [])
  })

  test('it searches, filters, and shows more or less time', async () => {
    const { page, complaints } = await opened(picture)
    await press(page, '/')
    await page.keyboard.type('vote S2')
    await settled(page)
    const rows = await page.locator('.row').allTextContents()
    assert.ok(rows.length > 0 && rows.every((row) => /vote/.test(row) && /S2/.test(row)), rows.join('\n'))
    assert.match(await textOf(page, '.matches'), /^\d+ events$/)
    await press(page, 'Escape')
    assert.equal(await textOf(page, '.matches'), '')

    await page.click('.topics button[data-tone=call]')
    await page.click('.lanes button:has-text("client0")')
    await settled(page)
    const left = await page.locator('.row').allTextContents()
    assert.ok(left.length > 0 && left.every((row) => /client0/.test(row) && !/client0 → /.test(row)), left.join('\n'))
    await press(page, 'Escape')

    await press(page, '0')
    const seen = await page.screenshot()
    await press(page, '+')
    assert.notDeepEqual(await page.screenshot(), seen)
    const theme = async (): Promise<string> =>
      page.locator('body').evaluate((body) => {
        const { getComputedStyle: styleOf } = globalThis as unknown as {
          getComputedStyle: (of: unknown) => { readonly backgroundColor: string }
        }
        return styleOf(body).backgroundColor
      })
    const light = await theme()
    await press(page, 't')
    assert.notEqual(await theme(), light)
    assert.deepEqual(complaints, [])
  })

  test('a click on a message or an operation chooses it', async () => {
    const { page, complaints } = await opened(picture)
    const chosen = new Set<string>()
    const box = await page.locator('.diagram canvas').boundingBox()
    assert.ok(box !== null)
    // Several rows, because where the run's events lie changes with the servers' timing.
    for (let y = 60; y < box.height && chosen.size < 4; y += 30)
      for (let x = 10; x < box.width && chosen.size < 4; x += 50) {
        await page.mouse.click(box.x + x, box.y + y)
        await settled(page)
        chosen.add(await textOf(page, '.event'))
      }
    assert.ok(chosen.size >= 4, [...chosen].join('\n'))
    assert.deepEqual(complaints, [])
  })

  test('with 100,000 events, only visible rows exist and every step is drawn', async () => {
    const { page, complaints } = await opened(large({ ...picture, problems: [] }, 100_000), { width: 800, height: 600 })
    assert.equal(await textOf(page, '.verdict'), 'holds')
    await press(page, '0')
    for (let i = 0; i < 5; i++) await press(page, 'ArrowRight')
    assert.ok((await momentOf(page)) > 0)
    const count = await page.locator('.row').count()
    assert.ok(count > 5 && count < 100, `${count} rows`)
    assert.deepEqual(complaints, [])
  })

  test('the campaign page opens a failure and summarises each run', async () => {
    const part = (name: string): string =>
      readFileSync(fileURLToPath(new URL(`../../src/cli/viewer/${name}`, import.meta.url)), 'utf8')
    const failure = {
      scenario: 'kv',
      seed: 3,
      check: 'linearizable',
      problems: [PROBLEM],
      replay: 'skein lab replay f',
    }
    const whole = { ...wholeOf(picture), told: [{ atMs: 600, text: 'S1 was <killed>.' }] }
    const columns = { seeds: [2, 3], answered: [10, 20], elections: [1, 2], seconds: [3, 4], faults: [[], [0, 2]] }
    const campaign: CampaignPicture = {
      runs: 2,
      failed: 2,
      wallSeconds: 5,
      build: 'b',
      again: 'run SCENARIO SEED',
      kinds: ['crash'],
      scenarios: [{ name: 'kv', summary: 'keys', ...columns, failed: [0, 1] }],
      checks: [['linearizable', 2]],
      failures: [{ ...failure, page: 'kv-3.html', whole }],
    }
    const path = join(directory, 'campaign.html')
    writeFileSync(path, pageOf(campaign, { script: part('campaign.js'), style: part('campaign-style.css') }))
    const { page, complaints } = await openTab(browser, { viewport: { width: 380, height: 700 } })
    await page.goto(pathToFileURL(path).href)
    await page.getByRole('heading', { name: 'linearizable: 2 failures' }).waitFor()
    await page.getByText(PROBLEM).click()
    await page.getByText('S1 was <killed>.').waitFor()
    assert.equal(await page.getByRole('link', { name: 'Every message' }).getAttribute('href'), 'kv-3.html')
    const runs = page.getByRole('slider', { name: 'Runs of kv' })
    await runs.focus()
    await page.keyboard.press('ArrowRight')
    await page.getByText('Seed 3 failed: 20 calls answered; 2 elections in 4 s; faults: crash 2').waitFor()
    assert.equal(await page.getByRole('link', { name: 'See the failure' }).getAttribute('href'), '#kv-3')
    await page.keyboard.press('ArrowLeft')
    await page.getByText('Seed 2 failed: 10 calls answered').waitFor()
    assert.equal(await page.getByRole('link', { name: 'See the failure' }).count(), 0, 'it is not on the page')
    const isWide = await page.evaluate('document.documentElement.scrollWidth > innerWidth')
    assert.deepEqual([isWide, complaints], [false, []])
  })
})
