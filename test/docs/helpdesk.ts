/** Part of `npm run test:frameworks`: takes `examples/helpdesk` through its life, in Chromium. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, existsSync, readdirSync, readFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { basename, join } from 'node:path'
import { pipeline } from 'node:stream'
import { test, type TestContext } from 'node:test'
import type { BrowserContext, Page } from 'playwright-core'
import { variablesOf, startSource } from '../../src/cli/backup/targets.testkit.ts'
import { freePortRange } from '../../src/cli/cli.testkit.ts'
import { Skein } from '../../src/index.ts'
import { repository } from '../architecture/sources.ts'
import { accessibilityProblems, openBrowser, openTab } from '../browser/browser.testkit.ts'
import { assertConsole, copyAway, emptyDirectory, install, remove, runNode } from './frameworks-stage.testkit.ts'
import { assertPrefix, Customers, PASSWORD } from './helpdesk-customers.testkit.ts'
import { assertFormSurvives, assertRoles } from './helpdesk-mishaps.testkit.ts'
import { isListening, writeFiles, type Application, type Files } from './recipes.testkit.ts'
import { manual } from './pages.testkit.ts'

const SOURCE = join(manual(), 'examples/helpdesk')
const INSTALLED = new Set(['node_modules', 'package.json', 'package-lock.json'])
const NEXT = 'node_modules/next/dist/bin/next'
const STANDALONE = '.next/standalone'
const ATTACHMENT = { name: 'screen shot.bin', mimeType: 'text/html', buffer: randomBytes(2_000_000) }
const AGENT = 'agent@example.com'
let installed: string | undefined
let lastImage: string | undefined

async function setUp(t: TestContext) {
  const project = (installed ??= install(
    'skein-helpdesk',
    JSON.parse(readFileSync(join(SOURCE, 'package.json'), 'utf8')),
  ))
  for (const name of readdirSync(project)) if (!INSTALLED.has(name)) remove(join(project, name))
  const filter = (path: string): boolean => ![...INSTALLED, '.next', 'data'].includes(basename(path))
  cpSync(SOURCE, project, { recursive: true, filter })
  const port = await freePortRange(5)
  const storePort = port + 4
  const store = { STORE_ADDRESS: `127.0.0.1:${storePort}`, SKEIN_ENDPOINTS: `127.0.0.1:${storePort}` }
  const browser = await openBrowser(['--disable-background-networking'])
  t.after(async () => browser.close())
  const baseURL = `http://127.0.0.1:${port}`
  const auth = { BETTER_AUTH_SECRET: randomBytes(32).toString('hex'), BETTER_AUTH_URL: baseURL }
  const run = (args: string[], variables: Files = {}, cwd = project) =>
    runNode(t, cwd, args, { ...store, ...auth, ...variables })
  /** One session, which must last through deploys and a restore. */
  let storageState: StorageState | undefined
  const complete = async (...args: string[]): Promise<void> => {
    const command = run(args)
    assert.equal(await command.exited, 0, command.output)
    assert.doesNotMatch(command.output, /warning/i)
  }
  return {
    project,
    port,
    storePort,
    run,
    complete,
    build: async (): Promise<string> => {
      const standalone = join(project, STANDALONE)
      await complete(NEXT, 'build')
      cpSync(join(project, '.next/static'), join(standalone, '.next/static'), { recursive: true })
      assert.ok(!existsSync(join(standalone, 'data')), 'the build contains the store')
      return (lastImage = copyAway(standalone))
    },
    visit: async (path = '/') => {
      if (storageState === undefined) {
        storageState = await signUp((await openTab(browser, { baseURL })).page, AGENT)
        await complete('agent.ts', AGENT)
      }
      const { page } = await openTab(browser, { baseURL, storageState })
      await page.goto(path)
      await page.getByText('live', { exact: true }).waitFor()
      return page
    },
    visitAsCustomer: async (email: string) => {
      const state = await signUp((await openTab(browser, { baseURL })).page, email)
      const { page } = await openTab(browser, { baseURL, storageState: state })
      await page.goto('/')
      await page.getByText('live', { exact: true }).waitFor()
      return page
    },
    edit: () => {
      const file = 'lib/assistant.ts'
      writeFiles(project, { [file]: readFileSync(join(project, file), 'utf8').replace('Thank you', 'Many thanks') })
    },
  }
}

type StorageState = Awaited<ReturnType<BrowserContext['storageState']>>

async function signUp(page: Page, email: string): Promise<StorageState> {
  for (const path of ['/live', '/tickets/1', '/tickets/1/live', '/tickets/1/attachment', '/']) {
    await page.goto(path, { waitUntil: 'networkidle' })
    assert.equal(new URL(page.url()).pathname, '/log-in', path)
  }
  assert.deepEqual(await accessibilityProblems(page), [])
  const enter = async (button: string): Promise<void> => {
    await page.getByLabel('Email').fill(email)
    await page.getByLabel('Password').fill(PASSWORD)
    await page.getByRole('button', { name: button }).click()
  }
  await enter('Sign up')
  await page.getByText('live', { exact: true }).waitFor()
  await page.getByRole('button', { name: 'Log out' }).click()
  await page.waitForURL('/log-in', { waitUntil: 'networkidle' })
  await enter('Log in')
  await page.getByRole('heading', { name: 'Tickets' }).waitFor()
  const state = await page.context().storageState()
  await page.close()
  return state
}

async function submit(page: Page, subject: string): Promise<void> {
  await page.getByRole('link', { name: 'Help desk' }).click()
  await page.getByLabel('Subject').fill(subject)
  await page.getByLabel('hardware').check()
  await page.getByLabel('Attachment').setInputFiles(ATTACHMENT)
  await page.getByRole('button', { name: 'Submit' }).click()
}

async function assertTicket(page: Page, reply: string): Promise<void> {
  await page.getByText(reply).waitFor()
  const href = await page.getByRole('link', { name: ATTACHMENT.name }).getAttribute('href')
  const response = await page.request.get(href ?? '')
  assert.ok(ATTACHMENT.buffer.equals(await response.body()))
}

const listed = async (page: Page, subject: string, status: string): Promise<void> =>
  page.getByRole('listitem').filter({ hasText: subject }).getByText(status, { exact: true }).waitFor()

async function counted(page: Page, counts: Readonly<Record<string, number>>): Promise<void> {
  for (const [list, count] of Object.entries(counts))
    await page.getByRole('link', { name: `${list} ${count}`, exact: true }).waitFor()
}

const untilReady = async (app: Application, port: number): Promise<void> =>
  app.until('it is ready', async () => (await isListening(port)) && (await fetch(`http://127.0.0.1:${port}/ready`)).ok)

const withoutFlakes = ({ output }: Application): string => output.replace(/.*the assistant is overloaded.*/g, '')

async function assertStops(app: Application): Promise<void> {
  app.child.kill('SIGTERM')
  assert.equal(await app.exits(), 143)
  assert.doesNotMatch(withoutFlakes(app), /Warning:|Error/)
}

test('the help desk in development: a dynamic route, a seed script and an edit', async (t) => {
  const { port, run, complete, visit, edit } = await setUp(t)
  const app = run([NEXT, 'dev', '--hostname', '127.0.0.1', '--port', String(port)])
  await untilReady(app, port)
  const [list, page] = [await visit(), await visit()]
  await submit(page, '<b>Printer</b>')
  await assertTicket(page, 'Thank you for reporting “<b>Printer</b>”')
  await complete('seed.ts')
  await listed(list, 'The export stops', 'review')
  await counted(list, { all: 3, new: 0, review: 3, '#billing': 1, '#hardware': 1 })
  await list.getByRole('searchbox').fill('EXPORT sto')
  await list.getByRole('searchbox').press('Enter')
  await list.waitForURL(/q=EXPORT/)
  await list.getByRole('listitem').first().getByText('The export stops').waitFor()
  await list.getByText('live', { exact: true }).waitFor()
  await list.getByRole('link', { name: '#hardware' }).click()
  await list.getByText('The export stops').waitFor({ state: 'detached' })
  edit()
  const edited = await visit()
  await submit(edited, 'Scanner')
  await assertTicket(edited, 'Many thanks for reporting “Scanner”')
  await listed(list, 'Scanner', 'review')
  assert.doesNotMatch(withoutFlakes(app), /SkeinWarning|SkeinError/)
})

test('the help desk in production: copied builds, an overlapping deploy, a backup and a restore', async (t) => {
  const { project, port, storePort, run, complete, build, visit, edit } = await setUp(t)
  const standalone = join(project, STANDALONE)
  let target = 0
  const balancer = createServer((socket) => pipeline(socket, connect(target, '127.0.0.1'), socket, () => undefined))
  await once(balancer.listen(port, '127.0.0.1'), 'listening')
  t.after(() => void balancer.close())
  const launch = (image: string, at: number, variables: Files = {}): Application =>
    run(['server.js'], { PORT: String(at), DATA_DIRECTORY: join(project, 'data'), ...variables }, image)

  const old = launch(await build(), (target = port + 1))
  await untilReady(old, target)
  await assertConsole(storePort)
  const misplaced = launch(standalone, port + 2, { DATA_DIRECTORY: 'data' })
  await misplaced.prints('which the next build deletes')
  await misplaced.kill()
  const [list, page] = [await visit(), await visit()]
  await submit(page, 'Printer jams on page two')
  await assertTicket(page, 'Thank you for reporting “Printer jams on page two”')
  const firstTicket = new URL(page.url()).pathname

  edit()
  const image = await build()
  const next = launch(image, port + 2)
  await untilReady(next, port + 2)
  // Each version has one worker, so each gets one of the two jobs.
  const seeded = complete('seed.ts')
  await old.prints('drafting a reply to "The')
  target = port + 2
  await Promise.all([assertStops(old), seeded])
  for (const subject of ['The invoice', 'The export']) await listed(list, subject, 'review')
  assert.equal(`${old.output}${next.output}`.match(/drafting a reply to "The/g)?.length, 2, 'a job was interrupted')
  const deployed = await visit()
  await submit(deployed, 'Scanner is not found')
  await assertTicket(deployed, 'Many thanks for reporting “Scanner is not found”')
  await listed(list, 'Scanner', 'review')
  for (const shown of [list, deployed]) assert.deepEqual(await accessibilityProblems(shown), [])

  await complete('node_modules/.bin/skein', 'backup', 'create', 'backup')
  await assertStops(next)
  const restored = launch(image, (target = port + 3), {
    DATA_DIRECTORY: emptyDirectory(),
    AWAIT_RESTORE: 'true',
    CLUSTER_TOKEN: 'second',
    REVIEW_SECONDS: '2',
  })
  await restored.until('its store listens', async () => isListening(storePort))
  await complete('node_modules/.bin/skein', 'restore', 'backup', '--whole-cluster')
  await complete('node_modules/.bin/skein', 'queue', 'resume', '--restored')
  await untilReady(restored, target)
  const again = await visit(firstTicket)
  await assertTicket(again, 'Thank you for reporting “Printer jams on page two”')
  // This run has waited through the deploy and the restore.
  await again.getByRole('button', { name: 'Approve' }).click()
  await listed(list, 'Printer', 'answered')
  await submit(again, 'Keyboard repeats every letter')
  await assertTicket(again, 'Many thanks for reporting “Keyboard repeats every letter”')
  await listed(list, 'Keyboard', 'escalated')
  await list.getByText('95 credits left').waitFor()
  await counted(list, { all: 5, new: 0, review: 3, answered: 1, escalated: 1, '#bug': 1, '#hardware': 3 })
  const pictures = process.env['SKEIN_PICTURES']
  await list.setViewportSize({ width: 1_080, height: 510 })
  if (pictures) await list.screenshot({ path: join(pictures, 'helpdesk.png') })
})

test('the help desk for customers: own tickets only, and a form that survives mishaps', async (t) => {
  const { project, port, run, build, visit, visitAsCustomer } = await setUp(t)
  const variables = { PORT: String(port), DATA_DIRECTORY: join(project, 'data'), DRAFT_SECONDS: '0' }
  const app = run(['server.js'], variables, lastImage ?? (await build()))
  await untilReady(app, port)
  const [agent, ann] = [await visit(), await visitAsCustomer('ann@example.com')]
  await assertFormSurvives(ann, agent)
  await assertRoles({ owner: ann, stranger: await visitAsCustomer('bob@example.com'), agent })
  await assertStops(app)
})

/** Requests fail after a handover, and a slow restore warns that `start` still waits. */
async function assertEnds(app: Application): Promise<void> {
  app.child.kill('SIGTERM')
  assert.equal(await app.exits(), 143)
  assert.doesNotMatch(app.output, /unhandled|waits no longer|\[backup-/i)
}

test('the help desk without a volume: overlapping deploys lose nothing, and a kill leaves a prefix', async (t) => {
  const { project, run, build } = await setUp(t)
  const image = lastImage ?? (await build())
  const provider = await startSource(t)
  const backup = { BACKUP_TO: 's3://photos/helpdesk', BACKUP_KEY: randomBytes(32).toString('hex') }
  const variables = {
    ...variablesOf(provider.address, provider.key),
    ...backup,
    // The previous release's help desk takes the name of its platform.
    ...(manual() === repository() ? { DEPLOYMENT: 'production' } : { FLY_APP_NAME: 'production' }),
    DRAFT_SECONDS: '0',
  }
  const init = run(['node_modules/.bin/skein', 'backup', 'init', backup.BACKUP_TO], variables, project)
  assert.equal(await init.exited, 0, init.output)
  const deploy = async () => {
    const [port, directory] = [await freePortRange(2), emptyDirectory()]
    const address = `127.0.0.1:${port + 1}`
    const own = {
      PORT: String(port),
      STORE_ADDRESS: address,
      DATA_DIRECTORY: directory,
      BETTER_AUTH_URL: `http://127.0.0.1:${port}`,
    }
    const app = run(['server.js'], { ...variables, ...own }, image)
    const client = Skein.connect({ endpoints: [address], timeoutMs: 60_000 })
    t.after(() => client.close())
    await untilReady(app, port)
    return { app, port, directory, client }
  }

  let live = await deploy()
  const customers = await Customers.start(t, live.client, live.port)
  for (let deploys = 0; deploys < 2; deploys++) {
    await customers.submitMore(live.app)
    const old = live
    live = await deploy()
    customers.port = live.port
    assert.equal((await fetch(`http://127.0.0.1:${old.port}/ready`)).status, 503)
    old.app.child.kill('SIGTERM')
    await assertEnds(old.app)
    remove(old.directory)
  }
  await customers.submitMore(live.app)
  const archived = [...customers.acknowledged]
  await live.client.maintenance.archived()
  await customers.submitMore(live.app)
  await live.app.kill()
  remove(live.directory)
  await customers.stop()

  live = await deploy()
  const lost = await assertPrefix(live, customers, archived)
  t.diagnostic(`the kill lost ${lost} of ${customers.acknowledged.length} tickets`)
  await assertEnds(live.app)
})
