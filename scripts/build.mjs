// Builds the project if anything has changed, or always with `--force`. It first removes outputs whose source is gone,
// so that deleted tests stop running.
//
// npm runs it as `prepack` (`--install`) and `prepare` (`--for-npm`); otherwise a package from a fresh clone or a Git
// URL would contain no code.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beAlone } from './alone.mjs'
import { bundle, COMPACT } from './bundle.mjs'
import { ALL_DECLARATIONS, shipDeclarations } from './declarations.mjs'
import { declareTracedFiles } from './traced-files.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))
const dist = join(root, 'dist')
const stamp = join(dist, '.built')
/** The CommonJS bundle looks for the worker thread's entry point beside itself. */
const THREAD_SHIM = join('src', 'server-thread.js')
const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc')

/** An application with its own packages and build. */
const HELP_DESK = 'helpdesk'

/** Folders count too: their mtime changes when a file is added or removed. */
function isNewer(path, than) {
  if (path === join(root, 'examples', HELP_DESK)) return false
  const stats = statSync(path)
  if (stats.mtimeMs >= than) return true
  return stats.isDirectory() && readdirSync(path).some((name) => isNewer(join(path, name), than))
}

function isFresh() {
  if (!existsSync(stamp) || process.argv.includes('--force')) return false
  const built = statSync(stamp).mtimeMs
  const inputs = [
    'src',
    'web',
    'test',
    'bench',
    'examples',
    'scripts',
    'package.json',
    'tsconfig.json',
    'node_modules/.package-lock.json',
  ]
  return !inputs.map((name) => join(root, name)).some((path) => existsSync(path) && isNewer(path, built))
}

/** Whether every source file has been compiled. */
function isWhole() {
  return ['src', 'test', 'bench', 'examples'].every((folder) =>
    readdirSync(join(root, folder), { recursive: folder !== 'examples', encoding: 'utf8' })
      .filter((file) => /(?<!\.d)\.ts$/.test(file))
      .every(
        (file) =>
          existsSync(join(dist, folder, file.replace(/ts$/, 'js'))) &&
          existsSync(join(ALL_DECLARATIONS, folder, file.replace(/ts$/, 'd.ts'))),
      ),
  )
}

function hasPackages() {
  return existsSync(tsc) && existsSync(join(root, 'node_modules', 'esbuild'))
}

/**
 * `npm ci --omit=dev` in this checkout omits dev dependencies on purpose. `npm install ../skein` elsewhere, or a global
 * install, needs a build.
 */
function areLeftOutOnPurpose() {
  const { INIT_CWD: startedIn, npm_config_global: isGlobal } = process.env
  return isGlobal !== 'true' && startedIn !== undefined && !relative(root, startedIn).startsWith('..')
}

/** The options override flags inherited from the outer npm command, such as `npm pack --dry-run`. */
function installPackages() {
  const options = ['--include=dev', '--no-dry-run', '--no-global', '--no-package-lock-only', '--no-save', '--no-audit']
  // `npm pack` prints a file name on stdout, so send the installation's output to stderr.
  spawnSync('npm', ['install', ...options], { cwd: root, stdio: ['ignore', 2, 2], shell: process.platform === 'win32' })
}

if (!hasPackages()) {
  if (process.argv.includes('--for-npm') && areLeftOutOnPurpose()) process.exit(0)
  if (process.argv.includes('--install') || process.argv.includes('--for-npm')) installPackages()
  if (!hasPackages()) {
    console.error('The packages that the build needs are not installed. Run this first: npm ci')
    process.exit(1)
  }
}
/**
 * The CommonJS build, for jest, which cannot load ES modules on most Node.js versions. Node.js itself uses the ES
 * modules, even for `require`. All entry points share one bundle, so that they share class identity.
 */
function buildCommonJs(buildSync) {
  const from = join(dist, 'src')
  buildSync({
    stdin: {
      contents: [
        "export * as skein from './index.js'",
        "export * as bullmq from './bullmq.js'",
        "export * as client from './client.js'",
        "export * as edge from './edge.js'",
        "export * as lab from './lab.js'",
        "export * as proof from './proof.js'",
      ].join('\n'),
      resolveDir: from,
    },
    outfile: join(from, 'commonjs.cjs'),
    bundle: true,
    platform: 'node',
    format: 'cjs',
    target: 'node20',
    logLevel: 'warning',
    external: ['lmdb'],
    ...COMPACT,
    // jest's environment for jsdom has no TextEncoder of its own.
    define: { 'import.meta.url': 'fileUrl', TextDecoder: 'nodeUtil.TextDecoder', TextEncoder: 'nodeUtil.TextEncoder' },
    banner: {
      js: "const fileUrl = require('node:url').pathToFileURL(__filename).href, nodeUtil = require('node:util')",
    },
  })
  // Browsers lack Node.js built-ins, so CommonJS bundlers get separate browser builds.
  for (const [entry, outfile] of [
    ['edge-web.js', 'edge-web.cjs'],
    ['live.js', 'live.cjs'],
    ['proof.js', 'proof-web.cjs'],
  ])
    buildSync({
      entryPoints: [join(from, entry)],
      outfile: join(from, outfile),
      bundle: true,
      platform: 'browser',
      format: 'cjs',
      target: 'es2022',
      logLevel: 'warning',
    })
  writeFileSync(join(from, 'index.cjs'), "module.exports = require('./commonjs.cjs').skein\n")
  for (const name of ['bullmq', 'client', 'edge', 'lab', 'proof'])
    writeFileSync(join(from, `${name}.cjs`), `module.exports = require('./commonjs.cjs').${name}\n`)
  writeFileSync(join(dist, THREAD_SHIM), "import '../lib/server-thread.js'\n")
}

/** The ES modules of the `browser` condition. */
async function buildForBrowsers(build) {
  await build({
    entryPoints: ['edge-web.ts', 'live.ts', 'proof.ts'].map((name) => join(root, 'src', name)),
    outdir: join(dist, 'web'),
    bundle: true,
    splitting: true,
    platform: 'browser',
    format: 'esm',
    target: 'es2022',
    packages: 'external',
    logLevel: 'warning',
  })
}

/** The page that every server serves at `/console/`, and those of `skein up --breakable` and `skein demo train`. */
async function buildConsole(build) {
  for (const [from, to] of [
    ['console', 'console'],
    ['console/break', 'break'],
    ['console/train', 'train'],
  ])
    await build({
      entryPoints: {
        main: join(root, 'web', from, 'main.tsx'),
        style: join(root, 'web', from, 'style.css'),
        index: join(root, 'web', from, 'index.html'),
        icon: join(root, 'web', 'console', 'icon.svg'),
      },
      outdir: join(dist, to),
      loader: { '.html': 'copy', '.svg': 'copy' },
      bundle: true,
      minify: true,
      format: 'iife',
      target: 'es2022',
      logLevel: 'warning',
    })
}

/** In the source the compiler demands the space of each step of a transaction. Applications may build one without it. */
function relaxStepTypes() {
  const file = join(dist, 'src', 'client', 'keys', 'transaction.d.ts')
  const required = /(@internal \*\/\s+readonly space): string[^;]*;/g
  writeFileSync(file, readFileSync(file, 'utf8').replace(required, '$1?: string | undefined;'))
}

/** Concurrent builds would write the same files. The lock is released when this process exits. */
async function waitForOthers() {
  try {
    await beAlone(root, join(dist, '.lock'), () => console.error('Another build is running: waiting for it'))
  } catch {
    // Windows and some VM shared folders do not support the lock. If its source is broken, tsc reports that.
  }
}

if (isFresh()) process.exit(0)
await waitForOthers()
// Another process may have built the same sources meanwhile.
if (isFresh()) process.exit(0)
// Remove the stamp, so that other processes wait for this build.
rmSync(stamp, { force: true })
if (existsSync(dist)) {
  for (const file of readdirSync(dist, { recursive: true, encoding: 'utf8' })) {
    const source = file.replace(/\.(d\.ts|js\.map|js)$/, '.ts')
    if (source === file || file === THREAD_SHIM) continue
    if (!existsSync(join(root, source.replace(/^declarations[\\/]/, '')))) rmSync(join(dist, file))
  }
}
// Stamp with the start time, so that sources edited during the build count as changed.
const began = new Date()
// tsc's incremental state, which does not notice deleted outputs.
const notes = join(dist, '.tsbuildinfo')
if (process.argv.includes('--force') || !isWhole()) rmSync(notes, { force: true })
// Type checking takes three times as long as compiling, and is left to `npm run typecheck`.
const options = ['-p', join(root, 'tsconfig.json'), '--noCheck', '--incremental', '--tsBuildInfoFile', notes]
const { status } = spawnSync(process.execPath, [tsc, ...options, '--declarationDir', ALL_DECLARATIONS], {
  stdio: 'inherit',
})
if (status === 0) {
  const { build, buildSync } = await import('esbuild')
  // The pages of `skein lab show` and `skein lab run` are self-contained, with one bundled script each.
  buildSync({
    entryPoints: {
      viewer: join(root, 'web', 'viewer', 'main.ts'),
      style: join(root, 'web', 'viewer', 'style.css'),
      campaign: join(root, 'web', 'viewer', 'campaign.tsx'),
      'campaign-style': join(root, 'web', 'viewer', 'campaign.css'),
    },
    outdir: join(dist, 'src', 'cli', 'viewer'),
    bundle: true,
    minify: true,
    format: 'iife',
    target: 'es2022',
    logLevel: 'warning',
    jsx: 'automatic',
    jsxImportSource: 'preact',
  })
  shipDeclarations()
  relaxStepTypes()
  await buildConsole(build)
  buildCommonJs(buildSync)
  await buildForBrowsers(build)
  await bundle(build)
  declareTracedFiles(root)
  mkdirSync(dist, { recursive: true })
  writeFileSync(stamp, '')
  utimesSync(stamp, began, began)
} else rmSync(stamp, { force: true })
process.exit(status ?? 1)
