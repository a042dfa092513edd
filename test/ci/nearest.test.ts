import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Mutant } from '../../src/cli/lab/mutants.ts'
import { nearestMutants, nearestTests } from './nearest.ts'

const long = (stem: string): string => `src/${stem}.long.test.ts`

test('a changed test precedes the test of a changed file, and that its neighbours', () => {
  const tests = ['a/neighbour', 'a/b/below', 'a/log', 'c/far', 'd/edited'].map(long)
  const files = ['src/a/log.ts', long('d/edited'), long('e/deleted')]
  assert.deepEqual(nearestTests(tests, { files, round: 0 }), ['d/edited', 'a/log', 'a/neighbour'].map(long))
})

test('successive rounds start with different neighbours', () => {
  const tests = Array.from({ length: 50 }, (_, i) => long(`a/${i}`))
  const firsts = [0, 1, 2, 3].map((round) => nearestTests(tests, { files: ['src/a/log.ts'], round })[0])
  assert.ok(new Set(firsts).size > 1)
})

test('a mutant runs if its test, definition or file has changed, and first if its test is short', () => {
  const mutant = (name: string, file: string, testFile?: string): Mutant => ({
    name,
    bug: name,
    edits: [{ file, text: 'a', replacement: 'b' }],
    ...(testFile === undefined ? { scenario: 'kv', check: 'lost', seeds: 1 } : { test: { file: testFile, name } }),
  })
  const old = [
    mutant('seeded', 'changed.ts'),
    mutant('long-test', 'same.ts', 'changed.long.test.ts'),
    mutant('file', 'changed.ts', 'same.test.ts'),
    mutant('test', 'same.ts', 'changed.test.ts'),
    mutant('untouched', 'same.ts', 'same.test.ts'),
  ]
  const mutantFiles = new Map([
    ['old.ts', old],
    ['new.ts', [mutant('definition', 'same.ts', 'same.test.ts')]],
  ])
  const files = ['changed.ts', 'changed.test.ts', 'changed.long.test.ts', 'new.ts']
  assert.deepEqual(nearestMutants(mutantFiles, { files, round: 0 }), [
    'test',
    'definition',
    'file',
    'long-test',
    'seeded',
  ])
})

test('a change of the manual or of the pages selects the tests that run them', () => {
  const tests = ['test/browser/a.long.test.ts', 'test/docs/b.long.test.ts', 'src/c.long.test.ts']
  assert.deepEqual(nearestTests(tests, { files: ['docs/guides/a.md'], round: 0 }), [tests[1]])
  assert.deepEqual(nearestTests(tests, { files: ['web/console/a.ts'], round: 0 }), [tests[0]])
})
