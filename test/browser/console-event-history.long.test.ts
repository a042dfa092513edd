/**
 * Tests the console's incident history: two of three real servers are paused, then killed and restarted, and the page shows when,
 * why and how long writes failed.
 */
import assert from 'node:assert/strict'
import { after, describe, test } from 'node:test'
import { httpGetText, type Client } from '../../src/client/index.ts'
import { incidentReportOf, mergeHistories, type Outage } from '../../src/ops/health/index.ts'
import { SkeinError } from '../../src/platform/base/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { EVENT_HISTORY_PATH, type EventHistoryResponse } from '../../src/protocol/wire/index.ts'
import { pause } from '../support/processes.testkit.ts'
import { consoleStage, isSound, shows } from './console.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'

/** Chromium logs these itself when a server is down. */
const LOST = /WebSocket connection to|ERR_CONNECTION_REFUSED/
/** The lab's checkers demand the report of an outage from five seconds on. */
const STALL_MS = 5_500
/** How far the bounds of a reported outage may be off. */
const TOLERANCE_MS = 400

type Write = { readonly sentMs: number; readonly acknowledgedMs: number }

/** Writes until `signal` is aborted. A busy machine adds stalls, and only these writes can tell them from false ones. */
async function writeThroughout(client: Client, writes: Write[], signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const sentMs = Date.now()
    try {
      await client.put('witness', '')
      writes.push({ sentMs, acknowledgedMs: Date.now() })
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
    }
    await pause(50)
  }
}

/** The outages that the page draws. */
async function outagesIn(endpoints: readonly string[]): Promise<readonly Outage[]> {
  const world = openNodeWorld({ onFail: assert.fail })
  const read = async (address: string, at: number) => {
    const text = await httpGetText(world, { address, path: EVENT_HISTORY_PATH, timeoutMs: 30_000, maxBytes: 2 ** 22 })
    return [`S${at + 1}`, JSON.parse(text ?? assert.fail(address)) as EventHistoryResponse] as const
  }
  const responses = await Promise.all(endpoints.map(read)).finally(() => world.stop())
  return incidentReportOf(mergeHistories(new Map(responses), 3_600_000)).outages
}

describe('the event history in the console', { skip: missing('chromium') }, () => {
  const writes: Write[] = []
  const ending = new AbortController()
  after(() => ending.abort())
  const stage = consoleStage([], (client) => void writeThroughout(client, writes, ending.signal))
  const { opened } = stage

  test('the page reports an outage of two of three servers', async () => {
    const { client, servers } = stage
    await client.put('before', 'the outage')
    const tab = await opened('')
    const { page } = tab
    if ((await outagesIn(servers.endpoints)).length === 0)
      await shows(page, 'No server was down, and every space accepted writes throughout.')
    for (const i of [1, 2]) servers.signal(i, 'SIGSTOP')
    await pause(STALL_MS)
    for (const i of [1, 2]) servers.signal(i, 'SIGCONT')
    await client.put('after', 'the stall')
    const stall = /^(?!.*until now).*(?:nothing could be written to default|Writes to default stalled)/
    await page.locator('.told li', { hasText: stall }).first().waitFor()
    await page
      .locator('.told li', { hasText: /killed|until now/ })
      .first()
      .waitFor({ state: 'detached' })
    const killedMs = Date.now()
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
    // The description carries the number that labels the outage in the chart.
    const number = (await sentence.locator('.badge').first().innerText()).replace('Outage ', '')
    assert.ok((await page.locator('.strip text.outage').allTextContents()).includes(number), number)
    assert.equal(await page.locator('.told li', { hasText: 'were killed' }).count(), 1)
    const outages = await outagesIn(servers.endpoints)
    // The number does not show this: several stalls, as on a busy machine, are folded into an entry without one.
    const endsBefore = outages.map(({ toMs = Infinity }) => toMs <= killedMs + TOLERANCE_MS)
    assert.ok(
      endsBefore.includes(true) && endsBefore.includes(false),
      `the stall and the kills at ${killedMs} are outages of their own: ${JSON.stringify(outages.map(({ fromMs, toMs }) => [fromMs, toMs]))}`,
    )
    for (const { fromMs, toMs = Infinity } of outages) {
      const isWithin = ({ sentMs, acknowledgedMs }: Write): boolean =>
        sentMs > fromMs + TOLERANCE_MS && acknowledgedMs < toMs - TOLERANCE_MS
      assert.deepEqual(writes.filter(isWithin), [], `writes succeeded in the outage from ${fromMs} to ${toMs}`)
    }

    const moment = page.getByRole('slider', { name: 'Moment' })
    await moment.focus()
    const said = async (): Promise<string | null> => moment.getAttribute('aria-valuetext')
    // The slider starts on the newest step without selecting it, and a short outage may lie within that step.
    for (const key of ['ArrowLeft', 'ArrowRight']) await page.keyboard.press(key)
    // The arrow keys go back in time until the outage is reached.
    const reached = new RegExp(`outage ${number},.*S2 is down`)
    for (let i = 0; i < 360 && !reached.test((await said()) ?? ''); i++) await page.keyboard.press('ArrowLeft')
    assert.match((await said()) ?? '', reached)
    // A moment without a sample has a dash.
    assert.match(
      (await said()) ?? '',
      /^\d\d:\d\d:\d\d: (?:outage \d+, )+Writes (?:–|\S+\sper second), .*S2 is down, S3 is down$/,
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
