/** Browses buckets in the console, and uploads and downloads an object that would be stored XSS if the browser rendered it. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { describe, test } from 'node:test'
import type { Client } from '../../src/client/index.ts'
import { percentEncoded, signedFields } from '../../src/objects/s3/index.ts'
import { utf8 } from '../../src/platform/base/index.ts'
import { consoleStage, isSound, shows } from './console.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'

const BUCKET = 'photos'
const NAME = '<script>alert(1)<script> ü.html'
/** This script reads data from the console's server, which it could send anywhere. */
const PAGE = `<script>fetch('/metrics').then((answer) => answer.text()).then((all) => { document.title = all })</script>`

/** Puts an object, or deletes it if there is no body. */
async function change(client: Client, endpoint: string, key: string, body?: string): Promise<void> {
  const signer = await client.accessKeys.create()
  const path = `/${BUCKET}/${percentEncoded(utf8(key), true)}`
  const method = body === undefined ? 'DELETE' : 'PUT'
  const fields = new Map([
    ['host', endpoint],
    ['content-type', 'text/html'],
  ])
  const headers = Object.fromEntries(signedFields({ method, path, fields }, signer, Date.now()))
  const answer = await fetch(`http://${endpoint}${path}`, { method, headers, ...(body !== undefined && { body }) })
  assert.ok(answer.ok, await answer.text())
}

describe('objects in the console', { skip: missing('chromium') }, () => {
  const stage = consoleStage()

  test('an uploaded HTML page is found and downloaded, never rendered', async () => {
    const [endpoint = ''] = stage.servers.endpoints
    await stage.client.buckets.create(BUCKET)
    await change(stage.client, endpoint, '2026/other', 'old')
    const tab = await stage.opened('#files')
    const { page } = tab
    await shows(page, '3 B in 1 object')
    await page.getByRole('link', { name: BUCKET }).click()
    await page.getByRole('link', { name: '2026/' }).click()
    await page.getByRole('heading', { name: '2026' }).waitFor()
    const files = [NAME, 'other'].map((name) => ({ name, mimeType: 'text/html', buffer: Buffer.from(PAGE) }))
    const [chooser] = await Promise.all([
      page.waitForEvent('filechooser'),
      page.getByRole('button', { name: 'Upload' }).press('Enter'),
    ])
    await chooser.setFiles(files)
    await page.getByRole('dialog').getByRole('button', { name: 'Overwrite 1 object' }).click()
    await shows(page, `Total: ${2 * PAGE.length} B in 2 objects`)
    await page.getByLabel('Find objects by prefix').fill('<scr')
    await page.keyboard.press('Enter')
    await shows(page, `Total: ${PAGE.length} B in 1 object`)
    await page.getByRole('rowheader', { name: 'other' }).waitFor({ state: 'detached' })
    await shows(page, NAME)
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      page.getByRole('button', { name: 'Download' }).click(),
    ])
    assert.equal(readFileSync(await download.path(), 'utf8'), PAGE)
    assert.match(download.suggestedFilename(), / ü\.html$/)
    assert.match(page.url(), /#files/)
    // The presigned URL may also be opened directly.
    const other = await stage.opened('#files')
    const [again] = await Promise.all([
      other.page.waitForEvent('download'),
      other.page.goto(download.url()).catch(() => undefined),
    ])
    assert.equal(readFileSync(await again.path(), 'utf8'), PAGE)
    assert.equal(await other.page.title(), 'Objects · Skein')
    await other.page.close()
    await page.getByRole('navigation', { name: 'Breadcrumbs' }).getByRole('link', { name: BUCKET }).click()
    await page.getByRole('link', { name: '2026/' }).waitFor()
    await isSound(tab)
  })

  test('an image in a new bucket is previewed, linked, made public and deleted', async () => {
    const tab = await stage.opened('#files')
    const { page } = tab
    const button = (name: string) => page.getByRole('button', { name, exact: true })
    await button('Create bucket').press('Enter')
    await page.getByLabel('Name').fill('avatars')
    await page.keyboard.press('Enter')
    await shows(page, 'This bucket is empty.')
    await shows(page, 'are kept for 30 days')
    const name = '<b> #1?.svg'
    const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="40" height="30">${PAGE}</svg>`
    await page.locator('[type=file]').setInputFiles({ name, mimeType: 'image/svg+xml', buffer: Buffer.from(svg) })
    await shows(page, 'Uploaded 1 object')
    await button('Make this bucket public').click()
    await button('Make public').click()
    await shows(page, 'the whole bucket')
    await page.getByRole('link', { name }).click()
    await shows(page, 'image/svg+xml')
    await page.locator('.preview img').waitFor()
    await page.evaluate(`document.querySelector('.preview img').decode()`)
    assert.equal(await page.evaluate(`document.querySelector('.preview img').naturalWidth`), 40)
    const link = async (kind: string, note: string): Promise<string> => {
      await button(`Copy ${kind} link`).click()
      await shows(page, note)
      return page.getByRole('textbox', { name: 'Link' }).inputValue()
    }
    const [open, signed] = [await link('public', 'while the object is public'), await link('presigned', 'until')]
    assert.match(signed, /X-Amz-Expires=3600&/)
    for (const url of [open, signed]) assert.equal(await (await fetch(url)).text(), svg)
    await button('Delete').click()
    await button('Delete object').click()
    await shows(page, 'This object was deleted.')
    await shows(page, 'delete marker')
    assert.equal((await fetch(signed)).status, 404)
    const [download] = await Promise.all([page.waitForEvent('download'), button('Download').click()])
    assert.equal(readFileSync(await download.path(), 'utf8'), svg)
    await page.getByRole('link', { name: 'avatars' }).click()
    await button('Make private').click()
    await page.getByRole('dialog').getByRole('button', { name: 'Make private' }).click()
    await shows(page, 'This bucket is private')
    await isSound(tab)
  })

  test('a deleted object is undeleted, and the bucket shows its permissions', async () => {
    const [endpoint = ''] = stage.servers.endpoints
    const { client } = stage
    await client.buckets.create(BUCKET)
    await client.buckets.keepVersions(BUCKET, { days: 30 })
    for (const key of ['notes', 'notes.txt', 'list']) {
      await change(client, endpoint, key, key)
      await change(client, endpoint, key)
    }
    const tab = await stage.opened(`#files//${BUCKET}`)
    const { page } = tab
    await shows(page, 'are kept for 30 days')
    await shows(page, 'No user has a permission for it')
    await page.getByRole('button', { name: 'hour' }).click()
    const row = (name: string) => page.locator('tr', { has: page.getByRole('rowheader', { name, exact: true }) })
    await row('list').getByRole('button', { name: 'Restore' }).click()
    await row('list').getByRole('button', { name: 'Download' }).waitFor()
    // Another key has this one as a prefix.
    await row('notes').getByRole('button', { name: 'Restore' }).click()
    await row('notes').getByRole('button', { name: 'Download' }).waitFor()
    assert.deepEqual(await client.buckets.undelete(BUCKET, 3_600_000, { prefix: 'notes', dryRun: true }), ['notes.txt'])
    await page.getByRole('button', { name: 'Check for damaged objects' }).click()
    await shows(page, 'No server knows of a damaged object.')
    await isSound(tab)
  })

  test('a bucket without versions offers them, and no deleted objects', async () => {
    await stage.client.buckets.create('plain')
    const tab = await stage.opened('#files//plain')
    const deleted = tab.page.getByRole('heading', { name: 'Deleted objects' })
    await tab.page.getByRole('button', { name: 'Upload' }).waitFor()
    assert.equal(await deleted.count(), 0)
    await tab.page.getByRole('button', { name: 'Keep versions for 30 days' }).click()
    await deleted.waitFor()
    await isSound(tab)
  })

  test('an upload and a download go through another server while the page’s own is down', async () => {
    await stage.client.buckets.create('outage')
    const { page } = await stage.opened('')
    await shows(page, '3 of 3')
    await page.evaluate(`location.hash = '#files//outage'`)
    await page.getByRole('button', { name: 'Upload' }).waitFor()
    await stage.servers.stop(0)
    await page.locator('[type=file]').setInputFiles({ name: 'a.txt', mimeType: 'text/plain', buffer: Buffer.from('a') })
    const button = page.getByRole('button', { name: 'Download' })
    const [download] = await Promise.all([page.waitForEvent('download'), button.click()])
    assert.equal(readFileSync(await download.path(), 'utf8'), 'a')
    await page.route('**/outage/a.txt?*', async (route) => route.abort())
    await button.click()
    await shows(page, 'The download failed')
    await page.close()
  })
})
