/** The console's page of indexes, in Chromium. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { consoleStage, isSound, shows } from './console.testkit.ts'

describe('the console’s page of indexes', { skip: missing('chromium') }, () => {
  const stage = consoleStage()

  test('it shows sizes and odd records, and pages through a query', async () => {
    const tickets = stage.client.with({ prefix: 'tickets/' })
    const ticketOf = (n: number) => ({ status: n % 20 === 0 ? 'open' : 'closed', n, by: { name: '<img src=x>' } })
    await stage.client.writeMany(Array.from({ length: 60 }, (_, n) => tickets.op.put(`${n}`, ticketOf(n))))
    await tickets.index(['status', 'n']).build()
    await tickets.index(['by']).build()
    const tab = await stage.opened('#indexes/default')
    const { page } = tab
    await shows(page, '60 entries')
    await shows(page, '60 odd records')
    await page.getByRole('link', { name: 'tickets/ by status, n' }).click()
    await page.getByRole('button', { name: 'Next page' }).click()
    await shows(page, 'tickets/59')
    await page.getByLabel('Conditions in JSON').fill('status=open')
    await page.keyboard.press('Enter')
    await shows(page, 'must be a JSON object')
    await page.getByLabel('Conditions in JSON').fill('{"status":"open"}')
    await page.keyboard.press('Enter')
    await shows(page, 'tickets/40')
    assert.equal(await page.getByRole('link', { name: /^tickets\/\d/ }).count(), 3)
    const directory = process.env['SKEIN_PICTURES']
    if (directory !== undefined) await page.screenshot({ path: join(directory, 'indexes.png') })
    await page.getByRole('link', { name: 'tickets/40' }).click()
    await page.getByRole('button', { name: 'Edit' }).waitFor()
    await page.goBack()
    await page.getByRole('link', { name: 'tickets/20' }).waitFor()
    assert.equal(await page.getByLabel('Conditions in JSON').inputValue(), '{"status":"open"}')
    await isSound(tab)
  })

  test('it searches a text index', async () => {
    const notes = stage.client.with({ prefix: 'notes/' })
    await stage.client.writeMany(['Café', 'Tea', 'Café'].map((title, n) => notes.op.put(`${n}`, { title, n })))
    await notes.index(['[words]title;n']).build()
    const tab = await stage.opened('#indexes/default')
    const { page } = tab
    await page.getByRole('link', { name: 'notes/ by [words]title' }).click()
    await shows(page, 'notes/1')
    await page.getByLabel('Words').fill('CAF')
    await page.keyboard.press('Enter')
    await page.getByRole('link', { name: 'notes/1' }).waitFor({ state: 'detached' })
    await page.getByLabel('Filters in JSON').fill('{"n":2}')
    await page.keyboard.press('Enter')
    await page.waitForURL(/filters=/)
    await page.getByRole('link', { name: 'notes/0' }).waitFor({ state: 'detached' })
    await shows(page, 'notes/2')
    await isSound(tab)
  })
})
