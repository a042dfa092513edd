/** Checks the lists in .ci, so that a rename cannot change what CI runs. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { MUTANTS } from '../mutation/mutants.ts'
import { moduleOf } from './layers.ts'
import { readSources, repository } from './sources.ts'

function listed(name: string): readonly string[] {
  const lines = readFileSync(join(repository(), '.ci', name), 'utf8').split('\n')
  return lines.filter((line) => line !== '' && !line.startsWith('#'))
}

test('the lists of tests name only files that exist', () => {
  for (const list of ['repeated-tests.txt', 'skipped-long-tests.txt']) {
    const missing = listed(list).filter((file) => !existsSync(join(repository(), file)))
    assert.deepEqual(missing, [], `.ci/${list} names files that do not exist`)
  }
})

test('each of CI’s mutants exists, and CI also runs its test without the mutant', () => {
  const skipped = listed('skipped-long-tests.txt')
  for (const name of listed('mutants.txt')) {
    const mutant = MUTANTS.find((one) => one.name === name) ?? assert.fail(`there is no mutant ${name}`)
    assert.ok(mutant.test === undefined || !skipped.includes(mutant.test.file), `CI skips the test of ${name}`)
  }
})

test('every module with long tests also has short ones', () => {
  const tests = readSources(repository()).flatMap(({ path }) => (path.endsWith('.test.ts') ? [path] : []))
  const withShortTests = new Set(tests.filter((path) => !path.endsWith('.long.test.ts')).map(moduleOf))
  assert.deepEqual(
    tests.filter((path) => !withShortTests.has(moduleOf(path))),
    [],
  )
})
