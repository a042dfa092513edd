import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { repository } from '../architecture/sources.ts'
import { listed, longTests, parseNumber, sliceOf, SLICES } from './slices.ts'

const core = listed('core.txt')
const all = longTests()
const round = (first: number, tests = all): readonly (readonly string[])[] =>
  Array.from({ length: SLICES }, (_, i) => sliceOf(first + i, tests, core))

test('the core names only files that exist', () => {
  for (const file of core) assert.ok(existsSync(join(repository(), file)), `.ci/core.txt names ${file}`)
})

test('each long test runs exactly once in any round of the slices', () => {
  for (const first of [0, 35]) {
    const run = [...core.filter((file) => file.includes('.long.')), ...round(first).flat()]
    assert.deepEqual(run.toSorted(), all)
  }
})

test('a new test joins a slice, and moves no other', () => {
  const added = 'src/a.long.test.ts'
  const grown = round(0, [added, ...all])
  assert.equal(grown.filter((tests) => tests.includes(added)).length, 1)
  assert.deepEqual(
    grown.map((tests) => tests.filter((file) => file !== added)),
    round(0),
  )
})

test('.ci/slice holds one number', () => {
  assert.notEqual(parseNumber(listed('slice').join()), undefined)
  for (const bad of ['', '-1', '1.5', '1,2', 'x']) assert.equal(parseNumber(bad), undefined)
})
