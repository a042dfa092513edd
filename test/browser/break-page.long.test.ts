/** Drives the fault-injection page of `skein up --breakable` in Chromium, as a first-time user would. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freePortRange, startCluster, temporaryDirectory } from '../../src/cli/cli.testkit.ts'
import { Skein } from '../../src/index.ts'
import { accessibilityProblems, openBrowser, BROWSER_TIMEOUT_MS } from './browser.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'

test(
  'the page shows both sides of a partition, which converge after healing',
  { skip: missing('chromium') },
  async (t) => {
    const temporary = temporaryDirectory()
    const port = String(await freePortRange(3))
    const cluster = await startCluster(['--breakable', '--servers', '3', '--port', port, '--data', temporary.path])
    t.after(async () => {
      cluster.child.kill('SIGTERM')
      await cluster.ended()
      await temporary.remove()
    })
    const told = JSON.parse(await cluster.line(/"event":"breakable"/)) as { readonly page: string }
    const browser = await openBrowser()
    t.after(async () => browser.close())
    const page = await browser.newPage()
    page.setDefaultTimeout(BROWSER_TIMEOUT_MS)
    const errors: string[] = []
    page.on('pageerror', (error) => void errors.push(error.message))
    await page.goto(told.page)
    const cell = (server: number, space: 'Strong' | 'Available') =>
      page.locator('tbody tr').nth(server).locator(`td[data-title=${space}]`)
    const write = async (server: number, space: 'Strong' | 'Available'): Promise<void> =>
      cell(server, space).getByRole('button').click()
    /** On a busy machine a write may time out, and the page leaves retrying to the user. */
    const writeUntilDone = async (server: number, space: 'Strong' | 'Available'): Promise<void> => {
      const told = cell(server, space).getByText(/^Written in/)
      const isDone = (): Promise<boolean> =>
        told.waitFor({ timeout: BROWSER_TIMEOUT_MS / 10 }).then(
          () => true,
          () => false,
        )
      for (let tries = 0; tries < 10; tries++) {
        await write(server, space)
        if (await isDone()) return
      }
      assert.fail(
        `the write to ${space} at server ${server + 1} is never done: ${await cell(server, space).innerText()}`,
      )
    }

    await page.getByRole('button', { name: 'Cut 1 | 2' }).click()
    await page.getByRole('heading', { name: '2 of 3 links are cut.' }).waitFor()
    await write(0, 'Strong')
    await cell(0, 'Strong')
      .getByText(/^(?:Refused|No answer) after/)
      .waitFor()
    for (const server of [0, 2]) {
      await writeUntilDone(server, 'Available')
    }
    await page.getByRole('button', { name: 'Heal all' }).click()
    await page.getByRole('heading', { name: 'Everything works. Break it.' }).waitFor()
    for (const server of [0, 1, 2])
      await cell(server, 'Available')
        .getByText(/^S\d at .* and S\d at /)
        .waitFor()

    const client = Skein.connect({ endpoints: [`127.0.0.1:${port}`], timeoutMs: BROWSER_TIMEOUT_MS })
    t.after(() => client.close())
    await client.users.add('root', 'a long password')
    await client.users.grant('root', 'root')
    await client.users.enable()
    await page.getByRole('heading', { name: 'Log in to the cluster' }).waitFor()
    await page.getByLabel('User').fill('root')
    await page.getByLabel('Password').fill('a long password')
    await page.getByRole('button', { name: 'Log in' }).click()
    await page.getByRole('heading', { name: 'Log in to the cluster' }).waitFor({ state: 'detached' })
    for (const space of ['Strong', 'Available'] as const) {
      await writeUntilDone(1, space)
    }
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme })
      assert.deepEqual(await accessibilityProblems(page), [], colorScheme)
    }
    assert.deepEqual(errors, [])
  },
)
