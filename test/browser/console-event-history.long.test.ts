/**
 * Tests the console's incident history: two of three real servers are killed and restarted, and the page shows when,
 * why and how long writes failed.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { consoleStage, isSound, shows } from './console.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'

/** Chromium logs these itself when a server is down. */
const LOST = /WebSocket connection to|ERR_CONNECTION_REFUSED/

describe('the event history in the console', { skip: missing('chromium') }, () => {
  const stage = consoleStage()
  const { opened } = stage

  test('the page reports an outage of two of three servers', async () => {
    const { client, servers } = stage
    await client.put('before', 'the outage')
    const tab = await opened('')
    const { page } = tab
    // On a busy machine the servers can stall as they start, and the page rightly lists that.
    const quiet = page.getByText('No server was down, and every space accepted writes throughout.')
    await quiet.or(page.locator('.told li')).first().waitFor()
    assert.equal(await page.locator('.told li', { hasText: /killed|until now/ }).count(), 0)
    await Promise.all([servers.kill(1), servers.kill(2)])
    await page.getByText(/^Since \d\d:\d\d:\d\d\s\S+\. Nothing can be written to default now\.$/).waitFor()
    await shows(page, 'until now nothing could be written to default')
    await shows(page, 'S2 and S3 have sent no history, so this is what S1 knows.')

    for (const i of [1, 2]) servers.start(i)
    for (const i of [1, 2]) await servers.healthy(i)
    await client.put('after', 'the outage')
    const sentence = page.locator('.told li', {
      hasText: /^(?!.*until now).* nothing could be written to default, because S[23] and S[23] were killed/,
    })
    await sentence.waitFor()
    assert.match(await sentence.innerText(), /and 2 of 3 servers are needed/)
    // The description carries the number that labels the outage in the chart. On a busy machine a stall may have come first.
    const number = (await sentence.locator('.badge').first().innerText()).replace('Outage ', '')
    assert.ok((await page.locator('.strip text.outage').allTextContents()).includes(number), number)
    assert.equal(await page.locator('.told li', { hasText: 'were killed' }).count(), 1)

    const moment = page.getByRole('slider', { name: 'Moment' })
    await moment.focus()
    const said = async (): Promise<string | null> => moment.getAttribute('aria-valuetext')
    // The arrow keys go back in time until the outage is reached.
    const reached = new RegExp(`outage ${number},.*S2 is down`)
    for (let i = 0; i < 360 && !reached.test((await said()) ?? ''); i++) await page.keyboard.press('ArrowLeft')
    assert.match((await said()) ?? '', reached)
    // A moment without a sample has a dash.
    assert.match(
      (await said()) ?? '',
      /^\d\d:\d\d:\d\d: outage \d+, Writes (?:–|\S+\sper second), .*S2 is down, S3 is down$/,
    )
    // Each plot has a text alternative.
    await page.getByRole('img', { name: /^Writes: max \S+\/s at \d\d:\d\d:\d\d\. Reads: / }).waitFor()
    await page.getByRole('img', { name: /^Write p99: max [\d.]+\sm?s at / }).hover()
    await page.locator('.tooltip:visible', { hasText: 'Write p99' }).waitFor()
    // The axis spans the cluster's life, not an hour.
    assert.ok(Number(await moment.getAttribute('max')) < 179)
    // The percentage is rounded down, and one of the last 90 days has an outage.
    const days = page.locator('td[data-title="90 days"]').first()
    await days.getByText(/^\d\d?(?:\.\d+)?\s%$/).waitFor()
    assert.equal(await days.locator('rect.outage').count(), 1)
    await page.getByRole('img', { name: /^S1 (?:leads|has a replica), S2 (?:leads|has a replica), S3/ }).waitFor()
    const left = tab.complaints.filter((one) => !LOST.test(one))
    assert.deepEqual(left, [])
    await isSound({ page, complaints: left })
  })
})
