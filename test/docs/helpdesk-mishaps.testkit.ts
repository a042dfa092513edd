/** What goes wrong for the help desk's customers, and what they must not see. */
import assert from 'node:assert/strict'
import type { Page } from 'playwright-core'

const SUBJECT = 'Secret printer'
const fileOf = (sizeBytes: number) => ({
  name: 'log.txt',
  mimeType: 'text/plain',
  buffer: Buffer.alloc(sizeBytes, 'x'),
})
const alerts = async (page: Page, words: string): Promise<void> =>
  page.getByRole('alert').filter({ hasText: words }).waitFor()

/** Leaves the customer on the page of their only ticket. */
export async function assertFormSurvives(page: Page, agent: Page): Promise<void> {
  const submit = page.getByRole('button', { name: 'Submit' })
  await page.getByLabel('Subject').fill('   ')
  await page.getByLabel('Message').fill('It jams.')
  await submit.click()
  await alerts(page, 'Enter a subject')
  await page.getByLabel('Subject').fill(SUBJECT)
  await page.getByLabel('Attachment').setInputFiles(fileOf(10_000_001))
  await submit.click()
  await alerts(page, 'larger than 10 MB')
  await page.getByLabel('Attachment').setInputFiles({ ...fileOf(0), buffer: Buffer.from('jam') })

  // The ticket arrives, but its response is lost.
  const nonce = await page.locator('[name=nonce]').inputValue()
  const multipart = {
    nonce,
    subject: SUBJECT,
    message: 'It jams.',
    attachment: { ...fileOf(0), buffer: Buffer.from('jam') },
  }
  const post = async () => page.request.post('/tickets', { multipart, headers: { origin: new URL(page.url()).origin } })
  await page.route('**/tickets', async (route) => {
    await Promise.all([post(), post()])
    await route.abort()
  })
  await submit.click()
  await alerts(page, 'may not have arrived')
  await page.getByRole('link', { name: 'review 1', exact: true }).waitFor()
  await page.unroute('**/tickets')
  await submit.dblclick()
  await page.getByRole('heading', { name: SUBJECT }).waitFor()
  await page.getByText('It jams.').waitFor()
  await agent.reload()
  await agent.getByRole('link', { name: 'all 1', exact: true }).waitFor()
  await agent.getByText('99 credits left').waitFor()
  assert.equal((await page.request.post('/tickets', { multipart })).status(), 403)
}

export async function assertRoles({
  owner,
  stranger,
  agent,
}: Record<'owner' | 'stranger' | 'agent', Page>): Promise<void> {
  const ticket = new URL(owner.url()).pathname
  assert.equal(await (await owner.request.get(`${ticket}/attachment`)).text(), 'jam')
  for (const path of [ticket, `${ticket}/attachment`, `/tickets/${'x'.repeat(600)}`])
    assert.equal((await stranger.request.get(path)).status(), 404, path)
  for (const path of ['/', '/?q=secret', '/?list=review']) {
    assert.ok((await (await agent.request.get(path)).text()).includes(SUBJECT), path)
    assert.ok(!(await (await stranger.request.get(path)).text()).includes(SUBJECT), path)
  }

  // The owner sends the agent's form. Had that counted, the agent could no longer reject the draft.
  const markup = await (await agent.request.get(ticket)).text()
  const action = /\$ACTION_ID_\w+/.exec(markup)?.[0] ?? assert.fail(markup)
  const multipart = { [action]: '', ticket: ticket.slice('/tickets/'.length), verdict: 'approved' }
  await owner.request.post(ticket, { multipart, headers: { origin: new URL(owner.url()).origin } })
  await agent.goto(ticket)
  await agent.getByText('live', { exact: true }).waitFor()
  await agent.getByRole('button', { name: 'Reject' }).click()
  await agent.getByText('Rejected draft, not sent').waitFor()
  await owner.getByText('escalated', { exact: true }).waitFor()
  assert.doesNotMatch(await (await owner.request.get(ticket)).text(), /for reporting/)

  assert.equal((await owner.request.get('/live?after=garbage')).status(), 400)
  await owner.goto('/?after=garbage&after=more')
  await owner.getByRole('link', { name: SUBJECT }).waitFor()
  await owner.getByText('live', { exact: true }).waitFor()
  await owner.route('**/sign-out', async (route) => route.fulfill({ status: 429, json: {} }))
  await owner.getByRole('button', { name: 'Log out' }).click()
  await alerts(owner, 'still logged in')
}
