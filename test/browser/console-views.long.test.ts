/** End-to-end tests of the console's queue and lock views, in Chromium on three real servers. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { codecs } from '../../src/client/index.ts'
import { consoleStage, isSound, shows } from './console.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { distantCron } from '../support/distant-cron.testkit.ts'
import { jobsIn } from '../../src/client/queue/listing.testkit.ts'

const MARKUP = '<script>alert(1)</script>'
const YEARLY = distantCron()

describe('the console’s queue and lock views', { skip: missing('chromium') }, () => {
  const stage = consoleStage()

  test('an empty queue is listed with its idle workers and schedules', async (t) => {
    const { client, opened } = stage
    const queue = client.queue(`idle ${MARKUP}`, codecs.text)
    await queue.schedules.set(MARKUP, { cron: YEARLY, zone: 'Europe/Berlin' }, 'x')
    const worker = queue.work(async () => undefined)
    // A worker that outlives a failure would show in the views of later tests.
    t.after(async () => {
      await queue.schedules.delete(MARKUP)
      await worker.stop()
    })
    const all = await opened('#queues')
    await shows(all.page, `idle ${MARKUP}`)
    await shows(all.page, '(idle)')
    await isSound(all)
    const tab = await opened(`#queues/default/${encodeURIComponent(`idle ${MARKUP}`)}`)
    await tab.page.getByRole('row', { name: /never \d{4}-\d\d-1[45]/ }).waitFor()
    await shows(tab.page, '(idle)')
    await isSound(tab)
  })

  test('queues show their workers and why a job failed', async () => {
    const { client, opened } = stage
    const queue = client.queue(MARKUP, codecs.text)
    const dead = await queue.push('to nobody', { attempts: 1 })
    await (await queue.take()).fail(new Error(MARKUP))
    const worked = await queue.push('slow')
    const job = await queue.take()
    await queue.push('later', { id: 'tomorrow', delayMs: 86_400_000 })
    const last = [await queue.push('next'), await queue.push('last')][1] ?? ''
    const [{ worker = '' } = {}] = await jobsIn(queue, 'active')

    const all = await opened('#queues')
    await shows(all.page, MARKUP)
    await shows(all.page, worker)
    await isSound(all)

    const tab = await opened(`#queues/default/${encodeURIComponent(MARKUP)}`)
    const { page } = tab
    const ask = async (id: string, answer: string): Promise<void> => {
      await page.getByLabel('Job id').fill(id)
      await page.getByRole('button', { name: 'Find job' }).click()
      await shows(page, `${id}: ${answer}`)
    }
    await ask(dead, `It was dead-lettered after 1 attempt: ${MARKUP}`)
    await ask(worked, `It is active on ${worker}, attempt 1 of 10.`)
    await ask(last, 'It waits behind 1 job.')
    await ask('tomorrow', 'It is delayed until')
    await ask('nothing', 'Not found')
    await page.getByRole('button', { name: 'Pause' }).click()
    await shows(page, 'No jobs are dispatched.')
    assert.equal((await queue.settings()).paused, true)
    await ask(last, 'It waits, because the queue is paused.')
    await page.getByRole('button', { name: 'Resume' }).click()
    await page.getByRole('button', { name: 'Pause' }).waitFor()
    assert.equal((await queue.settings()).paused, false)

    for (const [title, data] of [
      ['Waiting 2', 'last'],
      ['Active 1', 'slow'],
      ['Delayed 1', 'later'],
      ['Dead-letter 1', 'to nobody'],
    ] as const) {
      await page.getByRole('link', { name: title }).press('Enter')
      await page.locator('summary code', { hasText: data }).waitFor()
    }
    await page.getByRole('img', { name: /Dead-lettered: max 1 at/ }).waitFor()
    await page.locator('summary').click()
    await shows(page, `skein queue retry '${MARKUP}' ${dead}`)
    await page.getByRole('button', { name: 'Retry', exact: true }).click()
    await page.locator('summary').waitFor({ state: 'detached' })
    assert.deepEqual(await queue.counts(), { waiting: 3, active: 1, delayed: 1, dead: 0 })
    await job.complete()
    await isSound(tab)
  })

  test('a queue shows why its jobs wait, and an operator adds a job and empties it', async () => {
    const { client, opened } = stage
    const queue = client.queue('orders', codecs.text)
    await queue.configure({ groups: { concurrency: 1 }, defaults: { backoffMs: 3_600_000 } })
    const [, second = ''] = await queue.pushMany(['first', 'second'], { group: MARKUP, priority: 2 })
    const tab = await opened('#queues/default/orders')
    const { page } = tab
    await shows(page, 'Jobs wait because no worker is running.')
    await shows(page, `priority 2 · group ${MARKUP}`)
    const worker = queue.work(async () => Promise.reject(new Error('busy')), { onError: () => undefined })
    await shows(page, 'a job that waits for its retry blocks its group')
    await page.getByRole('row', { name: /1 0 1 a retry/ }).waitFor()
    await page.getByLabel('Job id').fill(second)
    await page.getByRole('button', { name: 'Find job' }).click()
    await shows(page, `${second}: It waits for its turn`)
    await worker.stop()

    await page.getByRole('button', { name: 'Add a job' }).click()
    await page.getByLabel('Data, as').fill('third')
    await page.getByLabel('Group (optional)').fill('ann')
    await page.getByRole('button', { name: 'Add job' }).click()
    await page.getByRole('row', { name: /ann 1 0 0/ }).waitFor()
    await page.getByRole('button', { name: 'Empty the queue' }).click()
    await page.getByRole('button', { name: 'Delete 3 jobs' }).click()
    await shows(page, 'There are no waiting jobs.')
    assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 0, dead: 0 })
    await isSound(tab)
  })

  test('an operator sees schedules and dead jobs, and runs or cancels a delayed job', async () => {
    const { client, opened } = stage
    const name = 'subscriptionrenewalreminders'
    const queue = client.queue(name, codecs.text)
    await queue.configure({ keepDone: '1d' })
    for (const id of ['a', 'b']) {
      await queue.push(`done ${id}`, { id })
      await (await queue.take()).complete()
    }
    await queue.push('to nobody', { attempts: 1 })
    await (await queue.take()).fail(new Error('no such address'))
    for (const id of ['soon', 'unwanted']) await queue.push(id, { id, delayMs: 86_400_000 })
    await queue.schedules.set(MARKUP, { cron: YEARLY, zone: 'Europe/Berlin' }, 'x')

    const tab = await opened('')
    const { page } = tab
    await page.getByRole('link', { name: `1 job in ${name}` }).click()
    await shows(page, 'no such address')
    await page.getByRole('link', { name: 'Schedules 1' }).click()
    await shows(page, `${YEARLY} (Europe/Berlin)`)
    await page.getByRole('link', { name: 'Completed' }).click()
    await shows(page, 'done a')
    assert.deepEqual(await page.locator('summary code').allInnerTexts(), ['done b', 'done a'])
    await page.getByRole('link', { name: 'Delayed 2' }).click()
    await page.locator('summary', { hasText: 'soon' }).click()
    await page.getByRole('button', { name: 'Run now' }).click()
    await page.locator('summary', { hasText: 'soon' }).waitFor({ state: 'detached' })
    await page.locator('summary', { hasText: 'unwanted' }).click()
    await page.getByRole('button', { name: 'Cancel job' }).click()
    await page.getByRole('button', { name: 'Delete job' }).click()
    await shows(page, 'There are no delayed jobs.')
    assert.deepEqual(await queue.counts(), { waiting: 1, active: 0, delayed: 0, dead: 1 })
    await isSound(tab)

    const all = await opened('#queues')
    const box = await all.page.getByRole('link', { name }).boundingBox()
    assert.ok((box?.height ?? Infinity) < 30, 'the name takes one line')
    await isSound(all)

    await client.buckets.create('photos')
    const objects = await opened('#files')
    await shows(objects.page, 'Object metadata: ')
    await isSound(objects)
  })

  test('a queue shows that no worker is running if its only job is a delayed one that is due', async () => {
    const queue = stage.client.queue('reminders', codecs.text)
    await queue.push('overdue', { delayMs: 1 })
    const tab = await stage.opened('#queues/default/reminders')
    await shows(tab.page, 'Jobs wait because no worker is running.')
    await queue.purge()
    await isSound(tab)
  })

  test('a dead-letter job is requeued with edited data, and several can be selected', async () => {
    const { client, opened } = stage
    const queue = client.queue('parcels', codecs.text)
    const ids: string[] = []
    for (const value of ['to Anne', 'to Bob', 'to Cleo', 'to Dan']) {
      ids.push(await queue.push(value, { attempts: 1 }))
      await (await queue.take()).fail(new Error('no such address'))
    }
    const tab = await opened('#queues/default/parcels')
    const { page } = tab
    // The list is newest first.
    await page.locator('summary', { hasText: 'to Anne' }).click()
    await shows(page, 'Attempt 1 failed on')
    await page.locator('.stack-trace', { hasText: 'console-views' }).waitFor()
    await page.getByRole('button', { name: 'Edit and retry' }).click()
    await page.getByLabel('New value').fill('to Ann')
    await shows(page, `skein queue retry '--value=to Ann' parcels ${ids[0]}`)
    await page.getByRole('button', { name: 'Retry with this value' }).click()
    await page.getByRole('button', { name: 'Retry these 3 jobs' }).waitFor()
    const job = await queue.take()
    assert.deepEqual([job.id, job.value], [ids[0], 'to Ann'])
    await job.complete()

    for (const id of ids.slice(1, 3)) await page.getByLabel(`Select ${id}`).check()
    await page.getByRole('button', { name: 'Delete the selected 2 jobs' }).click()
    await page.getByRole('button', { name: 'Delete 2 jobs' }).click()
    await page.getByLabel(`Select ${ids[1]}`).waitFor({ state: 'detached' })
    const left: string[] = []
    for await (const { value } of queue.list({ state: 'dead' })) left.push(value)
    assert.deepEqual(left, ['to Dan'])
    await isSound(tab)
  })

  test('a new user can click through to what is blocking work', async () => {
    const { client, opened } = stage
    const queue = client.queue('letters', codecs.text)
    const id = await queue.push('to nobody', { attempts: 1 })
    await (await queue.take()).fail(new Error('the address is unknown'))
    const lock = await client.lock('deploy')
    await client.put('config/colour', 'green')
    const tab = await opened('')
    const { page } = tab
    const go = async (view: string): Promise<void> =>
      page.getByRole('navigation', { name: 'Views' }).getByRole('link', { name: view }).click()

    await go('Queues')
    await page.getByRole('link', { name: 'letters' }).click()
    await page.getByLabel('Job id').fill(id)
    await page.keyboard.press('Enter')
    await shows(page, 'It was dead-lettered after 1 attempt: the address is unknown')
    await go('Locks')
    const row = page.getByRole('row').filter({ hasText: 'deploy' })
    await row.getByText(`(pid ${process.pid})`).waitFor()
    await go('Past revisions')
    await page.locator('summary .key').first().waitFor()
    assert.equal(await page.locator('summary .key').first().innerText(), 'config/colour')
    await isSound(tab)
    await lock.release()
  })

  test('dead-letter jobs are deleted only after confirmation', async () => {
    const { client, opened } = stage
    const queue = client.queue('mails', codecs.text)
    for (const value of ['a', 'b', 'c']) {
      await queue.push(value, { attempts: 1 })
      await (await queue.take()).fail(new Error(`no such address: ${value}`))
    }
    const tab = await opened('#queues/default/mails')
    const { page } = tab
    await page.getByRole('button', { name: 'Delete these 3 jobs' }).press('Enter')
    await page.locator('[value=no]:focus').waitFor()
    await page.keyboard.press('Enter')
    await page.locator('dialog').waitFor({ state: 'detached' })
    assert.equal((await queue.counts()).dead, 3)
    await page.locator('summary').first().click()
    await page.getByRole('button', { name: 'Delete', exact: true }).click()
    await page.getByRole('button', { name: 'Delete job' }).click()
    await page.getByRole('button', { name: 'Delete these 2 jobs' }).click()
    await page.getByRole('button', { name: 'Delete 2 jobs' }).click()
    await page.locator('summary').first().waitFor({ state: 'detached' })
    assert.equal((await queue.counts()).dead, 0)
    await isSound(tab)
  })

  test('a lock is released after a confirmation that lists the other keys on its lease', async () => {
    const { client, opened } = stage
    const lock = await client.lock(MARKUP)
    await client.put('beside', 'the lock', { lease: lock.lease })
    const waits = client.election(MARKUP).campaign(MARKUP)
    const tab = await opened('#locks')
    const { page } = tab
    await shows(page, `token ${lock.token}`)
    await shows(page, 'Waiting')
    await page.getByRole('button', { name: 'Release', exact: true }).click()
    await shows(page, 'This also deletes 1 other key of the same lease')
    await shows(page, 'beside')
    await client.put('another', 'one', { lease: lock.lease })
    await page.getByRole('button', { name: 'Release lock' }).click()
    await shows(page, 'have changed since you were asked')
    assert.equal(lock.signal.aborted, false)
    await page.getByRole('button', { name: 'Release', exact: true }).click()
    await shows(page, 'This also deletes 2 other keys')
    await page.getByRole('button', { name: 'Release lock' }).click()
    const leadership = await waits
    await shows(page, `token ${leadership.token}`)
    assert.equal(await client.get('beside'), undefined)
    await isSound(tab)
    await leadership.release()
  })
})
