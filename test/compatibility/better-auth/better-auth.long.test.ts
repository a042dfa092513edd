/** `skein/better-auth` with the real package, which is installed from npm beside the packed Skein. */
import assert from 'node:assert/strict'
import { appendFileSync, cpSync, readFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { freePorts } from '../../../src/platform/world/node/index.ts'
import { repository } from '../../architecture/sources.ts'
import { emptyDirectory, install, runNode } from '../../docs/frameworks-stage.testkit.ts'
import { writeFiles } from '../../docs/recipes.testkit.ts'
import { manual } from '../../docs/pages.testkit.ts'

const PACKAGES = { '@better-auth/test-utils': '1.7.25', 'better-auth': '1.7.30', vitest: '4.1.12' }

let installed: string | undefined
const project = (): string => (installed ??= install('skein-better-auth', { dependencies: PACKAGES }))

async function run(t: TestContext, ...args: string[]): Promise<string> {
  const [port] = await freePorts(1)
  const variables = { DATA_DIRECTORY: emptyDirectory(), STORE_ADDRESS: `127.0.0.1:${port}`, NO_COLOR: '1' }
  const command = runNode(t, project(), args, variables)
  assert.equal(await command.exited, 0, command.output)
  return command.output
}

async function runSpec(t: TestContext, name: string): Promise<string> {
  cpSync(join(repository(), 'test/compatibility/better-auth', name), join(project(), name))
  return run(t, 'node_modules/vitest/vitest.mjs', 'run', '--testTimeout=60000', '--hookTimeout=60000', name)
}

test('better-auth’s published adapter tests pass', async (t) => {
  assert.match(await runSpec(t, 'published.spec.mjs'), /Tests +468 passed/)
})

test('no ordinary flow of better-auth scans a table', async (t) => {
  assert.match(await runSpec(t, 'flows.spec.mjs'), /Tests +\d+ passed/)
})

const lacksSqlite = !isBuiltin('node:sqlite') && 'node:sqlite needs Node.js 22'

test('concurrent flows end as they do on SQLite', { skip: lacksSqlite }, async (t) => {
  assert.match(await runSpec(t, 'sqlite.spec.mjs'), /Tests +6 passed/)
})

/** Follows the guide's server, and calls it as a browser would. */
const visit = (origin: string): string => `
  const credentials = { email: 'ann@example.com', password: 'correct horse' }
  const headers = { 'content-type': 'application/json', origin: '${origin}' }
  const signedIn = await fetch('${origin}/api/auth/sign-in/email', { method: 'POST', headers, body: JSON.stringify(credentials) })
  const cookie = signedIn.headers.getSetCookie().map((line) => line.split(';')[0]).join('; ')
  console.log((await fetch('${origin}/')).status, await (await fetch('${origin}/', { headers: { cookie } })).text())
  await skein.stop()`

test('the guide’s code has better-auth’s types, and serves a session', async (t) => {
  const guide = readFileSync(join(manual(), 'docs/guides/log-in.md'), 'utf8')
  const snippets = Array.from(guide.matchAll(/^`{3}ts\n([^]*?)^`{3}$/gm), ([, code]) => code).join('\n')
  const [, server = ''] = /^`{3}js\n([^]*?)^`{3}$/m.exec(guide) ?? []
  const [port, httpPort] = await freePorts(2)
  const program = snippets
    .replace('127.0.0.1:3000', `127.0.0.1:${httpPort}`)
    .replace('127.0.0.1:7711', `127.0.0.1:${port}`)
    .replace("'data'", JSON.stringify(emptyDirectory()))
  writeFiles(project(), { 'guide.mts': program })
  const options = ['--strict', '--ignoreConfig', '--skipLibCheck', '--module', 'nodenext', '--target', 'es2022']
  await run(t, join(repository(), 'node_modules/typescript/bin/tsc'), ...options, 'guide.mts')
  appendFileSync(
    join(project(), 'guide.mjs'),
    server.replace('3000', `${httpPort}`) + visit(`http://127.0.0.1:${httpPort}`),
  )
  assert.match(await run(t, 'guide.mjs'), /^ann@example\.com\n401 Hello, Ann$/m)
})
