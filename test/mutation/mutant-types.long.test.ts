/** A mutant that does not type-check could be killed for that error, and not for its bug. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openMutantBuilder } from '../../src/cli/lab/mutants.ts'
import { repository } from '../architecture/sources.ts'
import { MUTANTS } from './mutants.ts'

test('each mutant compiles', () => {
  const builder = openMutantBuilder(repository(), MUTANTS, false)
  builder.remove()
  assert.deepEqual(builder.complaints, [])
})
