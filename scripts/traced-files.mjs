// Next.js's standalone output and Nitro ship only the files that a static tracer finds. Skein and its native packages
// locate some at run time, so the package's main entry point names them in code that never runs.
//
// A bundler would fail on the addons. Bundlers set the condition `module` and tracers do not, so `#traced-files` in
// package.json gives a bundler an empty file.
import { appendFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const THREADS = ['./server-thread.js', './password-thread.js']

/** Only the packages of the build's platform are installed. */
function nativeFiles(root) {
  const { optionalDependencies } = JSON.parse(readFileSync(join(root, 'node_modules', 'lmdb', 'package.json'), 'utf8'))
  const builds = ['node.napi.node', 'node.napi.glibc.node', 'node.napi.musl.node']
  const packages = Object.keys(optionalDependencies).filter((name) => !name.includes('win32'))
  const own = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).optionalDependencies
  // Koffi's loader for Linux chooses between two addons at run time.
  const koffi = ['x64', 'arm64'].flatMap((arch) =>
    ['linux', 'musl'].map((libc) => `@koromix/koffi-linux-${arch}/${libc}_${arch}/koffi.node`),
  )
  return [
    ...Object.keys(own),
    ...koffi,
    ...packages,
    ...packages.flatMap((name) => builds.map((file) => `${name}/${file}`)),
  ]
}

export function declareTracedFiles(root) {
  const lib = join(root, 'dist', 'lib')
  const pages = readdirSync(join(root, 'dist', 'console')).map((name) => `../console/${name}`)
  const lines = [
    "const { readFileSync } = require('node:fs')",
    "const { join } = require('node:path')",
    ...[...THREADS, ...nativeFiles(root)].map((name) => `try { require('${name}') } catch {}`),
    ...pages.map((path) => `readFileSync(join(__dirname, '${path}'))`),
  ]
  writeFileSync(join(lib, 'traced-files.cjs'), `${lines.join('\n')}\n`)
  writeFileSync(join(lib, 'empty.cjs'), '')
  // Not `import()`, which esbuild follows even in dead code, and with conditions of the application's choice.
  const reference = [
    "import { createRequire } from 'module'",
    "function tracedFiles() { const require = createRequire(import.meta.url); require('#traced-files') }",
  ]
  appendFileSync(join(lib, 'index.js'), `${reference.join('\n')}\n`)
}
