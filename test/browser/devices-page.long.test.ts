/**
 * Tests offline clients in Chromium behind an application's proxy: two browsers, several tabs, no network, and frozen
 * or closed tabs.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { Browser, BrowserContext, Page } from 'playwright-core'
import type { AvailableSpace } from '../../src/index.ts'
import { startNotePages, until, type NotePages } from './note-pages.testkit.ts'

let pages: NotePages
let space: AvailableSpace
let browser: Browser

before(async () => {
  pages = await startNotePages(3)
  ;({ space, browser } = pages)
})
after(() => pages?.close())

const openNotes = async (profile: BrowserContext): Promise<Page> => pages.open(profile)
const put = async (page: Page, name: string, value: string): Promise<unknown> =>
  page.evaluate(`notes.register(${JSON.stringify(name)}).put(${JSON.stringify(value)}).kept`)
const valuesOf = async (page: Page, name: string): Promise<readonly string[]> =>
  page.evaluate(`notes.register(${JSON.stringify(name)}).values`)

test('concurrent offline edits of a note both survive', async () => {
  const [here, there] = [await browser.newContext(), await browser.newContext()]
  const [phone, laptop] = [await openNotes(here), await openNotes(there)]
  await put(phone, 'ann/title', 'Oslo')
  await until(laptop, "notes.register('ann/title').value === 'Oslo'")
  await Promise.all([here.setOffline(true), there.setOffline(true)])
  await put(phone, 'ann/title', 'Bergen')
  await put(laptop, 'ann/title', 'Tromsø')
  await phone.evaluate("notes.counter('ann/likes').add(2).kept")
  assert.deepEqual([await valuesOf(phone, 'ann/title'), await valuesOf(laptop, 'ann/title')], [['Bergen'], ['Tromsø']])
  await Promise.all([here.setOffline(false), there.setOffline(false)])
  for (const page of [phone, laptop]) {
    await until(page, "notes.register('ann/title').values.length === 2 && notes.state.unsent === 0")
    assert.deepEqual([...(await valuesOf(page, 'ann/title'))].toSorted(), ['Bergen', 'Tromsø'])
    await until(page, "notes.counter('ann/likes').value === 2")
  }
  await put(phone, 'ann/title', 'Oslo again')
  await until(laptop, "notes.register('ann/title').values.join() === 'Oslo again'")
  await Promise.all([here.close(), there.close()])
})

test('tabs share state, and another tab sends a closed tab’s writes', async () => {
  const profile = await browser.newContext()
  const [first, second, third] = [await openNotes(profile), await openNotes(profile), await openNotes(profile)]
  await put(second, 'ann/tab', 'two')
  for (const page of [first, second, third]) await until(page, "notes.register('ann/tab').value === 'two'")
  await profile.setOffline(true)
  await put(third, 'ann/tab', 'three')
  await third.evaluate("notes.counter('ann/tabs').add().kept")
  for (const page of [first, second])
    await until(page, "notes.register('ann/tab').value === 'three' && notes.counter('ann/tabs').value === 1")
  await Promise.all([first.close(), third.close()])
  await until(second, "notes.register('ann/tab').value === 'three'")
  await profile.setOffline(false)
  await until(second, 'notes.state.online && notes.state.unsent === 0')
  assert.equal(await space.register('ann/tab').get({ atMostStaleMs: 0 }), 'three')
  assert.equal(await space.counter('ann/tabs').get({ atMostStaleMs: 0 }), 1)
  await profile.close()
})

test('a page closed while offline shows and sends its writes when reopened', async () => {
  const profile = await browser.newContext()
  const page = await openNotes(profile)
  await until(page, 'notes.state.online')
  await profile.setOffline(true)
  await put(page, 'ann/late', 'kept')
  await page.close()
  await profile.setOffline(false)
  const again = await openNotes(profile)
  assert.equal(await again.evaluate("notes.register('ann/late').value"), 'kept')
  await until(again, 'notes.state.online && notes.state.unsent === 0')
  assert.equal(await space.register('ann/late').get({ atMostStaleMs: 0 }), 'kept')
  await profile.close()
})

test('a hung tab does not block others from sending', async () => {
  const profile = await browser.newContext()
  const hanging = await openNotes(profile)
  await until(hanging, 'notes.state.online')
  const visible = await openNotes(profile)
  await until(visible, 'notes.state.online')
  // This tab holds the lock, and is paused until resumed.
  const devtools = await profile.newCDPSession(hanging)
  await devtools.send('Debugger.enable')
  await devtools.send('Debugger.pause')
  const paused = hanging.evaluate('void 0').catch(() => undefined)
  await visible.bringToFront()
  assert.equal(await visible.evaluate("void notes.register('ann/hung').put('sent'), notes.state.unsent"), 1)
  await until(visible, "notes.register('ann/hung').value === 'sent' && notes.state.unsent === 0")
  assert.equal(await space.register('ann/hung').get({ atMostStaleMs: 0 }), 'sent')
  await devtools.send('Debugger.resume')
  await devtools.send('Debugger.disable')
  await paused
  await put(visible, 'ann/hung', 'later')
  await until(hanging, "notes.register('ann/hung').value === 'later'")
  await hanging.evaluate("void notes.register('ann/hung').put('last')")
  await until(visible, "notes.register('ann/hung').value === 'last' && notes.state.unsent === 0")
  await profile.close()
})

test('what one tab forgets, no other one shows or fetches again', async () => {
  const profile = await browser.newContext()
  const [first, second] = [await openNotes(profile), await openNotes(profile)]
  await put(first, 'ann/secret', 'mine')
  await until(second, "notes.register('ann/secret').value === 'mine' && notes.state.unsent === 0")
  await second.evaluate('notes.forget()')
  await until(first, "notes.register('ann/secret').value === undefined")
  assert.match(await first.evaluate('notes.state.trouble'), /deleted the local data/)
  const stored: readonly string[] = await first.evaluate(`new Promise((resolve) => {
    indexedDB.databases().then(async (all) => {
      const opening = indexedDB.open(all[0].name)
      opening.onsuccess = () => {
        const records = opening.result.transaction('records').objectStore('records').getAllKeys()
        records.onsuccess = () => resolve(records.result)
      }
    })
  })`)
  // The last term number is kept, to fence off a tab that was frozen meanwhile.
  assert.deepEqual(stored, ['term'])
  await profile.close()
})

test('with storage full, writes still sync and show in all tabs, and storage is used again later', async () => {
  const profile = await browser.newContext()
  const [first, second] = [await openNotes(profile), await openNotes(profile)]
  for (const page of [first, second]) await until(page, 'notes.state.online')
  // The first tab leads, so it alone stores anything.
  await first.evaluate(`
    globalThis.put = IDBObjectStore.prototype.put
    IDBObjectStore.prototype.put = () => { throw new DOMException('full', 'QuotaExceededError') }`)
  await first.evaluate("void notes.register('ann/full').put('long')")
  await until(first, "notes.state.storage === 'memory' && notes.state.unsent === 0")
  await until(second, "notes.register('ann/full').value === 'long' && notes.state.unsent === 0")
  await second.evaluate("void notes.register('ann/full').put('short')")
  await until(first, "notes.register('ann/full').value === 'short' && notes.state.unsent === 0")
  assert.deepEqual(await space.register('ann/full').all({ atMostStaleMs: 0 }), ['short'])

  await first.evaluate('void (IDBObjectStore.prototype.put = put)')
  await until(first, "notes.state.storage !== 'memory'")
  await profile.close()
})
