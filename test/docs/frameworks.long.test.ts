/**
 * Runs each client recipe of docs/guides/frameworks.md as an application of its own. It must count visits in the cluster,
 * and exit on SIGTERM. The Express recipe must also limit each caller.
 */
import assert from 'node:assert/strict'
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, test, type TestContext } from 'node:test'
import { build } from 'esbuild'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { startCluster } from '../support/cluster.testkit.ts'
import { repository } from '../architecture/sources.ts'
import { assertTypes, recipeOf } from './recipes.testkit.ts'

const LIMIT = 100
/** Answers requests with the route, as Next.js does. */
const NEXT = `
import { createServer } from 'node:http'
import { client } from './lib/skein'
import { GET } from './app/visits/route'
const server = createServer(async (_request, response) => response.end(await (await GET()).text()))
server.listen(Number(process.env.PORT), process.env.HOST)
process.once('SIGTERM', () => server.close(() => client.close()))
`

const root = repository()
let directory = ''
let files: string[] = []

before(async () => {
  // The directory is inside the package, because only there its name and its dependencies are known.
  directory = mkdtempSync(join(root, 'dist', 'recipes-'))
  const recipes = Object.entries({ ...recipeOf('Clients of a separate cluster'), 'next.ts': NEXT })
  for (const [name, code] of recipes) {
    mkdirSync(dirname(join(directory, name)), { recursive: true })
    writeFileSync(join(directory, name), code)
  }
  // Next.js itself is too large to be installed for this. `connection` only keeps it from answering while it builds.
  const next = join(directory, 'node_modules/next')
  mkdirSync(next, { recursive: true })
  const found = { types: './server.d.ts', default: './server.js' }
  writeFileSync(join(next, 'package.json'), JSON.stringify({ type: 'module', exports: { './server': found } }))
  writeFileSync(join(next, 'server.js'), 'export const connection = async () => {}')
  writeFileSync(join(next, 'server.d.ts'), 'export declare function connection(): Promise<void>')
  files = recipes.map(([name]) => name)
  await build({
    entryPoints: files.map((name) => join(directory, name)),
    outbase: directory,
    outdir: directory,
    bundle: true,
    packages: 'external',
    format: 'esm',
    platform: 'node',
    target: 'es2022',
    logLevel: 'error',
    tsconfigRaw: {},
  })
})
after(() => rmSync(directory, { recursive: true, force: true }))

test('the recipes are correct for the type checker', async () => {
  await assertTypes(files.filter((name) => name !== 'next.ts').map((name) => join(directory, name)))
})

type Started = { readonly child: ChildProcess; readonly visit: (headers?: Record<string, string>) => Promise<Response> }

/** Starts a recipe with a cluster of its own, and makes the first visit. */
async function start(t: TestContext, name: string, variables: Record<string, string> = {}): Promise<Started> {
  const cluster = await startCluster(1)
  const [port] = await freePorts(1)
  const addresses = { HOST: '127.0.0.1', PORT: String(port), SKEIN_ENDPOINTS: cluster.endpoints.join() }
  const child = spawn(process.execPath, [join(directory, `${name}.js`)], {
    env: { ...process.env, ...addresses, ...variables },
    stdio: ['ignore', 'inherit', 'inherit'],
  })
  t.after(async () => {
    child.kill('SIGKILL')
    await cluster.close()
  })
  const visit: Started['visit'] = async (headers = {}) => fetch(`http://127.0.0.1:${port}/visits`, { headers })
  const first = await answered(visit, () => child.exitCode !== null)
  assert.deepEqual(await first.json(), { visits: 1 })
  return { child, visit }
}

for (const name of ['express', 'next'])
  test(`${name}: counts visits, and exits on SIGTERM`, async (t) => {
    const { child, visit } = await start(t, name)
    assert.deepEqual(await (await visit()).json(), { visits: 2 })
    const exited = once(child, 'exit')
    child.kill('SIGTERM')
    assert.deepEqual(await exited, [0, null])
  })

test('express: refuses a caller that exceeds the limit', async (t) => {
  const { visit } = await start(t, 'express')
  const responses = await Promise.all(Array.from({ length: LIMIT + 10 }, async () => visit()))
  const refused = responses.filter(({ status }) => status === 429).length
  // At a window boundary the rate limiter estimates, and admits a few more.
  assert.ok(refused > 0 && refused <= 11, `${refused} refused`)
})

test('express: behind a proxy each visitor is a caller, whatever it writes into the header', async (t) => {
  const { visit } = await start(t, 'express', { PROXIES: 'loopback' })
  let forged = 0
  const visitAs = async (visitor: string): Promise<Response> =>
    visit({ 'x-forwarded-for': `198.51.100.${forged++ % 250}, ${visitor}` })
  const responses = await Promise.all(Array.from({ length: LIMIT + 10 }, async () => visitAs('2001:db8:1:1::2')))
  assert.ok(responses.some(({ status }) => status === 429))
  assert.equal((await visitAs('2001:db8:1:1::3')).status, 429, 'an IPv6 network is one caller')
  assert.equal((await visitAs('2001:db8:1:2::1')).status, 200)
  assert.equal((await visitAs('192.0.2.1')).status, 200)
})

/** Returns the first answer of a server that is starting. */
async function answered(ask: () => Promise<Response>, hasEnded: () => boolean): Promise<Response> {
  for (;;) {
    try {
      return await ask()
    } catch (error) {
      if (hasEnded()) throw error
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
  }
}
