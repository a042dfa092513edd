/** Tests offline clients in Chromium when the browser revokes or denies storage, locks, connections or CPU time. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { BrowserContext, Page } from 'playwright-core'
import { startNotePages, until, type NotePages } from './note-pages.testkit.ts'

/** The browser treats this host as a remote, insecure origin, without Web Locks. */
const FAR = 'notes.test'

let pages: NotePages
before(async () => {
  pages = await startNotePages(1, [`--host-resolver-rules=MAP ${FAR} 127.0.0.1`])
})
after(() => pages?.close())

const atServer = async (name: string): Promise<unknown> => pages.space.register(name).get({ atMostStaleMs: 0 })
const isKept = async (page: Page, name: string, value: string): Promise<unknown> =>
  page.evaluate(`notes.register('${name}').put('${value}').kept.then(() => true, () => false)`)

/** Closes all IndexedDB connections, as Safari does for background pages. */
async function endConnections(profile: BrowserContext): Promise<void> {
  const inner = await profile.newPage()
  await inner.goto('chrome://indexeddb-internals/')
  const buttons = inner.getByText(/^force close$/i)
  await buttons.first().waitFor()
  for (const button of await buttons.all()) await button.click()
  await inner.close()
}

test('all tabs reconnect when the browser closes the database connection', async () => {
  const profile = await pages.browser.newContext()
  const [first, second] = [await pages.open(profile), await pages.open(profile)]
  assert.equal(await isKept(first, 'ann/before', 'one'), true)
  await until(second, "notes.register('ann/before').value === 'one'")
  const ended = first.evaluate(`new Promise((resolve) => {
    const opening = indexedDB.open((${JSON.stringify('skein-edge ')}) + location.origin + '/skein/notes ann')
    opening.onsuccess = () => opening.result.addEventListener('close', resolve)
  }).then(() => true)`)
  await endConnections(profile)
  assert.equal(await ended, true)
  assert.equal(await isKept(first, 'ann/after', 'two'), true)
  assert.notEqual(await first.evaluate('notes.state.storage'), 'memory')
  await endConnections(profile)
  await first.close()
  assert.equal(await isKept(second, 'ann/last', 'three'), true)
  await until(second, 'notes.state.online && notes.state.unsent === 0')
  assert.deepEqual([await atServer('ann/after'), await atServer('ann/last')], ['two', 'three'])
  await profile.close()
})

test('an open page restores its data after the site’s storage is cleared', async () => {
  const profile = await pages.browser.newContext()
  const page = await pages.open(profile)
  await until(page, 'notes.state.online')
  assert.equal(await isKept(page, 'ann/old', 'one'), true)
  await until(page, 'notes.state.unsent === 0')
  const devtools = await profile.newCDPSession(page)
  const origin = `http://127.0.0.1:${pages.port}`
  await devtools.send('Storage.clearDataForOrigin', { origin, storageTypes: 'indexeddb' })
  // A write that races with the deletion finds no storage. The page reopens it shortly and stores everything.
  await isKept(page, 'ann/new', 'two')
  await until(page, "notes.state.storage !== 'memory'")
  await page.close()
  // Without a network the next page has only what is stored.
  await profile.route('**/skein/**', async (route) => route.abort())
  const next = await pages.open(profile)
  const shown = "[notes.register('ann/old').value, notes.register('ann/new').value, notes.state.online]"
  assert.deepEqual(await next.evaluate(shown), ['one', 'two', false])
  await profile.close()
})

test('deleting the database is not blocked, and the page continues in memory', async () => {
  const profile = await pages.browser.newContext()
  const page = await pages.open(profile)
  await until(page, 'notes.state.online')
  const isDeleted = `indexedDB.databases().then(([{ name }]) => new Promise((resolve) => {
    const deleting = indexedDB.deleteDatabase(name)
    deleting.onsuccess = () => resolve(true)
  }))`
  assert.equal(await page.evaluate(isDeleted), true)
  assert.equal(await isKept(page, 'ann/gone', 'sent'), false)
  assert.equal(await page.evaluate('notes.state.storage'), 'memory')
  await until(page, 'notes.state.unsent === 0')
  assert.equal(await atServer('ann/gone'), 'sent')
  assert.deepEqual(await page.evaluate('indexedDB.databases()'), [])
  await profile.close()
})

test('a page does not wait for the storage permission prompt, and picks up its answer', async () => {
  const profile = await pages.browser.newContext()
  await profile.addInitScript(
    'navigator.storage.persist = () => new Promise((resolve) => { globalThis.allow = () => resolve(true) })',
  )
  const page = await pages.open(profile)
  assert.equal(await page.evaluate('notes.state.storage'), 'may-be-deleted')
  const told = page.evaluate(
    'new Promise((resolve) => notes.subscribe(() => notes.state.storage === "kept" && resolve(1)))',
  )
  await page.evaluate('allow()')
  assert.equal(await told, 1)
  await profile.close()
})

test('a page opens although its browser never opens the database', async () => {
  const profile = await pages.browser.newContext()
  await profile.addInitScript('IDBFactory.prototype.open = () => new EventTarget()')
  const page = await pages.open(profile)
  await page.evaluate("void notes.register('ann/silent').put('sent')")
  await until(page, "notes.state.storage === 'memory' && notes.state.online && notes.state.unsent === 0")
  assert.equal(await atServer('ann/silent'), 'sent')
  await profile.close()
})

test('eight tabs of a page by plain HTTP load, and see what the others write', async () => {
  const profile = await pages.browser.newContext()
  const tabs: Page[] = []
  while (tabs.length < 8) tabs.push(await pages.open(profile, FAR))
  for (const tab of tabs) await until(tab, 'notes.state.online')
  await tabs[0]?.evaluate("void notes.register('ann/plain').put('seen')")
  for (const tab of tabs) await until(tab, "notes.register('ann/plain').value === 'seen' && notes.state.online")
  await profile.close()
})

test('a page without Web Locks syncs with the servers directly', async () => {
  const profile = await pages.browser.newContext()
  await profile.addInitScript(
    "LockManager.prototype.request = async () => { throw new DOMException('not here', 'SecurityError') }",
  )
  const page = await pages.open(profile)
  await page.evaluate("void notes.register('ann/alone').put('sent')")
  await until(page, "notes.state.storage === 'memory' && notes.state.online && notes.state.unsent === 0")
  assert.equal(await atServer('ann/alone'), 'sent')
  await profile.close()
})

test('a sandboxed frame without storage runs in memory', async () => {
  const profile = await pages.browser.newContext()
  const page = await profile.newPage()
  await page.goto(`http://127.0.0.1:${pages.port}/frame`)
  const frame = page.frames().find((one) => one.parentFrame() !== null)
  await frame?.evaluate('openNotes()')
  assert.equal(
    await frame?.evaluate("notes.register('ann/frame').put('shown'), notes.register('ann/frame').value"),
    'shown',
  )
  assert.equal(await frame?.evaluate('notes.state.storage'), 'memory')
  await profile.close()
})

test('a frozen tab yields leadership, and catches up when it resumes', async () => {
  const profile = await pages.browser.newContext()
  const [frozen, other] = [await pages.open(profile), await pages.open(profile)]
  for (const page of [frozen, other]) await until(page, 'notes.state.online')
  const devtools = await profile.newCDPSession(frozen)
  await devtools.send('Page.setWebLifecycleState', { state: 'frozen' })
  assert.equal(await isKept(other, 'ann/frozen', 'sent'), true)
  await until(other, 'notes.state.online && notes.state.unsent === 0')
  assert.equal(await atServer('ann/frozen'), 'sent')
  await devtools.send('Page.setWebLifecycleState', { state: 'active' })
  await until(frozen, "notes.register('ann/frozen').value === 'sent'")
  assert.equal(await isKept(frozen, 'ann/frozen', 'later'), true)
  await until(other, "notes.register('ann/frozen').value === 'later' && notes.state.unsent === 0")
  await profile.close()
})

test('a hung IndexedDB transaction is retried on a new connection', async () => {
  const profile = await pages.browser.newContext()
  const page = await pages.open(profile)
  await until(page, 'notes.state.online')
  // Drop one transaction's events, as when a phone suspends the page.
  await page.evaluate(`{
    const begin = IDBDatabase.prototype.transaction
    IDBDatabase.prototype.transaction = function (...asked) {
      IDBDatabase.prototype.transaction = begin
      const transaction = begin.apply(this, asked)
      transaction.addEventListener = () => undefined
      return transaction
    }
  }`)
  assert.equal(await isKept(page, 'ann/ended', 'kept'), true)
  await until(page, "notes.state.unsent === 0 && notes.state.storage !== 'memory'")
  assert.equal(await atServer('ann/ended'), 'kept')
  await profile.close()
})
