/** The way from the console's overview to the step that explains a job, in Chromium. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { join } from 'node:path'
import { before, describe, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import type { Page } from 'playwright-core'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { padOrder, startOrder } from '../support/runs.testkit.ts'
import { consoleStage, isSound, shows } from './console.testkit.ts'

const ORDER = '#queues/default/orders/job-order%2F1'
/** Records every text that the page has had. */
const RECORDER = `window.texts = []
  new MutationObserver(() => texts.push(document.body?.textContent ?? ''))
    .observe(document, { subtree: true, childList: true, characterData: true })`

async function screenshot(page: Page, name: string): Promise<void> {
  const directory = process.env['SKEIN_PICTURES']
  if (directory !== undefined) await page.screenshot({ path: join(directory, `${name}.png`), fullPage: true })
}

describe('the console’s page of a job', { skip: missing('chromium') }, () => {
  const stage = consoleStage()
  before(async () => (await startOrder(stage.client, setTimeout))())

  test('the overview names a queue with dead jobs, and claims nothing before it knows', async () => {
    const tab = await stage.opened('')
    const { page } = tab
    await page.addInitScript(RECORDER)
    await page.reload()
    await page.getByRole('link', { name: '1 job in parcels' }).waitFor()
    await page.getByText('Loading…').first().waitFor({ state: 'detached' })
    const texts = await page.evaluate<string[]>('texts')
    assert.ok(texts.some((text) => text.includes('Loading…')))
    for (const text of texts) {
      if (text.includes('is healthy')) assert.match(text, /1 job in parcels/)
      if (text.includes('IncidentsLoading…')) assert.doesNotMatch(text, /no recent writes/)
    }
    await screenshot(page, 'overview')
    await page.close()
  })

  test('a dead child leads to its parent’s timeline, and back', async () => {
    const tab = await stage.opened('#queues/default/parcels/dead')
    const { page } = tab
    await page.locator('summary').click()
    await page.getByRole('link', { name: 'Details and steps' }).click()
    await shows(page, 'It was dead-lettered after 1 attempt: no such address')
    await screenshot(page, 'child')
    await page.getByRole('link', { name: 'order/1' }).click()
    await shows(page, 'The step “paid” waits for its event until')
    const names = await page.locator('summary code').allInnerTexts()
    assert.deepEqual(names, ['charge', '<img src=x>\\u001b[2J\\n\\u{202e}', 'cool off', 'ship', 'paid'])
    await screenshot(page, 'steps')
    await page.getByText('throttled (code RATE_LIMIT, status 429)').click()
    await shows(page, 'Attempt 2 failed')
    await shows(page, 'receipt 7')
    await page.getByText('1 of 3 jobs in parcels failed').click()
    await shows(page, '#1 dead no such address')
    await screenshot(page, 'steps-opened')
    await page.getByRole('link', { name: '#2' }).click()
    await shows(page, 'It was completed at')
    await page.goBack()
    await page.getByText('1 of 3 jobs in parcels failed').click()
    await isSound(tab)
  })

  test('the activity chart has the failed attempts of steps', async () => {
    const tab = await stage.opened('#queues/default/orders')
    await tab.page.getByText(/0 completed, \d failed attempt/).waitFor()
    await tab.page.getByRole('img', { name: /Failed attempts: max/ }).waitFor()
    await screenshot(tab.page, 'activity')
    await isSound(tab)
  })

  test('the list of delayed jobs says what a run waits for', async () => {
    const tab = await stage.opened('#queues/default/orders/delayed')
    await shows(tab.page, 'Suspended: waits for “paid”')
    await isSound(tab)
  })

  test('a dead run is retried from a step, with a new value', async (t) => {
    const queue = stage.client.queue<number>('quotes')
    const worker = queue.work(async (job) => (await job.step('price', () => 5 * job.value)) || assert.fail('free'), {
      onError() {},
    })
    t.after(async () => worker.stop())
    await assert.rejects(queue.result(await queue.push(0, { id: 'a', attempts: 1, keepResult: '1h' })), /free/)
    const tab = await stage.opened('#queues/default/quotes/job-a')
    const { page } = tab
    await page.getByLabel('Retry from').selectOption('price')
    await page.getByRole('button', { name: 'Edit and retry' }).click()
    await page.getByLabel('New value').fill('2')
    await screenshot(page, 'retry-from')
    await page.getByRole('button', { name: 'Retry with this value' }).click()
    await page.getByRole('dialog').getByRole('listitem').getByText('price').waitFor()
    await page.getByRole('button', { name: 'Repeat and retry' }).click()
    await page.getByLabel('Retry from').waitFor({ state: 'detached' })
    assert.equal(await queue.result('a'), 10)
    await isSound(tab)
  })

  test('of 10,000 steps, the failed and waiting ones are shown first, and any can be found', async () => {
    await padOrder(stage.client)
    const tab = await stage.opened(ORDER)
    const { page } = tab
    await shows(page, '10,000 steps')
    const names = await page.locator('summary code').allInnerTexts()
    assert.deepEqual([names.length, names[0], names.includes('paid')], [50, 'charge', true])
    await screenshot(page, 'steps-many')
    await page.getByLabel('Step name').fill('page 4321')
    await page.locator('summary', { hasText: 'page 4321' }).waitFor()
    await isSound(tab)
  })

  test('an active run is cancelled after a confirmation', async (t) => {
    const queue = stage.client.queue('videos')
    const worker = queue.work(async (job) => job.step('encode', async () => void (await once(job.signal, 'abort'))), {
      onError() {},
    })
    t.after(async () => worker.stop({ withinMs: 0 }))
    await queue.push('film', { id: 'film', keepResult: '1h' })
    const tab = await stage.opened('#queues/default/videos/job-film')
    const { page } = tab
    await page.locator('summary', { hasText: 'running' }).waitFor()
    await page.getByRole('button', { name: 'Cancel job' }).click()
    await shows(page, 'skein queue cancel --active videos film')
    await screenshot(page, 'cancel')
    await page.getByRole('button', { name: 'Delete job' }).click()
    // The worker removes the job once its handler has unwound.
    await assert.rejects(queue.result('film'), { code: 'no-result' })
    assert.equal(await queue.get('film'), undefined)
    await isSound(tab)
  })
})
