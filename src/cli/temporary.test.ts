import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { STOP_SIGNALS } from '../ops/node/stop-signals.ts'

/** Runs a program that has a temporary directory with data and a temporary file, and then does `last`. */
function runWithData(last: string): { readonly ended: unknown; readonly left: readonly string[] } {
  const directory = mkdtempSync(join(tmpdir(), 'skein-temporary-'))
  const program = `
    import { existsSync, writeFileSync } from 'node:fs'
    import { temporaryAt, temporaryDirectory } from ${JSON.stringify(new URL('../ops/node/temporary.js', import.meta.url).href)}
    const data = temporaryDirectory('skein-').path + '/data'
    writeFileSync(data, 'secret')
    writeFileSync(temporaryAt(process.env.TMPDIR + '/file.part').path, 'secret')
    setInterval(() => {}, 1000)
    ${last}`
  try {
    const env = { ...process.env, TMPDIR: directory }
    const { signal, status } = spawnSync(process.execPath, ['--input-type=module', '-e', program], { env })
    return { ended: signal ?? status, left: readdirSync(directory) }
  } finally {
    rmSync(directory, { recursive: true })
  }
}

for (const signal of STOP_SIGNALS)
  test(`${signal} removes temporary data, and still ends the process`, () => {
    assert.deepEqual(runWithData(`process.kill(process.pid, '${signal}')`), { ended: signal, left: [] })
  })

test('a command that handles the signal keeps its data until it exits', () => {
  const last = `process.once('SIGTERM', () => process.exit(existsSync(data) ? 7 : 1)); process.kill(process.pid, 'SIGTERM')`
  assert.deepEqual(runWithData(last), { ended: 7, left: [] })
})

test('no command creates a temporary directory that a signal would leave behind', () => {
  const root = fileURLToPath(new URL('../../../src', import.meta.url))
  const creators = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter(
    (name) =>
      /^(?:cli|ops)\b.*(?<!\.test|\.testkit)\.ts$/.test(name) &&
      readFileSync(join(root, name), 'utf8').includes('mkdtemp'),
  )
  assert.deepEqual(creators, [join('ops', 'node', 'temporary.ts')])
})
