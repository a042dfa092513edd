/** The console of a single server, and the previews of its key browser, in Chromium. */
import assert from 'node:assert/strict'
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import type { Page } from 'playwright-core'
import { codecs } from '../../src/index.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { labOf } from '../../src/cli/backup/archive/archive.testkit.ts'
import { openBrowser, openTab } from './browser.testkit.ts'
import { consoleStage, isSound, shows } from './console.testkit.ts'

async function takePicture(page: Page, name: string): Promise<void> {
  const directory = process.env['SKEIN_PICTURES']
  if (directory !== undefined) await page.screenshot({ path: join(directory, name) })
}

describe('the console of a single server', { skip: missing('chromium') }, () => {
  const stage = consoleStage([], undefined, 1)

  test('the overview leads with jobs and the backup', async () => {
    const mails = stage.client.queue<number>('mails')
    const worker = mails.work(async ({ value }) => assert.notEqual(value, 0), { onError: () => {} })
    for (const n of [0, 1, 2, 3]) await mails.push(n, { attempts: 1 })
    const tab = await stage.opened('')
    const figure = (at: number) => tab.page.locator('.figures .card').nth(at)
    await figure(0).getByText('3 done').waitFor()
    await figure(0).getByText('1 failed').waitFor()
    await figure(1).getByText('of the whole store').waitFor()
    assert.equal(await tab.page.getByText('Failure margin').count(), 0)
    await takePicture(tab.page, 'lone-server.png')
    await worker.stop()
    await isSound(tab)
  })

  test('the backup’s figure turns amber once the archive is behind', async (t) => {
    const lab = labOf(t)
    await lab.run(['backup', 'init', lab.path('target')])
    const { address } = await lab.serve('data', ['--backup-to', lab.path('target')])
    const browser = await openBrowser()
    t.after(async () => browser.close())
    const { page } = await openTab(browser, {}, [address])
    await page.goto(`http://${address}/console/`)
    const figure = page.locator('.figures .card', { hasText: 'Continuous' })
    await figure.getByText('has every write').waitFor()
    assert.doesNotMatch((await figure.getAttribute('class')) ?? '', /warn|bad/)

    // Uploads fail, even for root.
    renameSync(lab.path('target/servers'), lab.path('servers'))
    writeFileSync(lab.path('target/servers'), '')
    await lab.run(['put', 'key', 'value', '--endpoints', address])
    await figure.and(page.locator('.warn')).getByText('lacks the last').waitFor({ timeout: 120_000 })
  })

  test('the key browser previews text, follows writes, and reads no large value', async () => {
    const notes = stage.client.with({ prefix: 'notes/' })
    await notes.put('a', { title: '<img src=x>' })
    await notes.put('large', 'x'.repeat(20_000))
    await notes.with({ codec: codecs.bytes }).put('binary', Uint8Array.of(0xff))
    const tab = await stage.opened('#data/default')
    await tab.page.locator('.names').getByRole('link', { name: 'notes/' }).click()
    await shows(tab.page, '{"title":"<img src=x>"}')
    await takePicture(tab.page, 'previews.png')
    await notes.put('a', { title: 'Tea' })
    await shows(tab.page, '{"title":"Tea"}')
    await notes.put('a', { title: 'Pie' })
    await shows(tab.page, '{"title":"Pie"}')
    assert.deepEqual(await tab.page.locator('.preview').allTextContents(), ['{"title":"Pie"}', '', ''])
    await isSound(tab)
  })
})
