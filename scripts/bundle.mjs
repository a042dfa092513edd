// Bundles the package's entry points, its worker threads and the CLI into `dist/lib`. Loading a thousand modules in each
// thread would more than double an application's start. All share their chunks, so each class exists once. Tests and
// mutants use the modules in `dist/src`.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const src = join(root, 'src')
const lib = join(root, 'dist', 'lib')

/** V8 keeps a bundle's text in memory. Names and short lines stay, so that stack traces can be read. */
export const COMPACT = { minifyWhitespace: true, lineLimit: 200 }

const ENTRY_POINTS = [
  'index.ts',
  'better-auth.ts',
  'bullmq.ts',
  'client.ts',
  'edge.ts',
  'lab.ts',
  'proof.ts',
  'cli/main.ts',
  'cli/lab/lab-worker.ts',
  // The code that starts a thread or a watchdog looks for its file beside itself.
  'cli/follow/guard-process.ts',
  'ops/node/tree-watchdog.ts',
  'server/embedded/node/server-thread.ts',
  'platform/world/node/password-thread.ts',
]

/** Only the CLI loads these. They locate the command, assets and the checkout by their own URL in `dist/src`. */
const KEEPS_ITS_URL = /^src\/(?:cli\/(?:lab|up)|lab\/real)\//
/** It hashes the modules, which the package does not have, so the bundles get its result. */
const BUILD_ID = 'src/cli/lab/build-id.ts'
/**
 * The application's thread needs a few functions of these modules. Elsewhere barrels stay, because they keep the chunks
 * few.
 */
const BYPASSES_BARRELS = /^src\/(?:server\/embedded|cluster\/member|replication\/replica)\//
const NAMED_BINDINGS = /^(import|export) \{([^}/]*)\} from '(\.[^']*)'/gm

const pathFrom = (folder, file) => relative(folder, file).replaceAll('\\', '/')

/** Parses `a, b as c, type D`, without the types. */
function bindingsOf(list) {
  return list
    .split(',')
    .map((binding) => binding.trim())
    .filter((binding) => binding !== '' && !binding.startsWith('type '))
    .map((binding) => binding.split(' as '))
    .map(([name, alias = name]) => ({ name, alias }))
}

const reExports = new Map()

function reExportsOf(file) {
  if (reExports.has(file)) return reExports.get(file)
  const found = new Map()
  for (const [, keyword, list, specifier] of readFileSync(file, 'utf8').matchAll(NAMED_BINDINGS)) {
    if (keyword !== 'export') continue
    for (const { name, alias } of bindingsOf(list)) found.set(alias, { file: resolve(dirname(file), specifier), name })
  }
  reExports.set(file, found)
  return found
}

/** Follows re-exports to the file that declares a name. */
function declarationOf(binding) {
  const next = reExportsOf(binding.file).get(binding.name)
  return next === undefined ? binding : declarationOf(next)
}

/**
 * Imports each name from the file that declares it. esbuild splits by file, so one function from a barrel (`index.ts`)
 * would load its whole module: the server, in the application's thread. Line numbers stay, for source maps.
 */
function bypassBarrels(file, text) {
  const folder = dirname(file)
  return text.replace(NAMED_BINDINGS, (statement, keyword, list, specifier) => {
    const direct = bindingsOf(list).map(({ name, alias }) => {
      const declared = declarationOf({ file: resolve(folder, specifier), name })
      return `${keyword} { ${declared.name} as ${alias} } from './${pathFrom(folder, declared.file)}';`
    })
    return direct.join('') + statement.replace(/[^\n]/g, '')
  })
}

async function constantBuildId() {
  const { buildOf } = await import(pathToFileURL(join(root, 'dist', BUILD_ID.replace(/ts$/, 'js'))).href)
  return `export const buildOf = () => '${buildOf()}'`
}

async function loadModule({ path }) {
  const name = pathFrom(root, path)
  let text = name === BUILD_ID ? await constantBuildId() : readFileSync(path, 'utf8')
  if (BYPASSES_BARRELS.test(name)) text = bypassBarrels(path, text)
  if (KEEPS_ITS_URL.test(name)) text = text.replaceAll('import.meta.url', `new URL('../${name}', import.meta.url).href`)
  // Only a legal comment survives minification.
  return { contents: `/*! ${name} */${text.replace(/^#!.*/, '')}`, loader: 'ts' }
}

/**
 * Each module starts with its path, by which readers and `src/lab/sandbox/pending-awaits.ts` find a stack frame's source.
 * This makes them ordinary comments of the same length, or applications' bundlers would collect them as licences.
 */
const withModuleHeaders = (text) => text.replace(/\/\*! (src\/\S+) \*\//g, '/*  $1 */')

/** Names a chunk after the two layers that have most of its code, such as `cluster-objects-HASH.js`. */
function chunkName(file, { inputs }) {
  const sizes = new Map()
  for (const [input, { bytesInOutput }] of Object.entries(inputs)) {
    const layer = basename(input.split('/')[1], '.ts')
    sizes.set(layer, (sizes.get(layer) ?? 0) + bytesInOutput)
  }
  const layers = [...sizes.keys()].sort((a, b) => sizes.get(b) - sizes.get(a))
  return layers.length === 0 ? file : file.replace('chunk', layers.slice(0, 2).join('-'))
}

export async function bundle(build) {
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: ENTRY_POINTS.map((file) => join(src, file)),
    outdir: lib,
    entryNames: '[name]',
    chunkNames: 'chunk-[hash]',
    bundle: true,
    splitting: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    packages: 'external',
    ...COMPACT,
    legalComments: 'inline',
    sourcemap: true,
    sourcesContent: false,
    metafile: true,
    write: false,
    logLevel: 'warning',
    plugins: [{ name: 'modules', setup: ({ onLoad }) => onLoad({ filter: /\.ts$/ }, loadModule) }],
  })
  const names = new Map(
    Object.entries(metafile.outputs).map(([path, output]) => [basename(path), chunkName(basename(path), output)]),
  )
  const withChunkNames = (text) => text.replace(/chunk-[A-Z\d]{8}\.js/g, (file) => names.get(file))
  rmSync(lib, { recursive: true, force: true })
  mkdirSync(lib, { recursive: true })
  for (const { path, text } of outputFiles)
    writeFileSync(join(lib, withChunkNames(basename(path))), withModuleHeaders(withChunkNames(text)))
  writeFileSync(join(root, 'dist', 'src', 'cli', 'main.js'), "#!/usr/bin/env node\nimport '../../lib/main.js'\n")
}
