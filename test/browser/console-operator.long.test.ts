/** An operator's day in the console of one server: a retry, a backup, a deploy, and a colleague who may only read. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { runHere, untilTrue } from '../../src/cli/cli.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { consoleStage, isSound, shows } from './console.testkit.ts'

describe('an operator’s day in the console', { skip: missing('chromium') }, () => {
  const stage = consoleStage([], undefined, 1)
  const skein = async (...words: string[]): Promise<void> => {
    const ran = await runHere([...words, '--endpoints', stage.servers.endpoints.join(), '--timeout', '2m'])
    assert.equal(ran.code, 0, ran.stderr)
  }

  test('a job is retried only with valid JSON, and its page reports the success', async () => {
    const mails = stage.client.queue<{ to: string }>('mails')
    const send = async ({ to }: { to: string }): Promise<void> => assert.equal(to, 'ann')
    const worker = mails.work(async (job) => job.step('send', async () => send(job.value)), { onError: () => {} })
    for (const id of ['first', 'second']) await mails.push({ to: '' }, { id, attempts: 1 })
    await untilTrue('both are dead', async () => (await mails.get('second'))?.state === 'dead')
    const tab = await stage.opened('#queues/default/mails/job-first')
    const { page } = tab
    await page.getByRole('button', { name: 'Edit and retry' }).click()
    const retry = page.getByRole('button', { name: 'Retry with this value' })
    await page.getByRole('textbox', { name: 'New value' }).fill('{"to":ann}')
    await shows(page, 'not valid JSON')
    assert.ok(await retry.isDisabled())
    await page.getByRole('textbox', { name: 'New value' }).fill('{"to":"ann"}')
    await retry.click()
    await page.getByRole('button', { name: 'Keep and retry' }).click()
    await shows(page, 'The retry has succeeded')
    await worker.stop()
    await isSound(tab)
  })

  test('the overview shows a backup, and says how old its data is during an outage', async () => {
    await skein('backup', 'create', join(stage.servers.directory, 'backup'))
    const metrics = await (await fetch(`http://${stage.servers.endpoints[0]}/metrics`)).text()
    assert.match(metrics, /^skein_backup_last_success_timestamp_seconds [1-9]/m)
    const { page } = await stage.opened('')
    await page.locator('.figures').getByText('since the last one').waitFor()
    await stage.servers.stop(0)
    await page.locator('.late .age').getByText('ago').waitFor()
    stage.servers.start(0)
    await page.locator('.late').waitFor({ state: 'detached' })
    await page.close()
  })

  test('a tab stays open through a deploy, and saves what was typed before it', async () => {
    await stage.client.with({}).put('motto', { text: 'old' })
    const { page } = await stage.opened('#data/default//motto')
    await page.getByRole('button', { name: 'Edit' }).click()
    await page.getByRole('textbox', { name: 'Value' }).fill('{"text":"new"}')
    await stage.servers.stop(0)
    await shows(page, 'The data below is from')
    stage.servers.start(0)
    await page.getByRole('button', { name: 'Save' }).click()
    await page.getByRole('button', { name: 'Edit' }).waitFor()
    assert.deepEqual((await stage.client.with({}).get('motto'))?.value, { text: 'new' })
    await page.close()
  })

  test('a reader of some prefixes sees their indexes, and is offered no change', async () => {
    const { client } = stage
    for (const prefix of ['notes/', 'secrets/']) await client.with({ prefix }).index(['title']).build()
    await client.buckets.create('files')
    await client.buckets.keepVersions('files', { days: 1 })
    await client.bucket('files').put('a.txt', 'a')
    await client.users.add('root', 'root password')
    await client.users.grant('root', 'root')
    await client.users.add('ann', 'ann password')
    await client.users.roles.add('reader')
    for (const prefix of ['notes/', 'mails/']) await client.users.roles.allow('reader', 'read', { prefix })
    await client.users.grant('ann', 'reader')
    await client.buckets.allow('files', 'ann', 'read')
    await client.users.enable()

    const { page } = await stage.opened('#indexes/default')
    await page.getByLabel('User').fill('ann')
    await page.getByLabel('Password').fill('ann password')
    await page.getByRole('button', { name: 'Log in' }).click()
    await shows(page, 'notes/ by title')
    assert.equal(await page.getByText('secrets/').count(), 0)
    const views = {
      'queues/default/mails/job-second': 'Last failure',
      'files//files': 'a.txt',
      'files//files/a.txt': 'ETag',
    }
    for (const [view, words] of Object.entries(views)) {
      await page.evaluate(`location.hash = '${view}'`)
      await shows(page, words)
      assert.deepEqual(await page.getByText(/^(?:Upload|Delete|Retry|Edit)\b/).allTextContents(), [], view)
    }
    await page.close()
  })
})
