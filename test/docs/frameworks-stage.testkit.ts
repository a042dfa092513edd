/**
 * Installs applications with the packed Skein. The frameworks are too large for the checkout, so they go into
 * `SKEIN_FRAMEWORKS`, which is kept for the next run, or else a new temporary directory.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { after, type TestContext } from 'node:test'
import { repository } from '../architecture/sources.ts'
import { Application, writeFiles, type Files } from './recipes.testkit.ts'

/** Keeps the frameworks from looking for updates. */
const OFFLINE = `const { fetch } = globalThis
globalThis.fetch = async (to, init) => {
  if (!['', '127.0.0.1', 'localhost'].includes(new URL(to.url ?? to).hostname)) throw new TypeError('fetch failed')
  return fetch(to, init)
}`

export const remove = (path: string): void => rmSync(path, { recursive: true, force: true })

const kept = process.env['SKEIN_FRAMEWORKS']
const scratch = mkdtempSync(join(tmpdir(), 'skein-frameworks-'))
writeFiles(scratch, { 'offline.cjs': OFFLINE })
after(() => remove(scratch))
let tarball: string | undefined

const npm = (cwd: string, ...args: string[]): string =>
  execFileSync('npm', [...args, '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'], {
    cwd,
    encoding: 'utf8',
  })

/** Returns the directory. */
export function install(name: string, manifest: { readonly dependencies: Files }): string {
  const directory = resolve(kept || scratch, name)
  mkdirSync(directory, { recursive: true })
  tarball ??= join(scratch, npm(repository(), 'pack', '--pack-destination', scratch).trim())
  const dependencies = { ...manifest.dependencies, skein: `file:${tarball}` }
  writeFiles(directory, { 'package.json': JSON.stringify({ ...manifest, dependencies }) })
  npm(directory, 'install', '--prefer-offline')
  return directory
}

export const emptyDirectory = (): string => mkdtempSync(join(scratch, 'empty-'))

/** Copies a build to where no installed package can be found. */
export function copyAway(build: string): string {
  const copy = emptyDirectory()
  cpSync(build, copy, { recursive: true, verbatimSymlinks: true })
  return copy
}

export function runNode(t: TestContext, cwd: string, args: readonly string[], variables: Files): Application {
  const offline = {
    HOSTNAME: '127.0.0.1',
    NEXT_TELEMETRY_DISABLED: '1',
    NUXT_TELEMETRY_DISABLED: '1',
    NODE_OPTIONS: `--require "${join(scratch, 'offline.cjs')}"`,
  }
  const app = new Application(cwd, args, { ...offline, ...variables })
  t.after(async () => app.kill())
  return app
}

export async function assertConsole(port: number): Promise<void> {
  for (const file of ['', 'main.js']) {
    const response = await fetch(`http://127.0.0.1:${port}/console/${file}`)
    assert.equal(response.status, 200, await response.text())
  }
}
