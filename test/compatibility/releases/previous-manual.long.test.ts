/**
 * Checks all code and commands of the previous release's manual and examples, including the excerpts that cannot run.
 * What that release's types and CLI accept, this version's must too, except for the breaks that the changelog announces.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { transformSync } from 'esbuild'
import { resolve } from '../../../src/cli/resolve.ts'
import { repository } from '../../architecture/sources.ts'
import { buildOlder, missing, olderModule, PREVIOUS } from './older.testkit.ts'
import { BREAKS, extractManual } from './previous-manual.testkit.ts'

type Page = { readonly path: string; readonly text: string }
/** A line that only the previous release accepts. */
type Regression = { readonly line: string; readonly why: string }

/** The names that excerpts use without declaring them. */
const GLOBALS = `
declare const Skein: typeof import('skein').Skein, codecs: typeof import('skein').codecs
declare const client: import('skein').Client, skein: ReturnType<typeof Skein.open>, job: import('skein').Job<any>
declare const queue: import('skein').JobQueue<any>, mails: typeof queue, orders: typeof queue
`
const COMPILER = ['--ignoreConfig', '--strict', '--noEmit', '--skipLibCheck', '--allowImportingTsExtensions']
const MODULES = ['--module', 'esnext', '--moduleResolution', 'bundler', '--target', 'esnext', '--jsx', 'preserve']
/** Upgrade notes quote what was already old, and the API reference lists signatures. */
const NOT_PROGRAMS = /^docs\/(?:releases|internals|reference\/api)/

function pagesIn(directory: string): readonly Page[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.md') && !NOT_PROGRAMS.test(path))
    .map((path) => ({ path, text: readFileSync(join(directory, path), 'utf8') }))
}

/** One syntax error would keep the compiler from checking any types. */
function isParsed(code: string): boolean {
  try {
    transformSync(code, { loader: 'tsx', logLevel: 'silent' })
    return true
  } catch {
    return false
  }
}

/** Writes each page's snippets as one module beside it, and returns all files to compile. */
function writeModules(directory: string, pages: readonly Page[]): readonly string[] {
  for (const { path, text } of pages) {
    const snippets = Array.from(text.matchAll(/^```[jt]sx?\n([^]*?)^```$/gm), ([, code = '']) => code).filter(isParsed)
    if (snippets.length > 0) writeFileSync(join(directory, `${path}.tsx`), `${snippets.join(';\n')};export {}\n`)
  }
  writeFileSync(join(directory, 'globals.d.ts'), GLOBALS)
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((path) => /\.tsx?$/.test(path))
}

/** Compiles against a build of Skein, and returns the messages by position and code. */
async function typeErrors(directory: string, files: readonly string[], skein: string): Promise<Map<string, string>> {
  const packages = join(directory, 'node_modules')
  rmSync(packages, { recursive: true, force: true })
  mkdirSync(packages)
  symlinkSync(skein, join(packages, 'skein'))
  for (const name of ['@types', 'better-auth', 'zod'])
    symlinkSync(join(repository(), 'node_modules', name), join(packages, name))
  const words = [join(repository(), 'node_modules/typescript/bin/tsc'), ...COMPILER, ...MODULES, '--types', 'node']
  const output = await new Promise<string>((done) =>
    execFile(process.execPath, [...words, ...files], { cwd: directory }, (_, stdout) => done(stdout)),
  )
  return new Map(Array.from(output.matchAll(/^(\S+\): error TS\d+): (.*)/gm), ([, at = '', why = '']) => [at, why]))
}

async function typeRegressions(directory: string, pages: readonly Page[]): Promise<readonly Regression[]> {
  const files = [...writeModules(directory, pages), 'control.ts']
  writeFileSync(join(directory, 'control.ts'), 'client.noSuchMethod()')
  const before = await typeErrors(directory, files, join(buildOlder(PREVIOUS.commit), '../../../..'))
  const now = await typeErrors(directory, files, repository())
  for (const errors of [before, now]) assert.ok(errors.has('control.ts(1,8): error TS2339'), 'the types are checked')
  return [...now]
    .filter(([at]) => !before.has(at))
    .map(([at, message]) => {
      const [, file = '', number] = /^(.*)\((\d+),/.exec(at) ?? []
      const line = readFileSync(join(directory, file), 'utf8').split('\n')[Number(number) - 1] ?? ''
      return { line, why: `${at}: ${message}` }
    })
}

/** Parses each command with both CLIs, and runs none. */
async function commandRegressions(pages: readonly Page[]): Promise<readonly Regression[]> {
  const older = (await import(olderModule(PREVIOUS.commit, 'cli/resolve.js'))) as { readonly resolve: typeof resolve }
  const regressions: Regression[] = []
  let accepted = 0
  for (const { path, text } of pages)
    for (const [, line = ''] of text.replaceAll('\\\n', ' ').matchAll(/(?:^ *|`|npx )skein ([^`#|>&;\n]+)/gm)) {
      const [name = '', ...args] = line.match(/'[^']*'|"[^"]*"|\S+/g) ?? []
      const refusalOf = async (parse: typeof resolve) => parse(name, args).then(() => undefined, String)
      if ((await refusalOf(older.resolve)) !== undefined) continue
      accepted++
      const refusal = await refusalOf(resolve)
      if (refusal !== undefined) regressions.push({ line: `skein ${line}`, why: `${path}: ${refusal}` })
    }
  assert.ok(accepted > 100, `only ${accepted} commands were found`)
  return regressions
}

test(
  `only the listed breaks affect the manual of ${PREVIOUS.version}`,
  { skip: missing(PREVIOUS.commit) },
  async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-manual-'))
    t.after(() => rmSync(directory, { recursive: true, force: true }))
    extractManual(directory)
    const pages = pagesIn(directory)
    const regressions = [...(await typeRegressions(directory, pages)), ...(await commandRegressions(pages))]
    const unlisted = regressions.filter(({ line }) => !BREAKS.some((one) => one.line.test(line)))
    const unused = BREAKS.filter((one) => !regressions.some(({ line }) => one.line.test(line)))
    assert.deepEqual({ unlisted, unused }, { unlisted: [], unused: [] })
  },
)

test('the changelog of this version announces each break', () => {
  const [, section = ''] = readFileSync(join(repository(), 'CHANGELOG.md'), 'utf8').split(/^## /m)
  assert.deepEqual(
    BREAKS.filter(({ changelog }) => !section.includes(changelog)),
    [],
  )
})
