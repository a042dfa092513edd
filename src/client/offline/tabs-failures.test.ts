/** Tests tabs with full or unreadable storage, rejected writes, freezes and closes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sumOf } from '../../replication/crdt/index.ts'
import { drawsOf } from '../../replication/crdt/random.testkit.ts'
import { createBrowser, type Tab, type TestBrowser } from './browser.testkit.ts'
import { heldAt } from './device.testkit.ts'
import { visibleOf } from './invariants.testkit.ts'
import type { TabsOptions } from './tabs-platform.ts'
import { LIKES, TITLE } from './scripted-remote.testkit.ts'
import { openTabs } from './tabs.ts'

const likesAtServer = ({ machines }: TestBrowser): number => Number(sumOf(heldAt(machines, 0, LIKES)))
const like = ({ device }: Tab, kept: (isStored: boolean) => void = () => undefined): number =>
  device.write({ cell: LIKES, kind: 'add', amount: 1n }, kept)
const put = ({ device }: Tab, value: string): number =>
  device.write({ cell: TITLE, kind: 'put', value }, () => undefined)
const leads = (tab: Tab): boolean => tab.holds().includes('stream')

/** Returns a browser whose first tab leads. */
function begin(seed = 1): readonly [TestBrowser, Tab, Tab] {
  const browser = createBrowser(drawsOf(seed))
  const [first, second] = [browser.open(), browser.open()]
  browser.run(100)
  return [browser, first, second]
}

/** Runs, then asserts that all awake tabs have converged and notified their subscribers. */
function settle(browser: TestBrowser, forMs = 100): void {
  browser.run(forMs)
  const awake = browser.tabs.filter(({ isFrozen }) => !isFrozen)
  for (const { device, told } of awake) assert.deepEqual([visibleOf(device), told], Array(2).fill(awake[0]?.told))
}

function loseNetwork({ network, machines }: TestBrowser): void {
  network.at = undefined
  machines.all[0]?.copy?.close()
}

test('subscribers are notified at once of local writes, and of all changes in other tabs', () => {
  const [browser, first, second] = begin()
  for (const tab of [first, second]) {
    put(tab, tab === first ? 'YQ==' : 'Yg==')
    assert.equal(tab.told, visibleOf(tab.device))
    settle(browser)
  }
  loseNetwork(browser)
  settle(browser)
  assert.deepEqual(
    [second.device.state.isOnline, second.device.trouble],
    [false, 'the watch was closed: this replica is closing'],
  )
  like(second)
  browser.open()
  settle(browser, 20)
})

test('healthy tabs exchange few messages and keep their leader', () => {
  const [browser, first, second] = begin()
  loseNetwork(browser)
  like(second)
  browser.run(1_000)
  browser.said.length = 0
  browser.run(60_000)
  const asked = browser.said.filter(({ type }) => type === 'who-leads').length
  assert.ok(asked > 0 && asked <= 12 && browser.said.length <= 40, `${asked} of ${browser.said.length}`)
  assert.ok(!second.holds().includes('stream') && !browser.said.some(({ type }) => type === 'write'))
  assert.deepEqual(new Set(browser.said.flatMap((one) => (one.type === 'leads' ? [one.term] : []))), new Set([1]))
  assert.equal(first.device.unsent, 1)
})

test('a rejected write appears in all tabs, and any of them can dismiss it', () => {
  for (const place of [0, 1]) {
    const [browser, , second] = begin()
    browser.refuses = 'YQ=='
    const number = put(second, 'YQ==')
    settle(browser)
    const outcome = second.device.outcomeOf(number)
    assert.ok(typeof outcome === 'object' && outcome.why === 'not yours')
    browser.open()
    settle(browser)
    browser.tabs[place]?.device.dismiss(outcome.id)
    assert.equal(browser.tabs[place]?.device.state.rejected.size, 0)
    settle(browser)
    assert.deepEqual([second.device.state.rejected.size, second.device.visibleEntry(TITLE).values], [0, []])
    assert.deepEqual(second.device.outcomeOf(number), { id: outcome.id, why: 'not yours' })
  }
})

test('a write that vanishes with the store, or with the leader tab’s memory, does not count as sent', () => {
  for (const isForgotten of [true, false]) {
    const [browser, first, second] = begin()
    loseNetwork(browser)
    browser.storage.isFull = !isForgotten
    const number = put(second, 'YQ==')
    browser.run(100)
    assert.equal(second.device.outcomeOf(number), undefined)
    if (isForgotten) first.device.close(() => undefined, true)
    else first.kill()
    browser.run(1_000)
    assert.equal(second.device.outcomeOf(number), 'unknown')
  }
})

test('any tab can trigger a reconnect', () => {
  for (const place of [0, 1]) {
    const [browser] = begin()
    loseNetwork(browser)
    browser.run(5_000)
    browser.machines.restart(0)
    browser.network.at = 0
    browser.run(20)
    browser.tabs[place]?.device.connect()
    settle(browser, 20)
    assert.equal(browser.tabs[place]?.device.state.isOnline, true)
  }
})

test('a freezing or closing tab hands over leadership at once, and a closed one leaks nothing', () => {
  for (const end of ['sleep', 'close']) {
    const [browser, first, second] = begin()
    if (end === 'sleep') first.freeze(true)
    else first.device.close(() => undefined)
    browser.run(100)
    assert.deepEqual([leads(first), leads(second)], [false, true])
    if (end === 'close') assert.deepEqual(first.holds(), [])
    put(second, 'YQ==')
    browser.run(100)
    first.thaw()
    if (end === 'sleep') settle(browser)
    second.device.close(() => undefined)
    browser.run(100)
    assert.deepEqual([leads(first), second.holds()], [end === 'sleep', []])
  }
})

test('a frozen or closed tab does not take the lock from an awake one', () => {
  for (const end of ['sleep', 'close'])
    for (let ms = 0; ms < 12; ms += 0.5) {
      const [browser, first, second] = begin()
      const third = browser.open()
      first.kill()
      browser.run(ms)
      if (end === 'sleep') second.freeze(true)
      else second.device.close(() => undefined)
      browser.run(50)
      second.thaw()
      browser.run(50)
      assert.deepEqual([leads(second), leads(third)], [false, true], `${end} after ${ms} ms`)
    }
})

test('a closed tab stores no write, and can be closed again', () => {
  const [browser, , second] = begin()
  const told: unknown[] = []
  for (let i = 0; i < 2; i++) {
    second.device.close(() => told.push('closed'))
    like(second, (isStored) => told.push(isStored))
  }
  browser.run(10_000)
  assert.deepEqual([told, likesAtServer(browser)], [['closed', false, 'closed', false], 0])
})

test('all tabs report full storage, and their writes are sent once', () => {
  const [browser, first, second] = begin()
  browser.storage.isFull = true
  const told: boolean[] = []
  for (const tab of [first, second]) like(tab, (isStored) => told.push(isStored))
  settle(browser, 1_000)
  assert.deepEqual([told, second.device.state.hasFailed, likesAtServer(browser)], [[false, false], true, 2])
  first.freeze(true)
  browser.run(1_000)
  assert.deepEqual([leads(first), leads(second)], [true, false], 'what only its memory has stays with the first tab')
})

test('the leader tab’s in-memory writes survive a leader change', () => {
  const [browser, first, second] = begin()
  loseNetwork(browser)
  browser.storage.isFull = true
  for (const value of ['YQ==', 'Yg==']) put(first, value)
  like(second)
  browser.run(100)
  first.freeze()
  browser.storage.isFull = false
  browser.run(15_000)
  first.thaw()
  browser.machines.restart(0)
  browser.network.at = 0
  settle(browser, 40_000)
  const texts = heldAt(browser.machines, 0, TITLE).map(({ bytes }) => String.fromCharCode(...bytes))
  assert.deepEqual([texts, likesAtServer(browser), first.device.unsent], [['b'], 1, 0])
})

test('a tab reports unreadable storage and retries, unless it is closing', () => {
  for (const isClosing of [false, true]) {
    const [browser, first, second] = begin()
    browser.storage.isUnreadable = true
    first.kill()
    const told: unknown[] = []
    like(second, (isStored) => told.push(isStored))
    if (isClosing) second.device.close(() => told.push('closed'))
    settle(browser, 1_000)
    assert.match(second.device.trouble ?? '', /cannot open this page’s storage/)
    assert.deepEqual([second.device.state.isOnline, told.splice(0)], [false, isClosing ? [false, 'closed'] : []])
    second.isVisible = false
    browser.storage.isUnreadable = false
    browser.run(6_000)
    assert.deepEqual([told, likesAtServer(browser)], isClosing ? [[], 0] : [[true], 1])
  }
})

test('when one tab clears the store, the others notify subscribers, drop writes and leak nothing', () => {
  for (const place of [0, 1]) {
    const [browser, first, second] = begin()
    const [deleting, other] = place === 0 ? [first, second] : [second, first]
    put(first, 'YQ==')
    browser.run(100)
    const told: boolean[] = []
    deleting.device.close(() => undefined, true)
    browser.run(0.9)
    like(other, (isStored) => told.push(isStored))
    browser.run(20_000)
    assert.deepEqual([told, other.told, other.device.state.isOnline], [[false], visibleOf(other.device), false])
    assert.deepEqual([other.holds(), deleting.holds(), other.device.keysOf('')], [[], [], []])
  }
})

test('messages from an earlier leader’s term are ignored', () => {
  const [browser, first, second] = begin()
  const third = browser.open()
  first.kill()
  browser.run(100)
  const say = browser.play(() => undefined)
  const cell = JSON.stringify([{ name: '4/1', value: 'YQ==', timeMs: 1, sum: '0' }])
  say({ type: 'changed', term: 1, changes: [[`cell ${TITLE}`, cell]], isStored: true })
  say({ type: 'leads', term: 1, isOnline: false, hasFailed: true, trouble: 'old', taken: [] })
  settle(browser)
  assert.deepEqual([leads(second), third.device.trouble, third.device.keysOf('')], [true, undefined, []])
})

test('a late clear notification does not delete a new tab’s writes', () => {
  const [browser, first, second] = begin()
  second.freeze()
  first.device.close(() => first.kill(), true)
  browser.run(100)
  loseNetwork(browser)
  const third = browser.open()
  like(third)
  browser.run(15_000)
  const stored = new Map(browser.records)
  second.thaw()
  browser.run(100)
  assert.deepEqual([stored.has('write 1'), browser.records, third.device.unsent], [true, stored, 1])
})

test('an idle visible tab takes over from a silent leader after 7 to 12 s', () => {
  const [browser, first, second] = begin()
  browser.run(100_000)
  put(first, 'YQ==')
  browser.run(100)
  first.freeze()
  browser.run(6_900)
  assert.equal(leads(second), false)
  browser.run(5_300)
  assert.equal(leads(second), true)
})

test('a follower tab shows only its last put, whether or not earlier ones are stored', () => {
  for (let everyMs = 0.5; everyMs < 12; everyMs += 0.5) {
    const [browser, , second] = begin()
    loseNetwork(browser)
    const texts = (): readonly string[] => second.device.visibleEntry(TITLE).values.map(({ value }) => value)
    for (const value of ['YQ==', 'Yg==', 'Yw==', 'ZA==']) {
      put(second, value)
      browser.machines.onTurn = () => assert.deepEqual(texts(), [value])
      browser.run(everyMs)
    }
    settle(browser)
    assert.deepEqual(texts(), ['ZA=='])
  }
})

test('an in-memory increment counts once, whenever its tab loses leadership', () => {
  for (let ms = 0; ms < 16; ms++) {
    const [browser, first] = begin()
    browser.storage.isFull = true
    like(first)
    browser.run(ms)
    first.freeze()
    browser.run(100)
    browser.storage.isFull = false
    browser.run(15_000)
    first.thaw()
    settle(browser, 30_000)
    assert.deepEqual([likesAtServer(browser), first.device.visibleEntry(LIKES).sum], [1, 1n], `after ${ms} ms`)
  }
})

test('a tab with unreadable storage at startup fails without requesting the lock', () => {
  const { machines } = createBrowser(drawsOf(1))
  const sharing = { channel: { listen() {} }, store: { load: (done: (records: undefined) => void) => done(undefined) } }
  const context = { clock: machines.clock(() => true), random: machines.random, sharing } as unknown as TabsOptions
  const told: unknown[] = []
  openTabs(context, { person: 'ann', keep: [''], changed() {} }, (device) => told.push(device))
  assert.deepEqual(told, ['unreadable'])
})

test('a resumed tab reloads the store, even if it received no broadcast', () => {
  const [browser, , second] = begin()
  second.freeze(true)
  const values = [{ name: '4/1', value: 'YQ==', timeMs: 1, sum: '0' }]
  ;(browser.records as Map<string, string>).set(`cell ${TITLE}`, JSON.stringify(values))
  browser.said.length = 0
  second.thaw()
  browser.run(20)
  assert.ok(
    browser.said.some(({ type }) => type === 'leads'),
    'it is told anew whether there is a connection',
  )
  assert.deepEqual([second.device.visibleEntry(TITLE).values.length, second.told], [1, visibleOf(second.device)])
})

test('a former leader tab learns the new leader’s status at once, even if hidden', () => {
  const [browser, first] = begin()
  first.isVisible = false
  first.freeze()
  browser.run(15_000)
  first.thaw()
  settle(browser)
  assert.deepEqual([leads(first), first.device.state.isOnline], [false, true])
})

test('another tab’s writes are accepted in order and deduplicated', () => {
  const [browser, first] = begin()
  const say = browser.play(() => undefined)
  const sums = [2, 3, 1, 3, 2, 2, 3].map((number) => {
    const write = { cell: LIKES, kind: 'add', value: '', amount: String(10 ** number), seen: [] } as const
    say({ type: number === 1 ? 'write' : 'later', tab: 'other', number, write })
    browser.run(100)
    return Number(first.device.visibleEntry(LIKES).sum)
  })
  assert.deepEqual(sums, [0, 0, 10, 10, 110, 110, 1_110])
})
