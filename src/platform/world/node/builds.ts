/** Recognises the builds of web frameworks, which import an application's modules, and delete their own output. */
import fs from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import process from 'node:process'
import { failure, type Failure } from '../../base/index.ts'

const BUILD_TOOL = /^(astro|next|nitro|nitropack|nuxi|nuxt|react-router|remix|vinxi|vite)(?:\.[cm]?js)?$/
const BUILD_COMMANDS: readonly string[] = ['build', 'generate']

const OUTPUTS: readonly string[] = [
  '.next',
  '.nitro',
  '.nuxt',
  '.output',
  '.svelte-kit',
  '.open-next',
  '.vercel',
  '.netlify',
]
/** Common words, which name an output only at the top of a package. */
const PACKAGE_OUTPUTS: readonly string[] = ['build', 'dist', 'out', 'node_modules']

/** The build that this process belongs to, such as `next build`. */
export function runningBuild({ env, argv }: Pick<NodeJS.Process, 'env' | 'argv'> = process): string | undefined {
  // These two prerender in other processes or threads.
  if (env['NEXT_PHASE'] === 'phase-production-build') return 'next build'
  if (env['SVELTEKIT_FORK'] !== undefined) return 'vite build'
  const [, script = '', command = ''] = argv
  const [, tool] = BUILD_TOOL.exec(basename(script)) ?? []
  return tool !== undefined && BUILD_COMMANDS.includes(command) ? `${tool} ${command}` : undefined
}

/** A framework's own code, or what it has built. Vitest runs on Vite, but evaluates a module once. */
const FRAMEWORK_FILE =
  /[/\\](?:node_modules[/\\](?:next|nitro|nitropack|nuxt|vite|vite-node)|\.next|\.nuxt|\.output|\.svelte-kit)[/\\]|webpack-internal:/

/** Whether Next.js, Nuxt or Vite runs the code on this `stack`. They evaluate a module for each edit and each bundle. */
export function isUnderFramework(
  stack: string,
  { env, argv, title }: Pick<NodeJS.Process, 'env' | 'argv' | 'title'> = process,
): boolean {
  if (env['VITEST'] !== undefined) return false
  const isNext = env['NEXT_RUNTIME'] !== undefined || title.startsWith('next-server')
  const isNitro = '_importMeta_' in globalThis
  return isNext || isNitro || BUILD_TOOL.test(basename(argv[1] ?? '')) || FRAMEWORK_FILE.test(stack)
}

/** The error for a data directory that a build would delete, or whose link it would. */
export function buildOutputOf(dataDirectory: string): Failure | undefined {
  const path = resolve(dataDirectory)
  const output = [path, withoutLinks(path)].flatMap(ancestorsOf).find(isOutput) ?? copiedBuildAround(withoutLinks(path))
  if (output === undefined) return undefined
  return {
    ...failure('invalid-request', `the data directory ${path} is inside ${output}, which the next build deletes`),
    hint: 'Give `dataDirectory` an absolute path outside the build, and move an existing store there while it is stopped.',
  }
}

function isOutput(folder: string): boolean {
  const name = basename(folder)
  if (OUTPUTS.includes(name)) return true
  const hasBeside = (file: string): boolean => fs.existsSync(join(dirname(folder), file))
  // Next.js with another `distDir`.
  if (name === 'standalone') return hasBeside('BUILD_ID')
  return PACKAGE_OUTPUTS.includes(name) && hasBeside('package.json')
}

/** The next deploy replaces a copy of a build, but not a volume that is mounted into it. */
function copiedBuildAround(path: string): string | undefined {
  const existing = ancestorsOf(path).filter((folder) => fs.existsSync(folder))
  const build = existing.find((folder) => {
    const has = (file: string): boolean => fs.existsSync(join(folder, file))
    const isOfNext = has('.next/BUILD_ID') && isStandaloneServer(join(folder, 'server.js'))
    return isOfNext || (has('nitro.json') && has('server/index.mjs'))
  })
  if (build === undefined) return undefined
  return fs.statSync(build).dev === fs.statSync(existing.at(-1) ?? build).dev ? build : undefined
}

/** A project may have a custom server of that name. */
function isStandaloneServer(file: string): boolean {
  try {
    return fs.readFileSync(file, 'latin1').includes('__NEXT_PRIVATE_STANDALONE_CONFIG')
  } catch {
    return false
  }
}

const ancestorsOf = (path: string): readonly string[] =>
  dirname(path) === path ? [] : [...ancestorsOf(dirname(path)), path]

function withoutLinks(path: string): string {
  try {
    return fs.realpathSync(path)
  } catch {
    return dirname(path) === path ? path : join(withoutLinks(dirname(path)), basename(path))
  }
}
