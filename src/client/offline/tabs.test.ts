/** Tests tabs that share a store: one leads, and all show the same values. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sumOf } from '../../replication/crdt/index.ts'
import { drawsOf } from '../../replication/crdt/random.testkit.ts'
import { createBrowser, type Tab, type TestBrowser } from './browser.testkit.ts'
import { heldAt } from './device.testkit.ts'
import { LIKES, TITLE } from './scripted-remote.testkit.ts'

const likes = ({ device }: Tab): number => Number(device.visibleEntry(LIKES).sum)
const likesAtServer = ({ machines }: TestBrowser): number => Number(sumOf(heldAt(machines, 0, LIKES)))
const like = ({ device }: Tab, kept: (isStored: boolean) => void = () => undefined): number =>
  device.write({ cell: LIKES, kind: 'add', amount: 1n }, kept)

test('one tab’s write appears in all tabs and is sent once', () => {
  const browser = createBrowser(drawsOf(1))
  const [first, second] = [browser.open(), browser.open()]
  browser.run(100)
  let kept = 0
  const ids = [first, second, second].map((tab) => like(tab, (isStored) => void (kept += isStored ? 1 : 0)))
  assert.deepEqual([likes(first), likes(second)], [1, 2], 'a write is shown at once')
  browser.run(500)
  assert.deepEqual([likes(first), likes(second), likesAtServer(browser), kept], [3, 3, 3, 3])
  assert.deepEqual([first.device.outcomeOf(ids[0] ?? 0), second.device.outcomeOf(ids[2] ?? 0)], [true, true])
  assert.deepEqual([first.device.unsent, second.device.unsent, second.device.state.isOnline], [0, 0, true])
})

test('a write made on resume survives an immediate second freeze', () => {
  const browser = createBrowser(drawsOf(9))
  const first = browser.open()
  browser.run(100)
  first.freeze(true)
  browser.run(50)
  first.thaw()
  let kept = 0
  for (let i = 0; i < 5; i++) like(first, (isStored) => void (kept += isStored ? 1 : 0))
  const second = browser.open()
  first.freeze()
  browser.run(12_000)
  first.thaw()
  browser.run(40_000)
  assert.deepEqual([likesAtServer(browser), likes(first), likes(second), kept], [5, 5, 5, 5])
})

test('a visible tab takes over from a silent leader, and a hidden one waits', () => {
  const browser = createBrowser(drawsOf(7))
  const [first, second] = [browser.open(), browser.open()]
  browser.run(100)
  first.freeze()
  second.isVisible = false
  like(second)
  browser.run(30_000)
  assert.deepEqual([likesAtServer(browser), second.device.unsent], [0, 1])
  second.isVisible = true
  browser.run(15_000)
  assert.deepEqual([likesAtServer(browser), second.device.unsent], [1, 0])
  first.thaw()
  browser.run(1_000)
  like(first)
  browser.run(1_000)
  assert.deepEqual([likes(first), likes(second), likesAtServer(browser)], [2, 2, 2])
})

test('closing a tab without a leader completes once its writes are stored', () => {
  const browser = createBrowser(drawsOf(2))
  const [first, second] = [browser.open(), browser.open()]
  browser.run(100)
  first.freeze()
  like(second)
  let isClosed = false
  second.device.close(() => (isClosed = true))
  browser.run(1_000)
  assert.equal(isClosed, false)
  browser.run(15_000)
  assert.equal(isClosed, true)
  second.kill()
  first.kill()
  const third = browser.open()
  browser.run(1_000)
  assert.deepEqual([likes(third), likesAtServer(browser)], [1, 1])
})

test('a forwarded write survives the leader tab’s crash', () => {
  for (let ms = 0; ms < 12; ms++) {
    const browser = createBrowser(drawsOf(3))
    const [first, second] = [browser.open(), browser.open()]
    browser.run(100)
    let kept = 0
    like(second, (isStored) => void (kept += isStored ? 1 : 0))
    browser.run(ms)
    first.kill()
    browser.run(15_000)
    assert.deepEqual([likesAtServer(browser), likes(second), kept], [1, 1, 1], `after ${ms} ms`)
  }
})

test('a write is not reported as sent if the leader stored it and crashed before broadcasting', () => {
  const browser = createBrowser(drawsOf(3))
  const [first, second] = [browser.open(), browser.open()]
  browser.run(100)
  browser.network.at = undefined
  const id = like(second)
  for (let i = 0; i < 100 && !Array.from(browser.records.keys()).some((name) => name.startsWith('write ')); i++)
    browser.run(0.1)
  first.kill()
  browser.run(15_000)
  assert.deepEqual([second.device.outcomeOf(id), second.device.unsent, likesAtServer(browser)], [undefined, 1, 0])
  browser.network.at = 0
  for (const arrive of browser.network.late.splice(0)) arrive()
  browser.run(90_000)
  assert.deepEqual([second.device.outcomeOf(id), likesAtServer(browser)], [true, 1])
})

/** The leader status of a 0.3.0 tab, which has no terms. */

test('when one tab clears the store, the others show and send nothing', () => {
  const browser = createBrowser(drawsOf(8))
  const tabs = [browser.open(), browser.open(), browser.open()]
  browser.run(100)
  for (const { device } of tabs) device.write({ cell: TITLE, kind: 'put', value: 'YQ==' }, () => undefined)
  browser.run(500)
  let isEnded = false
  tabs[1]?.device.close(() => (isEnded = true), true)
  browser.run(1_000)
  assert.deepEqual([isEnded, browser.records.size], [true, 0])
  for (const tab of [tabs[0], tabs[2]]) {
    assert.deepEqual(tab?.device.visibleEntry(TITLE).values, [])
    assert.match(tab?.device.trouble ?? '', /another tab has deleted the local data/)
    if (tab !== undefined) like(tab)
  }
  browser.run(20_000)
  assert.deepEqual([likesAtServer(browser), browser.records.size], [0, 0])
})

test('a tab that opens during a clear starts empty', () => {
  for (let ms = 0; ms < 8; ms++) {
    const browser = createBrowser(drawsOf(4))
    const first = browser.open()
    browser.run(100)
    first.device.write({ cell: TITLE, kind: 'put', value: 'YQ==' }, () => undefined)
    browser.run(500)
    browser.network.at = undefined
    first.device.close(() => first.kill(), true)
    browser.run(ms)
    const second = browser.open()
    browser.run(15_000)
    assert.deepEqual(second.device.visibleEntry(TITLE).values, [], `after ${ms} ms`)
    let isStored = false
    like(second, (isKept) => (isStored = isKept))
    browser.run(100)
    assert.equal(isStored, true)
  }
})
