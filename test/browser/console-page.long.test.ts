/**
 * End-to-end tests of the console in Chromium on three real servers. Untrusted keys and values must stay text in every
 * view, and the browser must log no errors.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { text } from '../../src/platform/base/index.ts'
import { codecs, connectClient } from '../../src/client/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { consoleStage, isSound, shows } from './console.testkit.ts'
import { untilTrue } from '../../src/cli/cli.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { pause } from '../support/processes.testkit.ts'

const MARKUP = '<img src=x onerror=alert(1)>'
const HOSTILE: readonly string[] = [
  MARKUP,
  '<script>alert(1)</script>',
  'a\nb',
  "it's; rm -rf $HOME",
  '--help',
  '\u202egnp.exe',
  'nul\0',
  'n'.repeat(1_800),
]
/** Chromium logs these itself when a server is down. */
const LOST = /WebSocket connection to|ERR_CONNECTION_REFUSED/

describe('the console', { skip: missing('chromium') }, () => {
  const stage = consoleStage(['--zone', 'rack-1'])
  const { opened } = stage

  test('the first view names servers and spaces', async () => {
    const tab = await opened('')
    await shows(tab.page, 'One more server can fail')
    await shows(tab.page, 'The cluster has 3 servers and needs no more.')
    const states = tab.page.locator('.servers td[data-title=State]')
    // A server that responds slowly once appears in the next poll.
    await untilTrue('one server leads, and two follow', async () => {
      return (await states.allTextContents()).toSorted().join() === 'follower,follower,leader'
    })
    await isSound(tab)
  })

  test('servers show their zone and resources, even if their metrics are slow to arrive', async () => {
    const tab = await opened('#locks')
    const { page } = tab
    const sent: string[][] = []
    await page.routeWebSocket(/./, (socket) => {
      const server = socket.connectToServer()
      const messages: string[] = []
      sent.push(messages)
      let delay: Promise<void> = Promise.resolve()
      socket.onMessage((message) => {
        const isScrape = (one: string): boolean => one.includes('/metrics')
        if (isScrape(message.toString()) && !messages.some(isScrape)) delay = pause(2_500)
        messages.push(message.toString())
        delay = delay.then(() => server.send(message))
      })
    })
    await page.goto(page.url().replace('#locks', '#overview'))
    await page.reload()
    await shows(page, 'Last backup: none of the whole store')
    assert.equal(await page.getByText('could not be read').count(), 0)
    const row = page.locator('.servers tbody tr', { hasText: /^S3/ })
    for (const [title, hasText] of [
      ['Zone', /^rack-1$/],
      ['Uptime', /^[\d.]+\s(?:s|min)$/],
      ['CPU', /^\d+\s%$/],
      ['Memory', /^[1-9][\d.]* MiB$/],
      ['Free disk', /iBof .*iB$/],
    ] as const)
      await row.locator(`[data-title="${title}"]`, { hasText }).waitFor()
    const isShared = sent.some((messages) => ['/metrics', '/history'].every((path) => messages.join().includes(path)))
    assert.ok(isShared, 'requests to a server share a WebSocket')
    await isSound(tab)
  })

  test('a key is added to a sharded space, and history is filtered', async () => {
    const { client } = stage
    await client.spaces.createSharded('people', { splits: ['m/'] })
    const people = client.space('people', { kind: 'sharded' })
    await people.put('ann/name', 'Ann', { timeoutMs: 60_000 })
    await people.put('zoe', 'Zoe', { timeoutMs: 60_000 })
    const tab = await opened('#data/default')
    const { page } = tab
    await page.getByLabel('Space').selectOption('people')
    await page.getByRole('link', { name: 'ann/' }).waitFor()
    await page.getByRole('link', { name: 'zoe 3 B' }).waitFor()
    await page.getByRole('button', { name: 'Add key' }).press('Enter')
    await page.getByLabel('Key', { exact: true }).fill('zoe')
    await page.getByLabel('Value').fill(MARKUP)
    await page.getByRole('button', { name: 'Add', exact: true }).click()
    await shows(page, 'This key exists already')
    await page.getByLabel('Key', { exact: true }).fill('zed/bio')
    await page.keyboard.press('Enter')
    await page.getByRole('link', { name: `bio ${MARKUP.length} B` }).waitFor()
    assert.deepEqual([(await people.get('zoe'))?.value, (await people.get('zed/bio'))?.value], ['Zoe', MARKUP])

    await client.put('site/about/team', 'not a queue')
    await client.put('site/logo', 'old')
    await client.deleteRange({ key: 'site/logo' })
    await client.queue('site/mail', codecs.text).push('hello', { attempts: 2 })
    await page.goto(page.url().replace(/#.*/, '#history/default/site%2F'))
    const keys = page.locator('summary .key')
    await shows(page, 'Hidden: 2 changes')
    assert.deepEqual(await keys.allInnerTexts(), ['site/logo', 'site/logo', 'site/about/team'])
    await page.getByRole('button', { name: 'Deleted' }).click()
    await shows(page, 'Showing 1 of 5')
    await page.getByRole('button', { name: 'All' }).click()
    await page.getByLabel('Filter by key or user').fill('JOBS')
    await page.getByLabel('internal keys').check()
    await keys.filter({ hasText: 'site/mail/jobs/' }).waitFor()
    assert.equal(await keys.count(), 1)
    await isSound(tab)
    await client.spaces.delete('people')
  })

  test('hostile names and values stay text, in folders, as a value, in history and in live changes', async () => {
    const { client } = stage
    const watching = await opened('#changes/default/hostile%2F')
    await shows(watching.page, 'Nothing has changed')
    for (const name of HOSTILE) await client.put(`hostile/${name}`, MARKUP)
    await client.put(Uint8Array.of(...Buffer.from('hostile/'), 0xff), Uint8Array.of(0xff, 0))
    await shows(watching.page, '0x')
    await shows(watching.page, MARKUP)
    await isSound(watching)

    const folder = await opened('#data/default/hostile%2F')
    await shows(folder.page, MARKUP)
    await shows(folder.page, String.raw`a\nb`)
    await shows(folder.page, String.raw`\u{202e}gnp.exe`)
    assert.equal(await folder.page.locator('.names li').count(), HOSTILE.length + 1)
    await folder.page.getByRole('link', { name: '--help' }).click()
    await shows(folder.page, 'skein get hostile/--help')
    await isSound(folder)

    const past = await opened('#history/default/hostile%2F')
    await shows(past.page, MARKUP)
    await isSound(past)
  })

  test('live changes claim that nothing has changed only once the watch is established', async () => {
    const tab = await opened('#locks')
    const { page } = tab
    let release = (): void => undefined
    const held = new Promise<void>((resolve) => (release = resolve))
    await page.routeWebSocket(/./, (socket) => {
      const server = socket.connectToServer()
      let sent: Promise<void> = Promise.resolve()
      socket.onMessage((message) => {
        if (message.toString().includes('Watch')) sent = held
        sent = sent.then(() => server.send(message))
      })
    })
    await page.goto(page.url().replace('#locks', '#changes/default/late%2F'))
    await page.reload()
    await shows(page, 'Starting the watch')
    release()
    await shows(page, 'Nothing has changed')
    await stage.client.put('late/first', 'seen')
    await shows(page, 'late/first')
    await page.getByLabel('Filter changes').fill('other')
    await shows(page, 'No change matches')
    await isSound(tab)
  })

  test('an edit is saved only if the value has not changed meanwhile', async () => {
    const { client } = stage
    await client.put('edit/me', 'one\ntwo')
    const tab = await opened('#data/default/edit%2F/edit%2Fme')
    const { page } = tab
    await page.getByRole('button', { name: 'Edit' }).click()
    await page.getByLabel('Value').fill('one\nthree')
    await shows(page, '+ three')
    await client.put('edit/me', 'four')
    await shows(page, 'Another client has changed this key')
    assert.ok(await page.getByRole('button', { name: 'Save' }).isDisabled())
    await page.getByRole('button', { name: 'Compare with the new value' }).click()
    await page.getByRole('button', { name: 'Save' }).click()
    await page.getByRole('button', { name: 'Edit' }).waitFor()
    assert.equal(text((await client.get('edit/me'))?.value ?? new Uint8Array()), 'one\nthree')
    await isSound(tab)
  })

  test('a key’s history excludes keys that have it as a prefix', async () => {
    const { client } = stage
    await client.put('shop/1', 'open')
    await client.put('shop/12', 'closed')
    const tab = await opened('#data/default/shop%2F/shop%2F1')
    const { page } = tab
    await page.locator('.value').getByRole('link', { name: 'Past revisions' }).click()
    await page.locator('summary', { hasText: 'created' }).first().waitFor()
    assert.deepEqual(await page.locator('summary .key').allInnerTexts(), ['shop/1'])
    await shows(page, 'skein log shop/1')
    await isSound(tab)
  })

  test('a deleted folder is restored unchanged', async () => {
    const { client } = stage
    await client.put('album/a', '1')
    await client.put('album/b', '2')
    await client.deleteRange({ prefix: 'album/' })
    await client.put('album/c', '3')
    const tab = await opened('#history/default/album%2F')
    const { page } = tab
    await page.locator('summary', { hasText: 'deleted' }).first().click()
    await page.getByRole('button', { name: 'Revert everything here' }).click()
    await page.getByRole('button', { name: 'Revert 3 keys' }).click()
    await shows(page, 'Reverted 3 keys')
    const { kvs } = await client.range({ prefix: 'album/' })
    assert.deepEqual(
      kvs.map(({ key, value }) => `${text(key)}=${text(value)}`),
      ['album/a=1', 'album/b=2'],
    )
    await isSound(tab)
  })

  test('a key with a lease is restored only if its box is ticked', async () => {
    const { client } = stage
    await client.put('rooms/1', 'free')
    const { id } = await client.grantLease(600)
    await client.put('rooms/2', 'ours', { lease: id })
    await client.deleteRange({ prefix: 'rooms/' })
    const tab = await opened('#history/default/rooms%2F')
    const { page } = tab
    await page.locator('summary', { hasText: 'deleted' }).first().click()
    await page.getByRole('button', { name: 'Revert everything here' }).click()
    await page.getByRole('button', { name: 'Revert 1 key' }).waitFor()
    await page.getByLabel('Also 1 key with a lease').check()
    await page.getByRole('button', { name: 'Revert 2 keys' }).click()
    await shows(page, 'Reverted 2 keys')
    const { kvs } = await client.range({ prefix: 'rooms/' })
    assert.deepEqual(
      kvs.map(({ value, lease }) => [text(value), lease]),
      [
        ['free', 0n],
        ['ours', id],
      ],
    )
    await isSound(tab)
  })

  test('a confirmation dialog is never replaced by another that would take its answer', async () => {
    const { client } = stage
    await client.put('twice/a', 'old')
    await client.put('twice/a', 'new')
    const tab = await opened('#history/default/twice%2F')
    const { page } = tab
    await page.locator('summary', { hasText: 'created' }).click()
    const buttons = page.getByRole('button', { name: /^Revert (?:to this|everything)/ })
    await buttons.nth(1).waitFor()
    await buttons.evaluateAll((all) => {
      for (const one of all) (one as unknown as { click(): void }).click()
    })
    await shows(page, 'Another dialog was open')
    await page.getByRole('button', { name: 'Cancel' }).click()
    assert.equal(text((await client.get('twice/a'))?.value ?? new Uint8Array()), 'new')
    await isSound(tab)
  })

  test('an edit is not saved into a recreated space', async () => {
    const { client } = stage
    const remake = async (value: string): Promise<void> => {
      await client.spaces.create('anew', { replicas: 3 })
      const space = client.space('anew')
      while (
        !(await space.put('key', value).then(
          () => true,
          () => false,
        ))
      )
        continue
    }
    await remake('first')
    const { page } = await opened('#data/anew//key')
    await shows(page, 'first')
    await page.getByRole('button', { name: 'Edit' }).click()
    await page.getByLabel('Value').fill('mine')
    await client.spaces.delete('anew')
    await remake('second')
    await shows(page, 'Another client has changed this key')
    assert.ok(await page.getByRole('button', { name: 'Save' }).isDisabled())
    await client.spaces.delete('anew')
    await page.close()
  })

  test('users log in, and see no buttons for what they may not do', async () => {
    const { client, servers } = stage
    await client.put('board/news', 'all read this')
    await client.queue('board/mails', codecs.text).push('hello', { id: 'welcome' })
    const { users } = client
    await users.add('root', 'a long password')
    await users.grant('root', 'root')
    await users.add('ann', 'another password')
    await users.roles.add('reader')
    await users.roles.allow('reader', 'read', { prefix: 'board/' })
    await users.grant('ann', 'reader')
    await users.enable()
    const root = connectClient(openNodeWorld({ onFail: assert.fail }), {
      endpoints: servers.endpoints,
      auth: { username: 'root', password: 'a long password' },
    })
    try {
      const tab = await opened('#data/default/board%2F/board%2Fnews')
      const { page } = tab
      const logIn = async (name: string, password: string): Promise<void> => {
        await page.getByLabel('User').fill(name)
        await page.getByLabel('Password').fill(password)
        await page.getByRole('button', { name: 'Log in' }).click()
      }
      await logIn('ann', 'wrong')
      await page.getByRole('alert').waitFor()
      await logIn('ann', 'another password')
      await shows(page, 'all read this')
      await page.getByRole('button', { name: 'Edit' }).waitFor({ state: 'detached' })
      assert.equal(await page.getByRole('button', { name: 'Delete' }).count(), 0)
      await page.getByRole('link', { name: 'Keys' }).click()
      await page.locator('.names').getByRole('link', { name: 'board/', exact: true }).waitFor()
      assert.deepEqual(await page.locator('.names li').allInnerTexts(), ['board/'])
      await page.getByRole('link', { name: 'Past revisions', exact: true }).click()
      await page.locator('summary .key', { hasText: 'board/news' }).waitFor()
      await page.getByRole('link', { name: 'Queues' }).click()
      await page.locator('a[href="#queues/default/board%2Fmails"]').click()
      // The age of a job with a custom id comes from the history of its key.
      await page.locator('.jobs li', { hasText: /welcome.*\d\s(ms|s)/s }).waitFor()
      await page.goto(page.url().replace(/#.*/, '#data/default/board%2F/board%2Fnews'))
      await page.getByRole('button', { name: 'Log ann out' }).click()
      await logIn('root', 'a long password')
      await page.getByRole('button', { name: 'Edit' }).waitFor()
      await page.getByRole('link', { name: 'Overview' }).click()
      await shows(page, 'One more server can fail')
      await isSound(tab)
    } finally {
      await root.users.disable()
      root.close()
    }
  })

  test('without a quorum nothing is saved, and the page says why', async () => {
    const { client, servers } = stage
    await client.put('held', 'old')
    const tab = await opened('#data/default//held')
    const { page } = tab
    await page.getByRole('button', { name: 'Edit' }).click()
    await page.getByLabel('Value').fill('new')
    for (const i of [1, 2]) servers.signal(i, 'SIGSTOP')
    await page.getByRole('button', { name: 'Save' }).click()
    await shows(page, 'No quorum of this space has answered')
    await page.getByRole('alert').waitFor()
    assert.ok(await page.getByRole('button', { name: 'Save' }).isDisabled())
    for (const i of [1, 2]) servers.signal(i, 'SIGCONT')
    await page.getByText('No quorum of this space').waitFor({ state: 'detached' })
    // The first attempt may have been applied once the servers resumed.
    await page
      .locator('button:enabled', { hasText: /^(?:Save|Close)$/ })
      .first()
      .click()
    const [closing, editing] = ['Close', 'Edit'].map((name) => page.getByRole('button', { name, exact: true }))
    assert.ok(closing && editing)
    // Saving again reveals that the first attempt took effect.
    await closing.or(editing).first().waitFor()
    if (await closing.isVisible()) await closing.click()
    await editing.waitFor()
    assert.equal(text((await client.get('held'))?.value ?? new Uint8Array()), 'new')
  })

  test('slow servers are shown as busy, and the page keeps its data', async () => {
    const { servers } = stage
    const { page } = await opened('')
    await shows(page, 'One more server can fail')
    for (const i of [0, 1, 2]) servers.signal(i, 'SIGSTOP')
    try {
      await shows(page, 'No server has answered in time')
      await shows(page, 'The data below is from')
      await shows(page, 'One more server can fail')
    } finally {
      for (const i of [0, 1, 2]) servers.signal(i, 'SIGCONT')
    }
    await page.getByText('No server has answered in time').waitFor({ state: 'detached' })
    await page.close()
  })

  test('a WebSocket that opens only after its dial has timed out is used', async () => {
    await stage.client.put('late', 'but here')
    const { page } = await opened('#data/default//late')
    // Like a browser that delays every handshake.
    await page.addInitScript(`WebSocket = class extends WebSocket {
      #open = new Promise((resolve) => setTimeout(() => resolve(this.#isDue = true), 2500))
      #isDue = false
      get readyState() { return this.#isDue ? super.readyState : 0 }
      addEventListener(type, listener) {
        if (type !== 'open') super.addEventListener(type, listener)
        else this.#open.then(() => super.readyState === 1 ? listener() : super.addEventListener(type, listener))
      }
    }`)
    await page.reload()
    await shows(page, 'but here')
    await page.close()
  })

  test('the page fails over if its server dies before the first response', async () => {
    const { client, servers } = stage
    await client.put('early', 'still here')
    const { page } = await opened('', 2)
    const own = servers.endpoints[2] as string
    await page.routeWebSocket(new RegExp(`^ws://${own}/`), (socket) => socket.close())
    await page.goto(`http://${own}/console/#data/default//early`)
    await page.reload()
    await shows(page, 'still here')
    await page.close()
  })

  test('the page fails over when its server is killed, and reports the problem', async () => {
    const { client, servers } = stage
    await client.put('kept', 'still here')
    const [overview, data] = [await opened('', 2), await opened('#data/default//kept', 2)]
    await shows(overview.page, 'One more server can fail')
    await shows(data.page, 'still here')
    await servers.kill(2)
    await shows(overview.page, 'S3 does not answer')
    await shows(overview.page, 'If one more server fails, nothing can be written.')
    await client.put('kept', 'new value')
    await shows(data.page, 'new value')
    const left = [...overview.complaints, ...data.complaints].filter((one) => !LOST.test(one))
    assert.deepEqual(left, [])
  })
})
