/** Tests the summary at the end of a test run's log. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { repository } from '../architecture/sources.ts'

const FILE = `
import { test } from 'node:test'
test('the first one fails', () => { throw new Error('wrong') })
test('the second one ends the process', async () => {
  // The first result must have left the process.
  await new Promise((resolve) => setTimeout(resolve, 200))
  process.kill(process.pid, 'SIGKILL')
})
`

test('a killed process is reported even if one of its tests failed earlier', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-failures-'))
  t.after(() => rmSync(directory, { recursive: true, force: true }))
  const file = join(directory, 'ended.mjs')
  writeFileSync(file, FILE)
  const reporter = join(repository(), 'scripts', 'failures.mjs')
  const words = ['--test', `--test-reporter=${reporter}`, '--test-reporter-destination=stdout', file]
  // With this variable Node.js would take the run for a part of this one.
  const { NODE_TEST_CONTEXT: _, ...env } = process.env
  const { status, stdout } = spawnSync(process.execPath, words, { encoding: 'utf8', env })
  assert.equal(status, 1)
  assert.match(stdout, /^failed: the first one fails .*: wrong$/m)
  assert.match(stdout, /^failed: .*ended\.mjs .*its process was ended by SIGKILL$/m)
})

test("a failure's error is printed before the run ends", async () => {
  const { default: report } = await import(pathToFileURL(join(repository(), 'scripts', 'failures.mjs')).href)
  function* events() {
    yield { type: 'test:fail', data: { name: 'one', details: { error: { cause: new Error('wrong\nin two lines') } } } }
    assert.fail('the reporter waited for another event')
  }
  assert.match((await report(events()).next()).value, /^error in one: Error: wrong\nin two lines\n +at /)
})

const LEAVING = `
import { test } from 'node:test'
test('this one leaves something open', () => {
  setInterval(() => undefined, 1_000)
  throw new Error('wrong')
})
`

test('a process that hangs after its tests is killed, and the leaking test is named', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-failures-'))
  t.after(() => rmSync(directory, { recursive: true, force: true }))
  const file = join(directory, 'open.test.js')
  writeFileSync(file, LEAVING)
  const scripts = join(repository(), 'scripts')
  const watch = pathToFileURL(join(scripts, 'watch-tests.mjs')).href
  const words = ['--import', watch, '--test', `--test-reporter=${join(scripts, 'failures.mjs')}`, file]
  const { NODE_TEST_CONTEXT: _, ...env } = process.env
  const { status, stdout } = spawnSync(process.execPath, words, {
    encoding: 'utf8',
    env: { ...env, SKEIN_TEST_LIMIT_MS: '5000' },
  })
  assert.equal(status, 1)
  assert.match(stdout, /^stderr: something stayed open, probably after this test: this one leaves something open/m)
  assert.match(stdout, /^failed: .*open\.test\.js .*its process was ended by SIGKILL$/m)
})
