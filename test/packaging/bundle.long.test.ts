/** Tests applications bundled into one file, without the package's other files beside them. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { buildSync } from 'esbuild'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { repository } from '../architecture/sources.ts'

/** The application's arguments are the address and `Skein.start` options as JSON. */
const APPLICATION = `
import { Skein } from 'skein'
const [address, options] = process.argv.slice(2)
const server = {
  name: 'S1', dataDirectory: 'data', listen: address, cluster: [{ name: 'S1', address }],
  clusterKey: new Uint8Array(32).fill(1), engine: 'memory',
}
async function main() {
  const client = Skein.connect({ endpoints: [address] })
  console.log(await client.get('key').catch((error) => error.code))
  client.close()
  const { fetchesConsole, ...given } = JSON.parse(options)
  const running = await Skein.start({ ...server, ...given })
  if (fetchesConsole) console.log(await (await fetch('http://' + address + '/console/')).text())
  const saving = running.client.put('key', 'value')
  await saving.then(({ revision }) => console.log(revision)).finally(running.stop)
}
main().catch((error) => console.log(error.code, '|', error.message, '|', error.hint))
`

for (const [part, name] of [
  ['skein/edge', 'openEdge'],
  ['skein/proof', 'verifyProof'],
] as const)
  test(`a page gets nothing of Node.js with ${part}, neither by import nor by require`, () => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-bundle-'))
    try {
      mkdirSync(join(directory, 'node_modules'))
      symlinkSync(repository(), join(directory, 'node_modules', 'skein'))
      for (const contents of [
        `import { ${name} } from '${part}'\nglobalThis.found = ${name}`,
        `globalThis.found = require('${part}').${name}`,
      ]) {
        const { outputFiles } = buildSync({
          stdin: { contents, resolveDir: directory },
          bundle: true,
          write: false,
          platform: 'browser',
          logLevel: 'error',
        })
        const page: { found?: unknown } = {}
        runInNewContext(outputFiles[0]?.text ?? '', { TextEncoder, TextDecoder, globalThis: page })
        assert.equal(typeof page.found, 'function')
      }
    } finally {
      rmSync(directory, { recursive: true, force: true })
    }
  })

for (const [format, file] of [
  ['cjs', 'application.cjs'],
  // The layout of Skein's own package.
  ['esm', 'dist/lib/index.mjs'],
] as const)
  describe(`an application bundled as ${format}`, () => {
    let directory: string
    const run = async (options: object): Promise<readonly string[]> => {
      const [port] = await freePorts(1)
      const words = [file, `127.0.0.1:${port}`, JSON.stringify(options)]
      const said = execFileSync(process.execPath, words, { cwd: directory, encoding: 'utf8' })
      return said.trimEnd().split('\n')
    }
    before(() => {
      directory = mkdtempSync(join(tmpdir(), 'skein-bundle-'))
      buildSync({
        stdin: { contents: APPLICATION, resolveDir: repository() },
        outfile: join(directory, file),
        bundle: true,
        platform: 'node',
        format,
        logLevel: 'error',
        alias: { skein: join(repository(), 'dist', 'lib', 'index.js') },
      })
    })
    after(() => rmSync(directory, { recursive: true, force: true }))

    test('connects, and has a server in its own thread', async () => {
      assert.deepEqual(await run({}), ['unreachable', '2'])
    })

    test('says why it has no console, and does not serve the application’s files', async () => {
      mkdirSync(join(directory, 'dist', 'console'), { recursive: true })
      writeFileSync(join(directory, 'dist', 'console', 'index.html'), 'private')
      writeFileSync(join(directory, 'package.json'), '{ "name": "application" }')
      assert.match((await run({ fetchesConsole: true }))[1] ?? '', /no console.*bundled/)
    })

    test('gets a hint if it requires a server thread', async () => {
      const [, told = ''] = await run({ thread: true })
      assert.match(
        told,
        /^invalid-request \| cannot start the server in a worker thread: .* \| .*leave it out of the bundle/,
      )
    })

    test('gets a hint about lmdb’s native addon', async () => {
      const [, told = ''] = await run({ engine: 'lmdb' })
      assert.match(told, /^not-found \| the package lmdb cannot be loaded: .* \| .*leave it out of a bundle/)
    })
  })
