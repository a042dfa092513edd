/** The console's grid of a table, and its editor of records, in Chromium. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { codecs } from '../../src/index.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { consoleStage, isSound, shows } from './console.testkit.ts'

describe('tables in the console', { skip: missing('chromium') }, () => {
  const stage = consoleStage([], undefined, 1)

  test('a grid is filtered, ordered and paged, and Back returns to it', async () => {
    const invoices = stage.client.table('invoices', { perTenant: true, indexes: [['status']], search: ['title'] })
    const invoiceOf = (n: number) => ({
      id: `i${n}`,
      status: n % 2 === 0 ? 'open' : 'paid',
      total: n * 10,
      title: n % 10 === 0 ? 'Leaking roof <img src=x>' : 'Painted wall',
      tags: ['north'],
      ...(n % 20 === 0 && { paidAt: null }),
    })
    await invoices.of('t/1').insertMany(Array.from({ length: 60 }, (_, n) => invoiceOf(n)))
    await invoices.of('other').insert(invoiceOf(100))
    const tab = await stage.opened('#tables/default')
    const { page } = tab
    const firstRow = async (id: string) =>
      page.locator('.grid tbody tr').first().getByText(id, { exact: true }).waitFor()
    await page.getByRole('link', { name: 'invoices' }).click()
    await shows(page, '61 records')
    await page.getByRole('link', { name: 'total' }).click()
    await firstRow('i0')
    await page.getByRole('button', { name: 'Next page' }).click()
    await firstRow('i50')
    await page.getByRole('link', { name: 'total' }).click()
    await firstRow('i100')
    await page.getByLabel('Conditions in JSON').fill('total>5')
    await page.keyboard.press('Enter')
    await shows(page, 'must be a JSON object')
    assert.equal(await page.getByText('API').count(), 0)
    await page.getByLabel('Tenant').fill('t/1')
    await page.getByLabel('Conditions in JSON').fill('{"total":{"gte":200}}')
    await page.getByLabel('Words').fill('roo')
    await page.keyboard.press('Enter')
    await shows(page, '4 records')
    assert.deepEqual(await page.getByRole('rowheader').allTextContents(), ['i50', 'i40', 'i30', 'i20'])
    await shows(page, '--order-by=total:desc')
    const directory = process.env['SKEIN_PICTURES']
    if (directory !== undefined) await page.screenshot({ path: join(directory, 'tables.png') })
    await page.getByRole('link', { name: 'i40' }).click()
    await shows(page, '"total": 400')
    await page.goBack()
    await shows(page, '4 records')
    await isSound(tab)
  })

  test('a link declares no table', async () => {
    const tab = await stage.opened('#tables/default/forged')
    await shows(tab.page, 'There is no such table.')
    assert.ok((await stage.client.tables()).every(({ name }) => name !== 'forged'))
    await isSound(tab)
  })

  test('the editor formats JSON, keeps its digits, and refuses what is no record', async () => {
    const texts = stage.client.with({ codec: codecs.text })
    await texts.put('user', '{"id":1234567890123456789,"name":"A  b"}')
    const tab = await stage.opened('#data/default//user')
    const { page } = tab
    await page.getByRole('button', { name: 'Edit' }).click()
    const [editor, save] = [page.getByRole('textbox', { name: 'Value' }), page.getByRole('button', { name: 'Save' })]
    const formatted = await editor.inputValue()
    assert.equal(formatted, '{\n  "id": 1234567890123456789,\n  "name": "A  b"\n}')
    for (const [typed, problem] of Object.entries({ '{"id":': 'not valid JSON', '[]': 'must stay one' })) {
      await editor.fill(typed)
      await shows(page, problem)
      assert.ok(await save.isDisabled())
    }
    await editor.fill(formatted.replace('A ', 'C '))
    await save.click()
    await page.getByRole('button', { name: 'Edit' }).waitFor()
    assert.equal((await texts.get('user'))?.value, '{"id":1234567890123456789,"name":"C  b"}')
    await isSound(tab)
  })
})
