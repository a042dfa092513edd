/**
 * Runs each client recipe of docs/guides/frameworks.md as an application of its own. It must count visits in the cluster,
 * refuse a caller that asks too often, and end by itself when it is told to.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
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
import { allows } from './lib/limit'
const server = createServer(async ({ headers }, response) => {
  if (!(await allows(new Request('http://localhost/', { headers })))) return response.writeHead(429).end()
  response.end(await (await GET()).text())
})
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
    tsconfigRaw: { compilerOptions: { experimentalDecorators: true } },
  })
})
after(() => rmSync(directory, { recursive: true, force: true }))

test('the recipes are correct for the type checker', async () => {
  await assertTypes(files.filter((name) => name !== 'next.ts').map((name) => join(directory, name)))
})

for (const name of ['express', 'fastify', 'hono', 'nest', 'next'])
  test(`${name}: counts visits, refuses who asks too often, and ends in order`, async () => {
    const cluster = await startCluster(1)
    const [port] = await freePorts(1)
    const environment = {
      ...process.env,
      HOST: '127.0.0.1',
      PORT: String(port),
      SKEIN_ENDPOINTS: cluster.endpoints.join(),
    }
    const child = spawn(process.execPath, [join(directory, `${name}.js`)], {
      env: environment,
      stdio: ['ignore', 'inherit', 'inherit'],
    })
    try {
      const ask = async (): Promise<Response> => fetch(`http://127.0.0.1:${port}/visits`)
      const first = await answered(ask, () => child.exitCode !== null)
      assert.deepEqual(await first.json(), { visits: 1 })
      assert.deepEqual(await (await ask()).json(), { visits: 2 })
      const answers = await Promise.all(Array.from({ length: LIMIT + 10 }, ask))
      const refused = answers.filter(({ status }) => status === 429).length
      // At a window boundary the rate limiter estimates, and admits a few more.
      assert.ok(refused > 0 && refused <= 12, `${refused} refused`)
      const ended = once(child, 'exit')
      child.kill('SIGTERM')
      const [code, signal] = await ended
      // NestJS lets the signal end the process, after its hooks.
      assert.ok(code === 0 || signal === 'SIGTERM', `${code} ${signal}`)
    } finally {
      child.kill('SIGKILL')
      await cluster.close()
    }
  })

for (const name of ['express', 'fastify', 'hono', 'nest', 'next'])
  test(`${name}: behind a proxy each visitor is a caller, whatever he writes into the header himself`, async () => {
    const cluster = await startCluster(1)
    const [port] = await freePorts(1)
    const environment = {
      ...process.env,
      HOST: '127.0.0.1',
      PORT: String(port),
      SKEIN_ENDPOINTS: cluster.endpoints.join(),
    }
    const child = spawn(process.execPath, [join(directory, `${name}.js`)], {
      env: { ...environment, PROXIES: 'loopback' },
      stdio: ['ignore', 'inherit', 'inherit'],
    })
    try {
      let forged = 0
      const ask = async (visitor: string): Promise<Response> =>
        fetch(`http://127.0.0.1:${port}/visits`, {
          headers: { 'x-forwarded-for': `198.51.100.${forged++ % 250}, ${visitor}` },
        })
      await answered(
        async () => ask('2001:db8:1:1::1'),
        () => child.exitCode !== null,
      )
      const answers = await Promise.all(Array.from({ length: LIMIT + 10 }, async () => ask('2001:db8:1:1::2')))
      assert.ok(answers.some(({ status }) => status === 429))
      assert.equal((await ask('2001:db8:1:1::3')).status, 429, 'an IPv6 network is one caller')
      assert.equal((await ask('2001:db8:1:2::1')).status, 200)
      assert.equal((await ask('192.0.2.1')).status, 200)
    } finally {
      child.kill('SIGKILL')
      await cluster.close()
    }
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
