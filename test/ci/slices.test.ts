import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { repository } from '../architecture/sources.ts'
import { MUTANTS } from '../mutation/mutants.ts'
import { divide, listed, longTests, parseSlice, SLICES } from './slices.ts'

const core = listed('core.txt')
const all = longTests()
const slices = divide(all, core, MUTANTS)

test('the core names only files that exist', () => {
  for (const file of core) assert.ok(existsSync(join(repository(), file)), `.ci/core.txt names ${file}`)
})

test('each long test and each mutant runs exactly once in a round of the slices', () => {
  const run = [...core.filter((file) => file.includes('.long.')), ...slices.flatMap(({ tests }) => tests)]
  assert.deepEqual(run.toSorted(), all)
  assert.deepEqual(slices.flatMap(({ mutants }) => mutants).toSorted(), MUTANTS.map(({ name }) => name).toSorted())
  assert.ok(slices.every(({ tests, mutants }) => tests.length > 0 && mutants.length > 0))
})

test('a run of a mutant also runs its test without the mutant', () => {
  for (const { tests, mutants } of slices)
    for (const { name, test: named } of MUTANTS)
      if (mutants.includes(name) && named?.file.includes('.long.') === true)
        assert.ok([...core, ...tests].includes(named.file), name)
})

test('a new test joins a slice, and moves no other', () => {
  const added = 'src/a.long.test.ts'
  const grown = divide([added, ...all], core, MUTANTS)
  assert.equal(grown.filter(({ tests }) => tests.includes(added)).length, 1)
  assert.deepEqual(
    grown.map(({ tests, mutants }) => ({ tests: tests.filter((file) => file !== added), mutants })),
    slices,
  )
})

test('the committed number selects a slice, and wraps around', () => {
  assert.notEqual(parseSlice(listed('slice').join()), undefined, '.ci/slice must hold one number')
  assert.equal(parseSlice(String(SLICES + 1)), 1)
  for (const bad of ['', '-1', '1.5', '1,2', 'x']) assert.equal(parseSlice(bad), undefined)
})
