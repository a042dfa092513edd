/** `skein/better-auth` with the real package, which is installed from npm beside the packed Skein. */
import assert from 'node:assert/strict'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { freePorts } from '../../../src/platform/world/node/index.ts'
import { repository } from '../../architecture/sources.ts'
import { emptyDirectory, install, runNode } from '../../docs/frameworks-stage.testkit.ts'
import { writeFiles } from '../../docs/recipes.testkit.ts'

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

test('the guide’s code has better-auth’s types, and runs', async (t) => {
  const guide = readFileSync(join(repository(), 'docs/guides/log-in.md'), 'utf8')
  const snippets = Array.from(guide.matchAll(/^`{3}ts\n([^]*?)^`{3}$/gm), ([, code]) => code).join('\n')
  const [port] = await freePorts(1)
  const program = snippets
    .replace('127.0.0.1:7711', `127.0.0.1:${port}`)
    .replace("'data'", JSON.stringify(emptyDirectory()))
  writeFiles(project(), { 'guide.mts': `${program}\nawait skein.stop()` })
  const options = ['--strict', '--ignoreConfig', '--skipLibCheck', '--module', 'nodenext', '--target', 'es2022']
  await run(t, join(repository(), 'node_modules/typescript/bin/tsc'), ...options, 'guide.mts')
  assert.match(await run(t, 'guide.mjs'), /^ann@example\.com$/m)
})
