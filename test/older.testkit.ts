/**
 * Builds an older version from this repository's history. It uses the packages of this checkout, so both versions must
 * need the same ones.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))

export type Release = {
  readonly version: string
  readonly commit: string
  readonly knowsSpaces: boolean
  readonly knowsFiles: boolean
}

/** Every later version must work with the data, the servers and the clients of these. */
export const RELEASES: readonly Release[] = [
  { version: '0.1.0', commit: 'f240efe', knowsSpaces: false, knowsFiles: false },
  { version: '0.2.0', commit: '429339d', knowsSpaces: true, knowsFiles: false },
  { version: '0.3.0', commit: '2287e28f', knowsSpaces: true, knowsFiles: true },
  { version: '0.4.0', commit: 'ed8413a5', knowsSpaces: true, knowsFiles: true },
]

/** Returns why the version cannot be built here, or false if it can. */
export function missing(commit: string): string | false {
  try {
    execFileSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT, stdio: 'ignore' })
    return false
  } catch {
    return `the history of this checkout does not reach back to ${commit}: git fetch --unshallow`
  }
}

/** What a build needs, as far as the older version has it. */
const PARTS = ['src', 'viewer', 'console', 'scripts', 'package.json', 'package-lock.json', 'tsconfig.json'] as const

/** Builds the version in a temporary directory. `program` is its command line. */
export function buildOlder(commit: string): { readonly program: string; readonly remove: () => void } {
  const directory = mkdtempSync(join(tmpdir(), 'skein-older-'))
  const there = execFileSync('git', ['ls-tree', '--name-only', commit], { cwd: ROOT, encoding: 'utf8' }).split('\n')
  const parts = PARTS.filter((part) => there.includes(part))
  // Tests take as long to compile as the product, and nobody runs them.
  const left = [':!src/**/*.test.ts', ':!src/**/*.testkit.ts']
  const archive = execFileSync('git', ['archive', commit, ...parts, ...left], { cwd: ROOT, maxBuffer: 2 ** 28 })
  mkdirSync(join(directory, 'dist'))
  execFileSync('tar', ['x', '-C', directory], { input: archive })
  linkPackages(directory)
  execFileSync(process.execPath, [join(directory, 'scripts', 'build.mjs')], { stdio: 'inherit' })
  const program = join(directory, 'dist', 'src', 'cli', 'main.js')
  if (!existsSync(program)) throw new Error(`the build of ${commit} made no ${program}`)
  return { program, remove: () => rmSync(directory, { recursive: true, force: true }) }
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

/** Returns the packages that the product itself needs, with their versions. */
function versionsIn(directory: string): readonly string[] {
  const { packages } = JSON.parse(readFileSync(join(directory, 'package-lock.json'), 'utf8')) as Lock
  return Object.keys(packages['']?.dependencies ?? {}).map(
    (name) => `${name} ${packages[`node_modules/${name}`]?.version}`,
  )
}
