/** Tests that the package has little, and that nothing is missing: only its files are installed, without a registry. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { after, before, test } from 'node:test'
import { buildSync } from 'esbuild'
import { buildOf } from '../../src/cli/lab/build-id.ts'
import { repository } from '../architecture/sources.ts'

const MAX_FILES = 1_100
const MAX_BYTES = 19_500_000
const COMMAND = 'dist/src/cli/main.js'

type Manifest = { readonly exports: object; readonly imports: object; readonly bin: object }
type Packed = { readonly files: readonly { readonly path: string }[]; readonly unpackedSize: number }

const manifest = JSON.parse(readFileSync(join(repository(), 'package.json'), 'utf8')) as Manifest
const application = mkdtempSync(join(tmpdir(), 'skein-contents-'))
const installed = join(application, 'node_modules', 'skein')
let packed: Packed

before(() => {
  const options = { cwd: repository(), encoding: 'utf8', maxBuffer: 2 ** 26 } as const
  ;[packed] = JSON.parse(execFileSync('npm', ['pack', '--dry-run', '--json', '--ignore-scripts'], options)) as [Packed]
  for (const { path } of packed.files) cpSync(join(repository(), path), join(installed, path))
  for (const name of readdirSync(join(repository(), 'node_modules')))
    symlinkSync(join(repository(), 'node_modules', name), join(application, 'node_modules', name))
  writeFileSync(join(application, 'package.json'), '{ "type": "module" }')
})
after(() => rmSync(application, { recursive: true, force: true }))

function node(...words: readonly string[]): string {
  const { status, stdout, stderr } = spawnSync(process.execPath, words, { cwd: application, encoding: 'utf8' })
  assert.equal(status, 0, stdout + stderr)
  return stdout
}

test('the package has at most 1,100 files and 19.5 MB', () => {
  assert.ok(packed.files.length <= MAX_FILES, `${packed.files.length} files`)
  assert.ok(packed.unpackedSize <= MAX_BYTES, `${packed.unpackedSize} bytes`)
})

test('it has every file that its manifest names', () => {
  const named =
    JSON.stringify([manifest.exports, manifest.imports, manifest.bin]).match(/dist\/[^"]+/g) ?? assert.fail()
  assert.deepEqual(
    named.filter((path) => !existsSync(join(installed, path))),
    [],
  )
})

test('it has every script that a bundle starts', () => {
  const lib = join(installed, 'dist', 'lib')
  const text = readdirSync(lib)
    .map((name) => readFileSync(join(lib, name), 'utf8'))
    .join('')
    // esbuild breaks long lines anywhere, even in a string.
    .replaceAll(/\\?\n/g, '')
  // The base is the bundle, unless `scripts/bundle.mjs` has kept the URL of the module.
  const located = text.matchAll(/new ?URL\("([^"]+\.js)",(?:new ?URL\("([^"]+)")?/g)
  const scripts = Array.from(located, ([, path = '', base = 'bundle.js']) => resolve(lib, dirname(base), path))
  assert.ok(scripts.includes(join(lib, 'tree-watchdog.js')), scripts.join('\n'))
  assert.deepEqual(
    scripts.filter((script) => !existsSync(script)),
    // Only a checkout prefers this one to the bundle.
    [join(installed, 'dist/src/cli/lab/lab-worker.js')],
  )
})

test('its types are complete', () => {
  const names = Object.keys(manifest.exports).filter((name) => !name.endsWith('.json'))
  const imports = names.map((name, i) => `export * as entry${i} from '${join('skein', name)}'`)
  writeFileSync(join(application, 'types.ts'), imports.join('\n'))
  const tsc = [join(repository(), 'node_modules/typescript/bin/tsc'), '--ignoreConfig', '--strict', '--noEmit']
  // Without --skipLibCheck, which would take a missing declaration for `any`.
  const settings = ['--module', 'nodenext', '--lib', 'es2023,esnext.disposable', '--types', 'node', 'types.ts']
  // The checkout lacks this peer. `compatibility/better-auth` compiles against the real one.
  const peer = `declare module 'better-auth' { export type BetterAuthOptions = object }
    declare module 'better-auth/adapters' { export type DBAdapter = object }`
  writeFileSync(join(application, 'peer.d.ts'), peer)
  node(...tsc, ...settings, 'peer.d.ts', join(installed, 'dist/src/edge-web.d.ts'))
})

test('a page can be bundled from it', () => {
  const contents = "export { openEdge } from 'skein/edge'\nexport { verifyProof } from 'skein/proof'"
  const stdin = { contents, resolveDir: application }
  assert.deepEqual(buildSync({ stdin, bundle: true, write: false, platform: 'browser' }).warnings, [])
})

test('its command simulates and shows a run, which a checkout replays with the same trace', () => {
  const own = join(installed, COMMAND)
  const checkouts = join(repository(), COMMAND)
  node(own, 'lab', 'run', '--scenario', 'lock', '--seeds', '1', '--keep', '--out', 'runs')
  const name = readdirSync(join(application, 'runs')).find((file) => file.endsWith('.json')) ?? assert.fail()
  const run = join(application, 'runs', name)
  assert.ok(readFileSync(run, 'utf8').includes(buildOf()))
  for (const command of [own, checkouts]) assert.match(node(command, 'lab', 'show', run, '--json'), /"sameTrace":true/)
})
