import assert from 'node:assert/strict'
import { test } from 'node:test'
import { moduleOf } from './layers.ts'
import { readSources, repository } from './sources.ts'

test('every module with long tests also has short ones', () => {
  const tests = readSources(repository()).flatMap(({ path }) => (path.endsWith('.test.ts') ? [path] : []))
  const withShortTests = new Set(tests.filter((path) => !path.endsWith('.long.test.ts')).map(moduleOf))
  assert.deepEqual(
    tests.filter((path) => !withShortTests.has(moduleOf(path))),
    [],
  )
})
