import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { repository } from '../architecture/sources.ts'
import { listed } from './slices.ts'

test('after the deadline, only short tests and the core start', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-deadline-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const hook = pathToFileURL(join(repository(), 'scripts', 'test-deadline.mjs')).href
  const run = (source: string, deadlineMs: number): string => {
    const file = join(directory, 'dist', source.replace(/ts$/, 'js'))
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, "console.log('ran')")
    const env = { NODE_TEST_CONTEXT: 'child', SKEIN_TEST_DEADLINE: String(deadlineMs) }
    return execFileSync(process.execPath, ['--import', hook, file], { env, encoding: 'utf8' })
  }
  assert.equal(run('src/a.long.test.ts', 0), 'not run: src/a.long.test.ts, for lack of time\n')
  assert.equal(run('src/a.long.test.ts', Number.MAX_SAFE_INTEGER), 'ran\n')
  assert.equal(run('src/a.test.ts', 0), 'ran\n')
  assert.equal(run(listed('core.txt').find((file) => file.includes('.long.')) ?? assert.fail(), 0), 'ran\n')
})
