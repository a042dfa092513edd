/**
 * Builds an older release from Git history, using this checkout's node_modules, so both must have the same
 * dependencies, apart from patch versions.
 */
import { execFileSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url))
const PROGRAM = join('dist', 'src', 'cli', 'main.js')

export type Release = { readonly version: string; readonly commit: string }

/** Every later version must open the data of these releases. */
export const RELEASES: readonly Release[] = [
  { version: '0.1.0', commit: 'f240efe' },
  { version: '0.2.0', commit: '429339d' },
  { version: '0.3.0', commit: '2287e28f' },
  { version: '0.4.0', commit: 'ed8413a5' },
  { version: '0.5.0', commit: '89cf807f' },
  { version: '0.6.0', commit: 'c73ce2f3' },
  { version: '0.7.0', commit: '0b318e76' },
  { version: '0.8.0', commit: '6b3d9b65' },
  { version: '0.9.0', commit: '8623394c2' },
  { version: '0.10.0', commit: '80c7d089a' },
  { version: '0.11.0', commit: '31339bb9a' },
  { version: '0.12.0', commit: 'f2f9b2796' },
]

/** The only release whose servers, clients and commands must work beside the current ones. */
export const PREVIOUS = RELEASES.at(-1) as Release

/** Returns why the version cannot be built here, or false if it can. */
export function missing(commit: string): string | false {
  try {
    execFileSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT, stdio: 'ignore' })
    return false
  } catch {
    return `the history of this checkout does not reach back to ${commit}: git fetch --unshallow`
  }
}

/** The paths that a build needs. Older releases may lack some. */
const PARTS = [
  'src',
  'web',
  'viewer',
  'console',
  'scripts',
  'package.json',
  'package-lock.json',
  'tsconfig.json',
] as const

/** Returns the path of the release's command. A commit never changes, so all tests and runs share one cached build. */
export function buildOlder(commit: string): string {
  // Outside node_modules, which `npm ci` deletes, and inside the checkout, so that the builds find its packages.
  const cache = join(ROOT, '.cache', 'releases')
  const program = join(cache, commit, PROGRAM)
  if (existsSync(program)) return program
  const directory = mkdtempSync(join(tmpdir(), 'skein-older-'))
  try {
    build(commit, directory)
    mkdirSync(cache, { recursive: true })
    // The rename publishes the build atomically. It fails if a concurrent test was first.
    const staged = mkdtempSync(join(cache, 'staged-'))
    // The build's lock is a socket, which cannot be copied.
    rmSync(join(directory, 'dist', '.lock'), { recursive: true, force: true })
    for (const name of ['dist', 'package.json']) cpSync(join(directory, name), join(staged, name), { recursive: true })
    try {
      renameSync(staged, join(cache, commit))
    } catch (error) {
      rmSync(staged, { recursive: true })
      if (!existsSync(program)) throw error
    }
    return program
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

/** Returns the URL of a module in the release's `src/`, by default its library. */
export function olderModule(commit: string, path = 'index.js'): string {
  return pathToFileURL(join(dirname(buildOlder(commit)), '..', path)).href
}

function build(commit: string, directory: string): void {
  const there = execFileSync('git', ['ls-tree', '--name-only', commit], { cwd: ROOT, encoding: 'utf8' }).split('\n')
  const parts = PARTS.filter((part) => there.includes(part))
  // Exclude tests, which take as long to compile as the product.
  const left = [':!src/**/*.test.ts', ':!src/**/*.testkit.ts']
  const archive = execFileSync('git', ['archive', commit, ...parts, ...left], { cwd: ROOT, maxBuffer: 2 ** 28 })
  mkdirSync(join(directory, 'dist'))
  execFileSync('tar', ['x', '-C', directory], { input: archive })
  linkPackages(directory)
  skipTypeCheck(directory)
  execFileSync(process.execPath, [join(directory, 'scripts', 'build.mjs')], { stdio: 'inherit' })
  if (!existsSync(join(directory, PROGRAM))) throw new Error(`the build of ${commit} made no ${PROGRAM}`)
}

/** Checking the types takes most of a build's time, and changes none of its output. */
function skipTypeCheck(directory: string): void {
  const path = join(directory, 'tsconfig.json')
  writeFileSync(path, readFileSync(path, 'utf8').replace('"compilerOptions": {', '$& "noCheck": true,'))
}

function linkPackages(directory: string): void {
  const here = versionsIn(ROOT)
  const missing = versionsIn(directory).filter((one) => !here.includes(one))
  if (missing.length > 0) throw new Error(`the older version needs ${missing.join(', ')}; there is ${here.join(', ')}`)
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'))
}

type Lock = {
  readonly packages: Readonly<Record<string, { readonly version?: string; readonly dependencies?: object }>>
}

/** The runtime dependencies, with their major and minor versions. */
function versionsIn(directory: string): readonly string[] {
  const { packages } = JSON.parse(readFileSync(join(directory, 'package-lock.json'), 'utf8')) as Lock
  return Object.keys(packages['']?.dependencies ?? {}).map(
    (name) => `${name} ${packages[`node_modules/${name}`]?.version?.replace(/\.\d+$/, '')}`,
  )
}
